/** Reads the keys of always-writable databases from the members' checkpoints, as GET would have merged them. */
import { isString } from '@kvd/replication/internal';
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import type { RdbElement } from '@kvd/redis';
import {
  databaseOfAddress,
  deadlineMsOf,
  decodeAddress,
  decodeRecord,
  type DottedRecord,
  hasSeveralTypes,
  isCounter,
  KEY_TYPES,
  keyAddressOf,
  type KeyspaceTable,
  type KeyType,
  type LiveValue,
  plainValue,
  prefixEnd,
  reduceRecord,
  rerunsIn,
  siblings,
  slotOfAddress,
  typeOfValue,
  valuesToCopy,
  winner,
  withoutFirstRuns,
} from '@kvd/replication';
import { addressIn } from '../../cluster/databases/database-layout.ts';
import { scoreOf } from '../../always-writable/replica/collections/score-index.ts';
import { elementValue, removedAt } from '../../always-writable/replica/collections/visibility.ts';
import { PLACE_BYTES } from '../../always-writable/replica/records/known-address.ts';
import { elementsOfStored } from '../../always-writable/replica/store/streams/conversion.ts';
import { isRequestKey } from '../../key-formats/request-keys.ts';
import { MergedRecords, type ReadGenerations, startsWith } from './merged-records.ts';

export const NO_SIBLINGS: readonly StoredElement[] = [];
/** A larger collection is not kept in memory, but read again when its elements are asked for. */
const KEPT = { elements: 1000, bytes: 2 ** 20 } as const;
const NOTHING = Buffer.alloc(0);
/** As the latest sibling, it hides the others from GET. */
const EXPIRED_SIBLING: StoredElement = { name: NOTHING, value: NOTHING, expiresAtMs: 1 };

export interface StoredElement extends RdbElement {}

export interface StoredKey {
  readonly database: number;
  readonly slot: number;
  readonly key: Buffer;
  readonly type: KeyType;
  readonly expiresAtMs: number | undefined;
  /** A string has one element. With siblings, that is the oldest. */
  elements(): Iterable<StoredElement>;
  /** The other siblings of a string, by age. The last one is the value that GET returned, unless it has expired. */
  readonly laterSiblings: readonly StoredElement[];
  /** Set if the key has siblings of another type, which are left out. */
  readonly hasSeveralTypes?: true;
}

type Content = Omit<StoredKey, 'database' | 'slot' | 'key'>;

/** Stands for a key in which reads find nothing. */
const NOT_SHOWN: Content = {
  type: 'string',
  expiresAtMs: 1,
  elements: () => [{ name: NOTHING, value: NOTHING }],
  laterSiblings: NO_SIBLINGS,
};

/** Both ends are included. */
export type SlotRange = Readonly<Record<'from' | 'to', number>>;

export interface ReplicatedView {
  readonly table: KeyspaceTable;
  readonly generations: ReadGenerations;
  /** What had expired by then is left out. */
  readonly timeMs: number;
}

export class ReplicatedKeys {
  readonly #engines: readonly Engine[];
  readonly #table: KeyspaceTable;
  readonly #generations: ReadGenerations;
  readonly #timeMs: number;

  constructor(engines: readonly Engine[], { table, generations, timeMs }: ReplicatedView) {
    this.#engines = engines;
    this.#table = table;
    this.#generations = generations;
    this.#timeMs = timeMs;
  }

