/**
 * The elements in which a stream is stored: docs/internals/formats.md "Streams". The first byte of a name is its kind.
 *
 *   entry      0 | ID | mark              one per XADD; the mark keeps two entries with the same ID apart
 *   counters   1                          what XSETID and XDEL have set
 *   writer     1 | actor                  what one coordinator has added; only that coordinator changes it
 *   group      2 | group
 *   consumer   3 | length, group | consumer
 *   pending    4 | length, group | ID
 *
 * The decoders throw FormatError NODE_BAD_RDB for malformed bytes.
 *
 * A span is an actor, two IDs and Unix milliseconds. The group has had that actor's entries above the first ID and up
 * to the second. Of concurrent counters, the highest version counts. Of concurrent values of a group, those with the
 * latest `CREATE` or `SETID` count, and their spans are joined.
 */
import { Buffer } from 'node:buffer';
import {
  bytesOfId,
  type ConsumerTimes,
  type Entry,
  greater,
  ID_BYTES,
  idAt,
  type Pending,
  pack,
  type StreamId,
  type Totals,
  Unpacker,
} from '@kvd/redis';
import { STREAM_ENTRY } from '@kvd/replication';
import { STREAM_COUNTERS } from '../../collections/summary.ts';

/** On disk. */
export const KIND = { entry: STREAM_ENTRY, counters: STREAM_COUNTERS, group: 2, consumer: 3, pending: 4 } as const;
export const COUNTERS_NAME: Buffer = Buffer.of(KIND.counters);

export interface StoredEntry extends Entry {
  readonly name: Buffer;
  /** The actor that added it; empty for an entry of a Redis payload. */
  readonly writer: string;
  /** The ID of that writer's entry before this one, or 0. */
  readonly previousId: StreamId;
}

export interface Counters extends Totals {
  /** Rises with each change of `lastId`, `added` and `included`. Of concurrent values, the highest counts. */
  readonly version: number;
  /** For each writer, how many of its entries `lastId` and `added` account for. */
  readonly included: ReadonlyMap<string, bigint>;
}

export interface Writer {
  readonly lastId: StreamId;
  readonly added: bigint;
  readonly wroteAtMs: number;
}

/** A group has had all entries of one writer with IDs in (after, last]. */
export interface Span {
  readonly after: StreamId;
  readonly last: StreamId;
  /** When its first entry was delivered. */
  readonly sinceMs: number;
}

export interface GroupState {
  /** When the group was created or last repositioned. Of concurrent values, only those with the latest count. */
  readonly resetAtMs: number;
  readonly lastId: StreamId;
  readonly entriesRead: bigint;
  /** No entry up to this ID is delivered. */
  readonly floorId: StreamId;
  /** By writer; ascending and disjoint. */
  readonly delivered: ReadonlyMap<string, readonly Span[]>;
}

export const NO_COUNTERS: Counters = { version: 0, lastId: 0n, added: 0n, maxDeletedId: 0n, included: new Map() };

const actorBytes = (actor: string): Buffer => Buffer.from(actor, 'latin1');

export function nameOf(kind: number, ...parts: readonly Uint8Array[]): Buffer {
  return Buffer.concat([Buffer.of(kind), ...parts]);
}

export function writerName(actor: string): Buffer {
  return nameOf(KIND.counters, actorBytes(actor));
}

/** The name of a consumer or a pending entry; without `rest`, the prefix of all in the group. */
export function nameInGroup(kind: number, group: Buffer, ...rest: readonly Uint8Array[]): Buffer {
  return nameOf(kind, pack([group]), ...rest);
}

export function encodeEntry({ writer, previousId, fields }: Omit<StoredEntry, 'name' | 'id'>): Buffer {
  return pack([actorBytes(writer), bytesOfId(previousId), ...fields]);
}

export function idOfEntry(name: Buffer): StreamId {
  return idAt(name, 1);
}

