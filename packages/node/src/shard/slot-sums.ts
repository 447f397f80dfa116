/**
 * What the records of each slot add up to, kept by the write path: the 128-bit leaf by which replicas compare what they hold (the
 * lane-wise sum of the records' hashes), how many keys there are, and how many of them will expire.
 *
 *   node-local area   `sums/`, database u16, generation u32, slot u16 → leaf u32 × 4 | keys u32 | expiring u32
 *
 * Each write adds new − old by a merge operand in the batch of the write itself, so that a replay after a crash is exact. All sums
 * of a database lie next to each other: a start reads them in one go, and they are in memory from then on.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import {
  FAMILY,
  type Hash128,
  LOCAL_SLOT,
  localKey,
  prefixEnd,
  SLOT_MAX,
  slotHashKey,
  slotOfAddress,
  slotPrefix,
  ZERO_HASH,
} from '@kvd/replication';
import type { Timers } from '../runtime/runtime.ts';
import type { DatabasesInUse } from './databases-in-use.ts';
import type { Generations } from './known-address.ts';

/** The engine's merge operator that adds the lanes. Every node directory is opened with it. */
export const MERGE_OPERATOR = 'uint32-add';

const LANES = 6;
const SUMS_BYTES = LANES * 4;
const KEYS_LANE = 4;
const EXPIRING_LANE = 5;
/** Work between two turns of the event loop, at the start: about a millisecond. */
const SUMS_PER_TURN = 256;
const LEAVES_PER_BATCH = 64;

const NAME = Buffer.from('sums/');

/** What a write changes. Counts may be negative. */
export interface SumsChange {
  readonly leaf: Hash128;
  readonly keys: number;
  readonly expiring: number;
}

export interface KeyCount {
  readonly keys: number;
  /** How many of the keys will expire. */
  readonly expiring: number;
}

/** The sums of one database, in its current generation. */
interface Part {
  readonly prefix: Buffer;
  /** The sums of all slots, one behind the other. */
  readonly lanes: Uint32Array;
}

export interface SlotSumsDependencies {
  readonly engine: Engine;
  readonly databases: DatabasesInUse;
  readonly generations: Generations;
}

export class SlotSums {
  readonly #deps: SlotSumsDependencies;
  readonly #parts: (Part | undefined)[] = [];
  /** Slots to reload from the engine before their sums are used: a batch was refused, or they were unreadable. */
  readonly #stale = new Set<number>();
  /** The summed changes of one batch, by slot and database, to write once. If undefined, each is written separately. */
  #gathered: Map<number, Int32Array> | undefined;

  constructor(dependencies: SlotSumsDependencies) {
    this.#deps = dependencies;
  }

  /**
   * Loads the stored sums. Call it before any other method. Damage does not stop the node from starting: the affected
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
    using cursor = this.#deps.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) });
    for (let read = 1; cursor.next(); read++) {
      setLanes(lanes, cursor.key.readUInt16BE(prefix.length), cursor.value);
      if (read % SUMS_PER_TURN === 0) await nextTurn(timers);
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
    const { lanes } = this.#part(database);
    let [keys, expiring] = [0, 0];
    for (let at = fromSlot * LANES; at < (toSlot + 1) * LANES; at += LANES) {
      keys += lanes[at + KEYS_LANE] as number;
      expiring += lanes[at + EXPIRING_LANE] as number;
    }
    return { keys, expiring };
  }

  /** Changes the sums of the slot here and in the batch. */
  add(database: number, slot: number, { leaf, keys, expiring }: SumsChange, batch: WriteBatch): void {
    const { lanes, prefix } = this.#part(database);
    const sum = this.#gathered === undefined ? undefined : this.#gatheredOf(database, slot);
    const operand = sum === undefined ? Buffer.allocUnsafe(SUMS_BYTES) : undefined;
    for (let lane = 0; lane < LANES; lane++) {
      const change = lane === KEYS_LANE ? keys : lane === EXPIRING_LANE ? expiring : (leaf[lane] as number);
      const at = slot * LANES + lane;
      lanes[at] = (lanes[at] as number) + change;
      if (sum !== undefined) sum[lane] = (sum[lane] as number) + change;
      operand?.writeInt32LE(change | 0, lane * 4);
    }
    if (operand !== undefined) batch.merge(keyOf(prefix, slot), operand);
  }

