import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { escapeBytes, unescapeBytes } from '../../../src/kvd/db/bytes.ts';
import { formatSize } from '../../../src/size.ts';

it('what is escaped is printable ASCII, and comes back as it was', async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), (bytes) => {
      const text = escapeBytes(bytes);
      expect(text).toMatch(/^[ -~]*$/);
      expect(unescapeBytes(text)).toEqual(Buffer.from(bytes));
    }),
  );
});

it('typed text is UTF-8, with the escapes that people know', () => {
  expect(unescapeBytes('é\\n\\t\\r\\0\\\\\\xfF')).toEqual(Buffer.from([0xc3, 0xa9, 10, 9, 13, 0, 0x5c, 0xff]));
  for (const bad of ['\\', '\\q', '\\x', '\\x1', 'a\\xg0'])
    expect(() => unescapeBytes(bad)).toThrow(expect.objectContaining({ code: 'CLI_BAD_USAGE' }));
});

it('sizes are in the unit that fits', () => {
  expect([0, 1023, 1024, 1536 * 1024, 5 * 2 ** 40].map(formatSize)).toEqual([
    '0 bytes',
    '1023 bytes',
    '1.0 KiB',
    '1.5 MiB',
    '5.0 TiB',
  ]);
});
