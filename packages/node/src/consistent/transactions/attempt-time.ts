/**
 * The one time at which an attempt's commands run. A run counts only if that time is not before any of the attempt's
 * locks was granted. Otherwise it could read what was written later, or miss a key that has expired later.
 *
 * At first the time follows the grants. But a script may put the time into the names of its keys, and then each grant
 * would make it need other keys. So after a few runs the time stands still for a whole pass, which lasts until a run
 * misses nothing. The next pass starts at the latest grant, and is usually a single run. If that needs new locks too,
 * further passes start ahead of the clock by more than a pass takes, and the attempt waits for its time to come.
 */

/** The time follows the grants until this many runs are done. */
const EARLY_RUNS = 4;

export class AttemptTime {
  nowMs: number;
  /** The runs of the current pass. */
  runs = 0;
  #grantedMs: number;
  #passes = 0;
  #passStartedMs: number;
  #lastPassMs = 0;

  constructor({ nowMs, monotonicMs }: Record<'nowMs' | 'monotonicMs', number>) {
    this.nowMs = this.#grantedMs = nowMs;
    this.#passStartedMs = monotonicMs;
  }

  /** Whether a lock was granted after this time. */
  get isBehind(): boolean {
    return this.nowMs < this.#grantedMs;
  }

  /** How long the attempt must wait until its time has come. `clockMs` is the time of its coordinator's shard. */
  aheadMs(clockMs: number): number {
    return this.nowMs - Math.max(this.#grantedMs, clockMs);
  }

  noteGrant(grantedMs: number): void {
    this.#grantedMs = Math.max(this.#grantedMs, grantedMs);
    if (this.#passes === 0 && this.runs < EARLY_RUNS) this.nowMs = this.#grantedMs;
  }

  /** The shorter of the last two passes sets the lead, so that one long wait for a lock does not. */
  beginPass(monotonicMs: number): void {
    const passMs = Math.floor(monotonicMs - this.#passStartedMs) + 1;
    this.nowMs = this.#grantedMs + ++this.#passes * Math.min(passMs, this.#lastPassMs);
    this.runs = 0;
    this.#passStartedMs = monotonicMs;
    this.#lastPassMs = passMs;
  }
}
