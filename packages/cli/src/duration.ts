/** Durations as people type them: `500ms`, `10s`, `2 min`, `1h30m`, `7d`; a plain number is seconds. */
const UNITS: readonly (readonly [names: RegExp, milliseconds: number])[] = [
  [/^(?:ms|milliseconds?)$/, 1],
  [/^(?:s|secs?|seconds?)$/, 1000],
  [/^(?:m|mins?|minutes?)$/, 60_000],
  [/^(?:h|hours?)$/, 3_600_000],
  [/^(?:d|days?)$/, 86_400_000],
];
const TERM = /(\d+(?:\.\d+)?) ?([a-z]+) ?/gy;

/** What is allowed, for messages. */
export const DURATION_FORM = 'a duration such as 500ms, 10s, 2m, 1h or 7d (a plain number is seconds)';

/** Longest that a timer can wait. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Whole milliseconds; undefined if the text is not a duration or exceeds `mostMs` (by default the longest timer). */
export function parseDuration(text: string, mostMs: number = TIMER_MS_MAX): number | undefined {
  // Many tools take a capital M for months.
  if (/\d ?M(?![A-Za-z])/.test(text)) return undefined;
  const written = text.trim().toLowerCase();
  const terms = /\d$/.test(written) && !/[a-z]/.test(written) ? `${written}s` : written;
  if (terms === '' || terms.replace(TERM, '') !== '') return undefined;
  let sum = 0;
  for (const [, amount, unit = ''] of terms.matchAll(TERM)) {
    sum += Number(amount) * (UNITS.find(([names]) => names.test(unit))?.[1] ?? Number.NaN);
  }
  const milliseconds = Math.round(sum);
  return milliseconds <= mostMs ? milliseconds : undefined;
}

/** The shortest exact spelling: 10000 → `10 s`, 500 → `500 ms`, 1500 → `1.5 s`, 7200000 → `2 h`. */
export function formatDuration(milliseconds: number): string {
  if (milliseconds > 0 && milliseconds % 3_600_000 === 0) return `${milliseconds / 3_600_000} h`;
  return milliseconds < 1000 ? `${milliseconds} ms` : `${milliseconds / 1000} s`;
}
