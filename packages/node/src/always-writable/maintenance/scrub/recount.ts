/**
 * Prepares a directory for the counts that the write path keeps (slot-sums.ts, expiry-index.ts). A version 0.1
 * directory has no counts. Its leaves are moved before the node serves requests, and its keys are counted in the
 * background, in small steps.
 *
 *   node-local area   `counted` → the engine key up to which records are counted, itself included; empty: all are
 *
 * A step counts some records and moves the frontier in one batch, so that each record is counted once, whenever the node stops.
 *
 * After data was lost to corruption, the counts still include the lost records. Those slots are recounted:
 *
 *   node-local area   `recount` → one bit for each slot that is yet to be counted anew; absent: none is
 */
import { Buffer } from 'node:buffer';
import { type Cursor, WriteBatch } from '@kvd/lsm';
import { FAMILY, LOCAL_SLOT, localKey, SLOT_MAX, slotPrefix } from '@kvd/replication';
import { clearSlots, recountSlot } from '../../replica/records/slot-recount.ts';
import { adoptLeaves, countRecords, nextSlotInUse } from '../old-formats/format-1-counts.ts';
import { BackgroundJob } from '../../../resources/background.ts';
import type { JobDependencies } from '../../replica/dependencies.ts';

const COUNTED = localKey(FAMILY.nodeState, Buffer.from('counted'));
const RECOUNT = localKey(FAMILY.nodeState, Buffer.from('recount'));
const ALL = Buffer.alloc(0);
/** Sorts before the first key that a slot can have. */
const NOTHING_YET = Buffer.from([0]);
/** Work of one step: one or two milliseconds. */
const ENTRIES_PER_STEP = 256;
const SLOTS_PER_STEP = 64;
const PAUSE_AFTER_ERROR_MS = 200;

export const ALL_SLOTS: readonly number[] = Array.from({ length: SLOT_MAX + 1 }, (_, slot) => slot);

export interface RecountDependencies extends JobDependencies<'sums' | 'keeper' | 'hints'> {
  /** The N by which version 0.1 named its leaves. */
  readonly group: number;
}

export class Recount {
  readonly #deps: RecountDependencies;
  /** Slots that must be recounted. */
  readonly #again = new Set<number>();
  /** Slots that the next start must recount, if the node stops now. */
  readonly #marked = new Set<readonly number[]>();
  readonly #next: BackgroundJob;
  #isHeld = false;
  #isRebuilding = false;

  constructor(dependencies: RecountDependencies) {
    this.#deps = dependencies;
    this.#next = new BackgroundJob(dependencies, () => this.#goOn());
  }

  /** Loads the stored counts. Call it before the node reads or writes any record. */
  async load(): Promise<void> {
    const { engine, sums, keeper, timers, group } = this.#deps;
    let counted = engine.getSync(COUNTED);
    if (counted === undefined) {
      counted = nextSlotInUse(engine, 0) <= SLOT_MAX ? NOTHING_YET : ALL;
      await adoptLeaves(keeper, group);
      engine.commit(new WriteBatch().put(COUNTED, counted).useReserve(), 'os', () => {});
    }
    const again = engine.getSync(RECOUNT) ?? ALL;
    for (let slot = 0; slot < again.length * 8; slot++) {
      if (((again[slot >> 3] as number) & (1 << (slot & 7))) !== 0) this.#again.add(slot);
    }
    this.#isRebuilding = this.#again.size > 0;
    await sums.load(timers);
    keeper.frontier = counted.length === 0 ? undefined : counted;
  }

  /**
   * Schedules a recount of slots that lost records when corrupt data was removed. Call it before the next durable write
   * that relies on the recount.
   */
  recount(slots: Iterable<number>): void {
    this.#isRebuilding = this.isRebuilding;
    for (const slot of slots) {
      this.#again.add(slot);
      this.#deps.keeper.recounted.delete(slot);
    }
    this.#deps.engine.commit(this.#noteAgain(new WriteBatch().useReserve()), 'os', () => {});
    this.wake();
  }

  /** Call it before records arrive apart from their counts. Until `unmark`, a restart recounts the slots. */
  mark(slots: readonly number[], batch: WriteBatch): void {
    this.#marked.add(slots);
    this.#noteAgain(batch);
  }

  /** Takes the array that `mark` has got. Returns a new batch, to which the caller adds the counts. */
  unmark(slots: readonly number[]): WriteBatch {
    this.#marked.delete(slots);
    return this.#noteAgain(new WriteBatch().useReserve());
  }

  /** Pauses counting while corrupt tables are removed: parts of them are still readable, but will soon be gone. */
  set isHeld(isHeld: boolean) {
    this.#isHeld = isHeld;
    if (!isHeld) this.wake();
  }

  /** Whether a recount that was due at the start still goes on. After a salvage its slots have no counts at all. */
  get isRebuilding(): boolean {
    return this.#isRebuilding && this.#again.size > 0;
  }

