/**
 * Ingests the table of a fetched or loaded page behind the local data, so that it can hide no write.
 *
 *   mark the slots for a recount after a crash ─► ingest ─► in the same turn: derived data, hide contested keys, unmark
 *
 * A key is contested if this node has any entry for it or for one of its elements. The table's records of such a key
 * stay hidden, count in no sum, and are returned to be merged like those of any other node.
 */
import { Buffer } from 'node:buffer';
import { WriteBatch } from '@kvd/lsm';
import { ingestBehind, type KeyRange, type Mask, type TableImage } from '@kvd/lsm/internal';
import {
  addressOfStorageKey,
  databaseOfAddress,
  FAMILY,
  hashedRecord,
  keyAddressOf,
  type ReplicaItem,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { badState } from '../../../errors.ts';
import { textOf } from '../../replica/collections/order-cache.ts';
import type { ReplicaParts } from '../../replica/dependencies.ts';
import { isCurrent } from '../../replica/records/known-address.ts';
import { recentBytes } from '../../replica/records/old-values.ts';
import { shareOf } from '../../replica/records/record-share.ts';
import { newSums } from '../../replica/records/slot-sums.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Recount } from '../scrub/recount.ts';
import { addShare, type DerivedData } from './derived-data.ts';

export interface IngestionDependencies extends Omit<ReplicaParts, 'scheduler' | 'clock' | 'hints' | 'rules'> {
  readonly replica: Pick<Replica, 'store'>;
  readonly counting: Recount;
  /** Called for a table from another node, with the batch that has its derived data. */
  readonly onFetched?: (slots: readonly number[], batch: WriteBatch) => void;
}

/** Where a table goes. */
export interface Destination {
  readonly slots: readonly number[];
  /** Ascending. They cover each key of the table with all its elements. */
  readonly ranges: () => readonly KeyRange[];
  readonly isWanted: () => boolean;
  /** Set if this node has just made the records. */
  readonly own?: { readonly mayInstall: () => boolean } | undefined;
}

export class PageIngestion {
  readonly #deps: IngestionDependencies;
  readonly #image: TableImage;
  readonly #derived: DerivedData;
  readonly #destination: Destination;
  readonly #slots: readonly number[];
  readonly #contested: ReplicaItem[] = [];

  constructor(deps: IngestionDependencies, image: TableImage, derived: DerivedData, destination: Destination) {
    this.#deps = deps;
    this.#image = image;
    this.#derived = derived;
    this.#destination = destination;
    this.#slots = destination.slots;
  }

  /** Returns the records of the contested keys, or undefined if nothing was ingested. The rest is durable then. */
  async run(): Promise<readonly ReplicaItem[] | undefined> {
    const { engine, counting, databases } = this.#deps;
    if (!this.#isWanted) return undefined;
    const before = new WriteBatch().useReserve();
    for (const { prefix } of this.#derived.places) databases.use(databaseOfAddress(prefix), before);
    counting.mark(this.#slots, before);
    let accounted: Promise<unknown> | undefined;
    try {
      await this.#commit(before, () => databases.unsaved());
      await ingestBehind(engine, {
        image: this.#image,
        ranges: this.#destination.ranges(),
        accepts: (masks) =>
          this.#isWanted &&
          this.#destination.own?.mayInstall() !== false &&
          !masks.some((mask) => this.#hasOldValues(mask)),
        installed: (masks) => void (accounted = this.#account(masks).catch((error) => error)),
      });
    } finally {
      // An engine that cannot tell whether it has the table refuses this write.
      if (accounted === undefined) engine.commit(counting.unmark(this.#slots), 'memory', () => {});
    }
    const error = await accounted;
    if (error !== undefined) throw error;
    return accounted && this.#contested;
  }

  get #isWanted(): boolean {
    const { counting, keeper, generations } = this.#deps;
    return (
      keeper.frontier === undefined &&
      this.#destination.isWanted() &&
      this.#slots.every((slot) => !counting.isDue(slot)) &&
      this.#derived.places.every(({ prefix }) => isCurrent(prefix, generations))
    );
  }

  /** Old values may have been deleted since. Only a merge of the page's records finds that out. */
  #hasOldValues({ key, isDelete }: Mask): boolean {
    const stable = this.#deps.stable();
    const held = isDelete || stable === 0 ? undefined : this.#deps.engine.getSync(key);
    return recentBytes(held, stable) !== held;
  }

  /** It commits within the call, so no request sees the table without its derived data. */
  async #account(readMasks: () => readonly Mask[] | undefined): Promise<void> {
    const { counting, keeper, dots } = this.#deps;
    const batch = counting.unmark(this.#slots);
    const recount = (): void => {
      for (const slot of this.#slots) {
        keeper.forget(slot);
        dots.unsaved(slot);
      }
      counting.recount(this.#slots);
    };
    try {
      const masks = this.#isWanted ? readMasks() : undefined;
      if (masks === undefined) throw badState('the slots have changed during an ingestion');
      this.#addDerived(batch, this.#hideContested(batch, masks));
      if (this.#destination.own === undefined) this.#deps.onFetched?.(this.#slots, batch);
    } catch (error) {
      recount();
      throw error;
    }
    await this.#commit(batch, recount);
  }

  /** Returns the addresses of the contested keys, as text. */
  #hideContested(batch: WriteBatch, masks: readonly Mask[]): ReadonlySet<string> {
    const { sums, seed } = this.#deps;
    const masked = new Set(masks.map(({ key }) => textOf(key)));
    const contested = new Set(masks.map(({ key }) => textOf(keyAddressOf(addressOfStorageKey(key, FAMILY.records)))));
    for (const name of contested) {
      for (const [key, record] of this.#image.entries(storageKey(Buffer.from(name, 'latin1'), FAMILY.records))) {
        const address = addressOfStorageKey(key, FAMILY.records);
        if (!masked.has(textOf(key))) batch.delete(key);
        const change = addShare(newSums(), -1, address, shareOf(hashedRecord(seed, address, record)));
        sums.add(databaseOfAddress(address), slotOfAddress(address), change, batch);
        this.#contested.push({ address, record });
      }
    }
    return contested;
  }

  #addDerived(batch: WriteBatch, contested: ReadonlySet<string>): void {
    const { sums, dots, keeper, summaries, replica } = this.#deps;
    const { places, due, over, collections, newest } = this.#derived;
    const isTaken = ({ address }: { readonly address: Uint8Array }): boolean =>
      contested.size === 0 || !contested.has(textOf(keyAddressOf(address)));
    for (const { prefix, leaf, keys, expiring } of places) {
      const slot = slotOfAddress(prefix);
      sums.add(databaseOfAddress(prefix), slot, Int32Array.of(...leaf, keys, expiring), batch);
      keeper.forgetSizes(slot);
      replica.store.receipts.changedAll(slot);
      if (this.#destination.own !== undefined) continue;
      // Nobody has checked the records for writes that this node has lost.
      dots.retire(slot, 'drop', batch);
      replica.store.noteOthersAt(slot, newest);
    }
    for (const entry of due.filter(isTaken)) keeper.stores.expiry.put(batch, entry);
    keeper.forgetExpired();
    for (const entry of over.filter(isTaken)) keeper.stores.over.put(batch, entry);
    for (const { address, entries } of collections.filter(isTaken)) {
      for (const { key, value } of entries) batch.put(key, value);
      summaries.forgetEmpty(address);
      keeper.onPut(address);
      replica.store.events.onForeign(address);
    }
  }

  #commit(batch: WriteBatch, onFailure: () => void): Promise<void> {
    return new Promise((resolve, reject) =>
      this.#deps.engine.commit(batch, 'sync', (error) => {
        if (error === undefined) return resolve();
        onFailure();
        reject(error);
      }),
    );
  }
}
