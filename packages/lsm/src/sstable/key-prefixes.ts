/**
 * Speeds up the search of an index block. It holds six bytes of each user key, those after the prefix that all share, as
 * one number. A binary search then reads a few cache lines of this array, and a key only where the numbers are equal.
 */
import type { Buffer } from 'node:buffer';
import { TRAILER_BYTES } from '../encoding/internal-key.ts';
import { compareRanges } from '../encoding/key-order.ts';
import { type Block, compareRestart, EntryHeader } from './block.ts';

/** As many as a double holds exactly. */
const PREFIX_BYTES = 6;

export class KeyPrefixes {
  readonly #block: Block;
  readonly #prefixes: Float64Array;
  /** Where the shared prefix is in the block. */
  readonly #sharedAt: number;
  readonly #sharedLength: number;

  /** Throws LSM_CORRUPTION. */
  constructor(block: Block) {
    const { bytes, restarts } = block;
    const [first, entry] = [new EntryHeader(), new EntryHeader()];
    first.decode(block, block.restartAt(0));
    entry.decode(block, block.restartAt(restarts - 1));
    const limit = Math.min(first.unshared, entry.unshared);
    let shared = 0;
    while (shared < limit && bytes[first.keyAt + shared] === bytes[entry.keyAt + shared]) shared++;
    this.#block = block;
    this.#sharedAt = first.keyAt;
    this.#sharedLength = shared;
    this.#prefixes = new Float64Array(restarts);
    for (let i = 0; i < restarts; i++) {
      entry.decode(block, block.restartAt(i));
      this.#prefixes[i] = prefixAt(bytes, entry.keyAt + shared, entry.keyAt + entry.unshared);
    }
  }

  /** The same as `restartsBefore` of the block. */
  restartsBefore(key: Buffer): number {
    const prefixes = this.#prefixes;
    const shared = this.#sharedLength;
    const length = key.length - TRAILER_BYTES;
    const from = this.#sharedAt;
    const order = compareRanges(key, 0, Math.min(length, shared), this.#block.bytes, from, from + shared);
    if (order !== 0) return order < 0 ? 0 : prefixes.length;
    const sought = prefixAt(key, shared, length);
    let low = 0;
    for (let high = prefixes.length; low < high;) {
      const middle = (low + high) >>> 1;
      const prefix = prefixes[middle] as number;
      if (prefix === sought ? compareRestart(this.#block, middle, key) < 0 : prefix < sought) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** The bytes from `at`, with zeros from `end` on, as an integer that sorts as the bytes do. */
function prefixAt(bytes: Buffer, at: number, end: number): number {
  let prefix = 0;
  for (let i = at; i < at + PREFIX_BYTES; i++) prefix = prefix * 256 + (i < end ? (bytes[i] as number) : 0);
  return prefix;
}
