/**
 * The bytes of a delta: what one actor has added to a counter, in one *run* of additions each of which superseded the one
 * before. docs/internals/formats.md "Counters".
 *
 *   start    the counter of the run's first dot; the value's own dot is the last
 *   sum      of all additions of the run
 *   ids      of the requests it came of: the latest, and apart from them those that may have been run elsewhere too
 *
 * A request that its entry node has given to a second coordinator may be in the sums of both. The reader finds its id in both
 * deltas and counts it once. So neither may forget it while the other remembers it; an id that no other delta shows is kept among the
 * latest only, because a request that may still be repeated is still in flight.
 *
 * A request id is the first 8 bytes (lanes big-endian) of MurmurHash3 x86 128, seed 0, of `entry SP incarnation SP n`
 * or of the client's token. An id in several deltas counts only in the first by dot. Repeated requests are those that a
 * client named or another coordinator may have run. A delta keeps the last 64 ids of each kind, or more while requests
 * are in flight or another coordinator may be active. Recent ids are dropped 120 s after the last increment. An id that
 * another delta also holds stays, unless the coordinator subtracts that request from its own sum.
 */
import { Buffer } from 'node:buffer';
import { asBuffer, ByteReader, ByteWriter, arrayFor } from '../wire/encoding.ts';
import type { RequestId } from '../wire/messages.ts';
import { murmur3 } from '../wire/murmur3.ts';
import { readDecimal, writeDecimal } from './decimal.ts';

/** On disk and on the wire. */
export const ID_BYTES = 8;
/** Ids of either sort that a delta remembers, beside those that other deltas remember, too; the oldest go first. */
export const IDS_MAX = 64;
/**
 * Replaces IDS_MAX while several coordinators may be adding without seeing each other. When their deltas meet, the ids
 * show which requests both have run.
 */
export const IDS_APART_MAX = 1024;
/** Decimal of two bytes, count, one id. */
const GROUP_BYTES_MIN = 2 + 1 + ID_BYTES;

/**
 * A backlog on a counter gives its deltas thousands of ids, and one write reads each delta many times. So the latest long
 * deltas are kept decoded, and long lists of groups get an index.
 */
const LONG = { bytes: 1024, groups: 16, deltasKept: 32 };

/** Consecutive requests that added the same amount. */
export interface IdGroup {
  readonly amount: bigint;
  /** A multiple of ID_BYTES; oldest first. */
  readonly ids: Buffer;
}

export interface Delta {
  readonly start: number;
  readonly sum: bigint;
  /** Oldest first. */
  readonly recent: readonly IdGroup[];
  /** The ids of requests that another coordinator may have run. Oldest first. */
  readonly repeated: readonly IdGroup[];
}

export function encodeDelta(delta: Delta): Buffer {
  const writer = new ByteWriter(64 + ID_BYTES * (countIds(delta.recent) + countIds(delta.repeated)));
  writer.varint(delta.start);
  writeDecimal(writer, delta.sum);
  for (const groups of [delta.recent, delta.repeated]) {
    writer.varint(groups.length);
    for (const { amount, ids } of groups) {
      writeDecimal(writer, amount);
      writer.sized(ids);
    }
  }
  return writer.finish();
}

/** The most recently used one is first. */
const longDeltas: { readonly bytes: Buffer; readonly delta: Delta }[] = [];
const indexes = new WeakMap<readonly IdGroup[], ReadonlyMap<string, bigint>>();

/** The result may have views of the bytes. Throws REPLICATION_BAD_RECORD. */
export function decodeDelta(bytes: Uint8Array): Delta {
  if (bytes.length < LONG.bytes) return readDelta(bytes);
  const at = longDeltas.findIndex((each) => each.bytes.length === bytes.length && each.bytes.equals(bytes));
  let [kept] = at < 0 ? [] : longDeltas.splice(at, 1);
  if (kept === undefined) {
    const copy = Buffer.from(bytes);
    kept = { bytes: copy, delta: readDelta(copy) };
  }
  if (longDeltas.unshift(kept) > LONG.deltasKept) longDeltas.pop();
  return kept.delta;
}

function readDelta(bytes: Uint8Array): Delta {
  const reader = new ByteReader(bytes, 'REPLICATION_BAD_RECORD');
  const start = reader.varint();
  if (start === 0) reader.fail('a delta that starts before its first dot');
  const delta = { start, sum: readDecimal(reader), recent: readGroups(reader), repeated: readGroups(reader) };
  reader.end();
  return delta;
}

