/**
 * Codecs of blocks. The codec byte is in every block's trailer (docs/internals/formats.md "Block trailer"), so that a
 * reader needs no option, and a block that hardly shrinks is stored as it is.
 *
 * The addon is called with `copyOutputData`. Otherwise it returns its own memory, which is freed late in a loop that
 * never yields, and each call then pays for fresh pages.
 */
import { Buffer } from 'node:buffer';
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { loadAddon } from './addons.ts';
import { readVarint, varintLength, writeVarint } from './encoding.ts';
import { decodeSnappy, Scratch } from './snappy-decoder.ts';
import { LsmError } from '../errors.ts';
import type { CodecName } from '../options.ts';

/**
 * The native snappy addon. If it cannot be loaded, new blocks are stored uncompressed, and snappy-decoder.ts decodes
 * existing blocks.
 */
const snappy = loadAddon<typeof import('snappy')>('snappy');

/** The codec ids, as stored on disk in each block's trailer. */
export const CODEC_NONE = 0;
export const CODEC_SNAPPY = 1;
export const CODEC_ZSTD = 2;

/**
 * A block is stored compressed only if it shrinks by `length >>> SAVING_SHIFT` bytes, an eighth. A smaller saving is
 * not worth decoding the block at each read.
 */
const SAVING_SHIFT = 3;
/** After this many consecutive blocks did not shrink, the compressor tries only one of every SAMPLE_BLOCKS blocks. */
const SAMPLE_BLOCKS = 16;
/**
 * The densest snappy element expands 3 bytes to 64, so no valid block has more than this many bytes per stored byte.
 * This limits the allocation that a corrupt length can cause.
 */
const SNAPPY_EXPANSION_MAX = 22;
const SNAPPY_LENGTH_MAX = 0xffffffff;
/** Selects zstd's compression level 1, which is fast and still compresses much better than snappy. */
const ZSTD_OPTIONS = { params: { [constants.ZSTD_c_compressionLevel]: 1 } };

/** The stored bytes, and the codec that produced them. */
export interface Compressed {
  readonly codec: number;
  readonly bytes: Buffer;
}

export const hasSnappy = snappy !== undefined;

/** Compresses a block. Returns undefined if that would save less than an eighth, or if the codec cannot be loaded. */
export function compress(codec: CodecName, bytes: Buffer): Compressed | undefined {
  if (bytes.length === 0) return undefined;
  const compressed = compressedBy(codec, bytes);
  if (compressed === undefined) return undefined;
  return compressed.bytes.length <= bytes.length - (bytes.length >>> SAVING_SHIFT) ? compressed : undefined;
}

/** Compresses the data blocks of one table. While blocks fail to shrink, only a sample of the blocks is tried. */
export class BlockCompressor {
  readonly #codec: CodecName;
  /** The number of blocks since the last block that shrank. */
  #misses = 0;

  constructor(codec: CodecName) {
    this.#codec = codec;
  }

  /** Returns the compressed block, or undefined if the module's `compress` does or if sampling skips the block. */
  compress(bytes: Buffer): Compressed | undefined {
    const isTried = this.#misses < SAMPLE_BLOCKS || this.#misses % SAMPLE_BLOCKS === 0;
    const compressed = isTried ? compress(this.#codec, bytes) : undefined;
    this.#misses = compressed === undefined ? this.#misses + 1 : 0;
    return compressed;
  }
}

function compressedBy(codec: CodecName, bytes: Buffer): Compressed | undefined {
  switch (codec) {
    case 'none':
      return undefined;
    case 'snappy':
      if (snappy === undefined) return undefined;
      return { codec: CODEC_SNAPPY, bytes: snappy.compressSync(bytes, { copyOutputData: true }) };
    case 'zstd':
      return { codec: CODEC_ZSTD, bytes: withLength(bytes.length, zstdCompressSync(bytes, ZSTD_OPTIONS)) };
  }
}

/**
 * Returns the bytes that were given to `compress`, in their own buffer. `codec` is the byte on disk, and must not be
 * CODEC_NONE. Throws LSM_CORRUPTION if the bytes cannot be decoded, or LSM_INCOMPATIBLE_FORMAT for an unknown codec.
 */
export function uncompress(codec: number, stored: Buffer): Buffer {
  switch (codec) {
    case CODEC_SNAPPY:
      return uncompressSnappy(stored);
    case CODEC_ZSTD:
      return uncompressZstd(stored);
    default:
      throw new LsmError('LSM_INCOMPATIBLE_FORMAT', `block codec ${codec} is not known`);
  }
}

function uncompressSnappy(stored: Buffer): Buffer {
  const length = snappyLength(stored);
  if (snappy === undefined) return decodeWithoutAddon(stored, length);
  let bytes: Buffer;
  try {
    bytes = snappy.uncompressSync(stored, { asBuffer: true, copyOutputData: true }) as Buffer;
  } catch (cause) {
    throw new LsmError('LSM_CORRUPTION', 'snappy block cannot be decoded', { cause, kind: 'block' });
  }
  if (bytes.length !== length) throw undecodable(`holds ${bytes.length} bytes, its length says ${length}`);
  return bytes;
}

function decodeWithoutAddon(stored: Buffer, length: number): Buffer {
  const [source, target] = [new Scratch(stored.length), new Scratch(length)];
  source.bytes.set(stored);
  if (decodeSnappy(source, stored.length, target) !== length) throw undecodable('cannot be decoded');
  return target.first(length);
}

/**
 * Decompresses a zstd block. The block starts with its uncompressed length, which limits the memory that a corrupt
 * frame can allocate.
 */
function uncompressZstd(stored: Buffer): Buffer {
  const cursor = { at: 0 };
  const length = readVarint(stored, cursor);
  let bytes: Buffer;
  try {
    bytes = zstdDecompressSync(stored.subarray(cursor.at), { maxOutputLength: Math.max(1, Math.min(length, 2 ** 31)) });
  } catch (cause) {
    throw new LsmError('LSM_CORRUPTION', 'zstd block cannot be decoded', { cause, kind: 'block' });
  }
  if (bytes.length !== length) {
    const what = `zstd block holds ${bytes.length} bytes, its length says ${length}`;
    throw new LsmError('LSM_CORRUPTION', what, { kind: 'block' });
  }
  return bytes;
}

function withLength(length: number, frame: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(varintLength(length) + frame.length);
  frame.copy(bytes, writeVarint(bytes, 0, length));
  return bytes;
}

/** Reads and checks the uncompressed length of a snappy block, before memory is allocated for it. */
function snappyLength(stored: Buffer): number {
  let length = 0;
  for (let at = 0, scale = 1; ; at++, scale *= 0x80) {
    const byte = at < 5 ? stored[at] : undefined;
    if (byte === undefined) throw undecodable('has no length');
    length += (byte & 0x7f) * scale;
    if (byte < 0x80) break;
  }
  if (length > SNAPPY_LENGTH_MAX || length > stored.length * SNAPPY_EXPANSION_MAX) {
    throw undecodable(`of ${stored.length} bytes claims ${length} bytes`);
  }
  return length;
}

function undecodable(what: string): LsmError {
  return new LsmError('LSM_CORRUPTION', `snappy block ${what}`, { kind: 'block' });
}
