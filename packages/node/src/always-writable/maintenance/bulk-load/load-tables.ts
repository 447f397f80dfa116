/** The local work of a bulk load: builds the table of a page, and stores it. All of it runs under the scheduler. */
import { Buffer } from 'node:buffer';
import { type KeyRange, TableImage } from '@kvd/lsm/internal';
import { Refused } from '@kvd/redis';
import {
  addressOfStorageKey,
  databaseOfAddress,
  FAMILY,
  familyPrefix,
  generationOfAddress,
  keyAddressOf,
  makeActor,
  prefixEnd,
  type ReplicaItem,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { addressOfKey, asBuffer, fields, type LoadTable } from '@kvd/replication/internal';
import { slotOf } from '@kvd/ring';
import { decodeLoadedKeys, entriesOf, PAGE_MAX } from '../../../backup/load-format.ts';
import { onlySlotOf } from '../../../cluster/databases/database-layout.ts';
import type { Secrets } from '../../../runtime/runtime.ts';
import { KEY_BYTES_MAX } from '../../../settings/config.ts';
import { textOf } from '../../replica/collections/order-cache.ts';
import type { ReplicaParts } from '../../replica/dependencies.ts';
import { DERIVED_DATA } from '../bootstrap/derived-data.ts';
import { PageBuilder } from '../bootstrap/page-builder.ts';
import { PageIngestion } from '../bootstrap/page-ingestion.ts';
import { recordsOf, type TableTransferDependencies } from '../bootstrap/table-transfer.ts';
import { NewRecords, type Origin, type PlacedKey } from './new-records.ts';

/** An ingestion passes the stored keys between those of its table in one turn. */
const STORED_KEYS_MAX = 1024;
const YIELDS_PER_CHECK = 16;
const YIELDS_PER_STEP = 2048;
const HINTS_AT_ONCE = 1024;
/** A member would take an unknown actor with its own number for a sign of lost writes. */
const NO_MEMBER = 0xffff;

export interface LoadTablesDependencies extends TableTransferDependencies, Pick<ReplicaParts, 'clock'> {
  readonly secrets: Secrets;
  readonly valueBytesMax: number;
  readonly keepHint: (target: string, item: ReplicaItem, done: () => void) => void;
}

export class LoadTables {
  readonly #deps: LoadTablesDependencies;

  constructor(dependencies: LoadTablesDependencies) {
    this.#deps = dependencies;
  }

  /** Rejects with Refused or ReplicationError if the page is malformed. */
  decode(page: Uint8Array, generations: readonly number[]): Promise<readonly PlacedKey[]> {
    return this.#inSteps(placedKeys(page, generations));
  }

  /**
   * Durably stores those of the keys of which this node has no record, and returns their table. `mayInstall` is asked at
   * the last moment. Nothing was stored if it rejects with Refused.
   */
  async create(keys: readonly PlacedKey[], mayInstall: () => boolean): Promise<LoadTable> {
    const fresh = await this.#inSteps(this.#notStored(keys));
    const origin = await this.#newOrigin();
    const table = await this.#inSteps(this.#build(fresh, origin));
    const contested = table.keys.length === 0 ? [] : await this.#ingest(table, mayInstall);
    if (contested === undefined) throw new Refused('the table does not fit below the stored data');
    if (contested.length === 0) return table;
    // Clients have written these keys meanwhile. Their loaded records are hidden here, and must reach no other owner.
    const taken = new Set(contested.map(({ address }) => textOf(keyAddressOf(address))));
    return this.#inSteps(
      this.#build(
        fresh.filter(({ address }) => !taken.has(textOf(address))),
        origin,
      ),
    );
  }

  /** Durably stores the table that another owner has created. */
  async merge(table: LoadTable): Promise<void> {
    const items = (await this.#ingest(table)) ?? (await this.#inSteps(itemsOf(table)));
    if (items.length === 0) return;
    // Deletes of these keys may be forgotten by now.
    if (!this.#mayStore(slotsOf(table), fields.decode(DERIVED_DATA, table.derived).newest))
      throw new Refused('the table is too old, or its slots are not in sync here');
    await new Promise<void>((resolve, reject) =>
      this.#deps.store.mergeConfirmed(items, (error) => (error === undefined ? resolve() : reject(error))),
    );
  }

  /** Anti-entropy makes up for a hint that cannot be stored. */
  async keepHints(target: string, table: LoadTable): Promise<void> {
    const items = await this.#inSteps(itemsOf(table));
    for (let from = 0; from < items.length; from += HINTS_AT_ONCE) {
      const keep = (item: ReplicaItem): Promise<void> => new Promise((done) => this.#deps.keepHint(target, item, done));
      await Promise.all(items.slice(from, from + HINTS_AT_ONCE).map(keep));
    }
  }

  #mayStore(slots: readonly number[], writtenAt: number): boolean {
    const { placement, copies, stable } = this.#deps;
    return writtenAt > stable() && slots.every((slot) => placement.holds(slot) && !copies.isMissing(slot));
  }

  async #ingest(table: LoadTable, mayInstall?: () => boolean): Promise<readonly ReplicaItem[] | undefined> {
    const [slots, derived] = [slotsOf(table), fields.decode(DERIVED_DATA, table.derived)];
    const ranges = table.keys.map(rangeOfKey);
    const contested = await new PageIngestion(this.#deps, new TableImage(asBuffer(table.table)), derived, {
      slots,
      ranges: () => ranges,
      isWanted: () => this.#mayStore(slots, derived.newest),
      own: mayInstall && { mayInstall },
    }).run();
    if (contested === undefined) return undefined;
    // A client may have cached that the key does not exist.
    for (const address of table.keys) this.#deps.keeper.onPut(address);
    return contested;
  }

  /** A leased time is earlier than any write after a restart. */
  #newOrigin(): Promise<Origin> {
    const { dots, secrets, clock, valueBytesMax } = this.#deps;
    const random = Buffer.alloc(8);
    secrets.fill(random);
    const [tenureHigh, tenureLow] = [random.readUInt32BE(0), random.readUInt32BE(4)];
    const actor = makeActor({ memberNumber: NO_MEMBER, tenureHigh, tenureLow });
    return new Promise((resolve, reject) =>
      dots.whenReady((error) => {
        if (error !== undefined) reject(new Refused(error.message));
        else resolve({ actor, hybridTime: dots.takeTimes(), nowMs: clock.wallMs(), valueBytesMax });
      }),
    );
  }

  *#notStored(keys: readonly PlacedKey[]): Generator<void, readonly PlacedKey[]> {
    const stored = new Set<string>();
    for (const place of byPlace(keys)) {
      const [first, last] = [place[0], place.at(-1)] as [PlacedKey, PlacedKey];
      this.#findStored({ gte: rangeOfKey(first.address).gte, lt: rangeOfKey(last.address).lt }, stored);
      yield;
    }
    return stored.size === 0 ? keys : keys.filter(({ address }) => !stored.has(textOf(address)));
  }

  #findStored(range: KeyRange, found: Set<string>): void {
    using cursor = this.#deps.engine.cursor(range);
    while (cursor.next()) {
      const address = keyAddressOf(addressOfStorageKey(cursor.key, FAMILY.records));
      if (found.add(textOf(address)).size > STORED_KEYS_MAX) throw new Refused('the database has many keys already');
      cursor.seek(rangeOfKey(address).lt);
    }
  }

  *#build(keys: readonly PlacedKey[], origin: Origin): Generator<void, LoadTable> {
    const builder = new PageBuilder(this.#deps, PAGE_MAX.bytes);
    const [records, added] = [new NewRecords(origin, builder), [] as Buffer[]];
    for (const place of byPlace(keys)) {
      for (const key of place) {
        if (yield* records.add(key)) added.push(key.address);
        yield;
      }
      const { address } = place[0] as PlacedKey;
      const [keyspace, generation] = [databaseOfAddress(address), generationOfAddress(address)];
      builder.endPlace(familyPrefix({ slot: slotOfAddress(address), keyspace, generation }, FAMILY.records));
    }
    const { table, derived } = builder.finish();
    return { table, derived, keys: added };
  }

  #inSteps<Result extends object>(work: Generator<void, Result>): Promise<Result> {
    const { fileTransfer, background } = this.#deps;
    const step = (): Result | undefined => {
      for (let i = 1; i < YIELDS_PER_STEP && (i % YIELDS_PER_CHECK !== 0 || !background.isSliceSpent); i++) {
        const next = work.next();
        if (next.done) return next.value;
      }
      return undefined;
    };
    return new Promise((resolve, reject) => fileTransfer.read({ whenLoaded: (done) => done(), step }, resolve, reject));
  }
}

