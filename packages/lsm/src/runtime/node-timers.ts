/** The real clock and timers. */
import { Socket } from 'node:net';
import type { TimerHandle, Timers } from './timers.ts';

const RESOLVED = Promise.resolve();
/** The kinds of active resources through which no request or result arrives. */
const LOCAL_RESOURCES: ReadonlySet<string> = new Set(['Timeout', 'Immediate', 'TTYWrap']);
/** A server may have thousands of resources to list, so a refusal holds for this long. */
const REFUSAL_MS = 100;

let refusedUntilMs = 0;

/** Sees only what keeps the event loop alive, as a listening server does unless it was unreferenced. */
function mayBlock(): boolean {
  const nowMs = performance.now();
  if (nowMs < refusedUntilMs) return false;
  // Output that goes to a pipe is listed like a Unix socket.
  const outputs = [process.stdout, process.stderr].filter((stream) => stream instanceof Socket && !stream.isTTY);
  const others = process.getActiveResourcesInfo().filter((kind) => !LOCAL_RESOURCES.has(kind));
  if (others.length <= outputs.length && others.every((kind) => kind === 'PipeWrap')) return true;
  refusedUntilMs = nowMs + REFUSAL_MS;
  return false;
}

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
  mayBlock,
};
