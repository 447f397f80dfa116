/** Decides what readers see of a collection, from the records of its key and its elements. */
import {
  type DottedRecord,
  type DottedValue,
  type LiveValue,
  referToAdditions,
  shownUntilMs,
  stripExpired,
  VersionVector,
  visibleElement,
  winner,
} from '@kvd/replication';
import { withSharedDeadline } from '@kvd/replication/internal';

/** The state of a record that matters for counting. */
export interface ElementState {
  /** Undefined if there is no record, or it is not counted yet. */
  readonly record: DottedRecord | undefined;
  /** 1 if it has a value that has not expired, else 0. */
  readonly keys: number;
}

/** Whether the key with this record is, or was, a collection. */
export function isOfCollection({ values, removed }: DottedRecord): boolean {
  return removed !== undefined || values.some(({ collection }) => collection === 'mark');
}

/** Whether the key with this record has been a collection, and nothing has overwritten it. */
export function hasHeader(record: DottedRecord | undefined): boolean {
  return record?.values.some(({ collection }) => collection === 'mark') === true;
}

/** Whether an element's value is an addition to a counter, or a later write that refers to additions. */
export function isOfCounter({ delta, extensions }: DottedValue): boolean {
  return delta || (extensions !== undefined && referToAdditions(extensions));
}

/** The dots of the removed elements. If the key is no longer a collection, this is all that the key has seen. */
export function removedIn(header: DottedRecord): VersionVector {
  const { context, removed = VersionVector.EMPTY } = header;
  const values = header.values.length === 1 ? header.values : withSharedDeadline(header);
  const isThere = values.some(({ collection, bytes }) => collection === 'mark' && bytes !== undefined);
  return isThere ? removed : removed.join(context);
}

/** Like `removedIn`, for a reader at that time. An expired key no longer exists, whether or not expiry has processed it. */
export function removedAt(header: DottedRecord, nowMs: number): VersionVector {
  const removed = removedIn(stripExpired(header, nowMs));
  // Of two concurrent headers the later one decides, even if only the earlier one is still live.
  const hasEnded = header.values.length > 1 && winner(header, nowMs) === undefined;
  return hasEnded ? removed.join(header.context) : removed;
}

/** The value that readers see of an element at that time. */
export function elementValue(
  record: DottedRecord | undefined,
  removed: VersionVector,
  nowMs: number,
): LiveValue | undefined {
  const shown = record && visibleElement(record, removed);
  return shown && winner(shown, nowMs);
}

/** What readers see of the element, at least until expiry processes it. */
export function shownOf({ record, keys }: ElementState, removed: VersionVector): DottedRecord | undefined {
  const shown = record && visibleElement(record, removed);
  if (shown === record) return keys > 0 ? record : undefined;
  return shown !== undefined && shownUntilMs(shown) > 0 ? shown : undefined;
}

/** Whether a reader could ever see any of this record, whatever its clock says and whoever ran its write again. */
export function mayBeShown(record: DottedRecord | undefined, removed: VersionVector): boolean {
  const left = record && visibleElement(record, removed);
  return left?.values.some(({ bytes }) => bytes !== undefined) === true;
}
