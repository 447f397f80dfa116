import { VALUE_BYTES_MAX, WriteBatch } from '@kvd/lsm';
import { ByteWriter } from '@kvd/replication/internal';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { EffectsReader, encodeEffects, STEP_BYTES } from '../../src/consistent/pages/page-effects.ts';
import { newKey } from '../../src/consistent/pages/records.ts';

function batchesOf(pieces: Iterable<Uint8Array>): WriteBatch[] {
  const [reader, batches] = [new EffectsReader(pieces), [new WriteBatch()]];
  while (!reader.addTo(batches.at(-1))) batches.push(new WriteBatch());
  return batches;
}

test('effects read the same wherever their pieces are cut', async () => {
  const raw = [
    ['r1', Buffer.from('receipt')],
    ['r0', undefined],
    ['t', Buffer.alloc(300, 1)],
  ] as const;
  const [{ bytes }] = encodeEffects({ changes: new Map(), removedPrefixes: ['p1'] }, raw, 0);
  const expected = new WriteBatch().put('r1', 'receipt').delete('r0').put('t', raw[2][1]).deleteRange('p1', 'p2');
  await fc.assert(
    fc.property(fc.array(fc.nat(bytes.length)), (cuts) => {
      const ends = [...cuts.sort((a, b) => a - b).filter((cut) => cut < bytes.length), bytes.length];
      const [batch] = batchesOf(ends.map((end, i) => bytes.subarray(ends[i - 1] ?? 0, end)));
      expect(batch.payload()).toEqual(expected.payload());
    }),
  );
  expect(() => batchesOf([bytes.subarray(0, -1)])).toThrow(/incomplete/);
  expect(() => batchesOf([bytes, Buffer.of(0)])).toThrow(/too long/);
});

test('large effects are written and read in steps', () => {
  const change = { record: newKey('string', 'x'.repeat(100_000)), bytes: 100_000 };
  const changes = new Map(Array.from({ length: 50 }, (_, i) => [`k${i}`, change]));
  const parts = [...encodeEffects({ changes, removedPrefixes: [] }, [['r', Buffer.alloc(3_000_000)]], 5_000_000)];
  expect(parts.map(({ isLast }) => isLast).indexOf(true)).toBe(parts.length - 1);
  expect(Math.max(...parts.map(({ bytes }) => bytes.length))).toBeLessThan(STEP_BYTES + 101_000);
  expect(batchesOf(parts.map(({ bytes }) => bytes)).map(({ count }) => count)).toEqual([1, 11, 11, 11, 11, 6]);
});

test('a batch of 0.3.0 that is too large for one write of the engine is applied, without a receipt that is', () => {
  const megabyte = Buffer.alloc(2 ** 20);
  const start = (address: string, length: number, count?: number): Buffer => {
    const out = new ByteWriter(32);
    if (count !== undefined) out.varint(count);
    out.text(address);
    out.uint32(length);
    return out.finish();
  };
  const receiptMegabytes = Math.ceil(VALUE_BYTES_MAX / megabyte.length);
  const reader = new EffectsReader([
    ...[start('r', receiptMegabytes * megabyte.length, 561), ...Array(receiptMegabytes).fill(megabyte)],
    ...Array.from({ length: 560 }, (_, i) => [start(`k${i}`, megabyte.length), megabyte]).flat(),
    Buffer.of(0),
  ]);
  let count = 0;
  for (let [batch, isDone] = [new WriteBatch(), false]; !isDone; count += batch.count)
    isDone = reader.addTo(batch.clear());
  expect(count).toBe(560);
});
