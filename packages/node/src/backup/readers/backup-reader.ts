/**
 * Reads a backup as clients would have seen the cluster: the checkpoints of all members are merged record by record, by
 * the rules of replication. The reader returns only keys and values, without dots, the ring or the cluster's identity.
 */
import { Buffer } from 'node:buffer';
import { Engine, type FileSystem } from '@kvd/lsm';
import { SPLICE_OPERATOR } from '@kvd/lsm/internal';
import { DATABASES, type KeyspaceSettings, KeyspaceTable } from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import { MERGE_OPERATOR } from '../../always-writable/replica/records/slot-sums.ts';
import { type LayoutName, layoutOf, shardOfKey } from '../../cluster/databases/database-layout.ts';
import { LOADING_PREFIX } from '../../key-formats/loading-markers.ts';
import { loadKeyspaces } from '../../cluster/keyspaces/registry.ts';
import { NO_LIMIT, sizeLimitOf } from '../../cluster/databases/size-limits.ts';
import { storedState } from '../../consistent/history/change-log.ts';
import { cutOf } from '../../consistent/history/log-records.ts';
import type { Cut } from '../../database/change-positions.ts';
import { rulesOf, type User } from '../../database/rights/user.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { startsWith } from './merged-records.ts';
import { keysOfShard, type PagedCheckpoint, pagedKey, pagedKeys } from './paged-keys.ts';
import { NO_SIBLINGS, ReplicatedKeys, type SlotRange, type StoredKey } from './replicated-keys.ts';

export { DATA_FORMAT } from '../../cluster/directory/directory-format.ts';
export type { StoredKey } from './replicated-keys.ts';

/**
 * The engine options for reading a checkpoint. Every table is read once, in order, so the caches can be small. Reads
 * alternate between blob files, so those files must stay open.
 */
const ENGINE_OPTIONS = {
  ...{ readOnly: true, mergeOperatorName: MERGE_OPERATOR, leakWarningMs: 0 },
  ...{ memtableSizeBytes: 2 ** 16, blockCacheSizeBytes: 2 ** 20, openTablesSizeBytes: 2 ** 22 },
} as const;
const ALL_DATABASES = Array.from({ length: DATABASES }, (_, database) => database);

/** Identifies the data that a FLUSHDB has removed from a database. */
interface Flushed {
  readonly database: number;
  readonly generation: number;
  readonly pagedGeneration?: number;
}

/** Where a shard of a consistent database is in a checkpoint. */
export interface StoredShard {
  readonly shard: number;
  readonly prefix: string;
  /**
   * The generation under which the shard's data was stored before a FLUSHDB. Set only for a checkpoint that
   * `--keep-flushed` has kept.
   */
  readonly pagedGeneration?: number;
}

interface OpenShard extends StoredShard {
  readonly engine: Engine;
}

const ONLY_SHARD: readonly StoredShard[] = [{ shard: 0, prefix: '' }];

export interface Selection {
  /** Selects the keys that begin with any of these prefixes. An empty list selects all keys. */
  readonly prefixes: readonly Buffer[];
  readonly database: number | undefined;
  /** Leaves out the keys for which it returns false, before their values are read. */
  readonly filter?: ((key: Buffer) => boolean) | undefined;
  /** Only the keys whose `slot` is in the range. */
  readonly slots?: SlotRange | undefined;
}

export class BackupReader implements AsyncDisposable {
  readonly #engines: readonly Engine[];
  readonly #replicas: Engine[] = [];
  /** The shards of each consistent database, in ascending order. */
  readonly #consistent = new Map<number, readonly OpenShard[]>();
  readonly #table: KeyspaceTable;
  readonly #timeMs: number;
  #flushed: Flushed | undefined;

  private constructor(engines: readonly Engine[], timeMs: number) {
    this.#engines = engines;
    this.#table = engines.reduce((table, engine) => table.merge(loadKeyspaces(engine)), KeyspaceTable.EMPTY);
    this.#timeMs = timeMs;
  }

  /**
   * Opens a backup from `directories`, which hold one checkpoint each. The reader leaves out data that had expired at
   * `timeMs`. Rejects as `Engine.open` does.
   */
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

