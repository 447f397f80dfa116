import { expect, test } from 'vitest';
import { advise, type Limits, memberToLeave } from '../../src/scaling/advice.ts';
import { capacityOf } from '../../src/scaling/capacity.ts';
import type { MemberLoad } from '../../src/scaling/load.ts';

const GIB = 1024 ** 3;
const limits: Limits = { nodesMin: 3, nodesMax: 6, loadPercent: 60, cpuPercent: 60, diskPercent: 70, p99Ms: 20 };

function members(count: number, load: Partial<MemberLoad> = {}): readonly MemberLoad[] {
  return Array.from({ length: count }, (_, index) => ({
    ...{
      id: `node-${index + 1}`,
      zone: undefined,
      cores: 0.01,
      requestsPerSecond: 0,
      turnsPerSecond: 0,
      p99Ms: undefined,
    },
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

test('an estimate of 4.7 nodes adds one to three', () => {
  const advice = advise(members(3, { cores: 0.94 }), { ...limits, cpuPercent: undefined });
  expect(advice).toMatchObject({ action: 'join', nodes: 1 });
});

test('the same traffic adds no nodes twice, unless the cluster is saturated', () => {
  const grown = { ...limits, cpuPercent: undefined, grownAtRequestsPerSecond: 1200 };
  const actionAt = (requestsPerSecond, cores) => advise(members(4, { cores, requestsPerSecond }), grown).action;
  expect([actionAt(300, 0.88), actionAt(340, 0.88), actionAt(300, 0.97)]).toEqual(['none', 'join', 'join']);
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

const byCapacity = { ...limits, cpuPercent: undefined };

/** A node with a third of a core, which serves 1120 requests a second at its peak. */
function measured(count, peakShare, cpuShare, turnsPerSecond) {
  const requestsPerSecond = (3 * 1120 * peakShare) / count;
  return members(count, { cores: cpuShare / 3, cpuLimitCores: 1 / 3, requestsPerSecond, turnsPerSecond });
}

test('a busy CPU with small batches is no reason to grow, and one with large batches is', () => {
  expect(advise(measured(3, 0.3, 0.79, 1128), byCapacity).action).toBe('none');
  expect(advise(measured(4, 0.3, 0.75, 1100), byCapacity).action).toBe('leave');
  expect(advise(measured(3, 0.85, 0.93, 685), byCapacity)).toEqual({
    action: 'join',
    nodes: 1,
    reasons: ['the cluster uses 70 % of its capacity; the limit is 60 %'],
  });
  expect(capacityOf(measured(3, 0.3, 0.79, 1128)).spareRequestsPerSecond).toBe(2200);
});

test('few large requests use the capacity too, and so does the CPU of a member that reports no turns', () => {
  const scripts = members(3, { cores: 0.9, requestsPerSecond: 50, turnsPerSecond: 450 });
  expect(advise(scripts, byCapacity).action).toBe('join');
  expect(capacityOf(members(3, { cores: 0.9 })).used).toBeCloseTo(0.9);
  expect(capacityOf(members(3, { cores: 0, turnsPerSecond: 20 }))).toEqual({
    used: 0,
    requestsPerSecond: 0,
    spareRequestsPerSecond: undefined,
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
