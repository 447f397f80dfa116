/**
 * Limits the bytes per second that a node sends to other data centres. After each write it pauses for the time that the
 * write takes at that rate.
 */
export class LinkPace {
  readonly #bytesPerSecond: number;
  /** The approximate size of one write, small enough that each connection soon has its turn. */
  readonly writeBytes: number;
  /** When the next write may go, monotonic ms. */
  freeMs = Number.NEGATIVE_INFINITY;

  /** A rate of 0 means no limit. */
  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond;
    this.writeBytes = bytesPerSecond === 0 ? Number.POSITIVE_INFINITY : bytesPerSecond / 10;
  }

  wrote(bytes: number, now: number): void {
    if (this.#bytesPerSecond === 0) return;
    this.freeMs = Math.max(now, this.freeMs) + (bytes / this.#bytesPerSecond) * 1000;
  }
}
