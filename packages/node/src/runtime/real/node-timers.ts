/**
 * The clock of the process, and the timers of its event loop. Timers keep the process alive: what stops a node clears its own.
 *
 * When the process was paused, the loop runs the timers that are due before it reads what has come over the
 * network meanwhile. A timer would then blame others for this node's own silence. So a late timer waits until a whole
 * round of the loop has read nothing new. On a busy node, where input never stops, it waits only a few rounds, which
 * read all that had arrived by then.
 */
import { performance } from 'node:perf_hooks';
import type { Clock, TimerHandle, Timers } from '../runtime.ts';
import type { Arrivals } from './node-socket.ts';

/** Node fires longer timers after 1 ms. */
const DELAY_MS_MAX = 0x7fffffff;
/** A timer is late after this delay. It is more than a busy loop causes, and less than any timeout for another node. */
const LATE_MS = 25;
/** Node's timers can fire this much too early, and an alarm then has to wake the process again. */
const EARLY_MS = 1;
/** A round reads 2 MB from a connection, so a few rounds empty its kernel buffer. */
const ROUNDS_MAX = 5;

interface Waiting {
  timeout: NodeJS.Timeout | undefined;
  /** Undefined once the timer has run or was cleared. */
  callback: (() => void) | undefined;
}

export class NodeTimers implements Timers {
  readonly #arrivals: Arrivals;
  /** Timers that are due and wait, in order, until the received data has been read. */
  #held: Waiting[] = [];

  constructor(arrivals: Arrivals) {
    this.#arrivals = arrivals;
  }

  set(delayMs: number, callback: () => void): TimerHandle {
    const delay = Math.min(Math.max(Math.ceil(delayMs) + (delayMs > LATE_MS ? EARLY_MS : 0), 0), DELAY_MS_MAX);
    const lateMs = performance.now() + delay + LATE_MS;
    const waiting: Waiting = { timeout: undefined, callback };
    waiting.timeout = setTimeout(() => {
      if (this.#held.length === 0 && performance.now() < lateMs) return run(waiting);
      this.#held.push(waiting);
      if (this.#held.length === 1) this.#afterArrivals(ROUNDS_MAX);
    }, delay);
    return waiting;
  }

  clear(handle: TimerHandle): void {
    const waiting = handle as Waiting;
    clearTimeout(waiting.timeout);
    waiting.callback = undefined;
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }

  /** An immediate runs after the loop has read its sockets once. */
  #afterArrivals(rounds: number): void {
    const before = this.#arrivals.count;
    setImmediate(() => {
      if (this.#arrivals.count !== before && rounds > 0) return this.#afterArrivals(rounds - 1);
      const due = this.#held;
      this.#held = [];
      for (const waiting of due) run(waiting);
    });
  }
}

function run(waiting: Waiting): void {
  const { callback } = waiting;
  waiting.callback = undefined;
  callback?.();
}

/** The clock of the process. */
export class NodeClock implements Clock {
  monotonicMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }
}
