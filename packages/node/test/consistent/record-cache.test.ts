import { ByteWriter } from '@kvd/replication/internal';
import { expect, test } from 'vitest';
import { RecordCache } from '../../src/consistent/pages/record-cache.ts';
import { writePagedRecord } from '../../src/consistent/pages/record-codec.ts';
import { newKey, pageOf } from '../../src/consistent/pages/records.ts';

function encoded(record) {
  const out = new ByteWriter(64);
  writePagedRecord(out, record);
  return out.finish();
}

function fullCache() {
  const large = encoded({ ...pageOf(0), names: ['a'], values: ['x'.repeat(10_000)], bytes: 10_001, size: 1 });
  const small = encoded(newKey('string', 'v'));
  let reads = 0;
  const getSync = (key) => {
    reads++;
    return String(key).startsWith('large') ? large : small;
  };
  const cache = new RecordCache({ getSync }, 1024 * 1024);
  const missesOf = (count, addressOf) => {
    reads = 0;
    for (let i = 0; i < count; i++) expect(cache.get(addressOf(i))).toBeDefined();
    return reads;
  };
  missesOf(200, (i) => `large:first:${i}`);
  return missesOf;
}

test('large values that are read once leave most small records in the cache', () => {
  const missesOf = fullCache();
  for (let round = 0; round < 6; round++) missesOf(500, (i) => `small:${i}`);
  missesOf(200, (i) => `large:${i}`);
  expect(missesOf(500, (i) => `small:${i}`)).toBeLessThan(250);
});

test('a large value that is read often enters a full cache', () => {
  expect(fullCache()(100, () => 'large')).toBeLessThan(25);
});
