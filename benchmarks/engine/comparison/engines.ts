/**
 * The engines behind one interface. Each has its default settings and binary keys and values, and uses its fastest
 * ordinary public calls that return bytes the caller may keep.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { requirePeer } from './peers.ts';

export type Pair = readonly [key: Buffer, value: Buffer];
/** A promise, which the caller awaits, or the result of a synchronous call, which the caller ignores. */
export type Completion = unknown;

export interface Store {
  put(key: Buffer, value: Buffer): Completion;
  delete(key: Buffer): Completion;
  /** One atomic write. */
  putAll(pairs: readonly Pair[]): Completion;
  getSync(key: Buffer): Buffer | undefined;
  /** Opens an iterator at `start` and visits up to `limit` entries. */
  scan(start: Buffer, limit: number, visit: (key: Buffer, value: Buffer) => void): Completion;
  /** Completes when no flush or compaction is running or due. */
  settle(): Completion;
  close(): Completion;
}

export interface StoreOptions {
  /** If set, `put` completes once it is on the disk, and this many puts are in flight. */
  readonly durableWriters?: number;
  readonly blockCacheSizeBytes?: number;
}

export type Open = (directory: string, options: StoreOptions) => Promise<Store>;

export interface Subject {
  readonly name: string;
  readonly packageName: string;
  readonly isLsm: boolean;
  readonly hasBlockCache: boolean;
  /** Loads the code. This is a separate step so that it does not count as time to reopen. */
  readonly load: (packageName: string) => Open | Promise<Open>;
}

export const KVD: Subject = { name: 'kvd', packageName: '@kvd/lsm', isLsm: true, hasBlockCache: true, load: kvd };

export const SUBJECTS: readonly Subject[] = [
  KVD,
  { name: 'classic-level', packageName: 'classic-level', isLsm: true, hasBlockCache: true, load: classicLevel },
  { name: 'lmdb', packageName: 'lmdb', isLsm: false, hasBlockCache: false, load: lmdb },
  { name: 'rocksdb-js', packageName: '@harperfast/rocksdb-js', isLsm: true, hasBlockCache: true, load: rocksdb },
  { name: 'better-sqlite3', packageName: 'better-sqlite3', isLsm: false, hasBlockCache: true, load: sqlite },
];

async function kvd(packageName: string): Promise<Open> {
  // A static import would add to the memory of the peers' processes.
  const { Engine, WriteBatch } = (await import(packageName)) as typeof import('@kvd/lsm');
  return async (directory, { durableWriters, blockCacheSizeBytes }) => {
    const engine = await Engine.open(directory, {
      durability: 'os',
      ...(blockCacheSizeBytes ? { blockCacheSizeBytes, rowCacheSizeBytes: 0 } : {}),
    });
    const writeOptions = durableWriters ? ({ durability: 'sync' } as const) : undefined;
    const batch = new WriteBatch();
    return {
      put: (key, value) => engine.put(key, value, writeOptions),
      delete: (key) => engine.delete(key),
      putAll: (pairs) => {
        batch.clear();
        for (const [key, value] of pairs) batch.put(key, value);
        return engine.write(batch);
      },
      getSync: (key) => engine.getSync(key),
      scan: (gte, limit, visit) => {
        const cursor = engine.cursor({ gte, limit });
        while (cursor.next()) visit(cursor.key, cursor.value);
        cursor.close();
      },
      settle: () => engine.settled(),
      close: () => engine.close(),
    };
  };
}

interface ClassicLevel {
  open(): Promise<void>;
  close(): Promise<void>;
  put(key: Buffer, value: Buffer, options?: { readonly sync: boolean }): Promise<void>;
  del(key: Buffer): Promise<void>;
  batch(): { put(key: Buffer, value: Buffer): void; write(): Promise<void> };
  getSync(key: Buffer): Buffer | undefined;
  getProperty(name: string): string;
  iterator(range: { gte: Buffer; limit: number }): { all(): Promise<Pair[]> };
}

function classicLevel(packageName: string): Open {
  const module = requirePeer<{ ClassicLevel: new (directory: string, options: object) => ClassicLevel }>(packageName);
  return async (directory, { durableWriters, blockCacheSizeBytes }) => {
    const cache = blockCacheSizeBytes ? { cacheSize: blockCacheSizeBytes } : {};
    const database = new module.ClassicLevel(directory, { keyEncoding: 'buffer', valueEncoding: 'buffer', ...cache });
    await database.open();
    const writeOptions = durableWriters ? { sync: true } : undefined;
    return {
      put: (key, value) => database.put(key, value, writeOptions),
      delete: (key) => database.del(key),
      putAll: (pairs) => {
        const batch = database.batch();
        for (const [key, value] of pairs) batch.put(key, value);
        return batch.write();
      },
      getSync: (key) => database.getSync(key),
      scan: async (gte, limit, visit) => {
        for (const [key, value] of await database.iterator({ gte, limit }).all()) visit(key, value);
      },
      settle: () => waitWhile(() => isLevelDbCompactionDue(database.getProperty('leveldb.stats'))),
      close: () => database.close(),
    };
  };
}

/** LevelDB compacts level 0 from four tables on, and level n above 10^n MiB. */
function isLevelDbCompactionDue(stats: string): boolean {
  return [...stats.matchAll(/^ *(\d) +(\d+) +(\d+)/gm)].some(([, level, tables, sizeMiB]) =>
    level === '0' ? Number(tables) >= 4 : Number(sizeMiB) > 10 ** Number(level),
  );
}

