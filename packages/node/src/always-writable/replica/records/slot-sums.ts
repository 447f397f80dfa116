/**
 * What the records of each slot add up to, kept by the write path: the 128-bit leaf by which replicas compare what they hold (the
 * lane-wise sum of the records' hashes), how many keys there are, and how many of them will expire.
 *
 *   node-local area   `sums/`, database u16, generation u32, 0x8000 + page u16 → the sums of 16 slots
 *                     `sums/`, database u16, generation u32, slot u16 → the sums of one slot, from earlier formats
 *   sums              leaf u32 × 4 | keys u32 | expiring u32
 *
 * A slot's sums are its part of the page plus its own entry, if there is one. Each write logs new − old as an addition
 * in its own batch, so the stored sums are exact after a crash, a refusal or a rollback. The engine applies additions
 * in place: a page takes one memtable entry per flush, however many writes change it.
 *
 * All sums of a database lie next to each other: a start reads them in one go, and they are in memory from then on.
 */
import { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import { addLanes } from '@kvd/lsm/internal';
import { type Hash128, prefixEnd, SLOT_MAX, ZERO_HASH } from '@kvd/replication';
import type { Timers } from '../../../runtime/runtime.ts';
import type { DatabaseEngine } from './databases-in-use.ts';
import { generationPrefix } from './known-address.ts';

/** The engine's merge operator that adds the lanes. Every node directory is opened with it. */
export const MERGE_OPERATOR = 'uint32-add';

const LANES = 6;
export const SUMS_BYTES = LANES * 4;
export const KEYS_LANE = 4;
export const EXPIRING_LANE = 5;
/** On disk: docs/internals/formats.md "Keys". */
const SLOTS_PER_PAGE = 16;
const FIRST_PAGE = 0x8000;
/** Work between two turns of the event loop, at the start: about a millisecond. */
const ENTRIES_PER_TURN = 256;

const NAME = Buffer.from('sums/');

/** Four lanes of the leaf, keys and expiring keys, modulo 2^32: the sums of a slot, or a change of them. */
export type Sums = Int32Array;

export interface KeyCount {
  readonly keys: number;
  /** How many of the keys will expire. */
  readonly expiring: number;
}

/** The sums of one database, in its current generation. */
interface Part {
  readonly prefix: Buffer;
  /** The key of a page. Its last two bytes are overwritten at each use. */
  readonly pageKey: Buffer;
  /** The sums of all slots, one behind the other. */
  readonly lanes: Uint32Array;
}

export class SlotSums {
  readonly #deps: DatabaseEngine;
  readonly #parts: (Part | undefined)[] = [];
  /** Slots to reload from the engine before their sums are used: a batch was refused, or they were unreadable. */
  readonly #stale = new Set<number>();
  /** The changes of one slot that are not in a batch yet. */
  readonly #change: Sums = newSums();
  #changedElement: Part | undefined;
  #changedSlot = 0;
  #isGathering = false;
  readonly #addition = Buffer.alloc(2 + SUMS_BYTES, SLOTS_PER_PAGE * LANES);
  readonly #additionView = new DataView(this.#addition.buffer, this.#addition.byteOffset);

  constructor(dependencies: DatabaseEngine) {
    this.#deps = dependencies;
  }

  /**
   * Loads the stored sums. Call it before any other method. Corruption does not stop the node from starting: the affected
   * slots are retried later.
   */
  async load(timers: Pick<Timers, 'defer'>): Promise<void> {
    for (const database of this.#deps.databases.list) {
      try {
        await this.#load(database, timers);
      } catch {
        for (let slot = 0; slot <= SLOT_MAX; slot++) this.#stale.add(slot);
      }
    }
  }

  async #load(database: number, timers: Pick<Timers, 'defer'>): Promise<void> {
    const { prefix, lanes } = this.#part(database);
    lanes.fill(0);
    using cursor = this.#deps.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) });
    for (let read = 1; cursor.next(); read++) {
      const [name, stored] = [cursor.key.readUInt16BE(prefix.length), cursor.valueView];
      const first = (name < FIRST_PAGE ? name : (name - FIRST_PAGE) * SLOTS_PER_PAGE) * LANES;
      for (let at = 0, lane = first; at < stored.length; at += 4, lane++)
        lanes[lane] = (lanes[lane] as number) + stored.readUInt32LE(at);
      if (read % ENTRIES_PER_TURN === 0) await new Promise<void>((resolve) => timers.defer(resolve));
    }
  }

  /**
   * The slot's leaf. Throws what the engine throws, like the other methods. Each anti-entropy round reads every slot's
   * leaf, and most are zero, so they share one zero value.
   */
  leaf(slot: number): Hash128 {
    return this.sum(slot, slot);
  }

  /** The sum of the leaves of the slots from `fromSlot` to `toSlot`, inclusive. */
  sum(fromSlot: number, toSlot: number): Hash128 {
    this.#refresh(fromSlot, toSlot);
    let [a, b, c, d] = [0, 0, 0, 0];
    for (const database of this.#deps.databases.list) {
      const { lanes } = this.#part(database);
      for (let at = fromSlot * LANES; at < (toSlot + 1) * LANES; at += LANES) {
        a = (a + (lanes[at] as number)) | 0;
        b = (b + (lanes[at + 1] as number)) | 0;
        c = (c + (lanes[at + 2] as number)) | 0;
        d = (d + (lanes[at + 3] as number)) | 0;
      }
    }
    return (a | b | c | d) === 0 ? ZERO_HASH : [a >>> 0, b >>> 0, c >>> 0, d >>> 0];
  }

  /** The key counts of one database in the slots from `fromSlot` to `toSlot`, inclusive. */
  count(database: number, fromSlot: number, toSlot: number): KeyCount {
    this.#refresh(fromSlot, toSlot);
    return this.countInMemory(database, fromSlot, toSlot);
  }

  /** Like `count`, but it reloads nothing. So it may be called while a batch is open, which the engine does not show yet. */
  countInMemory(database: number, fromSlot: number, toSlot: number): KeyCount {
    const { lanes } = this.#part(database);
    let [keys, expiring] = [0, 0];
    for (let at = fromSlot * LANES; at < (toSlot + 1) * LANES; at += LANES) {
      keys += lanes[at + KEYS_LANE] as number;
      expiring += lanes[at + EXPIRING_LANE] as number;
    }
    return { keys, expiring };
  }

  /** Whether the database has no record in the slot, not even a tombstone. */
  isEmpty(database: number, slot: number): boolean {
    this.#refresh(slot, slot);
    const { lanes } = this.#part(database);
    for (let at = slot * LANES; at < (slot + 1) * LANES; at++) if (lanes[at] !== 0) return false;
    return true;
  }

  /** Whether the sums in memory show for certain that the database has no record. It reads nothing. */
  areZero(database: number): boolean {
    return this.#stale.size === 0 && (this.#parts[database]?.lanes.every((lane) => lane === 0) ?? true);
  }

  /** Changes the sums of the slot here and in the batch. */
  add(database: number, slot: number, change: Sums, batch: WriteBatch): void {
    const part = this.#part(database);
    if (this.#isGathering && (part !== this.#changedElement || slot !== this.#changedSlot)) this.#log(batch);
    this.#changedElement = part;
    this.#changedSlot = slot;
    for (let lane = 0, at = slot * LANES; lane < LANES; lane++, at++) {
      part.lanes[at] = (part.lanes[at] as number) + (change[lane] as number);
      this.#change[lane] = (this.#change[lane] as number) + (change[lane] as number);
    }
    if (!this.#isGathering) this.#log(batch);
  }

  /** Until `write`, consecutive changes of one slot become one addition. They must all be for the same batch. */
  gather(): void {
    this.#isGathering = true;
  }

  /** Puts the rest of what was gathered into the batch, or drops it. */
  write(batch: WriteBatch | undefined): void {
    this.#isGathering = false;
    this.#log(batch);
  }

  #log(batch: WriteBatch | undefined): void {
    const part = this.#changedElement;
    if (part === undefined) return;
    this.#changedElement = undefined;
    const addition = this.#addition;
    addition[1] = (this.#changedSlot % SLOTS_PER_PAGE) * LANES;
    for (let lane = 0; lane < LANES; lane++) {
      this.#additionView.setInt32(2 + lane * 4, this.#change[lane] as number, true);
      this.#change[lane] = 0;
    }
    if (batch !== undefined) addLanes(batch, pageKeyOf(part, this.#changedSlot), addition);
  }

  /** Overwrites the slot's sums, whatever was stored. The batch must not have changed them before. */
  set(database: number, slot: number, sums: Sums, batch: WriteBatch): void {
    const part = this.#part(database);
    // Read the engine: older sums may have reappeared when newer ones were lost.
    this.#reload(part, slot);
    const change = sums.map((value, lane) => value - (part.lanes[slot * LANES + lane] as number));
    if (change.some((lane) => lane !== 0)) this.add(database, slot, change, batch);
    this.#stale.delete(slot);
  }

  /** The batch that changed the slot's sums was refused. */
  forget(slot: number): void {
    this.#stale.add(slot);
  }

  /** Called when the database has a new generation, which is still empty. */
  raised(database: number): void {
    this.#parts[database] = undefined;
  }

  /** Deletes the sums of older generations, in the batch. */
  drop(database: number, olderThan: number, batch: WriteBatch): void {
    batch.deleteRange(generationPrefix(NAME, database, 0), generationPrefix(NAME, database, olderThan));
  }

  /** The engine key of the slot's own entry. */
  keyOf(database: number, slot: number): Buffer {
    return keyOf(this.#part(database).prefix, slot);
  }

  #refresh(fromSlot: number, toSlot: number): void {
    for (const slot of this.#stale) {
      if (slot < fromSlot || slot > toSlot) continue;
      for (const database of this.#deps.databases.list) this.#reload(this.#part(database), slot);
      this.#stale.delete(slot);
    }
  }

  #reload(part: Part, slot: number): void {
    const own = this.#deps.engine.getSync(keyOf(part.prefix, slot));
    const page = this.#deps.engine.getSync(pageKeyOf(part, slot));
    const inPage = (slot % SLOTS_PER_PAGE) * SUMS_BYTES;
    for (let lane = 0; lane < LANES; lane++)
      part.lanes[slot * LANES + lane] =
        (own?.readUInt32LE(lane * 4) ?? 0) + (page?.readUInt32LE(inPage + lane * 4) ?? 0);
  }

  #part(database: number): Part {
    const known = this.#parts[database];
    if (known !== undefined) return known;
    const prefix = generationPrefix(NAME, database, this.#deps.generations.generationOf(database));
    const lanes = new Uint32Array((SLOT_MAX + 1) * LANES);
    return (this.#parts[database] = { prefix, pageKey: keyOf(prefix, 0), lanes });
  }
}

export function newSums(): Sums {
  return new Int32Array(LANES);
}

function pageKeyOf({ pageKey }: Part, slot: number): Buffer {
  const page = FIRST_PAGE + Math.floor(slot / SLOTS_PER_PAGE);
  pageKey[pageKey.length - 2] = page >>> 8;
  pageKey[pageKey.length - 1] = page;
  return pageKey;
}

function keyOf(prefix: Buffer, slot: number): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + 2);
  key.set(prefix);
  key.writeUInt16BE(slot, prefix.length);
  return key;
}
