/** Limits work to a rate. A caller that is ahead waits until it is back on the rate. Unused time is not saved up. */
export interface PacerClock {
  readonly nowMs: () => number;
  /** Blocks the thread for this many milliseconds. */
  readonly waitMs: (ms: number) => void;
}

/** Shorter waits are not worth their cost. */
const WAIT_MS_MIN = 1;

/** Call the returned function for all bytes, with the rate that applies to them. */
export function pacer({ nowMs, waitMs }: PacerClock): (bytes: number, bytesPerSecond: number) => void {
  let busyUntilMs = 0;
  return (bytes, bytesPerSecond) => {
    const now = nowMs();
    busyUntilMs = Math.max(now, busyUntilMs) + (bytes / bytesPerSecond) * 1000;
    if (busyUntilMs - now > WAIT_MS_MIN) waitMs(busyUntilMs - now);
  };
}