/** The calls that lmdb and rocksdb-js have in common. */
interface HarperDatabase {
  putSync(key: Buffer, value: Buffer): void;
  removeSync(key: Buffer): void;
  getRange(range: { start: Buffer; limit: number }): Iterable<{ key: Buffer; value: Buffer }>;
  close(): Completion;
}

interface Lmdb extends HarperDatabase {
  readonly flushed: PromiseLike<unknown>;
  put(key: Buffer, value: Buffer): Promise<boolean>;
  getBinary(key: Buffer): Buffer | undefined;
  transactionSync(body: () => void): void;
}

const BINARY = { keyEncoding: 'binary', encoding: 'binary' };

function lmdb(packageName: string): Open {
  const module = requirePeer<{ open(options: object): Lmdb }>(packageName);
  return async (path, { durableWriters }) => {
    const database = module.open({ path, noSubdir: false, ...BINARY, ...(!durableWriters && { noSync: true }) });
    // `put` resolves at the commit, which precedes the sync.
    const putDurably = (key: Buffer, value: Buffer) => database.put(key, value).then(() => database.flushed);
    return {
      put: durableWriters ? putDurably : (key, value) => database.putSync(key, value),
      delete: (key) => database.removeSync(key),
      putAll: (pairs) =>
        database.transactionSync(() => {
          for (const [key, value] of pairs) database.putSync(key, value);
        }),
      getSync: (key) => database.getBinary(key),
      scan: (start, limit, visit) => {
        for (const { key, value } of database.getRange({ start, limit })) visit(key, value);
      },
      settle: () => undefined,
      close: () => database.close(),
    };
  };
}

interface RocksDb extends HarperDatabase {
  getBinarySync(key: Buffer): Buffer | undefined;
  transactionSync(body: (transaction: HarperDatabase) => void): void;
  syncWal(): Promise<void>;
  syncWalSync(): void;
  getDBIntProperty(name: string): number | undefined;
}

const ROCKSDB_WORK = [
  'mem-table-flush-pending',
  'num-running-flushes',
  'compaction-pending',
  'num-running-compactions',
];

function rocksdb(packageName: string): Open {
  const { RocksDatabase } = requirePeer<{
    RocksDatabase: { open(path: string, options: object): RocksDb; config(options: object): void };
  }>(packageName);
  return async (directory, { durableWriters, blockCacheSizeBytes }) => {
    if (blockCacheSizeBytes) RocksDatabase.config({ blockCacheSize: blockCacheSizeBytes });
    const database = RocksDatabase.open(directory, BINARY);
    const putDurably = (key: Buffer, value: Buffer) => {
      database.putSync(key, value);
      return durableWriters === 1 ? database.syncWalSync() : database.syncWal();
    };
    return {
      put: durableWriters ? putDurably : (key, value) => database.putSync(key, value),
      delete: (key) => database.removeSync(key),
      putAll: (pairs) =>
        database.transactionSync((transaction) => {
          for (const [key, value] of pairs) transaction.putSync(key, value);
        }),
      getSync: (key) => database.getBinarySync(key),
      scan: (start, limit, visit) => {
        for (const { key, value } of database.getRange({ start, limit })) visit(key, value);
      },
      settle: () => waitWhile(() => ROCKSDB_WORK.some((name) => database.getDBIntProperty(`rocksdb.${name}`))),
      close: () => database.close(),
    };
  };
}

interface Statement {
  run(...parameters: unknown[]): unknown;
  pluck(): { get(key: Buffer): Buffer | undefined };
  raw(): { all(start: Buffer, limit: number): Pair[] };
}

interface Sqlite {
  exec(sql: string): void;
  prepare(sql: string): Statement;
  transaction(body: (pairs: readonly Pair[]) => void): (pairs: readonly Pair[]) => void;
  close(): void;
}

function sqlite(packageName: string): Open {
  const Database = requirePeer<new (file: string) => Sqlite>(packageName);
  return async (directory, { durableWriters, blockCacheSizeBytes }) => {
    const database = new Database(join(directory, 'entries.db'));
    database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = ${durableWriters ? 'FULL' : 'NORMAL'}`);
    if (blockCacheSizeBytes) database.exec(`PRAGMA cache_size = -${blockCacheSizeBytes / 1024}`);
    database.exec('CREATE TABLE IF NOT EXISTS entries (k BLOB PRIMARY KEY, v BLOB) WITHOUT ROWID');
    const put = database.prepare('INSERT INTO entries VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v = excluded.v');
    const remove = database.prepare('DELETE FROM entries WHERE k = ?');
    const get = database.prepare('SELECT v FROM entries WHERE k = ?').pluck();
    // With a bare parameter as its limit, SQLite may plan the statement again at every call.
    const range = database.prepare('SELECT k, v FROM entries WHERE k >= ? ORDER BY k LIMIT +?').raw();
    return {
      put: (key, value) => put.run(key, value),
      delete: (key) => remove.run(key),
      putAll: database.transaction((pairs) => {
        for (const [key, value] of pairs) put.run(key, value);
      }),
      getSync: (key) => get.get(key),
      scan: (start, limit, visit) => {
        for (const [key, value] of range.all(start, limit)) visit(key, value);
      },
      settle: () => database.exec('PRAGMA wal_checkpoint(TRUNCATE)'),
      close: () => database.close(),
    };
  };
}

const POLL_MS = 100;

/** Needs two idle polls in a row, because a flush can make a compaction due. */
async function waitWhile(isBusy: () => boolean): Promise<void> {
  for (let idle = 0; idle < 2; idle = isBusy() ? 0 : idle + 1) await sleep(POLL_MS);
}
