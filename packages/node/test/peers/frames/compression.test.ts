import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { compressed, uncompressed } from '../../../src/peers/frames/compression.ts';

it('gives back what it was given', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 0, maxLength: 2000 }), fc.nat(20), (bytes, times) => {
      const payload = Buffer.concat(Array.from({ length: times + 1 }, () => bytes));
      const small = compressed(payload);
      if (small === undefined) return true;
      return small.length < payload.length && uncompressed(small).equals(payload);
    }),
  );
});

it('takes no bytes on trust', () => {
  const small = compressed(Buffer.alloc(10_000, 'x')) as Buffer;
  const longer = Buffer.from(small);
  longer.writeUInt32BE(10_001);
  const shorter = Buffer.from(small);
  shorter.writeUInt32BE(9999);
  const huge = Buffer.from(small);
  huge.writeUInt32BE(0xffffffff);
  for (const bytes of [longer, shorter, huge, small.subarray(0, 9), small.subarray(0, 2), Buffer.alloc(0)]) {
    expect(() => uncompressed(bytes)).toThrow(expect.objectContaining({ code: 'NODE_BAD_FRAME' }));
  }
});
