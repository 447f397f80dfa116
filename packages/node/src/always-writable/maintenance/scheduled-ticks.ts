/** Runs the ticks of a state machine as steps of the background scheduler, and only when the machine has asked for one. */
import type { Wakeups } from '@kvd/replication';

export interface ScheduledTicksDependencies extends Wakeups {
  readonly now: () => number;
  /** Queues the event with the scheduler. */
  readonly inBackground: (event: (now: number) => void) => void;
}

export class ScheduledTicks implements Wakeups {
  readonly #deps: ScheduledTicksDependencies;
  readonly #tick: (now: number) => void;
  #dueMs = Infinity;
  /** A machine starts its intervals in its first tick, without asking for it. */
  #hasStarted = false;
  #isQueued = false;

  constructor(dependencies: ScheduledTicksDependencies, tick: (now: number) => void) {
    this.#deps = dependencies;
    this.#tick = tick;
  }

  /** The machine asks for a tick. If it is due already, no timer is needed. */
  wakeAt(at: number): void {
    this.#dueMs = Math.min(this.#dueMs, at);
    if (at <= this.#deps.now()) this.#queue();
    else this.#deps.wakeAt(at);
  }

  /** Call this whenever the node's alarm rings. */
  rang(now: number): void {
    if (now >= this.#dueMs || !this.#hasStarted) this.#queue();
  }

  #queue(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#hasStarted = true;
    this.#deps.inBackground((now) => {
      this.#isQueued = false;
      if (now >= this.#dueMs) this.#dueMs = Infinity;
      this.#tick(now);
    });
  }
}
