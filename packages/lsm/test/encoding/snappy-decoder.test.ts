import * as fc from 'fast-check';
import { compressSync, uncompressSync } from 'snappy';
import { expect, test } from 'vitest';
import { decodeSnappy, Scratch } from '../../src/encoding/snappy-decoder.ts';

const CAPACITY = 4096;
const [source, target] = [new Scratch(2 * CAPACITY), new Scratch(CAPACITY)];

function decoded(stored: Buffer): Buffer | undefined {
  stored.copy(source.bytes);
  const length = decodeSnappy(source, stored.length, target);
  return length < 0 ? undefined : Buffer.from(target.bytes.subarray(0, length));
}

function decodedByAddon(stored: Buffer): Buffer | undefined {
  try {
    return uncompressSync(stored, { asBuffer: true }) as Buffer;
  } catch {
    return undefined;
  }
}

/** Literals of all lengths, and patterns that repeat at all distances. */
const inputs = fc
  .array(
    fc.tuple(
      fc.oneof(fc.uint8Array({ maxLength: 9 }), fc.uint8Array({ maxLength: 400, size: 'max' })),
      fc.integer({ min: 1, max: 30 }),
    ),
    {
      maxLength: 8,
    },
  )
  .map((parts) => Buffer.concat(parts.flatMap(([bytes, times]) => Array(times).fill(bytes))).subarray(0, CAPACITY));

test('decodes what the addon has encoded', async () => {
  await fc.assert(fc.property(inputs, (input) => void expect(decoded(compressSync(input))?.equals(input)).toBe(true)));
});

test('accepts changed or truncated bytes only if the addon does, and with the same result', async () => {
  await fc.assert(
    fc.property(inputs, fc.nat(), fc.nat(255), fc.nat(2), (input, place, byte, cut) => {
      const stored = Buffer.from(compressSync(input));
      // The length stays, or the addon would allocate whatever it says.
      if (stored.length > 2) stored[2 + (place % (stored.length - 2))] = byte;
      const changed = stored.subarray(0, Math.max(1, stored.length - cut));
      expect(decoded(changed)?.toString('hex')).toBe(decodedByAddon(changed)?.toString('hex'));
    }),
    { numRuns: 500 },
  );
});

test('reads the long forms of lengths and distances, which the addon writes only for large inputs', () => {
  expect(String(decoded(Buffer.from('06fc0100000061620f02000000', 'hex')))).toBe('ababab');
  for (const hex of ['', '80', '01fcffffffff61', '01fcffffff7f61', '0500610fffffffff', '0500610100'])
    expect(decoded(Buffer.from(hex, 'hex')), hex).toBeUndefined();
});

test('refuses a result that does not fit', () => {
  expect(decoded(compressSync(Buffer.alloc(CAPACITY)))).toHaveLength(CAPACITY);
  expect(decoded(compressSync(Buffer.alloc(CAPACITY + 1)))).toBeUndefined();
});
