/** The storage of a database with one shard: each folder is an engine of its own. */
import type { Buffer } from 'node:buffer';
import { ingestBehind, TableImage } from '@kvd/lsm/internal';
import type { DatabaseContext } from '../context.ts';
import { DatabaseDirectory, type Folder, type GroupFile, type ReplicaIdentity } from './directory.ts';
import { closeQuietly, openGuarded, type Partition, type ReplicaStorage, type StorageUser } from './replica-storage.ts';
import type { SpaceGuard } from './space-guard.ts';

export class FolderStorage implements ReplicaStorage {
  readonly directory: DatabaseDirectory;
  readonly takesReplicas = true;
  readonly #context: DatabaseContext;
  readonly #guards = new Map<Folder, SpaceGuard>();

  constructor(context: DatabaseContext) {
    this.#context = context;
    this.directory = new DatabaseDirectory(context.runtime.fileSystem, context.config.dataDirectory, context.database);
  }

  get guards(): readonly SpaceGuard[] {
    return [...this.#guards.values()];
  }

  tick(isAnyDiskFull: boolean): void {
    for (const guard of this.#guards.values()) guard.tick(isAnyDiskFull);
  }

  read(): GroupFile | 'corrupted' | undefined {
    return this.directory.read();
  }

  async write(_: StorageUser, file: GroupFile): Promise<void> {
    this.directory.write(file);
  }

  async open(user: StorageUser, folder: Folder): Promise<Partition> {
    const guard = await openGuarded(this.#context, `${this.directory.path}/${folder}`, (error) =>
      user.noteError(error),
    );
    this.#guards.set(folder, guard);
    return { engine: guard.engine, prefix: '', guard };
  }

  async openEmpty(user: StorageUser, folder: Folder): Promise<Partition> {
    await this.discard(user, folder);
    return this.open(user, folder);
  }

  ingest({ engine }: Partition, table: Buffer): Promise<boolean> {
    return ingestBehind(engine, { image: new TableImage(table), ranges: [] });
  }

  async discard(_: StorageUser, folder: Folder): Promise<void> {
    await this.#close(folder);
    await this.directory.empty(folder);
  }

  async close(): Promise<void> {
    for (const folder of [...this.#guards.keys()]) await this.#close(folder);
  }

  async putAside(_: StorageUser, identity: ReplicaIdentity): Promise<string> {
    return this.directory.putAside(identity);
  }

  setAside(): readonly string[] {
    return this.directory.setAside();
  }

  wipe(): Promise<void> {
    return this.directory.wipe();
  }

  #close(folder: Folder): Promise<void> {
    const guard = this.#guards.get(folder);
    this.#guards.delete(folder);
    return closeQuietly(guard?.engine);
  }
}
