import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Actor, makeActor } from '../../src/clocks/dot.ts';
import { hybridTimeOf } from '../../src/clocks/hybrid-clock.ts';
import type { DottedRecord } from '../../src/records/record-types.ts';
import type { WriteOperation } from '../../src/wire/messages.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { mergeRecords, siblings, winner } from '../../src/records/record.ts';
import { decodeRecord, encodeRecord } from '../../src/records/record-codec.ts';
import {
  addStep,
  expireStep,
  CounterHistory,
  type CounterStep,
  mergeStep,
  readAllStep,
  readStep,
  repeatStep,
  replaceStep,
  setStep,
  stableStep,
  twiceStep,
} from './counter-history.ts';
import { sized } from '../../../../test/size.ts';

interface How {
  readonly isApart?: true;
  readonly repeated?: true;
  readonly unanswered?: number;
}

const stepsOf = (...kinds: fc.Arbitrary<unknown>[]): fc.Arbitrary<CounterStep[]> =>
  fc.array(fc.oneof(...kinds) as fc.Arbitrary<CounterStep>, { minLength: 1, maxLength: 40 });
const withSets = stepsOf(addStep, addStep, addStep, mergeStep, mergeStep, setStep);
const withContexts = stepsOf(addStep, addStep, mergeStep, setStep, readStep, replaceStep);
const withStable = stepsOf(addStep, addStep, mergeStep, setStep, readStep, replaceStep, stableStep);
const withRepeats = stepsOf(addStep, addStep, repeatStep, mergeStep);
const withReplacedRepeats = stepsOf(addStep, twiceStep, mergeStep, readAllStep, replaceStep);
const anything = stepsOf(addStep, addStep, repeatStep, mergeStep, mergeStep, setStep, expireStep, expireStep);

/** Every coordinator shows what the model does, before all have heard of all and afterwards. */
async function expectModel(histories: fc.Arbitrary<CounterStep[]>, numRuns: number): Promise<void> {
  const run = (steps: readonly CounterStep[]): void => {
    const history = new CounterHistory(steps);
    for (const each of history.coordinators) expect(history.shown(each)).toBe(history.expected(each));
    history.settle();
    for (const each of history.coordinators) expect(history.shown(each)).toBe(history.expected(each));
  };
  await fc.assert(fc.property(histories, run), { numRuns: sized({ full: numRuns, short: numRuns / 5 }) });
}

