/**
 * Reads all entries of a table and goes on behind what cannot be read, so that every damaged place is told, with the user keys that may
 * have been in it.
 */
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
import type { TableMeta } from '../version/version.ts';
import type { VersionSet } from '../version/version-set.ts';

/** About a millisecond of work. */
const ENTRIES_PER_SLICE = 1024;

/**
 * Yields 0 after each slice, and returns what is damaged. If the table cannot be opened or contradicts the MANIFEST,
 * all of it counts as damaged.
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

/** A second walk, which goes on behind what stopped the first. None when the table cannot be opened. */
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

export interface TableDamageDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly timers: Timers;
  readonly health: Health;
  readonly versions: VersionSet;
}

/** The unreadable parts of the selected tables in the current version. Other work runs between two slices. */
export async function lossesOf(
  { fileSystem, directory, timers, health, versions }: TableDamageDependencies,
  isAsked: (table: TableMeta) => boolean,
): Promise<readonly { readonly table: TableMeta; readonly losses: readonly Loss[] }[]> {
  const version = versions.current;
  versions.retain(version);
  try {
    const found: { readonly table: TableMeta; readonly losses: readonly Loss[] }[] = [];
    for (const table of version.tables().filter(isAsked)) {
      const { sizeBytes, salt } = table;
      const path = `${directory}/${tableFileName(table.number)}`;
      const losses = await inTurns(lossesInSlices(table, { fileSystem, path, sizeBytes, salt }), async () => {
        await nextTurn(timers);
        // The files may be another opener's by now.
        health.assertReadable();
      });
      found.push({ table, losses });
    }
    return found;
  } finally {
    versions.release(version);
  }
}

/** Which user keys cannot be read of the tables that are known to be damaged. */
export async function lostRanges(
  dependencies: TableDamageDependencies,
  known: { has(table: TableMeta): boolean },
): Promise<readonly LostRange[]> {
  const damaged = await lossesOf(dependencies, (table) => known.has(table));
  return damaged.flatMap(({ table, losses }) => rangesOf(losses, table));
}

/** Each range runs from after the last readable key to the next one. At the ends, the table's bounds limit it. */
export function rangesOf(losses: readonly LossOfJob[], { smallest, largest }: TableMeta): readonly LostRange[] {
  return losses.map(({ after, upTo }) => ({ gte: after ?? userKeyOf(smallest), lte: upTo ?? userKeyOf(largest) }));
}