  #gatheredOf(database: number, slot: number): Int32Array {
    const gathered = this.#gathered as Map<number, Int32Array>;
    const name = database * (SLOT_MAX + 1) + slot;
    let sum = gathered.get(name);
    if (sum === undefined) gathered.set(name, (sum = new Int32Array(LANES)));
    return sum;
  }

  /** Buffers the following additions until `write`. */
  gather(): void {
    this.#gathered = new Map();
  }

  /** Puts what was gathered into the batch, or drops it. */
  write(batch: WriteBatch | undefined): void {
    const gathered = this.#gathered ?? new Map<number, Int32Array>();
    this.#gathered = undefined;
    if (batch === undefined) return;
    for (const [name, sum] of gathered) {
      const operand = Buffer.allocUnsafe(SUMS_BYTES);
      sum.forEach((change, lane) => void operand.writeInt32LE(change, lane * 4));
      batch.merge(this.#key(Math.floor(name / (SLOT_MAX + 1)), name % (SLOT_MAX + 1)), operand);
    }
  }

  /** Overwrites the slot's sums, whatever was stored. */
  set(database: number, slot: number, { leaf, keys, expiring }: SumsChange, batch: WriteBatch): void {
    const { lanes, prefix } = this.#part(database);
    const values = [...leaf, keys, expiring];
    const isNothing = values.every((value, lane) => value === 0 && lanes[slot * LANES + lane] === 0);
    // Check the engine too: older sums may have reappeared when newer ones were lost.
    if (isNothing && this.#deps.engine.getSync(keyOf(prefix, slot)) === undefined) return;
    const stored = Buffer.allocUnsafe(SUMS_BYTES);
    values.forEach((value, lane) => void stored.writeUInt32LE(value >>> 0, lane * 4));
    setLanes(lanes, slot, stored);
    this.#stale.delete(slot);
    batch.put(keyOf(prefix, slot), stored);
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
    batch.deleteRange(slotSumsPrefix(database, 0), slotSumsPrefix(database, olderThan));
  }

  /**
   * Version 0.1 directories store each slot's leaf beside its records, and count no keys. This moves each leaf into the
   * sums. A crash midway is harmless: a moved leaf is not found again.
   */
  async adoptLeaves(group: number): Promise<void> {
    const batch = new WriteBatch().useReserve();
    for (let slot = this.#nextSlotInUse(0); slot <= SLOT_MAX; slot = this.#nextSlotInUse(slot + 1)) {
      this.#adoptLeaf(slot, group, batch);
      if (batch.count < LEAVES_PER_BATCH) continue;
      await committed(this.#deps.engine, batch);
      batch.clear().useReserve();
    }
    await committed(this.#deps.engine, batch);
  }

  #adoptLeaf(slot: number, group: number, batch: WriteBatch): void {
    const { engine, databases, generations } = this.#deps;
    for (const keyspace of databases.list) {
      const old = slotHashKey({ slot, keyspace, generation: generations.generationOf(keyspace) }, group);
      const leaf = engine.getSync(old);
      if (leaf === undefined) continue;
      const sums = Buffer.alloc(SUMS_BYTES);
      sums.set(leaf);
      batch.put(this.#key(keyspace, slot), sums).delete(old);
    }
  }

  #nextSlotInUse(slot: number): number {
    if (slot > SLOT_MAX) return slot;
    using cursor = this.#deps.engine.cursor({ gte: slotPrefix(slot), lt: slotPrefix(LOCAL_SLOT) });
    return cursor.next() ? slotOfAddress(cursor.key) : SLOT_MAX + 1;
  }

  #refresh(fromSlot: number, toSlot: number): void {
    for (const slot of this.#stale) {
      if (slot < fromSlot || slot > toSlot) continue;
      for (const database of this.#deps.databases.list) {
        setLanes(this.#part(database).lanes, slot, this.#deps.engine.getSync(this.#key(database, slot)));
      }
      this.#stale.delete(slot);
    }
  }

  #part(database: number): Part {
    return (this.#parts[database] ??= {
      prefix: slotSumsPrefix(database, this.#deps.generations.generationOf(database)),
      lanes: new Uint32Array((SLOT_MAX + 1) * LANES),
    });
  }

  #key(database: number, slot: number): Buffer {
    return keyOf(this.#part(database).prefix, slot);
  }
}

function keyOf(prefix: Buffer, slot: number): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + 2);
  key.set(prefix);
  key.writeUInt16BE(slot, prefix.length);
  return key;
}

/** The key prefix of the sums of one generation of a database. The slot follows it. */
export function slotSumsPrefix(database: number, generation: number): Buffer {
  const place = Buffer.allocUnsafe(6);
  place.writeUInt16BE(database, 0);
  place.writeUInt32BE(generation, 2);
  return localKey(FAMILY.nodeState, Buffer.concat([NAME, place]));
}

function setLanes(lanes: Uint32Array, slot: number, stored: Buffer | undefined): void {
  for (let lane = 0; lane < LANES; lane++) lanes[slot * LANES + lane] = stored?.readUInt32LE(lane * 4) ?? 0;
}

function nextTurn(timers: Pick<Timers, 'defer'>): Promise<void> {
  return new Promise((resolve) => timers.defer(resolve));
}

function committed(engine: Engine, batch: WriteBatch): Promise<void> {
  return new Promise((resolve, reject) => {
    engine.commit(batch, 'os', (error) => (error === undefined ? resolve() : reject(error)));
  });
}
