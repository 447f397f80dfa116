/**
 * Integers and byte strings in bytes, for records and messages.
 *
 * A varint is little-endian base 128, low 7 bits first, the high bit set on all bytes but the last; 2^53 - 1 at most,
 * never longer than needed: a number has one encoding, which canonical records rely on. Fixed integers are big-endian.
 *
 * A reader trusts nothing: every length is checked against the bytes that are there before it is used.
 */
import { Buffer, isUtf8 } from 'node:buffer';
import { ReplicationError, type ReplicationErrorCode } from '../errors.ts';

const TWO_32 = 0x100000000;
/** 2^53 - 1 needs ⌈53 / 7⌉ bytes. */
const VARINT_BYTES_MAX = 8;
const NO_BYTES = Buffer.alloc(0);

/** The same memory as a Buffer. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

const View = Reflect.get(Buffer, Symbol.species) as new (memory: ArrayBufferLike, at: number, length: number) => Buffer;

/** `subarray` without the conversion of its bounds, which takes a third of its time. They must be within the bytes. */
export function viewOf(bytes: Uint8Array, start: number, end: number): Buffer {
  return new View(bytes.buffer, bytes.byteOffset + start, end - start);
}

const scratches = new Array<Buffer | undefined>(256).fill(undefined);

/** Memory that the next call may overwrite. A new view or buffer costs as much as copying a hundred bytes. */
export function scratchOf(length: number): Buffer {
  return length < scratches.length ? (scratches[length] ??= Buffer.alloc(length)) : Buffer.allocUnsafe(length);
}

/** Bytes that `writeVarint` uses for `value`. */
export function varintLength(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x200000) return 3;
  if (value < 0x10000000) return 4;
  if (value < 0x800000000) return 5;
  if (value < 0x40000000000) return 6;
  return value < 0x2000000000000 ? 7 : 8;
}

/** Writes a safe non-negative integer at `at`; returns the offset behind it. The room is the caller's to check. */
export function writeVarint(target: Uint8Array, at: number, value: number): number {
  if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`varint of ${value}`);
  let rest = value;
  while (rest >= 0x80) {
    // `& 0x7f` of a number over 2^32 takes its low 7 bits all the same: ToInt32 is modulo 2^32.
    target[at++] = (rest & 0x7f) | 0x80;
    rest = rest < 0x80000000 ? rest >>> 7 : Math.floor(rest / 0x80);
  }
  target[at] = rest;
  return at + 1;
}

/** Unlike Buffer's methods, these two check neither offset nor value, which costs more than the access. */
export function uint32At(bytes: Uint8Array, at: number): number {
  const low = ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number);
  return (bytes[at] as number) * 0x1000000 + low;
}

/** Writes the value modulo 2^32; returns the offset behind it. */
export function writeUint32(target: Uint8Array, at: number, value: number): number {
  target[at] = value >>> 24;
  target[at + 1] = value >>> 16;
  target[at + 2] = value >>> 8;
  target[at + 3] = value;
  return at + 4;
}

/** Writes a safe non-negative integer as u64 big-endian; returns the offset behind it. */
export function writeUint64(target: Uint8Array, at: number, value: number): number {
  if (value < 0) throw new RangeError(`u64 of ${value}`);
  return writeUint32(target, writeUint32(target, at, value / TWO_32), value);
}

/** Reads forward; whatever is not there or not canonical throws a ReplicationError with the code given. */
export class ByteReader {
  readonly bytes: Buffer;
  at = 0;
  readonly #code: ReplicationErrorCode;

  constructor(bytes: Uint8Array, code: ReplicationErrorCode) {
    this.bytes = asBuffer(bytes);
    this.#code = code;
  }

  get remaining(): number {
    return this.bytes.length - this.at;
  }

  fail(what: string): never {
    throw new ReplicationError(this.#code, `${what} at byte ${this.at} of ${this.bytes.length}`);
  }

  #take(count: number): number {
    const at = this.at;
    if (count > this.bytes.length - at) this.fail(`${count} bytes expected, end`);
    this.at = at + count;
    return at;
  }

