/**
 * Opens a directory and builds the components of an engine. Takes the lock, runs recovery, creates the first MANIFEST
 * and log, and then creates the components that use them.
 */
import { Background } from './background.ts';
import { BlockCache } from './cache/block-cache.ts';
import { type OpenTables, openTablesOf, TableCache } from './cache/table-cache.ts';
import { cleanUp, takeBack } from './recovery/clean-up.ts';
import type { EngineLog } from './engine-log.ts';
import { Rewrites } from './compaction/picking/rewrites.ts';
import { SeekBudget } from './compaction/picking/seek-budget.ts';
import { EventHub } from './event-hub.ts';
import { LeakWatch } from './reads/leak-watch.ts';
import { PageLoader } from './reads/page-loader.ts';
import { OverlappedReads } from './reads/overlapped-reads.ts';
import { RowCache } from './cache/row-cache.ts';
import { hasRoomToOpen, SpaceWatch } from './writes/space-watch.ts';
import { LsmError } from './errors.ts';
import { CURRENT_FILE } from './file-system/file-names.ts';
import { FileRemover } from './file-system/file-remover.ts';
import type { DirectoryLock, FileSystem } from './file-system/file-system.ts';
import { Health } from './health.ts';
import { directoryKind, UNWRITABLE } from './checks/inspection.ts';
import { isNoSpace, isPassing } from './file-system/io-error.ts';
import { openTableShares } from './file-system/open-files.ts';
import type { ResolvedOptions } from './options.ts';
import { PatientWrites } from './writes/patient-writes.ts';
import { called, problemOf } from './promises.ts';
import { type OpenTableOf, ReadPath } from './reads/read-path.ts';
import { largestNumber, type Recovered, type RecoveryReport, recover } from './recovery/recovery.ts';
import { Resumption } from './recovery/resumption.ts';
import { SnapshotList } from './reads/snapshot.ts';
import { createReadCounters, type ReadCounters } from './sstable/read-counters.ts';
import type { TaskRunner } from './task-runner/task-runner.ts';
import { WatchedRunner } from './task-runner/watched-runner.ts';
import type { Random, Timers } from './runtime/timers.ts';
import { Tree } from './reads/tree.ts';
import type { VersionEdit } from './version/version-edit.ts';
import { VersionSet } from './version/version-set.ts';
import { LogQueue, type Logs, NO_LOGS } from './wal/log-queue.ts';
import { SmallWrites } from './writes/small-writes.ts';
import { WritePath } from './writes/write-path.ts';
import { WriteStall } from './writes/write-stall.ts';

/** Caches that several engines share. */
export interface SharedCaches {
  readonly blocks: BlockCache;
  readonly openTables: OpenTables;
}

/** The external services that an engine needs. The engine does not close any that the caller provides. */
export interface EngineDependencies {
  readonly fileSystem: FileSystem;
  readonly timers: Timers;
  readonly random: Random;
  readonly tasks: TaskRunner;
  /** Receives messages for the operator, such as a possibly incomplete log or failed background work. */
  readonly log?: EngineLog | undefined;
  /** They take the place of the engine's own, and of the options that size those. */
  readonly caches?: SharedCaches | undefined;
  /** The memory of the machine or container, of which `memoryBytes` takes a share by default. */
  readonly memoryLimitBytes?: number | undefined;
}

export interface EngineParts extends Locked, Kept, Writers {
  readonly tree: Tree;
  readonly writes: WritePath;
  readonly patientWrites: PatientWrites;
  readonly reads: ReadPath;
  readonly background: Background;
  readonly recovery: RecoveryReport;
  readonly rows: RowCache | undefined;
  readonly leaks: LeakWatch;
  readonly space: SpaceWatch;
  /** Reopens the engine for writing once the disk has space. Set only while the disk is too full for writes. */
  readonly resumption?: Resumption<EngineParts> | undefined;
}

