/**
 * Chooses the tables to compact next, as a pure function of a version. Compaction is leveled. Level 0 is scored by its
 * number of tables. Each deeper level is scored by its size, against a target that grows from level to level. The level
 * that is furthest over its limit goes first. Within a level, tables are picked round-robin.
 *
 * If no level is over its limit, garbage-picker.ts picks tables that keep deleted data on disk: tables with many
 * deletes, or with range deletes.
 */
import { compareInternalKeys, userKeyOf } from '../../encoding/internal-key.ts';
import type { ResolvedOptions } from '../../options.ts';
import type { KeyBounds } from '../../sstable/range-delete-block.ts';
import type { EngineState } from '../../version/engine-state.ts';
import { LEVELS, type TableMeta, type Version } from '../../version/version.ts';
import { isSpanWithin, spanOf } from '../key-span.ts';
import { type Descent, Quarantine } from '../quarantine.ts';
import type { EngineEvent } from '../../event-hub.ts';
import type { VersionEdit } from '../../version/version-edit.ts';

export interface CompactionPlan extends Descent {
  /** The input tables from `outputLevel`. None of them is corrupt. */
  readonly lower: readonly TableMeta[];
  /** The input tables, grouped into runs, newest run first. The tables of a run are sorted and do not overlap. */
  readonly runs: readonly (readonly TableMeta[])[];
  /** True if no level below the output level holds any key in the compaction's key range. */
  readonly bottommost: boolean;
  /** True if there is nothing to merge with. The single input table changes its level and keeps its file. */
  readonly isMove: boolean;
  /** User keys that no output table may span. */
  readonly cutKeys: readonly Buffer[];
  /** The corrupt tables that block the compaction. An output table within the key range of one stays in `level`. */
  readonly blockers: readonly TableMeta[];
}

export type PickerOptions = Pick<
  ResolvedOptions,
  'level0CompactionTables' | 'level1SizeBytes' | 'levelSizeRatio' | 'tableSizeBytes'
> & {
  /** The free space of the disk, if it is known. */
  readonly freeBytes?: number;
};

const NOTHING_CORRUPT = new Quarantine();

/**
 * The most data that a table may overlap in the next level, as a multiple of the table size. With more overlap, the
 * table's compaction takes too long.
 */
const OVERLAP_TABLES_MAX = 10;
/**
 * How many smaller plans are tried in a level when the usual plan is too large. Each takes some microseconds, and there
 * may be thousands of tables.
 */
const SMALLER_PLANS_MAX = 200;
/**
 * The size limit for the inputs of a compaction below level 0, as a multiple of the table size. The compaction adds
 * neighbouring tables only while its inputs stay within this limit.
 */
export const COMPACTION_TABLES = 25;
/**
 * The share of the free disk space up to which a compaction adds neighbouring tables to its inputs. The limit is needed
 * because the inputs are removed only when the compaction ends.
 */
const FREE_SHARE = 1 / 16;
/**
 * The most tables of level 0 that one compaction takes. A compaction opens all its inputs at once, and ingestion can
 * put thousands of tables into level 0.
 */
export const LEVEL0_INPUTS_MAX = 128;
/** Approximately the size ratio between levels that gives the lowest write amplification. */
const RATIO_LEAST = 4;
/**
 * The level that should be able to hold all data. The size ratio between levels rises to achieve this, because each
 * further level slows reads down.
 */
const FITTED_LEVEL = 4;

/**
 * Returns the plan of the next compaction, or undefined if no level is over its limit. `pointers[level]` is the key at
 * which the last compaction of that level ended.
 */
export function pickCompaction(
  version: Version,
  pointers: readonly (Buffer | undefined)[],
  options: PickerOptions,
  quarantine: Quarantine = NOTHING_CORRUPT,
): CompactionPlan | undefined {
  const scaled = { ...options, levelSizeRatio: fittedRatio(version, options) };
  const level = quarantine.isUrgent(version) ? 0 : worstLevel(version, scaled, quarantine);
  if (level === undefined) return undefined;
  const movable = quarantine.movable(version, level);
  const upper = level === 0 ? movable.slice(-LEVEL0_INPUTS_MAX) : [nextTable(movable, pointers[level])];
  // While any table is corrupt, skip no levels and add no neighbouring tables. The quarantine expects a table to move
  // down by exactly one level, and the neighbours may be corrupt.
  if (level === 0 || quarantine.tables.size > 0)
    return planOf(version, { level, upper, outputLevel: level + 1 }, options, quarantine);
  const descent = { level, upper, outputLevel: outputLevelOf(version, level, scaled) };
  return planOf(version, withNeighbours(version, descent, scaled), options);
}

