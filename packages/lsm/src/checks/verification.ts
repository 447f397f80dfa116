/**
 * Reads everything that an engine keeps on the disk, and says what is not as it was written: CURRENT, the MANIFEST, and of
 * each table the checksum of its file and of its blocks, the order and number of its entries, of each log the part that was
 * synced. What a log holds is in memory, too, and goes to tables from there: damage to it costs nothing until a crash.
 *
 * Tables are read by jobs of the task runner, away from whoever waits for an answer. Only one that is not as it should be is gone through here:
 * which keys cannot be read of it must be known.
 */
import { blobLosses } from '../blob/blob-check.ts';
import type { BlobMeta } from '../blob/blob-format.ts';
import type { EngineParts } from '../engine-parts.ts';
import type { CheckJob, JobResult } from '../compaction/job.ts';
import { inputOf } from '../compaction/job-maker.ts';
import { corruptFile, LsmError } from '../errors.ts';
import { CURRENT_FILE, logFileName, manifestFileName, tableFileName } from '../file-system/file-names.ts';
import { typed, withFile } from '../file-system/io-error.ts';
import { checksumInSlices, inTurns } from '../sstable/table-check.ts';
import { currentBytes, decodeCurrent } from '../version/current-file.ts';
import { readManifest } from '../version/manifest.ts';
import type { LogState } from '../version/version-edit.ts';
import { fileNameOf, isBlobFile, type TableMeta } from '../version/version.ts';
import { logInSlices } from '../wal/log-check.ts';
import { lossesInSlices } from './table-corruption.ts';

export interface VerifyOptions {
  /**
   * Bytes to read in a second at most, of tables as they are before compression; 0 is no limit.
   * @default 0
   */
  readonly bytesPerSecond?: number;
  /** Called now and then with the progress so far. */
  readonly onProgress?: (progress: VerifyProgress) => void;
}

export interface VerifyProgress {
  readonly tables: number;
  readonly tablesTotal: number;
  readonly bytesRead: number;
  readonly bytesTotal: number;
}

export interface VerifyReport {
  readonly tables: number;
  readonly entries: number;
  readonly bytesRead: number;
  /** Logs that were read. */
  readonly logs: number;
  /** Entries of logs that are in no table yet. */
  readonly entriesInLogs: number;
  /** Empty when all is well. */
  readonly problems: readonly VerifyProblem[];
}

export interface VerifyProblem {
  readonly file: string;
  readonly error: LsmError;
}

/** A damaged table is quarantined: nothing is compacted that would read it. */
export async function verifyAll(parts: () => EngineParts, options: VerifyOptions): Promise<VerifyReport> {
  const { bytesPerSecond = 0 } = options;
  if (!(bytesPerSecond >= 0)) throw new RangeError(`bytesPerSecond must be a number from 0, found ${bytesPerSecond}`);
  return new Verification(parts, options).run();
}

class Verification {
  /** The engine's current parts. They are replaced when a full disk has room again. */
  readonly #partsNow: () => EngineParts;
  readonly #files: readonly (TableMeta | BlobMeta)[];
  readonly #options: VerifyOptions;
  readonly #problems: VerifyProblem[] = [];
  readonly #startMs: number;
  #tablesTotal: number;
  #bytesTotal: number;
  #done = 0;
  #entries = 0;
  #logs = 0;
  #entriesInLogs = 0;
  #bytesRead = 0;
  /** The rate limit counts these bytes. Well compressed data is more work than its size in the file suggests. */
  #bytesWorked = 0;

  constructor(partsNow: () => EngineParts, options: VerifyOptions) {
    this.#partsNow = partsNow;
    this.#files = this.#parts.versions.current.files();
    this.#options = options;
    this.#tablesTotal = this.#parts.versions.current.tables().length;
    this.#bytesTotal = this.#files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    this.#startMs = this.#parts.dependencies.timers.monotonicMs();
  }

