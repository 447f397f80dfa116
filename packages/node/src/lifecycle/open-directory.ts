/** Opens the engine of a data directory. A corrupt directory is moved aside, and what is readable is salvaged. */
import { Engine, type EngineDependencies, type EngineOptions } from '@kvd/lsm';
import { favourSmallWrites, SPLICE_OPERATOR, staggerFlushes } from '@kvd/lsm/internal';
import type { Ring } from '@kvd/ring';
import { MERGE_OPERATOR } from '../always-writable/replica/records/slot-sums.ts';
import type { FirstStart } from '../cluster/directory/local-state.ts';
import { openNodeEngine } from '../cluster/directory/node-engine.ts';
import { isCausedBy } from '../errors.ts';
import { CacheBudget } from '../resources/cache-budget.ts';
import { DiskShares } from '../resources/disk-shares.ts';
import { type FileShares, shareOpenFiles } from '../runtime/open-files.ts';
import { CONNECTIONS_MAX } from '../settings/client-limits.ts';
import { memoryShares } from '../settings/memory-shares.ts';
import { type NodeContext, pause, reportHealth, throwIfStopped } from './node-context.ts';
import { refuse, takeOver, unfinishedRefusal } from './salvage.ts';

export const DISK_RETRY_MS = 500;
/**
 * How many leading bytes of a value in a blob file the engine also keeps beside its key. This is enough to read a
 * collection's one-element leaf page, except for the element's value, if the element's name has up to 115 bytes.
 */
const LEAF_HEAD_BYTES = 128;
/**
 * The level 0 settings for a disk of normal size. Keys are spread by their hash, so each compaction of level 0 rewrites
 * all of level 1. Allowing many tables in level 0 makes these compactions rare.
 */
const TIERED_LEVEL_0 = { level0CompactionTables: 16, level0TablesMax: 64 };
/** The level 0 settings for a small disk. */
const SHORT_LEVEL_0 = { level0CompactionTables: 2, level0TablesMax: 8 };
const LEVEL_0_TABLES = 8;
/**
 * The size of a table. It is twice the engine's default, so that the same number of open files covers twice the data.
 */
const TABLE_BYTES = 8 * 1024 * 1024;
/** The minimum size of a table or a memtable, however small the disk is. */
const SMALLEST_BYTES = 64 * 1024;
/** The size of the slot number with which every engine key begins. */
const SLOT_BYTES = 2;
/**
 * Data that is unreadable for this long counts as corrupt. A shorter failure may be only a loose cable or a reset of
 * the disk controller.
 */
const UNREADABLE_MS = 10_000;
/** Errors that mean that the disk cannot read the data. Permission errors are not included. */
const UNREADABLE = ['EIO', 'EUCLEAN', 'EBADMSG', 'EISDIR', 'ENOTDIR'];

export interface Opening<Loaded> {
  readonly first: FirstStart | undefined;
  readonly openTablesMax: number;
  /** Builds the node's parts on an open engine. */
  readonly load: (engine: Engine) => Promise<Loaded>;
  /** Stops the parts that `load` had built before it failed. */
  readonly leave: () => Promise<void>;
}

/**
 * Opens the engine and loads the node's parts. If other nodes have this node's data, a corrupt directory is moved aside
 * and the start continues. Otherwise corruption makes the start fail.
 */
export async function openDirectory<Loaded>(node: NodeContext, opening: Opening<Loaded>): Promise<Loaded> {
  const { running } = node;
  const { first, openTablesMax, load, leave } = opening;
  const open = (): Promise<Engine> => openEngine(node, openTablesMax);
  const { fileSystem, clock, random, log } = node.runtime;
  const directory = { fileSystem, path: node.config.dataDirectory };
  let refused = unfinishedRefusal(directory);
  const untilMs = clock.monotonicMs() + UNREADABLE_MS;
  while (refused === undefined) {
    try {
      return await load(await open());
    } catch (error) {
      const isAlone = first !== undefined && !hasOtherCopies(first.ring);
      const isUnreadable = isCausedBy(error, UNREADABLE);
      if (isAlone || !(isUnreadable || isCausedBy(error, ['LSM_CORRUPTION']))) throw error;
      await leave();
      await running.engine?.close().catch(() => {});
      if (isUnreadable && clock.monotonicMs() < untilMs) {
        await pause(node, DISK_RETRY_MS);
        if (!node.isStarting()) throw error;
        continue;
      }
      refused = refuse(directory, clock.wallMs());
      log('error', 'data-refused', { error: (error as Error).message, movedTo: `${directory.path}/${refused}` });
    }
  }
  const readableBy = clock.monotonicMs() + UNREADABLE_MS;
  const mayPass = async (): Promise<boolean> => {
    await pause(node, DISK_RETRY_MS);
    return node.isStarting() && clock.monotonicMs() < readableBy;
  };
  const { engine, report } = await takeOver(refused, directory, random, open, mayPass, () => throwIfStopped(node));
  log('warn', 'data-taken-over', {
    from: `${directory.path}/${refused}`,
    entries: report.entries,
    corruptRanges: report.losses.length,
    todo: 'the missing data is fetched from the other nodes; remove that directory once kvctl status says that all is well',
  });
  const loaded = await load(engine);
  running.corruptionRepair?.tookOver(report.losses.length);
  return loaded;
}