  /** In the order of their slots. */
  *all(isWanted: (key: Buffer) => boolean, slots?: SlotRange): Generator<StoredKey> {
    using records = new MergedRecords(this.#engines, this.#generations, slots?.from, slots?.to);
    while (records.address !== undefined) {
      const found = this.#next(records, isWanted);
      if (found !== undefined) yield found;
    }
  }

  /** Seeks to the key, and reads it and its successors in the slot for as long as they are wanted. */
  *from(database: number, key: Buffer, isWanted: (key: Buffer) => boolean): Generator<StoredKey> {
    const generation = this.#generations.generationOf(database);
    if (generation === undefined) return;
    const first = addressIn({ database, generation: () => generation }, key);
    using records = new MergedRecords(this.#engines, this.#generations, slotOfAddress(first));
    records.skipTo(first);
    for (let { address } = records; address !== undefined; address = records.address) {
      if (databaseOfAddress(address) !== database || !isWanted(keyOf(keyAddressOf(address)))) return;
      const found = this.#next(records, isWanted);
      if (found !== undefined) yield found;
    }
  }

  /** Moves past one key and its elements. */
  #next(records: MergedRecords, isWanted: (key: Buffer) => boolean): StoredKey | undefined {
    const address = keyAddressOf(records.address as Buffer);
    const key = keyOf(address);
    let found: StoredKey | undefined;
    // Elements without a header are left over from a deleted collection.
    if (address.length === records.address?.length && isWanted(key) && !isRequestKey(key))
      found = this.#read(records, address, key);
    else records.pass();
    if (records.address !== undefined && startsWith(records.address, address))
      records.skipTo(prefixEnd(address) as Buffer);
    return found;
  }

  #read(records: MergedRecords, address: Buffer, key: Buffer): StoredKey | undefined {
    const database = databaseOfAddress(address);
    const slot = slotOfAddress(address);
    const taken = records.takeEncoded(address);
    const value = Buffer.isBuffer(taken) ? plainValue(taken, 'string') : undefined;
    if (value !== undefined) {
      const elements = (): readonly StoredElement[] => [{ name: NOTHING, value }];
      return { database, slot, key, type: 'string', expiresAtMs: undefined, elements, laterSiblings: NO_SIBLINGS };
    }
    const { rule } = this.#table.settingsOf(key);
    const header = reduceRecord(Buffer.isBuffer(taken) ? decodeRecord(taken) : taken, rule);
    const content = this.#contentOf(records, address, header);
    if (rule === 'siblings' && hasSeveralTypes(header, this.#timeMs))
      return { database, slot, key, ...(content ?? NOT_SHOWN), hasSeveralTypes: true };
    return content && { database, slot, key, ...content };
  }

  /** `won` is undefined if the latest sibling has expired or is a delete. KVD.GET still returns the others then. */
  #stringOf(header: DottedRecord, won: LiveValue | undefined): Content | undefined {
    // The siblings of a counter are sums, and may all have the time and the checksum of its latest increment.
    const losers =
      isCounter(header) && won !== undefined
        ? (valuesToCopy(header, this.#timeMs)?.slice(0, -1) ?? [])
        : siblings(header, this.#timeMs).filter((each) => isLoser(each, won));
    if (won === undefined && losers.length === 0) return undefined;
    const [oldest, ...laterSiblings] = [
      ...losers.sort((a, b) => a.hybridTime - b.hybridTime).map((each) => elementOf(NOTHING, each)),
      won === undefined ? EXPIRED_SIBLING : elementOf(NOTHING, won),
    ];
    const { value, expiresAtMs } = oldest as StoredElement;
    return { type: 'string', expiresAtMs, elements: () => [{ name: NOTHING, value }], laterSiblings };
  }

  #contentOf(records: MergedRecords, address: Buffer, header: DottedRecord): Content | undefined {
    const value = winner(header, this.#timeMs);
    if (value === undefined || typeOfValue(value) === 'string') return this.#stringOf(header, value);
    const type = typeOfValue(value);
    const collection = { type, expiresAtMs: deadlineMsOf(value), laterSiblings: NO_SIBLINGS };
    if (type === 'json') {
      const text = Buffer.from(value.bytes);
      return { ...collection, elements: () => [{ name: NOTHING, value: text }] };
    }
    const portable = (stored: () => Iterable<StoredElement>) =>
      type === 'stream' ? () => elementsOfStored(stored(), stored()) : stored;
    const kept: StoredElement[] = [];
    let bytes = 0;
    for (const element of this.#elements(records, address, header, type)) {
      bytes += element.name.length + element.value.length;
      if (kept.push(element) > KEPT.elements || bytes > KEPT.bytes) {
        return { ...collection, elements: portable(() => this.#elementsAgain(address, header, type)) };
      }
    }
    return kept.length === 0 ? undefined : { ...collection, elements: portable(() => kept) };
  }

  *#elementsAgain(address: Buffer, header: DottedRecord, type: KeyType): Generator<StoredElement> {
    using records = new MergedRecords(this.#engines, this.#generations, slotOfAddress(address));
    records.skipTo(address);
    records.take(address);
    yield* this.#elements(records, address, header, type);
  }

  /** `records` must be just past the header. */
  *#elements(
    records: MergedRecords,
    keyAddress: Buffer,
    header: DottedRecord,
    type: KeyType,
  ): Generator<StoredElement> {
    const [removed, reruns] = [removedAt(header, this.#timeMs), rerunsIn(header.values)];
    for (
      let address = records.address;
      address !== undefined && startsWith(address, keyAddress);
      address = records.address
    ) {
      const [record, subkey] = [records.take(address), address.subarray(keyAddress.length)];
      if (subkey[0] !== KEY_TYPES.indexOf(type)) continue;
      const value = elementValue(withoutFirstRuns(record, reruns, subkey), removed, this.#timeMs);
      if (value === undefined) continue;
      const element = elementOf(subkey.subarray(1), value);
      yield type === 'zset' ? { ...element, score: scoreOf(value.bytes) } : element;
    }
  }
}

function isLoser(sibling: LiveValue, won: LiveValue | undefined): boolean {
  return isString(sibling) && !(sibling.hybridTime === won?.hybridTime && sibling.checksum === won.checksum);
}

function elementOf(name: Buffer, value: LiveValue): StoredElement {
  const expiresAtMs = deadlineMsOf(value);
  return { name, value: Buffer.from(value.bytes), ...(expiresAtMs !== undefined && { expiresAtMs }) };
}

/** A view of the key's own address, unless the key has zero bytes, which are escaped there. */
function keyOf(address: Buffer): Buffer {
  const end = address.length - 2;
  return address.indexOf(0, PLACE_BYTES) === end
    ? address.subarray(PLACE_BYTES, end)
    : Buffer.from(decodeAddress(address).key);
}
