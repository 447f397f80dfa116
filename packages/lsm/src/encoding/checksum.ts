/**
 * CRC-32 (polynomial 0xEDB88320, as in zlib and gzip), as an unsigned 32-bit integer. Short input is handled in
 * JavaScript, because a native call would cost more than the work.
 */
import { crc32 as zlibCrc32 } from 'node:zlib';
import jsCrc32 from 'crc-32';
import { loadAddon } from './addons.ts';

/** The addon uses vector instructions, and is several times as fast as Node.js's zlib. */
const nativeCrc32 = loadAddon<typeof import('@node-rs/crc32')>('@node-rs/crc32')?.crc32 ?? zlibCrc32;

/** Measured crossover: 400 to 512 bytes. */
const NATIVE_FROM_BYTES = 448;

/** `crc32(b, crc32(a))` is the checksum of a followed by b. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  if (bytes.length >= NATIVE_FROM_BYTES) return nativeCrc32(bytes, seed);
  return jsCrc32.buf(bytes, seed) >>> 0;
}
