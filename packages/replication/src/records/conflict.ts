/**
 * A key has a conflict if KVD.GET shows several values, or a value that GET does not show. The second case is a write
 * behind a later delete or expiry. Collections of one type merge, and so do JSON documents. Siblings of several types
 * are a conflict too, although KVD.GET refuses them.
 */
import { parseDecimal } from '../crdt/decimal.ts';
import { asBuffer, equalBytes } from '../wire/encoding.ts';
import { FOREVER_MS } from './deadline.ts';
import { rankingTimeOf } from './joint-time.ts';
import type { DottedRecord, DottedValue, LiveValue } from './record-types.ts';
import { isString, siblings, typeOfValue, winner } from './record.ts';

/** Whether a reader finds a conflict in a key's record at `nowMs`. */
export function hasConflict(record: DottedRecord, nowMs: number): boolean {
  const shown = siblings(record, nowMs);
  const [first] = shown;
  if (first === undefined) return false;
  if (!shown.every(isString)) return haveSeveralTypes(shown);
  return shown.length > 1 || !equalBytes(first.bytes, winner(record, nowMs)?.bytes);
}

/** Whether concurrent writes have given a key different types. Readers see only the latest type. */
export function hasSeveralTypes(record: DottedRecord, nowMs: number): boolean {
  return record.values.length > 1 && haveSeveralTypes(siblings(record, nowMs));
}

function haveSeveralTypes(values: readonly LiveValue[]): boolean {
  return new Set(values.map(typeOfValue)).size > 1;
}

/**
 * Returns the time from which the record has no conflict, because siblings have expired. It is FOREVER_MS if only a
 * write can end the conflict, and 0 if the record has none at any time.
 */
export function conflictUntilMs(record: DottedRecord): number {
  // A counter has a delta for each coordinator. They conflict only with a register that is no number.
  const { values } = record;
  let registers = 0;
  for (const { delta } of values) if (!delta) registers++;
  if (registers === 0 || values.length === 1 || (registers === 1 && !values.some(isNoNumber))) return 0;
  const deadlines = new Set(record.values.flatMap(({ deadlines }) => deadlines.map(({ atMs }) => atMs)));
  const times = [0, ...deadlines].filter((atMs) => atMs < FOREVER_MS).sort((a, b) => a - b);
  const last = times.findLastIndex((atMs) => hasConflict(record, atMs));
  return last < 0 ? 0 : (times[last + 1] ?? FOREVER_MS);
}

function isNoNumber(value: DottedValue): boolean {
  if (value.delta || value.bytes === undefined) return false;
  return !isString(value) || typeof parseDecimal(asBuffer(value.bytes).toString('latin1')) !== 'bigint';
}

/**
 * Returns the values of a conflict in the order in which a copy must write them, so that GET finds the same value in
 * the copy. Returns undefined unless the key has a conflict of strings, and if GET finds nothing.
 */
export function valuesToCopy(record: DottedRecord, nowMs: number): readonly LiveValue[] | undefined {
  const shown = winner(record, nowMs);
  if (shown === undefined || !hasConflict(record, nowMs) || hasSeveralTypes(record, nowMs)) return undefined;
  const others = siblings(record, nowMs).toSorted((a, b) => rankingTimeOf(a) - rankingTimeOf(b));
  // A counter whose base lies behind a delete shows a total that is none of its siblings.
  const at = others.findLastIndex(({ bytes }) => equalBytes(bytes, shown.bytes));
  return [...others.filter((_, i) => i !== at), shown];
}