async function openEngine(node: NodeContext, openTablesMax: number): Promise<Engine> {
  const { running, runtime, config } = node;
  const { memtableSizeBytes, sealedMemtablesMax, ...caches } = memoryShares(config.maxMemoryBytes).engine;
  const diskBytes = runtime.fileSystem.space?.(config.dataDirectory)?.totalBytes ?? Infinity;
  const small = sizesForSmallDisk(diskBytes, memtableSizeBytes);
  const sizes = { memtableSizeBytes, sealedMemtablesMax, tableSizeBytes: TABLE_BYTES };
  const hasOwnLevel0 = (config.engine.level0CompactionTables ?? config.engine.level0TablesMax) !== undefined;
  running.cacheBudget ??= new CacheBudget(config, openTablesMax);
  running.engine = await openNodeEngine(
    { fileSystem: runtime.fileSystem, path: config.dataDirectory },
    {
      mergeOperatorName: MERGE_OPERATOR,
      level0CompactionTables: LEVEL_0_TABLES,
      tablePrefixBytes: SLOT_BYTES,
      ...caches,
      // If the configuration sets the memtable size, leave the related sizes at the engine's defaults.
      ...(config.engine.memtableSizeBytes === undefined && {
        ...sizes,
        ...small,
        ...(!hasOwnLevel0 && (small === undefined ? TIERED_LEVEL_0 : SHORT_LEVEL_0)),
      }),
      rowCacheSizeBytes: Math.floor(
        { ...memoryShares(config.maxMemoryBytes).engine, ...config.engine }.blockCacheSizeBytes / 3,
      ),
      ...config.engine,
      openTablesMax,
    },
    engineDependencies(node),
  );
  favourSmallWrites(running.engine);
  diskSharesOf(node).add(running.engine);
  return running.engine;
}

/**
 * Returns the engine sizes for a small disk, or undefined if the usual tables are small enough. Only compactions free
 * the space of deleted data, and on a full disk they may use a twentieth of its size. That space must hold level 0
 * together with level 1, or one table together with the dozen tables that it overlaps.
 */
function sizesForSmallDisk(diskBytes: number, memtableBytes: number): EngineOptions | undefined {
  const share = (parts: number): number => Math.max(SMALLEST_BYTES, Math.floor(diskBytes / 20 / parts));
  if (share(16) >= TABLE_BYTES) return undefined;
  const memtableSizeBytes = Math.min(memtableBytes, share(5));
  return { memtableSizeBytes, tableSizeBytes: share(16), level1SizeBytes: share(3) };
}

/** Opens the engine of a consistent database. It shares the node's worker thread and caches. */
export async function openDatabaseEngine(node: NodeContext, path: string, options: EngineOptions): Promise<Engine> {
  const all = {
    level0CompactionTables: LEVEL_0_TABLES,
    blobHeadBytes: LEAF_HEAD_BYTES,
    ...options,
    ...node.config.engine,
  };
  const engine = await Engine.open(path, { ...all, mergeOperatorName: SPLICE_OPERATOR }, engineDependencies(node));
  diskSharesOf(node).add(engine);
  const ring = node.running.parts?.placement.ring;
  if (ring !== undefined) staggerAmongMembers(engine, ring, node.config.id);
  return engine;
}

/**
 * Staggers the flushes of the members. Replicas get the same writes, so they would otherwise flush at the same time,
 * and every quorum would include a node that is flushing.
 */
export function staggerAmongMembers(engine: Engine, ring: Ring, self: string): void {
  staggerFlushes(
    engine,
    Math.max(
      0,
      ring.members.findIndex(({ id }) => id === self),
    ),
  );
}

function diskSharesOf({ runtime, running }: NodeContext): DiskShares {
  running.diskShares ??= new DiskShares(runtime, () => running.parts?.scheduler.clients);
  return running.diskShares;
}

function engineDependencies(node: NodeContext): EngineDependencies {
  const { runtime, running } = node;
  const { clock, timers, random, fileSystem, doing } = runtime;
  const named = (work: () => void) => () => {
    doing?.('engine');
    work();
    doing?.('');
  };
  return {
    fileSystem,
    tasks: diskSharesOf(node).tasks,
    caches: running.cacheBudget?.caches,
    random,
    timers: {
      monotonicMs: () => clock.monotonicMs(),
      setTimer: (delayMs, callback) => timers.set(delayMs, named(callback)),
      setIdleTimer: (delayMs, callback) => (timers.setIdle ?? timers.set).call(timers, delayMs, named(callback)),
      clearTimer: (handle) => timers.clear(handle as number | object),
      defer: (callback) => timers.defer(named(callback)),
    },
    log: (message, level, cause) => {
      const fields = cause instanceof Error ? { message, error: cause.message } : { message };
      runtime.log(level === 'error' ? 'error' : 'warn', 'engine', fields);
      reportHealth(running);
    },
  };
}

/** Divides the open-file limit between tables and clients. Logs a warning if it allows fewer clients than wanted. */
export function shareFiles(node: NodeContext): FileShares {
  const { openFilesMax, log } = node.runtime;
  const { openTablesMax } = { ...memoryShares(node.config.maxMemoryBytes).engine, ...node.config.engine };
  const wanted = { tables: openTablesMax, clients: CONNECTIONS_MAX };
  const shares = shareOpenFiles(openFilesMax, wanted);
  if (shares.clients < wanted.clients) {
    const fields = { openFilesMax, maxclients: shares.clients, openTablesMax: shares.tables };
    log('warn', 'few-open-files', { ...fields, todo: 'raise the limit: ulimit -n, or LimitNOFILE of systemd' });
  }
  return shares;
}

/** Whether the ring keeps more than one replica of each key, so that other nodes also hold this node's data. */
export function hasOtherCopies(ring: Ring): boolean {
  return ring.copies > 1;
}

export function isDiskFull(error: unknown): boolean {
  return isCausedBy(error, ['LSM_NO_SPACE', 'ENOSPC', 'EDQUOT']);
}
