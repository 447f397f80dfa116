/**
 * Constants and fixed structures of tables: what writer and reader share. docs/internals/formats.md "Tables".
 *
 *   data block* | filter block? | range-delete block? | reference block? | properties block | index partition* | top index? | footer
 *
 * Each block is followed by a trailer, and nothing lies between them.
 *
 * The index has one entry per data block. Its key is at or after the block's last key and before the next block's
 * first; a shortened key has the trailer `1fffffffffffff04`. Its value is the handle, as two varints. An optional byte
 * 1 follows if the block holds a single large entry. The key is then that entry's own, so that a seek can skip the
 * block. Older readers ignore this byte.
 *
 * Later formats keep the footer's size and the positions of its format, CRC and magic. Corruption has these results:
 *
 *   a missing file; a size or salt that differs from the MANIFEST; a bad footer
 *       opening the table fails: kind `missing`, `size`, `salt` or `footer`
 *   a bad top-level index, range-delete block or properties block
 *       opening the table fails: kind `block` or `properties`
 *   a bad filter
 *       the table is read without it
 *   a bad reference block
 *       no blob value in its range of ids is collected until the table is rewritten
 *   a bad data block or index partition
 *       reads that need it fail with kind `block`; a compaction keeps its inputs
 *   an unknown format, incompatible feature, codec or entry kind
 *       `LSM_INCOMPATIBLE_FORMAT`
 *   a failed or short read
 *       `LSM_IO`
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import type { TableSalt } from '../compaction/job.ts';
import { readUInt64LE, writeUInt64LE } from '../encoding/encoding.ts';
import { LsmError } from '../errors.ts';

const TABLE_FORMAT = 1;
export const FOOTER_BYTES = 80;
/** The size of the trailer after each block: codec u8 | crc32 u32. */
export const BLOCK_TRAILER_BYTES = 5;
/** The number of entries between restart points. In an index block, every entry is a restart point. */
export const DATA_RESTART_INTERVAL = 16;
export const INDEX_RESTART_INTERVAL = 1;
/** An index larger than this size is split into partitions, with a top-level index that points to them. */
export const INDEX_BLOCK_BYTES = 32 * 1024;
/**
 * Tables in `level` and deeper use index partitions of `blockBytes`. Their indexes may not fit into the cache, so a
 * partition must be cheap to read.
 */
const DEEP_INDEX = { level: 3, blockBytes: 4 * 1024 };

export function indexBlockBytesOf(level: number): number {
  return level < DEEP_INDEX.level ? INDEX_BLOCK_BYTES : DEEP_INDEX.blockBytes;
}

export const TABLE_MAGIC: Buffer = Buffer.from('kvdtable', 'latin1');
/** Incompatible feature bit: the table holds range deletes, and perhaps nothing else. */
const FEATURE_RANGE_DELETES = 1;
/** Incompatible feature bit: the table refers to values in blob files. */
const FEATURE_REFERENCES = 2;
const INCOMPATIBLE_FEATURES_KNOWN = FEATURE_RANGE_DELETES | FEATURE_REFERENCES;
const INCOMPATIBLE_AT = 52;
const CHECKSUM_AT = 68;
const MAGIC_AT = 72;

/** Where a block is; `length` is without its trailer. */
export interface BlockHandle {
  readonly offset: number;
  readonly length: number;
  /** Set in an index if the block holds a single large entry. The index key is then the key of that entry. */
  readonly isLone?: boolean;
}

export interface Footer {
  readonly salt: TableSalt;
  /** The position of the index block. Its length is 0 if the table has only range deletes and no entries. */
  readonly index: BlockHandle;
  /** The position of the filter block. Its length is 0 if the table has no filter. */
  readonly filter: BlockHandle;
  readonly properties: BlockHandle;
  /** 1: `index` points at data blocks. 2: it points at index partitions. */
  readonly indexLevels: 1 | 2;
  readonly hasRangeDeletes: boolean;
}

