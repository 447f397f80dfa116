/**
 * An index of records by their next expiry time, so that expiry does not have to scan for them.
 *
 *   node-local area   `due/`, database u16, generation u32, when u64, slot u16, rest of the address → 1: the key ends then; 0: bytes alone
 *                     `over/`, the same, when as hybrid time → 0
 *
 * Each record that will expire has one entry under `due/`, written and removed in the same batch as the record. Expiry
 * removes the entry once it has processed it, so a record without an entry has nothing left to expire. After that, or
 * after its value was deleted, the record has an entry under `over/`: the record itself can be dropped.
 */
import { Buffer } from 'node:buffer';
import type { Cursor, Engine, RangeOptions, WriteBatch } from '@kvd/lsm';
import { databaseOfAddress } from '@kvd/replication';
import { generationPrefix, type Generations, PLACE_BYTES } from './known-address.ts';
import { writeUint64 } from '@kvd/replication/internal';

const ENDS_KEY = Buffer.from([1]);
const ENDS_BYTES = Buffer.from([0]);

export interface DueRecord {
  readonly address: Uint8Array;
  readonly atMs: number;
  /** Whether GET finds nothing from `atMs` on. */
  readonly endsKey: boolean;
}

/** A place in the index of one database: at an entry, or without an address after all entries of that time. */
export interface IndexPosition {
  readonly atMs: number;
  readonly address?: Uint8Array;
}

/** Whether the entry is at or before the position. */
export function isUpTo(entry: Omit<DueRecord, 'endsKey'>, { atMs, address }: IndexPosition): boolean {
  if (entry.atMs !== atMs) return entry.atMs < atMs;
  return address === undefined || Buffer.compare(entry.address, address) <= 0;
}

export interface ExpiryIndexDependencies {
  readonly engine: Engine;
  readonly generations: Generations;
  /** The prefix of the entries: 'due/' or 'over/'. */
  readonly name: string;
}

export class ExpiryIndex {
  readonly #deps: ExpiryIndexDependencies;
  readonly #name: Buffer;
  readonly #emptyPrefix: Buffer;
  /**
   * For each database, a key below which there is no entry. Processed entries lie below it, deleted but perhaps not
   * compacted yet. Without the floor, every scan would have to skip them again.
   */
  readonly #floors = new Map<number, Buffer>();

  constructor(dependencies: ExpiryIndexDependencies) {
    this.#deps = dependencies;
    this.#name = Buffer.from(dependencies.name);
    this.#emptyPrefix = generationPrefix(this.#name, 0, 0);
  }

  put(batch: WriteBatch, { address, atMs, endsKey }: DueRecord): void {
    const key = this.#keyOf(address, atMs);
    const database = databaseOfAddress(address);
    const floor = this.#floors.get(database);
    if (floor !== undefined && Buffer.compare(key, floor) < 0) this.#floors.set(database, key);
    batch.put(key, endsKey ? ENDS_KEY : ENDS_BYTES);
  }

