/**
 * Knows whether more tables are likely to be ingested behind the data (transfer/ingest-behind.ts). Compactions that only
 * reclaim space wait meanwhile. Each would move a wide table down to the latest ingested ones, so the next would have to
 * go a level deeper. Once the last level is taken, no table can be ingested.
 */
import type { TimerHandle, Timers } from '../../runtime/timers.ts';

/** A series ends this long after its last table. */
const SILENCE_MS = 30_000;

export class IngestionSeries {
  readonly #timers: Timers;
  readonly #onEnded: () => void;
  #timer: TimerHandle | undefined;
  #endMs = -Infinity;

  constructor(timers: Timers, onEnded: () => void) {
    this.#timers = timers;
    this.#onEnded = onEnded;
  }

  get isRunning(): boolean {
    return this.#timers.monotonicMs() < this.#endMs;
  }

  noteTable(): void {
    this.stop();
    this.#endMs = this.#timers.monotonicMs() + SILENCE_MS;
    this.#timer = this.#timers.setIdleTimer?.(SILENCE_MS, () => {
      this.stop();
      this.#onEnded();
    });
  }

  stop(): void {
    if (this.#timer !== undefined) this.#timers.clearTimer(this.#timer);
    [this.#timer, this.#endMs] = [undefined, -Infinity];
  }
}
