/**
 * Compaction of a range of keys on request: level by level, from the newest data down to the deepest level that holds
 * any of the range; there, what still has deletes, or entries that were kept for
 * snapshots, is rewritten in place. One table at a time, so that flushes and urgent
 * compactions get their turns.
 *
 * Inputs are removed only after the outputs are written. A step that the disk has no room for is made smaller first.
 */
import { userKeyOf } from '../encoding/internal-key.ts';
import { hasRangeDeletes, LEVELS, type TableMeta, type Version } from '../version/version.ts';
import { fitted, isBottommost, planOf, rangeOf, type CompactionPlan, type PickerOptions } from './picking/picker.ts';
import type { Quarantine } from './quarantine.ts';
import { garbageOf } from './picking/table-facts.ts';

export interface KeyLimits {
  readonly gte: Buffer | undefined;
  readonly lt: Buffer | undefined;
}

export interface RangeCompactionOptions {
  readonly options: PickerOptions;
  /** Rewrite the deepest tables even if they hold no garbage: for a compaction filter. */
  readonly rewritesAll: boolean;
  readonly quarantine: Quarantine;
  /** What the outputs of one step may take. */
  readonly bytesMax: () => number;
}

export class RangeCompaction {
  readonly #context: RangeCompactionOptions;
  readonly #limits: KeyLimits;
  /** The tables of level 0 that the caller has asked for. Later ones may stay. */
  readonly #asked: ReadonlySet<number>;
  #deepest: number;
  #level = 0;
  /** Largest user key of the table that was compacted last in the level. */
  #doneUpTo: Buffer | undefined;
  /** Undefined if the step that was picked last only prepares the next one. */
  #plan: CompactionPlan | undefined;

  constructor(version: Version, limits: KeyLimits, context: RangeCompactionOptions) {
    this.#context = context;
    this.#asked = new Set(version.level(0).map(({ number }) => number));
    this.#limits = limits;
    this.#deepest = deepestLevel(version, limits);
  }

  /** The next step; the same one until `installed`. `undefined` when there is nothing left to do. */
  pick(version: Version): CompactionPlan | undefined {
    this.#plan = undefined;
    for (; this.#level <= this.#deepest; this.#level++, this.#doneUpTo = undefined) {
      const plan = this.#level === 0 ? this.#level0(version) : this.#nextTable(version);
      if (plan === undefined) continue;
      const step = fitted(version, plan, this.#context.options, this.#context.quarantine, this.#context.bytesMax());
      this.#plan = step === plan ? plan : undefined;
      if (step !== plan) this.#deepest = Math.max(this.#deepest, step.outputLevel);
      return step;
    }
    return undefined;
  }

  /** The step that was picked last is done. */
  installed(): void {
    const plan = this.#plan;
    if (plan === undefined) return;
    if (plan.level === 0) this.#level = 1;
    else this.#doneUpTo = userKeyOf((plan.upper[0] as TableMeta).largest);
  }

  #level0(version: Version): CompactionPlan | undefined {
    const movable = this.#context.quarantine.movable(version, 0);
    const within = movable.filter((table) => isWithin(table, this.#limits));
    if (!within.some(({ number }) => this.#asked.has(number))) return undefined;
    const upper = withOverlapping(within, movable);
    return planOf(version, { level: 0, upper, outputLevel: 1 }, this.#context.options, this.#context.quarantine);
  }

  #nextTable(version: Version): CompactionPlan | undefined {
    const level = this.#level;
    for (const table of this.#context.quarantine.movable(version, level)) {
      if (this.#doneUpTo !== undefined && userKeyOf(table.largest).compare(this.#doneUpTo) <= 0) continue;
      if (!isWithin(table, this.#limits)) continue;
      const isLast = isBottommost(version, level, userKeyOf(table.smallest), userKeyOf(table.largest));
      if (!isLast) return this.#planOf(version, table, level + 1);
      if (!this.#context.rewritesAll && garbageOf(table) === 0 && !hasRangeDeletes(table)) continue;
      return this.#planOf(version, table, level);
    }
    return undefined;
  }

  #planOf(version: Version, table: TableMeta, outputLevel: number): CompactionPlan {
    const descent = { level: this.#level, upper: [table], outputLevel };
    return planOf(version, descent, this.#context.options, this.#context.quarantine);
  }
}

/** No table of level 0 may stay above a newer one that has the same keys. The result has the order of `all`. */
function withOverlapping(chosen: readonly TableMeta[], all: readonly TableMeta[]): readonly TableMeta[] {
  const { smallest, largest } = rangeOf(chosen);
  const overlapping = all.filter(
    (table) => userKeyOf(table.largest).compare(smallest) >= 0 && userKeyOf(table.smallest).compare(largest) <= 0,
  );
  return overlapping.length === chosen.length ? overlapping : withOverlapping(overlapping, all);
}

function deepestLevel(version: Version, limits: KeyLimits): number {
  for (let level = LEVELS - 1; level > 0; level--) {
    if (version.level(level).some((table) => isWithin(table, limits))) return level;
  }
  return 1;
}

function isWithin(table: TableMeta, { gte, lt }: KeyLimits): boolean {
  if (gte !== undefined && userKeyOf(table.largest).compare(gte) < 0) return false;
  return lt === undefined || userKeyOf(table.smallest).compare(lt) < 0;
}
