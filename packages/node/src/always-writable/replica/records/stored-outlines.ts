/** Reads and stores the outlines of records (replication records/outline.ts) without touching their large values. */
import type { Buffer } from 'node:buffer';
import type { Cursor, Engine, WriteBatch } from '@kvd/lsm';
import { readHead, type ReadMode, ValueHead } from '@kvd/lsm/internal';
import { decodeTrustedRecord, type DottedRecord, encodeRecord, type HashedRecord } from '@kvd/replication';
import { outlineIn, withValuesOf, decodeOutline, isOmitted } from '@kvd/replication/internal';
import { badState } from '../../../errors.ts';

/** A flush leaves one patch. If a key gets this many before that, it is written whole, because reads pass them all. */
const PATCHES_MAX = 64;

type Reader = Pick<Engine, 'getSync'>;

/** The outline of the record under the storage key, or the whole record if it has none. */
export function storedOutline(engine: Reader, key: Uint8Array, mode?: ReadMode): Buffer | undefined {
  const found = readHead(engine, key, mode);
  return found instanceof ValueHead ? (outlineIn(found.bytes) ?? engine.getSync(key, mode)) : found;
}

/** Like `storedOutline`, for the record at the cursor. It is valid until the cursor moves. */
export function outlineAt(cursor: Cursor): Buffer {
  return (cursor.isValueLoaded ? undefined : outlineIn(cursor.valueHead)) ?? cursor.valueView;
}

/** Stores an outline, whose value the stored record must have. */
export function putOutline(engine: Reader, batch: WriteBatch, key: Buffer, outline: DottedRecord): void {
  const head = readHead(engine, key);
  const before = head instanceof ValueHead && head.patches < PATCHES_MAX ? outlineIn(head.bytes) : undefined;
  if (before === undefined || withValuesOf(decodeOutline(before), outline) === undefined)
    batch.put(key, encodeRecord(withStoredValues(engine.getSync(key), outline)));
  else batch.merge(key, (head as ValueHead).patch(before.length, encodeRecord(outline)));
}

/** Throws NODE_BAD_STATE unless the stored record has the omitted values. */
export function withStoredValues(stored: Buffer | undefined, record: DottedRecord): DottedRecord {
  const whole = withValuesOf(stored && decodeTrustedRecord(stored), record);
  if (whole === undefined) throw badState('the value of the key is no longer stored at this node; try again');
  return whole;
}

/** The length of the encoded record, with a value that its outline leaves out. */
export function wholeLength({ length }: Uint8Array, { record }: HashedRecord): number {
  const first = record.values[0];
  return first !== undefined && isOmitted(first) ? length + first.lengthBytes : length;
}
