/**
 * Laws of the rule `lww`, on histories that replicas can really have: they coordinate writes as their own actors with a hybrid clock
 * of their own, ahead or behind, add to a counter, merge each other's states, and change their minds on what the rule is.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { addToCounter } from '../../src/crdt/counter.ts';
import { type Actor, makeActor } from '../../src/clocks/dot.ts';
import { latestTimeOf, mergeByRule, reduceRecord } from '../../src/keyspaces/conflict-rule.ts';
import type { ConflictRule } from '../../src/keyspaces/settings.ts';
import type { DottedRecord } from '../../src/records/record-types.ts';
import {
  applyDeadline,
  applyWrite,
  latestRegister,
  mergeRecords,
  recordsEqual,
  winner,
} from '../../src/records/record.ts';
import { encodeRecord } from '../../src/records/record-codec.ts';
import { VersionVector } from '../../src/clocks/version-vector.ts';

const REPLICAS = 3;

const step = fc.record({
  what: fc.constantFrom('set', 'set', 'sibling', 'put', 'delete', 'add', 'add', 'expire', 'merge', 'merge', 'rule'),
  at: fc.nat(REPLICAS - 1),
  other: fc.nat(REPLICAS - 1),
  skew: fc.integer({ min: -20, max: 20 }),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

interface Replica {
  readonly actor: Actor;
  rule: ConflictRule;
  clock: number;
  record: DottedRecord | undefined;
}

class World {
  readonly replicas: readonly Replica[];
  readonly states: DottedRecord[] = [];
  readonly #changesRules: boolean;
  #counter = 0;

  constructor(changesRules: boolean) {
    this.#changesRules = changesRules;
    this.replicas = Array.from({ length: REPLICAS }, (_, i) => ({
      actor: makeActor({ memberNumber: i, tenureHigh: 0, tenureLow: 1 }),
      rule: 'lww',
      clock: 100,
      record: undefined,
    }));
  }

  step({ what, at, other, skew }: Step): void {
    const here = this.replicas[at] as Replica;
    const there = this.replicas[other] as Replica;
    if (what === 'merge') this.#merge(here, there);
    else if (what === 'rule') here.rule = this.#changesRules && here.rule === 'lww' ? 'siblings' : 'lww';
    else this.#write(here, what, skew, there.record?.context ?? VersionVector.EMPTY);
    if (here.record !== undefined) this.states.push(here.record);
  }

  /** A message carries the clock of who sends it. */
  #merge(here: Replica, there: Replica): void {
    here.clock = Math.max(here.clock, there.clock);
    if (there.record === undefined) return;
    here.record =
      here.record === undefined
        ? reduceRecord(there.record, here.rule)
        : mergeByRule(here.record, there.record, here.rule);
  }

  #write(here: Replica, what: string, skew: number, read: VersionVector): void {
    const dot = { actor: here.actor, counter: ++this.#counter };
    here.clock = Math.max(here.clock + 1, 100 + skew);
    const { record } = here;
    const stamp = { dot, hybridTime: here.clock };
    if (what === 'add') {
      const base = record && latestRegister(record.values);
      const live = base?.bytes === undefined || base.tombstone ? undefined : { ...base, bytes: base.bytes };
      const id = Buffer.from(String(dot.counter).padStart(8, '0'));
      here.record = addToCounter(record, live, { ...stamp, amount: 1n, id, repeated: false, nowMs: 0 });
    } else if (what === 'expire') {
      if (record !== undefined) here.record = applyDeadline(record, { atMs: 1_000_000, dot });
    } else {
      const seen = read.meet(record?.context ?? VersionVector.EMPTY);
      const supersedes = what === 'sibling' ? 'nothing' : what === 'put' ? seen : 'held';
      const value = what === 'delete' ? 'tombstone' : Buffer.from(String(dot.counter));
      here.record = reduceRecord(applyWrite(record, { ...stamp, value, supersedes }), here.rule);
    }
  }
}

const play = (steps: readonly Step[], changesRules: boolean): World => {
  const world = new World(changesRules);
  for (const one of steps) world.step(one);
  return world;
};

const history = fc.array(step, { minLength: 2, maxLength: 24 });
const lww = (a: DottedRecord, b: DottedRecord): DottedRecord => mergeByRule(a, b, 'lww');

/**
 * A deadline that is set while somebody adds and somebody else replaces the value holds for the addition or not, by the order in which
 * a replica hears of the three. Replicas agree on it once they have told each other all.
 */
const withoutDeadlinesOfDeltas = (record: DottedRecord): DottedRecord => ({
  ...record,
  values: record.values.map((value) => (value.delta ? { ...value, deadlines: [] } : value)),
});

/** Seen by chance, once in thousands of histories. */
const DEADLINE_BESIDE_AN_ADDITION: Step[] = [
  { what: 'add', at: 2, other: 0, skew: 0 },
  { what: 'merge', at: 1, other: 2, skew: 0 },
  { what: 'merge', at: 0, other: 1, skew: 0 },
  { what: 'add', at: 2, other: 0, skew: 0 },
  { what: 'expire', at: 1, other: 0, skew: 0 },
  { what: 'set', at: 0, other: 0, skew: 0 },
];

