import { SPLICE_OPERATOR } from '@kvd/lsm/internal';
import { ByteWriter } from '@kvd/replication/internal';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { mergeOperator } from '../../../lsm/src/merge-operator.ts';
import { LogStore, piecesOf } from '../../src/consistent/log/log-store.ts';
import { bufferOf } from '../../src/consistent/pages/binary.ts';
import { encodeEffects } from '../../src/consistent/pages/page-effects.ts';
import { writePagedRecord } from '../../src/consistent/pages/record-codec.ts';
import { newKey, pageOf } from '../../src/consistent/pages/records.ts';
import { spliceOf } from '../../src/consistent/pages/splices.ts';
import { PagedDatabase } from './paged-database.ts';

const times = (length, make) => Array.from({ length }, (_, i) => make(i));
const { merge } = mergeOperator(SPLICE_OPERATOR);
const leaf = (count) =>
  pageOf(
    0,
    times(count, (i) => `member ${i}`),
    times(count, String),
  );

function encoded(record) {
  const out = new ByteWriter(1024);
  writePagedRecord(out, record);
  return out.finish();
}

async function open() {
  const database = await PagedDatabase.open(8 << 20);
  onTestFinished(() => database.close());
  return database;
}

test('a splice gives the bytes of the changed record', async () => {
  const text = fc.oneof(fc.constantFrom('', 'a', '\xff'.repeat(130)), fc.string());
  const items = (minLength, maxLength) =>
    fc.array(fc.tuple(text, text, fc.nat(300), fc.maxSafeNat()), { minLength, maxLength });
  const number = fc.option(fc.integer({ min: 1, max: 2 ** 31 - 1 }), { nil: undefined });
  const fields = fc.record({ deadlineMs: number, elementBytes: number, lastPage: fc.nat(), value: text });
  const change = fc.tuple(fc.nat(30), fc.nat(3), items(0, 3));
  let splices = 0;
  const holds = (all, [at, removed, added], height, keys) => {
    const [before, after] = [all, all.toSpliced(at, removed, ...added)].map((rows, i) => {
      const [names, values, children, counts] = times(4, (column) => rows.map((row) => row[column]));
      const page = height === 0 ? pageOf(0, names, values) : pageOf(height, names, [], children, counts);
      return keys ? { ...newKey('zset'), ...keys[i], objectId: 1, roots: [leaf(3 + i), page] } : page;
    });
    const splice = spliceOf(before, after);
    if (splice === undefined) return;
    splices++;
    expect(merge(encoded(before), [bufferOf(splice)]).equals(encoded(after))).toBe(true);
  };
  const keys = fc.option(fc.tuple(fields, fields), { freq: 2 });
  await fc.assert(fc.property(items(15, 30), change, fc.nat(2), keys, holds), { seed: 1, numRuns: 400 });
  expect(splices).toBeGreaterThan(300);
});

test('splices can be joined without their base, and refuse a base of another length', () => {
  const joined = merge(
    undefined,
    [30, 31].map((count) => bufferOf(spliceOf(leaf(count), leaf(count + 1)))),
  );
  expect(merge(encoded(leaf(30)), [joined])).toEqual(encoded(leaf(32)));
  expect(() => merge(encoded(leaf(31)), [joined])).toThrow('has met a value of');
});

test('a new member of a large sorted set logs a few hundred bytes', async () => {
  const database = await open();
  const add = (i) => [(i * 7919) % 10_007, `member:${(i * 104_729) % 1_000_003}`];
  for (let at = 0; at < 10_000; at += 1000) database.run('ZADD', 'z', times(1000, (i) => add(at + i)).flat());
  await database.commit();
  let bytes = 0;
  for (let i = 10_000; i < 10_300; i++) {
    database.run('ZADD', 'z', add(i));
    bytes += await database.commit();
  }
  const members = database.run('ZRANGE', 'z', 0, -1).join();
  await database.engine.compactRange();
  database.stepDown();
  expect(database.run('ZRANGE', 'z', 0, -1).join() === members).toBe(true);
  expect(bytes / 300).toBeLessThan(500);
});

test('a log that is opened again after any step applies each splice once', async () => {
  const pieces = (kind, records, bases = {}) => {
    const changes = new Map(Object.entries(records).map(([address, record]) => [address, { record, bytes: 0 }]));
    const parts = encodeEffects({ changes, removedPrefixes: [], bases: new Map(Object.entries(bases)) }, [], 0);
    return piecesOf(Buffer.concat(Array.from(parts, ({ bytes }) => bytes)), kind);
  };
  const large = newKey('string', 'v'.repeat(1 << 20));
  const entries = [
    ...pieces('last', { d1: leaf(30) }),
    ...pieces('ahead', { d2: leaf(40), dx: large }),
    ...pieces('last', { d1: leaf(31) }, { d1: leaf(30) }),
    ...pieces('last-with-ahead', { d2: leaf(41), dy: large, d1: leaf(32), dz: large }, { d1: leaf(31), d2: leaf(40) }),
  ].map((data, i) => ({ type: 'data', index: i + 1, term: 1, data }));
  for (let crashAfter = 1, steps = Infinity; crashAfter <= steps; crashAfter++) {
    const { engine } = await open();
    const partition = { engine, prefix: '', guard: { writtenBytes: 0 } };
    let log = await LogStore.create(partition);
    log.append(entries);
    let tornSteps = 0;
    while (log.appliedIndex < entries.length) {
      const { writtenBytes } = log;
      log.apply(entries.length, () => {});
      await log.durable();
      if (log.writtenBytes > writtenBytes && ++tornSteps === crashAfter) log = new LogStore(partition);
    }
    steps = tornSteps;
    expect([engine.getSync('d1'), engine.getSync('d2')]).toEqual([encoded(leaf(32)), encoded(leaf(41))]);
  }
});
