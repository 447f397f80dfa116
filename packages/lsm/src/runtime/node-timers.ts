/** The real clock and timers. */
import type { TimerHandle, Timers } from './timers.ts';

const RESOLVED = Promise.resolve();

/** Timers of Node. */
export const nodeTimers: Timers = {
  monotonicMs: () => performance.now(),
  setTimer: (delayMs, callback): TimerHandle => setTimeout(callback, delayMs),
  setIdleTimer: (delayMs, callback): TimerHandle => setTimeout(callback, delayMs).unref(),
  clearTimer: (handle) => clearTimeout(handle as NodeJS.Timeout),
  defer: (callback) => void setImmediate(callback),
  microtask: (callback) => void RESOLVED.then(callback),
  // A tick that a microtask queues runs when no microtask is left.
  afterMicrotasks: (callback) => void RESOLVED.then(() => process.nextTick(callback)),
};
