/**
 * Reads all entries of a table and continues after unreadable parts. Reports every corrupt part, with the range of user
 * keys that it may have held.
 */
import { type BlobLoss, blobLosses } from '../blob/blob-check.ts';
import type { Loss as LossOfJob, LostRange } from '../compaction/job.ts';
import { userKeyOf } from '../encoding/internal-key.ts';
import { corruptFile, LsmError } from '../errors.ts';
import { tableFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import type { Health } from '../health.ts';
import { nextTurn } from '../promises.ts';
import type { Timers } from '../runtime/timers.ts';
import { type Loss, TolerantIterator } from '../salvage/tolerant-iterator.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { type CheckedTable, entriesInSlices, inTurns } from '../sstable/table-check.ts';
import { TableReader } from '../sstable/table-reader.ts';
import type { BlobMeta } from '../blob/blob-format.ts';
import type { Directory } from '../blob/blob-file.ts';
import { isBlobFile, type TableMeta, type Version } from '../version/version.ts';
import type { VersionSet } from '../version/version-set.ts';

/** The number of entries that a check reads before it yields to other work. They take about a millisecond. */
const ENTRIES_PER_SLICE = 1024;

/**
 * Reads all entries of a table and returns its corrupt parts. Yields 0 at intervals, so that other work can run. If the
 * table cannot be opened or contradicts the MANIFEST, the entire table counts as corrupt.
 */
export function* lossesInSlices(table: TableMeta, file: CheckedTable): Generator<number, readonly Loss[]> {
  let found: LsmError;
  try {
    const { properties } = yield* entriesInSlices(file);
    if (properties.entries === table.entries) return [];
    found = corruptFile(file.path, 'entries', `has ${properties.entries} entries, the MANIFEST says ${table.entries}`);
  } catch (error) {
    if (!(error instanceof LsmError)) throw error;
    found = error;
  }
  const parts = yield* lostParts(file);
  return parts.length > 0 ? parts : [{ file: file.path, error: found, after: undefined, upTo: undefined }];
}

/**
 * Returns the unreadable parts of a table, found by a scan that continues after errors. Returns an empty list if the
 * table cannot be opened.
 */
function* lostParts(file: CheckedTable): Generator<number, readonly Loss[]> {
  const losses: Loss[] = [];
  let reader: TableReader;
  try {
    reader = TableReader.openSync({ ...file, counters: createReadCounters() });
  } catch {
    return losses;
  }
  try {
    const iterator = new TolerantIterator(reader, file.path, (loss) => void losses.push(loss));
    iterator.seekToFirst();
    for (let entries = 1; iterator.valid(); entries++) {
      iterator.next();
      if (entries % ENTRIES_PER_SLICE === 0) yield 0;
    }
    return losses;
  } finally {
    reader.close();
  }
}

export interface TableCorruptionDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly timers: Timers;
  readonly health: Health;
  readonly versions: VersionSet;
}

/**
 * Runs a check of the current version's files, and retains the files until the check ends. Other work runs whenever the
 * check yields.
 */
export async function checkVersion<Result>(
  { timers, health, versions }: TableCorruptionDependencies,
  check: (version: Version) => Generator<number, Result>,
): Promise<Result> {
  const version = versions.current;
  versions.retain(version);
  try {
    return await inTurns(check(version), async () => {
      await nextTurn(timers);
      // Stop if the engine has been closed, because another engine may own the files by now.
      health.assertReadable();
    });
  } finally {
    versions.release(version);
  }
}

export function fileOf({ fileSystem, directory }: Directory, { number, sizeBytes, salt }: TableMeta): CheckedTable {
  return { fileSystem, path: `${directory}/${tableFileName(number)}`, sizeBytes, salt };
}

/** The unreadable parts of a table or a blob file. */
export function lossesOf(
  directory: Directory,
  file: TableMeta | BlobMeta,
): Generator<number, readonly (Loss | BlobLoss)[]> {
  return isBlobFile(file) ? blobLosses(directory, file) : lossesInSlices(file, fileOf(directory, file));
}

/**
 * Returns the key range of each loss, from the last readable key before it to the first readable key after it. If there
 * is no such key, the table's bound is used.
 */
export function rangesOf(losses: readonly LossOfJob[], { smallest, largest }: TableMeta): readonly LostRange[] {
  return losses.map(({ after, upTo }) => ({ gte: after ?? userKeyOf(smallest), lte: upTo ?? userKeyOf(largest) }));
}
