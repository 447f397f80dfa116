/**
 * The time that clients see, which a test can move ahead. The nodes' own timeouts, such as those of elections, stay in
 * real time, so a jump is no fault.
 */
import { type Clock, NodeClock, type TimerHandle, type Timers } from '@kvd/node/internal/embedding';

interface Timer {
  readonly dueMs: number;
  readonly callback: () => void;
  handle?: TimerHandle;
}

export class ClientTime extends NodeClock implements Clock, Timers {
  advancedMs = 0;
  readonly #real: Timers;
  readonly #timers = new Set<Timer>();

  constructor(real: Timers) {
    super();
    this.#real = real;
  }

  /** Runs the timers that become due, in their order. */
  advance(ms: number): void {
    this.advancedMs += ms;
    for (const timer of [...this.#timers].sort((a, b) => a.dueMs - b.dueMs)) {
      if (!this.#timers.has(timer)) continue;
      this.clear(timer);
      if (timer.dueMs <= this.#nowMs) timer.callback();
      else this.#start(timer);
    }
  }

  set(delayMs: number, callback: () => void): TimerHandle {
    // Callers round a delay up to a whole millisecond, and `advance` by exactly their timeout must still reach it.
    return this.#start({ dueMs: this.#nowMs + delayMs - 1, callback });
  }

  clear(handle: TimerHandle): void {
    const timer = handle as Required<Timer>;
    if (this.#timers.delete(timer)) this.#real.clear(timer.handle);
  }

  defer(callback: () => void): void {
    this.#real.defer(callback);
  }

  get #nowMs(): number {
    return this.monotonicMs() + this.advancedMs;
  }

  #start(timer: Timer): Timer {
    this.#timers.add(timer);
    timer.handle = this.#real.set(timer.dueMs + 1 - this.#nowMs, () => this.#timers.delete(timer) && timer.callback());
    return timer;
  }
}