/** The counter of the run's first dot. */
export function startOfDelta(bytes: Uint8Array): number {
  return new ByteReader(bytes, 'REPLICATION_BAD_RECORD').varint();
}

/** The sum without the ids. */
export function sumOfDelta(bytes: Uint8Array): bigint {
  const reader = new ByteReader(bytes, 'REPLICATION_BAD_RECORD');
  reader.varint();
  return readDecimal(reader);
}

function readGroups(reader: ByteReader): IdGroup[] {
  const count = reader.count(GROUP_BYTES_MIN);
  const groups = arrayFor<IdGroup>(count);
  for (let i = 0; i < count; i++) {
    const amount = readDecimal(reader);
    const ids = reader.sized();
    if (ids.length === 0 || ids.length % ID_BYTES !== 0) reader.fail(`ids of ${ids.length} bytes`);
    groups[i] = { amount, ids };
  }
  return groups;
}

/** The id that a delta remembers for a request, made from the request id or the client's own token. */
export function idOfRequest(request: RequestId | Uint8Array): Buffer {
  const bytes =
    request instanceof Uint8Array ? request : Buffer.from(`${request.entry} ${request.incarnation} ${request.n}`);
  const [high, low] = murmur3(bytes, bytes.length, 0);
  const id = Buffer.allocUnsafe(ID_BYTES);
  id.writeUInt32BE(high, 0);
  id.writeUInt32BE(low, 4);
  return id;
}

export function remembers(delta: Delta, id: Buffer): boolean {
  return holdsId(delta.recent, id) || holdsId(delta.repeated, id);
}

export function holdsId(groups: readonly IdGroup[], id: Buffer): boolean {
  if (groups.length >= LONG.groups) return indexOf(groups).has(id.toString('latin1'));
  return groups.some(({ ids }) => {
    for (let at = ids.indexOf(id); at >= 0; at = ids.indexOf(id, at + 1)) if (at % ID_BYTES === 0) return true;
    return false;
  });
}

/** The sum of the amounts of each id, by its latin1 text. */
export function indexOf(groups: readonly IdGroup[]): ReadonlyMap<string, bigint> {
  const known = indexes.get(groups);
  if (known !== undefined) return known;
  const index = new Map<string, bigint>();
  for (const { amount, ids } of groups)
    for (let at = 0; at < ids.length; at += ID_BYTES) {
      const text = ids.toString('latin1', at, at + ID_BYTES);
      const before = index.get(text);
      index.set(text, before === undefined ? amount : before + amount);
    }
  indexes.set(groups, index);
  return index;
}

/** The groups with one id more. */
export function withId(groups: readonly IdGroup[], amount: bigint, id: Buffer): IdGroup[] {
  const last = groups.at(-1);
  return last?.amount === amount
    ? [...groups.slice(0, -1), { amount, ids: Buffer.concat([last.ids, id]) }]
    : [...groups, { amount, ids: id }];
}

/** Drops the oldest ids beyond `idsMax`, except those that must be kept. */
export function withoutOldest(
  groups: readonly IdGroup[],
  idsMax: number,
  isKept: (id: Buffer, amount: bigint) => boolean,
): readonly IdGroup[] {
  let excess = countIds(groups) - idsMax;
  if (excess <= 0) return groups;
  const left: IdGroup[] = [];
  for (const { amount, ids } of groups) {
    const old = Math.min(excess, ids.length / ID_BYTES) * ID_BYTES;
    excess -= old / ID_BYTES;
    const kept: Buffer[] = [];
    eachId([{ amount, ids: ids.subarray(0, old) }], (id) => void (isKept(id, amount) && kept.push(id)));
    if (kept.length > 0 || old < ids.length) left.push({ amount, ids: Buffer.concat([...kept, ids.subarray(old)]) });
  }
  return left;
}

export function countIds(groups: readonly IdGroup[]): number {
  let bytes = 0;
  for (const { ids } of groups) bytes += ids.length;
  return bytes / ID_BYTES;
}

/** Calls back for each id that the delta remembers, oldest first. */
export function eachId(groups: readonly IdGroup[], visit: (id: Buffer, amount: bigint) => void): void {
  for (const { amount, ids } of groups) {
    for (let at = 0; at < ids.length; at += ID_BYTES) visit(asBuffer(ids).subarray(at, at + ID_BYTES), amount);
  }
}
