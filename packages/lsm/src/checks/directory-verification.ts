/**
 * Reads everything that a directory holds, without opening an engine and without changing a file: CURRENT and MANIFEST,
 * every log as an open would judge it, and of each table the checksum of its file and blocks, the order and the number of
 * its entries. It goes on behind what is damaged, so that all of it is told; an open stops at the first.
 */
import { blobLosses } from '../blob/blob-check.ts';
import type { BlobMeta } from '../blob/blob-format.ts';
import { corruptFile, LsmError } from '../errors.ts';
import { CURRENT_FILE, tableFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { NodeFileSystem } from '../file-system/node-file-system.ts';
import { type InspectionDependencies, type RecordedState, recordedState, whileLocked } from './inspection.ts';
import { typed } from '../file-system/io-error.ts';
import { NodeRandom } from '../runtime/node-random.ts';
import { nodeTimers } from '../runtime/node-timers.ts';
import { checksumInSlices, inTurns } from '../sstable/table-check.ts';
import type { Timers } from '../runtime/timers.ts';
import { nextTurn } from '../promises.ts';
import type { VerifyProblem, VerifyProgress, VerifyReport } from './verification.ts';
import { fileNameOf, isBlobFile, type TableMeta } from '../version/version.ts';
import { checkBatch } from '../wal/log-check.ts';
import { RECORD_BATCH } from '../wal/log-format.ts';
import { readLogs } from '../wal/log-history.ts';
import { lossesInSlices } from './table-corruption.ts';

export interface DirectoryVerifyOptions {
  /** Told after each part of each table. */
  readonly onProgress?: (progress: VerifyProgress) => void;
  /** Names of tables and blob files that are known to be good. They are neither read nor counted. */
  readonly skip?: ReadonlySet<string>;
}

export interface DirectoryVerifyReport extends VerifyReport {
  /** Bytes of logs and MANIFEST behind the last whole record: writes that were never acknowledged as durable. */
  readonly bytesTruncated: number;
}

export interface DirectoryVerifyDependencies extends InspectionDependencies {
  readonly timers: Pick<Timers, 'defer'>;
}

/** Rejects with LSM_LOCKED, LSM_IO when the directory cannot be used at all; damage is listed in the report. */
export async function verifyDirectory(
  path: string,
  options: DirectoryVerifyOptions = {},
  dependencies: Partial<DirectoryVerifyDependencies> = {},
): Promise<DirectoryVerifyReport> {
  const { fileSystem = new NodeFileSystem(), random = new NodeRandom(), timers = nodeTimers } = dependencies;
  const verification = new DirectoryVerification(path, fileSystem, timers, options);
  return whileLocked(path, { fileSystem, random }, () => verification.run());
}

class DirectoryVerification {
  readonly #path: string;
  readonly #fileSystem: FileSystem;
  readonly #timers: Pick<Timers, 'defer'>;
  readonly #options: DirectoryVerifyOptions;
  readonly #problems: VerifyProblem[] = [];
  #tables = 0;
  #entries = 0;
  #bytesRead = 0;

  constructor(path: string, fileSystem: FileSystem, timers: Pick<Timers, 'defer'>, options: DirectoryVerifyOptions) {
    this.#path = path;
    this.#fileSystem = fileSystem;
    this.#timers = timers;
    this.#options = options;
  }

  async run(): Promise<DirectoryVerifyReport> {
    const recorded = this.#attempt(CURRENT_FILE, () => recordedState(this.#path, this.#fileSystem));
    const logs = recorded === undefined ? NO_LOGS : (this.#attempt('', () => this.#readLogs(recorded)) ?? NO_LOGS);
    const files = recorded?.state.version.files().filter((file) => !this.#options.skip?.has(fileNameOf(file))) ?? [];
    const totals = {
      tablesTotal: files.filter((file) => !isBlobFile(file)).length,
      bytesTotal: files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    };
    const tell = (): void =>
      this.#options.onProgress?.({ tables: this.#tables, bytesRead: this.#bytesRead, ...totals });
    for (const file of files) await (isBlobFile(file) ? this.#checkBlobFile(file, tell) : this.#checkTable(file, tell));
    const counts = { tables: this.#tables, entries: this.#entries, bytesRead: this.#bytesRead };
    return { ...counts, ...logs, problems: this.#problems };
  }

  #readLogs({ state, bytesTruncated }: RecordedState): typeof NO_LOGS {
    const names = this.#fileSystem.readdir(this.#path);
    const history = readLogs(this.#fileSystem, this.#path, names, state.logs);
    let entriesInLogs = 0;
    for (const { file, records } of history.logs) {
      for (const { payload, count, offset, kind } of records)
        if (kind === RECORD_BATCH) checkBatch(payload, count, { file, offset });
      entriesInLogs += records.reduce((sum, { count }) => sum + count, 0);
    }
    return { logs: history.logs.length, entriesInLogs, bytesTruncated: bytesTruncated + history.bytesTruncated };
  }

  async #checkBlobFile(file: BlobMeta, tell: () => void): Promise<void> {
    const [loss] = await this.#inTurns(blobLosses({ fileSystem: this.#fileSystem, directory: this.#path }, file), tell);
    if (loss !== undefined) this.#found(fileNameOf(file), loss.error);
  }

  async #checkTable(table: TableMeta, tell: () => void): Promise<void> {
    const name = tableFileName(table.number);
    const path = `${this.#path}/${name}`;
    const file = { fileSystem: this.#fileSystem, path, sizeBytes: table.sizeBytes, salt: table.salt };
    try {
      const checksum = await this.#inTurns(checksumInSlices(file), tell);
      if (checksum !== table.checksum)
        this.#found(
          name,
          corruptFile(path, 'checksum', `has checksum ${checksum}, the MANIFEST says ${table.checksum}`),
        );
      // Read the entries in any case: they show where the damage is.
      const losses = await this.#inTurns(lossesInSlices(table, file), tell);
      for (const { error } of losses) this.#found(name, error);
      if (losses.length === 0) this.#entries += table.entries;
    } catch (error) {
      this.#found(name, error);
    }
    this.#tables++;
    tell();
  }

  #inTurns<T>(check: Generator<number, T>, tell: () => void): Promise<T> {
    return inTurns(check, (bytes) => {
      this.#bytesRead += bytes;
      tell();
      return nextTurn(this.#timers);
    });
  }

  #attempt<T>(file: string, body: () => T): T | undefined {
    try {
      return body();
    } catch (error) {
      this.#found(file, error);
      return undefined;
    }
  }

  #found(file: string, cause: unknown): void {
    const error = typed(cause, 'read', file);
    if (!(error instanceof LsmError)) throw error;
    this.#problems.push({ file: error.file ?? file, error });
  }
}

const NO_LOGS = { logs: 0, entriesInLogs: 0, bytesTruncated: 0 };
