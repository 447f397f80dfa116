/**
 * Merges many states in few engine batches, so that they share the engine's work and one sync. Two states of one record
 * are never in the same batch: the second is merged with what is stored. A refused item leaves nothing behind, and the
 * other items are stored without it.
 */
import type { Durability, Engine, WriteBatch } from '@kvd/lsm';
import { ColdRead } from '@kvd/lsm/internal';
import { isBundle, type RefusedItem, type ReplicaItem, slotOfAddress } from '@kvd/replication';
import type { Job } from '../../database/executor/long-work.ts';
import type { Scheduler } from '../../resources/scheduler.ts';
import type { LongWrites } from './long-writes/long-writes.ts';

/** The turn's budget is checked after this many items. */
const ITEMS_PER_BATCH = 64;
/** Far below a quarter of a memtable, the size at which a batch gets its own log and table. */
const BATCH_BYTES = 64 * 1024;

/** What stands for each item of the batch that is being filled. */
const names = new Int32Array(ITEMS_PER_BATCH);

/** Calls `resume` once the stored records of the items are loaded, and never within this call. */
export type WhenLoaded = (items: readonly ReplicaItem[], resume: () => void) => void;

/** Stands in for the reason of a refusal. */
const COLD = 'cold';

export interface LongMerge {
  isLong(item: ReplicaItem): boolean;
  /** `done` gets the reason for a refusal, or ''. */
  merge(item: ReplicaItem, done: (refusal: string) => void): Job;
}

export interface GroupedMergeDependencies {
  readonly engine: Engine;
  /** A shared batch, used only between two events. */
  readonly batch: WriteBatch;
  readonly scheduler: Pick<Scheduler, 'isSpent' | 'later'>;
  /**
   * Merges the item with the stored record, into the batch. Returns the reason for a refusal, or ''. An exception means
   * corruption. Unless `mayWait`, it may throw ColdRead before it changes anything.
   */
  readonly put: (batch: WriteBatch, item: ReplicaItem, mayWait: boolean) => string;
  /** Without it, the merge waits for the disk on the main thread. */
  readonly whenLoaded: WhenLoaded | undefined;
  /** Called when the changes for an item of this slot did not reach the engine. */
  readonly undo: (slot: number) => void;
  readonly longWrites: LongWrites;
  /** For the writes of coordinators. */
  readonly long: LongMerge | undefined;
  readonly durability: Durability;
  readonly done: (refused: readonly RefusedItem[]) => void;
}

export class GroupedMerge {
  readonly #deps: GroupedMergeDependencies;
  readonly #items: readonly ReplicaItem[];
  readonly #refused: RefusedItem[] = [];
  readonly #hasBundles: boolean;
  #next = 0;
  /** Undefined once the records have been loaded. */
  #whenLoaded: WhenLoaded | undefined;
  /** Batches that are not answered yet, and the loop itself. */
  #open = 1;

  constructor(dependencies: GroupedMergeDependencies, items: readonly ReplicaItem[]) {
    this.#deps = dependencies;
    this.#items = items;
    this.#whenLoaded = dependencies.whenLoaded;
    this.#hasBundles = items.some(({ record }) => isBundle(record));
  }

  /**
   * Merges as much per turn as the budget allows; clients are served between turns. Calls `done` once everything is as
   * durable as asked.
   */
  run(): void {
    const { scheduler, longWrites } = this.#deps;
    while (this.#next < this.#items.length) {
      const item = this.#items[this.#next] as ReplicaItem;
      if (!longWrites.isIdle && this.#mustWait(item))
        return longWrites.wait(slotOfAddress(item.address), () => this.run());
      if (this.#hasBundles && this.#deps.long?.isLong(item)) this.#startLong(this.#deps.long, item);
      else if (!this.#commitNext()) return this.#load();
      if (scheduler.isSpent && this.#next < this.#items.length) return scheduler.later(() => this.run());
    }
    this.#close();
  }

  #load(): void {
    const whenLoaded = this.#whenLoaded as WhenLoaded;
    this.#whenLoaded = undefined;
    whenLoaded(this.#items.slice(this.#next), () => this.run());
  }

  /** A repair keeps no order with writes, and must not be overtaken by the background job that drops its slot. */
  #mustWait({ address }: ReplicaItem): boolean {
    const [{ longWrites, long }, slot] = [this.#deps, slotOfAddress(address)];
    return long === undefined ? longWrites.runningSlot === slot : longWrites.holds(slot);
  }

  #startLong(long: LongMerge, item: ReplicaItem): void {
    const at = this.#next++;
    this.#open++;
    const job = long.merge(item, (refusal) => {
      if (refusal !== '') this.#refuse(at, refusal);
      this.#close();
    });
    this.#deps.longWrites.start(slotOfAddress(item.address), job);
  }

  /**
   * Commits one batch. It ends at its size limit, at a record that it already contains, or at a refused item. Returns
   * false if it has ended at an item that would wait for the disk.
   */
  #commitNext(): boolean {
    const first = this.#next;
    // Wait for space: a refused write would be missing here, and the client might be told that it failed, only because
    // this node is behind with its flushes.
    const batch = this.#deps.batch.clear().waitForRoom();
    let refusal = '';
    const end = Math.min(first + ITEMS_PER_BATCH, this.#items.length);
    while (this.#next < end && batch.byteLength < BATCH_BYTES) {
      const item = this.#items[this.#next] as ReplicaItem;
      if (!this.#deps.longWrites.isIdle && this.#mustWait(item)) break;
      if (this.#hasBundles && this.#next > first && this.#deps.long?.isLong(item)) break;
      // A bundle's records all lie in its slot. Two addresses with the same hash only end a batch early.
      const name = this.#hasBundles ? slotOfAddress(item.address) : nameOf(item.address);
      names[this.#next - first] = name;
      if (names.indexOf(name) < this.#next - first) break;
      batch.savepoint();
      refusal = this.#put(batch, item);
      if (refusal !== '') break;
      this.#next++;
    }
    if (refusal !== '') batch.rollback();
    if (this.#next > first) this.#commit(batch, first, this.#next);
    batch.clear();
    // Refuse only after the commit: the slot's in-memory state is read again, and must include this batch.
    if (refusal !== '' && refusal !== COLD) this.#refuse(this.#next++, refusal);
    return refusal !== COLD;
  }

  #put(batch: WriteBatch, item: ReplicaItem): string {
    try {
      return this.#deps.put(batch, item, this.#whenLoaded === undefined);
    } catch (error) {
      return error instanceof ColdRead ? COLD : 'corrupt';
    }
  }

  #commit(batch: WriteBatch, first: number, end: number): void {
    this.#open++;
    this.#deps.engine.commit(batch, this.#deps.durability, (error) => {
      if (error !== undefined) for (let i = first; i < end; i++) this.#refuse(i, 'failed');
      this.#close();
    });
  }

  #refuse(item: number, reason: string): void {
    this.#refused.push({ item, reason });
    this.#deps.undo(slotOfAddress((this.#items[item] as ReplicaItem).address));
  }

  #close(): void {
    if (--this.#open === 0) this.#deps.done(this.#refused);
  }
}

function nameOf(address: Uint8Array): number {
  let hash = 0;
  for (let i = 0; i < address.length; i++) hash = (Math.imul(hash, 31) + (address[i] as number)) & 0x3fff_ffff;
  return hash;
}
