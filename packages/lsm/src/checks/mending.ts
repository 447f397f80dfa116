/**
 * Finds the keys that corrupt files have lost, and rewrites the files without them. A blob file holds no keys, so its
 * losses are looked up in the tables that refer to them.
 */
import { blobLosses } from '../blob/blob-check.ts';
import { type IdRange, rangeWith } from '../blob/blob-format.ts';
import type { Directory } from '../blob/blob-file.ts';
import { readReferencedIds } from '../blob/table-references.ts';
import type { LostRange } from '../compaction/job.ts';
import { referringTo } from '../compaction/job-maker.ts';
import type { OnLost, TableWork } from '../compaction/picking/work-picker.ts';
import type { EngineParts } from '../engine-parts.ts';
import { isLostForGood, unlessLost } from '../file-system/io-error.ts';
import { called } from '../promises.ts';
import { TolerantIterator, WithoutLostValues } from '../salvage/tolerant-iterator.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { TableReader } from '../sstable/table-reader.ts';
import type { TableMeta, Version } from '../version/version.ts';
import { checkVersion, fileOf, lossesInSlices, rangesOf } from './table-corruption.ts';

const ENTRIES_PER_SLICE = 1024;

/** The user keys that cannot be read from the files in quarantine. */
export function lostRanges(parts: EngineParts): Promise<readonly LostRange[]> {
  const context = { ...parts.dependencies, ...parts };
  return checkVersion(context, function* (version) {
    const lostValues = yield* findLostValues(context, version);
    const ranges: (readonly LostRange[])[] = [];
    for (const table of version.tables()) {
      if (parts.background.damaged.has(table))
        ranges.push(rangesOf(yield* lossesInSlices(table, fileOf(context, table)), table));
      if (refersTo(context, table, lostValues)) ranges.push(yield* keysOf(context, table, lostValues));
      if (lostValues.length > 0) yield 0;
    }
    return ranges.flat();
  });
}

/** See `Engine.mend`. */
export async function mend(parts: EngineParts, lost: OnLost): Promise<void> {
  const context = { ...parts.dependencies, ...parts };
  const { background, rows } = parts;
  const mended = [...background.damaged.blobs.keys()];
  const lostValues =
    mended.length === 0 ? [] : await checkVersion(context, (version) => findLostValues(context, version));
  const unaffected = new Set<number>();
  const pick = (version: Version): TableWork | undefined => {
    // This is also called after each rewritten table, whose lost keys must read the same by every call.
    rows?.clear();
    for (const [level, tables] of version.levels.entries()) {
      for (const table of tables) {
        const work = { type: 'mend', level, table, lost, lostValues } as const;
        // An ingested table gets its sequence from the MANIFEST, and only a walk over an undamaged table applies it.
        if (background.damaged.has(table) && table.globalSequence === 0) return work;
        if (unaffected.has(table.number) || referringTo(table, lostValues) === undefined) continue;
        if (refersTo(context, table, lostValues)) return work;
        unaffected.add(table.number);
        return { type: 'look' };
      }
    }
    return undefined;
  };
  await called((done) => background.ask({ pick, done }));
  if (mended.length > 0) await background.collect({ fileShare: 1, totalShare: 0, mended });
}

/** A file that can be read after all leaves the quarantine. Throws LSM_IO for a failure that may pass. */
function* findLostValues(context: Directory & EngineParts, { blobs }: Version): Generator<number, readonly IdRange[]> {
  const lost: IdRange[] = [];
  for (const file of blobs.filter(({ number }) => context.background.damaged.blobs.has(number))) {
    const losses = yield* blobLosses(context, file);
    if (losses.length === 0) context.background.foundWhole(file.number);
    for (const { error, firstId, lastId } of losses) {
      if (!isLostForGood(error)) throw error;
      lost.push({ firstId, lastId });
    }
  }
  return lost;
}

function refersTo(directory: Directory, table: TableMeta, values: readonly IdRange[]): boolean {
  const referring = referringTo(table, values);
  try {
    return referring !== undefined && readReferencedIds(directory, referring).some((id) => rangeWith(values, id));
  } catch {
    // Its entries have to tell.
    return true;
  }
}

function* keysOf(directory: Directory, table: TableMeta, values: readonly IdRange[]): Generator<number, LostRange[]> {
  const file = fileOf(directory, table);
  const reader = unlessLost(() => TableReader.openSync({ ...file, counters: createReadCounters() }));
  const keys: LostRange[] = [];
  if (reader === undefined) return keys;
  try {
    const readable = new TolerantIterator(reader, file.path, () => {});
    const entries = new WithoutLostValues(readable, values, (key) => void keys.push({ gte: key, lte: key }));
    entries.seekToFirst();
    for (let count = 1; entries.valid(); count++, entries.next()) if (count % ENTRIES_PER_SLICE === 0) yield 0;
    return keys;
  } finally {
    reader.close();
  }
}