/** Any three states of one history. */
async function ofThree(run: (a: DottedRecord, b: DottedRecord, c: DottedRecord) => void): Promise<void> {
  await fc.assert(
    fc.property(history, fc.nat(), fc.nat(), fc.nat(), (steps, i, j, k) => {
      const { states } = play(steps, true);
      if (states.length === 0) return;
      const [a, b, c] = [i, j, k].map((n) => states[n % states.length] as DottedRecord);
      run(a as DottedRecord, b as DottedRecord, c as DottedRecord);
    }),
    { numRuns: 1000 },
  );
}

describe('the rule lww', () => {
  it('does not depend on order, grouping or repetition', async () => {
    await ofThree((a, b, c) => {
      expect(recordsEqual(lww(a, b), lww(b, a))).toBe(true);
      const [left, right] = [lww(lww(a, b), c), lww(a, lww(b, c))].map(withoutDeadlinesOfDeltas);
      expect(recordsEqual(left as DottedRecord, right as DottedRecord)).toBe(true);
      expect(recordsEqual(lww(lww(a, b), b), lww(a, b))).toBe(true);
    });
  });

  it('leaves one register, the latest of both sides, and every delta that the plain merge leaves', async () => {
    await ofThree((a, b) => {
      const merged = lww(a, b);
      const plain = mergeRecords(a, b);
      const registers = merged.values.filter((value) => !value.delta);
      expect(registers.length).toBeLessThanOrEqual(1);
      expect(latestTimeOf(merged)).toBe(Math.max(latestTimeOf(a), latestTimeOf(b)));
      expect(merged.values.filter(({ delta }) => delta).length).toBe(plain.values.filter(({ delta }) => delta).length);
      expect(merged.context.equals(plain.context)).toBe(true);
    });
  });

  it('shows what the rule siblings would show, where nothing was added', async () => {
    await ofThree((a, b) => {
      if ([...a.values, ...b.values].some(({ delta, extensions }) => delta || extensions !== undefined)) return;
      expect(winner(lww(a, b))).toEqual(winner(mergeRecords(a, b)));
    });
  });

  it('brings replicas to the same bytes, whatever each thought the rule was meanwhile', async () => {
    await fc.assert(
      fc.property(history, fc.shuffledSubarray([0, 1, 2], { minLength: 3 }), (steps, order) => {
        const world = play(steps, true);
        const records = world.replicas.map(({ record }) => record).filter((record) => record !== undefined);
        if (records.length === 0) return;
        const all = reduceRecord(records.reduce(lww), 'lww');
        for (let round = 0; round < 2; round++) {
          for (const at of order) for (const other of order) world.step({ what: 'merge', at, other, skew: 0 });
        }
        const held = world.replicas.map(({ record }) => reduceRecord(record as DottedRecord, 'lww'));
        for (const record of held) expect(encodeRecord(record)).toEqual(encodeRecord(held[0] as DottedRecord));
        const [first, expected] = [held[0] as DottedRecord, all].map(withoutDeadlinesOfDeltas);
        expect(encodeRecord(first as DottedRecord)).toEqual(encodeRecord(expected as DottedRecord));
      }),
      { numRuns: 500, examples: [[DEADLINE_BESIDE_AN_ADDITION, [2, 1, 0]]] },
    );
  });

  it('leaves something even where clocks were wrong while the rule was changed', () => {
    const [A, B, C] = world3();
    const late = applyWrite(undefined, { dot: B, hybridTime: 7, value: Buffer.from('b'), supersedes: 'held' });
    // By the rule siblings, at a node whose clock is behind, over a context that it has not seen.
    const early = applyWrite(undefined, {
      dot: C,
      hybridTime: 3,
      value: Buffer.from('c'),
      supersedes: VersionVector.of([[B.actor, B.counter]]),
    });
    const between = applyWrite(undefined, { dot: A, hybridTime: 5, value: Buffer.from('a'), supersedes: 'held' });
    const left = lww(late, between);
    const right = lww(between, early);
    for (const rule of ['lww', 'siblings'] as const) {
      expect(mergeByRule(left, right, rule).values).toHaveLength(1);
      expect(recordsEqual(mergeByRule(left, right, rule), mergeByRule(right, left, rule))).toBe(true);
    }
  });

  it('never discards an addition for its age', () => {
    const [A, B] = world3();
    const base = applyWrite(undefined, { dot: B, hybridTime: 900, value: Buffer.from('10'), supersedes: 'held' });
    const addition = { amount: 10n ** 17n, id: Buffer.alloc(8), repeated: false, nowMs: 0 };
    const added = addToCounter(undefined, undefined, { dot: A, hybridTime: 1, ...addition });
    expect(lww(base, added).values).toHaveLength(2);
  });
});

function world3(): [
  { actor: Actor; counter: number },
  { actor: Actor; counter: number },
  { actor: Actor; counter: number },
] {
  const dot = (memberNumber: number, counter: number) => ({
    actor: makeActor({ memberNumber, tenureHigh: 0, tenureLow: 1 }),
    counter,
  });
  return [dot(0, 1), dot(1, 2), dot(2, 3)];
}
