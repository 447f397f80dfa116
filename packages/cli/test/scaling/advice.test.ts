import { expect, test } from 'vitest';
import { advise, type Limits, memberToLeave } from '../../src/scaling/advice.ts';
import type { MemberLoad } from '../../src/scaling/load.ts';

const GIB = 1024 ** 3;
const limits: Limits = { nodesMin: 3, nodesMax: 6, cpuPercent: 60, diskPercent: 70, p99Ms: 20 };

function members(count: number, load: Partial<MemberLoad> = {}): readonly MemberLoad[] {
  return Array.from({ length: count }, (_, index) => ({
    ...{ id: `node-${index + 1}`, zone: undefined, cores: 0.01, requestsPerSecond: 0, p99Ms: undefined },
    ...{ dataBytes: GIB, freeBytes: 9 * GIB, ...load },
  }));
}

test('as many join as the processors need, and no more than there may be', () => {
  expect(advise(members(3, { cores: 0.9 }), limits)).toMatchObject({ action: 'join', nodes: 2 });
  expect(advise(members(3, { cores: 2 }), limits)).toMatchObject({ action: 'join', nodes: 3 });
  const advice = advise(members(6, { cores: 0.9 }), limits);
  expect(advice.action).toBe('none');
  expect(advice.reasons).toContain('the maximum is 6 nodes');
});

test('a node with half a core is measured against half a core', () => {
  expect(advise(members(3, { cores: 0.35, cpuLimitCores: 0.5 }), limits)).toEqual({
    action: 'join',
    nodes: 1,
    reasons: ['a node keeps 70 % of its available CPU busy; the limit is 60 %'],
  });
  expect(advise(members(4, { cores: 0.25, cpuLimitCores: 0.5 }), limits).action).toBe('none');
});

test('a saturated main thread is a full load on a large machine, and on a node that reports no limit', () => {
  const loads = [...members(2, { cores: 1, cpuLimitCores: 16 }), ...members(1, { cores: 1 })];
  expect(advise(loads, limits)).toEqual({
    action: 'join',
    nodes: 2,
    reasons: ['a node keeps 100 % of a core busy; the limit is 60 %'],
  });
});

test('a full disk and slow requests are reasons, too', () => {
  const full = members(3, { dataBytes: 9 * GIB, freeBytes: GIB });
  expect(advise(full, limits)).toMatchObject({ action: 'join', nodes: 1 });
  expect(advise(full, { ...limits, diskPercent: undefined })).toMatchObject({ action: 'none' });
  expect(advise(members(4, { p99Ms: 32 }), limits)).toMatchObject({
    action: 'join',
    reasons: ['the p99 latency is 32 ms; the limit is 20 ms'],
  });
});

test('what joined for a load does not leave as long as it is there', () => {
  for (let tenths = 1; tenths < 40; tenths++) {
    const cores = tenths / 10;
    const sizes = [3, 4, 5, 6].filter((count) => {
      const load = members(count, { cores: cores / count });
      return advise(load, limits).action === 'none';
    });
    expect(sizes.length, `${cores} cores`).toBeGreaterThan(0);
    // Where one more is wanted, the next size is not left at once.
    for (const count of [3, 4, 5]) {
      if (advise(members(count, { cores: cores / count }), limits).action !== 'join') continue;
      expect(advise(members(count + 1, { cores: cores / (count + 1) }), limits).action).not.toBe('leave');
    }
  }
});

test('one leaves when the others can do its work, and never the last ones', () => {
  expect(advise(members(5), limits)).toMatchObject({ action: 'leave', nodes: 1 });
  expect(advise(members(3), limits)).toMatchObject({ action: 'none' });
  expect(advise(members(2), limits)).toMatchObject({ action: 'join', nodes: 1 });
  expect(advise(members(7, { cores: 0.5 }), limits)).toMatchObject({ action: 'leave' });
  // Three copies of each key need three members, whatever is asked for.
  expect(advise(members(3), { ...limits, nodesMax: 2 })).toMatchObject({ action: 'none' });
});

test('who leaves is the last of the fullest zone', () => {
  const zones = ['a', 'b', 'c', 'a', 'b', 'b'].map((zone, index) => ({ id: `node-${index + 5}`, zone }));
  expect(memberToLeave(zones)).toBe('node-10');
  expect(memberToLeave(zones, (id) => id === 'node-5')).toBe('node-5');
  expect(memberToLeave(zones, () => false)).toBeUndefined();
});
