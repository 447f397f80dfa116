/**
 * A stream in an RDB file or a DUMP payload.
 *
 *   stream   nodes | length | last ID | from type 19: first ID, greatest deleted ID, entries added | groups
 *            | from type 26: the recent message IDs of idempotent producers, which kvd has no use for
 *   node     master ID | listpack: live count, deleted count, master fields, 0, entries
 *   entry    flags, ID as two differences to the master ID, fields and values or values alone, number of items
 *   group    name | last ID | from type 19: entries read | pending entries | consumers, each with the IDs that it owns
 *            | from type 27: the pending IDs that XNACK has released
 */
import { Buffer } from 'node:buffer';
import { listpackEntries } from './packed-encodings.ts';
import type { RdbCursor } from './rdb-cursor.ts';
import { badRdb, type RdbElement, TYPE } from './rdb-format.ts';
import {
  elementOfItem,
  ID_BYTES,
  idAt,
  replayable,
  type StreamId,
  type StreamItem,
  streamId,
  UNKNOWN_COUNT,
} from './stream-elements.ts';

const TIME_BYTES = 8;
const IS_DELETED = 1n;
const HAS_MASTER_FIELDS = 2n;
/** Redis reports this name as the owner of a released entry. */
const NO_CONSUMER = Buffer.alloc(0);

const corrupted = (): Error => badRdb('a stream is corrupted');

export function skipStream(cursor: RdbCursor, type: number): void {
  skipNodes(cursor);
  cursor.skipLengths(type === TYPE.stream ? 3 : 8);
  cursor.repeat(() => {
    cursor.skipString();
    cursor.skipLengths(type === TYPE.stream ? 2 : 3);
    cursor.repeat(() => {
      cursor.skip(ID_BYTES + TIME_BYTES);
      cursor.length();
    });
    cursor.repeat(() => {
      cursor.skipString();
      cursor.skip(type >= TYPE.stream3 ? 2 * TIME_BYTES : TIME_BYTES);
      cursor.skip(cursor.length() * ID_BYTES);
    });
    if (type >= TYPE.stream5) cursor.skip(cursor.length() * ID_BYTES);
  });
  if (type >= TYPE.stream4) skipProducers(cursor);
}

/** two settings | producers, each with its name and its pairs of message ID and entry ID | two counters */
function skipProducers(cursor: RdbCursor): void {
  cursor.skipLengths(2);
  cursor.repeat(() => {
    cursor.skipString();
    cursor.repeat(() => {
      cursor.skipString();
      cursor.skipLengths(2);
    });
  });
  cursor.skipLengths(2);
}

function skipNodes(cursor: RdbCursor): void {
  cursor.repeat(() => {
    cursor.skipString();
    cursor.skipString();
  });
}

function readId(cursor: RdbCursor): StreamId {
  return streamId(cursor.bigLength(), cursor.bigLength());
}

/** Yields the elements in the order of stream-elements.ts. Throws FormatError NODE_BAD_RDB. */
export function* decodeStream(cursor: RdbCursor, type: number): Generator<RdbElement> {
  const nodes = cursor.fork();
  skipNodes(cursor);
  const [length, lastId] = [cursor.bigLength(), readId(cursor)];
  const isOld = type === TYPE.stream;
  if (!isOld) readId(cursor);
  const [maxDeletedId, added] = isOld ? [0n, length] : [readId(cursor), cursor.bigLength()];
  // The oldest layout has no read counts. They are known only for a group that is at one end of the stream.
  const [firstEntry] = isOld ? entriesOf(nodes.fork()) : [];
  const estimate = (id: StreamId): bigint => {
    if (id === lastId || (firstEntry === undefined && id < lastId)) return length;
    if (firstEntry === undefined || id > firstEntry.id) return UNKNOWN_COUNT;
    return id === firstEntry.id ? 1n : 0n;
  };
  for (let left = cursor.length(); left > 0; left--) {
    const [group, id] = [cursor.string(), readId(cursor)];
    const entriesRead = isOld ? estimate(id) : BigInt.asIntN(64, cursor.bigLength());
    yield elementOfItem({ kind: 'group', group, lastId: id, entriesRead });
    for (const item of membersOf(cursor, type, group)) yield elementOfItem(item);
  }
  // Redis loads a stream whose length or counters disagree with its entries, so the entries decide.
  const fitted = replayable();
  let topId = 0n;
  for (const entry of entriesOf(nodes)) {
    if (entry.id <= topId) throw corrupted();
    topId = entry.id;
    yield elementOfItem(fitted(entry));
  }
  yield elementOfItem(fitted({ kind: 'counters', lastId, added, maxDeletedId }));
}

