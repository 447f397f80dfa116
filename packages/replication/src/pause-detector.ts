/**
 * Decides whether this process was paused: a timer is then late. Each user has its own timer and threshold,
 * so an idle node does not wake for the shortest threshold. Connections and leaders count silence in their own
 * heartbeats, so they need no detector.
 */
import type { Millis } from './effects.ts';

export class PauseDetector {
  /** When the last pause ended. */
  resumedMs: Millis = -Infinity;
  readonly #thresholdMs: Millis;
  #ranMs: Millis = -Infinity;

  constructor(thresholdMs: Millis) {
    this.#thresholdMs = thresholdMs;
  }

  /** Returns the length of the pause since a timer was due, or 0 below the threshold. No time is reported twice. */
  check(now: Millis, dueMs: Millis): Millis {
    const lateMs = now - Math.max(dueMs, this.#ranMs);
    if (lateMs < this.#thresholdMs) return 0;
    this.resumedMs = this.#ranMs = now;
    return lateMs;
  }

  /** Notes that the process is running. A timer that is late only because of load then shows no pause. */
  running(now: Millis): void {
    this.#ranMs = now;
  }
}
