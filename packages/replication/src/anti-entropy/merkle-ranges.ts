/**
 * The hash tree inside a large slot. It is not stored: both nodes compute the sums that a question needs from their
 * records. The asker chooses the ranges by its own records, so the tree is balanced whatever the keys are.
 *
 *   slot     ├── 4096 ──┼── 4096 ──┼── 4096 ──┼── 4096 ──┤ …    one question for every four ranges
 *                       ├ 1024 ┼ 1024 ┼ 1024 ┼ 1024 ┤           only the ranges that differ are split,
 *                              ├ 256 ┼ …   ├ 64 ┼ …             and the keys of the smallest are listed
 *
 * A write between the two nodes' reads makes a range differ too. The smaller ranges are read later and faster, so they
 * are usually equal again, and such a write costs one question.
 *
 * Equal sums mean equal records, as for leaves. The functions that read the store are generators: they yield the number
 * of records read, so that the caller can spread the work over turns of the event loop.
 */
import { Buffer } from 'node:buffer';
import type { ExchangeRangesMessage, Hash128 } from '../wire/messages.ts';
import type { ReplicaStore, SlotSpan } from '../replica-store.ts';
import { isOfSlot, listSpan } from './keys.ts';
import { addHashes, hashesEqual, ZERO_HASH } from './record-hash.ts';

/** The most ranges in one question, and the factor between two levels of the tree. */
export const FAN_OUT = 4;
/** A question may not make the answerer read more records than this for one range. */
export const RANGE_RECORDS_MAX = 65_536;
/** A shortened bound keeps the slot, the database and the generation, by which the store finds its place. */
const BOUND_BYTES_MIN = 9;

/** Work that reads the store in steps. It throws what the store throws. */
export type Reading<Result> = Generator<number, Result>;

export interface SummedRange extends SlotSpan {
  readonly sum: Hash128;
  readonly records: number;
}

interface Limits {
  /** The most records of a range. */
  readonly records: number;
  /** The most records that are read in one step. */
  readonly step: number;
}

/** Continues the work until it has read about `records`. Undefined if it is not finished. */
export function readSome<Result>(reading: Reading<Result>, records: number): Result | undefined {
  for (let read = 0; read < records;) {
    const { done, value } = reading.next();
    if (done === true) return value;
    read += Math.max(1, value);
  }
  return undefined;
}

/** Cuts up to FAN_OUT ranges off the start of the span. */
export function* splitSpan(store: ReplicaStore, span: SlotSpan, limits: Limits): Reading<readonly SummedRange[]> {
  const ranges: SummedRange[] = [];
  for (let { after } = span; ranges.length < FAN_OUT;) {
    const range = yield* firstRange(store, { ...span, after }, limits);
    ranges.push(range);
    if (reachesEnd(range, span)) break;
    after = range.until;
  }
  return ranges;
}

export function reachesEnd(range: SlotSpan, span: SlotSpan): boolean {
  return Buffer.compare(range.until, span.until) === 0;
}

/** The whole span, or its start if it has more records than the limit. */
function* firstRange(store: ReplicaStore, span: SlotSpan, limits: Limits): Reading<SummedRange> {
  let [sum, records, last] = [ZERO_HASH, 0, span.after];
  for (;;) {
    const wanted = Math.min(limits.step, limits.records - records);
    const { keys } = listSpan(store, { ...span, after: last }, wanted + 1);
    for (const { address, hash } of keys.slice(0, wanted)) {
      sum = addHashes(sum, hash);
      last = address;
      records++;
    }
    yield keys.length;
    const next = keys[wanted]?.address;
    if (next === undefined) return { ...span, sum, records };
    if (records === limits.records) return { ...span, until: boundBetween(last, next), sum, records };
  }
}

/** A short bound that is at least `last` and less than `next`. An address may have 128 KiB. */
function boundBetween(last: Uint8Array, next: Uint8Array): Uint8Array {
  const length = Math.max(BOUND_BYTES_MIN, sharedBytes(last, next) + 1);
  return length < Math.min(next.length, last.length) ? next.subarray(0, length) : last;
}

function sharedBytes(a: Uint8Array, b: Uint8Array): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}

/** The ranges as a message carries them: each bound without the bytes that it shares with the one before. */
export function packRanges(ranges: readonly SummedRange[]): ExchangeRangesMessage['ranges'] {
  return ranges.map(({ after, until, sum }) => {
    const shared = sharedBytes(after, until);
    return { shared, rest: until.subarray(shared), sum };
  });
}

type AskedRange = Omit<SummedRange, 'records'>;

/** Undefined if the question breaks the rules: the ranges must be few, small, ascending and in the slot. */
export function unpackRanges(message: ExchangeRangesMessage): readonly AskedRange[] | undefined {
  const { slot, recordsMax } = message;
  if (message.ranges.length > FAN_OUT || recordsMax < 1 || recordsMax > RANGE_RECORDS_MAX) return undefined;
  const ranges: AskedRange[] = [];
  let { after } = message;
  if (after.length > 0 && !isOfSlot(after, slot)) return undefined;
  for (const [index, { shared, rest, sum }] of message.ranges.entries()) {
    const until = Buffer.concat([after.subarray(0, shared), rest]);
    const isValid =
      until.length === 0
        ? index === message.ranges.length - 1
        : isOfSlot(until, slot) && Buffer.compare(after, until) < 0;
    if (!isValid) return undefined;
    ranges.push({ slot, after, until, sum });
    after = until;
  }
  return ranges;
}

/**
 * The indexes of the ranges that differ here. A range with more records than the asker's limit differs, and is not read
 * to its end. An unreadable range is never taken for equal.
 */
export function* compareRanges(
  store: ReplicaStore,
  ranges: readonly AskedRange[],
  limits: Limits,
): Reading<{ readonly differing: readonly number[]; readonly errors: number }> {
  const differing: number[] = [];
  let errors = 0;
  for (const [index, range] of ranges.entries()) {
    try {
      const mine = yield* firstRange(store, range, limits);
      if (reachesEnd(mine, range) && hashesEqual(mine.sum, range.sum)) continue;
    } catch {
      errors++;
    }
    differing.push(index);
  }
  return { differing, errors };
}