  uint8(): number {
    return this.bytes[this.#take(1)] as number;
  }

  uint32(): number {
    return uint32At(this.bytes, this.#take(4));
  }

  /** At most 2^53 - 1. */
  uint64(): number {
    const at = this.#take(8);
    const high = uint32At(this.bytes, at);
    if (high > 0x1fffff) this.fail('integer above 2^53 - 1');
    return high * TWO_32 + uint32At(this.bytes, at + 4);
  }

  varint(): number {
    const { bytes } = this;
    if ((bytes[this.at] as number) < 0x80) return bytes[this.at++] as number;
    let value = 0;
    let scale = 1;
    for (let count = 1; count <= VARINT_BYTES_MAX; count++) {
      const byte = bytes[this.at] ?? this.fail('1 bytes expected, end');
      this.at++;
      value += (byte & 0x7f) * scale;
      scale *= 0x80;
      if (byte >= 0x80) continue;
      if (byte === 0 && count > 1) this.fail('varint longer than needed');
      if (value > Number.MAX_SAFE_INTEGER) break;
      return value;
    }
    return this.fail('varint above 2^53 - 1');
  }

  /** How many elements follow, each at least `bytesEach` long: never more than the bytes that are left can hold. */
  count(bytesEach: number): number {
    const count = this.varint();
    if (count * bytesEach > this.remaining) this.fail(`${count} elements declared, too few bytes`);
    return count;
  }

  /** A view, not a copy. */
  view(length: number): Buffer {
    if (length === 0) return NO_BYTES;
    const { bytes, at } = this;
    if (length > bytes.length - at) this.fail(`${length} bytes expected, end`);
    this.at = at + length;
    return new View(bytes.buffer, bytes.byteOffset + at, length);
  }

  /** A length and as many bytes, as a view. */
  sized(): Buffer {
    return this.view(this.varint());
  }

  latin1(length: number): string {
    const at = this.#take(length);
    return Buffer.prototype.latin1Slice.call(this.bytes, at, at + length);
  }

  /** Passes over the text, one byte per character, if it comes next. */
  skips(text: string): boolean {
    for (let i = 0; i < text.length; i++) if (this.bytes[this.at + i] !== text.charCodeAt(i)) return false;
    this.at += text.length;
    return true;
  }

  /** A length and as many bytes of UTF-8, which must be the encoding of the text: no byte is replaced. */
  text(): string {
    const length = this.varint();
    if (length === 0) return '';
    const bytes = this.view(length);
    return isUtf8(bytes) ? bytes.toString() : this.fail('text is not UTF-8');
  }

  end(): void {
    if (this.at !== this.bytes.length) this.fail('more bytes than the structure has');
  }
}

/** The most elements allocated in advance. If a peer declares more, the array grows as they arrive. */
const ROOM_MAX = 1024;

/** An array to be filled from index 0. An array that starts empty would allocate room for 17 at the first element. */
export function arrayFor<T>(count: number): T[] {
  return count > ROOM_MAX ? [] : new Array<T>(count);
}

const ROOM_BYTES = 512;
const SHORT_TEXT = 32;

/** Appends, growing as needed. `finish` gives the bytes without a copy. */
export class ByteWriter {
  #bytes: Buffer;
  #at = 0;

  /** `sizeHint`: bytes that will probably do. */
  constructor(sizeHint: number) {
    this.#bytes = Buffer.allocUnsafe(sizeHint);
  }

  #reserve(count: number): number {
    const at = this.#at;
    if (at + count > this.#bytes.length) {
      // Leave room for what follows a large value. Otherwise a few more bytes would copy all of it again.
      const grown = Buffer.allocUnsafe(Math.max(this.#bytes.length * 2, at + count + ROOM_BYTES));
      this.#bytes.copy(grown, 0, 0, at);
      this.#bytes = grown;
    }
    this.#at = at + count;
    return at;
  }

  uint8(value: number): void {
    const at = this.#reserve(1);
    if (value < 0 || value > 0xff) throw new RangeError(`u8 of ${value}`);
    this.#bytes[at] = value;
  }

  uint32(value: number): void {
    const at = this.#reserve(4);
    if (value >>> 0 !== value) throw new RangeError(`u32 of ${value}`);
    writeUint32(this.#bytes, at, value);
  }

  /** For leaves, which are little-endian elsewhere too. */
  uint32LE(value: number): void {
    const at = this.#reserve(4);
    this.#bytes.writeUInt32LE(value, at);
  }

  uint64(value: number): void {
    const at = this.#reserve(8);
    writeUint64(this.#bytes, at, value);
  }

  varint(value: number): void {
    if ((value & 0x7f) === value && this.#at < this.#bytes.length) return void (this.#bytes[this.#at++] = value);
    // The length is needed only near the end of the buffer.
    const at = this.#at + VARINT_BYTES_MAX <= this.#bytes.length ? this.#at : this.#reserve(varintLength(value));
    this.#at = writeVarint(this.#bytes, at, value);
  }

  /** The bytes written so far. */
  get length(): number {
    return this.#at;
  }

  sized(bytes: Uint8Array): void {
    const { length } = bytes;
    let at = this.#reserve((length < 0x80 ? 1 : varintLength(length)) + length);
    if (length < 0x80) this.#bytes[at++] = length;
    else at = writeVarint(this.#bytes, at, length);
    this.#bytes.set(bytes, at);
  }

  /** The bytes without their length. */
  raw(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length);
    this.#bytes.set(bytes, at);
  }

  text(text: string): void {
    if (text === '') return this.varint(0);
    const length = Buffer.byteLength(text);
    this.varint(length);
    const at = this.#reserve(length);
    this.#bytes.write(text, at, 'utf8');
  }

  /** One byte per character, no length. */
  latin1(text: string): void {
    const at = this.#reserve(text.length);
    // For short names, a loop costs less than a call of `write`.
    if (text.length > SHORT_TEXT) Buffer.prototype.latin1Write.call(this.#bytes, text, at, text.length);
    else for (let i = 0; i < text.length; i++) this.#bytes[at + i] = text.charCodeAt(i);
  }

  /** Writes a u32 with the length of what `write` appends, and then that. */
  framed<Value>(write: (writer: ByteWriter, value: Value) => void, value: Value): void {
    const at = this.#reserve(4);
    write(this, value);
    writeUint32(this.#bytes, at, this.#at - at - 4);
  }

  finish(): Buffer {
    return viewOf(this.#bytes, 0, this.#at);
  }
}

export function equalBytes(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === b) return true;
  if (a === undefined || b === undefined || a.length !== b.length) return false;
  return Buffer.compare(a, b) === 0;
}
