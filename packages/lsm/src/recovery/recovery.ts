/**
 * Recovers the engine's state from the files of a directory, in this order:
 *
 *   1. Read CURRENT and the MANIFEST.
 *   2. Check that every table exists and has the recorded size.
 *   3. Check the logs, and replay them in order.
 *   4. Write the replayed data to synced tables or to the new log.
 *   5. Write a new MANIFEST, and point CURRENT at it.
 *   6. Remove old logs and orphans.
 *
 * No file is removed before its replacement is durable. Data that was read from a log counts only after it is synced
 * again, because a read may return bytes that are only in the page cache (the re-persist rule of
 * docs/internals/formats.md).
 */
import { Buffer } from 'node:buffer';
import { corruptFile, LsmError } from '../errors.ts';
import { CURRENT_FILE, manifestFileName, parseFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { openToRead, withFile } from '../file-system/io-error.ts';
import type { ArenaPool } from '../memtable/arena-pool.ts';
import type { Memtable } from '../memtable/memtable.ts';
import { nextTurn } from '../promises.ts';
import { PROPERTY_CORRUPTION } from '../sstable/properties.ts';
import { decodeCurrent } from '../version/current-file.ts';
import { assertHasIngestions, EMPTY_STATE, type EngineState, stateOf } from '../version/engine-state.ts';
import { readManifest } from '../version/manifest.ts';
import type { BlobMeta } from '../blob/blob-format.ts';
import { fileNameOf, type TableMeta } from '../version/version.ts';
import { foreignFiles } from './foreign-files.ts';
import { type RecoveryDependencies, Replay } from './replay.ts';
import { assertNoLogWritten, type LogHistory, readLogs } from '../wal/log-history.ts';
import type { LogRecord } from '../wal/log-reader.ts';

/**
 * How many of the newest tables recovery opens to check them. A crash is most likely to have corrupted these. Older
 * tables are opened by their first read, unless they are known to be corrupt.
 */
export const TABLES_OPENED_MAX = 32;
const SIZES_PER_TURN = 128;

export interface RecoveryReport {
  /** The directory was empty. */
  readonly isNew: boolean;
  /** The engine that had the directory open before was closed properly. */
  readonly cleanShutdown: boolean;
  /**
   * If true, writes with a durability below `sync` may be missing. So may the last synced group, if the disk falsely
   * reported the sync as complete.
   */
  readonly tailDoubt: boolean;
  readonly logsRead: number;
  /** The number of batches replayed. */
  readonly recordsReplayed: number;
  readonly entriesReplayed: number;
  /** Bytes after the last good record, in logs and in the MANIFEST. */
  readonly bytesTruncated: number;
  /** The number of intact records after a bad one. They are unsynced writes that reached the disk out of order. */
  readonly recordsDiscarded: number;
  readonly tablesChecked: number;
}

export interface Recovered {
  /** The state, including the tables made from replayed logs. The caller replaces its `logs` with the new log. */
  readonly state: EngineState;
  /** The replayed memtables, oldest first, if they were not flushed. */
  readonly memtables: readonly Memtable[];
  readonly arenas: ArenaPool;
  /**
   * The write batches that `fillCarried` replays into `memtables`. The batches must be durable in the new log before a MANIFEST
   * lists that log.
   */
  readonly carried: readonly LogRecord[];
  /** If batches are carried, this must be fulfilled before `memtables` are read or a MANIFEST lists the new log. */
  readonly fillCarried: () => Promise<void>;
  /** The names of other programs' files that look like the engine's. */
  readonly foreign: ReadonlySet<string>;
  /** The logs that were read. */
  readonly logNumbers: readonly number[];
  readonly manifestNumber: number;
  readonly report: RecoveryReport;
}

/** Reads the directory, and writes only new tables. Throws if any durable data is corrupt. */
export async function recover(dependencies: RecoveryDependencies): Promise<Recovered> {
  const { fileSystem, directory } = dependencies;
  const allNames = fileSystem.readdir(directory);
  const found = readState(dependencies, allNames);
  const foreign = foreignFiles(fileSystem, directory, allNames, found.state.nextFileNumber);
  const names = allNames.filter((name) => !foreign.has(name));
  const nextFileNumber = Math.max(
    found.state.nextFileNumber,
    largestNumber(names) + 1,
    dependencies.fileNumberMin ?? 1,
  );
  const state = { ...found.state, nextFileNumber };
  await checkTables(dependencies, state.version.tables());
  for (const [index, file] of state.version.blobs.entries()) {
    checkSize(dependencies, file);
    if (index % SIZES_PER_TURN === 0) await nextTurn(dependencies.timers);
  }
  if (state.logs.length === 0) assertNoLogWritten(fileSystem, directory, names);
  const history = readLogs(fileSystem, directory, names, state.logs);
  const replay = new Replay(dependencies, state);
  await replay.run(history);
  const { memtables, arenas, carried } = replay;
  const report = reportOf(found, history, replay, state);
  return {
    state: replay.stateAfter(history),
    memtables,
    arenas,
    carried,
    fillCarried: () => replay.fillCarried(),
    foreign,
    logNumbers: history.numbers,
    manifestNumber: found.manifestNumber,
    report,
  };
}

/**
 * Returns the name of the merge operator to use. Throws LSM_OPTIONS if the directory has recorded a name and `given`
 * differs from it.
 */
function agreeOnMergeOperator(recorded: string, given: string): string {
  if (recorded === '' || recorded === given) return given;
  const found = given === '' ? 'none' : `'${given}'`;
  throw new LsmError(
    'LSM_OPTIONS',
    `option mergeOperatorName must be '${recorded}', as recorded in the directory, found ${found}`,
  );
}

interface FoundState {
  readonly state: EngineState;
  readonly isNew: boolean;
  readonly manifestNumber: number;
  readonly bytesTruncated: number;
}

function readState({ fileSystem, directory, options }: RecoveryDependencies, names: readonly string[]): FoundState {
  if (!names.includes(CURRENT_FILE)) {
    const foreign = foreignFiles(fileSystem, directory, names, EMPTY_STATE.nextFileNumber);
    // Ignore logs whose content proves that they belong to another program. Do not ignore tables that look like another
    // program's, because such a table may be all that is left of a large engine's data.
    assertNeverUsed(names.filter((name) => !(foreign.has(name) && parseFileName(name).type === 'log')));
    if (options.readOnly)
      throw new LsmError('LSM_OPTIONS', `${directory} holds no engine, and readOnly does not create one`);
    return {
      state: { ...EMPTY_STATE, mergeOperatorName: options.mergeOperatorName },
      isNew: true,
      manifestNumber: 0,
      bytesTruncated: 0,
    };
  }
  const number = readCurrent(fileSystem, directory);
  const name = manifestFileName(number);
  if (!names.includes(name)) throw corruptFile(name, 'missing', 'is missing');
  return withFile(openToRead(fileSystem, `${directory}/${name}`, name), (file) => {
    const { edits, features, bytesTruncated } = readManifest(file, name, number);
    const state = stateOf(edits, features);
    assertHasIngestions(state, name, names);
    const mergeOperatorName = agreeOnMergeOperator(state.mergeOperatorName, options.mergeOperatorName);
    return { state: { ...state, mergeOperatorName }, isNew: false, manifestNumber: number, bytesTruncated };
  });
}

/**
 * Throws if the directory, which has no CURRENT file, holds data files. Data files are created only after CURRENT is
 * durable, so CURRENT must have been lost.
 */
function assertNeverUsed(names: readonly string[]): void {
  const data = names.find((name) => ['log', 'table', 'blob'].includes(parseFileName(name).type));
  if (data === undefined) return;
  throw corruptFile(
    CURRENT_FILE,
    'manifest',
    `is missing, but there is ${data}; if another program made that file, choose an empty directory`,
  );
}

function readCurrent(fileSystem: FileSystem, directory: string): number {
  return withFile(openToRead(fileSystem, `${directory}/${CURRENT_FILE}`, CURRENT_FILE), (file) => {
    const bytes = Buffer.alloc(Math.min(file.size(), 256));
    if (file.read(bytes, 0) === bytes.length) return decodeCurrent(bytes, CURRENT_FILE);
    throw new LsmError('LSM_IO', `${CURRENT_FILE} cannot be read to its end`, { file: CURRENT_FILE });
  });
}

async function checkTables(dependencies: RecoveryDependencies, tables: readonly TableMeta[]): Promise<void> {
  const numberMin =
    Float64Array.from(tables, ({ number }) => number)
      .sort()
      .at(-TABLES_OPENED_MAX) ?? 0;
  for (const [index, table] of tables.entries()) {
    checkSize(dependencies, table);
    const opens = table.number >= numberMin || table.properties.has(PROPERTY_CORRUPTION);
    if (opens) dependencies.open(table);
    if (opens || index % SIZES_PER_TURN === 0) await nextTurn(dependencies.timers);
  }
}

function checkSize({ fileSystem, directory }: RecoveryDependencies, table: TableMeta | BlobMeta): void {
  const file = fileNameOf(table);
  const size = fileSystem.size(`${directory}/${file}`);
  if (size === undefined) throw corruptFile(file, 'missing', 'is missing');
  if (size !== table.sizeBytes)
    throw corruptFile(file, 'missing', `has ${size} bytes, the MANIFEST says ${table.sizeBytes}`);
}

/** Largest number of any file that the engine made, orphans included. */
export function largestNumber(names: readonly string[]): number {
  return names.reduce((largest, name) => {
    const parsed = parseFileName(name);
    return 'number' in parsed ? Math.max(largest, parsed.number) : largest;
  }, 0);
}

function reportOf(found: FoundState, history: LogHistory, replay: Replay, state: EngineState): RecoveryReport {
  return {
    isNew: found.isNew,
    cleanShutdown: found.isNew ? false : history.cleanShutdown,
    tailDoubt: !found.isNew && !history.cleanShutdown,
    logsRead: history.logs.length,
    recordsReplayed: replay.records,
    entriesReplayed: replay.entries,
    bytesTruncated: found.bytesTruncated + history.bytesTruncated,
    recordsDiscarded: history.recordsDiscarded,
    tablesChecked: state.version.tables().length,
  };
}
