/**
 * Collects the records of one page of a bootstrap or a bulk load: in a table with its derived data, or else as items to
 * be merged.
 *
 * A collection is in the table only as a whole, because its summary describes all its elements. A key with a
 * conflict is an item, so that the receiver's merge adds it to the conflict index.
 */
import { Buffer } from 'node:buffer';
import type { Cursor } from '@kvd/lsm';
import { TableImageBuilder } from '@kvd/lsm/internal';
import {
  addressOfStorageKey,
  conflictUntilMs,
  decodeTrustedRecord,
  FAMILY,
  hashedRecord,
  isElement,
  newestTimeOf,
  prefixEnd,
  type ReplicaItem,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { addPlainHash, fields, PlainRecord, type TablePage } from '@kvd/replication/internal';
import { SCORED } from '../../replica/collections/score-index.ts';
import { decodeSummary } from '../../replica/collections/summary.ts';
import { isOfCollection } from '../../replica/collections/visibility.ts';
import type { ReplicaDependencies } from '../../replica/dependencies.ts';
import type { DueRecord } from '../../replica/records/expiry-index.ts';
import { shareOf } from '../../replica/records/record-share.ts';
import { KEYS_LANE, newSums } from '../../replica/records/slot-sums.ts';
import { addShare, type CollectionEntries, DERIVED_DATA, type PlaceSums } from './derived-data.ts';

/** A collection is read in one step, so a larger one goes as items. */
const COLLECTION_MAX = { elements: 2048, bytes: 2 * 1024 * 1024 };
/** The receiver writes a page's derived entries in one turn. */
const ENTRIES_MAX = 8192;

export type PageDependencies = Pick<ReplicaDependencies, 'engine' | 'seed' | 'keeper' | 'summaries' | 'isUncounted'>;

export class PageBuilder {
  /** The engine key of the last record. */
  lastKey: Buffer | undefined;
  readonly #deps: PageDependencies;
  readonly #bytesMax: number;
  readonly #table: TableImageBuilder;
  readonly #items: ReplicaItem[] = [];
  readonly #places: PlaceSums[] = [];
  readonly #due: DueRecord[] = [];
  readonly #over: DueRecord[] = [];
  readonly #collections: CollectionEntries[] = [];
  readonly #sums = newSums();
  readonly #plain = new PlainRecord();
  #records = 0;
  #recordsBeforePlace = 0;
  #newest = 0;
  /** What the page holds outside its table. */
  #entries = 0;
  #entryBytes = 0;

  constructor(dependencies: PageDependencies, bytesMax: number) {
    this.#deps = dependencies;
    this.#bytesMax = bytesMax;
    this.#table = new TableImageBuilder(dependencies.engine);
  }

  /** 1 or more if the page is full. */
  get fill(): number {
    if (this.lastKey === undefined) return 0;
    return Math.max((this.#table.sizeBytes + this.#entryBytes) / this.#bytesMax, this.#entries / ENTRIES_MAX);
  }

  /** Adds the record at the cursor, and may advance over its elements. The cursor must show the engine's present state. */
  add(cursor: Cursor): void {
    const { key, valueView } = cursor;
    const address = addressOfStorageKey(key, FAMILY.records);
    if (isElement(address)) return this.#addItem(key, cursor.value);
    const decoded = this.#plain.read(valueView) ? undefined : decodeTrustedRecord(valueView);
    if (decoded !== undefined && conflictUntilMs(decoded) > 0) this.#addItem(key, cursor.value);
    else if (decoded === undefined ? this.#plain.isHeader : isOfCollection(decoded))
      this.#addCollection(cursor, address);
    else this.#addToTable(key, valueView, address);
  }

  /** Adds a record that is not stored yet. A collection also needs `addEntries`. */
  addRecord(address: Buffer, record: Buffer): void {
    this.#addToTable(storageKey(address, FAMILY.records), record, address);
  }

  addEntries(collection: CollectionEntries): void {
    this.#collections.push(collection);
    this.#count(collection.address.length);
    for (const { key, value } of collection.entries) this.#count(key.length + value.length);
  }

  /** Call it after the last record with this prefix. */
  endPlace(prefix: Buffer): void {
    if (this.#records === this.#recordsBeforePlace) return;
    const [a = 0, b = 0, c = 0, d = 0, keys = 0, expiring = 0] = Uint32Array.from(this.#sums);
    this.#places.push({ prefix, leaf: [a, b, c, d], keys, expiring });
    this.#sums.fill(0);
    this.#recordsBeforePlace = this.#records;
  }

  finish(): Omit<TablePage, 'covered' | 'slotsDone'> {
    const derived = fields.encode(DERIVED_DATA, {
      ...{ places: this.#places, due: this.#due, over: this.#over },
      ...{ collections: this.#collections, newest: this.#newest },
    });
    return { table: this.#table.finish(), records: this.#records, items: this.#items, derived };
  }

  #addCollection(cursor: Cursor, address: Buffer): void {
    const { engine, summaries, keeper, isUncounted } = this.#deps;
    const records: (readonly [key: Buffer, record: Buffer])[] = [[cursor.key, cursor.value]];
    const [prefix, summaryKey] = [cursor.key, storageKey(address, FAMILY.parts)];
    const stored = engine.getSync(summaryKey);
    const summary = stored && decodeSummary(stored);
    const isCounted = keeper.frontier === undefined && !isUncounted(slotOfAddress(address));
    const elements = summary?.stored ?? 0;
    // The count of expiring counters depends on this node's expiry index.
    const isLocal = (summary?.mayExpire && summary.mayCount) || summaries.hasPendingWork(address);
    let isWhole = isCounted && !isLocal && elements <= COLLECTION_MAX.elements;
    for (let bytes = 0; isWhole && records.length <= elements;) {
      isWhole = bytes < COLLECTION_MAX.bytes && cursor.next() && prefix.equals(cursor.key.subarray(0, prefix.length));
      if (!isWhole) break;
      records.push([cursor.key, cursor.value]);
      bytes += cursor.key.length + cursor.value.length;
    }
    if (!isWhole) {
      for (const [key, record] of records) this.#addItem(key, record);
      return cursor.seek(Buffer.concat([this.lastKey as Buffer, Buffer.of(0)]));
    }
    for (const [key, record] of records) this.#addToTable(key, record, addressOfStorageKey(key, FAMILY.records));
    const entries = records.some(([key]) => key[prefix.length] === SCORED) ? this.#scoreIndex(address) : [];
    if (stored !== undefined) entries.push({ key: summaryKey, value: stored });
    this.addEntries({ address, entries });
  }

  #scoreIndex(address: Buffer): { readonly key: Buffer; readonly value: Buffer }[] {
    const gte = storageKey(address, FAMILY.scores);
    using cursor = this.#deps.engine.cursor({ gte, lt: prefixEnd(gte) });
    return cursor.nextMany(Number.MAX_SAFE_INTEGER).map(([key, value]) => ({ key, value }));
  }

  #addItem(key: Buffer, record: Buffer): void {
    this.#items.push({ address: addressOfStorageKey(key, FAMILY.records), record });
    this.#count(key.length + record.length);
    this.lastKey = key;
  }

  #addToTable(key: Buffer, record: Buffer, address: Buffer): void {
    this.#table.put(key, record);
    this.#records++;
    this.lastKey = key;
    const [plain, sums, { seed }] = [this.#plain, this.#sums, this.#deps];
    if (plain.read(record)) {
      addPlainHash(sums, 1, seed, address, plain);
      if (!isElement(address)) sums[KEYS_LANE] = (sums[KEYS_LANE] as number) + 1;
      this.#newest = Math.max(this.#newest, plain.hybridTime);
      return;
    }
    const hashed = hashedRecord(seed, address, record);
    const share = shareOf(hashed);
    const { dueMs, overSince } = share;
    addShare(sums, 1, address, share);
    this.#newest = Math.max(this.#newest, newestTimeOf(hashed.record));
    if (dueMs !== undefined) this.#due.push({ address, atMs: dueMs, endsKey: share.endsKey && !isElement(address) });
    if (overSince !== undefined) this.#over.push({ address, atMs: overSince, endsKey: false });
    if ((dueMs ?? overSince) !== undefined) this.#count(address.length);
  }

  #count(bytes: number): void {
    this.#entries++;
    this.#entryBytes += bytes;
  }
}
