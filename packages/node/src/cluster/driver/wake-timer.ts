/**
 * One timer for all machines. `at` asks for the alarm to ring at that time or soon after. It rings for every requested
 * time, and an earlier request does not replace a later one: machines ask once and rely on it.
 *
 * Invariants: the timer is set for the earliest time asked for; after `stop` none is, whatever is still asked.
 */
import type { Clock, Timers } from '../../runtime/runtime.ts';
import { NextStep } from '../../runtime/next-step.ts';

export class WakeTimer {
  readonly #clock: Clock;
  readonly #ring: (dueMs: number) => void;
  /** Descending, each once. Few: a machine asks only when its earliest deadline moves forward. */
  readonly #times: number[] = [];
  readonly #timer: NextStep;

  /** `ring` gets the time at which it was due. If that is long past, this process was paused. */
  constructor(clock: Clock, timers: Timers, ring: (dueMs: number) => void) {
    this.#clock = clock;
    this.#timer = new NextStep(timers, () => this.#fired());
    this.#ring = ring;
  }

  at(time: number): void {
    if (this.#timer.isStopped || !(time < Number.POSITIVE_INFINITY)) return;
    let place = this.#times.length;
    while (place > 0 && (this.#times[place - 1] as number) < time) place--;
    if (this.#times[place - 1] === time) return;
    this.#times.splice(place, 0, time);
    if (place === this.#times.length - 1) this.#arm();
  }

  /** When it is to ring next, monotonic ms; Infinity: not at all. */
  get dueMs(): number {
    return this.#times.at(-1) ?? Infinity;
  }

  /** Stops the alarm permanently. */
  stop(): void {
    this.#times.length = 0;
    this.#timer.stop();
  }

  #arm(): void {
    this.#timer.cancel();
    const next = this.#times.at(-1);
    if (next !== undefined) this.#timer.after(Math.max(0, next - this.#clock.monotonicMs()));
  }

  /** Re-arms before ringing, so that nothing is lost if `ring` throws. A timer that fires early does not ring. */
  #fired(): void {
    const now = this.#clock.monotonicMs();
    const { dueMs } = this;
    while (this.dueMs <= now) this.#times.pop();
    this.#arm();
    if (dueMs <= now) this.#ring(dueMs);
  }
}
