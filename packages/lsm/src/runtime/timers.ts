/** The engine's share of the clock. Times are monotonic milliseconds; wall-clock time is never used. */
export interface Timers {
  monotonicMs(): number;
  setTimer(delayMs: number, callback: () => void): TimerHandle;
  /** A timer that does not keep the process alive. Without it, an idle engine reclaims no space. */
  setIdleTimer?(delayMs: number, callback: () => void): TimerHandle;
  clearTimer(handle: TimerHandle): void;
  /** Runs `callback` after the current turn of the event loop (setImmediate). */
  defer(callback: () => void): void;
  /** Runs `callback` after the promise reactions that are due. Without it and the next, awaited writes take a turn each. */
  microtask?(callback: () => void): void;
  /** Runs `callback` within this turn, once all promise reactions have run. */
  afterMicrotasks?(callback: () => void): void;
  /**
   * Whether the thread serves no socket and waits for no other I/O, so that it may wait for the disk itself. Without it,
   * every sync of the log runs off the thread.
   */
  mayBlock?(): boolean;
}

export type TimerHandle = unknown;

/** Random numbers, seeded in tests. */
export interface Random {
  /** A uniform integer in [0, 2^32). */
  uint32(): number;
}
