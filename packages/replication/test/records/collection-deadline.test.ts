import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { makeActor } from '../../src/clocks/dot.ts';
import { hybridTimeOf } from '../../src/clocks/hybrid-clock.ts';
import { keptOrigin } from '../../src/records/collection-deadline.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { applyWrite, deadlineMsOf, FOREVER_MS, mergeRecords, stripExpired, winner } from '../../src/records/record.ts';
import { decodeRecord, encodeRecord } from '../../src/records/record-codec.ts';
import type { DottedRecord } from '../../src/records/record-types.ts';
import { collectionHeaderBytes } from '../../src/retries/duplicate-runs.ts';

const SEEDED = { seed: 1, numRuns: 500 };
const REPLICA = fc.nat({ max: 2 });
const KINDS = ['element', 'element', 'expire', 'expire', 'persist', 'merge', 'merge', 'delete', 'set', 'strip'];

function steps(kinds: readonly string[], lifeMs: fc.Arbitrary<number>) {
  return fc.array(fc.record({ what: fc.constantFrom(...kinds), at: REPLICA, other: REPLICA, lifeMs }), {
    minLength: 8,
    maxLength: 30,
  });
}

/** Three replicas of a header take one step each millisecond. Returns all their states, and the deadline that was set last. */
function play(all: readonly { what: string; at: number; other: number; lifeMs: number }[]) {
  const replicas: DottedRecord[] = [];
  const states: DottedRecord[] = [];
  let lastDeadlineMs: number | undefined;
  const first = [0, 1, 2].map((at) => ({ what: at === 0 ? 'element' : 'merge', at, other: 0, lifeMs: 0 }));
  for (const [i, { what, at, other, lifeMs }] of [...first, ...all].entries()) {
    const [base, nowMs] = [replicas[at], i + 1];
    const actor = makeActor({ memberNumber: at, tenureHigh: 0, tenureLow: 1 });
    const stamp = { dot: { actor, counter: nowMs }, hybridTime: hybridTimeOf(nowMs) };
    if (what === 'merge') replicas[at] = mergeRecords(base ?? replicas[other], replicas[other]);
    else if (what === 'strip') replicas[at] = stripExpired(base, nowMs);
    else if (what === 'delete' || what === 'set')
      replicas[at] = applyWrite(base, {
        ...stamp,
        value: what === 'set' ? Buffer.from('v') : 'tombstone',
        supersedes: 'held',
      });
    else if (what === 'element') {
      const shown = base && winner(base, nowMs);
      const kept = shown?.collection === 'mark' ? shown : undefined;
      const deadline = { deadlineMs: kept && deadlineMsOf(kept), deadlineOrigin: kept && keptOrigin(kept) };
      const header = { value: collectionHeaderBytes(1, i), collection: 'mark', isNew: !kept } as const;
      replicas[at] = applyWrite(base, { ...stamp, ...header, ...deadline, supersedes: 'held' });
    } else {
      const atMs = what === 'persist' ? FOREVER_MS : nowMs + lifeMs;
      const requestId = { entry: 'a', incarnation: 1, n: i };
      const context = { stamp: () => stamp, nowMs, requestId, valueBytesMax: 9, hasDeadlineOrigins: true };
      const { record } = applyOperation(base, { type: 'expire', atMs, answer: 'presence' }, context) as {
        record?: DottedRecord;
      };
      if (record !== undefined) [replicas[at], lastDeadlineMs] = [record, what === 'persist' ? undefined : atMs];
    }
    states.push(replicas[at]);
  }
  return { replicas, states, lastDeadlineMs };
}

it('headers merge alike in any order, also after some have expired or were deleted', async () => {
  const picks = fc.tuple(fc.nat(), fc.nat(), fc.nat());
  const property = fc.property(steps(KINDS, fc.integer({ min: 1, max: 20 })), picks, (all, indexes) => {
    const { states } = play(all);
    const [a, b, c] = indexes.map((index) => states[index % states.length]);
    const merged = encodeRecord(mergeRecords(mergeRecords(a, b), c));
    expect(encodeRecord(mergeRecords(a, mergeRecords(b, c)))).toEqual(merged);
    expect(encodeRecord(mergeRecords(mergeRecords(c, a), b))).toEqual(merged);
    expect(encodeRecord(mergeRecords(decodeRecord(merged), a))).toEqual(merged);
    expect(encodeRecord(mergeRecords(a, decodeRecord(encodeRecord(a))))).toEqual(encodeRecord(a));
  });
  await fc.assert(property, SEEDED);
});

it('the deadline that was set last holds, whatever elements have changed beside it', async () => {
  const kinds = ['element', 'element', 'expire', 'persist', 'merge'];
  const property = fc.property(steps(kinds, fc.integer({ min: 100, max: 999 })), (all) => {
    const { replicas, lastDeadlineMs } = play(all);
    expect(deadlineMsOf(winner(replicas.reduce(mergeRecords), 50))).toBe(lastDeadlineMs);
  });
  await fc.assert(property, SEEDED);
});