export function slotsOf({ keys }: Pick<LoadTable, 'keys'>): readonly number[] {
  return [...new Set(keys.map(slotOfAddress))];
}

function* placedKeys(page: Uint8Array, generations: readonly number[]): Generator<void, readonly PlacedKey[]> {
  const keys: PlacedKey[] = [];
  let [elements, entries] = [0, 0];
  for (const loaded of decodeLoadedKeys(page)) {
    const [{ database, key }, generation = 0] = [loaded, generations[loaded.database]];
    if (key.length > KEY_BYTES_MAX) throw new Refused('a key is too long');
    const address = addressOfKey(onlySlotOf(database, generation) ?? slotOf(key), database, generation, key);
    if ((keys.at(-1)?.address.compare(address) ?? -1) >= 0) throw new Refused('the keys are not in order');
    keys.push({ loaded, address, firstCounter: 1 + keys.length + elements });
    elements += loaded.elements.length;
    entries += entriesOf(loaded);
    if (elements > PAGE_MAX.elements || entries > PAGE_MAX.entries) throw new Refused('the page has too many keys');
    yield;
  }
  return keys;
}

function* itemsOf({ table }: LoadTable): Generator<void, readonly ReplicaItem[]> {
  const items: ReplicaItem[] = [];
  for (const item of recordsOf(new TableImage(asBuffer(table)), [])) yield void items.push(item);
  return items;
}

/** The keys of each slot and database. */
function byPlace(keys: readonly PlacedKey[]): Iterable<readonly PlacedKey[]> {
  return Map.groupBy(keys, ({ address }) => (slotOfAddress(address) << 16) | databaseOfAddress(address)).values();
}

/** The key's record and its elements. */
function rangeOfKey(address: Uint8Array): KeyRange {
  const gte = storageKey(address, FAMILY.records);
  return { gte, lt: prefixEnd(gte) as Buffer };
}
