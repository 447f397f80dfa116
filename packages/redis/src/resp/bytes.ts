/**
 * Makes and converts short Buffers. Node's own methods first check and convert their arguments, which takes longer than
 * the work on a key or a field. The callers of these functions must pass integers that lie within the bytes.
 */
import { Buffer } from 'node:buffer';

const View = Reflect.get(Buffer, Symbol.species) as new (memory: ArrayBufferLike, at: number, length: number) => Buffer;

/** A short Buffer keeps its whole pool in memory. */
const POOL_BYTES = 8192;
/** Up to this length, a loop copies faster than a call into Node. */
export const SHORT_BYTES = 32;

let pool: ArrayBufferLike = new ArrayBuffer(0);
let poolUsed = POOL_BYTES;

/** Like `Buffer.allocUnsafe`. */
export function newBytes(length: number): Buffer {
  if (length > POOL_BYTES / 4) return Buffer.allocUnsafe(length);
  if (poolUsed + length >= POOL_BYTES) {
    pool = Buffer.allocUnsafeSlow(POOL_BYTES).buffer;
    poolUsed = 0;
  }
  poolUsed += length;
  return new View(pool, poolUsed - length, length);
}

/** Like `subarray`. */
export function partOf(bytes: Uint8Array, start: number, end: number): Buffer {
  return new View(bytes.buffer, bytes.byteOffset + start, end - start);
}

/** The text must have one character for each byte. */
export function bytesOfLatin1(text: string): Buffer {
  const { length } = text;
  const bytes = newBytes(length);
  if (length > SHORT_BYTES) Buffer.prototype.latin1Write.call(bytes, text, 0, length);
  else for (let i = 0; i < length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** The inverse of `bytesOfLatin1`. */
export function latin1Of(bytes: Uint8Array, start = 0, end: number = bytes.length): string {
  return Buffer.prototype.latin1Slice.call(bytes, start, end);
}