  /** Whether the slot's sums may still include lost records. */
  isDue(slot: number): boolean {
    return this.#again.has(slot);
  }

  /**
   * Recounts the slot now, if that is due and possible. The order of its sorted sets is kept with the counts, and a
   * command is about to use it. Call it only while nothing is being written.
   */
  countNow(slot: number): void {
    if (this.#again.has(slot) && !this.#isHeld) this.#countAgain([slot], Infinity);
  }

  /** The fraction of the data that is counted correctly, from 0 to 1. */
  get progress(): number {
    return Math.min(this.#deps.keeper.progress, 1 - this.#again.size / (SLOT_MAX + 1));
  }

  /** Goes on in the background until all is counted. */
  wake(): void {
    const isDue = this.#again.size > 0 || this.#deps.keeper.frontier !== undefined;
    if (isDue && !this.#next.isDue) this.#next.soon();
  }

  /** Writes the frontier again, because the stored one may be lost. */
  save(batch: WriteBatch): void {
    batch.put(COUNTED, this.#deps.keeper.frontier ?? ALL);
  }

  stop(): void {
    this.#next.stop();
  }

  #goOn(): void {
    if (this.#isHeld) return;
    if (this.#again.size > 0) this.#countAgain(this.#again, ENTRIES_PER_STEP);
    else this.#step();
  }

  /** Recounts as many due slots as fit in one step. A slot with more than `recordsMax` records goes on in the next. */
  #countAgain(due: Iterable<number>, recordsMax: number): void {
    const { engine, keeper, hints } = this.#deps;
    const batch = new WriteBatch();
    const slots: number[] = [];
    const failed = (): void => {
      for (const slot of slots) {
        this.#again.add(slot);
        keeper.recounted.delete(slot);
        keeper.forget(slot);
      }
      if (!this.#next.isDue) this.#next.after(PAUSE_AFTER_ERROR_MS);
    };
    try {
      // All slots of the step share one cursor: opening a cursor costs more than counting a slot.
      using cursor = engine.cursor({ lt: slotPrefix(LOCAL_SLOT) });
      // The slots in [from, next) are empty and are not searched. In a small directory most slots are empty.
      let [from, next] = [0, 0];
      let records = 0;
      for (const slot of due) {
        slots.push(slot);
        if (slot < from || slot >= next) [from, next] = [slot, firstSlotInUse(cursor, slot)];
        if (slot < next) clearSlots(keeper, batch, slot);
        else {
          records += recountSlot(keeper, batch, { slot, recordsMax }, cursor);
          if (keeper.recounted.has(slot)) break;
          hints.markAgain(slot, batch, cursor);
        }
        this.#again.delete(slot);
        if (records >= ENTRIES_PER_STEP || slots.length === SLOTS_PER_STEP) break;
      }
    } catch (error) {
      this.#deps.engine.report(error);
      return failed();
    }
    engine.commit(this.#noteAgain(batch), 'os', (error) => (error === undefined ? this.wake() : failed()));
  }

  #noteAgain(batch: WriteBatch): WriteBatch {
    if (this.#again.size + this.#marked.size === 0) return batch.delete(RECOUNT);
    const bits = Buffer.alloc((SLOT_MAX + 1) / 8);
    for (const slots of [this.#again, ...this.#marked])
      for (const slot of slots) bits[slot >> 3] = (bits[slot >> 3] as number) | (1 << (slot & 7));
    return batch.put(RECOUNT, bits);
  }

  #step(): void {
    const { engine, keeper } = this.#deps;
    const { frontier } = keeper;
    if (frontier === undefined) return;
    const batch = new WriteBatch();
    const slots = new Set<number>();
    const failed = (): void => {
      for (const slot of slots) keeper.forget(slot);
      keeper.frontier = frontier;
      this.#next.after(PAUSE_AFTER_ERROR_MS);
    };
    try {
      keeper.frontier = countRecords(keeper, frontier, batch, slots);
    } catch (error) {
      this.#deps.engine.report(error);
      // What cannot be read now is counted once it has been repaired.
      return failed();
    }
    batch.put(COUNTED, keeper.frontier ?? ALL);
    engine.commit(batch, 'os', (error) => (error === undefined ? this.wake() : failed()));
  }
}

/** For a directory with records but no counts: makes the next start recount all slots. */
export function countAnew(batch: WriteBatch): WriteBatch {
  return batch.put(COUNTED, ALL).put(RECOUNT, Buffer.alloc((SLOT_MAX + 1) / 8, 0xff));
}

/** The first slot with data at or after `slot`. */
function firstSlotInUse(cursor: Cursor, slot: number): number {
  cursor.seek(slotPrefix(slot));
  return cursor.next() ? cursor.key.readUInt16BE(0) : SLOT_MAX + 1;
}
