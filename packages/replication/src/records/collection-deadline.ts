/**
 * The deadline of a collection. It lies on the header, which every change of an element replaces. So EXPIRE and PERSIST
 * write a header too, and each header says when its deadline was set.
 *
 *   header ─┬─► EXPIRE ─► header, deadline set at 5 ─┬─► two headers: readers take the deadline that was set last
 *           └─► HSET   ─► header, no deadline ───────┘
 *
 * Merging keeps both headers as they are, so it does not depend on which replica has seen a deadline pass. It only drops
 * the header of an EXPIRE whose collection was deleted meanwhile. `removed` never shrinks, so that gives the same result
 * in any order.
 */
import type { Buffer } from 'node:buffer';
import { type HybridTime, wallMsOf } from '../clocks/hybrid-clock.ts';
import { VersionVector } from '../clocks/version-vector.ts';
import { bagOf } from '../crdt/counter-absorption.ts';
import { ByteReader, ByteWriter } from '../wire/encoding.ts';
import { deadlineMsOf, FOREVER_MS } from './deadline.ts';
import type { DottedRecord, DottedValue } from './record-types.ts';

/** In the bag of extensions of a header; on disk and on the wire: docs/internals/formats.md "Collections". */
const ORIGIN_TAG = 5;

/** The EXPIRE or PERSIST from which a header has its deadline, or has none. */
export interface DeadlineOrigin {
  readonly setAt: HybridTime;
  /** True for the header that this command wrote, and false for later ones, which have changed elements. */
  readonly isOnlyChange: boolean;
  /** The writes that had made the collection by then. A delete that has seen them ends the deadline too. */
  readonly basis: VersionVector;
}

/** For the header of a node that does not hold the key. It says nothing about the deadline. */
export const UNKNOWN_DEADLINE: DeadlineOrigin = { setAt: 0, isOnlyChange: false, basis: VersionVector.EMPTY };

/** The origin as a bag of extensions. */
export function encodeOrigin({ setAt, isOnlyChange, basis }: DeadlineOrigin): Buffer {
  const body = new ByteWriter(32);
  body.varint(setAt);
  body.uint8(Number(isOnlyChange));
  body.sized(basis.encode());
  const bag = new ByteWriter(40);
  bag.varint(ORIGIN_TAG);
  bag.sized(body.finish());
  return bag.finish();
}

/** Throws REPLICATION_BAD_RECORD. */
function originOf({ extensions }: DottedValue): DeadlineOrigin | undefined {
  if (extensions === undefined) return undefined;
  for (const [tag, bytes] of bagOf(extensions)) {
    if (tag !== ORIGIN_TAG) continue;
    const reader = new ByteReader(bytes, 'REPLICATION_BAD_RECORD');
    return { setAt: reader.varint(), isOnlyChange: reader.uint8() === 1, basis: VersionVector.decode(reader.sized()) };
  }
  return undefined;
}

/** Whether the value is the header that an EXPIRE or a PERSIST wrote. */
export function changesOnlyDeadline(value: DottedValue): boolean {
  return originOf(value)?.isOnlyChange === true;
}

/** The origin for an EXPIRE or PERSIST at that time, whose header replaces the values. */
export function newOrigin(values: readonly DottedValue[], time: HybridTime): DeadlineOrigin {
  let [setAt, basis] = [time, VersionVector.EMPTY];
  for (const value of values) {
    const origin = originOf(value);
    setAt = Math.max(setAt, (origin?.setAt ?? 0) + 1);
    if (!value.tombstone) basis = origin?.isOnlyChange ? basis.join(origin.basis) : basis.with(value.dot);
  }
  return { setAt, isOnlyChange: true, basis };
}

/** The origin for a header that keeps the deadline of `header`. */
export function keptOrigin(header: DottedValue): DeadlineOrigin | undefined {
  const origin = originOf(header);
  return origin?.isOnlyChange ? { ...origin, isOnlyChange: false } : origin;
}

/** The values without the headers of EXPIREs whose collection is deleted; `values` itself if there are none. */
export function withoutEndedDeadlines(values: readonly DottedValue[], removed: VersionVector): readonly DottedValue[] {
  const left = values.filter((value) => {
    const origin = originOf(value);
    return !(origin?.isOnlyChange && removed.includes(origin.basis));
  });
  return left.length === values.length ? values : left;
}

/**
 * The values as readers take them: concurrent headers all have the deadline that was set last. A deadline that had passed
 * when the latest header was written does not count, because a single server would have made a new key of that write.
 */
export function withDeadlineOfHeaders({ values, removed = VersionVector.EMPTY }: DottedRecord): readonly DottedValue[] {
  if (values.length < 2) return values;
  const headers = values.filter(({ collection }) => collection === 'mark');
  if (headers.length < 2) return values;
  const latest = headers.reduce((a, b) => (b.hybridTime >= a.hybridTime ? b : a));
  const source = headers
    .filter((header) => (deadlineMsOf(header) ?? FOREVER_MS) > wallMsOf(latest.hybridTime))
    .reduce((a, b) => (rankOf(b, removed) > rankOf(a, removed) ? b : a), latest);
  if (originOf(source) === undefined && source === latest) return values;
  const { deadlines, extensions, bytes } = source;
  // A header may have lost its bytes at a deadline of its own.
  return values.map((value) =>
    value.collection === 'mark' ? { ...value, deadlines, extensions, bytes: bytes && (value.bytes ?? bytes) } : value,
  );
}

/** A header without an origin has had its deadline, or none, since before any EXPIRE that has one. */
function rankOf(header: DottedValue, removed: VersionVector): number {
  const origin = originOf(header);
  if (origin === undefined) return 0;
  if (origin.setAt === UNKNOWN_DEADLINE.setAt) return -2;
  return removed.includes(origin.basis) ? -1 : origin.setAt;
}
