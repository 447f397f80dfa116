/**
 * A hybrid logical clock: wall time as far as it goes, a logical step where it does not.
 *
 * A hybrid time is one safe integer, milliseconds since 1970 times 2048 plus 11 logical bits; a full logical part
 * carries into the milliseconds, so that time only ever goes up. The 42 bits of milliseconds last until May 2109.
 *
 * Invariants: `now` ascends strictly, and is above all that was observed; what comes back after a restart is above all
 * that was issued before, for the counter lease keeps a high-water mark (counter-lease.ts).
 *
 * One exception: where it is ahead of the wall time by more than `maxDriftMs`, the wall time was wrong once, and has been set right.
 * Then hybrid time comes back to it. Nothing is lost by that: a write is named by its dot, not by its time, and a write that replaces
 * a value under the rule `lww` is later than that value whatever the clock shows (keyspaces/conflict-rule.ts). But it does not come back behind what is
 * stable: a delete from then would be taken for an old one, and forgotten at once.
 */

/** `milliseconds * 2048 + logical`. On disk and on the wire: docs/internals/formats.md "Records". */
export type HybridTime = number;

export const HYBRID_STEPS_PER_MS = 2048;

export function hybridTimeOf(wallMs: number): HybridTime {
  return Math.floor(wallMs) * HYBRID_STEPS_PER_MS;
}

export function wallMsOf(time: HybridTime): number {
  return Math.floor(time / HYBRID_STEPS_PER_MS);
}

export interface HybridClockOptions {
  /**
   * How far ahead of the wall time a hybrid time may be and still be believed, a peer's or this clock's own. Larger: peers with bad
   * clocks are listened to. Costs: one wrong clock can move the time of all nodes ahead by this much.
   * @default 60000
   */
  readonly maxDriftMs?: number;
  /**
   * Whatever the wall clock shows, all times are later than this one: what was written before may be forgotten.
   * @default 0
   */
  readonly stable?: () => HybridTime;
}

export class HybridClock {
  readonly #maxDriftMs: number;
  readonly #stable: () => HybridTime;
  #last: HybridTime;

  /** `floor`: the high-water mark kept before the restart; all times issued are above it. */
  constructor(floor: HybridTime = 0, options: HybridClockOptions = {}) {
    this.#last = floor;
    this.#maxDriftMs = options.maxDriftMs ?? 60_000;
    this.#stable = options.stable ?? (() => 0);
  }

  /** A time above every one issued or observed before, as long as those can be believed. Throws RangeError in May 2109. */
  now(wallMs: number): HybridTime {
    const wall = Math.max(hybridTimeOf(wallMs), this.#stable() + 1);
    const next = wall > this.#last || this.#last > wall + hybridTimeOf(this.#maxDriftMs) ? wall : this.#last + 1;
    if (next > Number.MAX_SAFE_INTEGER) throw new RangeError(`hybrid time beyond 2^53 - 1: wall clock ${wallMs} ms`);
    this.#last = next;
    return next;
  }

  /**
   * Moves on past a peer's time. False when that is more than `maxDriftMs` ahead of the wall clock: nothing was moved,
   * and the caller counts it. The bound is on the wall clock, not on this one: else small steps would add up to any
   * drift. Where what is stable is ahead of the wall clock, all clocks go on from there.
   */
  observe(remote: HybridTime, wallMs: number): boolean {
    if (remote <= this.#last) return true;
    if (!this.believes(remote, wallMs)) return false;
    this.#last = remote;
    return true;
  }

  /** Whether the time is plausible. False: the clock that showed it was wrong, or all were and have been corrected. */
  believes(time: HybridTime, wallMs: number): boolean {
    return time <= Math.max(hybridTimeOf(wallMs), this.#stable()) + hybridTimeOf(this.#maxDriftMs);
  }

  /** The last time issued or observed. */
  get highWater(): HybridTime {
    return this.#last;
  }
}
