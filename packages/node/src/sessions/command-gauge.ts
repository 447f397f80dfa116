/**
 * Limits how many commands of all clients run at once. More would only wait in memory past their timeouts: a node that
 * took all pipelined commands ran out of memory, or answered nothing in time. The bound adapts to the latency, like the
 * window of TCP (RFC 5681). It is halved while most answers are late, and rises while they are on time and the bound is
 * in use.
 *
 * Each client may always run one command, so a client that sends little never waits for others. Above half of the
 * bound, no client gets more than an even share.
 */
const FIRST = 2048;
const MOST = 8192;
const LEAST = 64;
/**
 * This is below the time that a request waits for its coordinator (write-router.ts). Otherwise more requests would run
 * twice.
 */
const LATE_MS = 500;
const WINDOW_MS = 250;
const RISE = 1.25;
/** Bytes of a command per extra unit of load, up to a bound. The byte gauges limit the memory of large commands. */
const BYTES_PER_UNIT = 2048;
const UNITS_MAX = 64;

/** What a command counts: each key is a request of its own, and a long value costs as much as several. */
export function loadOf(command: { readonly requestBytes: number; readonly keys: readonly unknown[] }): number {
  return Math.max(1, command.keys.length) + Math.min(UNITS_MAX, Math.floor(command.requestBytes / BYTES_PER_UNIT));
}

export class CommandGauge {
  #load = 0;
  /** Clients with a command under way. */
  #holders = 0;
  #bound = FIRST;
  #late = 0;
  #inTime = 0;
  #nextLookMs = 0;

  get bound(): number {
    return this.#bound;
  }

  /** Replaces the load counted for a client. */
  change(before: number, now: number): void {
    this.#load += now - before;
    this.#holders += Number(now > 0) - Number(before > 0);
  }

  /** Whether a client with the load `own` must wait for answers before it starts more commands. */
  isTooMuch(own: number): boolean {
    if (own === 0 || this.#load < this.#bound / 2) return false;
    return this.#load >= this.#bound || own * this.#holders >= this.#bound;
  }

  /** A command on keys was answered. */
  answered(tookMs: number, nowMs: number): void {
    if (tookMs > LATE_MS) this.#late++;
    else this.#inTime++;
    if (nowMs < this.#nextLookMs) return;
    const isLate = this.#late > this.#inTime;
    const most = this.#load >= this.#bound / 2 ? MOST : FIRST;
    this.#bound = isLate ? Math.max(LEAST, this.#bound / 2) : Math.min(most, this.#bound * RISE);
    // The commands in flight were started under the previous bound.
    this.#nextLookMs = nowMs + (isLate ? LATE_MS : WINDOW_MS);
    this.#late = 0;
    this.#inTime = 0;
  }
}
