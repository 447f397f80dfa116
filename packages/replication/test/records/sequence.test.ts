import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Actor } from '../../src/clocks/dot.ts';
import type { Applied, OperationContext } from '../../src/records/operation-context.ts';
import type { DottedRecord } from '../../src/records/record-types.ts';
import type { OperationResult, SingleOperation } from '../../src/wire/messages.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { deadlineMsOf, FOREVER_MS, mergeRecords, recordsEqual, winner } from '../../src/records/record.ts';
import { decodeRecord, encodeRecord } from '../../src/records/record-codec.ts';
import { sequenceResults } from '../../src/records/sequence.ts';
import { ACTORS } from '../arbitraries.ts';

const value = fc.constantFrom('1', '2', 'x', '').map((text) => Buffer.from(text));
const registers: fc.Arbitrary<SingleOperation> = fc.oneof(
  fc.record({ type: fc.constant('put' as const), value, supersedes: fc.constant('held' as const) }),
  fc.record({
    type: fc.constant('put' as const),
    value,
    supersedes: fc.constant('held' as const),
    condition: fc.constantFrom('absent' as const, 'present' as const),
    deadline: fc.constantFrom(5000, 'keep' as const),
  }),
  fc.constant({ type: 'delete' as const, supersedes: 'held' as const }),
  fc.record({ type: fc.constant('append' as const), value }),
  fc.record({ type: fc.constant('expire' as const), atMs: fc.constantFrom(4000, 9000) }),
);
const additions: fc.Arbitrary<SingleOperation> = fc.oneof(
  fc.record({ type: fc.constant('add' as const), delta: fc.constantFrom(1n, -3n, 2n ** 62n) }),
  fc.constant({ type: 'add-float' as const, delta: '0.5' }),
);
const deadlines: fc.Arbitrary<SingleOperation> = fc.record(
  {
    type: fc.constant('expire' as const),
    atMs: fc.constantFrom(4000, 9000, FOREVER_MS),
    condition: fc.constantFrom('NX' as const, 'XX' as const, 'GT' as const, 'LT' as const),
  },
  { requiredKeys: ['type', 'atMs'] },
);
const operations = fc.oneof(
  fc.array(registers, { minLength: 1, maxLength: 8 }),
  fc.array(additions, { minLength: 1, maxLength: 8 }),
  fc.array(fc.oneof(additions, deadlines), { minLength: 1, maxLength: 8 }),
  fc.array(
    additions.filter(({ type }) => type === 'add'),
    { minLength: 1, maxLength: 8 },
  ),
);
const shown = (record: DottedRecord | undefined): unknown => {
  const held = record && winner(record, 1000);
  return held && [Buffer.from(held.bytes).toString(), deadlineMsOf(held)];
};

/** Dots and times of one node; `n` numbers the requests. */
function contexts(actor: Actor): (n: number) => OperationContext {
  let dots = 0;
  return (n) => ({
    stamp: () => ({ dot: { actor, counter: ++dots }, hybridTime: 2048 * 1000 + dots }),
    nowMs: 1000,
    requestId: { entry: 'n1', incarnation: 1, n },
    valueBytesMax: 6,
  });
}

function resultsOf(applied: Applied): OperationResult {
  if ('rejected' in applied) throw new Error(applied.rejected);
  return applied.result;
}

describe('a sequence of operations', () => {
  it('answers and leaves what the same operations do one by one, with one dot', async () => {
    await fc.assert(
      fc.property(operations, operations, (before, list) => {
        const [alone, together] = [contexts(ACTORS[0] as Actor), contexts(ACTORS[0] as Actor)];
        let base: DottedRecord | undefined;
        for (const [n, operation] of before.entries()) {
          const applied = applyOperation(base, operation, alone(n));
          together(n).stamp();
          if (!('rejected' in applied)) base = applied.record ?? base;
        }
        let one = base;
        const answers = list.map((operation, i) => {
          const applied = applyOperation(one, operation, alone(100 + i));
          if ('rejected' in applied) return { rejected: applied.rejected };
          one = applied.record ?? one;
          return applied.result;
        });
        // As many stamps as the first has drawn: no dot is given out twice.
        for (let i = 0; i < 20; i++) together(0).stamp();
        const applied = applyOperation(base, { type: 'sequence', operations: list }, together(100));
        const all = 'rejected' in applied ? base : (applied.record ?? base);
        expect(sequenceResults(resultsOf(applied))).toEqual(answers);
        expect(shown(all)).toEqual(shown(one));
        if (all === undefined) return;
        expect(recordsEqual(decodeRecord(encodeRecord(all)), all)).toBe(true);
        if (base !== undefined) expect(recordsEqual(mergeRecords(base, all), all)).toBe(true);
      }),
      { numRuns: 2000 },
    );
  });

  it('is refused where a deadline that has passed would delete what is added to: both would bear one dot', () => {
    const list: SingleOperation[] = [
      { type: 'add', delta: 1n },
      { type: 'expire', atMs: 1000 },
    ];
    const context = contexts(ACTORS[0] as Actor)(1);
    const stamp = (): never => {
      throw new Error('nothing is written');
    };
    const applied = applyOperation(undefined, { type: 'sequence', operations: list }, { ...context, stamp });
    expect(applied).toMatchObject({ rejected: expect.stringContaining('one write') });
  });
});
