/** Bytes in a string, one for each character. Such strings compare in byte order, and take less memory than buffers. */
import { bytesOfLatin1 } from '@kvd/redis';
import { Buffer } from 'node:buffer';
import type { ByteWriter } from '@kvd/replication/internal';

export type Binary = string;

/** On disk: the width of a number inside an address or a name. */
export const NUMBER_BYTES = 7;

export function binaryOf(bytes: Buffer): Binary {
  return Buffer.prototype.latin1Slice.call(bytes);
}

export const bufferOf: (binary: Binary) => Buffer = bytesOfLatin1;

/** A safe integer from 0, big-endian, so that the strings sort as the numbers do. */
export function binaryOfNumber(value: number): Binary {
  const high = Math.floor(value / 2 ** 32);
  return String.fromCharCode(
    high >>> 16,
    (high >>> 8) & 255,
    high & 255,
    value >>> 24,
    (value >>> 16) & 255,
    (value >>> 8) & 255,
    value & 255,
  );
}

export function numberAt(binary: Binary, at: number): number {
  let value = 0;
  for (let i = 0; i < NUMBER_BYTES; i++) value = value * 256 + binary.charCodeAt(at + i);
  return value;
}

/** The least string above all that begin with the prefix. The prefix must have a byte below 0xff. */
export function afterPrefix(prefix: Binary): Binary {
  let last = prefix.length - 1;
  while (prefix.charCodeAt(last) === 0xff) last--;
  return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

/** Writes its length and its bytes. */
export function writeBinary(out: ByteWriter, binary: Binary): void {
  out.varint(binary.length);
  out.latin1(binary);
}
