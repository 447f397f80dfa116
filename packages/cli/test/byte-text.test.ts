import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { bytesOf, shown } from '../src/byte-text.ts';

test('any bytes survive the round trip through text', async () => {
  const text = fc.oneof(
    fc.constantFrom('\\', 'x', '41', '\\x41'),
    fc.nat(0x10ffff).map((point) => String.fromCodePoint(point)),
  );
  const piece = fc.oneof(
    fc.uint8Array(),
    text.map((each) => Buffer.from(each)),
  );
  await fc.assert(
    fc.property(fc.array(piece), (pieces) => {
      const bytes = Buffer.concat(pieces);
      expect(bytesOf(shown(bytes))).toEqual(bytes);
    }),
  );
});

test('only invalid bytes and invisible characters are escaped', () => {
  expect(shown(Buffer.from([...Buffer.from('é\\"\0\u202e'), 0xff]))).toBe('é\\"\\x00\\xe2\\x80\\xae\\xff');
});
