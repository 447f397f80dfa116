/**
 * The background work of the conflict index (replica/records/conflict-index.ts). It counts the slots that have changed.
 * It also searches for conflicts among records that came without index entries: those of a directory of data format 8
 * or earlier, and those in tables from a node that speaks peer protocol 8.
 *
 *   node-local area   `conflicts-searched` → the engine key up to which records have their entries; empty: all have
 */
import { Buffer } from 'node:buffer';
import { WriteBatch } from '@kvd/lsm';
import {
  addressOfStorageKey,
  FAMILY,
  isElement,
  keyAddressOf,
  LOCAL_SLOT,
  localKey,
  prefixEnd,
  SLOT_MAX,
  slotPrefix,
  storageKey,
} from '@kvd/replication';
import { decodeOutline } from '@kvd/replication/internal';
import { BackgroundJob } from '../../resources/background.ts';
import type { JobDependencies } from '../replica/dependencies.ts';
import { isCurrent, PLACE_BYTES } from '../replica/records/known-address.ts';
import { outlineAt } from '../replica/records/stored-outlines.ts';
import { nextSlotInUse } from './old-formats/format-1-counts.ts';

const SEARCHED = localKey(FAMILY.nodeState, Buffer.from('conflicts-searched'));
const ALL = Buffer.alloc(0);
/** The work of one step of the search: one or two milliseconds. */
const ENTRIES_PER_STEP = 256;
const BYTES_PER_STEP = 256 * 1024;
/** Changes of one slot within this time share one count. */
const COUNT_DELAY_MS = 100;
const PAUSE_MS = 5000;

export class ConflictUpkeep {
  readonly #deps: JobDependencies<'keeper'>;
  readonly #counting: BackgroundJob;
  readonly #searching: BackgroundJob;

  constructor(dependencies: JobDependencies<'keeper'>) {
    this.#deps = dependencies;
    this.#counting = new BackgroundJob(dependencies, () => this.#count());
    this.#searching = new BackgroundJob(dependencies, () => this.#search());
  }

  /** Call it before the node reads or writes any record. */
  load(): void {
    const { engine, keeper } = this.#deps;
    let searched = engine.getSync(SEARCHED);
    if (searched === undefined) {
      searched = nextSlotInUse(engine, 0) <= SLOT_MAX ? slotPrefix(0) : ALL;
      engine.commit(new WriteBatch().put(SEARCHED, searched).useReserve(), 'os', () => {});
    }
    keeper.stores.conflicts.searchedTo = searched.length === 0 ? undefined : searched;
  }

  start(): void {
    const { conflicts } = this.#deps.keeper.stores;
    conflicts.onChange = () => {
      if (!this.#counting.isDue) this.#counting.after(COUNT_DELAY_MS);
    };
    this.#counting.soon();
    if (conflicts.searchedTo !== undefined) this.#searching.soon();
  }

  stop(): void {
    this.#counting.stop();
    this.#searching.stop();
  }

  /** Call it with the batch that accounts for records of this slot or later ones, if they may lack their entries. */
  searchFrom(slot: number, batch: WriteBatch): void {
    const { conflicts } = this.#deps.keeper.stores;
    if (conflicts.searchedTo === undefined || conflicts.searchedTo.compare(slotPrefix(slot)) > 0)
      conflicts.searchedTo = slotPrefix(slot);
    batch.put(SEARCHED, conflicts.searchedTo);
    // More tables are likely to follow.
    if (!this.#searching.isDue) this.#searching.after(PAUSE_MS);
  }

  #count(): void {
    const { engine, databases, keeper } = this.#deps;
    try {
      const unfinished = databases.list.filter((database) => keeper.stores.conflicts.countSome(database));
      if (unfinished.length > 0) this.#counting.soon();
    } catch (error) {
      engine.report(error);
      this.#counting.after(PAUSE_MS);
    }
  }

  #search(): void {
    const { engine, keeper } = this.#deps;
    const { conflicts } = keeper.stores;
    const from = conflicts.searchedTo;
    if (from === undefined) return;
    // In a directory of format 1, a write would not remove the entry of a record that is not counted yet.
    if (keeper.frontier !== undefined) return this.#searching.after(PAUSE_MS);
    const batch = new WriteBatch().useReserve();
    const failed = (): void => {
      if (conflicts.searchedTo === undefined || conflicts.searchedTo.compare(from) > 0) conflicts.searchedTo = from;
      this.#searching.after(PAUSE_MS);
    };
    try {
      conflicts.searchedTo = this.#addEntries(from, batch);
    } catch (error) {
      engine.report(error);
      return failed();
    }
    batch.put(SEARCHED, conflicts.searchedTo ?? ALL);
    engine.commit(batch, 'os', (error) => (error === undefined ? this.#searching.soon() : failed()));
  }

  /** Adds the entries of some records after the key `from`. Returns the last key, or undefined after the last record. */
  #addEntries(from: Buffer, batch: WriteBatch): Buffer | undefined {
    const { engine, generations, keeper } = this.#deps;
    using cursor = engine.cursor({ gt: from, lt: slotPrefix(LOCAL_SLOT) });
    for (let entries = 1, bytes = 0; cursor.next(); entries++) {
      const { key } = cursor;
      const address = key[PLACE_BYTES] === FAMILY.records ? addressOfStorageKey(key, FAMILY.records) : undefined;
      if (address !== undefined && isElement(address))
        cursor.seek(prefixEnd(storageKey(keyAddressOf(address), FAMILY.records)) as Buffer);
      else if (address !== undefined && isCurrent(address, generations)) {
        const record = outlineAt(cursor);
        bytes += record.length;
        keeper.stores.conflicts.replace(batch, address, undefined, decodeOutline(record));
      }
      if (entries === ENTRIES_PER_STEP || bytes > BYTES_PER_STEP) return Buffer.from(key);
    }
    return undefined;
  }
}