  get #parts(): EngineParts {
    return this.#partsNow();
  }

  async run(): Promise<VerifyReport> {
    this.#checkState();
    for (const log of this.#liveLogs()) await this.#checkLog(log);
    for (const file of this.#files) {
      const tables = isBlobFile(file) ? 0 : 1;
      if (await this.#checkIfCurrent(file)) this.#done += tables;
      else {
        this.#tablesTotal -= tables;
        this.#bytesTotal -= file.sizeBytes;
      }
      this.#report();
      await this.#pause();
    }
    return {
      ...{ tables: this.#done, entries: this.#entries, logs: this.#logs, entriesInLogs: this.#entriesInLogs },
      ...{ bytesRead: this.#bytesRead, problems: this.#problems },
    };
  }

  /** Logs, each with the length that is known to be on disk. */
  #liveLogs(): readonly LogState[] {
    const { options, versions, logs, tree } = this.#parts;
    if (options.readOnly) return versions.state.logs;
    return logs.liveLogs(tree.sealed.at(-1)?.logNumber ?? tree.activeLogNumber);
  }

  async #checkLog(log: LogState): Promise<void> {
    const { dependencies, directory } = this.#parts;
    if (log.durableLength === 0) return;
    try {
      this.#entriesInLogs += await this.#inTurns(logInSlices(dependencies.fileSystem, directory, log));
      this.#logs++;
    } catch (error) {
      // Its memtable may have been flushed meanwhile, and the log removed.
      if (this.#liveLogs().some(({ number }) => number === log.number)) this.#found(logFileName(log.number), error);
    }
  }

  #checkState(): void {
    const { dependencies, directory, versions } = this.#parts;
    const number = versions.manifestNumber;
    const name = manifestFileName(number);
    try {
      const open = (file: string) => dependencies.fileSystem.open(`${directory}/${file}`, 'read');
      const current = decodeCurrent(withFile(open(CURRENT_FILE), currentBytes), CURRENT_FILE);
      if (current !== number) throw corruptFile(CURRENT_FILE, 'checksum', `does not name ${name}`);
      withFile(open(name), (file) => readManifest(file, name, number));
    } catch (error) {
      this.#found(name, typed(error, 'read', name));
    }
  }

  /**
   * Keeps the files of the current version only while it reads this table: a slow check would else keep those of all tables that are compacted
   * meanwhile. False: this table has been compacted already.
   */
  async #checkIfCurrent(file: TableMeta | BlobMeta): Promise<boolean> {
    const { versions } = this.#parts;
    const { current } = versions;
    if (![...current.levels, current.blobs].some((files) => files.some(({ number }) => number === file.number)))
      return false;
    versions.retain(current);
    try {
      await (isBlobFile(file) ? this.#checkBlobFile(file) : this.#checkTable(file));
    } finally {
      versions.release(current);
    }
    return true;
  }

  async #checkBlobFile(file: BlobMeta): Promise<void> {
    const { dependencies, directory } = this.#parts;
    if ((await this.#audit({ id: file.number, tables: [], blobs: [file] })) === undefined) {
      const [loss] = await this.#inTurns(blobLosses({ ...dependencies, directory }, file));
      if (loss !== undefined) return this.#found(`${directory}/${fileNameOf(file)}`, loss.error);
    } else {
      this.#bytesRead += file.sizeBytes;
      this.#bytesWorked += file.sizeBytes;
    }
    this.#parts.background.foundWhole(file.number);
  }

  async #checkTable(table: TableMeta): Promise<void> {
    const { dependencies, directory } = this.#parts;
    const seen = (await this.#audit({ id: table.number, tables: [inputOf(table)] }))?.tables[0];
    if (seen?.entries === table.entries && seen.checksum === table.checksum) {
      this.#entries += table.entries;
      this.#bytesRead += table.sizeBytes;
      this.#bytesWorked += Math.max(table.sizeBytes, seen.dataBytes);
      this.#parts.background.foundWhole(table.number);
      return;
    }
    const path = `${directory}/${tableFileName(table.number)}`;
    const file = { fileSystem: dependencies.fileSystem, path, sizeBytes: table.sizeBytes, salt: table.salt };
    try {
      const checksum = await this.#inTurns(checksumInSlices(file));
      const losses = await this.#inTurns(lossesInSlices(table, file));
      for (const { error } of losses) this.#found(path, error);
      if (losses.length > 0) return;
      this.#entries += table.entries;
      if (checksum !== table.checksum) this.#spoilt(path, checksum, table);
      this.#parts.background.foundWhole(table.number);
    } catch (error) {
      this.#found(path, error);
    }
  }

  /** Undefined: the job has failed, for whatever reason. */
  async #audit(files: Pick<CheckJob, 'id' | 'tables' | 'blobs'>): Promise<JobResult | undefined> {
    const { dependencies, directory, health } = this.#parts;
    const job: CheckJob = { type: 'check', directory, extensionModules: [], ...files };
    const seen = await new Promise<JobResult | undefined>((resolve) => {
      dependencies.tasks.run(job, (_error, result) => resolve(result));
    });
    // The files may be another opener's by now.
    health.assertReadable();
    return seen;
  }

  #inTurns<T>(check: Generator<number, T>): Promise<T> {
    return inTurns(check, async (bytes) => {
      this.#bytesRead += bytes;
      this.#bytesWorked += bytes;
      await this.#pause();
    });
  }

  async #pause(): Promise<void> {
    const { timers } = this.#parts.dependencies;
    const { bytesPerSecond = 0 } = this.#options;
    const aheadMs =
      bytesPerSecond === 0 ? 0 : (this.#bytesWorked / bytesPerSecond) * 1000 - (timers.monotonicMs() - this.#startMs);
    await new Promise<void>((resolve) => {
      if (aheadMs > 1) timers.setTimer(aheadMs, resolve);
      else timers.defer(resolve);
    });
    // The files may be another opener's by now.
    this.#parts.health.assertReadable();
  }

  /** All entries can be read, so nothing is lost. A new table replaces this one. */
  #spoilt(file: string, checksum: number, table: TableMeta): void {
    const what = `has checksum ${checksum}, the MANIFEST says ${table.checksum}; all entries can be read`;
    this.#problems.push({ file, error: corruptFile(file, 'checksum', what) });
    this.#parts.rewrites.add(table.number);
  }

  #found(file: string, error: unknown): void {
    if (!(error instanceof LsmError) || error.code === 'LSM_CLOSED') throw error;
    this.#problems.push({ file, error });
    this.#parts.background.quarantine(error);
  }

  #report(): void {
    this.#options.onProgress?.({
      tables: this.#done,
      tablesTotal: this.#tablesTotal,
      bytesRead: this.#bytesRead,
      bytesTotal: this.#bytesTotal,
    });
  }
}
