/** The pages that a rebuild asks for, when the link or the receiver is slow, or the ring changes. */
import { expect, test } from 'vitest';
import { newCounters } from '../../src/anti-entropy/context.ts';
import { resolveAntiEntropyOptions } from '../../src/anti-entropy/options.ts';
import { newRebuildState, SlotRebuild } from '../../src/anti-entropy/rebuild.ts';

const [MIB, NOTHING] = [2 ** 20, new Uint8Array()];

function start(merge, windowBytes) {
  const [asked, ends, merged, ring] = [[], [], [], { epoch: 1, moved: [] }];
  const context = {
    ...{ now: 0, alarm: { set() {} }, counters: newCounters(), options: resolveAntiEntropyOptions({ pauseMs: 0 }) },
    rebuild: { ...newRebuildState({}), windowBytes },
    deps: {
      out: { send: (_, { bytesMax }) => asked.push(bytesMax) },
      ringEpoch: () => ring.epoch,
      hasMoved: (slot) => ring.moved.includes(slot),
      nextStream: () => asked.length + 1,
      tables: { isSupported: () => true, merge },
      filling: { isWhole: () => true },
    },
  };
  const plan = {
    slots: [1, 2, 3],
    share: 1,
    ringEpoch: 1,
    problem: () => (ring.epoch > 1 ? 'epoch' : undefined),
    merged: (slot) => merged.push(slot),
    ended: (problem) => ends.push(problem),
  };
  const fetch = new SlotRebuild(context, plan);
  fetch.next();
  const answerAfter = (ms) => {
    context.now += ms;
    fetch.tick();
    const table = new Uint8Array(asked.at(-1));
    const page = { table, derived: NOTHING, covered: NOTHING, items: [], records: 1, slotsDone: 1 };
    fetch.receive({ kind: 'exchange-table-reply', stream: asked.length, page });
  };
  return { asked, ends, merged, ring, answerAfter };
}

test('pages double while they arrive quickly, and a late one ends the fetch', () => {
  const { asked, ends, answerAfter } = start((_, done) => done(), MIB);
  for (const ms of [1000, 6000, 11_000]) answerAfter(ms);
  expect([asked, ends]).toEqual([[MIB, 2 * MIB, 2 * MIB + 16 * 1024], ['timeout']]);
});

test('a slow merge causes no timeout', () => {
  const merges = [];
  const { asked, ends, answerAfter } = start((_, done) => merges.push(done), 8 * MIB);
  for (const ms of [10, 30_000]) answerAfter(ms);
  merges[0]();
  expect([asked, ends, merges.length]).toEqual([[8 * MIB, 8 * MIB, 8 * MIB], [], 2]);
});

test.each([
  [[], [1, 2]],
  [[1], [2]],
  [[2], [1]],
])('after a ring that moves the slots %j, the pages under way complete the slots %j', (moved, completed) => {
  const merges = [];
  const { asked, ends, merged, ring, answerAfter } = start((_, done) => merges.push(done), MIB);
  answerAfter(10);
  Object.assign(ring, { epoch: 2, moved });
  merges[0]();
  answerAfter(10);
  merges[1]?.();
  expect([merged, asked.length, ends]).toEqual([completed, 2, ['epoch']]);
});
