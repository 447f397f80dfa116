/** One node's rate limit for bulk transfers. All of them draw on it, so that together they keep the rate. */
import type { Millis } from './effects.ts';

/** A transfer that has been idle may make up for this much time, which is about the turnaround of one piece. */
const BURST_MS = 100;

export class TransferThrottle {
  readonly #bytesPerSecond: () => number;
  /** When the bytes so far will have been paid for, at the rate that they were charged at. */
  #paidMs: Millis = 0;
  #chargedRate = 0;

  /** The function returns 0 while there is no limit. */
  constructor(bytesPerSecond: () => number) {
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** The size for one piece of a transfer. Larger pieces would come in bursts. */
  get pieceBytesMax(): number {
    return (this.#bytesPerSecond() || Infinity) / 2;
  }

  /** Charges a piece that has passed just now. Returns how long to hold back the next. */
  delayAfter(bytes: number, nowMs: Millis): Millis {
    return Math.max(0, Math.ceil(this.charge(bytes, nowMs - BURST_MS) - nowMs));
  }

  /** Charges a piece that was asked for at `sinceMs`. Returns the earliest time to ask for the next. */
  charge(bytes: number, sinceMs: Millis): Millis {
    const rate = this.#bytesPerSecond();
    // A new limit applies at once.
    if (rate !== this.#chargedRate) this.#paidMs = 0;
    this.#chargedRate = rate;
    if (rate === 0) return sinceMs;
    return (this.#paidMs = Math.max(this.#paidMs, sinceMs) + (bytes / rate) * 1000);
  }
}