export function encodeFooter(footer: Footer, hasReferences = false): Buffer {
  const bytes = Buffer.alloc(FOOTER_BYTES);
  bytes.writeUInt32LE(footer.salt[0], 0);
  bytes.writeUInt32LE(footer.salt[1], 4);
  writeHandle(bytes, 8, footer.index);
  writeHandle(bytes, 20, footer.filter);
  writeHandle(bytes, 32, footer.properties);
  bytes[44] = footer.indexLevels;
  const features = (footer.hasRangeDeletes ? FEATURE_RANGE_DELETES : 0) | (hasReferences ? FEATURE_REFERENCES : 0);
  bytes.writeUInt32LE(features, INCOMPATIBLE_AT);
  bytes.writeUInt32LE(TABLE_FORMAT, 64);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, CHECKSUM_AT)), CHECKSUM_AT);
  bytes.set(TABLE_MAGIC, MAGIC_AT);
  return bytes;
}

/**
 * Decodes and checks a table's footer. Throws LSM_CORRUPTION, or LSM_INCOMPATIBLE_FORMAT for a table in a newer format.
 * `file` is used only in error messages.
 */
export function decodeFooter(bytes: Buffer, file: string): Footer {
  if (!bytes.subarray(MAGIC_AT).equals(TABLE_MAGIC)) throw corruptFooter(file, 'has no table magic');
  const expected = bytes.readUInt32LE(CHECKSUM_AT);
  const found = crc32(bytes.subarray(0, CHECKSUM_AT));
  if (found !== expected) throw corruptFooter(file, `has checksum ${found}, expected ${expected}`);
  checkCompatible(bytes, file);
  const indexLevels = bytes[44];
  if (indexLevels !== 1 && indexLevels !== 2) throw corruptFooter(file, `says ${indexLevels} index levels`);
  return {
    salt: [bytes.readUInt32LE(0), bytes.readUInt32LE(4)],
    index: readHandle(bytes, 8),
    filter: readHandle(bytes, 20),
    properties: readHandle(bytes, 32),
    indexLevels,
    hasRangeDeletes: (bytes.readUInt32LE(INCOMPATIBLE_AT) & FEATURE_RANGE_DELETES) !== 0,
  };
}

function checkCompatible(bytes: Buffer, file: string): void {
  const format = bytes.readUInt32LE(64);
  if (format !== TABLE_FORMAT) {
    throw new LsmError('LSM_INCOMPATIBLE_FORMAT', `${file} has table format ${format}, expected ${TABLE_FORMAT}`, {
      file,
    });
  }
  const unknown = (bytes.readUInt32LE(INCOMPATIBLE_AT) & ~INCOMPATIBLE_FEATURES_KNOWN) >>> 0;
  if (unknown !== 0) {
    throw new LsmError('LSM_INCOMPATIBLE_FORMAT', `${file} needs unknown table features 0x${unknown.toString(16)}`, {
      file,
    });
  }
}

function corruptFooter(file: string, what: string): LsmError {
  return new LsmError('LSM_CORRUPTION', `footer of ${file} ${what}`, { file, kind: 'footer' });
}

function writeHandle(bytes: Buffer, at: number, handle: BlockHandle): void {
  writeUInt64LE(bytes, at, handle.offset);
  bytes.writeUInt32LE(handle.length, at + 8);
}

function readHandle(bytes: Buffer, at: number): BlockHandle {
  return { offset: readUInt64LE(bytes, at), length: bytes.readUInt32LE(at + 8) };
}

const offsetBytes = Buffer.alloc(8);

/** Returns the CRC of a table's salt. It is computed once per table, and goes into every block checksum. */
export function saltChecksum(salt: TableSalt): number {
  const bytes = Buffer.alloc(8);
  bytes.writeUInt32LE(salt[0], 0);
  bytes.writeUInt32LE(salt[1], 4);
  return crc32(bytes);
}

/**
 * Returns the checksum of a stored block and its codec byte. It also covers the salt and the offset, so that a
 * misplaced block fails the check.
 */
export function blockChecksum(saltCrc: number, offset: number, storedWithCodec: Buffer): number {
  writeUInt64LE(offsetBytes, 0, offset);
  return crc32(storedWithCodec, crc32(offsetBytes, saltCrc));
}
