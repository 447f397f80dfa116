/**
 * Which tables to give up or rewrite because they keep deleted data on the disk, though no level is over its bound:
 *
 *   excision   a table whose every entry is hidden by the range deletes of one newer table goes, unread
 *   rewrite    a table of level 1 and deeper with many deletes, or with range deletes, meets what it hides in the level
 *              below, again and again; on the deepest level the deletes themselves go. Level 0 likewise, as a whole.
 *              Where they hide too little of what would be rewritten with them, deletes gather in their level,
 *              unless the disk is nearly full
 *
 * Snapshots that still see what is hidden hold all of that back until they are released, so that nothing is rewritten
 * in vain.
 */
import { userKeyOf } from '../../encoding/internal-key.ts';
import type { FragmentList } from '../../range-delete/fragment-list.ts';
import { hasRangeDeletes, LEVELS, type TableMeta, Version } from '../../version/version.ts';
import { isSpanWithin, spanOf } from '../key-span.ts';
import { type CompactionPlan, isBottommost, type PickerOptions, planOf } from './picker.ts';
import type { Quarantine } from '../quarantine.ts';
import { garbageOf, rangeDeletesOfTable } from './table-facts.ts';

/** A table is worth a rewrite when one in this many entries is a delete, or was kept for a snapshot. */
const ENTRIES_PER_GARBAGE = 4;
/** The table must also hide one in this many entries of the tables that would be rewritten with it. */
const ENTRIES_BELOW_PER_HIDDEN = 20;
/** The most tables compared in one call, each in about a microsecond. Opening a table counts as many comparisons. */
const COMPARISONS_MAX = 1000;
const COMPARISONS_PER_OPEN = 250;

export interface GarbageContext {
  readonly version: Version;
  /** Ascending. */
  readonly snapshots: readonly number[];
  readonly options: PickerOptions;
  readonly quarantine: Quarantine;
  /** The disk is nearly full: any room counts, whatever it costs. */
  readonly isLow: boolean;
  readonly rangeDeletesOf: (table: TableMeta) => FragmentList | undefined;
}

export interface TablePlace {
  readonly level: number;
  readonly number: number;
}

/**
 * Finds tables that nobody can see anything of. There may be thousands of tables, and hundreds with range deletes. So two tables are compared only once, when
 * the later one has come, and one call makes a limited number of comparisons.
 */
export class HiddenTables {
  /** Tables whose range deletes have been compared with all that lay below them. */
  readonly #compared = new WeakSet<TableMeta>();
  /** Numbers of hidden tables, until they are gone. */
  readonly #hidden = new Set<number>();
  #version = Version.empty;