describe('a counter', () => {
  it('shows the latest base and every addition that no SET or DEL has seen', async () => {
    await expectModel(withSets, 2000);
  });

  it('loses to a write with a context exactly what its reader had seen, wherever additions went on', async () => {
    await expectModel(withContexts, 2000);
  });

  it('shows the same once what it was made of is on all owners, and told no more', async () => {
    await expectModel(withStable, 3000);
  });

  it('loses a request that two coordinators have run once to a write with a context that has seen both', async () => {
    await expectModel(withReplacedRepeats, 2000);
  });

  it('counts a request once, whatever coordinators have run it', async () => {
    await expectModel(withRepeats, 1000);
  });

  it.each([
    { by: 'SET', more: 0 },
    { by: 'SET', more: 50 },
    { by: 'DEL', more: 0 },
    { by: 'DEL', more: 5 },
  ])(
    'loses a request to a $by that has seen it, though its first coordinator comes back with it and $more more',
    ({ by, more }) => {
      const step = (what: 'add' | 'repeat' | 'set' | 'delete', where: number): CounterStep =>
        ({ what, at: where, amount: 1, back: 0 }) as CounterStep;
      const merge = (where: number, from: number): CounterStep => ({ what: 'merge', at: where, from });
      const replaced = [step(by === 'SET' ? 'set' : 'delete', 1), step(by === 'SET' ? 'set' : 'delete', 2)];
      const history = new CounterHistory([
        step('add', 0),
        step('repeat', 2),
        merge(1, 2),
        // The second one supersedes the first, and must tell of what that has superseded.
        ...(more === 0 ? [replaced[0] as CounterStep, merge(2, 1)] : []),
        replaced[1] as CounterStep,
        ...Array.from({ length: more }, () => step('add', 0)),
      ]);
      history.settle();
      const value = by === 'SET' ? 1 + more : more;
      for (const each of history.coordinators) {
        expect(history.shown(each)).toBe(by === 'DEL' && more === 0 ? undefined : String(value));
      }
    },
  );

  it.each([
    { name: 'at once', idleMs: 0, atOnce: 50 },
    { name: 'after minutes', idleMs: 200_000, atOnce: 50 },
    { name: 'with hundreds of clients', idleMs: 0, atOnce: 400 },
  ])('counts a request once for ever, though both coordinators go on: $name', ({ idleMs, atOnce }) => {
    const [first, second] = [1, 2].map((memberNumber) => makeActor({ memberNumber, tenureHigh: 1, tenureLow: 1 }));
    let counter = 0;
    let nowMs = 1000;
    let requests = 0;
    const add = (actor: Actor, before: DottedRecord | undefined, n: number, how: How) => {
      const stamp = () => ({ dot: { actor, counter: ++counter }, hybridTime: hybridTimeOf(nowMs) });
      const { repeated, ...state } = how;
      const operation = { type: 'add', delta: 1n, ...(repeated && { repeated }) } as const;
      const requestId = { entry: 'n1', incarnation: 1, n };
      const applied = applyOperation(before, operation, { stamp, nowMs, requestId, valueBytesMax: 100, ...state });
      if ('rejected' in applied || applied.record === undefined) throw new Error('not added');
      return applied.record;
    };
    let record: DottedRecord | undefined;
    for (let round = 1; round <= 6; round++) {
      let [here, there] = [record, record];
      for (let unanswered = 1; unanswered <= atOnce; unanswered++) {
        const n = ++requests;
        here = add(first as Actor, here, n, { unanswered });
        there = add(second as Actor, there, n, { repeated: true, isApart: true });
      }
      for (let i = 0; i < 300; i++) here = add(first as Actor, here, ++requests, { isApart: true });
      record = mergeRecords(here as DottedRecord, there as DottedRecord);
      nowMs += idleMs;
      for (let i = 0; i < 100; i++) {
        record = add(first as Actor, record, ++requests, {});
        expect(Buffer.from(winner(record)?.bytes ?? []).toString()).toBe(String(requests));
      }
      // Small enough to be written with each addition.
      expect(encodeRecord(record).length).toBeLessThan(8000 + 16 * atOnce);
    }
  });

  it('merges by the laws of records, to the byte, and comes back from its bytes', async () => {
    await fc.assert(
      fc.property(anything, fc.nat(), fc.nat(), fc.nat(), (steps, i, j, k) => {
        const { states } = new CounterHistory(steps);
        fc.pre(states.length > 0);
        const pick = (n: number): DottedRecord => states[n % states.length] as DottedRecord;
        const [a, b, c] = [pick(i), pick(j), pick(k)];
        const ab = mergeRecords(a, b);
        expect(encodeRecord(ab)).toEqual(encodeRecord(mergeRecords(b, a)));
        expect(encodeRecord(mergeRecords(ab, c))).toEqual(encodeRecord(mergeRecords(a, mergeRecords(b, c))));
        expect(mergeRecords(ab, b)).toBe(ab);
        expect(encodeRecord(decodeRecord(encodeRecord(ab)))).toEqual(encodeRecord(ab));
      }),
      { numRuns: sized({ full: 1500, short: 300 }) },
    );
  });

  it('has one delta for each coordinator, and shows its value once', () => {
    const history = new CounterHistory([
      { what: 'add', at: 0, amount: 1 },
      { what: 'add', at: 0, amount: 1 },
      { what: 'add', at: 1, amount: 5 },
      { what: 'merge', at: 0, from: 1 },
    ]);
    const record = history.coordinators[0]?.record as DottedRecord;
    expect(record.values.map(({ delta }) => delta)).toEqual([true, true]);
    expect(siblings(record).map(({ bytes }) => Buffer.from(bytes).toString())).toEqual(['7']);
    expect(winner(record)).toMatchObject({ delta: false, tombstone: false });
  });

  it('keeps what a SET has superseded of repeated requests until that is stable', () => {
    const history = new CounterHistory([
      { what: 'add', at: 0, amount: 1 },
      { what: 'repeat', at: 1, back: 0 },
      { what: 'set', at: 1, amount: 7 },
    ]);
    const record = history.coordinators[1]?.record as DottedRecord;
    const actor = makeActor({ memberNumber: 1, tenureHigh: 1, tenureLow: 1 });
    const set = (stable: number | undefined) =>
      applyOperation(record, { type: 'put', value: Buffer.from('8'), supersedes: 'held' } as WriteOperation, {
        stamp: () => ({ dot: { actor, counter: 100 }, hybridTime: hybridTimeOf(100) }),
        nowMs: 0,
        requestId: { entry: 'n1', incarnation: 1, n: 100 },
        valueBytesMax: 100,
        stable,
      });
    expect(record.values[0]?.extensions).toBeDefined();
    expect(set(undefined)).toMatchObject({ record: { values: [{ extensions: record.values[0]?.extensions }] } });
    expect(set(hybridTimeOf(50))).toMatchObject({ record: { values: [{ extensions: undefined }] } });
  });

  it('forgets who has added to it with a SET once the one before is on all owners (each SET named them for ever)', () => {
    const steps: CounterStep[] = [
      { what: 'add', at: 1, amount: 1 },
      { what: 'merge', at: 0, from: 1 },
      { what: 'set', at: 0, amount: 7 },
      { what: 'set', at: 0, amount: 8 },
    ];
    const valuesAfter = (...more: CounterStep[]) =>
      new CounterHistory([...steps, ...more]).coordinators[0]?.record?.values;
    expect(valuesAfter()).toMatchObject([{ extensions: expect.anything() }]);
    const later: CounterStep[] = [
      { what: 'stable', at: 0 },
      { what: 'set', at: 0, amount: 9 },
    ];
    expect(valuesAfter(...later)).toMatchObject([{ extensions: undefined }]);
  });

  it('remembers with a KVD.PUT what was seen of additions that go on beside it', () => {
    const history = new CounterHistory([
      { what: 'add', at: 1, amount: 1 },
      { what: 'merge', at: 0, from: 1 },
      { what: 'set', at: 0, amount: 7 },
      { what: 'read', at: 0 },
      { what: 'add', at: 1, amount: 2 },
      { what: 'stable', at: 0 },
      { what: 'replace', at: 0, amount: 20 },
    ]);
    const [here] = history.coordinators;
    expect(here && history.shown(here)).toBe('22');
  });

  it('keeps a SET on top of which nothing was added as small as any', () => {
    const history = new CounterHistory([
      { what: 'add', at: 0, amount: 1 },
      { what: 'set', at: 0, amount: 7 },
      { what: 'add', at: 0, amount: 1 },
      { what: 'set', at: 0, amount: 7 },
    ]);
    expect(history.coordinators[0]?.record?.values).toMatchObject([{ delta: false, extensions: undefined }]);
  });
});
