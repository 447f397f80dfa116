import { randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RangeCache } from '../../../src/kvctl/backup/mount/range-cache.ts';

const BYTES = randomBytes(1_000_000);

function filesIn(cacheBytes, count) {
  const fetched = { requests: 0, bytes: 0 };
  const request = (_, offset, length) => {
    fetched.requests++;
    fetched.bytes += length;
    return () => BYTES.subarray(offset, offset + length);
  };
  const cache = new RangeCache({ request }, cacheBytes);
  return { fetched, files: Array.from({ length: count }, (_, i) => cache.file(i, BYTES.length)) };
}

test('reads give the bytes of the file, also if they are larger than the cache or pass the end', async () => {
  const [file] = filesIn(2 ** 17, 1).files;
  await fc.assert(
    fc.property(fc.nat(1_100_000), fc.nat(300_000), (at, length) => {
      const target = Buffer.alloc(length);
      return target.subarray(0, file.read(target, at)).equals(BYTES.subarray(at, at + length));
    }),
  );
});

test('300 files that are read in turns are fetched once, in large ranges, and do not stay in memory', () => {
  const { files, fetched } = filesIn(2 ** 27, 300);
  const target = Buffer.alloc(5000);
  for (let at = 0; at < BYTES.length; at += target.length) for (const file of files) file.read(target, at);
  expect(fetched.bytes).toBe(300 * BYTES.length);
  expect(fetched.requests).toBeLessThan(300 * 15);
  files[0].read(target, 0);
  expect(fetched.bytes).toBeGreaterThan(300 * BYTES.length);
});
