/**
 * Reads a backup as clients would have seen the cluster: the checkpoints of all members are merged record by record, by
 * the rules of replication. Only keys and values come out. Dots, the ring and the cluster's identity stay behind.
 */
import { Buffer } from 'node:buffer';
import { Engine, type FileSystem } from '@kvd/lsm';
import {
  DATABASES,
  deadlineMsOf,
  decodeAddress,
  type DottedRecord,
  isCounter,
  KEY_TYPES,
  type KeyspaceSettings,
  KeyspaceTable,
  type KeyType,
  type LiveValue,
  prefixEnd,
  reduceRecord,
  rerunsIn,
  siblings,
  slotOfAddress,
  typeOfValue,
  winner,
  withoutFirstRuns,
} from '@kvd/replication';
import type { RdbElement } from '@kvd/redis';
import { elementsOfStored } from '../replica/store/streams/conversion.ts';
import { rulesOf, type User } from '../commands/access/user.ts';
import { addressIn, type DatabaseLayout, layoutOf } from '../keyspaces/database-layout.ts';
import { LOADING_PREFIX } from '../keyspaces/loading-markers.ts';
import { loadKeyspaces } from '../keyspaces/registry.ts';
import { scoreOf } from '../replica/collections/score-index.ts';
import { elementValue, removedAt } from '../replica/collections/visibility.ts';
import { MergedRecords } from './merged-records.ts';
import { MERGE_OPERATOR } from '../replica/records/slot-sums.ts';
import { pagedKeys } from './paged-keys.ts';

export { DATA_FORMAT } from '../replica/directory/directory-format.ts';
/** The data formats of release 0.3.0, without and with consistent databases. */
export const DIRECTORY_FORMAT = 4;
export const CONSISTENT_FORMAT = 5;

/** Every table is read once, in order, so the caches can be small. */
const ENGINE_OPTIONS = {
  ...{ readOnly: true, mergeOperatorName: MERGE_OPERATOR, leakWarningMs: 0 },
  ...{ memtableSizeBytes: 2 ** 16, blockCacheSizeBytes: 2 ** 20, openTablesMax: 64, openTablesSizeBytes: 2 ** 22 },
} as const;
/** A larger collection is not kept in memory, but read again when its elements are asked for. */
const KEPT = { elements: 1000, bytes: 2 ** 20 } as const;
const NOTHING = Buffer.alloc(0);

export interface StoredElement extends RdbElement {}

export interface StoredKey {
  readonly database: number;
  readonly slot: number;
  readonly key: Buffer;
  readonly type: KeyType;
  readonly expiresAtMs: number | undefined;
  /** A string has one element. With siblings, that is the oldest. */
  elements(): Iterable<StoredElement>;
  /** The other siblings of a string, by age. The last one is the value that GET returned. */
  readonly laterSiblings: readonly StoredElement[];
}

export interface Selection {
  /** Keys that begin with any of these; all keys if there are none. */
  readonly prefixes: readonly Buffer[];
  readonly database: number | undefined;
}

export class BackupReader implements AsyncDisposable {
  readonly #engines: readonly Engine[];
  /** By database. */
  readonly #consistent = new Map<number, Engine>();
  readonly #table: KeyspaceTable;
  readonly #timeMs: number;

  private constructor(engines: readonly Engine[], timeMs: number) {
    this.#engines = engines;
    this.#table = engines.reduce((table, engine) => table.merge(loadKeyspaces(engine)), KeyspaceTable.EMPTY);
    this.#timeMs = timeMs;
  }

  /** `directories` hold one checkpoint each. What had expired at `timeMs` is left out. Rejects as `Engine.open` does. */
  static async open(directories: readonly string[], timeMs: number, fileSystem?: FileSystem): Promise<BackupReader> {
    const engines: Engine[] = [];
    try {
      for (const directory of directories)
        engines.push(await Engine.open(directory, ENGINE_OPTIONS, fileSystem && { fileSystem }));
      return new BackupReader(engines, timeMs);
    } catch (error) {
      await Promise.all(engines.map((engine) => engine.close()));
      throw error;
    }
  }

  /** Adds the checkpoint of a consistent database. Rejects as `Engine.open` does. */
  async addDatabase(database: number, directory: string, fileSystem?: FileSystem): Promise<void> {
    const options = { ...ENGINE_OPTIONS, mergeOperatorName: '' };
    this.#consistent.set(database, await Engine.open(directory, options, fileSystem && { fileSystem }));
  }

