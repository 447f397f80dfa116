/** The longest time for which the event loop did not turn: what everybody else in the process had to wait. */

const INTERVAL_MS = 1;

export class PauseMeter {
  readonly #nowMs: () => number;
  #last: number;
  #longestMs = 0;
  readonly #timer = setInterval(() => this.#look(), INTERVAL_MS);

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#last = nowMs();
  }

  /** Answers the longest pause; a loop that never turned has paused from start to end. */
  stop(): number {
    this.#look();
    clearInterval(this.#timer);
    return Math.max(0, this.#longestMs - INTERVAL_MS);
  }

  #look(): void {
    const now = this.#nowMs();
    this.#longestMs = Math.max(this.#longestMs, now - this.#last);
    this.#last = now;
  }
}
