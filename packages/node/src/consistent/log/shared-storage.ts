/**
 * The storage of a database with several shards. They share one engine, and with it each write to its log and each sync.
 * A folder is a range of keys: shard u8, then `a` or `b`. One GROUP file says which range is each shard's replica, so a
 * snapshot counts only once it is complete, and the old replica stays until then.
 *
 * An engine without any replica is deleted. That is also how a corrupted one goes: all its replicas report the
 * corruption, and their leaders remove them.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { TableImage } from '@kvd/lsm/internal';
import { isCausedBy } from '../../errors.ts';
import type { DatabaseContext } from '../context.ts';
import { afterPrefix, type Binary, bufferOf } from '../pages/binary.ts';
import {
  DatabaseDirectory,
  type Folder,
  FOLDERS,
  type GroupFile,
  type ReplicaIdentity,
  type ShardEntry,
} from './directory.ts';
import { closeQuietly, openGuarded, type Partition, type ReplicaStorage, type StorageUser } from './replica-storage.ts';
import type { SpaceGuard } from './space-guard.ts';

function prefixOf(shard: number, folder: Folder): Binary {
  return String.fromCharCode(shard) + folder;
}

export class SharedStorage implements ReplicaStorage {
  readonly directory: DatabaseDirectory;
  readonly #context: DatabaseContext;
  /** By shard, once the file has been read. */
  #entries: ShardEntry[] | undefined;
  #nextWrite: Promise<void> | undefined;
  #guard: SpaceGuard | undefined;
  /** By the prefix of each open folder. */
  readonly #users = new Map<Binary, StorageUser>();
  #corruption: unknown;
  /** Kept until the next tick, so that not every shard tries to open the engine. */
  #openFailure: unknown;
  #isDeleted = false;
  #steps: Promise<unknown> = Promise.resolve();

  constructor(context: DatabaseContext) {
    this.#context = context;
    this.directory = new DatabaseDirectory(context.runtime.fileSystem, context.config.dataDirectory, context.database);
  }

  get guards(): readonly SpaceGuard[] {
    return this.#guard === undefined ? [] : [this.#guard];
  }

  get takesReplicas(): boolean {
    return this.#corruption === undefined;
  }

  tick(isAnyDiskFull: boolean): void {
    this.#openFailure = undefined;
    this.#guard?.tick(isAnyDiskFull);
  }

  read({ shard }: StorageUser): GroupFile | 'corrupted' {
    const { clusterId, generation, shards } = this.#context;
    if (this.#entries === undefined) {
      const file = this.directory.read();
      if (typeof file === 'object' && this.directory.isForeign(file, this.#context)) return file;
      const own = typeof file === 'object' && file.clusterId === clusterId && file.generation === generation;
      this.#entries = own
        ? [...(file.shards ?? [])]
        : new Array(shards).fill(file === 'corrupted' ? null : { epoch: 0 });
    }
    const entry = this.#entries[shard];
    return entry ? { clusterId, generation, ...entry } : 'corrupted';
  }

  /** The calls of one turn share a write. */
  write({ shard }: StorageUser, { epoch, replica }: GroupFile): Promise<void> {
    const [{ clusterId, generation, runtime }, shards] = [this.#context, this.#entries as ShardEntry[]];
    shards[shard] = { epoch, replica };
    return (this.#nextWrite ??= new Promise<void>((resolve) => runtime.timers.defer(resolve)).then(() => {
      this.#nextWrite = undefined;
      this.directory.write({ clusterId, generation, epoch: 0, shards });
    }));
  }

  async open(user: StorageUser, folder: Folder): Promise<Partition> {
    const partition = await this.#use(user, folder);
    // The engine may have stayed open since the replica last ran.
    await partition.engine.write(new WriteBatch().useReserve(), { durability: 'sync' });
    return partition;
  }

  async openEmpty(user: StorageUser, folder: Folder): Promise<Partition> {
    const partition = await this.#use(user, folder);
    await deleteUnder(partition.engine, partition.prefix);
    return partition;
  }

  /** A table ingested below the stored data would be hidden by the range delete of an earlier replica. */
  async ingest({ engine, prefix }: Partition, table: Buffer): Promise<boolean> {
    const [batch, start] = [new WriteBatch().waitForRoom(), bufferOf(prefix)];
    for (const [key, value] of new TableImage(table).entries()) batch.put(Buffer.concat([start, key]), value);
    await engine.write(batch, { durability: 'os' });
    return true;
  }

  /** What cannot be deleted now goes when the engine is opened again. */
  discard({ shard }: StorageUser, folder: Folder): Promise<void> {
    return this.#inTurn(async () => {
      this.#users.delete(prefixOf(shard, folder));
      if (this.#isUnused) await this.#deleteEngine();
      else await this.#tryToDelete(prefixOf(shard, folder));
    });
  }

  close({ shard }: StorageUser): Promise<void> {
    return this.#inTurn(async () => {
      for (const folder of FOLDERS) this.#users.delete(prefixOf(shard, folder));
      if (this.#users.size === 0) await this.#closeEngine();
    });
  }

  putAside({ shard }: StorageUser, { folder, disk }: ReplicaIdentity): Promise<string> {
    return this.#inTurn(async () => {
      const path = this.directory.clearAside(`shard-${shard}-${folder}-${disk}`);
      await (await this.#opened()).engine.checkpoint(path);
      return path;
    });
  }

  setAside({ shard }: StorageUser): readonly string[] {
    return this.directory.setAside(`shard-${shard}-`);
  }

  wipe({ shard }: StorageUser): Promise<void> {
    const entries = this.#entries as ShardEntry[];
    entries[shard] &&= { epoch: entries[shard].epoch };
    return this.#inTurn(async () => {
      if (this.#isUnused) await this.#deleteEngine();
    });
  }

  get #isUnused(): boolean {
    return (
      this.#users.size === 0 && this.#entries?.every((entry) => entry !== null && entry.replica === undefined) === true
    );
  }

  #use(user: StorageUser, folder: Folder): Promise<Partition> {
    return this.#inTurn(async () => {
      // The folder may hold the engine of an earlier generation.
      if (this.#isUnused) await this.#deleteEngine();
      const [guard, prefix] = [await this.#opened(), prefixOf(user.shard, folder)];
      this.#users.set(prefix, user);
      if (this.#corruption !== undefined) user.noteError(this.#corruption);
      return { engine: guard.engine, prefix, guard };
    });
  }

  async #opened(): Promise<SpaceGuard> {
    if (this.#guard?.engine.state === 'failed') await this.#closeEngine();
    if (this.#guard !== undefined) return this.#guard;
    if (this.#openFailure !== undefined) throw this.#openFailure;
    this.#isDeleted = false;
    const guard = await openGuarded(this.#context, `${this.directory.path}/a`, this.#corrupted).catch(
      (error: unknown) => {
        if (isCausedBy(error, ['LSM_CORRUPTION', 'LSM_MERGE'])) this.#corruption = error;
        throw (this.#openFailure = error);
      },
    );
    this.#guard = guard;
    // An idle replica would not notice. The failure may come within a replica's own event.
    guard.engine.onFailure((error) => {
      const users = new Set(this.#users.values());
      this.#context.runtime.timers.defer(() => {
        for (const user of users) user.fail(error);
      });
    });
    for (const [shard, entry] of this.#entries?.entries() ?? [])
      for (const folder of FOLDERS)
        if (entry !== null && entry.replica?.folder !== folder && !this.#users.has(prefixOf(shard, folder)))
          await this.#tryToDelete(prefixOf(shard, folder));
    return guard;
  }

  readonly #corrupted = (error: unknown): void => {
    if (this.#corruption !== undefined) return;
    this.#corruption = error;
    for (const user of this.#users.values()) user.noteError(error);
  };

  async #tryToDelete(prefix: Binary): Promise<void> {
    const engine = this.#guard?.engine;
    if (engine !== undefined) await deleteUnder(engine, prefix).catch((error: unknown) => engine.report(error));
  }

  async #deleteEngine(): Promise<void> {
    await this.#closeEngine();
    if (!this.#isDeleted) for (const folder of FOLDERS) await this.directory.empty(folder);
    [this.#isDeleted, this.#corruption, this.#openFailure] = [true, undefined, undefined];
  }

  #closeEngine(): Promise<void> {
    const guard = this.#guard;
    this.#guard = undefined;
    return closeQuietly(guard?.engine);
  }

  #inTurn<Result>(step: () => Promise<Result>): Promise<Result> {
    const result = this.#steps.then(step);
    this.#steps = result.catch(() => {});
    return result;
  }
}

/** Each range delete slows reads a little, so an empty range gets none. */
async function deleteUnder(engine: Engine, prefix: Binary): Promise<void> {
  const [gte, lt] = [bufferOf(prefix), bufferOf(afterPrefix(prefix))];
  {
    using cursor = engine.cursor({ gte, lt });
    if (!cursor.next()) return;
  }
  await engine.write(new WriteBatch().useReserve().deleteRange(gte, lt), { durability: 'memory' });
}
