/** What a transaction remembers about each record that it has read or written. */
import { Buffer } from 'node:buffer';
import type { DottedRecord, VersionVector } from '@kvd/replication';
import type { MemberRanks } from './member-ranks.ts';
import type { OrderKind } from './part-ledger.ts';
import type { PartOrder } from './part-order.ts';

/** No live part has a name before `first` or after `last`. */
interface Ends {
  first?: Buffer | undefined;
  last?: Buffer | undefined;
  /** The collection was deleted, and nothing has come since. */
  readonly isEmpty?: boolean;
}

/** A record that was looked at. */
export interface Touched {
  readonly address: Buffer;
  readonly held: Buffer | undefined;
  /** The record as it is stored here. */
  readonly before: DottedRecord | undefined;
  record: DottedRecord | undefined;
  /** For a part: the record of its key. */
  readonly key?: Touched | undefined;
  /** For a key: its parts, in the order in which they were looked at. */
  readonly parts: Touched[];
  /** For a key: a sorted copy of `parts`, as of the last time it was needed. */
  sorted: Touched[];
  /** For a key: the bounds of its parts' names. */
  ends: Ends;
  /** For a sorted set: the members that this transaction has looked at, by score. */
  ranks?: MemberRanks<Touched> | undefined;
  /** For a key that this transaction has changed: the current positions of its parts. Set on first use. */
  orders?: Map<OrderKind, PartOrder> | undefined;
  /** For a key: the number of parts in its collection. Set on first use. */
  size: number | undefined;
  /**
   * For a key: `size` started from a count that may include hidden parts that are not swept yet. They have expired, or
   * a lost coordinator added them.
   */
  countsHidden: boolean;
  /**
   * For a key: no part of its collection is known. If there really is none, the next part creates a new collection. If
   * there is one, living too long is the smaller harm.
   */
  isFoundEmpty?: boolean;
  /** The bytes of the values that this transaction has written here last. */
  writtenBytes?: number;
  /** For a key: its mark does not name the changed parts yet. */
  hasUnnamedParts?: boolean;
  /** For a key: the dots removed with its collection, cached for one state of the record. */
  removed?: { readonly of: DottedRecord; readonly vector: VersionVector };
}

/** Called when the part has changed, or is looked at for the first time. */
export function noteChange(key: Touched, part: Touched): void {
  key.ranks?.note(part);
  const { first, last, isEmpty } = key.ends;
  if (first === undefined && last === undefined && !isEmpty) return;
  const name = part.address.subarray(key.address.length + 1);
  if (isEmpty) key.ends = { first: name, last: name };
  if (first !== undefined && Buffer.compare(name, first) < 0) key.ends.first = name;
  if (last !== undefined && Buffer.compare(name, last) > 0) key.ends.last = name;
}

export const DELETE_HELD = { type: 'delete', supersedes: 'held', answer: 'presence' } as const;
