import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { addPlainHash, recordHash } from '../../src/anti-entropy/record-hash.ts';
import { type Dot, makeActor, memberNumberOf } from '../../src/clocks/dot.ts';
import { PlainRecord } from '../../src/records/plain-record.ts';
import type { DottedRecord, DottedValue } from '../../src/records/record-types.ts';
import { FOREVER_MS } from '../../src/records/deadline.ts';
import { applyDeadline, applyWrite, mergeRecords } from '../../src/records/record.ts';
import { decodeRecord, decodeTrustedRecord, encodeRecord } from '../../src/records/record-codec.ts';
import { VersionVector } from '../../src/clocks/version-vector.ts';

const actor = fc.nat(3).map((n) => makeActor({ memberNumber: 255 + (n >> 1), tenureHigh: 7, tenureLow: n }));
const counter = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 1, max: 3 }) },
  { weight: 1, arbitrary: fc.maxSafeNat().map((n) => n || 1) },
);
const dot = fc.record({ actor, counter });

const NOW_MS = 100;
const clock = { wallMs: () => NOW_MS };
const deadline = fc.option(fc.integer({ min: NOW_MS + 1, max: FOREVER_MS - 1 }), { nil: undefined, freq: 2 });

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
    deadlines: fc.tuple(deadline, deadline),
    expire: dot,
  })
  .map(({ seen, removed, deadlines, expire, ...write }): DottedRecord => {
    const [deadlineMs, atMs] = write.collection === undefined ? deadlines : [];
    let record = applyWrite(undefined, { ...write, deadlineMs, supersedes: 'held' });
    if (atMs !== undefined && !record.context.covers(expire)) record = applyDeadline(record, { dot: expire, atMs });
    return {
      ...record,
      ...(write.collection === 'mark' && removed.length > 0 && { removed: vectorOf(removed) }),
      context: record.context.join(vectorOf(seen)),
    };
  });

function viewOf(record: DottedRecord): PlainRecord {
  const view = new PlainRecord(clock);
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
  const { tombstone, delta, deadlines, extensions, collection, bytes } = values[0] as DottedValue;
  const mayExpire = ({ atMs }) => deadlines.length === 1 && !collection && bytes && atMs > NOW_MS && atMs < FOREVER_MS;
  const isBare = !tombstone && !delta && deadlines.every(mayExpire) && extensions === undefined;
  const mayRemove = removed === undefined || (collection === 'mark' && !removed.hasGaps);
  return isBare && values.length === 1 && mayRemove && !context.hasGaps;
}

test('reading in place gives the hash, time and members that decoding gives', async () => {
  await fc.assert(
    fc.property(plain, fc.uint8Array({ maxLength: 900, size: 'max' }), fc.nat(), (record, address, seed) => {
      const view = viewOf(record);
      const value = record.values[0] as DottedValue;
      const sums = new Int32Array(4);
      addPlainHash(sums, 1, seed, address, view);
      expect([...new Uint32Array(sums.buffer)]).toEqual(recordHash(seed, address, view.bytes));
      addPlainHash(sums, -1, seed, address, view);
      expect([...sums]).toEqual([0, 0, 0, 0]);
      expect([view.hybridTime, view.writer]).toEqual([value.hybridTime, memberNumberOf(value.dot.actor)]);
      expect(view.deadlineMs).toBe(value.deadlines[0]?.atMs);
      expect(view.isHeader).toBe(value.collection === 'mark');
      expect(view.names(256)).toBe([...record.context.entries()].some(([each]) => memberNumberOf(each) === 256));
    }),
    { numRuns: 500 },
  );
});

test('of changed, truncated and extended bytes, it accepts exactly the plain records that the decoder accepts', async () => {
  const change = fc.tuple(fc.nat(70), fc.oneof(fc.constantFrom(0, 1, 2, 0x80, 0xff), fc.nat(255)));
  const view = new PlainRecord(clock);
  await fc.assert(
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

test('a record supersedes another if it is a new write that has seen all of it, and then it is their merge', async () => {
  await fc.assert(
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

test('overwriting the bytes of a string gives what overwriting the decoded record gives', async () => {
  const string = fc.option(
    plain.filter(({ values }) => values[0].collection === undefined),
    { nil: undefined },
  );
  const view = new PlainRecord(clock);
  const outcomeOf = (write) => {
    try {
      return write();
    } catch (error) {
      return error.code;
    }
  };
  await fc.assert(
    fc.property(
      string,
      dot,
      fc.maxSafeNat(),
      fc.uint8Array({ maxLength: 300, size: 'max' }),
      deadline,
      (held, dot, hybridTime, value, deadlineMs) => {
        if (held === undefined) view.readAbsent();
        else view.read(encodeRecord(held));
        if (held !== undefined) expect(view.context()).toEqual(held.context.encode());
        expect(outcomeOf(() => view.overwritten(dot, hybridTime, value, deadlineMs))).toEqual(
          outcomeOf(() => encodeRecord(applyWrite(held, { dot, hybridTime, value, deadlineMs, supersedes: 'held' }))),
        );
      },
    ),
    { numRuns: 2000 },
  );
});

test('a string is plain until its deadline, and never for a reader without a clock', async () => {
  const write = { dot: (await fc.sample(dot, 1))[0], hybridTime: 1, value: Buffer.from('a'), supersedes: 'held' };
  const isPlainWith = (view, deadlineMs) => view.read(encodeRecord(applyWrite(undefined, { ...write, deadlineMs })));
  expect([NOW_MS, NOW_MS + 1].map((atMs) => isPlainWith(new PlainRecord(clock), atMs))).toEqual([false, true]);
  expect(isPlainWith(new PlainRecord(), NOW_MS + 1)).toBe(false);
});