/**
 * Locks the directory, recovers it, and returns the engine's components. Throws LSM_LOCKED, LSM_CORRUPTION,
 * LSM_INCOMPATIBLE_FORMAT, LSM_IO, LSM_OPTIONS.
 */
export async function openParts(
  directory: string,
  options: ResolvedOptions,
  dependencies: EngineDependencies,
  features: number,
): Promise<EngineParts> {
  if (!options.createIfMissing && directoryKind(directory, dependencies.fileSystem) !== 'engine')
    throw new LsmError('LSM_OPTIONS', `an engine does not exist in ${directory}, and createIfMissing is false`);
  const lock = await takeLock(directory, dependencies, options.readOnly);
  const tasks = new WatchedRunner(dependencies.tasks, dependencies.timers);
  try {
    return await openLocked({ directory, options, dependencies: { ...dependencies, tasks }, lock, features });
  } catch (error) {
    // Ignore a failure to release the lock, because the error of the open matters more.
    await problemOf(() => lock.release());
    throw asLsmError(error, directory);
  }
}

const NO_LOCK: DirectoryLock = { check: () => {}, release: () => Promise.resolve() };

async function takeLock(
  directory: string,
  { fileSystem, random }: EngineDependencies,
  isReadOnly: boolean,
): Promise<DirectoryLock> {
  const token = Array.from({ length: 4 }, () => random.uint32().toString(16).padStart(8, '0')).join('');
  try {
    if (!isReadOnly) makeDirectory(fileSystem, directory);
    return await fileSystem.lock(directory, token);
  } catch (cause) {
    const { code } = cause as { code?: string };
    if (isReadOnly && code !== undefined && UNWRITABLE.includes(code)) return NO_LOCK;
    if (code !== 'EBUSY') throw asLsmError(cause, directory);
    throw new LsmError('LSM_LOCKED', `${directory} is open elsewhere: ${(cause as Error).message}`, {
      cause,
      file: directory,
    });
  }
}

/** Creates the directory. A full disk is not an error if the directory already exists. */
function makeDirectory(fileSystem: FileSystem, directory: string): void {
  try {
    fileSystem.mkdir(directory);
  } catch (error) {
    if (!isNoSpace(error) || directoryKind(directory, fileSystem) === 'missing') throw error;
  }
}

function asLsmError(error: unknown, directory: string): unknown {
  const code = (error as { code?: unknown }).code;
  if (error instanceof LsmError || typeof code !== 'string' || !code.startsWith('E') || code.startsWith('ERR_'))
    return error;
  const ours = code === 'ENOSPC' || code === 'EDQUOT' ? 'LSM_NO_SPACE' : 'LSM_IO';
  return new LsmError(ours, `${directory} cannot be opened: ${(error as Error).message}`, {
    cause: error,
    file: directory,
  });
}

async function openLocked(locked: Locked): Promise<EngineParts> {
  const { directory, options, dependencies } = locked;
  const { fileSystem } = dependencies;
  const openTablesMax = Math.min(options.openTablesMax, openTableShares(fileSystem).cache);
  const { blocks, openTables } = dependencies.caches ?? {
    blocks: new BlockCache(options.blockCacheSizeBytes),
    openTables: openTablesOf(openTablesMax, options.openTablesSizeBytes),
  };
  const counters = createReadCounters();
  const rewrites = new Rewrites();
  const onCorruptFilter = (number: number) => rewrites.add(number);
  const loader = new PageLoader({ fileSystem, directory, counters, timers: dependencies.timers });
  const cache = { fileSystem, directory, counters, loader, blockCache: blocks, onCorruptFilter };
  const tables = new TableCache(cache, openTables);
  const open: OpenTableOf = (table) => tables.get(table);
  const health = new Health(options.readOnly);
  const events = new EventHub(dependencies.timers);
  const snapshots = new SnapshotList();
  health.onFailure((error) => events.emit({ type: 'error', error }));
  const overlapped = new OverlappedReads(loader);
  const kept = { blocks, tables, counters, overlapped, loader, open, rewrites, health, events, snapshots };
  const base = { ...locked, ...kept, smallWrites: new SmallWrites(options.memtableSizeBytes), fileNumberMin: 1 };
  try {
    return await openOnce(base).catch((error) => openFull(base, error));
  } catch (error) {
    tables.close();
    throw error;
  }
}