  remove(batch: WriteBatch, address: Uint8Array, atMs: number): void {
    batch.delete(this.#keyOf(address, atMs));
  }

  has(address: Uint8Array, atMs: number): boolean {
    return this.#deps.engine.getSync(this.#keyOf(address, atMs)) !== undefined;
  }

  /** What is due in the database at that time, the oldest first. */
  due(database: number, nowMs: number, limit: number): DueRecord[] {
    const prefix = generationPrefix(this.#name, database, this.#deps.generations.generationOf(database));
    const end = timeKey(prefix, nowMs + 1);
    const floor = this.#floors.get(database) ?? prefix;
    // This node's time has gone back since the floor was set.
    if (Buffer.compare(floor, end) >= 0) return [];
    const found = this.#scan({ gte: floor, lt: end }, limit);
    const [first] = found;
    this.#floors.set(database, first === undefined ? end : this.#keyOf(first.address, first.atMs));
    return found;
  }

  /** The entries after the entry `from`, or from that time on, the oldest first. */
  between(
    database: number,
    { from, untilMs }: { readonly from: DueRecord | number; readonly untilMs: number },
    limit: number,
  ): DueRecord[] {
    const prefix = generationPrefix(this.#name, database, this.#deps.generations.generationOf(database));
    const start = typeof from === 'number' ? timeKey(prefix, from) : this.#keyOf(from.address, from.atMs);
    // The entry may be of an earlier generation.
    const gt = Buffer.compare(start, prefix) < 0 ? prefix : start;
    return this.#scan({ gt, lt: timeKey(prefix, untilMs + 1) }, limit);
  }

  /** The entries after the position that are due at that time, the oldest first. */
  after(database: number, position: IndexPosition, nowMs: number, limit: number): DueRecord[] {
    return this.#scan(this.#rangeAfter(database, position, nowMs), limit);
  }

  #scan(range: RangeOptions, limit: number): DueRecord[] {
    const found: DueRecord[] = [];
    using cursor = this.#deps.engine.cursor(range);
    while (found.length < limit && cursor.next()) found.push(entryOf(cursor, this.#emptyPrefix.length));
    return found;
  }

  /** Like `after`, for a key and its elements. It skips most other entries, but yields up to two for each millisecond. */
  *near(keyAddress: Uint8Array, position: IndexPosition, nowMs: number): Generator<DueRecord> {
    using cursor = this.#deps.engine.cursor(this.#rangeAfter(databaseOfAddress(keyAddress), position, nowMs));
    while (cursor.next()) {
      const entry = entryOf(cursor, this.#emptyPrefix.length);
      yield entry;
      const order = Buffer.compare(entry.address.subarray(0, keyAddress.length), keyAddress);
      if (order !== 0) cursor.seek(this.#keyOf(keyAddress, order < 0 ? entry.atMs : entry.atMs + 1));
    }
  }

  #rangeAfter(database: number, { atMs, address }: IndexPosition, nowMs: number): RangeOptions {
    const prefix = generationPrefix(this.#name, database, this.#deps.generations.generationOf(database));
    const next =
      address === undefined ? timeKey(prefix, atMs + 1) : Buffer.concat([this.#keyOf(address, atMs), Buffer.of(0)]);
    const floor = this.#floors.get(database) ?? prefix;
    const [gte, end] = [next.compare(floor) < 0 ? floor : next, timeKey(prefix, nowMs + 1)];
    return { gte, lt: end.compare(gte) < 0 ? gte : end };
  }

  /** Called when the database has a new generation, whose entries have another prefix. */
  raised(database: number): void {
    this.#floors.delete(database);
  }

  /** Deletes the entries of older generations, in the batch. */
  drop(database: number, olderThan: number, batch: WriteBatch): void {
    batch.deleteRange(generationPrefix(this.#name, database, 0), generationPrefix(this.#name, database, olderThan));
  }

  #keyOf(address: Uint8Array, atMs: number): Buffer {
    // The empty prefix has zeros for the database and the generation.
    const { length } = this.#emptyPrefix;
    const key = timeKey(this.#emptyPrefix, atMs, address.length - (PLACE_BYTES - 2));
    for (let at = 2; at < PLACE_BYTES; at++) key[length - PLACE_BYTES + at] = address[at] as number;
    for (let at = 0, to = length + 8; to < key.length; at = at === 1 ? PLACE_BYTES : at + 1)
      key[to++] = address[at] as number;
    return key;
  }
}

/** The caller fills the `moreBytes` at the end. */
function timeKey(prefix: Buffer, atMs: number, moreBytes = 0): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + 8 + moreBytes);
  key.set(prefix);
  writeUint64(key, prefix.length, atMs);
  return key;
}

function entryOf({ key, value }: Cursor, prefixLength: number): DueRecord {
  const slotAt = prefixLength + 8;
  const address = Buffer.concat([
    key.subarray(slotAt, slotAt + 2),
    key.subarray(prefixLength - 6, prefixLength),
    key.subarray(slotAt + 2),
  ]);
  return { address, atMs: Number(key.readBigUInt64BE(prefixLength)), endsKey: value[0] === 1 };
}