/** A group's consumers, and then its pending entries by ID. */
function* membersOf(cursor: RdbCursor, type: number, group: Buffer): Generator<StreamItem> {
  const pending = new Map<string, { deliveredAtMs: number; deliveries: bigint; consumer?: Buffer }>();
  cursor.repeat(() => {
    pending.set(cursor.bytes(ID_BYTES).toString('latin1'), {
      deliveredAtMs: cursor.timeMs(),
      deliveries: cursor.bigLength(),
    });
  });
  const readIdsOf = (consumer: Buffer): void =>
    cursor.repeat(() => {
      const owned = pending.get(cursor.bytes(ID_BYTES).toString('latin1'));
      if (owned === undefined) throw corrupted();
      owned.consumer = consumer;
    });
  let hasUnnamed = false;
  for (let left = cursor.length(); left > 0; left--) {
    const [consumer, seenAtMs] = [cursor.string(), cursor.timeMs()];
    const activeAtMs = type >= TYPE.stream3 ? cursor.timeMs() : seenAtMs;
    readIdsOf(consumer);
    hasUnnamed ||= consumer.length === 0;
    yield { kind: 'consumer', group, consumer, seenAtMs, activeAtMs };
  }
  if (type >= TYPE.stream5) {
    // In kvd every pending entry has a consumer.
    if (cursor.fork().length() > 0 && !hasUnnamed)
      yield { kind: 'consumer', group, consumer: NO_CONSUMER, seenAtMs: 0 };
    readIdsOf(NO_CONSUMER);
  }
  for (const [bytes, { consumer, deliveredAtMs, deliveries }] of pending) {
    if (consumer === undefined) throw corrupted();
    yield { kind: 'pending', group, id: idAt(Buffer.from(bytes, 'latin1')), consumer, deliveredAtMs, deliveries };
  }
}

function* entriesOf(cursor: RdbCursor): Generator<Extract<StreamItem, { kind: 'entry' }>> {
  for (let nodes = cursor.length(); nodes > 0; nodes--) {
    const master = cursor.string();
    if (master.length !== ID_BYTES) throw corrupted();
    const items = listpackEntries(cursor.string());
    const next = (): Buffer => {
      const { done, value } = items.next();
      if (done) throw corrupted();
      return value;
    };
    const integer = (): bigint => {
      const text = next().toString('latin1', 0, 21);
      if (!/^-?\d{1,19}$/.test(text)) throw corrupted();
      return BigInt(text);
    };
    const several = (count: bigint): Buffer[] => {
      const found: Buffer[] = [];
      while (found.length < count) found.push(next());
      return found;
    };
    const count = integer() + integer();
    const masterFields = several(integer());
    next();
    for (let left = count; left > 0n; left--) {
      const flags = integer();
      const half = (at: number): bigint => BigInt.asUintN(64, master.readBigUInt64BE(at) + integer());
      const id = streamId(half(0), half(8));
      const fields =
        flags & HAS_MASTER_FIELDS ? masterFields.flatMap((field) => [field, next()]) : several(2n * integer());
      next();
      if (fields.length === 0) throw corrupted();
      if ((flags & IS_DELETED) === 0n) yield { kind: 'entry', id, fields };
    }
    if (!items.next().done) throw corrupted();
  }
}
