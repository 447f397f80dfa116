/**
 * The newest values of keys that were read, found without looking at memtables or tables. A hit touches two places in
 * memory, where a read from a cached block touches some thirty. Every write updates or removes its key here before any
 * read can see it, so a hot key stays across flushes. A range delete or an ingestion removes all.
 *
 * Rows are appended to a ring buffer, and overwrite the oldest ones. A row that is hit in the older half is appended
 * again. A position counts all bytes ever appended, so it tells whether its row has been overwritten.
 *
 *   row      key length u32 | value length u32 | key | value | padding to 4
 *   bucket   four pairs of hash and position
 */
import { Buffer } from 'node:buffer';
import { copyBytes, copyRange } from '../encoding/copy-bytes.ts';
import { compareRanges } from '../encoding/key-order.ts';
import type { Span } from '../memtable/arena.ts';

const HEADER_BYTES = 8;
const BUCKET_NUMBERS = 8;
/** One bucket of 64 bytes for this many bytes of the capacity. */
const BYTES_PER_BUCKET = 448;
/** Copying a larger row costs more than finding it in its block. */
const ROW_BYTES_MAX = 2048;
const CAPACITY_BYTES_MAX = 2 ** 31;
const NONE = -1;

export class RowCache {
  readonly #ring: Buffer;
  readonly #words: Uint32Array;
  readonly #buckets: Float64Array;
  readonly #bucketCount: number;
  /** The position of the next row, and its offset in the ring. */
  #head = 1;
  #headOffset = 0;
  /** Rows before this position are gone. An unused pair has position 0. */
  #oldest = 1;

  constructor(capacityBytes: number) {
    const capacity = Math.min(capacityBytes, CAPACITY_BYTES_MAX);
    this.#bucketCount = Math.ceil(capacity / BYTES_PER_BUCKET);
    this.#buckets = new Float64Array(this.#bucketCount * BUCKET_NUMBERS);
    this.#words = new Uint32Array(Math.max(0, capacity - this.#buckets.byteLength) >>> 2);
    this.#ring = Buffer.from(this.#words.buffer);
  }

  get sizeBytes(): number {
    return this.#head - this.#oldest;
  }

  /** A copy of the key's value; `undefined` if it is not cached. `hash` is the key's `filterHash`. */
  get(hash: number, key: Buffer): Buffer | undefined {
    const pair = this.#head === this.#oldest ? NONE : this.#find(hash, key, 0, key.length);
    if (pair === NONE) return undefined;
    const position = this.#buckets[pair + 1] as number;
    const at = this.#offsetOf(position);
    const value = copyRange(this.#ring, at + HEADER_BYTES + key.length, this.#words[(at >>> 2) + 1] as number);
    if (2 * (this.#head - position) > this.#ring.length) this.#append(pair, key, 0, key.length, value, 0, value.length);
    return value;
  }

  /**
   * Adds a key that is not cached, in place of the oldest row of its bucket. Once the ring is full, only its hash is
   * noted at first, and the row is added if the hash is still there at the next read.
   */
  add(hash: number, key: Buffer, value: Buffer): void {
    const buckets = this.#buckets;
    const first = this.#bucketOf(hash);
    let oldest = first;
    for (let pair = first; pair < first + BUCKET_NUMBERS; pair += 2) {
      if (buckets[pair] === hash) return this.#append(pair, key, 0, key.length, value, 0, value.length);
      if ((buckets[pair + 1] as number) < (buckets[oldest + 1] as number)) oldest = pair;
    }
    buckets[oldest] = hash;
    if (this.sizeBytes === this.#ring.length) buckets[oldest + 1] = 0;
    else this.#append(oldest, key, 0, key.length, value, 0, value.length);
  }

  /** If the key is cached, gives it the value, or removes it if there is none. Both are parts of `source`. */
  update(hash: number, source: Buffer, key: Span, value: Span | undefined): void {
    const pair = this.#find(hash, source, key.start, key.length);
    if (pair === NONE) return;
    if (value === undefined) this.#buckets[pair + 1] = 0;
    else this.#append(pair, source, key.start, key.length, source, value.start, value.length);
  }

  clear(): void {
    this.#oldest = this.#head;
  }

  #bucketOf(hash: number): number {
    return ((hash >>> 1) % this.#bucketCount) * BUCKET_NUMBERS;
  }

  #find(hash: number, source: Buffer, start: number, length: number): number {
    const first = this.#bucketOf(hash);
    for (let pair = first; pair < first + BUCKET_NUMBERS; pair += 2) {
      const position = this.#buckets[pair + 1] as number;
      if (this.#buckets[pair] !== hash || position < this.#oldest) continue;
      const at = this.#offsetOf(position);
      const end = at + HEADER_BYTES + (this.#words[at >>> 2] as number);
      if (compareRanges(this.#ring, at + HEADER_BYTES, end, source, start, start + length) === 0) return pair;
    }
    return NONE;
  }

  #offsetOf(position: number): number {
    const offset = this.#headOffset - (this.#head - position);
    return offset < 0 ? offset + this.#ring.length : offset;
  }

  /** Points the pair at a new row, or at none if the row is too large. */
  #append(
    pair: number,
    key: Buffer,
    keyStart: number,
    keyLength: number,
    value: Buffer,
    valueStart: number,
    valueLength: number,
  ): void {
    const ring = this.#ring;
    const bytes = (HEADER_BYTES + keyLength + valueLength + 3) & ~3;
    this.#buckets[pair + 1] = 0;
    if (bytes > ROW_BYTES_MAX || bytes > ring.length) return;
    if (this.#headOffset + bytes > ring.length) {
      this.#head += ring.length - this.#headOffset;
      this.#headOffset = 0;
    }
    const at = this.#headOffset;
    this.#words[at >>> 2] = keyLength;
    this.#words[(at >>> 2) + 1] = valueLength;
    copyBytes(key, keyStart, ring, at + HEADER_BYTES, keyLength);
    copyBytes(value, valueStart, ring, at + HEADER_BYTES + keyLength, valueLength);
    this.#buckets[pair + 1] = this.#head;
    this.#head += bytes;
    this.#headOffset += bytes;
    this.#oldest = Math.max(this.#oldest, this.#head - ring.length);
  }
}
