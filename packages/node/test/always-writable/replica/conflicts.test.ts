import {
  applyOperation,
  applyWrite,
  type DottedRecord,
  makeActor,
  mergeRecords,
  VersionVector,
} from '@kvd/replication';
import { describe, expect, it } from 'vitest';
import { hasChanged, isConflict, writerOfResumed } from '../../../src/always-writable/replica/conflicts.ts';

const [A, B] = [1, 2];
const BY_A = { competesWith: (member) => member !== A, settled: 0 };

/** A write by that member on top of `base`. The time serves as its counter too. */
function write(base: DottedRecord | undefined, member: number, time: number, more: object = {}): DottedRecord {
  const actor = makeActor({ memberNumber: member, tenureHigh: 1, tenureLow: 1 });
  const dot = { actor, counter: time };
  return applyWrite(base, { dot, hybridTime: time, value: Buffer.from('v'), supersedes: 'held', ...more });
}

const DELETE = { value: 'tombstone' };
const HEADER = { collection: 'mark' };

describe('a write of a string or an element', () => {
  const base = write(undefined, B, 1);
  const own = write(base, A, 5);

  it.each([
    ['an earlier write of another coordinator', write(base, B, 3)],
    ['a later write of another coordinator', write(base, B, 7)],
    ['a delete of another coordinator', write(base, B, 3, DELETE)],
    ['its own successor, which has replaced a write of another', write(mergeRecords(own, write(base, B, 3)), A, 9)],
  ])('conflicts with %s', (_, held) => {
    expect(isConflict(own, held, BY_A)).toBe(true);
  });

  it.each([
    ['what it has replaced', base],
    ['itself', own],
    ['its own successor', write(own, A, 9)],
  ])('does not conflict with %s', (_, held) => {
    expect(isConflict(own, held, BY_A)).toBe(false);
  });

  it('does not conflict with a tombstone that its coordinator may have dropped', () => {
    const [tombstone, fresh] = [write(base, B, 3, DELETE), write(undefined, A, 50)];
    expect(isConflict(fresh, tombstone, { ...BY_A, settled: 4 })).toBe(false);
    expect(isConflict(fresh, tombstone, { ...BY_A, settled: 3 })).toBe(true);
  });
});

describe('a collection header', () => {
  const base = write(undefined, B, 1, HEADER);
  const [own, other] = [write(base, A, 5, HEADER), write(base, B, 3, HEADER)];
  const emptied = write(base, B, 3, DELETE);

  it('does not conflict with another change of the collection, unless the key was watched', () => {
    expect(isConflict(own, other, BY_A)).toBe(false);
    expect(hasChanged(other, base.context, BY_A)).toBe(true);
    expect(hasChanged(own, base.context, BY_A)).toBe(false);
    expect(hasChanged(base, VersionVector.EMPTY, BY_A)).toBe(true);
  });

  it('conflicts when either side has taken the last element, even if the key was created again', () => {
    expect(isConflict(own, emptied, BY_A)).toBe(true);
    expect(isConflict(write(base, A, 5, DELETE), other, BY_A)).toBe(true);
    expect(isConflict(own, write(emptied, B, 4, { ...HEADER, isNew: true }), BY_A)).toBe(true);
  });
});

/** The operation, run by that member on top of `base`. */
function run(base, member, time, operation) {
  const actor = makeActor({ memberNumber: member, tenureHigh: 1, tenureLow: 1 });
  const stamp = () => ({ dot: { actor, counter: time }, hybridTime: time });
  const requestId = { entry: 'e', incarnation: 1, n: time };
  return applyOperation(base, operation, { stamp, nowMs: 0, requestId, valueBytesMax: 100 }).record;
}

describe('an increment', () => {
  const ADD = { type: 'add', delta: 1n };
  const base = run(undefined, B, 1, ADD);

  it('conflicts with an increment that it has not seen', () => {
    expect(isConflict(run(base, A, 5, ADD), run(base, B, 3, ADD), BY_A)).toBe(true);
    expect(isConflict(run(base, A, 5, ADD), base, BY_A)).toBe(false);
  });

  it('does not conflict with an increment from another data centre', () => {
    const writer = { competesWith: () => false, settled: 0 };
    expect(isConflict(run(base, A, 5, ADD), run(base, B, 3, ADD), writer)).toBe(false);
  });
});

describe.each([
  ['a string', {}],
  ['a collection', HEADER],
])('a new deadline of %s', (_, kind) => {
  const EXPIRE = { type: 'expire', atMs: 1000, condition: 'NX', answer: 'presence' };
  const base = write(undefined, B, 1, kind);

  it('conflicts with a deadline that it has not seen', () => {
    expect(isConflict(run(base, A, 5, EXPIRE), run(base, B, 3, EXPIRE), BY_A)).toBe(true);
  });

  it('does not conflict with a deadline that it has replaced', () => {
    const held = run(base, B, 3, EXPIRE);
    expect(isConflict(run(held, A, 5, { ...EXPIRE, condition: 'XX' }), held, BY_A)).toBe(false);
  });
});

describe('an element that is written anew after its collection was replaced', () => {
  const [earlier, incoming] = [write(undefined, B, 1), write(undefined, A, 5)];

  it.each([
    ['is still stored', earlier],
    ['is left in the context only', write(earlier, A, 5)],
  ])('does not conflict with a removed one that %s', (_, held) => {
    expect(isConflict(incoming, held, BY_A)).toBe(true);
    expect(isConflict(incoming, held, BY_A, earlier.context)).toBe(false);
  });
});

describe('a run of a lost coordinator that the next one sends on', () => {
  const run = write(undefined, B, 1);
  const later = write(run, B, 2);
  const judge = (held, ...records) =>
    isConflict(
      run,
      held,
      writerOfResumed(BY_A, () => records),
    );

  it('does not conflict with the later writes of that coordinator', () => {
    expect(judge(later, run)).toBe(false);
  });

  it('conflicts with those of a third one, and with any if its author is not known', () => {
    expect(judge(write(undefined, 3, 2), run)).toBe(true);
    expect(judge(later, run, write(undefined, A, 1))).toBe(true);
  });
});
