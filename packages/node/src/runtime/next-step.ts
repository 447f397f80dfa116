/** Schedules the steps of a job. At most one step is pending at a time, and none after the job has stopped. */
import type { TimerHandle, Timers } from './runtime.ts';

export class NextStep {
  readonly #timers: Timers;
  readonly #run: () => void;
  #timer: TimerHandle | undefined;
  #isStopped = false;

  constructor(timers: Timers, run: () => void) {
    this.#timers = timers;
    this.#run = run;
  }

  get isDue(): boolean {
    return this.#timer !== undefined;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Call this only while no step is pending. */
  after(delayMs: number): void {
    if (this.#isStopped) return;
    this.#timer = this.#timers.set(delayMs, () => {
      this.#timer = undefined;
      this.#run();
    });
  }

  /** Drops the pending step, if there is one. */
  cancel(): void {
    if (this.#timer !== undefined) this.#timers.clear(this.#timer);
    this.#timer = undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.cancel();
  }
}

/** No timer may be longer. */
export const TIMER_MS_MAX = 2 ** 30;
