/** What a transaction remembers about each record that it has read or written. */
import { Buffer } from 'node:buffer';
import type { DottedRecord, VersionVector } from '@kvd/replication';
import type { MemberRanks } from './member-ranks.ts';
import type { OrderKind } from './part-ledger.ts';
import type { PartOrder } from './part-order.ts';

/** No live element has a name before `first` or after `last`. */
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
  /** For an element: the record of its key. */
  readonly key?: Touched | undefined;
  /** For a key: its elements, in the order in which they were looked at. */
  readonly elements: Touched[];
  /** For a key: a sorted copy of `elements`, as of the last time it was needed. */
  sorted: Touched[];
  /** For a key: the bounds of its elements' names. */
  ends: Ends;
  /** For a sorted set: the members that this transaction has looked at, by score. */
  ranks?: MemberRanks<Touched> | undefined;
  /** For a key that this transaction has changed: the current positions of its elements. Set on first use. */
  orders?: Map<OrderKind, PartOrder> | undefined;
  /** For a key: the number of elements in its collection. Set on first use. */
  size: number | undefined;
  /**
   * For a key: `size` started from a count that may include hidden elements that are not swept yet. They have expired, or
   * a lost coordinator added them.
   */
  countsHidden: boolean;
  /**
   * For a key: no element of its collection is known. If there really is none, the next element creates a new collection. If
   * there is one, living too long is the smaller harm.
   */
  isFoundEmpty?: boolean;
  /** For a key: the record goes to the other owners even if it is unchanged. */
  mustReplicate?: boolean;
  /** For a key: the encoded context of a live value that other replicas hold. */
  seenLive?: Uint8Array;
  /** The bytes of the values that this transaction has written here last. */
  writtenBytes?: number;
  /** For a key: its header does not name the changed elements yet. */
  hasUnnamedElements?: boolean;
  /** For a key: the dots removed with its collection, cached for one state of the record. */
  removed?: { readonly of: DottedRecord; readonly vector: VersionVector };
}

/** Called when the element has changed, or is looked at for the first time. */
export function noteChange(key: Touched, element: Touched): void {
  key.ranks?.note(element);
  const { first, last, isEmpty } = key.ends;
  if (first === undefined && last === undefined && !isEmpty) return;
  const name = element.address.subarray(key.address.length + 1);
  if (isEmpty) key.ends = { first: name, last: name };
  if (first !== undefined && Buffer.compare(name, first) < 0) key.ends.first = name;
  if (last !== undefined && Buffer.compare(name, last) > 0) key.ends.last = name;
}

export const DELETE_HELD = { type: 'delete', supersedes: 'held', answer: 'presence' } as const;
