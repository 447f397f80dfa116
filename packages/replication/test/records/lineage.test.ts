import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { makeActor } from '../../src/clocks/dot.ts';
import { hybridTimeOf } from '../../src/clocks/hybrid-clock.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { deadlineMsOf, FOREVER_MS, mergeRecords, siblings, winner } from '../../src/records/record.ts';
import { decodeRecord, encodeRecord } from '../../src/records/record-codec.ts';

const SEEDED = { seed: 1, numRuns: 500 };
const REPLICA = fc.nat({ max: 2 });
const value = Buffer.from('v');
const OPERATIONS = {
  set: () => ({ type: 'put', value, supersedes: 'held' }),
  setex: (atMs) => ({ type: 'put', value, supersedes: 'held', deadline: atMs }),
  keep: () => ({ type: 'put', value, supersedes: 'held', deadline: 'keep' }),
  resolve: (_, base) => ({ type: 'put', value, supersedes: contextOf(base), deadline: 'keep' }),
  resolveFor: (atMs, base) => ({ type: 'put', value, supersedes: contextOf(base), deadline: atMs }),
  resolveForever: (_, base) => ({ type: 'put', value, supersedes: contextOf(base) }),
  keepingSibling: () => ({ type: 'put', value, supersedes: 'nothing', deadline: 'keep' }),
  sibling: () => ({ type: 'put', value, supersedes: 'nothing' }),
  expiringSibling: (atMs) => ({ type: 'put', value, supersedes: 'nothing', deadline: atMs }),
  append: () => ({ type: 'append', value }),
  delete: () => ({ type: 'delete', supersedes: 'held' }),
  expire: (atMs) => ({ type: 'expire', atMs }),
  expireAndAppend: (atMs) => ({ type: 'sequence', operations: [OPERATIONS.expire(atMs), OPERATIONS.append()] }),
  appendAndExpire: (atMs) => ({ type: 'sequence', operations: [OPERATIONS.append(), OPERATIONS.expire(atMs)] }),
  persist: () => ({ type: 'expire', atMs: FOREVER_MS }),
};

function contextOf(base) {
  return base?.context.encode() ?? 'nothing';
}

function steps(kinds, lifeMs) {
  return fc.array(fc.record({ what: fc.constantFrom(...kinds), at: REPLICA, other: REPLICA, lifeMs }), {
    minLength: 6,
    maxLength: 24,
  });
}

/** Three replicas of a string take one step each millisecond. Returns their last states, and all states. */
function play(first, all, aheadMs = 0) {
  const [replicas, states] = [[], []];
  const start = [0, 1, 2].map((at) => ({ what: at === 0 ? first : 'merge', at, other: 0, lifeMs: 500 }));
  for (const [i, { what, at, other, lifeMs }] of [...start, ...all].entries()) {
    const [base, nowMs] = [replicas[at], i + 1];
    const actor = makeActor({ memberNumber: at, tenureHigh: 0, tenureLow: 1 });
    const stamp = () => ({ dot: { actor, counter: nowMs }, hybridTime: hybridTimeOf(nowMs + aheadMs) });
    const requestId = { entry: 'a', incarnation: 1, n: i };
    const context = { stamp, nowMs, requestId, valueBytesMax: 99, hasDeadlineOrigins: true };
    replicas[at] =
      what === 'merge'
        ? mergeRecords(base ?? replicas[other], replicas[other])
        : (applyOperation(base, OPERATIONS[what](nowMs + lifeMs, base), context).record ?? base);
    states.push(decodeRecord(encodeRecord(replicas[at])));
  }
  return { replicas, states };
}

it('changed strings merge alike in any order', async () => {
  const kinds = ['append', 'keep', 'resolve', 'expire', 'expire', 'persist', 'merge', 'merge'];
  const picks = fc.tuple(fc.nat(), fc.nat(), fc.nat());
  const property = fc.property(steps(kinds, fc.integer({ min: 100, max: 130 })), picks, (all, indexes) => {
    const { states } = play('set', all);
    const [a, b, c] = indexes.map((index) => states[index % states.length]);
    const merged = encodeRecord(mergeRecords(mergeRecords(a, b), c));
    expect(encodeRecord(mergeRecords(a, mergeRecords(b, c)))).toEqual(merged);
    expect(encodeRecord(mergeRecords(mergeRecords(c, a), b))).toEqual(merged);
    expect(encodeRecord(mergeRecords(decodeRecord(merged), a))).toEqual(merged);
  });
  await fc.assert(property, SEEDED);
});

