/**
 * A record and its values. record.ts has the rules for writing and merging them.
 *
 * In a collection:
 *
 * - The key record's value is the collection header: the type byte, then as u32 the first word of the request's
 *   MurmurHash3. Its deadline is the key's.
 * - `removed` covers the dots of elements that were deleted with the whole collection. Deleting or overwriting the key
 *   adds the context that the writer had seen, and merging joins it. Without a live header, everything in the key's
 *   context is removed.
 * - An element's value (flag 16) wins against a concurrent tombstone.
 * - Deleting a collection of up to 256 elements also writes a tombstone for each element that was a counter, with what
 *   it has absorbed.
 * - A score is decimal text, `inf` or `-inf`, and may be a counter.
 * - A list position is a u48 and 8 unique bytes. Further such pairs are appended to insert between neighbours.
 *   Positions sort bytewise.
 */
import type { Dot } from '../clocks/dot.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type { VersionVector } from '../clocks/version-vector.ts';

/** The types of records; on disk. */
export const RECORD_TYPE_STRING = 0;

/**
 * When a value expires, milliseconds since 1970. The dot is the value's when set with it, else of a write of
 * its own.
 */
export interface Deadline {
  readonly atMs: number;
  readonly dot: Dot;
}

/** Build it with the properties in this order. Code that sees values of only one shape is much faster in V8. */
export interface DottedValue {
  readonly dot: Dot;
  readonly hybridTime: HybridTime;
  readonly tombstone: boolean;
  /** What one actor has added to a counter, in the form of crdt/delta.ts; else a register's value. Never a tombstone. */
  readonly delta: boolean;
  /**
   * The value's role in a collection. `mark`: a byte that names the type, in the record of the key itself. `part`: a
   * field, a member or an element, in a record of its own. A delete never hides such a value that it has not seen.
   */
  readonly collection?: 'mark' | 'part' | undefined;
  /** The value is a JSON document. It merges like a string, but the operations on strings reject it. */
  readonly isDocument?: true;
  /** CRC-32 of the value's bytes, also after they were stripped; 0 for a tombstone. */
  readonly checksum: number;
  /** The length of the value's bytes, even after they were stripped. 0 for a tombstone. */
  readonly lengthBytes: number;
  /** Concurrent deadlines, ascending by dot; the longest counts. Empty: none was ever set. */
  readonly deadlines: readonly Deadline[];
  /** Set by later versions (docs/internals/formats.md "Records"); carried unchanged. */
  readonly extensions: Uint8Array | undefined;
  /** Undefined: a tombstone, or stripped after expiry. May be a view of what the record was decoded from. */
  readonly bytes: Uint8Array | undefined;
}

/** A value that a reader is given. */
export type LiveValue = DottedValue & { readonly bytes: Uint8Array };

export interface DottedRecord {
  readonly type: typeof RECORD_TYPE_STRING;
  readonly context: VersionVector;
  readonly values: readonly DottedValue[];
  /**
   * For a key that is or was a collection: elements written under these dots are gone, even if a node still holds them.
   */
  readonly removed?: VersionVector | undefined;
  /** The recent writes with a client's request id, ascending by time and dot. Never empty. See request-runs.ts. */
  readonly runs?: readonly RequestRun[];
}

/** One run of a put or delete that has a client's request id. */
export interface RequestRun {
  /** Has one character for each byte. */
  readonly id: string;
  /** The dot and the hybrid time of the value that the run has written. */
  readonly dot: Dot;
  readonly time: HybridTime;
}
