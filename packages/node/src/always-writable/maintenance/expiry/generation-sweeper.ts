/**
 * Drops the data of older generations in the background: records, hints and leaves of databases that were emptied.
 * Nothing waits for this, because such data is no longer read, accepted or sent. Within a slot, all older generations
 * of a database form one range of keys, across all families.
 *
 *   a generation rises, or the node starts ─► some slots at a time: deletes, or a range delete ─► a pass that found none ─► marked
 *
 *   node-local area   `swept/`, database u16 → generation u32: nothing older than this is left
 *
 * The mark is written after a pass over all slots that found nothing: what slipped in behind the first pass goes in the second,
 * and after a crash a pass is begun again. When each database in use is marked with its present generation, nothing is due. The marks
 * are also kept in memory: whether something is due can be asked of a node whose engine has failed or is closed.
 *
 * Tenures: an actor that says "(A, c)" of a record must hold all that A issued for it up to c. That is why dropping
 * data ends tenures elsewhere. Here it need not. The claim is about one record, a record is identified by its address,
 * and the address contains the generation. This node never again coordinates, merges or serves a record of an older
 * generation, because generations never fall and are durable before they take effect. So nobody needs A to hold those
 * records. The dots of the new generation's records were issued later, with counters that no old context covers.
 */
import { Buffer } from 'node:buffer';
import { WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey, prefixEnd, SLOT_MAX, slotOfAddress, slotPrefix } from '@kvd/replication';
import { BackgroundJob } from '../../../resources/background.ts';
import type { JobDependencies } from '../../replica/dependencies.ts';
import { placeOf } from '../../replica/records/known-address.ts';

/** A step ends after this many deletes: about a millisecond of work. */
const DELETES_PER_STEP = 128;
/** The engine rewrites each table that has a range delete. So a slot gets one only where it has more keys than this, or larger values. */
const KEYS_ONE_BY_ONE = 64;
const BYTES_ONE_BY_ONE = 64 * 1024;
/** After a pass that has deleted this much, the memtable is flushed. */
const FLUSHED_BYTES_MIN = 4 * 1024 * 1024;
const LOOKS_PER_STEP = 1024;
/** One look skips up to this many empty slots. */
const SLOTS_PER_LOOK = 32;
/** The pause after the engine was too busy, or could not read. */
const PAUSE_AFTER_ERROR_MS = 1000;
const MARKS = localKey(FAMILY.nodeState, Buffer.from('swept/'));

export interface GenerationSweeperDependencies extends JobDependencies<'keeper'> {
  readonly flushes?: { oldestNeeded(database?: number): number };
  readonly probe?: (name: string) => void;
}

/** A walk over all slots, for one database. */
interface Pass {
  readonly database: number;
  /** Records of older generations are removed. */
  readonly generation: number;
  slot: number;
  found: boolean;
  /** At least this much was deleted. */
  bytes: number;
}

export class GenerationSweeper {
  /** Slots in which something was dropped. */
  readonly counters = { slots: 0, passes: 0, errors: 0 };
  readonly #deps: GenerationSweeperDependencies;
  /** By database: what its mark says. */
  readonly #marks = new Map<number, number>();
  #pass: Pass | undefined;
  readonly #next: BackgroundJob;
  #isCommitting = false;

  constructor(dependencies: GenerationSweeperDependencies) {
    this.#deps = dependencies;
    this.#next = new BackgroundJob(dependencies, () => this.#step());
    dependencies.databases.onUse((database) => {
      if (dependencies.generations.generationOf(database) > 0) dependencies.probe?.('first-use-after-flush');
      this.wake();
    });
    using cursor = dependencies.engine.cursor({ gte: MARKS, lt: prefixEnd(MARKS) });
    while (cursor.next()) this.#marks.set(cursor.key.readUInt16BE(MARKS.length), cursor.value.readUInt32BE(0));
  }

  /** Something may be due: the node has started, or a generation has risen. */
  wake(): void {
    if (!this.#next.isDue && !this.#isCommitting && this.#due().length > 0) this.#next.soon();
  }

  /** Databases in which older data may be left. */
  get pending(): number {
    return this.#due().length;
  }

  stop(): void {
    this.#next.stop();
  }

  #step(): void {
    try {
      const pass = this.#currentPass();
      if (pass === undefined) return;
      this.#commit(pass, this.#removalsOf(pass));
    } catch (error) {
      this.#deps.engine.report(error);
      this.#failed();
    }
  }

