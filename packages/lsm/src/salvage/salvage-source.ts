/** What a damaged directory still says: which tables and logs there are, and what can be read of them. */
import type { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import {
  CURRENT_FILE,
  fileNumbers,
  logFileName,
  manifestFileName,
  parseFileName,
  tableFileName,
} from '../file-system/file-names.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { userKeyOf } from '../encoding/internal-key.ts';
import { errorCode } from '../file-system/file-error.ts';
import { isLostForGood, typed, withFile } from '../file-system/io-error.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import { GlobalSequenceIterator } from '../iterator/global-sequence-iterator.ts';
import { ArenaPool } from '../memtable/arena-pool.ts';
import { EMPTY_ARENA_BYTES, Memtable } from '../memtable/memtable.ts';
import { type RangeDelete, rangeDeletesOf } from '../range-delete/fragment.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { footerOf } from '../sstable/table-check.ts';
import { TableReader } from '../sstable/table-reader.ts';
import { currentBytes, decodeCurrent } from '../version/current-file.ts';
import { assertHasIngestions, type EngineState, stateOf } from '../version/engine-state.ts';
import { readManifest } from '../version/manifest.ts';
import type { TableMeta } from '../version/version.ts';
import { assertNoLogWritten } from '../wal/log-history.ts';
import { isBatch, readLog } from '../wal/log-reader.ts';
import { BatchReader, memtableBytesMax } from '../writes/write-batch.ts';
import { SalvagedBlobs } from './salvaged-blobs.ts';
import { type Loss, TolerantIterator } from './tolerant-iterator.ts';

/** How file systems say that no file of that name is there. */
const NO_FILE = new Set(['ENOENT', 'EISDIR', 'ENOTDIR']);

export class SalvageSource {
  /** Undefined when CURRENT or the MANIFEST cannot be read: then every table and log that is there is taken. */
  readonly state: EngineState | undefined;
  readonly iterators: InternalIterator[] = [];
  readonly rangeDeletes: RangeDelete[] = [];
  readonly readers: TableReader[] = [];
  readonly blobs: SalvagedBlobs;
  readonly losses: Loss[] = [];
  logRecordsLost = 0;
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #takesBehind: boolean;

  /** `takesBehind`: what can be read of a log behind its damage counts too, though something between may be missing. */
  constructor(fileSystem: FileSystem, directory: string, takesBehind = false) {
    this.#takesBehind = takesBehind;
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    const names = fileSystem.readdir(directory);
    this.state = this.#readState(names);
    this.blobs = new SalvagedBlobs({ fileSystem, directory }, names, this.state?.version.blobs);
    try {
      for (const log of this.#logs(names)) this.#openLog(log, this.#durableLength(log));
      for (const table of this.#tables(names)) this.#openTable(table);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Adds to the list of losses. This source and the walk over it both call it. */
  readonly lose = (loss: Loss): void => {
    this.losses.push(loss);
  };

  close(): void {
    this.blobs.close();
    for (const reader of this.readers) reader.close();
  }

  #readState(names: readonly string[]): EngineState | undefined {
    const name = this.#readFile(CURRENT_FILE, (file) =>
      manifestFileName(decodeCurrent(currentBytes(file), CURRENT_FILE)),
    );
    if (name === undefined) return undefined;
    return this.#readFile(name, (file) => {
      const number = Number(name.slice('MANIFEST-'.length));
      const { edits, features } = readManifest(file, name, number);
      const state = stateOf(edits, features);
      if (state.logs.length === 0) assertNoLogWritten(this.#fileSystem, this.#directory, names);
      assertNotOutdated(state, name, names);
      assertHasIngestions(state, name, names);
      return state;
    });
  }

  #logs(names: readonly string[]): number[] {
    const oldest = this.state?.logs[0]?.number ?? (this.state === undefined ? 0 : Number.POSITIVE_INFINITY);
    const listed = this.state?.logs.map(({ number }) => number) ?? [];
    // A log that is listed but missing is opened too, so that the failure is recorded as a loss.
    const numbers = new Set([...listed, ...fileNumbers(names, 'log', oldest)]);
    return [...numbers].sort((a, b) => b - a);
  }

  /** The log's durable length, as the MANIFEST records it. */
  #durableLength(log: number): number {
    return this.state?.logs.find(({ number }) => number === log)?.durableLength ?? 0;
  }

  #tables(names: readonly string[]): { readonly number: number; readonly meta: TableMeta | undefined }[] {
    if (this.state !== undefined) return this.state.version.tables().map((meta) => ({ number: meta.number, meta }));
    const newestFirst = fileNumbers(names, 'table').reverse();
    return newestFirst.map((number) => ({ number, meta: undefined }));
  }

  #openLog(number: number, durableLength: number): void {
    const name = logFileName(number);
    const memtable = this.#readFile(name, (file) => this.#replay(name, readLog(file, name, number), durableLength));
    if (memtable === undefined) return;
    this.iterators.push(memtable.iterator());
    this.rangeDeletes.push(...memtable.rangeDeletes);
  }

  #replay(name: string, log: ReturnType<typeof readLog>, durableLength: number): Memtable {
    const batches = [...log.records, ...(this.#takesBehind ? log.behind : [])].filter(isBatch);
    const bytes = batches.reduce((sum, { payload, count }) => sum + memtableBytesMax(payload, count), 0);
    const arena = new ArenaPool(bytes + EMPTY_ARENA_BYTES, 1).take(bytes + EMPTY_ARENA_BYTES);
    const memtable = new Memtable(arena);
    const reader = new BatchReader();
    for (const { payload, firstSequence } of batches) {
      reader.reset(payload);
      for (let sequence = firstSequence; reader.next(); sequence++)
        memtable.add(payload, reader.key, reader.value, sequence, reader.kind);
    }
    const durable = Math.max(log.durableWitness, durableLength);
    if (durable > log.validLength || log.behind.length > 0) {
      const leftOut = this.#takesBehind ? 0 : log.behind.length;
      this.logRecordsLost += leftOut;
      const what = `${name} is corrupt at ${log.validLength}: ${leftOut} later records were skipped`;
      const error = new LsmError('LSM_CORRUPTION', what, { file: name, offset: log.validLength, kind: 'wal-middle' });
      this.lose({ file: name, error, after: undefined, upTo: undefined });
    }
    return memtable;
  }

  #openTable({ number, meta }: { readonly number: number; readonly meta: TableMeta | undefined }): void {
    const name = tableFileName(number);
    const path = `${this.#directory}/${name}`;
    const after = meta && userKeyOf(meta.smallest);
    const upTo = meta && userKeyOf(meta.largest);
    const reader = this.#guarded(name, () => this.#readerOf(path), after, upTo);
    if (reader === undefined) return;
    this.readers.push(reader);
    this.rangeDeletes.push(...rangeDeletesOf(reader.rangeDeletes?.fragments ?? []));
    const iterator = new TolerantIterator(reader, name, this.lose);
    const sequence = meta?.globalSequence ?? 0;
    this.iterators.push(sequence === 0 ? iterator : new GlobalSequenceIterator(iterator, sequence));
  }

  #readerOf(path: string): TableReader {
    const fileSystem = this.#fileSystem;
    const { footer, sizeBytes } = footerOf(fileSystem, path);
    return TableReader.openSync({ fileSystem, path, sizeBytes, salt: footer.salt, counters: createReadCounters() });
  }

  #readFile<T>(name: string, read: (file: File) => T): T | undefined {
    return this.#guarded(name, () => withFile(this.#fileSystem.open(`${this.#directory}/${name}`, 'read'), read));
  }

  /** What is damaged or missing is a loss. What cannot be read for another reason, such as too many open files, may be sound: the error is thrown. */
  #guarded<T>(file: string, read: () => T, after?: Buffer, upTo?: Buffer): T | undefined {
    try {
      return read();
    } catch (thrown) {
      const error = typed(thrown, 'read', file);
      if (!(error instanceof LsmError)) throw error;
      // The directory is from a newer release. It is not corrupt, and this release may misread it.
      if (error.code === 'LSM_INCOMPATIBLE_FORMAT' && parseFileName(file).type === 'manifest') throw error;
      const isLost = error.code !== 'LSM_IO' || isLostForGood(error) || NO_FILE.has(errorCode(error.cause) ?? '');
      if (!isLost) throw error;
      this.lose({ file, error, after, upTo });
      return undefined;
    }
  }
}

/**
 * A MANIFEST that has lost its end reads as an earlier state. That shows if a file it lists is gone, and a newer table is
 * there that it does not list: the table may hold the file's data. Throws LSM_CORRUPTION.
 */
function assertNotOutdated(state: EngineState, manifest: string, names: readonly string[]): void {
  const listed = new Set([...state.logs, ...state.version.tables()].map(({ number }) => number));
  const tables = fileNumbers(names, 'table');
  const present = new Set([...tables, ...fileNumbers(names, 'log')]);
  const unlisted = tables.findLast((number) => !listed.has(number)) ?? 0;
  if (![...listed].some((number) => number < unlisted && !present.has(number))) return;
  const message = `${manifest} has lost its end: it lists missing files, but not the newer ${tableFileName(unlisted)}`;
  throw new LsmError('LSM_CORRUPTION', message, { file: manifest, kind: 'manifest' });
}
