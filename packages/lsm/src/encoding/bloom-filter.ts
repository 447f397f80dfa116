/**
 * Bloom filters tell, without a read, that a table certainly does not hold a key (docs/internals/formats.md "Filter
 * block"). A key is hashed once, however many filters are asked. The probe reads the bits that filter-builder.ts has set.
 *
 * A filter that cannot be read answers "maybe", never "no": it only ever costs a read.
 *
 * The filter has m bits and k hashes. Let h be MurmurHash3 x86 32 of the user key with seed 0, t = h × 0x9e3779b1 mod
 * 2^32, and s = t xor (t >>> 15). The key sets the bits (h + i·s + i(i−1)(i−2)/6) mod 2^32 mod m, for 0 ≤ i < k.
 */
import { Buffer } from 'node:buffer';

/** On disk: the only kind of filter in format 1. */
const FILTER_KIND_BLOOM = 1;
/** kind u8 | number of hashes u8 | reserved u16 | number of bits u32 */
const HEADER_BYTES = 8;
export const HASHES_MAX = 30;
/** On disk: the second hash is the first times this, folded. */
const SECOND_HASH_MULTIPLIER = 0x9e3779b1 | 0;
/** MurmurHash3 scrambles each word with these. */
const C1 = 0xcc9e2d51 | 0;
const C2 = 0x1b873593;

/**
 * Hash of a user key: MurmurHash3 x86 32 with seed 0, as a signed integer (a small integer to V8: nothing is
 * allocated). Computed once per read and given to every table's filter. The key is the `length` bytes from `start`.
 */
export function filterHash(key: Uint8Array, length = key.length, start = 0): number {
  const end = start + length;
  const blocksEnd = start + (length & ~3);
  let hash = 0;
  for (let at = start; at < blocksEnd; at += 4) {
    const word =
      (key[at] as number) |
      ((key[at + 1] as number) << 8) |
      ((key[at + 2] as number) << 16) |
      ((key[at + 3] as number) << 24);
    const mixed = Math.imul(word, C1);
    hash ^= Math.imul((mixed << 15) | (mixed >>> 17), C2);
    hash = (hash << 13) | (hash >>> 19);
    hash = (Math.imul(hash, 5) + (0xe6546b64 | 0)) | 0;
  }
  let tail = 0;
  for (let at = end - 1; at >= blocksEnd; at--) tail = (tail << 8) | (key[at] as number);
  const mixed = Math.imul(tail, C1);
  return finalize(hash ^ Math.imul((mixed << 15) | (mixed >>> 17), C2) ^ length);
}

function finalize(hash: number): number {
  let mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b | 0);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35 | 0);
  return mixed ^ (mixed >>> 16);
}

/** Enhanced double hashing: bit i is hash + i·step + i(i−1)(i−2)/6, modulo 2^32, modulo the number of bits. */
export function firstStepOf(hash: number): number {
  const step = Math.imul(hash, SECOND_HASH_MULTIPLIER);
  return step ^ (step >>> 15);
}

export function encodeFilter(hashes: number, array: Uint8Array): Buffer {
  const block = Buffer.alloc(HEADER_BYTES + array.length);
  block[0] = FILTER_KIND_BLOOM;
  block[1] = hashes;
  block.writeUInt32LE(array.length * 8, 4);
  block.set(array, HEADER_BYTES);
  return block;
}

/** Asks the filter block of a table. Unlike the library, it computes no bit number after the first unset bit. */
export class FilterProbe {
  readonly #hashes: number;
  readonly #bits: number;
  readonly #array: Uint8Array;

  private constructor(hashes: number, bits: number, array: Uint8Array) {
    this.#hashes = hashes;
    this.#bits = bits;
    this.#array = array;
  }

  /** A probe over the bytes themselves; `undefined` when they are no filter that this version knows. */
  static open(block: Buffer): FilterProbe | undefined {
    if (block.length < HEADER_BYTES || block[0] !== FILTER_KIND_BLOOM || block.readUInt16LE(2) !== 0) return undefined;
    const hashes = block[1] as number;
    const bits = block.readUInt32LE(4);
    if (hashes < 1 || hashes > HASHES_MAX || bits === 0 || bits % 8 !== 0) return undefined;
    if (block.length !== HEADER_BYTES + bits / 8) return undefined;
    return new FilterProbe(hashes, bits, block.subarray(HEADER_BYTES));
  }

  /** False only if no key with this hash was added. */
  mayContain(hash: number): boolean {
    const bits = this.#bits >>> 0;
    let index = hash;
    let step = firstStepOf(hash);
    for (let i = 0; i < this.#hashes; i++) {
      const bit = ((index >>> 0) % bits) >>> 0;
      if (((this.#array[bit >>> 3] as number) & (1 << (bit & 7))) === 0) return false;
      index = (index + step) | 0;
      step = (step + i) | 0;
    }
    return true;
  }
}