  #currentPass(): Pass | undefined {
    const [database] = this.#pass === undefined ? this.#due() : [];
    if (database === undefined) return this.#pass;
    const generation = this.#firstKept(database);
    this.#pass = { database, generation, slot: 0, found: false, bytes: 0 };
    return this.#pass;
  }

  #due(): readonly number[] {
    return this.#deps.databases.list.filter((each) => (this.#marks.get(each) ?? 0) < this.#firstKept(each));
  }

  /** The present generation, or an earlier one that still waits for its checkpoint or has late writes. */
  #firstKept(database: number): number {
    const { generations, flushes } = this.#deps;
    return Math.min(generations.generationOf(database), flushes?.oldestNeeded(database) ?? Infinity);
  }

  /** Moves the pass on by a step. */
  #removalsOf(pass: Pass): WriteBatch {
    // Use the reserve: the deletes take a few bytes, and free many more.
    const batch = new WriteBatch().useReserve();
    const { database, generation } = pass;
    for (let looks = 0; pass.slot <= SLOT_MAX && batch.count < DELETES_PER_STEP; looks++) {
      if (looks === LOOKS_PER_STEP || (looks > 0 && this.#deps.background.isSliceSpent)) break;
      const { slot } = pass;
      const oldest = placeOf(slot, database, 0);
      const present = placeOf(slot, database, generation);
      const next = this.#nextKey(oldest, slot + SLOTS_PER_LOOK);
      if (next !== undefined && Buffer.compare(next, present) < 0) {
        const bytes = this.#remove(next, present, batch);
        pass.bytes += bytes;
        this.#deps.keeper.freedBytes += bytes;
        pass.found = true;
        this.counters.slots++;
      }
      pass.slot = next === undefined ? slot + SLOTS_PER_LOOK : Math.max(slot + 1, slotOfAddress(next));
    }
    return batch;
  }

  /** Deletes all keys from `first`, which exists, up to `end`. Returns the size of the values that it has seen. */
  #remove(first: Buffer, end: Buffer, batch: WriteBatch): number {
    batch.savepoint();
    using cursor = this.#deps.engine.cursor({ gte: first, lt: end });
    let bytes = 0;
    for (let keys = 1; cursor.next(); keys++) {
      bytes += cursor.valueView.length;
      if (keys > KEYS_ONE_BY_ONE || bytes > BYTES_ONE_BY_ONE) {
        batch.rollback();
        batch.deleteRange(first, end);
        break;
      }
      batch.delete(cursor.key);
    }
    return bytes;
  }

  /** The next existing key before the slot. Deleted keys are skipped one by one, so each look must be short. */
  #nextKey(from: Buffer, beforeSlot: number): Buffer | undefined {
    using cursor = this.#deps.engine.cursor({ gte: from, lt: slotPrefix(Math.min(beforeSlot, SLOT_MAX + 1)) });
    return cursor.next() ? Buffer.from(cursor.key) : undefined;
  }

  #commit(pass: Pass, batch: WriteBatch): void {
    const isClean = pass.slot > SLOT_MAX && this.#end(pass, batch);
    this.#isCommitting = true;
    this.#deps.engine.commit(batch, 'os', (error) => {
      this.#isCommitting = false;
      if (error !== undefined) return this.#failed();
      if (isClean) this.#marks.set(pass.database, pass.generation);
      // Deletes free no space before they are in a table. The engine logs a failed flush, and retries it.
      if (pass.slot > SLOT_MAX && pass.bytes >= FLUSHED_BYTES_MIN) this.#deps.engine.flush().catch(() => {});
      this.#next.soon();
    });
  }

  /** True when the pass has found nothing, and the mark is in the batch. */
  #end(pass: Pass, batch: WriteBatch): boolean {
    this.#pass = undefined;
    this.counters.passes++;
    if (pass.found) return false;
    const swept = Buffer.alloc(4);
    swept.writeUInt32BE(pass.generation);
    batch.put(markOf(pass.database), swept);
    this.#deps.keeper.drop(pass.database, pass.generation, batch);
    return true;
  }

  /** The pass restarts later, and does not find again what it has already removed. */
  #failed(): void {
    this.counters.errors++;
    this.#pass = undefined;
    this.#next.after(PAUSE_AFTER_ERROR_MS);
  }
}

function markOf(database: number): Buffer {
  return Buffer.concat([MARKS, Buffer.from([database >>> 8, database & 0xff])]);
}
