/** Decides which backups a prune removes. */
import type { Manifest } from './manifest.ts';

const DAY_MS = 86_400_000;

/** The number of the period that a time is in, in UTC. Weeks begin on Monday; 1970 began on a Thursday. */
const PERIOD_OF = {
  hourly: (timeMs: number): number => Math.floor(timeMs / 3_600_000),
  daily: (timeMs: number): number => Math.floor(timeMs / DAY_MS),
  weekly: (timeMs: number): number => Math.floor((timeMs / DAY_MS + 3) / 7),
  monthly: (timeMs: number): number => 12 * new Date(timeMs).getUTCFullYear() + new Date(timeMs).getUTCMonth(),
} as const;

export type Period = keyof typeof PERIOD_OF;

export interface Retention {
  /** How many of the latest usable backups stay, with all that came after them. At least one. */
  readonly latest: number;
  /** For how many periods the last usable backup stays. Periods without one do not count, so an outage costs none. */
  readonly periods: readonly (readonly [period: Period, count: number])[];
}

/** Both lists are oldest first. `usable` are the backups that are complete and have their files. */
export function expiredBackups(
  ids: readonly string[],
  usable: readonly Pick<Manifest, 'id' | 'timeMs' | 'loadingDatabases' | 'checkpoints'>[],
  { latest, periods }: Retention,
): readonly string[] {
  const kept = new Set(
    periods.flatMap(([period, count]) => {
      const lastOfEach = new Map(usable.map(({ id, timeMs }) => [PERIOD_OF[period](timeMs), id]));
      return [...lastOfEach.values()].reverse().slice(0, count);
    }),
  );
  // A standby is left out while it applies a large transaction, and the last backup that has it must outlast that.
  for (const database of usable.at(-1)?.loadingDatabases ?? [])
    kept.add(usable.findLast(({ checkpoints }) => checkpoints.some((each) => each.database === database))?.id ?? '');
  const oldestOfLatest = usable.at(-latest)?.id ?? '';
  return ids.filter((id) => id < oldestOfLatest && !kept.has(id));
}
