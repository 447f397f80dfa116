/**
 * The live elements that a transaction has looked at, sorted by name or by score while it changes them. The other
 * elements are stored in the same order (stored-elements.ts), and a scan merges the two.
 */
import { Buffer } from 'node:buffer';
import type { DottedRecord, LiveValue, VersionVector } from '@kvd/replication';
import type { Element, Range } from '@kvd/redis';
import type { ScoredMember } from '../../../key-formats/score-order.ts';
import { placeIn, type PositionIndex } from '../collections/position-index.ts';
import { isOmitted } from '@kvd/replication/internal';

/** With more changes than this, all elements are sorted again. */
const ONE_BY_ONE_MAX = 64;

export interface Touched {
  readonly address: Buffer;
  /** The stored bytes or their outline, and what they decode to. */
  readonly held: Buffer | undefined;
  readonly decoded: DottedRecord | undefined;
  /** What still counts of the stored record. */
  before: DottedRecord | undefined;
  record: DottedRecord | undefined;
  isWritten: boolean;
  /** The bytes of the values that this transaction has written here last. */
  writtenBytes: number;
  /** The number of elements of its key that were looked at before it. */
  readonly index: number;
}

/** A field, a member, or an element of a list or stream. */
export type StoredElement = Element & Pick<LiveValue, 'deadlines'>;
export type Sorted = StoredElement | ScoredMember;

/** Stands for a large value that a scan has not read. Its identity tells it from an empty value. */
export const OMITTED: Uint8Array = Buffer.alloc(0);

export function bytesOrOmitted(value: LiveValue): Uint8Array {
  return isOmitted(value) ? OMITTED : value.bytes;
}

export function sortKeyOf(item: Sorted): Buffer {
  return 'order' in item ? item.order : item.name;
}

/** Undefined if the element with this record is not in the collection. */
type ItemOf = (element: Touched, record: DottedRecord | undefined) => Sorted | undefined;

export class TouchedOrder {
  /** The order is valid while the key's `removed` equals this. */
  readonly removed: VersionVector;
  /** The transaction has looked at all stored elements outside this range, so a scan need not pass them again. */
  readonly untouched: { from?: Buffer; until?: Buffer } = {};
  /** The position index of the collection with the transaction's changes, once `track` was called. */
  positions: PositionIndex | undefined;
  readonly #log: readonly Touched[];
  readonly #itemOf: ItemOf;
  readonly #items = new Map<Touched, Sorted | undefined>();
  #sorted: Sorted[] = [];
  #logEnd: number;

  constructor(key: { removed: VersionVector; log: readonly Touched[]; logStart: number }, itemOf: ItemOf) {
    this.removed = key.removed;
    this.#log = key.log;
    this.#itemOf = itemOf;
    this.#logEnd = key.logStart;
  }

  /** Applies the changes since the last call. */
  update(): void {
    const changed = this.#log.slice(this.#logEnd);
    this.#logEnd += changed.length;
    const isMuch = changed.length > ONE_BY_ONE_MAX;
    for (const element of changed) {
      const old = this.#items.get(element);
      const item = this.#itemOf(element, element.record);
      if (this.positions) this.#move(this.#items.has(element) ? old : this.#itemOf(element, element.before), item);
      this.#items.set(element, item);
      if (isMuch) continue;
      if (old !== undefined) this.#sorted.splice(this.#placeOf(sortKeyOf(old)), 1);
      if (item !== undefined) this.#sorted.splice(this.#placeOf(sortKeyOf(item)), 0, item);
    }
    if (!isMuch) return;
    this.#sorted = [...this.#items.values()].filter((item) => item !== undefined);
    this.#sorted.sort((left, right) => Buffer.compare(sortKeyOf(left), sortKeyOf(right)));
  }

  /** Sets `positions` to a copy of the stored elements' index, and keeps it up to date. */
  track(stored: PositionIndex): PositionIndex {
    this.positions = stored.copy();
    for (const [element, item] of this.#items) this.#move(this.#itemOf(element, element.before), item);
    return this.positions;
  }

  /** A copy of the items in the range, ascending. */
  within({ from, until }: Range): Sorted[] {
    return this.#sorted.slice(from && this.#placeOf(from), until && this.#placeOf(until));
  }

  #placeOf(sortKey: Uint8Array): number {
    return placeIn(this.#sorted, sortKey, sortKeyOf);
  }

  #move(old: Sorted | undefined, item: Sorted | undefined): void {
    if (old !== undefined && item !== undefined && sortKeyOf(old).equals(sortKeyOf(item))) return;
    if (old !== undefined) this.positions?.changed(sortKeyOf(old), -1);
    if (item !== undefined) this.positions?.changed(sortKeyOf(item), 1);
  }
}
