/**
 * The summary of one collection, and its encoding in the family `parts`, under the address of the key:
 *
 *   live + 1 u32 (0: to be counted) | stored u32 | flags u8 | length of seen u32 | seen | removed
 *   | with stream elements: entries + 1 u32 (0: to be counted)
 *
 * A key of the score index holds the score as a big-endian double with the sign bit flipped, or all bits if negative.
 * Its value is the score's dot: the actor, then the counter in decimal.
 */
import { Buffer } from 'node:buffer';
import { KEY_TYPES, type Reruns, VersionVector } from '@kvd/replication';
import { ALL_TYPES } from './element-types.ts';
import type { ExpiredFields } from './expired-fields.ts';
import { writeUint32 } from '@kvd/replication/internal';

/** Skipping more deleted records or index entries than this is costly. */
export const SKIPPED_MAX = 64;
export const STREAM = KEY_TYPES.indexOf('stream');
/** On disk: the first byte in the names of a stream's counters and writers. */
export const STREAM_COUNTERS = 1;
const HEAD_BYTES = 13;
const MAY_EXPIRE = 1;
const MAY_COUNT = 2;
const IS_VOLATILE = 64;
const HAS_STREAM = 128;
const ENTRIES_BYTES = 4;
const STREAM_BIT = 1 << STREAM;
/** The mask of the other types is stored in the flags, shifted left by this many bits. */
const TYPES_SHIFT = 1;

export interface Summary {
  /** Live elements of all types; undefined: they are to be counted. Readers ask `liveOf`. */
  live: number | undefined;
  /** A mask that includes the type of every live element (element-types.ts). */
  types: number;
  /** If there are several types: the live elements of the one that was last asked for. Not stored. */
  ofType?: { readonly code: number; live: number } | undefined;
  /** The live entries of a stream; undefined: they are to be counted. Readers ask `entriesOf`. */
  entries: number | undefined;
  /** See stream-gaps.ts. Ascending and disjoint. Not stored. */
  gaps?: readonly Gap[] | undefined;
  /** The actors of a stream's live writer elements. Not stored. */
  writers?: readonly string[] | undefined;
  /** Changes with every write that may affect `gaps`. Not stored. */
  writes?: number;
  /** The number of element records, including deleted elements. */
  stored: number;
  /** Dots under which their values were written. */
  seen: VersionVector;
  /** Elements written under these dots are removed. */
  removed: VersionVector;
  /** Some element has had a deadline. An expired element is counted until expiry processes it. */
  mayExpire: boolean;
  /** Those that `live` counts for that reason. Readers ask `expiredIn`. Not stored. */
  expired?: ExpiredFields | undefined;
  /** An element has been a counter. */
  mayCount: boolean;
  /** The scores of a sorted set have changed more often than it has members: see order-cache.ts. */
  isVolatile: boolean;
  /** Entries deleted from the score index since the summary was loaded. Not stored. */
  scoreChanges?: number;
  /** Writes that two coordinators may have run. Not stored. */
  reruns: Reruns;
  /** Elements written by first runs may still be stored and counted. Not stored. */
  mayHaveFirstRuns?: boolean;
  /** The live elements of a list have names in [from, until). Not stored. */
  from?: Buffer | undefined;
  until?: Buffer | undefined;
  /** Not stored. */
  upcoming?: Upcoming | undefined;
  /** Not stored. */
  names?: LiveNames | undefined;
  /**
   * The value of `stored` when there were too many names to keep. That can happen with few live elements, because expired
   * counters do not count as live. Not stored.
   */
  tooManyOf?: number;
  /** Records that were deleted from the engine. A scan passes its tombstones until they are compacted. Not stored. */
  dropped?: number;
  /** The form of the current entry in element-cache.ts. Not stored. */
  cached?: 'values' | 'records' | undefined;
  /** The value of `live` when the elements had too many bytes for that cache. Not stored. */
  tooLargeAt?: number | undefined;
  /** Whether a command has gone through the elements since the summary was loaded. Not stored. */
  wasScanned?: boolean;
}

/**
 * The names of the elements that may be live. Kept when nearly all records of a collection are tombstones, which stay for
 * ten minutes or more, so that readers can skip them. An extra name is harmless, because readers check each record. A
 * missing name would hide its element.
 */
export interface LiveNames {
  /** Each name is prefixed with the number of its type; one character per byte. */
  readonly sorted: string[];
  /** Records after this one are not scanned yet; undefined when all are. */
  lookedUpTo: Buffer | undefined;
}

/** The names in [from, until), one character per byte. */
export interface Gap {
  readonly from: string;
  readonly until: string;
  /** About how many records a scan would have to pass. */
  readonly records: number;
}

/** The elements that the next pops from one end of a list will take, so that each pop needs no scan. */
export interface Upcoming {
  readonly isRight: boolean;
  /** One character per byte; the outermost is the last. No other live element lies at `innermost` or beyond it. */
  readonly names: string[];
  readonly innermost: string;
  /** How many there were at first. */
  readonly count: number;
}

export function encodeSummary(known: Summary): Buffer {
  const { live, entries, types, stored, mayExpire, mayCount, isVolatile, seen, removed } = known;
  const hasStream = (types & STREAM_BIT) !== 0;
  const seenBytes = seen.encodedLength;
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + seenBytes + removed.encodedLength + (hasStream ? ENTRIES_BYTES : 0));
  writeUint32(bytes, 0, live === undefined ? 0 : live + 1);
  writeUint32(bytes, 4, stored);
  const flags = (mayExpire ? MAY_EXPIRE : 0) | (mayCount ? MAY_COUNT : 0) | (isVolatile ? IS_VOLATILE : 0);
  bytes[8] = flags | ((types & ~STREAM_BIT) << TYPES_SHIFT) | (hasStream ? HAS_STREAM : 0);
  if (hasStream) writeUint32(bytes, bytes.length - ENTRIES_BYTES, entries === undefined ? 0 : entries + 1);
  writeUint32(bytes, 9, seenBytes);
  removed.writeTo(bytes, seen.writeTo(bytes, HEAD_BYTES));
  return bytes;
}

export function decodeSummary(bytes: Buffer): Omit<Summary, 'reruns'> {
  const live = bytes.readUInt32BE(0);
  const flags = bytes.readUInt8(8);
  const removedAt = HEAD_BYTES + bytes.readUInt32BE(9);
  const hasStream = (flags & HAS_STREAM) !== 0;
  const end = bytes.length - (hasStream ? ENTRIES_BYTES : 0);
  const entries = hasStream ? bytes.readUInt32BE(end) : 1;
  return {
    live: live === 0 ? undefined : live - 1,
    entries: entries === 0 ? undefined : entries - 1,
    // Earlier releases did not store the types.
    types: ((flags >> TYPES_SHIFT) & ALL_TYPES & ~STREAM_BIT) | (hasStream ? STREAM_BIT : 0) || ALL_TYPES,
    stored: bytes.readUInt32BE(4),
    mayExpire: (flags & MAY_EXPIRE) !== 0,
    mayCount: (flags & MAY_COUNT) !== 0,
    isVolatile: (flags & IS_VOLATILE) !== 0,
    seen: VersionVector.decode(bytes.subarray(HEAD_BYTES, removedAt)),
    removed: VersionVector.decode(bytes.subarray(removedAt, end)),
  };
}