  /** Adds a checkpoint of a consistent database, or of some of its shards. Rejects as `Engine.open` does. */
  async addDatabase(
    database: number,
    directory: string,
    fileSystem?: FileSystem,
    shards: readonly StoredShard[] = ONLY_SHARD,
  ): Promise<void> {
    const options = { ...ENGINE_OPTIONS, mergeOperatorName: SPLICE_OPERATOR };
    const engine = await Engine.open(directory, options, fileSystem && { fileSystem });
    this.#replicas.push(engine);
    const all = [...(this.#consistent.get(database) ?? []), ...shards.map((each) => ({ ...each, engine }))];
    this.#consistent.set(
      database,
      all.sort((a, b) => a.shard - b.shard),
    );
  }

  /** Returns the database's number of shards, which is 1 unless the database is consistent and has several shards. */
  shardCount(database: number): number {
    return layoutOf(this.#generationOf(database) ?? 0).shards;
  }

  /** Each function library with the code for FUNCTION LOAD. */
  libraries(): readonly { readonly name: string; readonly code: Buffer }[] {
    return [...this.#table.libraries.values()]
      .filter(({ definition }) => definition !== '')
      .map(({ name, code }) => ({ name, code: Buffer.from(code) }));
  }

  /** Returns each user with the ACL SETUSER rules that recreate it. */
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

  databasesWith(layout: LayoutName): readonly number[] {
    return ALL_DATABASES.filter((database) => {
      const generation = this.#generationOf(database);
      return generation !== undefined && layoutOf(generation).name === layout;
    });
  }

  /** The databases that have a size limit or an eviction policy. */
  sizeLimits(): readonly { readonly database: number; readonly maxBytes: number; readonly policy: string }[] {
    return ALL_DATABASES.flatMap((database) => {
      const limit = sizeLimitOf(this.#table, database);
      return limit === NO_LIMIT ? [] : { database, ...limit };
    });
  }

  /**
   * Makes the reader show only the data that the flush has removed. Use it with the checkpoints that `--keep-flushed`
   * has kept.
   */
  rewindTo(flushed: Flushed): void {
    this.#flushed = flushed;
  }

  /**
   * Yields the keys that an import or restore had marked as incomplete and not finished writing. A marker whose key
   * does not exist is ignored.
   */
  *incompleteKeys(): Generator<Pick<StoredKey, 'database' | 'key'>> {
    for (const name of [...this.#markedKeys()]) if (this.find(name.database, name.key) !== undefined) yield name;
  }

  *#markedKeys(): Generator<Pick<StoredKey, 'database' | 'key'>> {
    const prefix = Buffer.from(LOADING_PREFIX);
    for (const database of this.#consistent.keys()) {
      const shard = this.#shardOf(database, prefix);
      if (shard === undefined) continue;
      for (const { slot, key, elements } of pagedKeys(shard, this.#timeMs)) {
        if (slot > 0) break;
        if (startsWith(key, prefix)) for (const { value } of elements()) yield { database, key: value };
      }
    }
    for (const database of ALL_DATABASES) {
      for (const marker of this.#replicated(database).from(database, prefix, (key) => startsWith(key, prefix)))
        for (const { value } of marker.elements()) yield { database, key: value };
    }
  }

  /** Yields the keys of the always-writable databases in slot order, and then the keys of each consistent database. */
  *keys({ prefixes, database, filter, slots }: Selection): Generator<StoredKey> {
    const hasPrefix = (key: Buffer): boolean => prefixes.some((prefix) => startsWith(key, prefix));
    const isWanted = (key: Buffer): boolean => (prefixes.length === 0 || hasPrefix(key)) && filter?.(key) !== false;
    yield* this.#replicated(database).all(isWanted, slots);
    for (const [number, stored] of this.#consistent) {
      if (number !== (database ?? number)) continue;
      const shards = this.shardCount(number);
      for (const shard of stored)
        for (const found of keysOfShard({ ...this.#paged(shard), shards }, this.#timeMs, isWanted, slots))
          yield { database: number, ...found, laterSiblings: NO_SIBLINGS };
    }
  }

  /**
   * The position at which the database's change log continues. Undefined unless the database had a change log, and all
   * shards were saved as of one moment.
   */
  cutOf(database: number): Cut | undefined {
    const shards = this.#consistent.get(database) ?? [];
    return shards.length === this.shardCount(database) ? cutOf(shards.map(storedState)) : undefined;
  }

  /** The keys of a consistent database in the order of `slot`, including expired keys. */
  *storedKeys(database: number, firstSlot: number): Generator<StoredKey & { readonly slot: number }> {
    const [shards, slots] = [this.shardCount(database), { from: firstSlot, to: SLOT_COUNT - 1 }];
    for (const shard of (this.#consistent.get(database) ?? []).toSorted((a, b) => a.shard - b.shard))
      for (const found of keysOfShard({ ...this.#paged(shard), shards }, 0, () => true, slots))
        yield { database, ...found, laterSiblings: NO_SIBLINGS };
  }

  /**
   * Reads one key, without a scan. In a consistent database, data counts as expired if its expiry time is at or before
   * `nowMs`.
   */
  find(database: number, key: Buffer, nowMs: number = this.#timeMs): StoredKey | undefined {
    if (key.length > KEY_BYTES_MAX) return undefined;
    if (!this.#consistent.has(database))
      return [...this.#replicated(database).from(database, key, (each) => each.equals(key))][0];
    const shard = this.#shardOf(database, key);
    const found = shard && pagedKey(shard, nowMs, key);
    return found && { database, ...found, laterSiblings: NO_SIBLINGS };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#engines, ...this.#replicas].map((engine) => engine.close()));
  }

  #generationOf(database: number): number | undefined {
    if (this.#flushed === undefined) return this.#table.generationOf(database);
    return this.#flushed.database === database ? this.#flushed.generation : undefined;
  }

  /** Returns the checkpoint of the key's shard, or undefined if the backup is incomplete and lacks that shard. */
  #shardOf(database: number, key: Buffer): PagedCheckpoint | undefined {
    const wanted = shardOfKey(key, this.shardCount(database));
    const found = this.#consistent.get(database)?.find(({ shard }) => shard === wanted);
    return found && this.#paged(found);
  }

  #paged(shard: OpenShard): OpenShard & PagedCheckpoint {
    return { ...shard, generation: shard.pagedGeneration ?? this.#flushed?.pagedGeneration };
  }

  #replicated(database: number | undefined): ReplicatedKeys {
    const generations = {
      generationOf: (each: number) => (each === (database ?? each) ? this.#generationOf(each) : undefined),
      areFlushed: this.#flushed !== undefined,
    };
    return new ReplicatedKeys(this.#engines, { table: this.#table, generations, timeMs: this.#timeMs });
  }
}

/**
 * Returns the options of each command that restores the settings. N per data centre needs a separate command, because a
 * command may give N only once.
 */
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