export function decodeEntry(name: Buffer, value: Uint8Array): StoredEntry {
  const from = new Unpacker(value);
  const [writer, previousId] = [from.bytes().toString('latin1'), from.id()];
  return { name, id: idOfEntry(name), writer, previousId, fields: from.rest() };
}

export function encodeCounters({ version, lastId, added, maxDeletedId, included }: Counters): Buffer {
  const writers = [...included].flatMap(([actor, count]) => [actorBytes(actor), count]);
  return pack([version, bytesOfId(lastId), added, bytesOfId(maxDeletedId), ...writers]);
}

export function decodeCounters(value: Uint8Array): Counters {
  const from = new Unpacker(value);
  const fixed = { version: from.number(), lastId: from.id(), added: from.integer(), maxDeletedId: from.id() };
  const included = new Map<string, bigint>();
  while (from.hasMore) included.set(from.bytes().toString('latin1'), from.integer());
  return { ...fixed, included };
}

export function encodeWriter({ lastId, added, wroteAtMs }: Writer): Buffer {
  return pack([bytesOfId(lastId), added, wroteAtMs]);
}

export function decodeWriter(value: Uint8Array): Writer {
  const from = new Unpacker(value);
  return { lastId: from.id(), added: from.integer(), wroteAtMs: from.number() };
}

export function encodeGroup({ resetAtMs, lastId, entriesRead, floorId, delivered }: GroupState): Buffer {
  const spans = [...delivered].flatMap(([actor, ofWriter]) =>
    ofWriter.flatMap(({ after, last, sinceMs }) => [actorBytes(actor), bytesOfId(after), bytesOfId(last), sinceMs]),
  );
  return pack([resetAtMs, bytesOfId(lastId), entriesRead, bytesOfId(floorId), ...spans]);
}

export function decodeGroup(value: Uint8Array): GroupState {
  const from = new Unpacker(value);
  const fixed = { resetAtMs: from.number(), lastId: from.id(), entriesRead: from.integer(), floorId: from.id() };
  const delivered = new Map<string, Span[]>();
  while (from.hasMore) {
    const actor = from.bytes().toString('latin1');
    const spans = delivered.get(actor) ?? [];
    spans.push({ after: from.id(), last: from.id(), sinceMs: from.number() });
    delivered.set(actor, spans);
  }
  return { ...fixed, delivered };
}

export function encodePending({ consumer, deliveredAtMs, deliveries }: Pending): Buffer {
  return pack([consumer, deliveredAtMs, deliveries]);
}

export function decodePending(name: Buffer, value: Uint8Array): Pending {
  const from = new Unpacker(value);
  const id = idAt(name, name.length - ID_BYTES);
  return { id, consumer: from.bytes(), deliveredAtMs: from.number(), deliveries: from.integer() };
}

export function encodeConsumer({ seenAtMs, activeAtMs }: ConsumerTimes): Buffer {
  return pack([seenAtMs, activeAtMs]);
}

/** Release 0.2.0 writes and reads only the first time. */
export function decodeConsumer(value: Uint8Array): ConsumerTimes {
  const from = new Unpacker(value);
  const seenAtMs = from.number();
  return { seenAtMs, activeAtMs: from.hasMore ? from.number() : seenAtMs };
}

/** Merges the values of concurrent writes. */
export function mergedCounters(all: readonly Counters[]): Counters {
  const latest = all.reduce((left, right) => (right.version >= left.version ? right : left), NO_COUNTERS);
  return { ...latest, maxDeletedId: all.reduce((id, { maxDeletedId }) => greater(id, maxDeletedId), 0n) };
}

export function totalsOf(counters: Counters, writers: ReadonlyMap<string, Writer>): Totals {
  let { lastId, added } = counters;
  for (const [actor, writer] of writers) {
    const more = writer.added - (counters.included.get(actor) ?? 0n);
    if (more > 0n) [lastId, added] = [greater(lastId, writer.lastId), added + more];
  }
  return { lastId, added, maxDeletedId: counters.maxDeletedId };
}
