/**
 * Reads a block (block-builder.ts has the layout). Contains the search for point reads, which copies no keys, and the
 * two searches by restart point, which iterators also use.
 */
import { CacheNode } from '../cache/clock-cache.ts';
import { readVarint } from '../encoding/encoding.ts';
import { LsmError } from '../errors.ts';
import { KIND_BLOB_REFERENCE, KIND_MERGE, sequenceAt, TRAILER_BYTES } from '../encoding/internal-key.ts';
import { compareKeyRange, compareRanges, compareTrailers } from '../encoding/key-order.ts';
import type { Lookup } from '../reads/lookup.ts';

/**
 * The uncompressed bytes of a block, and the position of its restart points. The block is its own cache node, because
 * each extra object on the read path costs a CPU cache miss.
 */
export class Block extends CacheNode {
  readonly bytes: Buffer;
  /** Number of restart points, at least 1. */
  readonly restarts: number;
  /** The offset at which the entries end and the array of restart offsets begins. */
  readonly entriesEnd: number;
  /** For an index block: the number of searches so far, and key prefixes that speed up later ones (index-cursor.ts). */
  searches = 0;
  prefixes: { restartsBefore(key: Buffer): number } | undefined = undefined;
  /** A compact copy of the user keys of a cached data block, which speeds up searches (key-directory.ts). */
  directory: string | undefined = undefined;
  /** For the block cache: the table that holds the block, its offset there, and the next block of its bucket. */
  cachedIn: { evicted(block: Block): void } | undefined = undefined;
  offset = 0;
  nextInBucket: Block | undefined = undefined;

  /** Wraps the uncompressed bytes of a block. Throws LSM_CORRUPTION if the count of restart points is invalid. */
  constructor(bytes: Buffer) {
    super(0);
    this.bytes = bytes;
    this.restarts = bytes.length < 4 ? 0 : bytes.readUInt32LE(bytes.length - 4);
    this.entriesEnd = bytes.length - 4 - 4 * this.restarts;
    if (this.restarts === 0 || this.entriesEnd <= 0) throw corruptBlock(`has ${this.restarts} restart points`);
  }

  /** Offset of the entry at a restart point. */
  restartAt(ordinal: number): number {
    const at = this.entriesEnd + 4 * ordinal;
    const bytes = this.bytes;
    const high = (bytes[at + 3] as number) * 0x1000000;
    return high + (((bytes[at + 2] as number) << 16) | ((bytes[at + 1] as number) << 8) | (bytes[at] as number));
  }
}

export function corruptBlock(what: string): LsmError {
  return new LsmError('LSM_CORRUPTION', `block ${what}`, { kind: 'block' });
}

/** One entry's header, decoded in place. Reused, so that a walk allocates nothing. */
export class EntryHeader {
  /** The number of leading bytes that the user key shares with the previous entry's key. */
  shared = 0;
  /** The number of bytes of the user key that follow the shared prefix and are stored in this entry. */
  unshared = 0;
  /** The offset of the unshared bytes of the user key. The internal key's trailer follows these bytes. */
  keyAt = 0;
  valueAt = 0;
  /** End of the value, which is where the next entry begins. */
  end = 0;
  readonly #cursor = { at: 0 };

  /** Decodes the header of the entry at offset `at`. Throws LSM_CORRUPTION if the entry is not within the block. */
  decode(block: Block, at: number): void {
    const bytes = block.bytes;
    const shared = bytes[at] as number;
    const unshared = bytes[at + 1] as number;
    const valueLength = bytes[at + 2] as number;
    if ((shared | unshared | valueLength) < 0x80) this.#place(block, at + 3, shared, unshared, valueLength);
    else this.#decodeLong(block, at);
  }

  #decodeLong(block: Block, at: number): void {
    const cursor = this.#cursor;
    cursor.at = at;
    const shared = readVarint(block.bytes, cursor, block.entriesEnd);
    const unshared = readVarint(block.bytes, cursor, block.entriesEnd);
    const valueLength = readVarint(block.bytes, cursor, block.entriesEnd);
    this.#place(block, cursor.at, shared, unshared, valueLength);
  }

  #place(block: Block, keyAt: number, shared: number, unshared: number, valueLength: number): void {
    this.shared = shared;
    this.unshared = unshared;
    this.keyAt = keyAt;
    this.valueAt = keyAt + unshared + TRAILER_BYTES;
    this.end = this.valueAt + valueLength;
    if (this.end > block.entriesEnd)
      throw corruptBlock(`entry before ${keyAt} ends at ${this.end}, past the end of its block`);
  }
}

const header = new EntryHeader();

