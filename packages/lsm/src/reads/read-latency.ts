/**
 * Decides whether reads should go through the thread pool. A read from the page cache takes microseconds, far less than
 * that trip. Node.js cannot ask whether a page is cached, so the synchronous reads are timed.
 *
 * The time that they take beyond an allowance adds up, and quick reads reduce the sum. Over a limit, the disk counts as
 * slow for a number of prefetched keys. The duration of their loads includes the wait for the event loop, so
 * synchronous reads are then tried again. One or two slow ones exceed the limit anew.
 */
import type { Timers } from '../runtime/timers.ts';

/** A quicker disk costs less to wait for than a prefetch costs in processor time. */
const ALLOWANCE_MS = 0.15;
const COPIED_BYTES_PER_MS = 1024 * 1024;
/** No read counts for more, or for more than twice the allowance, because the thread may have been descheduled during it. */
const READ_MS_MAX = 1;
const EXCESS_MS_MAX = 8;
export const KEYS_PER_TRIAL = 4096;

export class ReadLatency {
  /**
   * The process's CPU limit, at most 1. Under a limit, a wait for the disk takes none of it, but a prefetch does. The system
   * also tends to stop a process that has used up its limit during a read, which must not count as a slow disk.
   */
  cores = (): number => 1;
  readonly #timers: Pick<Timers, 'monotonicMs'>;
  #excessMs = 0;
  #keysLeft = 0;

  constructor(timers: Pick<Timers, 'monotonicMs'>) {
    this.#timers = timers;
  }

  get isSlow(): boolean {
    return this.#keysLeft > 0;
  }

  nowMs(): number {
    return this.#timers.monotonicMs();
  }

  noteSyncRead(startedMs: number, bytes: number): void {
    if (this.isSlow) return;
    const allowanceMs = ALLOWANCE_MS / this.cores();
    const tookMs = Math.max(0, this.nowMs() - startedMs - bytes / COPIED_BYTES_PER_MS);
    const countedMs = Math.min(tookMs, Math.max(READ_MS_MAX, 2 * allowanceMs));
    this.#excessMs = Math.max(0, this.#excessMs + countedMs - allowanceMs);
    if (this.#excessMs <= EXCESS_MS_MAX) return;
    this.#excessMs = EXCESS_MS_MAX;
    this.#keysLeft = KEYS_PER_TRIAL;
  }

  /** Cached keys count too. Otherwise data that fits into the cache would be searched twice for ever. */
  notePrefetch(keys: number): void {
    this.#keysLeft -= keys;
  }
}