/**
 * Returns the ratio between the target sizes of adjacent levels. The ratio rises with the amount of data, up to
 * `levelSizeRatio`.
 */
function fittedRatio(version: Version, { level1SizeBytes, levelSizeRatio }: PickerOptions): number {
  const needed = (bytesBelow(version, 0) / level1SizeBytes) ** (1 / (FITTED_LEVEL - 1));
  return Math.min(levelSizeRatio, Math.max(RATIO_LEAST, needed));
}

/**
 * Returns the output level for a compaction of `level`. Skips empty levels if all deeper data would fit into the first
 * empty level. Ingested tables lie deeper than their size requires, so without the skip, newer values would collect
 * above those tables and never replace the old values.
 */
function outputLevelOf(version: Version, level: number, options: PickerOptions): number {
  const occupied = version.levels.findIndex((tables, other) => other > level && tables.length > 0);
  return occupied !== -1 && bytesBelow(version, level) <= levelTargetBytes(level + 1, options) ? occupied : level + 1;
}

/**
 * Adds the tables that follow the picked table to a compaction, as long as their level would stay over its target size.
 * Two neighbours usually overlap the same table of the output level, which separate compactions would write twice.
 */
function withNeighbours(version: Version, descent: Descent, options: PickerOptions): Descent {
  const { level, outputLevel } = descent;
  const lowerOf = (tables: readonly TableMeta[]): TableMeta[] => {
    const { smallest, largest } = rangeOf(tables);
    return version.overlapping(outputLevel, smallest, largest);
  };
  const tables = version.level(level);
  const excessBytes = sizeOf(tables) - levelTargetBytes(level, options);
  const bytesMax = Math.min(COMPACTION_TABLES * options.tableSizeBytes, (options.freeBytes ?? Infinity) * FREE_SHARE);
  let { upper } = descent;
  const from = tables.indexOf(upper[0] as TableMeta) + 1;
  for (const next of tables.slice(from, from + COMPACTION_TABLES)) {
    const shared = lowerOf(upper).at(-1);
    if (sizeOf(upper) > excessBytes || shared === undefined || shared !== lowerOf([next])[0]) break;
    const wider = [...upper, next];
    if (sizeOf(wider) + sizeOf(lowerOf(wider)) > bytesMax) break;
    upper = wider;
  }
  return { ...descent, upper };
}

function bytesBelow(version: Version, level: number): number {
  return version.levels.slice(level + 1).reduce((sum, tables) => sum + sizeOf(tables), 0);
}

/** Like `pickCompaction`, for a disk that has space for only `bytesMax` of output. */
export function pickFitting(
  { version, pointers }: Pick<EngineState, 'version' | 'pointers'>,
  options: PickerOptions,
  quarantine: Quarantine,
  bytesMax: number,
): CompactionPlan | undefined {
  const usual = pickCompaction(version, pointers, options, quarantine);
  return usual && fitted(version, usual, options, quarantine, bytesMax);
}

/**
 * Returns the plan if its inputs are within `bytesMax`. Otherwise returns a smaller plan that prepares for it, because
 * inputs are removed only after the outputs are written. In level 0, the smaller plan takes as many of the oldest
 * tables as fit, and the newer ones stay above them. In a deeper level, it takes another table, or splits a table into
 * pieces that overlap less. If none of these fits, a table of the next level is compacted first, so that there is less
 * to merge with. If there is no smaller plan, returns the original one, because its outputs may still fit.
 */
