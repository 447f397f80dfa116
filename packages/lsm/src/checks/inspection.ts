/**
 * What a directory holds, told without opening an engine and without changing a file of it: CURRENT, the MANIFEST, and the
 * logs that it lists. For tools. The directory is locked meanwhile, so what is told is one state; one that cannot be written
 * needs no lock.
 */
import type { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import {
  CURRENT_FILE,
  fileNumbers,
  logFileName,
  manifestFileName,
  parseFileName,
  tableFileName,
  TRASH_DIRECTORY,
} from '../file-system/file-names.ts';
import { errorCode } from '../file-system/file-error.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { NodeFileSystem } from '../file-system/node-file-system.ts';
import { typed, withFile } from '../file-system/io-error.ts';
import { NodeRandom } from '../runtime/node-random.ts';
import type { Random } from '../runtime/timers.ts';
import { currentBytes, decodeCurrent } from '../version/current-file.ts';
import { type EngineState, stateOf } from '../version/engine-state.ts';
import { readManifest } from '../version/manifest.ts';
import { PROPERTY_DELETES, PROPERTY_RANGE_DELETES } from '../sstable/properties.ts';
import { fileNameOf, type TableMeta } from '../version/version.ts';
import { type LogContents, readLog } from '../wal/log-reader.ts';

export interface InspectionDependencies {
  readonly fileSystem: FileSystem;
  readonly random: Random;
}

export interface InspectedTable
  extends Pick<TableMeta, 'sizeBytes' | 'entries' | 'smallestSequence' | 'largestSequence'> {
  readonly level: number;
  readonly file: string;
  readonly deletes: number;
  readonly rangeDeletes: number;
  /** User keys. */
  readonly smallest: Buffer;
  readonly largest: Buffer;
}

export interface InspectedLog {
  readonly file: string;
  readonly sizeBytes: number;
  /** Entries of whole records: they go to tables at the next open. */
  readonly entries: number;
  readonly ending: LogContents['ending'];
}

export interface Inspection {
  readonly manifest: { readonly file: string; readonly sizeBytes: number; readonly edits: number };
  /** The empty string stands for "none". */
  readonly mergeOperatorName: string;
  readonly lastSequence: number;
  readonly tables: readonly InspectedTable[];
  readonly blobs: readonly { readonly file: string; readonly sizeBytes: number; readonly values: number }[];
  /** The size of the values in blob files that no table refers to. */
  readonly blobGarbageBytes: number;
  readonly logs: readonly InspectedLog[];
  /** Names in the directory that the state above does not need: left by a crash, or not the engine's at all. */
  readonly otherFiles: readonly string[];
}

export type DirectoryKind = 'missing' | 'engine' | 'empty' | 'other';

/** What a path is, by the names in it alone. Throws LSM_IO when it cannot be listed, a file that is no directory among them. */
export function directoryKind(path: string, fileSystem: FileSystem = new NodeFileSystem()): DirectoryKind {
  let names: readonly string[];
  try {
    names = fileSystem.readdir(path);
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return 'missing';
    throw typed(error, 'list', path);
  }
  if (names.some((name) => ['current', 'manifest', 'log', 'table', 'blob'].includes(parseFileName(name).type)))
    return 'engine';
  return names.length === 0 ? 'empty' : 'other';
}

/**
 * Rejects with LSM_LOCKED when an engine has the directory open, LSM_CORRUPTION when CURRENT or the MANIFEST is damaged or
 * a log that it lists is missing, LSM_INCOMPATIBLE_FORMAT, LSM_IO.
 */
export async function inspect(path: string, dependencies: Partial<InspectionDependencies> = {}): Promise<Inspection> {
  const { fileSystem = new NodeFileSystem(), random = new NodeRandom() } = dependencies;
  return whileLocked(path, { fileSystem, random }, () => inspectLocked(path, fileSystem));
}

/** A directory that cannot be written cannot be locked, and needs no lock to be read. */
export const UNWRITABLE: readonly string[] = ['EACCES', 'EPERM', 'EROFS'];

/**
 * Runs `body`, which only reads, while no engine can have the directory. Rejects with LSM_LOCKED, LSM_IO, and what `body`
 * throws.
 */
export async function whileLocked<T>(
  path: string,
  { fileSystem, random }: InspectionDependencies,
  body: () => T | Promise<T>,
): Promise<T> {
  const token = Array.from({ length: 4 }, () => random.uint32().toString(16).padStart(8, '0')).join('');
  const lock = await fileSystem.lock(path, token).catch((cause: unknown) => {
    if (UNWRITABLE.includes(errorCode(cause) ?? '')) return undefined;
    if (errorCode(cause) !== 'EBUSY') throw typed(cause, 'lock', path);
    throw new LsmError('LSM_LOCKED', `${path} is open elsewhere: ${(cause as Error).message}`, { cause, file: path });
  });
  try {
    return await body();
  } catch (error) {
    throw typed(error, 'read', path);
  } finally {
    await lock?.release();
  }
}

export interface RecordedState {
  readonly manifestNumber: number;
  readonly sizeBytes: number;
  readonly edits: number;
  /** Bytes after the last edit, from an append that was never acknowledged. */
  readonly bytesTruncated: number;
  readonly state: EngineState;
}

/** What CURRENT and the MANIFEST say. Throws LSM_CORRUPTION (kind `manifest` or `missing`), LSM_INCOMPATIBLE_FORMAT. */
export function recordedState(path: string, fileSystem: FileSystem): RecordedState {
  const current = readFileOf(fileSystem, path, CURRENT_FILE, currentBytes);
  const manifestNumber = decodeCurrent(current, CURRENT_FILE);
  const name = manifestFileName(manifestNumber);
  return readFileOf(fileSystem, path, name, (file) => {
    const { edits, features, bytesTruncated } = readManifest(file, name, manifestNumber);
    const state = stateOf(edits, features);
    return { manifestNumber, sizeBytes: file.size(), edits: edits.length, bytesTruncated, state };
  });
}

function inspectLocked(path: string, fileSystem: FileSystem): Inspection {
  const { manifestNumber, sizeBytes, edits, state } = recordedState(path, fileSystem);
  const file = manifestFileName(manifestNumber);
  const tables = state.version.levels.flatMap((level, number) => level.map((table) => describeTable(number, table)));
  const names = fileSystem.readdir(path);
  const oldest = state.logs[0]?.number ?? Number.POSITIVE_INFINITY;
  const numbers = new Set([...state.logs.map(({ number }) => number), ...fileNumbers(names, 'log', oldest)]);
  const logs = [...numbers].sort((a, b) => a - b).map((number) => describeLog(fileSystem, path, number));
  const needed = new Set([
    CURRENT_FILE,
    file,
    TRASH_DIRECTORY,
    'LOCK',
    ...state.version.files().map(fileNameOf),
    ...logs.map((log) => log.file),
  ]);
  return {
    manifest: { file, sizeBytes, edits },
    mergeOperatorName: state.mergeOperatorName,
    lastSequence: state.lastSequence,
    tables,
    blobs: state.version.blobs.map((blob) => ({
      file: fileNameOf(blob),
      sizeBytes: blob.sizeBytes,
      values: blob.values,
    })),
    blobGarbageBytes: state.version.blobSpace.garbageBytes,
    logs,
    otherFiles: names.filter((name) => !needed.has(name)),
  };
}

function describeTable(level: number, table: TableMeta): InspectedTable {
  const { number, sizeBytes, entries, smallest, largest, smallestSequence, largestSequence, properties } = table;
  const count = (name: string) => Number(properties.get(name)?.readBigUInt64LE() ?? 0n);
  return {
    level,
    file: tableFileName(number),
    ...{ sizeBytes, entries, deletes: count(PROPERTY_DELETES), rangeDeletes: count(PROPERTY_RANGE_DELETES) },
    ...{ smallest: smallest.subarray(0, -8), largest: largest.subarray(0, -8), smallestSequence, largestSequence },
  };
}

function describeLog(fileSystem: FileSystem, path: string, number: number): InspectedLog {
  const name = logFileName(number);
  return readFileOf(fileSystem, path, name, (file) => {
    const { sizeBytes, records, ending } = readLog(file, name, number);
    return { file: name, sizeBytes, entries: records.reduce((sum, { count }) => sum + count, 0), ending };
  });
}

function readFileOf<T>(fileSystem: FileSystem, path: string, name: string, read: (file: File) => T): T {
  let file: File;
  try {
    file = fileSystem.open(`${path}/${name}`, 'read');
  } catch (cause) {
    if (errorCode(cause) !== 'ENOENT') throw typed(cause, 'open', `${path}/${name}`);
    throw new LsmError('LSM_CORRUPTION', `${name} is missing`, { cause, file: name, kind: 'missing' });
  }
  return withFile(file, read);
}