  /** Each function library with the code for FUNCTION LOAD. */
  libraries(): readonly { readonly name: string; readonly code: Buffer }[] {
    return [...this.#table.libraries.values()]
      .filter(({ definition }) => definition !== '')
      .map(({ name, code }) => ({ name, code: Buffer.from(code) }));
  }

  /** Each user with the rules of ACL SETUSER that make it. */
  users(): readonly { readonly name: Buffer; readonly rules: readonly Buffer[] }[] {
    const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');
    return [...this.#table.users.values()]
      .filter(({ definition }) => definition !== '')
      .map(({ name, definition }) => ({
        name: bytesOf(name),
        rules: rulesOf(JSON.parse(definition) as User).map(bytesOf),
      }));
  }

  /** Each prefix with the options of the KVD.KEYSPACE SET commands that configure it. The default keyspace is first. */
  keyspaces(): readonly { readonly prefix: Buffer; readonly commands: readonly (readonly string[])[] }[] {
    return this.#table.entries.flatMap(({ prefix, settings }) =>
      settings === undefined ? [] : [{ prefix: Buffer.from(prefix), commands: optionsOf(settings) }],
    );
  }

  singleSlotDatabases(): readonly number[] {
    return this.databasesWith('single-slot');
  }

  databasesWith(layout: DatabaseLayout): readonly number[] {
    const all = Array.from({ length: DATABASES }, (_, database) => database);
    return all.filter((database) => layoutOf(this.#table.generationOf(database)) === layout);
  }

  /** The keys that an import or restore had not finished writing. */
  *incompleteKeys(): Generator<Pick<StoredKey, 'database' | 'key'>> {
    const prefix = Buffer.from(LOADING_PREFIX);
    for (const [database, engine] of this.#consistent) {
      for (const { slot, key, elements } of pagedKeys(engine, this.#timeMs)) {
        if (slot > 0) break;
        if (startsWith(key, prefix)) for (const { value } of elements()) yield { database, key: value };
      }
    }
    for (let database = 0; database < DATABASES; database++) {
      const first = addressIn({ database, generation: () => this.#table.generationOf(database) }, prefix);
      using records = new MergedRecords(this.#engines, this.#table, slotOfAddress(first));
      records.skipTo(first);
      for (let address = records.address; address !== undefined; address = records.address) {
        const { keyspace, key } = decodeAddress(address);
        if (keyspace !== database || !startsWith(Buffer.from(key), prefix)) break;
        const marked = winner(records.take(address), this.#timeMs);
        if (marked !== undefined) yield { database, key: Buffer.from(marked.bytes) };
      }
    }
  }

  /** In the order of their slots, and then those of each consistent database. */
  *keys({ prefixes, database }: Selection): Generator<StoredKey> {
    const hasPrefix = (key: Buffer): boolean =>
      prefixes.length === 0 || prefixes.some((prefix) => startsWith(key, prefix));
    using records = new MergedRecords(this.#engines, this.#table);
    for (let address = records.address; address !== undefined; address = records.address) {
      const { slot, keyspace, key: name, subkey } = decodeAddress(address);
      const key = Buffer.from(name);
      const isWanted = keyspace === (database ?? keyspace) && hasPrefix(key);
      // Elements without a header are left over from a deleted collection.
      const content = isWanted && subkey.length === 0 ? this.#contentOf(records, address, key) : undefined;
      if (content !== undefined) yield { database: keyspace, slot, key, ...content };
      records.skipTo(prefixEnd(address.subarray(0, address.length - subkey.length)) as Buffer);
    }
    for (const [number, engine] of this.#consistent) {
      if (number !== (database ?? number)) continue;
      for (const found of pagedKeys(engine, this.#timeMs))
        if (hasPrefix(found.key)) yield { database: number, ...found, laterSiblings: [] };
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#engines, ...this.#consistent.values()].map((engine) => engine.close()));
  }

  #contentOf(
    records: MergedRecords,
    address: Buffer,
    key: Buffer,
  ): Omit<StoredKey, 'database' | 'slot' | 'key'> | undefined {
    const header = reduceRecord(records.take(address), this.#table.settingsOf(key).rule);
    const value = winner(header, this.#timeMs);
    if (value === undefined) return undefined;
    const type = typeOfValue(value);
    if (type === 'string') {
      const losers = isCounter(header) ? [] : siblings(header, this.#timeMs).filter((each) => isLoser(each, value));
      const [oldest, ...laterSiblings] = [...losers.sort((a, b) => a.hybridTime - b.hybridTime), value].map((each) =>
        elementOf(NOTHING, each),
      );
      return {
        type,
        expiresAtMs: oldest?.expiresAtMs,
        elements: () => [{ name: NOTHING, value: (oldest as StoredElement).value }],
        laterSiblings,
      };
    }
    const collection = { type, expiresAtMs: deadlineMsOf(value), laterSiblings: [] };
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
    using records = new MergedRecords(this.#engines, this.#table, slotOfAddress(address));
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

/** The header of a collection that lost against a string is no value. */
function isLoser(sibling: LiveValue, won: LiveValue): boolean {
  return (
    sibling.collection === undefined && !(sibling.hybridTime === won.hybridTime && sibling.checksum === won.checksum)
  );
}

function elementOf(name: Buffer, value: LiveValue): StoredElement {
  const expiresAtMs = deadlineMsOf(value);
  return { name, value: Buffer.from(value.bytes), ...(expiresAtMs !== undefined && { expiresAtMs }) };
}

function startsWith(bytes: Buffer, prefix: Buffer): boolean {
  return bytes.length >= prefix.length && prefix.compare(bytes, 0, prefix.length) === 0;
}

/** N by data centre is a command of its own, because N may be given only once. */
function optionsOf({
  carried: _,
  copiesIn,
  mode,
  timeoutMs,
  ...plain
}: KeyspaceSettings): readonly (readonly string[])[] {
  const named = Object.entries({ ...plain, timeout: timeoutMs }).filter(([, value]) => value !== undefined);
  const options = [...named.flatMap(([name, value]) => [name, String(value)]), ...(mode === undefined ? [] : [mode])];
  const copies = Object.entries(copiesIn ?? {}).map(([name, n]) => `${name}=${n}`);
  return [options, copies.length === 0 ? [] : ['n', copies.join(',')]].filter(({ length }) => length > 0);
}