interface Locked {
  readonly directory: string;
  readonly options: ResolvedOptions;
  readonly dependencies: EngineDependencies;
  readonly lock: DirectoryLock;
  /** The feature bits to add to the directory's incompatible features, which an engine must support to open it. */
  readonly features: number;
}

/** The components that are reused when the engine reopens its directory after a full disk. */
interface Kept {
  readonly blocks: BlockCache;
  readonly tables: TableCache;
  readonly counters: ReadCounters;
  readonly overlapped: OverlappedReads;
  readonly loader: PageLoader;
  readonly rewrites: Rewrites;
  readonly health: Health;
  readonly events: EventHub;
  readonly snapshots: SnapshotList;
  readonly smallWrites: SmallWrites;
}

interface Base extends Locked, Kept {
  readonly open: OpenTableOf;
  /**
   * The lowest number for new files. It rises after a failed open, so that the file numbers of that open are not
   * reused.
   */
  fileNumberMin: number;
  /** The directory's file names from before an unfinished open. Cleared once that open's new files are removed. */
  namesBefore?: ReadonlySet<string> | undefined;
}

/**
 * Makes one attempt to build the engine's components from the directory's files. If disk space or file descriptors run
 * out, removes the files that the attempt created.
 */
async function openOnce(base: Base): Promise<EngineParts> {
  removeMade(base);
  const { directory, options, open, fileNumberMin } = base;
  const { fileSystem, random, tasks, timers } = base.dependencies;
  const before = new Set(fileSystem.readdir(directory));
  if (!options.readOnly) {
    assertRoom(fileSystem, directory);
    // An earlier open may have renamed CURRENT without syncing the directory. Sync it now, so that a power failure
    // cannot keep the new files but lose the rename.
    if (before.has(CURRENT_FILE)) fileSystem.syncDirectory(directory);
  }
  try {
    const recovery = { fileSystem, directory, random, tasks, timers, options, open, fileNumberMin };
    return await build(base, await recover({ ...recovery, wasDiskFull: base.health.status === 'full' }));
  } catch (error) {
    if (!isPassing(error) || options.readOnly) throw error;
    base.namesBefore = before;
    removeMade(base);
    throw error;
  }
}

/**
 * Removes the files that an unfinished open of the engine has created. Throws if it cannot open a file to check what
 * may be removed. The next open then begins by repeating this removal.
 */
function removeMade(base: Base): void {
  const { directory, tables, fileNumberMin, namesBefore } = base;
  const { fileSystem, log } = base.dependencies;
  if (namesBefore === undefined) return;
  const made = takeBack(fileSystem, directory, new FileRemover(fileSystem, directory, log), namesBefore);
  base.namesBefore = undefined;
  base.fileNumberMin = Math.max(fileNumberMin, largestNumber(made) + 1);
  for (let number = fileNumberMin; number < base.fileNumberMin; number++) tables.remove(number);
}

function assertRoom(fileSystem: FileSystem, directory: string): void {
  const space = fileSystem.space?.(directory);
  if (space === undefined || hasRoomToOpen(space)) return;
  throw new LsmError('LSM_NO_SPACE', `${directory}: the disk is full, ${space.freeBytes} bytes are free`);
}

/**
 * Opens the engine on a full disk. Reads work at once, and writes resume when there is space (resumption.ts). Refuses
 * an empty directory.
 */
