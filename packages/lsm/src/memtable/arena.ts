/**
 * The entries of a memtable in one SharedArrayBuffer, so that a worker reads a sealed memtable without a copy. Entries
 * are only appended, by one thread. A key is stored once, and its versions form a list in order of their sequences.
 *
 *   header    last key | number of keys | number of versions
 *   key       length | newest version | previous key | bytes | its oldest version
 *   version   older version | newer version | value length | trailer, high and low | value bytes
 *
 * Each field is a 32-bit word, and bytes are padded to whole words. Keys and versions are named by the index of their
 * first word; 0 is none. The layout is not a file format.
 */
import { Buffer } from 'node:buffer';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { compareRanges } from '../encoding/key-order.ts';

const LAST_KEY = 0;
const KEYS = 1;
const VERSIONS = 2;
const HEADER_WORDS = 3;

const KEY_LENGTH = 0;
const NEWEST = 1;
const PREVIOUS_KEY = 2;
const KEY_WORDS = 3;

const OLDER = 0;
const NEWER = 1;
const VALUE_LENGTH = 2;
const TRAILER_HIGH = 3;
const TRAILER_LOW = 4;
const VERSION_WORDS = 5;

/** The low word of a trailer holds this many sequences, and the kind. */
const LOW_SEQUENCES = 0x1000000;

export const EMPTY_ARENA_BYTES = HEADER_WORDS * 4;
/** No entry takes more than its key, its value and this. */
export const ARENA_OVERHEAD_BYTES_MAX = (KEY_WORDS + VERSION_WORDS) * 4 + 6;

/** A part of a buffer. */
export interface Span {
  start: number;
  length: number;
}

export class Arena {
  readonly bytes: Buffer;
  readonly #words: Int32Array;
  #end = HEADER_WORDS;

  /** An arena that another object has filled may only be read. */
  constructor(memory: SharedArrayBuffer) {
    this.bytes = Buffer.from(memory);
    this.#words = new Int32Array(memory, 0, memory.byteLength >>> 2);
  }

  /** Empties the memory, whatever it held before. */
  static format(memory: SharedArrayBuffer): void {
    new Int32Array(memory, 0, HEADER_WORDS).fill(0);
  }

  get bytesUsed(): number {
    return this.#end * 4;
  }

  get keys(): number {
    return this.#words[KEYS] as number;
  }

  get versions(): number {
    return this.#words[VERSIONS] as number;
  }

  /** Appends a key that the arena does not hold yet. The next call must be `addVersion` for it. */
  addKey(source: Buffer, { start, length }: Span): number {
    const words = this.#words;
    const key = this.#end;
    words[key + KEY_LENGTH] = length;
    words[key + NEWEST] = 0;
    words[key + PREVIOUS_KEY] = this.#words[LAST_KEY] as number;
    copyBytes(source, start, this.bytes, this.keyStart(key), length);
    words[LAST_KEY] = key;
    words[KEYS] = this.keys + 1;
    this.#end = this.oldest(key);
    return key;
  }

  /** Appends the key's newest version. The caller writes the value, from `valueStart` on. */
  addVersion(key: number, sequence: number, kind: number, valueLength: number): number {
    const words = this.#words;
    const version = this.#end;
    const older = this.newest(key);
    const high = Math.floor(sequence / LOW_SEQUENCES);
    words[version + OLDER] = older;
    words[version + NEWER] = 0;
    words[version + VALUE_LENGTH] = valueLength;
    words[version + TRAILER_HIGH] = high;
    words[version + TRAILER_LOW] = ((sequence - high * LOW_SEQUENCES) << 8) | kind;
    if (older !== 0) words[older + NEWER] = version;
    words[key + NEWEST] = version;
    words[VERSIONS] = this.versions + 1;
    this.#end = version + VERSION_WORDS + ((valueLength + 3) >>> 2);
    return version;
  }

  /** The `count` keys that were added last, oldest first. */
  lastKeys(count: number): Int32Array {
    const keys = new Int32Array(count);
    for (
      let i = count - 1, key = this.#words[LAST_KEY] as number;
      i >= 0;
      i--, key = this.#words[key + PREVIOUS_KEY] as number
    )
      keys[i] = key;
    return keys;
  }

  /**
   * The length of the prefix that the key shares with `length` bytes of `source`, which is at least `known`. If the key
   * is the lower one, it returns the complement, which is negative.
   */
  match(key: number, source: Buffer, start: number, length: number, known: number): number {
    const { bytes } = this;
    const from = (key + KEY_WORDS) * 4;
    const limit = Math.min(length, this.#words[key + KEY_LENGTH] as number);
    let at = known;
    while (at < limit && bytes[from + at] === source[start + at]) at++;
    const isLower = at < limit ? (bytes[from + at] as number) < (source[start + at] as number) : at < length;
    return isLower ? ~at : at;
  }

  /** The offset of the key in `bytes`. */
  keyStart(key: number): number {
    return (key + KEY_WORDS) * 4;
  }

  keyLength(key: number): number {
    return this.#words[key + KEY_LENGTH] as number;
  }

  /** The order of the key and `length` bytes of `source`. */
  compareKey(key: number, source: Buffer, start: number, length: number): number {
    const at = this.keyStart(key);
    return compareRanges(this.bytes, at, at + this.keyLength(key), source, start, start + length);
  }

  newest(key: number): number {
    return this.#words[key + NEWEST] as number;
  }

  oldest(key: number): number {
    return key + KEY_WORDS + ((this.keyLength(key) + 3) >>> 2);
  }

  older(version: number): number {
    return this.#words[version + OLDER] as number;
  }

  newer(version: number): number {
    return this.#words[version + NEWER] as number;
  }

  /** The key's newest version with at most this sequence. It passes all newer versions, unless there is none to find. */
  newestUpTo(key: number, sequence: number): number {
    let version = this.newest(key);
    if (this.sequence(version) <= sequence) return version;
    if (this.sequence(this.oldest(key)) > sequence) return 0;
    while (this.sequence(version) > sequence) version = this.older(version);
    return version;
  }

  sequence(version: number): number {
    return (
      (this.#words[version + TRAILER_HIGH] as number) * LOW_SEQUENCES +
      ((this.#words[version + TRAILER_LOW] as number) >>> 8)
    );
  }

  kind(version: number): number {
    return (this.#words[version + TRAILER_LOW] as number) & 0xff;
  }

  /** The offset of the value in `bytes`. */
  valueStart(version: number): number {
    return (version + VERSION_WORDS) * 4;
  }

  valueLength(version: number): number {
    return this.#words[version + VALUE_LENGTH] as number;
  }
}
