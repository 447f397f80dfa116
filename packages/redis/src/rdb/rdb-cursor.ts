/**
 * Reads RDB's lengths and strings at a position. Every length is checked against the bytes that are left before
 * anything is allocated, so corrupted input costs no more memory than valid input of its size.
 */
import { Buffer } from 'node:buffer';
import { decompressLzf, LZF_EXPANSION_MAX } from './lzf.ts';
import { badRdb, StringTooLarge } from './rdb-format.ts';

/** Bytes with random access: a file, or a buffer. */
export interface ByteSource {
  readonly sizeBytes: number;
  /** Returns at least `length` bytes from `position` on, which all exist. The bytes must never change afterwards. */
  read(position: number, length: number): Buffer;
}

export function sourceOfBuffer(bytes: Buffer): ByteSource {
  return { sizeBytes: bytes.length, read: (position) => bytes.subarray(position) };
}

const LENGTH_32 = 0x80;
const LENGTH_64 = 0x81;
/** From this first byte on, a string is an integer of 1, 2 or 4 bytes, or compressed. */
const ENCODED = 0xc0;
const COMPRESSED = 0xc3;

export class RdbCursor {
  position: number;
  readonly #source: ByteSource;
  readonly stringBytesMax: number;
  #window: Buffer = Buffer.alloc(0);
  #windowAt = 0;

  constructor(source: ByteSource, stringBytesMax = Infinity) {
    this.#source = source;
    this.stringBytesMax = stringBytesMax;
    this.position = 0;
  }

  get bytesLeft(): number {
    return this.#source.sizeBytes - this.position;
  }

  /** An independent cursor at the same position. */
  fork(): RdbCursor {
    const copy = new RdbCursor(this.#source, this.stringBytesMax);
    copy.position = this.position;
    copy.#window = this.#window;
    copy.#windowAt = this.#windowAt;
    return copy;
  }

  skip(length: number): void {
    if (length > this.bytesLeft) throw badRdb('the data ends too early');
    this.position += length;
  }

  /** Passes `length` bytes, and returns their offset in the window. */
  #take(length: number): number {
    const start = this.position;
    this.skip(length);
    if (this.position > this.#windowAt + this.#window.length) {
      this.#window = this.#source.read(start, length);
      this.#windowAt = start;
    }
    return start - this.#windowAt;
  }

  byte(): number {
    const at = this.#take(1);
    return this.#window[at] as number;
  }

  bytes(length: number): Buffer {
    const at = this.#take(length);
    return this.#window.subarray(at, at + length);
  }

  /** Signed, little-endian, of 1 to 6 bytes. */
  integer(length: number): number {
    const at = this.#take(length);
    return this.#window.readIntLE(at, length);
  }

  /** Rounded above 2^53. */
  timeMs(): number {
    return Number(this.bytes(8).readBigInt64LE());
  }

  /** Rounded above 2^53. */
  length(): number {
    return this.#lengthAfter(this.byte());
  }

  /** Like `length`, with all 64 bits. */
  bigLength(): bigint {
    const first = this.byte();
    return first === LENGTH_64 ? this.bytes(8).readBigUInt64BE() : BigInt(this.#lengthAfter(first));
  }

  #lengthAfter(first: number): number {
    if (first < 0x40) return first;
    if (first < LENGTH_32) return (first - 0x40) * 256 + this.byte();
    if (first === LENGTH_32) return this.bytes(4).readUInt32BE();
    if (first === LENGTH_64) return Number(this.bytes(8).readBigUInt64BE());
    throw badRdb(`a length begins with the invalid byte ${first}`);
  }

  /** Throws StringTooLarge above the cursor's limit. */
  string(): Buffer {
    const first = this.byte();
    if (first >= ENCODED && first < COMPRESSED) return Buffer.from(String(this.integer(1 << (first - ENCODED))));
    const storedBytes = first === COMPRESSED ? this.length() : this.#lengthAfter(first);
    const sizeBytes = first === COMPRESSED ? this.length() : storedBytes;
    if (storedBytes > this.bytesLeft) throw badRdb('the data ends too early');
    if (sizeBytes > storedBytes * LZF_EXPANSION_MAX) throw badRdb('a compressed string has an impossible length');
    const neededBytes = Math.max(sizeBytes, storedBytes);
    if (neededBytes > this.stringBytesMax) throw new StringTooLarge(neededBytes, this.stringBytesMax);
    const stored = this.bytes(storedBytes);
    return first === COMPRESSED ? decompressLzf(stored, sizeBytes) : stored;
  }

  skipString(): void {
    const first = this.byte();
    if (first >= ENCODED && first < COMPRESSED) return this.skip(1 << (first - ENCODED));
    if (first !== COMPRESSED) return this.skip(this.#lengthAfter(first));
    const storedBytes = this.length();
    this.length();
    this.skip(storedBytes);
  }

  skipLengths(count: number): void {
    for (let i = 0; i < count; i++) this.length();
  }

  /** Reads a count, and calls `each` that often. `each` must consume input, so that a false count ends with the data. */
  repeat(each: () => void): void {
    for (let left = this.length(); left > 0; left--) each();
  }
}