async function openFull(base: Base, why: unknown): Promise<EngineParts> {
  const { directory, health, events } = base;
  const { fileSystem, timers, log } = base.dependencies;
  if (!isNoSpace(why) || base.options.readOnly || fileSystem.size(`${directory}/${CURRENT_FILE}`) === undefined)
    throw why;
  health.suspend();
  const reading = await openOnce({ ...base, options: { ...base.options, readOnly: true } });
  log?.(`${directory}: the disk is full: the engine is read-only until space is freed`, 'error', why);
  const replayedBytes = reading.tree.sealed.reduce((sum, { memtable }) => sum + memtable.bytesUsed, 0);
  const resumption = new Resumption({
    timers,
    hasRoom: () => {
      const space = fileSystem.space?.(directory);
      return space === undefined || hasRoomToOpen(space, replayedBytes);
    },
    open: () => openOnce(base),
    onOpened: (whole) => {
      reading.space.close();
      // Stop the read-only background work, because it would be based on the old tables.
      reading.background.stop(() => {});
      whole.versions.replace(reading.versions);
      health.resume();
      log?.(`${directory}: space is available again: writes are accepted`, 'warning');
      if (reading.space.isLow && !whole.space.isLow)
        events.emit({ type: 'space', isLow: false, freeBytes: whole.space.freeBytes });
      events.emit({ type: 'resumption' });
      whole.background.poke();
    },
    onFailed: (error) => void health.fail(error, `${directory} could not be opened again`),
  });
  return { ...reading, resumption };
}

/** The components that write. They start with a new MANIFEST and a new log. */
interface Writers {
  readonly health: Health;
  readonly stall: WriteStall;
  readonly remover: FileRemover;
  readonly versions: VersionSet;
  readonly logs: Logs;
}

async function build(base: Base, recovered: Recovered): Promise<EngineParts> {
  if (base.options.readOnly) return assemble(base, readersOnly(base, recovered), recovered);
  const writers = await startWriters(base, recovered);
  const { directory, dependencies } = base;
  const { versions, logs, remover } = writers;
  try {
    cleanUp(dependencies.fileSystem, directory, remover, {
      data: new Set(versions.current.files().map(({ number }) => number)),
      logNumber: logs.currentNumber,
      formerLogNumbers: recovered.logNumbers,
      manifestNumber: versions.manifestNumber,
      foreign: recovered.foreign,
    });
    await called((done) => remover.whenIdle(done));
    if (recovered.report.tailDoubt)
      dependencies.log?.(
        `${directory} was not closed, and its log was read up to the last complete write. Any later writes were not synced, unless the log has been corrupted`,
        'warning',
      );
    return assemble(base, writers, recovered);
  } catch (error) {
    logs.close();
    versions.close();
    // Wait for pending removals, so that the next open does not find a log that is about to be removed.
    await called((done) => remover.whenIdle(done));
    throw error;
  }
}

/** Returns the `Writers` components for a read-only engine, which has no log. */
function readersOnly({ directory, dependencies, lock, health }: Base, { state, manifestNumber }: Recovered): Writers {
  const { fileSystem, timers, log } = dependencies;
  const remover = new FileRemover(fileSystem, directory, log);
  const set = { fileSystem, directory, lock, remover, onFileUnused: () => {}, foundManifest: manifestNumber };
  return {
    health,
    stall: new WriteStall(timers),
    remover,
    versions: new VersionSet(state, set),
    logs: NO_LOGS,
  };
}

