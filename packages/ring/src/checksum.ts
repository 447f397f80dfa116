import { crc32 } from 'node:zlib';

/** The CRC-32 of zlib. It detects damage, not tampering. */
export function checksum(bytes: Uint8Array): number {
  return crc32(bytes);
}
