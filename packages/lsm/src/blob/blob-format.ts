/**
 * Blob files hold large values, so that compactions move only keys (docs/internals/formats.md "Blob files").
 *
 *   file        record* | index page* | summary | footer
 *   record      stored bytes | codec u8 | checksum u32
 *   index page  for up to 128 records: id u32, offset u32
 *   summary     for each page: its first id u32, its checksum u32
 *   reference   id varint | size of the record varint | offset varint | codec u8 | checksum u32 | the value's head, if any
 *
 * Values are numbered as they are written, and the files of a version hold disjoint ranges of these ids. So garbage collection can
 * move values to another file without changing any table. The offset in a reference holds until then, and saves the index.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import { readUInt64LE, readVarint, varintLength, writeUInt64LE, writeVarint } from '../encoding/encoding.ts';
import { corruptFile, LsmError } from '../errors.ts';

export const RECORD_TRAILER_BYTES = 5;
export const BLOB_FOOTER_BYTES = 44;
export const INDEX_ENTRY_BYTES = 8;
export const INDEX_PAGE_BYTES: number = 128 * INDEX_ENTRY_BYTES;
/** The index holds ids as u32, counted from the file's first. */
export const ID_SPAN_MAX: number = 2 ** 32 - 1;
const BLOB_FORMAT = 1;
export const BLOB_MAGIC: Buffer = Buffer.from('kvdblobs', 'latin1');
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
  /** True if garbage collection has written it. */
  readonly isRewritten: boolean;
  /** The checksum in the footer. */
  readonly checksum: number;
  /** The error message, if the file is known to be corrupt. */
  readonly corruption?: string | undefined;
}

export interface BlobReference {
  readonly id: number;
  readonly recordBytes: number;
  readonly offset: number;
  readonly codec: number;
  readonly checksum: number;
}

/** The property `kvd.references`, in the table and in the MANIFEST. */
export interface TableReferences extends IdRange {
  /** The size of the values' records. */
  readonly recordBytes: number;
  /** The handle of the reference block. */
  readonly offset: number;
  readonly length: number;
}

export function encodeReference(reference: BlobReference, head?: Buffer): Buffer {
  const { id, recordBytes, offset, codec, checksum } = reference;
  const bytes = Buffer.allocUnsafe(referenceBytesOf(reference));
  const at = writeVarint(bytes, writeVarint(bytes, writeVarint(bytes, 0, id), recordBytes), offset);
  bytes[at] = codec;
  bytes.writeUInt32LE(checksum, at + 1);
  return head === undefined ? bytes : Buffer.concat([bytes, head]);
}

/** The length of the encoded reference without its head. */
export function referenceBytesOf({ id, recordBytes, offset }: BlobReference): number {
  return varintLength(id) + varintLength(recordBytes) + varintLength(offset) + RECORD_TRAILER_BYTES;
}

export function decodeReference(bytes: Buffer, at = 0): BlobReference {
  const cursor = { at };
  const id = readVarint(bytes, cursor);
  const recordBytes = readVarint(bytes, cursor);
  const offset = readVarint(bytes, cursor);
  return { id, recordBytes, offset, codec: bytes[cursor.at] as number, checksum: bytes.readUInt32LE(cursor.at + 1) };
}

/** It depends on the id, so a misplaced record fails. */
export function recordChecksum(id: number, codec: number, stored: Buffer): number {
  return crc32(stored, (id ^ (codec << 24)) >>> 0);
}

export function summaryOffsetOf({ recordBytes, values }: Pick<BlobMeta, 'recordBytes' | 'values'>): number {
  return recordBytes + values * INDEX_ENTRY_BYTES;
}

/** The offset of the last entry of an index or a summary whose id is not above this one. */
export function entryWith(entries: Buffer, relativeId: number): number {
  let low = 0;
  for (let high = entries.length / INDEX_ENTRY_BYTES - 1; low < high;) {
    const middle = (low + high + 1) >>> 1;
    if (entries.readUInt32LE(middle * INDEX_ENTRY_BYTES) <= relativeId) low = middle;
    else high = middle - 1;
  }
  return low * INDEX_ENTRY_BYTES;
}

/** All that follows the records. */
export function encodeTail(
  ids: readonly number[],
  offsets: readonly number[],
  { recordBytes, isRewritten }: Pick<BlobMeta, 'recordBytes' | 'isRewritten'>,
): Buffer {
  const [firstId, lastId] = [ids[0] as number, ids.at(-1) as number];
  const indexBytes = ids.length * INDEX_ENTRY_BYTES;
  const pages = Math.ceil(indexBytes / INDEX_PAGE_BYTES);
  const tail = Buffer.alloc(indexBytes + pages * INDEX_ENTRY_BYTES + BLOB_FOOTER_BYTES);
  let at = 0;
  const add = (first: number, second: number): void =>
    void (at = tail.writeUInt32LE(second, tail.writeUInt32LE(first, at)));
  for (let i = 0; i < ids.length; i++) add((ids[i] as number) - firstId, offsets[i] as number);
  for (let page = 0; page < indexBytes; page += INDEX_PAGE_BYTES)
    add(tail.readUInt32LE(page), crc32(tail.subarray(page, Math.min(indexBytes, page + INDEX_PAGE_BYTES))));
  const footer = tail.subarray(-BLOB_FOOTER_BYTES);
  writeUInt64LE(footer, 0, firstId);
  writeUInt64LE(footer, 8, lastId);
  footer.writeUInt32LE(ids.length, 16);
  footer.writeUInt32LE(recordBytes, 20);
  footer.writeUInt32LE(Number(isRewritten), 24);
  footer.writeUInt32LE(BLOB_FORMAT, 28);
  footer.writeUInt32LE(tailChecksum(tail.subarray(indexBytes)), CHECKSUM_AT);
  footer.set(BLOB_MAGIC, CHECKSUM_AT + 4);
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
    isRewritten: footer.readUInt32LE(24) !== 0,
    checksum: footer.readUInt32LE(CHECKSUM_AT),
  };
}

/** Checks the summary and the footer. Throws LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT. */
export function checkTail(tail: Buffer, expected: number, file: string): void {
  const footer = tail.subarray(-BLOB_FOOTER_BYTES);
  if (!footer.subarray(CHECKSUM_AT + 4).equals(BLOB_MAGIC)) throw corruptFile(file, 'footer', 'has no blob magic');
  for (const found of [tailChecksum(tail), footer.readUInt32LE(CHECKSUM_AT)])
    if (found !== expected)
      throw corruptFile(file, 'footer', `has a footer with checksum ${found}, expected ${expected}`);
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
  for (let high = ranges.length; low < high;) {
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