  /** `undefined` when there is more to compare, in another turn. */
  pick(context: GarbageContext): TablePlace[] | undefined {
    const { version } = context;
    const before = this.#version;
    this.#version = version;
    if (!version.hasRangeDeletes) return [];
    if (before.hasRangeDeletes) this.#compareNew(context, before);
    if (!this.#compareBelow(context)) return undefined;
    if (this.#hidden.size === 0) return [];
    const places = version.levels.flatMap((tables, level) =>
      tables.filter(({ number }) => this.#hidden.has(number)).map(({ number }) => ({ level, number })),
    );
    if (places.length === 0) this.#hidden.clear();
    return places;
  }

  /** Tables that have come since `before`, with the range deletes above them. */
  #compareNew(context: GarbageContext, before: Version): void {
    const { version } = context;
    const changed = [...version.levels.keys()].filter((level) => version.level(level) !== before.level(level));
    const known = new Set(changed.flatMap((level) => before.level(level).map(({ number }) => number)));
    for (const level of changed) {
      for (const table of version.level(level)) {
        if (!known.has(table.number) && this.#isHiddenFromAbove(context, level, table)) this.#hidden.add(table.number);
      }
    }
  }

  #isHiddenFromAbove({ version, rangeDeletesOf }: GarbageContext, level: number, table: TableMeta): boolean {
    const [smallest, largest] = [userKeyOf(table.smallest), userKeyOf(table.largest)];
    const span = spanOf(table);
    for (let above = 0; above < Math.max(1, level); above++) {
      for (const newer of version.overlapping(above, smallest, largest, version.rangeDeleteTables[above])) {
        if (!this.#compared.has(newer) || newer.largestSequence <= table.largestSequence) continue;
        if (
          isSpanWithin(span, spanOf(newer)) &&
          rangeDeletesOf(newer)?.coversAll(smallest, largest, table.largestSequence)
        )
          return true;
      }
    }
    return false;
  }

  /** Range deletes that have come, or that a snapshot has held back, with the tables below them. False when some are left. */
  #compareBelow({ version, snapshots, rangeDeletesOf }: GarbageContext): boolean {
    let left = COMPARISONS_MAX;
    for (const [level, tables] of version.rangeDeleteTables.entries()) {
      for (const table of tables) {
        if (this.#compared.has(table) || !isOld(table, snapshots)) continue;
        if (left <= 0) return false;
        this.#compared.add(table);
        const fragments = rangeDeletesOf(table);
        left -= COMPARISONS_PER_OPEN;
        if (fragments !== undefined) left -= this.#hideBelow(version, { level, table, fragments });
      }
    }
    return true;
  }

  /** Returns the number of tables that were compared. */
  #hideBelow(version: Version, { level, table, fragments }: RangeDeleteTable): number {
    const [smallest, largest] = [userKeyOf(table.smallest), userKeyOf(table.largest)];
    let compared = 0;
    for (let below = level === 0 ? 0 : level + 1; below < LEVELS; below++) {
      for (const candidate of version.overlapping(below, smallest, largest)) {
        compared++;
        if (candidate === table || candidate.largestSequence >= table.largestSequence) continue;
        const [first, last] = [userKeyOf(candidate.smallest), userKeyOf(candidate.largest)];
        if (fragments.coversAll(first, last, candidate.largestSequence)) this.#hidden.add(candidate.number);
      }
    }
    return compared;
  }
}

interface RangeDeleteTable {
  readonly level: number;
  readonly table: TableMeta;
  readonly fragments: FragmentList;
}

/** The next rewrite, `undefined` when there is none that would free anything. */
export function pickRewrite({
  version,
  snapshots,
  options,
  quarantine,
  isLow,
}: GarbageContext): CompactionPlan | undefined {
  const level0 = quarantine.movable(version, 0);
  if (isGarbage(level0) && level0.every((table) => isOld(table, snapshots))) {
    const plan = planOf(version, { level: 0, upper: level0, outputLevel: 1 }, options, quarantine);
    if (isLow || isWorthIt(plan)) return withCuts(plan);
  }
  for (let level = 1; level < LEVELS; level++) {
    for (const table of quarantine.movable(version, level)) {
      if (!isGarbage([table]) || !isOld(table, snapshots)) continue;
      const isDeepest = isBottommost(version, level, userKeyOf(table.smallest), userKeyOf(table.largest));
      const outputLevel = isDeepest ? level : level + 1;
      const plan = planOf(version, { level, upper: [table], outputLevel }, options, quarantine);
      if (isLow || isWorthIt(plan)) return withCuts(plan);
    }
  }
  return undefined;
}

/**
 * Tables that a range delete hides completely are already gone. It hides only parts of the remaining ones, so it counts
 * as hiding one table.
 */
function isWorthIt({ upper, lower }: CompactionPlan): boolean {
  const entries = lower.reduce((sum, table) => sum + table.entries, 0);
  const garbage = upper.reduce((sum, table) => sum + garbageOf(table), 0);
  const rangeDeletes = upper.reduce((sum, table) => sum + rangeDeletesOfTable(table), 0);
  const hidden = garbage + (rangeDeletes * entries) / Math.max(1, lower.length);
  return hidden * ENTRIES_BELOW_PER_HIDDEN >= entries;
}

/** A table that overlaps much of the next level is cut, not moved: else its next rewrite would take all of that at once. */
export function withCuts(plan: CompactionPlan): CompactionPlan {
  return { ...plan, isMove: plan.isMove && plan.cutKeys.length === 0 };
}

function isGarbage(tables: readonly TableMeta[]): boolean {
  if (tables.some(hasRangeDeletes)) return true;
  const garbage = tables.reduce((sum, table) => sum + garbageOf(table), 0);
  const entries = tables.reduce((sum, table) => sum + table.entries, 0);
  return garbage > 0 && garbage * ENTRIES_PER_GARBAGE >= entries;
}

/** Every snapshot sees all of the table: what it hides, it hides from everybody. */
function isOld(table: TableMeta, snapshots: readonly number[]): boolean {
  return snapshots.length === 0 || (snapshots[0] as number) >= table.largestSequence;
}
