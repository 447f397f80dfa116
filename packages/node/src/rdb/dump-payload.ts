/** The payloads of Redis's DUMP and RESTORE: one RDB value with a version and a checksum. */
import { Buffer } from 'node:buffer';
import { Crc64 } from './crc64.ts';
import { RdbCursor, sourceOfBuffer } from './rdb-cursor.ts';
import {
  badRdb,
  CHECKSUM_BYTES,
  isKnownVersion,
  type RdbElement,
  type RdbValue,
  REDIS_VERSION_MAX,
  TYPE,
  type ValueType,
} from './rdb-format.ts';
import { readValue } from './rdb-values.ts';

const FOOTER_BYTES = 2 + CHECKSUM_BYTES;

/** Whether the payload has a known version and the right checksum. */
export function isDumpPayload(payload: Buffer): boolean {
  if (payload.length <= FOOTER_BYTES || !isKnownVersion(versionOf(payload))) return false;
  const checksum = new Crc64().update(payload.subarray(0, -CHECKSUM_BYTES)).digest();
  return checksum.equals(payload.subarray(-CHECKSUM_BYTES));
}

/** Does not compare the checksum: see `isDumpPayload`. Throws NodeError NODE_BAD_RDB. */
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

/** Uses the plain layout of each type, without compression. */
export function buildDumpPayload(type: Exclude<ValueType, 'stream'>, elements: readonly RdbElement[]): Buffer {
  const hasExpiry = elements.some(({ expiresAtMs }) => expiresAtMs !== undefined);
  const parts: Buffer[] = [Buffer.of(hasExpiry ? TYPE.hashWithExpiry : TYPE[type])];
  // Expiry times are stored relative to this time less 1, so with 1 they are stored as they are.
  if (hasExpiry) parts.push(Buffer.of(1, 0, 0, 0, 0, 0, 0, 0));
  if (type !== 'string') parts.push(lengthOf(elements.length));
  for (const { name, value, score = 0, expiresAtMs = 0 } of elements) {
    if (hasExpiry) parts.push(lengthOf(expiresAtMs));
    if (type !== 'string' && type !== 'list') parts.push(lengthOf(name.length), name);
    if (type !== 'set' && type !== 'zset') parts.push(lengthOf(value.length), value);
    if (type === 'zset') parts.push(doubleOf(score));
  }
  const payload = Buffer.concat([...parts, Buffer.of(REDIS_VERSION_MAX, 0), Buffer.alloc(CHECKSUM_BYTES)]);
  const end = payload.length - CHECKSUM_BYTES;
  new Crc64().update(payload.subarray(0, end)).digest().copy(payload, end);
  return payload;
}

function lengthOf(length: number): Buffer {
  if (length < 0x40) return Buffer.from([length]);
  if (length < 0x4000) return Buffer.from([0x40 | (length >> 8), length & 0xff]);
  const bytes = Buffer.allocUnsafe(9);
  bytes[0] = 0x81;
  bytes.writeBigUInt64BE(BigInt(length), 1);
  return bytes;
}

function doubleOf(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeDoubleLE(value);
  return bytes;
}
