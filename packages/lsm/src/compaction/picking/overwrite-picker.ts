/**
 * Picks compactions that reveal overwritten blob values. Such a value becomes garbage only when its reference meets the
 * newer entry. Tables of references are small, so the size of their level would start that compaction far too late.
 */
import { blobBytesOf } from '../../blob/table-references.ts';
import type { EngineState } from '../../version/engine-state.ts';
import type { Version } from '../../version/version.ts';
import { withCuts } from './garbage-picker.ts';
import { type CompactionPlan, LEVEL0_INPUTS_MAX, nextTable, type PickerOptions, planOf, sizeOf } from './picker.ts';

/** The share of the data that the levels above the deepest may hide. */
export const HIDDEN_SHARE = { usual: 1 / 8, shortOfSpace: 1 / 64 };

/** No table may be in quarantine. */
export function pickOverwrites(
  { version, pointers }: EngineState,
  options: PickerOptions,
  isSpaceScarce: boolean,
): CompactionPlan | undefined {
  if (version.blobs.length === 0) return undefined;
  const tables = version.tables();
  const dataBytes = sizeOf(tables) + blobBytesOf(tables);
  const allowedBytes = isSpaceScarce
    ? dataBytes * HIDDEN_SHARE.shortOfSpace
    : Math.max(options.tableSizeBytes, dataBytes * HIDDEN_SHARE.usual);
  const hidden = hiddenBytesByLevel(version);
  if (hidden.reduce((sum, bytes) => sum + bytes) <= allowedBytes) return undefined;
  const level = hidden.indexOf(Math.max(...hidden));
  const own = version.level(level);
  const upper = level === 0 ? own.slice(-LEVEL0_INPUTS_MAX) : [nextTable(own, pointers[level])];
  return withCuts(planOf(version, { level, upper, outputLevel: level + 1 }, options));
}

/** An estimate: each entry replaces a value of its own size, or an average one of the older tables. */
function hiddenBytesByLevel({ levels }: Version): number[] {
  const hidden = levels.map(() => 0);
  const older = { entries: 0, blobBytes: 0 };
  for (const [level, tables] of [...levels.entries()].reverse()) {
    for (const run of level === 0 ? tables.toReversed().map((table) => [table]) : [tables]) {
      const [entries, blobBytes] = [run.reduce((sum, table) => sum + table.entries, 0), blobBytesOf(run)];
      if (older.entries > 0)
        (hidden[level] as number) += Math.max(blobBytes, older.blobBytes * Math.min(1, entries / older.entries));
      older.entries += entries;
      older.blobBytes += blobBytes;
    }
  }
  return hidden;
}