export function fitted(
  version: Version,
  usual: CompactionPlan,
  options: PickerOptions,
  quarantine: Quarantine,
  bytesMax: number,
): CompactionPlan {
  const fits = ({ isMove, runs }: CompactionPlan): boolean => isMove || sizeOf(runs.flat()) <= bytesMax;
  if (usual.outputLevel === usual.level || fits(usual)) return usual;
  for (let level = usual.level; level <= usual.outputLevel && level < LEVELS - 1; level++) {
    const tables = quarantine.movable(version, level);
    const tried = Math.min(tables.length, SMALLER_PLANS_MAX);
    for (let i = 0; i < tried; i++) {
      const upper = level === 0 ? tables.slice(i) : tables.slice(i, i + 1);
      const plan = planOf(version, { level, upper, outputLevel: level + 1 }, options, quarantine);
      if (fits(plan)) return plan;
    }
    for (let i = 0; i < tried && level > 0 && quarantine.tables.size === 0; i++) {
      const cut = planOf(version, { level, upper: tables.slice(i, i + 1), outputLevel: level }, options);
      if (cut.cutKeys.length > 0 && fits(cut)) return cut;
    }
  }
  return usual;
}

/** Returns the target size of a level, for level 1 and deeper. */
export function levelTargetBytes(level: number, options: PickerOptions): number {
  return options.level1SizeBytes * options.levelSizeRatio ** (level - 1);
}

/**
 * Returns the bytes by which the levels exceed their targets, plus the size of level 0 if it is over its trigger.
 * Tables that corruption holds in place do not count, because no compaction could move them down. The targets use the
 * full `levelSizeRatio`, so that writes are not delayed when the fitted ratio falls.
 */
export function compactionDebtBytes(
  version: Version,
  options: PickerOptions,
  quarantine: Quarantine = NOTHING_CORRUPT,
): number {
  const level0 = quarantine.pressing(version, 0);
  let debt = level0.length > options.level0CompactionTables ? sizeOf(level0) : 0;
  for (let level = 1; level < LEVELS - 1; level++) {
    debt += Math.max(0, sizeOf(quarantine.pressing(version, level)) - levelTargetBytes(level, options));
  }
  return debt;
}

function worstLevel(version: Version, options: PickerOptions, quarantine: Quarantine): number | undefined {
  let worst: number | undefined;
  let worstScore = 1;
  for (let level = 0; level < LEVELS - 1; level++) {
    const tables = quarantine.pressing(version, level);
    const score =
      level === 0 ? tables.length / options.level0CompactionTables : sizeOf(tables) / levelTargetBytes(level, options);
    if (score < worstScore || (score === worstScore && worst !== undefined)) continue;
    if (tables.length === 0) continue;
    worst = level;
    worstScore = score;
  }
  return worst;
}

export function nextTable(tables: readonly TableMeta[], pointer: Buffer | undefined): TableMeta {
  const next = pointer && tables.find((table) => compareInternalKeys(table.smallest, pointer) > 0);
  return next ?? (tables[0] as TableMeta);
}

/**
 * Builds the compaction plan for the tables `descent.upper`. These are tables of level 0 that move down together, or
 * disjoint tables of a deeper level. `outputLevel` is deeper than `level`, or equals `level` for a rewrite in place.
 */
export function planOf(
  version: Version,
  descent: Descent,
  options: PickerOptions,
  quarantine: Quarantine = NOTHING_CORRUPT,
): CompactionPlan {
  const splits = quarantine.splits(version, descent);
  if (splits.length > 0) return splitOf(descent.upper, splits);
  const { level, upper, outputLevel } = descent;
  const { smallest, largest } = rangeOf(upper);
  const blockers = quarantine.blockers(version, descent);
  const overlapped = outputLevel === level ? [] : version.overlapping(outputLevel, smallest, largest);
  const lower = overlapped.filter((table) => !quarantine.has(table));
  const range = rangeOf([...upper, ...lower]);
  const upperRuns = level === 0 ? upper.map((table) => [table]) : [upper];
  const isFree = blockers.length === 0;
  return {
    level,
    outputLevel,
    upper,
    lower,
    runs: lower.length === 0 ? upperRuns : [...upperRuns, lower],
    bottommost: isFree && isBottommost(version, outputLevel, range.smallest, range.largest),
    isMove: isFree && lower.length === 0 && upper.length === 1 && outputLevel !== level,
    cutKeys: isFree ? cutKeysOf(version, outputLevel, range, options) : edgesOf(blockers),
    blockers,
  };
}

