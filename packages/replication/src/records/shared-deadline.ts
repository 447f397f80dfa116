/**
 * The deadlines that siblings take from each other. Readers work them out, and merging leaves the values as they are.
 * So the result does not depend on the order of merges, or on which replica has seen a deadline pass.
 */
import { wallMsOf } from '../clocks/hybrid-clock.ts';
import { withDeadlineOfHeaders } from './collection-deadline.ts';
import { deadlineMsOf } from './deadline.ts';
import { lacksDeadline } from './lineage.ts';
import type { DottedRecord, DottedValue } from './record-types.ts';

/** Returns the record's values with the deadlines that they take from their siblings. */
export function withSharedDeadline(record: DottedRecord): readonly DottedValue[] {
  if (record.values.length < 2) return record.values;
  const values = withDeadlineOfHeaders(record);
  if (values.some(({ delta }) => delta) || !values.some(lacksDeadline)) return values;
  return values.map((value) => (lacksDeadline(value) ? withDeadlineOfSibling(value, values) : value));
}

/**
 * Gives a value of an open lineage the deadline of the last sibling of its type that was written before it. A deadline
 * that had passed by then does not count, because a single server would have made a new key of that write.
 */
function withDeadlineOfSibling(value: DottedValue, values: readonly DottedValue[]): DottedValue {
  const source = values
    .filter((each) => !each.tombstone && each.collection === undefined && each.isDocument === value.isDocument)
    .filter((each) => each.hybridTime <= value.hybridTime && !lacksDeadline(each))
    .toSorted((a, b) => a.hybridTime - b.hybridTime)
    .at(-1);
  const atMs = source && deadlineMsOf(source);
  if (atMs === undefined || atMs <= wallMsOf(value.hybridTime)) return value;
  // Once expiry has removed the sibling's bytes, this value has none either.
  return { ...value, deadlines: [{ atMs, dot: value.dot }], bytes: source?.bytes && value.bytes };
}