it('replicas that have merged the same writes in different orders agree after one exchange', async () => {
  const kinds = [...Object.keys(OPERATIONS), 'append', 'append', 'expire', 'merge', 'merge', 'merge'];
  const property = fc.property(
    steps(kinds, fc.integer({ min: 1, max: 30 })),
    fc.constantFrom('set', 'keep'),
    (all, first) => {
      const { replicas, states } = play(first, all);
      const [a, b] = [replicas.reduce(mergeRecords), states.reduceRight(mergeRecords)];
      const merged = mergeRecords(a, b);
      for (const other of [a, b]) {
        expect(encodeRecord(mergeRecords(merged, other))).toEqual(encodeRecord(merged));
        expect(encodeRecord(mergeRecords(other, merged))).toEqual(encodeRecord(merged));
      }
    },
  );
  await fc.assert(property, SEEDED);
});

it.each([
  ['set', 'expire', 100],
  ['setex', 'expire', 100],
  ['setex', 'persist', undefined],
])('after %s, %s holds beside any changes of the value', async (first, what, deadlineMs) => {
  const changes = steps(['append', 'keep', 'resolve', 'merge'], fc.constant(0));
  const property = fc.property(changes, fc.nat({ max: 5 }), REPLICA, (all, position, at) => {
    const { replicas } = play(first, all.toSpliced(position, 0, { what, at, other: 0, lifeMs: 96 - position }));
    expect(deadlineMsOf(winner(replicas.reduce(mergeRecords), 50))).toBe(deadlineMs);
  });
  await fc.assert(property, { ...SEEDED, numRuns: 200 });
});

it('a change that was made after a concurrent deadline keeps the key', () => {
  const wait = { what: 'merge', at: 2, other: 2, lifeMs: 0 };
  const { replicas } = play('set', [{ what: 'expire', at: 0, lifeMs: 1 }, wait, wait, { what: 'append', at: 1 }]);
  expect(String(winner(replicas.reduce(mergeRecords), 50).bytes)).toBe('vv');
});

it.each(['set', 'keep'])('after %s and a change, an EXPIRE holds although the hybrid clock is ahead of it', (first) => {
  const changes = [
    { what: 'append', at: 0 },
    { what: 'expire', at: 0, lifeMs: 10 },
  ];
  const { replicas } = play(first, changes, 1000);
  for (const record of [replicas[0], replicas.reduce(mergeRecords)]) expect(deadlineMsOf(winner(record, 6))).toBe(15);
});

it('a value that was written with KEEPTTL does not expire with a later sibling', () => {
  const { replicas } = play('keep', [{ what: 'expiringSibling', at: 0, lifeMs: 10 }]);
  expect([5, 50].map((nowMs) => siblings(replicas[0], nowMs).length)).toEqual([2, 1]);
});

it.each([
  ['resolveFor', 904],
  ['resolveForever', undefined],
  ['expire', 904],
  ['persist', undefined],
])('resolving siblings keeps the lifetime that a concurrent %s has extended', (what, deadlineMs) => {
  const { replicas } = play('setex', [
    { what, at: 0, lifeMs: 900 },
    { what: 'resolve', at: 1 },
    { what: 'merge', at: 0, other: 1 },
    { what: 'resolve', at: 0 },
  ]);
  expect(siblings(replicas[0], 50).map(deadlineMsOf)).toEqual([deadlineMs]);
});

it.each([
  ['before', ['keepingSibling', 'resolve']],
  ['after', ['resolve', 'keepingSibling']],
])('a value from a node without the key, written %s another, does not remove the deadline', (_, order) => {
  const written = (base, member, operation, nowMs) => {
    const dot = { actor: makeActor({ memberNumber: member, tenureHigh: 0, tenureLow: 1 }), counter: nowMs };
    const stamp = () => ({ dot, hybridTime: hybridTimeOf(nowMs) });
    return applyOperation(base, operation, { stamp, nowMs, valueBytesMax: 99, hasDeadlineOrigins: true }).record;
  };
  const first = written(undefined, 0, OPERATIONS.setex(500), 1);
  const atFallback = written(undefined, 1, OPERATIONS.keepingSibling(), 2 + order.indexOf('keepingSibling'));
  const atOwner = written(first, 0, OPERATIONS.resolve(0, first), 2 + order.indexOf('resolve'));
  const merged = mergeRecords(atOwner, atFallback);
  expect(siblings(written(merged, 0, OPERATIONS.resolve(0, merged), 4), 5).map(deadlineMsOf)).toEqual([500]);
});
