/**
 * Counts the bytes that all client connections hold together: unread replies, or unanswered requests. Each connection
 * has its own limit (limits.ts), but thousands of them could still fill the memory. So there are two thresholds. Above
 * `pauseBytes`, the connections with the largest shares are not read until they hold less. Above `bytesMax`, the caller
 * must postpone or refuse whatever would add more.
 */

export interface ByteGaugeLimits {
  readonly pauseBytes: number;
  readonly bytesMax: number;
}

export class ByteGauge {
  bytes = 0;
  readonly #limits: ByteGaugeLimits;
  /** Connections with bytes that count. */
  #holders = 0;

  constructor(limits: ByteGaugeLimits) {
    this.#limits = limits;
  }

  /** No room is left. */
  get isFull(): boolean {
    return this.bytes > this.#limits.bytesMax;
  }

  /** No room is left, even if `bytes` of the total do not count. */
  isFullWithout(bytes: number): boolean {
    return this.bytes - bytes > this.#limits.bytesMax;
  }

  /** Replaces the number of bytes counted for a connection. */
  change(before: number, now: number): void {
    if (before === now) return;
    this.bytes += now - before;
    if (before === 0) this.#holders++;
    if (now === 0) this.#holders--;
  }

  /** True if the total is more than `spareBytes` too high and a connection with `bytes` holds at least the mean share. */
  isTooLarge(bytes: number, spareBytes = 0): boolean {
    return this.bytes > this.#limits.pauseBytes + spareBytes && bytes * this.#holders >= this.bytes;
  }
}
