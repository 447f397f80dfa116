/**
 * Values from before the stable time, in places where they may have been deleted since (decision 0037).
 *
 * Every such value that still exists is on all replicas that are in sync. Any other was deleted or replaced, and no
 * tombstone is left to say so. A restored directory holds both kinds and cannot tell them apart. So they never leave it,
 * and no write builds on them, until a replica that is in sync has confirmed them.
 *
 * Leaving a value out never deletes it elsewhere, because its actor leaves the context too.
 */
import type { Buffer } from 'node:buffer';
import {
  type Actor,
  type DottedRecord,
  decodeTrustedRecord,
  encodeRecord,
  type HybridTime,
  VersionVector,
} from '@kvd/replication';

/**
 * The record without its values from before `time`, except those that `confirmed` covers. Returns the record itself if
 * it has none, and undefined if nothing is left.
 */
export function withoutOldValues(
  record: DottedRecord,
  time: HybridTime,
  confirmed: VersionVector = VersionVector.EMPTY,
): DottedRecord | undefined {
  const { values, context } = record;
  // An actor with a recent value stays in the context, so its older values must stay too.
  const staying = new Set<Actor>();
  for (const { dot, hybridTime } of values) if (hybridTime >= time || confirmed.covers(dot)) staying.add(dot.actor);
  const leaving = new Set(values.map(({ dot }) => dot.actor).filter((actor) => !staying.has(actor)));
  if (leaving.size === 0) return record;
  if (staying.size === 0) return undefined;
  const kept = values
    .filter(({ dot }) => staying.has(dot.actor))
    .map((value) => ({ ...value, deadlines: value.deadlines.filter(({ dot }) => !leaving.has(dot.actor)) }));
  return { ...record, values: kept, context: context.without(context.about(leaving)) };
}

/** `withoutOldValues` for an encoded record. A time of 0 leaves it as it is. */
export function recentBytes<Bytes extends Uint8Array>(
  bytes: Bytes | undefined,
  time: HybridTime,
): Bytes | Buffer | undefined {
  if (bytes === undefined || time === 0) return bytes;
  const record = decodeTrustedRecord(bytes);
  const recent = withoutOldValues(record, time);
  return recent === record ? bytes : recent && encodeRecord(recent);
}
