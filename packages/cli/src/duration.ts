/** Durations as people type them: `500ms`, `10s`, `2m`, `1h`, `7d`; a plain number is seconds. */
const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  '': 1000,
};
const PATTERN = /^(\d+(?:\.\d+)?)(ms|s|m|h|d|)$/;

/** What is allowed, for messages. */
export const DURATION_FORM = 'a duration such as 500ms, 10s, 2m, 1h or 7d (a plain number is seconds)';

/** Longest that a timer can wait. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Whole milliseconds; undefined if the text is not a duration or exceeds `mostMs` (by default the longest timer). */
export function parseDuration(text: string, mostMs: number = TIMER_MS_MAX): number | undefined {
  const [, amount, unit] = PATTERN.exec(text.trim()) ?? [];
  if (amount === undefined || unit === undefined) return undefined;
  const milliseconds = Math.round(Number(amount) * (UNITS_MS[unit] ?? 1));
  return milliseconds <= mostMs ? milliseconds : undefined;
}

/** The shortest exact spelling: 10000 → `10 s`, 500 → `500 ms`, 1500 → `1.5 s`. */
export function formatDuration(milliseconds: number): string {
  return milliseconds < 1000 ? `${milliseconds} ms` : `${milliseconds / 1000} s`;
}
