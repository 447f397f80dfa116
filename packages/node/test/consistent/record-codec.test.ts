import { ByteWriter } from '@kvd/replication/internal';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodePagedRecord, writePagedRecord } from '../../src/consistent/pages/record-codec.ts';
import { newKey, pageOf } from '../../src/consistent/pages/records.ts';

const binary = (maxLength) => fc.uint8Array({ maxLength, size: 'max' }).map((bytes) => String.fromCharCode(...bytes));
const text = fc.oneof(binary(16), binary(400));
const page = fc.tuple(fc.nat(2), fc.array(fc.tuple(text, text, fc.nat(), fc.nat()), { maxLength: 20 })).map(pageWith);

function pageWith([height, rows]) {
  const [names, values, children, counts] = [0, 1, 2, 3].map((column) => rows.map((row) => row[column]));
  return height === 0 ? pageOf(0, names, values) : pageOf(height, names, [], children, counts);
}

test('pages and keys with short and long strings decode as they were', async () => {
  const key = fc
    .record({ value: text, objectId: fc.nat(), roots: fc.array(page, { maxLength: 3 }) })
    .map((fields) => ({ ...newKey('hash'), ...fields }));
  await fc.assert(
    fc.property(fc.oneof(page, key), (record) => {
      const out = new ByteWriter(64);
      writePagedRecord(out, record);
      expect(decodePagedRecord(out.finish())).toEqual(record);
    }),
  );
});