async function startWriters(
  { directory, dependencies, options, lock, tables, health, features }: Base,
  { state, carried, fillCarried, report }: Recovered,
): Promise<Writers> {
  const { fileSystem, timers } = dependencies;
  const stall = new WriteStall(timers);
  const remover = new FileRemover(fileSystem, directory, dependencies.log);
  const onFileUnused = (number: number, name: string) => {
    // After close, another engine may own the directory. That engine will find the file as an orphan.
    if (health.status !== 'closed') remover.remove(name, () => tables.remove(number));
  };
  const first = { ...state, logs: [], features: state.features | features };
  const versions = new VersionSet(first, { fileSystem, directory, lock, remover, onFileUnused });
  let logs: LogQueue | undefined;
  try {
    // Create CURRENT before the first log, because recovery takes a log without CURRENT to mean that CURRENT was lost.
    if (report.isNew) await applied(versions, {});
    const { syncIntervalMs } = options;
    const queue = { fileSystem, directory, timers, health, stall, remover, syncIntervalMs };
    logs = new LogQueue(queue, versions.newFileNumber());
    if (carried.length > 0) await logs.carry(carried, fillCarried);
    await applied(versions, { lastSequence: state.lastSequence, logs: logs.liveLogs(0) });
    return { health, stall, remover, versions, logs };
  } catch (error) {
    logs?.close();
    versions.close();
    throw error;
  }
}

function assemble(base: Base, writers: Writers, recovered: Recovered): EngineParts {
  const { state, memtables, arenas, carried, report } = recovered;
  const { directory, options, open, tables, rewrites, events, snapshots } = base;
  const { fileSystem, timers, random, tasks, log } = base.dependencies;
  const { health, versions, logs } = writers;
  const firstLogNumber = logs.currentNumber;
  if (carried.length > 0) logs.rotate(versions.newFileNumber());
  const tree = new Tree({ versions, arenas }, state.lastSequence, logs.currentNumber);
  tree.adopt(memtables, firstLogNumber);
  snapshots.onOldestReleased = () => background.poke();
  const rows = options.rowCacheSizeBytes === 0 ? undefined : new RowCache(options.rowCacheSizeBytes);
  const reads = new ReadPath({ tree, tables, options, rows, loader: base.loader, seeks: new SeekBudget(rewrites) });
  // An entry that the compaction filter drops must read as deleted, so each compaction clears the row cache.
  if (options.compactionFilterName !== '') events.subscribe(({ type }) => type === 'compaction' && rows?.clear());
  const leaks = new LeakWatch(log, options.leakWarningMs);
  const onRoom = () => patientWrites.resume();
  const space = new SpaceWatch({
    ...{ fileSystem, directory, timers, options, events, log, onRoom },
    unflushedBytes: () => tree.unflushedBytes,
    sealedBytes: () => tree.sealedBytes,
    onTight: () =>
      timers.defer(() => {
        if (health.refusal === undefined && tree.sealed.length === 0) writes.seal();
      }),
  });
  const { deadSpans } = reads;
  const writes = new WritePath({
    ...{ tree, snapshots, logs, health, options, rows, deadSpans, space },
    onSealed: () => background.poke(),
  });
  const patientWrites = new PatientWrites({
    path: writes,
    stall: writers.stall,
    smallWrites: base.smallWrites,
    sealedMemtablesMax: options.sealedMemtablesMax,
    trouble: () => background.degraded,
  });
  const background = new Background({
    ...{ fileSystem, directory, timers, random, tasks, tree, snapshots, options, open, rewrites, space },
    ...writers,
    log,
    events,
    evict: (number) => tables.remove(number),
    onRoom: () => {
      base.smallWrites.flushed();
      onRoom();
    },
    onDegraded: (error) => patientWrites.refuse(error),
  });
  // Look for compactions when the free space changes. On a nearly full disk, a table is worth rewriting even if it
  // holds fewer deletes than are usually required.
  events.subscribe(({ type }) => type === 'space' && background.poke());
  health.onFailure((error) => {
    logs.abandon(error);
    patientWrites.refuse(error);
  });
  // The first job starts the worker thread, which the first read should not wait for.
  timers.defer(() => background.poke());
  const made = { tree, snapshots, reads, writes, patientWrites, background, rows, events, leaks, space };
  return { ...base, ...writers, ...made, recovery: report };
}

function applied(versions: VersionSet, edit: VersionEdit): Promise<void> {
  return called((done) => versions.apply(edit, done));
}
