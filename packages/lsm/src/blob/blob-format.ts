/**
 * Blob files hold large values, so that compactions move only keys (docs/reference/formats.md "Blob files").
 *
 *   file        record* | index | footer
 *   record      stored bytes | codec u8 | checksum u32
 *   reference   id varint | size of the record varint | its checksum u32
 *
 * A flush numbers its values, and a table refers to a value by that id alone. The files of a version hold disjoint ranges
 * of ids. So garbage collection can move values to another file without changing any table.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import { readUInt64LE, readVarint, varintLength, writeUInt64LE, writeVarint } from '../encoding/encoding.ts';
import { corruptFile, LsmError } from '../errors.ts';

export const RECORD_TRAILER_BYTES = 5;
export const BLOB_FOOTER_BYTES = 44;
/** The index holds ids as u32, counted from the file's first. */
export const ID_SPAN_MAX: number = 2 ** 32 - 1;
const BLOB_FORMAT = 1;
const MAGIC = Buffer.from('kvdblobs', 'latin1');
const CHECKSUM_AT = 32;

/** Both ends are included. */
export interface IdRange {
  readonly firstId: number;
  readonly lastId: number;
}

/** What the MANIFEST keeps of a blob file. */
export interface BlobMeta extends IdRange {
  readonly number: number;
  readonly sizeBytes: number;
  readonly values: number;
  /** The size of all records, which is also the offset of the index. */
  readonly recordBytes: number;
  /** The checksum in the footer. */
  readonly checksum: number;
  /** The error message, if the file is known to be corrupt. */
  readonly corruption?: string | undefined;
}

export interface BlobReference {
  readonly id: number;
  readonly recordBytes: number;
  readonly checksum: number;
}

export function encodeReference({ id, recordBytes, checksum }: BlobReference): Buffer {
  const bytes = Buffer.allocUnsafe(varintLength(id) + varintLength(recordBytes) + 4);
  bytes.writeUInt32LE(checksum, writeVarint(bytes, writeVarint(bytes, 0, id), recordBytes));
  return bytes;
}

export function decodeReference(bytes: Buffer, at = 0): BlobReference {
  const cursor = { at };
  const id = readVarint(bytes, cursor);
  const recordBytes = readVarint(bytes, cursor);
  return { id, recordBytes, checksum: bytes.readUInt32LE(cursor.at) };
}

/** It depends on the id, so a misplaced record fails. */
export function recordChecksum(id: number, codec: number, stored: Buffer): number {
  return crc32(stored, (id ^ (codec << 24)) >>> 0);
}

/** `ends` has the end of each record. `fingerprint` tells apart files whose records have the same sizes. */
export function encodeTail(ids: readonly number[], ends: readonly number[], fingerprint: number): Buffer {
  const [firstId, lastId] = [ids[0] as number, ids.at(-1) as number];
  const index = lastId - firstId < ids.length ? ends : ends.concat(ids.map((id) => id - firstId));
  const tail = Buffer.alloc(4 * index.length + BLOB_FOOTER_BYTES);
  for (let i = 0; i < index.length; i++) tail.writeUInt32LE(index[i] as number, 4 * i);
  const footer = tail.subarray(-BLOB_FOOTER_BYTES);
  writeUInt64LE(footer, 0, firstId);
  writeUInt64LE(footer, 8, lastId);
  footer.writeUInt32LE(ids.length, 16);
  footer.writeUInt32LE(ends.at(-1) as number, 20);
  footer.writeUInt32LE(fingerprint >>> 0, 24);
  footer.writeUInt32LE(BLOB_FORMAT, 28);
  footer.writeUInt32LE(tailChecksum(tail), CHECKSUM_AT);
  footer.set(MAGIC, CHECKSUM_AT + 4);
  return tail;
}

/** What the footer at the end of `tail` claims. Only `checkTail` confirms it. */
export function decodeBlobFooter(tail: Buffer): Omit<BlobMeta, 'number' | 'sizeBytes'> {
  const footer = tail.subarray(-BLOB_FOOTER_BYTES);
  return {
    firstId: readUInt64LE(footer, 0),
    lastId: readUInt64LE(footer, 8),
    values: footer.readUInt32LE(16),
    recordBytes: footer.readUInt32LE(20),
    checksum: footer.readUInt32LE(CHECKSUM_AT),
  };
}

/** Checks the index and the footer. Throws LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT. */
export function checkTail(tail: Buffer, expected: number, file: string): void {
  const footer = tail.subarray(-BLOB_FOOTER_BYTES);
  if (!footer.subarray(CHECKSUM_AT + 4).equals(MAGIC)) throw corruptFile(file, 'footer', 'has no blob magic');
  for (const found of [tailChecksum(tail), footer.readUInt32LE(CHECKSUM_AT)])
    if (found !== expected)
      throw corruptFile(file, 'footer', `has an index with checksum ${found}, expected ${expected}`);
  const format = footer.readUInt32LE(28);
  if (format === BLOB_FORMAT) return;
  throw new LsmError('LSM_INCOMPATIBLE_FORMAT', `${file} has blob format ${format}, expected ${BLOB_FORMAT}`, { file });
}

function tailChecksum(tail: Buffer): number {
  return crc32(tail.subarray(0, CHECKSUM_AT - BLOB_FOOTER_BYTES));
}

/** The one of these ascending, disjoint ranges that holds the id. */
export function rangeWith<Range extends IdRange>(ranges: readonly Range[], id: number): Range | undefined {
  let low = 0;
  for (let high = ranges.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as Range).lastId < id) low = middle + 1;
    else high = middle;
  }
  const range = ranges[low];
  return range !== undefined && range.firstId <= id ? range : undefined;
}

export function idsOverlap(a: IdRange, b: IdRange): boolean {
  return a.firstId <= b.lastId && b.firstId <= a.lastId;
}
