/**
 * Internal keys: what memtables and tables are sorted by.
 *
 *   user key bytes | trailer: u64 big-endian = sequence (56 bits) << 8 | kind (8 bits)
 *
 * Order: user key ascending (memcmp), then trailer DESCENDING, so that of one user key the newest entry comes first.
 * Format 1, docs/internals/formats.md "Internal keys".
 */
import { Buffer } from 'node:buffer';

/** On disk, in WAL payloads and in trailers. docs/internals/formats.md "Entry kinds". */
export const KIND_DELETE = 0;
export const KIND_PUT = 1;
export const KIND_MERGE = 2;
/** In batches and in the range-delete blocks of tables, never among a table's entries. */
export const KIND_RANGE_DELETE = 3;
/** In tables only: a put whose value is in a blob file. */
export const KIND_BLOB_REFERENCE = 4;
/** In batches only: a memtable stores it as part of a merge operand (addition.ts). */
export const KIND_ADDITION = 5;

/** The largest kind: a seek key with it and sequence s comes before every entry of the key with a sequence ≤ s. */
export const KIND_SEEK = 4;

export const TRAILER_BYTES = 8;

/** Sequence numbers are safe integers: at most 2^53 - 1. */
export const SEQUENCE_MAX = Number.MAX_SAFE_INTEGER;

/** Writes the 8-byte trailer at `offset`. */
export function writeTrailer(target: Buffer, offset: number, sequence: number, kind: number): void {
  const high = Math.floor(sequence / 0x1000000);
  const low = sequence - high * 0x1000000;
  // Byte by byte: Buffer's methods check their arguments, which costs more than the write.
  target[offset] = high >>> 24;
  target[offset + 1] = high >>> 16;
  target[offset + 2] = high >>> 8;
  target[offset + 3] = high;
  target[offset + 4] = low >>> 16;
  target[offset + 5] = low >>> 8;
  target[offset + 6] = low;
  target[offset + 7] = kind;
}

/** Sequence number of the internal key that ends at `end` in `bytes`. */
export function sequenceAt(bytes: Buffer, end: number): number {
  const high = (bytes[end - 8] as number) * 0x1000000 + uint24At(bytes, end - 7);
  return high * 0x1000000 + uint24At(bytes, end - 4);
}

function uint24At(bytes: Buffer, at: number): number {
  return ((bytes[at] as number) << 16) | ((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number);
}

export function kindAt(bytes: Buffer, end: number): number {
  return bytes[end - 1] as number;
}

/** A fresh internal key. */
export function makeInternalKey(userKey: Uint8Array, sequence: number, kind: number): Buffer {
  const key = Buffer.allocUnsafe(userKey.length + TRAILER_BYTES);
  key.set(userKey, 0);
  writeTrailer(key, userKey.length, sequence, kind);
  return key;
}

/** The largest key of a table that ends with a range delete: before all entries of the user key, which is not included. */
export function makeEndOfRange(userKey: Uint8Array): Buffer {
  return makeInternalKey(userKey, SEQUENCE_MAX, KIND_RANGE_DELETE);
}

/** True for the largest key of a table that ends with a range delete: only such a one has its kind. */
export function isEndOfRange(largest: Buffer): boolean {
  return largest[largest.length - 1] === KIND_RANGE_DELETE;
}

/** The user key part, as a view. */
export function userKeyOf(internalKey: Buffer): Buffer {
  return internalKey.subarray(0, internalKey.length - TRAILER_BYTES);
}

/** Order of two internal keys. */
export function compareInternalKeys(a: Buffer, b: Buffer): number {
  const order = a.compare(b, 0, b.length - TRAILER_BYTES, 0, a.length - TRAILER_BYTES);
  if (order !== 0) return order;
  return b.compare(a, a.length - TRAILER_BYTES, a.length, b.length - TRAILER_BYTES, b.length);
}