/** Compares the full key at a restart point with `key`. */
export function compareRestart(block: Block, ordinal: number, key: Buffer): number {
  header.decode(block, block.restartAt(ordinal));
  return compareKeyRange(block.bytes, header.keyAt, header.valueAt, key);
}

/**
 * Returns the number of restart points whose key is before `key`. That number is also the ordinal of the first restart
 * point at or after `key`.
 */
export function restartsBefore(block: Block, key: Buffer): number {
  let low = 0;
  let high = block.restarts;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareRestart(block, middle, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The last restart point at or before an entry's offset. */
export function restartOf(block: Block, entryAt: number): number {
  let low = 0;
  let high = block.restarts - 1;
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if (block.restartAt(middle) <= entryAt) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** A result of `findInBlock`: the sought key has no more entries, so later blocks need not be read. */
export const FIND_ENDED = 0;
/** A result of `findInBlock`: the lookup has its answer and needs no older entry. */
const FIND_DONE = 1;
/** A result of `findInBlock`: the block ended, and the next block may have entries of the sought key. */
export const FIND_CONTINUES = 2;
export type FindResult = 0 | 1 | 2;

/**
 * Passes the entries of the sought key to `lookup`, newest first. `seekKey` is the internal key that sorts before all
 * entries that the lookup may see, and `start` is its `searchStart`.
 *
 * The search rebuilds no keys. `matched` is the length of the common prefix of the sought user key and the previous
 * entry, which is smaller. An entry that shares more than `matched` bytes with the previous entry is also smaller. Any
 * other entry is compared from its first unshared byte.
 */
export function findInBlock(block: Block, start: number, seekKey: Buffer, lookup: Lookup): FindResult {
  const bytes = block.bytes;
  const soughtLength = seekKey.length - TRAILER_BYTES;
  let matched = soughtLength;
  let at = start;
  while (at < block.entriesEnd) {
    header.decode(block, at);
    at = header.end;
    if (header.shared > matched) continue;
    matched = matchedLength(bytes, seekKey, soughtLength);
    const length = header.shared + header.unshared;
    if (matched === soughtLength && matched === length) {
      const trailerAt = header.keyAt + header.unshared;
      if (compareTrailers(bytes, trailerAt, seekKey, soughtLength) >= 0) return giveEntries(block, seekKey, lookup);
    } else if (matched === soughtLength) {
      return FIND_ENDED;
    } else if (matched < length && isBehind(bytes, matched, seekKey)) {
      return FIND_ENDED;
    }
  }
  return FIND_CONTINUES;
}

/** Returns the length of the common prefix of the decoded and the sought user key. Compares from `header.shared` on. */
function matchedLength(bytes: Buffer, seekKey: Buffer, soughtLength: number): number {
  const limit = Math.min(soughtLength, header.shared + header.unshared);
  const shift = header.keyAt - header.shared;
  let matched = header.shared;
  while (matched < limit && bytes[shift + matched] === seekKey[matched]) matched++;
  return matched;
}

function isBehind(bytes: Buffer, matched: number, seekKey: Buffer): boolean {
  return (bytes[header.keyAt - header.shared + matched] as number) > (seekKey[matched] as number);
}

/**
 * Passes the entries of the sought user key to `lookup`, starting with the entry in `header`, which must have that key.
 * Stops when the lookup needs no more entries, or at the end of the key's entries or of the block.
 */
function giveEntries(block: Block, seekKey: Buffer, lookup: Lookup): FindResult {
  for (;;) {
    const kind = block.bytes[header.valueAt - 1] as number;
    if (kind > KIND_MERGE && kind !== KIND_BLOB_REFERENCE)
      throw new LsmError('LSM_INCOMPATIBLE_FORMAT', `entry kind ${kind} is not known`);
    const end = header.end;
    const sequence = sequenceAt(block.bytes, header.valueAt);
    if (lookup.add(kind, sequence, block.bytes, header.valueAt, end - header.valueAt)) return FIND_DONE;
    if (end >= block.entriesEnd) return FIND_CONTINUES;
    header.decode(block, end);
    if (!isSought(block.bytes, seekKey)) return FIND_ENDED;
  }
}

/**
 * Returns whether the decoded entry has the sought user key, given that the previous entry had it. This is the case if
 * the entry adds no bytes to the key, or repeats the key at a restart point.
 */
function isSought(bytes: Buffer, seekKey: Buffer): boolean {
  const soughtLength = seekKey.length - TRAILER_BYTES;
  if (header.shared + header.unshared !== soughtLength) return false;
  const { keyAt, unshared, shared } = header;
  return compareRanges(bytes, keyAt, keyAt + unshared, seekKey, shared, soughtLength) === 0;
}
