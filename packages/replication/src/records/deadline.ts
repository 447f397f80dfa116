/** When a value expires, and whether a reader sees it. The reader's time decides. */
import type { Deadline, DottedValue, LiveValue } from './record-types.ts';

/** The deadline that PERSIST sets. */
export const FOREVER_MS = Number.MAX_SAFE_INTEGER;

/** The deadline that counts, or undefined when the value never expires. */
export function deadlineMsOf(value: { readonly deadlines: readonly Deadline[] }): number | undefined {
  if (value.deadlines.length === 0) return undefined;
  let latest: number | undefined;
  for (const { atMs } of value.deadlines) if (latest === undefined || atMs > latest) latest = atMs;
  return latest === FOREVER_MS ? undefined : latest;
}

/** The value's time has come, whether or not it still has its bytes. */
export function isDue(value: DottedValue, nowMs: number): boolean {
  const deadlineMs = deadlineMsOf(value);
  return deadlineMs !== undefined && nowMs >= deadlineMs;
}

/** A reader at `nowMs` is shown this value. */
export function isShown(value: DottedValue, nowMs: number): value is LiveValue {
  return value.bytes !== undefined && !isDue(value, nowMs);
}
