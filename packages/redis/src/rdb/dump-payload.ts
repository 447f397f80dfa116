/** Reads the payloads of Redis's DUMP and RESTORE: one RDB value with a version and a checksum. */
import { Crc64 } from './crc64.ts';
import { RdbCursor, sourceOfBuffer } from './rdb-cursor.ts';
import { badRdb, CHECKSUM_BYTES, isKnownVersion, type RdbValue } from './rdb-format.ts';
import { readValue } from './rdb-values.ts';

export const FOOTER_BYTES = 2 + CHECKSUM_BYTES;

/** Whether the payload has a known version and the right checksum. */
export function isDumpPayload(payload: Buffer): boolean {
  return payload.length > FOOTER_BYTES && hasValidFooter(payload);
}

export function hasValidFooter(payload: Buffer): boolean {
  if (payload.length < FOOTER_BYTES || !isKnownVersion(versionOf(payload))) return false;
  const checksum = new Crc64().update(payload.subarray(0, -CHECKSUM_BYTES)).digest();
  return checksum.equals(payload.subarray(-CHECKSUM_BYTES));
}

/** Does not compare the checksum: see `isDumpPayload`. Throws FormatError NODE_BAD_RDB. */
export function readDumpPayload(payload: Buffer, stringBytesMax: number): RdbValue {
  if (payload.length <= FOOTER_BYTES) throw badRdb('the data ends too early');
  const cursor = new RdbCursor(sourceOfBuffer(payload.subarray(0, -FOOTER_BYTES)), stringBytesMax);
  const value = readValue(cursor, cursor.byte(), versionOf(payload));
  if (cursor.bytesLeft > 0) throw badRdb('more data follows the value');
  return value;
}

function versionOf(payload: Buffer): number {
  return payload.readUInt16LE(payload.length - FOOTER_BYTES);
}
