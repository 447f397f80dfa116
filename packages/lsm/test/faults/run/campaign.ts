/** What a campaign is to its runner: so many seeds, each explored on its own, and counts that add up. */

/** A count, or counts by name. */
export type Counts = Record<string, number | Record<string, number>>;

export interface UnitResult {
  readonly counts: Counts;
  /** What was violated, in a sentence each. */
  readonly violations: readonly string[];
  /** Why nothing was explored here, if that is so. */
  readonly skipped?: string | undefined;
}

export interface Campaign {
  /** As in `npm run campaign -- NAME`. */
  readonly name: string;
  readonly title: string;
  /** Seeds of one run, as CI does it and with `--long`. */
  readonly seeds: { readonly ci: number; readonly long: number };
  /** What a whole run at CI size must have explored, by count. */
  readonly targets: Readonly<Record<string, number>>;
  /** `deep`: with `--long`. */
  explore(seed: number, deep: boolean): Promise<UnitResult>;
}

/** Adds `more` to `total`, name by name. */
export function addCounts(total: Counts, more: Counts): void {
  for (const [name, value] of Object.entries(more)) {
    const before = total[name];
    if (typeof value === 'number') total[name] = (typeof before === 'number' ? before : 0) + value;
    else {
      const sums = typeof before === 'object' ? before : {};
      for (const [key, count] of Object.entries(value)) sums[key] = (sums[key] ?? 0) + count;
      total[name] = sums;
    }
  }
}
