import fc from 'fast-check';
import { expect, test } from 'vitest';
import { addPlainHash, recordHash } from '../../src/anti-entropy/record-hash.ts';
import { type Dot, makeActor, memberNumberOf } from '../../src/clocks/dot.ts';
import { PlainRecord } from '../../src/records/plain-record.ts';
import type { DottedRecord, DottedValue } from '../../src/records/record-types.ts';
import { applyWrite, mergeRecords } from '../../src/records/record.ts';
import { decodeRecord, decodeTrustedRecord, encodeRecord } from '../../src/records/record-codec.ts';
import { VersionVector } from '../../src/clocks/version-vector.ts';

const actor = fc.nat(3).map((n) => makeActor({ memberNumber: 255 + (n >> 1), tenureHigh: 7, tenureLow: n }));
const counter = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 1, max: 3 }) },
  { weight: 1, arbitrary: fc.maxSafeNat().map((n) => n || 1) },
);
const dot = fc.record({ actor, counter });

const vectorOf = (dots: readonly Dot[]): VersionVector =>
  VersionVector.of(dots.map((each) => [each.actor, each.counter]));

/** A plain record. Its context may have seen more of the value's actor than the value. */
const plain = fc
  .record({
    dot,
    seen: fc.array(dot, { maxLength: 5 }),
    hybridTime: fc.maxSafeNat(),
    value: fc.uint8Array({ maxLength: 200 }),
    collection: fc.constantFrom(undefined, 'mark' as const, 'part' as const),
    removed: fc.array(dot, { maxLength: 2 }),
  })
  .map(({ seen, removed, ...write }): DottedRecord => {
    const record = applyWrite(undefined, { ...write, supersedes: 'held' });
    return {
      ...record,
      ...(write.collection === 'mark' && removed.length > 0 && { removed: vectorOf(removed) }),
      context: record.context.join(vectorOf(seen)),
    };
  });

function viewOf(record: DottedRecord): PlainRecord {
  const view = new PlainRecord();
  expect(view.read(encodeRecord(record))).toBe(true);
  return view;
}

function decoded(decode: typeof decodeRecord, bytes: Uint8Array): DottedRecord | undefined {
  try {
    return decode(bytes);
  } catch {
    return undefined;
  }
}

function isPlain({ context, values, removed }: DottedRecord): boolean {
  const { tombstone, delta, deadlines, extensions, collection } = values[0] as DottedValue;
  const isBare = !tombstone && !delta && deadlines.length === 0 && extensions === undefined;
  const mayRemove = removed === undefined || (collection === 'mark' && !removed.hasGaps);
  return isBare && values.length === 1 && mayRemove && !context.hasGaps;
}

test('reading in place gives the hash, time and members that decoding gives', () => {
  fc.assert(
    fc.property(plain, fc.uint8Array({ maxLength: 900, size: 'max' }), fc.nat(), (record, address, seed) => {
      const view = viewOf(record);
      const value = record.values[0] as DottedValue;
      const sums = new Int32Array(4);
      addPlainHash(sums, 1, seed, address, view);
      expect([...new Uint32Array(sums.buffer)]).toEqual(recordHash(seed, address, view.bytes));
      addPlainHash(sums, -1, seed, address, view);
      expect([...sums]).toEqual([0, 0, 0, 0]);
      expect([view.hybridTime, view.writer]).toEqual([value.hybridTime, memberNumberOf(value.dot.actor)]);
      expect(view.isHeader).toBe(value.collection === 'mark');
      expect(view.names(256)).toBe([...record.context.entries()].some(([each]) => memberNumberOf(each) === 256));
    }),
    { numRuns: 500 },
  );
});

test('of changed, truncated and extended bytes, it accepts exactly the plain records that the decoder accepts', () => {
  const change = fc.tuple(fc.nat(70), fc.oneof(fc.constantFrom(0, 1, 2, 0x80, 0xff), fc.nat(255)));
  const view = new PlainRecord();
  fc.assert(
    fc.property(
      plain,
      fc.array(change, { maxLength: 2 }),
      fc.constantFrom(0, 0, 0, 1, -1, -20),
      (record, changes, more) => {
        const whole = encodeRecord(record);
        const bytes = Buffer.concat([whole], whole.length + more);
        for (const [at, byte] of changes) bytes[at] = byte;
        const trusted = decoded(decodeTrustedRecord, bytes);
        const isAccepted = view.read(bytes);
        expect(isAccepted).toBe(trusted !== undefined && isPlain(trusted));
        if (isAccepted) expect([view.decoded(), encodeRecord(view.decoded())]).toStrictEqual([trusted, bytes]);
        if (isAccepted) expect(view.isIntact()).toBe(decoded(decodeRecord, bytes) !== undefined);
      },
    ),
    { numRuns: 5000 },
  );
});

test('a record supersedes another if it is a new write that has seen all of it, and then it is their merge', () => {
  fc.assert(
    fc.property(plain, plain, (incoming, held) => {
      const isNew = !held.context.covers((incoming.values[0] as DottedValue).dot);
      const supersedes = viewOf(incoming).supersedes(viewOf(held));
      const isAlike = String(incoming.removed) === String(held.removed);
      expect(supersedes).toBe(isNew && isAlike && incoming.context.includes(held.context));
      if (supersedes) expect(encodeRecord(mergeRecords(held, incoming))).toEqual(encodeRecord(incoming));
    }),
    { numRuns: 3000 },
  );
});

test('overwriting the bytes of a string gives what overwriting the decoded record gives', () => {
  const string = fc.option(
    plain.filter(({ values }) => values[0].collection === undefined),
    { nil: undefined },
  );
  const view = new PlainRecord();
  const outcomeOf = (write) => {
    try {
      return write();
    } catch (error) {
      return error.code;
    }
  };
  fc.assert(
    fc.property(
      string,
      dot,
      fc.maxSafeNat(),
      fc.uint8Array({ maxLength: 300, size: 'max' }),
      (held, dot, hybridTime, value) => {
        if (held === undefined) view.readAbsent();
        else view.read(encodeRecord(held));
        if (held !== undefined) expect(view.context()).toEqual(held.context.encode());
        expect(outcomeOf(() => view.overwritten(dot, hybridTime, value))).toEqual(
          outcomeOf(() => encodeRecord(applyWrite(held, { dot, hybridTime, value, supersedes: 'held' }))),
        );
      },
    ),
    { numRuns: 2000 },
  );
});
