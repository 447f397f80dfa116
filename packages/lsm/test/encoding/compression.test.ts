import { compressSync } from 'snappy';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { BlockCompressor, CODEC_SNAPPY, CODEC_ZSTD, compress, uncompress } from '../../src/encoding/compression.ts';
import { LsmError } from '../../src/errors.ts';

const corrupt = expect.objectContaining({ code: 'LSM_CORRUPTION' });

test('after many blocks that do not shrink only a sample is tried, until one shrinks', () => {
  const [noise, zeros] = [Buffer.from(Array.from({ length: 256 }, (_, i) => i)), Buffer.alloc(256)];
  const skippedAfter = (misses: number): number => {
    const compressor = new BlockCompressor('snappy');
    for (let i = 0; i < misses; i++) compressor.compress(noise);
    return Array.from({ length: 100 }, () => compressor.compress(zeros)).filter((block) => !block).length;
  };
  expect([15, 17, 1000].map(skippedAfter)).toEqual([0, 15, 8]);
});

describe('snappy', () => {
  test('compressible bytes come back', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), fc.integer({ min: 8, max: 200 }), (bytes, times) => {
        const input = Buffer.concat(Array.from({ length: times }, () => bytes));
        const stored = compress('snappy', input);
        if (stored !== undefined) expect(uncompress(stored.codec, stored.bytes)).toEqual(input);
        expect(stored === undefined).toBe(
          input.length === 0 || compressSync(input).length > (input.length * 7) / 8 + 1,
        );
      }),
    );
  });

  test('a long run of one byte passes the bound on expansion', () => {
    const input = Buffer.alloc(1 << 20, 7);
    expect(uncompress(CODEC_SNAPPY, compress('snappy', input)?.bytes as Buffer)).toEqual(input);
  });

  test('what does not save an eighth is not kept, nor is anything with codec none', () => {
    const noise = Buffer.from(Array.from({ length: 1000 }, (_, i) => (i * i * 31 + (i >> 3) * 77) & 0xff));
    expect(compress('snappy', Buffer.concat([noise.subarray(0, 256)]))).toBeUndefined();
    expect(compress('none', Buffer.alloc(1000))).toBeUndefined();
  });

  test('a length that is out of all proportion is refused before memory is taken', () => {
    expect(() => uncompress(CODEC_SNAPPY, Buffer.from('808080200061', 'hex'))).toThrow(
      /of 6 bytes claims 67108864 bytes/,
    );
    for (const hex of ['', 'ffffffff0f00', 'ffffffffff01', '8080', '80808080808000', 'e807aa']) {
      expect(() => uncompress(CODEC_SNAPPY, Buffer.from(hex, 'hex'))).toThrow(corrupt);
    }
  });

  test('damaged bytes are corruption or another block, never another kind of error', () => {
    const stored = compress('snappy', Buffer.from('abcdefgh'.repeat(40)))?.bytes as Buffer;
    for (let at = 0; at < stored.length; at++) {
      const damaged = Buffer.from(stored);
      damaged[at] = (damaged[at] as number) ^ 0x41;
      try {
        expect(uncompress(CODEC_SNAPPY, damaged)).toBeInstanceOf(Buffer);
      } catch (error) {
        expect(error).toBeInstanceOf(LsmError);
        expect(error).toEqual(corrupt);
      }
    }
  });
});

describe('zstd', () => {
  test('compressible bytes come back, in less than snappy needs', () => {
    const input = Buffer.from(Array.from({ length: 300 }, (_, i) => `{"id":${i * 7},"name":"user ${i}"}`).join());
    const stored = compress('zstd', input) as { codec: number; bytes: Buffer };
    expect(stored.codec).toBe(CODEC_ZSTD);
    expect(uncompress(CODEC_ZSTD, stored.bytes)).toEqual(input);
    expect(stored.bytes.length).toBeLessThan(compress('snappy', input)?.bytes.length as number);
    expect(compress('zstd', input.subarray(0, 20))).toBeUndefined();
  });

  test('a length that is not that of the frame is corruption, and bounds what is taken', () => {
    const { bytes } = compress('zstd', Buffer.alloc(1 << 20, 'ab')) as { bytes: Buffer };
    const frame = bytes.subarray(3);
    for (const length of ['01', '80800', 'ffff3f', 'ffffffff07'].map((hex) => Buffer.from(hex, 'hex')))
      expect(() => uncompress(CODEC_ZSTD, Buffer.concat([length, frame]))).toThrow(corrupt);
    expect(() => uncompress(CODEC_ZSTD, bytes.subarray(0, 20))).toThrow(corrupt);
    expect(() => uncompress(CODEC_ZSTD, Buffer.from('0500', 'hex'))).toThrow(corrupt);
  });
});

test('a codec of the future is refused as such', () => {
  expect(() => uncompress(3, Buffer.alloc(4))).toThrow(expect.objectContaining({ code: 'LSM_INCOMPATIBLE_FORMAT' }));
});
