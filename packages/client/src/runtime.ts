/** The clock and the random numbers of this package. No other file of it reads the time or draws a number. */
import { randomUUID } from 'node:crypto';

const BACKOFF_MS_MAX = 1000;

export function monotonicMs(): number {
  return performance.now();
}

export function newRequestId(): string {
  return randomUUID();
}

/** Waits for a random time whose limit doubles with each attempt, so that competing clients spread out. */
export function backOff(attempt: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.random() * Math.min(10 * 2 ** attempt, BACKOFF_MS_MAX)));
}
