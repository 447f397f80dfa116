/**
 * The outline of a key or element with one large value is its record without the value's bytes. It has the type, the
 * length, the deadline and all that a merge compares. Commands that need no value read, merge and send only the outline.
 *
 * An encoded outline ends where the value's bytes would begin. `decodeRecord` rejects that, so code that does not expect an
 * outline cannot mistake one for a record. In a decoded outline, the value has empty `bytes` and its true `lengthBytes`.
 */
import type { Buffer } from 'node:buffer';
import { compareDots } from '../clocks/dot.ts';
import { viewOf } from '../wire/encoding.ts';
import type { ReplicaItem, WriteOperation } from '../wire/messages.ts';
import { itemsOf } from './bundle.ts';
import { readOutline } from './record-codec.ts';
import type { DottedRecord, DottedValue, LiveValue } from './record-types.ts';

/** Why a replica refuses an outline: it lacks the value. The sender sends the whole record then. */
export const NO_VALUE = 'no-value';

/** A view of the outline that these first bytes of a record begin with. Undefined if the record has none. */
export function outlineIn(head: Uint8Array): Buffer | undefined {
  const found = readOutline(head);
  return found && viewOf(head, 0, found.length);
}

/** The length of the value that an outline leaves out; 0 for a whole record. */
function omittedBytes(record: Uint8Array): number {
  const found = readOutline(record);
  return found?.length === record.length ? found.valueBytes : 0;
}

export function isOutline(record: Uint8Array): boolean {
  return omittedBytes(record) > 0;
}

/** The sum of `omittedBytes` for a record or a bundle. */
export function omittedBytesIn(item: ReplicaItem): number {
  return itemsOf(item).reduce((sum, { record }) => sum + omittedBytes(record), 0);
}

export function isOmitted({ bytes, lengthBytes }: DottedValue): boolean {
  return lengthBytes > 0 && bytes?.length === 0;
}

/** The length of what GET returns. */
export function lengthOfValue(value: LiveValue | undefined): number {
  return value === undefined ? 0 : value.bytes.length || value.lengthBytes;
}

export function hasOmitted({ values }: DottedRecord): boolean {
  for (let i = 0; i < values.length; i++) if (isOmitted(values[i] as DottedValue)) return true;
  return false;
}

/** The record with the omitted bytes that `source` has. Undefined if `source` lacks one of those values. */
export function withValuesOf(source: DottedRecord | undefined, record: DottedRecord): DottedRecord | undefined {
  const values: DottedValue[] = [];
  for (const value of record.values) {
    const bytes = source?.values.find(({ dot }) => compareDots(dot, value.dot) === 0)?.bytes;
    if (isOmitted(value) && bytes === undefined) return undefined;
    values.push(isOmitted(value) ? { ...value, bytes } : value);
  }
  return { ...record, values };
}

/** Whether the operation gives the same result on an outline. */
export function needsNoValue(operation: WriteOperation): boolean {
  if (operation.type === 'sequence') return operation.operations.every(needsNoValue);
  if (operation.type === 'expire') return operation.answer === 'presence';
  return 'supersedes' in operation && operation.supersedes === 'held' && operation.answer === 'presence';
}