/** Plans to split tables of level 0 at the bounds of corrupt tables. All outputs stay in level 0. */
function splitOf(upper: readonly TableMeta[], damaged: readonly TableMeta[]): CompactionPlan {
  const runs = upper.map((table) => [table]);
  const places = { level: 0, outputLevel: 0, upper, lower: [], runs, blockers: [] };
  return { ...places, bottommost: false, isMove: false, cutKeys: edgesOf(damaged) };
}

/**
 * Returns the sorted bounds of the corrupt tables. Outputs are split at these keys, because data within the range of a
 * corrupt table stays in its level, while all other data moves down.
 */
function edgesOf(blockers: readonly TableMeta[]): Buffer[] {
  return blockers
    .map(spanOf)
    .flatMap(({ start, end }) => [start, end])
    .sort((a, b) => a.compare(b));
}

/** Returns true if no table below `level` overlaps the key range. */
export function isBottommost(version: Version, level: number, smallest: Buffer, largest: Buffer): boolean {
  for (let below = level + 1; below < LEVELS; below++) {
    if (version.overlapping(below, smallest, largest).length > 0) return false;
  }
  return true;
}

/** Returns the keys at which to split the output, to limit how much each output table overlaps the next level. */
function cutKeysOf(version: Version, outputLevel: number, range: KeyBounds, options: PickerOptions): Buffer[] {
  if (outputLevel + 1 >= LEVELS) return [];
  const cutKeys: Buffer[] = [];
  let bytes = 0;
  for (const table of version.overlapping(outputLevel + 1, range.smallest, range.largest)) {
    if (bytes > options.tableSizeBytes * OVERLAP_TABLES_MAX) {
      cutKeys.push(userKeyOf(table.smallest));
      bytes = 0;
    }
    bytes += table.sizeBytes;
  }
  return cutKeys;
}

/** The range of user keys that the tables cover. */
export function rangeOf(tables: readonly TableMeta[]): KeyBounds {
  let smallest = userKeyOf((tables[0] as TableMeta).smallest);
  let largest = userKeyOf((tables[0] as TableMeta).largest);
  for (const table of tables) {
    if (userKeyOf(table.smallest).compare(smallest) < 0) smallest = userKeyOf(table.smallest);
    if (userKeyOf(table.largest).compare(largest) > 0) largest = userKeyOf(table.largest);
  }
  return { smallest, largest };
}

export function sizeOf(tables: readonly Pick<TableMeta, 'sizeBytes'>[]): number {
  return tables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/**
 * Returns the version edit that replaces a compaction's inputs with its output `tables`. An output goes to the output
 * level, unless it lies within the key range of a corrupt table. Such an output stays in `plan.level`.
 */
export function compactionEdit(plan: CompactionPlan, tables: readonly TableMeta[]): VersionEdit {
  const last = plan.upper.at(-1) as TableMeta;
  const blocked = plan.blockers.map(spanOf);
  const levelOf = (table: TableMeta) => {
    if (blocked.length === 0) return plan.outputLevel;
    const span = spanOf(table);
    return blocked.some((outer) => isSpanWithin(span, outer)) ? plan.level : plan.outputLevel;
  };
  return {
    added: tables.map((table) => ({ level: levelOf(table), table })),
    removed: [
      ...plan.upper.map(({ number }) => ({ level: plan.level, number })),
      ...plan.lower.map(({ number }) => ({ level: plan.outputLevel, number })),
    ],
    pointers: plan.level === 0 || plan.outputLevel === plan.level ? [] : [{ level: plan.level, key: last.largest }],
  };
}

export function compactionEvent(plan: CompactionPlan, tables: readonly TableMeta[]): EngineEvent {
  const inputs = plan.runs.flat();
  return {
    type: 'compaction',
    level: plan.level,
    outputLevel: plan.outputLevel,
    tablesIn: inputs.length,
    tablesOut: tables.length,
    bytesRead: sizeOf(inputs),
    bytesWritten: sizeOf(tables),
  };
}
