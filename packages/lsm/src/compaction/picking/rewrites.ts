/**
 * Tables to rewrite because they slow reads down: those with a corrupt filter, and those of level 0 that cursors seek
 * in often.
 */
import type { Version } from '../../version/version.ts';
import { type CompactionPlan, type PickerOptions, planOf } from './picker.ts';
import type { Quarantine } from '../quarantine.ts';

export class Rewrites {
  readonly #numbers = new Set<number>();
  #onAdded: () => void = () => {};

  onAdded(listener: () => void): void {
    this.#onAdded = listener;
  }

  add(tableNumber: number): void {
    if (this.#numbers.has(tableNumber)) return;
    this.#numbers.add(tableNumber);
    this.#onAdded();
  }

  /** The next rewrite. Of level 0 all goes down together; what damage holds there is left as it is. */
  pick(version: Version, options: PickerOptions, quarantine: Quarantine): CompactionPlan | undefined {
    if (this.#numbers.size === 0) return undefined;
    this.#forgetGone(version);
    for (const level of version.levels.keys()) {
      const movable = quarantine.movable(version, level);
      const table = movable.find(({ number }) => this.#numbers.has(number));
      if (table === undefined) continue;
      const descent =
        level === 0 ? { level, upper: movable, outputLevel: 1 } : { level, upper: [table], outputLevel: level };
      const plan = planOf(version, descent, options, quarantine);
      // A move would keep the file.
      return { ...plan, isMove: false };
    }
    return undefined;
  }

  #forgetGone(version: Version): void {
    const left = new Set(version.tables().map(({ number }) => number));
    for (const number of this.#numbers) if (!left.has(number)) this.#numbers.delete(number);
  }
}
