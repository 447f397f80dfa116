/** Where a node keeps its replicas of one database. Each has two folders: one holds it, and one receives a snapshot. */
import type { Buffer } from 'node:buffer';
import { type Engine, LsmError } from '@kvd/lsm';
import { badState, hasCode } from '../../errors.ts';
import type { DatabaseContext } from '../context.ts';
import type { Binary } from '../pages/binary.ts';
import type { DatabaseDirectory, Folder, GroupFile, ReplicaIdentity } from './directory.ts';
import { engineOptions } from './disk-space.ts';
import { SpaceGuard } from './space-guard.ts';

/** The keys of an engine that begin with the prefix. */
export interface Partition {
  readonly engine: Engine;
  readonly prefix: Binary;
  readonly guard: SpaceGuard;
}

/** A replica, as its storage sees it. */
export interface StorageUser {
  readonly shard: number;
  noteError(error: unknown): void;
  fail(error: unknown): void;
}

export interface ReplicaStorage {
  readonly directory: DatabaseDirectory;
  /** Of the engines that are open. */
  readonly guards: readonly SpaceGuard[];
  /** False while it waits for its replicas to leave a corrupted engine. */
  readonly takesReplicas: boolean;
  tick(isAnyDiskFull: boolean): void;
  /** Undefined if the node has never known a group. */
  read(user: StorageUser): GroupFile | 'corrupted' | undefined;
  /** The file is durable once it resolves. */
  write(user: StorageUser, file: GroupFile): Promise<void>;
  /** All that the partition shows is durable. */
  open(user: StorageUser, folder: Folder): Promise<Partition>;
  openEmpty(user: StorageUser, folder: Folder): Promise<Partition>;
  /** Adds a table of a snapshot. If it returns false, the snapshot has to start again. */
  ingest(partition: Partition, table: Buffer): Promise<boolean>;
  /** Closes the folder, and frees its space. */
  discard(user: StorageUser, folder: Folder): Promise<void>;
  /** Closes both folders. Never rejects. */
  close(user: StorageUser): Promise<void>;
  /** Keeps a copy of a closed replica, and returns its path. It may be repeated after a crash. */
  putAside(user: StorageUser, identity: ReplicaIdentity): Promise<string>;
  setAside(user: StorageUser): readonly string[];
  /** Gives a closed replica up, and needs no free space. */
  wipe(user: StorageUser): Promise<void>;
}

export async function openGuarded(
  context: DatabaseContext,
  path: string,
  onCorruption: (error: unknown) => void,
): Promise<SpaceGuard> {
  const engine = await context.openEngine(path, engineOptions(context)).catch((cause: Error) => {
    // Recovery passes on the error of a dead worker thread, which may have no code.
    throw hasCode(cause) ? cause : new LsmError('LSM_IO', `cannot open ${path}: ${cause.message}`, { cause });
  });
  try {
    if (engine.state === 'full') throw new LsmError('LSM_NO_SPACE', 'the disk is full');
    engine.events.subscribe((event) => event.type === 'corruption' && onCorruption(event.error));
    // Corruption that was found before this open causes no event.
    if (engine.stats().damagedTables.length > 0) onCorruption(badState(`${path} has a corrupted table`));
    return new SpaceGuard(context, engine);
  } catch (error) {
    await closeQuietly(engine);
    throw error;
  }
}

/** Nothing that is unsynced was acknowledged, so a failure loses nothing. */
export async function closeQuietly(engine: Engine | undefined): Promise<void> {
  await engine?.close().catch(() => {});
}
