/**
 * An index of the keys that have a conflict (replication records/conflict.ts), and their number in each slot.
 *
 *   node-local area   `conflict/`, database u16, generation u32, slot u16, rest of the address → when the conflict ends, u64
 *
 * An entry is written and removed in the same batch as its record. It stays while it does not count, which is after its
 * time or under the rule `lww`.
 *
 * The counts are only in memory. A write marks its slot as changed, and the slot's entries are counted again soon after
 * (maintenance/conflict-upkeep.ts). So a count cannot drift, whichever batches the engine refuses.
 */
import { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import {
  type ConflictRule,
  conflictUntilMs,
  databaseOfAddress,
  type DottedRecord,
  FOREVER_MS,
  isElement,
  SLOT_MAX,
  type SlotsOfRun,
  slotOfAddress,
  slotPrefix,
} from '@kvd/replication';
import { writeUint64 } from '@kvd/replication/internal';
import { isRequestAddress } from '../../../key-formats/request-keys.ts';
import type { DatabaseEngine } from './databases-in-use.ts';
import { generationPrefix, PLACE_BYTES } from './known-address.ts';

const NAME = Buffer.from('conflict/');
/** The work of one step of counting, in entries: about a millisecond. */
const ENTRIES_PER_STEP = 512;
/** Opening a cursor costs as much as counting this many entries. */
const ENTRIES_PER_CURSOR = 16;

export interface ConflictIndexDependencies extends DatabaseEngine {
  readonly clock: { wallMs(): number };
  readonly rules: { ruleOf(address: Uint8Array): ConflictRule };
}

/** The counts of one database, in its current generation. */
interface Counts {
  readonly prefix: Buffer;
  readonly bySlot: Uint32Array;
  /** By slot, 1 if it must be counted again. */
  readonly changed: Uint8Array;
  /** By slot, when the first of its counted conflicts ends. Only slots with such a conflict are present. */
  readonly endsMs: Map<number, number>;
  /** Where the last step has ended. Without `key`, that is the start of the slot. */
  position: { readonly slot: number; readonly key?: Buffer; readonly count: number };
  /** Whether each slot has been counted since the start. */
  isLoaded: boolean;
}

export class ConflictIndex {
  /** Called when `countSome` has new work. */
  onChange: () => void = () => {};
  /** Records after this engine key may lack their entries. Undefined if no record does. */
  searchedTo: Buffer | undefined;
  readonly #deps: ConflictIndexDependencies;
  readonly #counts: (Counts | undefined)[] = [];

  constructor(dependencies: ConflictIndexDependencies) {
    this.#deps = dependencies;
  }

  /** Updates the entry of a record that changes from `before` to `after` in this batch. */
  replace(batch: WriteBatch, address: Uint8Array, before?: DottedRecord, after?: DottedRecord): void {
    if (isElement(address)) return;
    const [oldMs, untilMs] = [before ? conflictUntilMs(before) : 0, after ? conflictUntilMs(after) : 0];
    if (oldMs === untilMs || isRequestAddress(address)) return;
    const counts = this.#countsOf(databaseOfAddress(address));
    const key = keyOf(counts.prefix, address);
    if (untilMs === 0) batch.delete(key);
    else {
      const value = Buffer.allocUnsafe(8);
      writeUint64(value, 0, untilMs);
      batch.put(key, value);
    }
    counts.changed[slotOfAddress(address)] = 1;
    this.onChange();
  }

  /** False under the rule `lww`. Readers then see one value, even of siblings from before the rule was set. */
  isListed(address: Uint8Array): boolean {
    return this.#deps.rules.ruleOf(address) === 'siblings';
  }

  /** Whether every record of the slots up to this one has its entry. */
  covers(slot: number): boolean {
    return this.searchedTo === undefined || slot < slotOfAddress(this.searchedTo);
  }

  /** The addresses that have an entry, ascending. They begin after the address `after`, if it is in the range. */
  *addresses(database: number, { from, to }: SlotsOfRun, after: Uint8Array): Generator<Buffer> {
    const { prefix } = this.#countsOf(database);
    const [start, lt] = [slotKey(prefix, from), slotKey(prefix, to + 1)];
    const isWithin = after.length > PLACE_BYTES && Buffer.compare(after, addressOf(prefix, start)) > 0;
    const isOfPlace = isWithin && addressOf(prefix, keyOf(prefix, after)).equals(after);
    using cursor = this.#deps.engine.cursor({ gt: isOfPlace ? keyOf(prefix, after) : start, lt });
    while (cursor.next()) yield addressOf(prefix, cursor.key);
  }

  /** The number of conflicts in the runs of slots, as of the last `countSome`. It reads nothing. */
  count(database: number, runs: readonly SlotsOfRun[]): number {
    const { bySlot } = this.#countsOf(database);
    let count = 0;
    for (const { from, to } of runs) for (let slot = from; slot <= to; slot++) count += bySlot[slot] as number;
    return count;
  }

  /** False after a start, until all entries of the database have been counted once. */
  isLoaded(database: number): boolean {
    return this.#countsOf(database).isLoaded;
  }

  /**
   * Takes one step of counting the changed slots, and returns true if more are left. Call it only while no batch is
   * open. Throws what the engine throws.
   */
  countSome(database: number): boolean {
    const counts = this.#countsOf(database);
    const nowMs = this.#deps.clock.wallMs();
    for (const [slot, endMs] of counts.endsMs) {
      if (endMs > nowMs) continue;
      counts.endsMs.delete(slot);
      counts.changed[slot] = 1;
    }
    for (let left = ENTRIES_PER_STEP; left > 0; left -= ENTRIES_PER_CURSOR) {
      const { slot, key } = counts.position;
      const from = key === undefined ? counts.changed.indexOf(1, slot) : slot;
      if (from >= 0) left -= this.#countRun(counts, from, { entriesMax: left, nowMs });
      else {
        counts.isLoaded = true;
        counts.position = { slot: 0, count: 0 };
        if (slot === 0) return false;
      }
    }
    this.onChange();
    return true;
  }

  /** Counts the consecutive changed slots that begin at `from`. Returns the number of entries that it has read. */
  #countRun(counts: Counts, from: number, { entriesMax, nowMs }: Record<'entriesMax' | 'nowMs', number>): number {
    const { prefix, bySlot, changed, endsMs, position } = counts;
    const unchanged = changed.indexOf(0, from + 1);
    const end = unchanged < 0 ? SLOT_MAX + 1 : unchanged;
    let [slot, count, entries] = [from, position.count, 0];
    if (position.key === undefined) changed[from] = 0;
    const moveTo = (next: number): void => {
      bySlot.fill(0, slot, next)[slot] = count;
      changed.fill(0, slot + 1, Math.min(next + 1, end));
      [slot, count] = [next, 0];
    };
    try {
      using cursor = this.#deps.engine.cursor({ gt: position.key ?? slotKey(prefix, from), lt: slotKey(prefix, end) });
      while (cursor.next()) {
        const address = addressOf(prefix, cursor.key);
        if (slotOfAddress(address) > slot) moveTo(slotOfAddress(address));
        const untilMs = Number(cursor.valueView.readBigUInt64BE());
        if (untilMs > nowMs && this.isListed(address)) {
          count++;
          if (untilMs < (endsMs.get(slot) ?? FOREVER_MS)) endsMs.set(slot, untilMs);
        }
        if (++entries < entriesMax) continue;
        counts.position = { slot, key: Buffer.from(cursor.key), count };
        return entries;
      }
    } catch (error) {
      changed[slot] = 1;
      counts.position = { slot, count: 0 };
      throw error;
    }
    moveTo(end);
    counts.position = { slot: end, count: 0 };
    return entries;
  }

  /** Makes the slots be counted again, because a batch was refused or the conflict rules have changed. */
  recount({ from, to }: SlotsOfRun): void {
    for (const counts of this.#counts) counts?.changed.fill(1, from, to + 1);
    this.onChange();
  }

  /** Deletes the entries of the slots, in the batch. Throws what the engine throws. */
  clear({ from, to }: SlotsOfRun, batch: WriteBatch): void {
    for (const database of this.#deps.databases.list) {
      const { prefix } = this.#countsOf(database);
      const [gte, lt] = [slotKey(prefix, from), slotKey(prefix, to + 1)];
      // The engine rewrites each table that has a range delete, and most slots need none.
      using cursor = this.#deps.engine.cursor({ gte, lt });
      if (cursor.next()) batch.deleteRange(gte, lt);
    }
    this.recount({ from, to });
  }

  /** Called when the database has a new generation, whose entries have another prefix. */
  raised(database: number): void {
    this.#counts[database] = undefined;
  }

  /** Deletes the entries of older generations, in the batch. */
  drop(database: number, olderThan: number, batch: WriteBatch): void {
    batch.deleteRange(generationPrefix(NAME, database, 0), generationPrefix(NAME, database, olderThan));
  }

  #countsOf(database: number): Counts {
    return (this.#counts[database] ??= {
      prefix: generationPrefix(NAME, database, this.#deps.generations.generationOf(database)),
      bySlot: new Uint32Array(SLOT_MAX + 1),
      changed: new Uint8Array(SLOT_MAX + 1).fill(1),
      endsMs: new Map(),
      position: { slot: 0, count: 0 },
      isLoaded: false,
    });
  }
}

function slotKey(prefix: Buffer, slot: number): Buffer {
  return Buffer.concat([prefix, slotPrefix(slot)]);
}

function keyOf(prefix: Buffer, address: Uint8Array): Buffer {
  return Buffer.concat([prefix, address.subarray(0, 2), address.subarray(PLACE_BYTES)]);
}

/** The prefix ends with the database and the generation, which follow the slot in an address. */
function addressOf(prefix: Buffer, key: Buffer): Buffer {
  const restAt = prefix.length + 2;
  return Buffer.concat([key.subarray(prefix.length, restAt), prefix.subarray(2 - PLACE_BYTES), key.subarray(restAt)]);
}
