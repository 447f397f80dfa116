/** The turns of the event loop: for how long each keeps everybody waiting. */
import { performance } from 'node:perf_hooks';

export interface TurnOfLoop {
  /** For how long the loop worked, without waiting for events. */
  readonly busyMs: number;
  /**
   * The CPU time of the thread, accurate to 10 ms. If it is much less than `busyMs`, the thread waited for the CPU or a
   * disk.
   */
  readonly cpuMs: number;
}

/** Reading the CPU time is a system call, so turns shorter than this skip it. */
const CPU_STEP_MS = 10;
/** The scheduler does not tell shorter turns apart. */
const EXACT_FROM_MS = 2;

/**
 * A callback of setImmediate that does not hold the loop runs once in each turn, behind the events of that turn, and wakes nobody up:
 * an idle process stays idle.
 */
export class NodeEventLoop {
  count = 0;
  readonly #ended: (turn: TurnOfLoop) => void;
  readonly #onTurn = (): void => this.#turn();
  #immediate = this.#next();
  #beganMs = performance.now();
  #idleMs = performance.nodeTiming.idleTime;
  #cpuMs = cpuMs();
  #cpuAtMs = this.#beganMs;

  constructor(ended: (turn: TurnOfLoop) => void) {
    this.#ended = ended;
  }

  /** How long this turn has worked so far. Below EXACT_FROM_MS it may include idle time, because reading that costs more. */
  get workedMs(): number {
    const passedMs = performance.now() - this.#beganMs;
    if (passedMs < EXACT_FROM_MS) return passedMs;
    return Math.max(0, passedMs - (performance.nodeTiming.idleTime - this.#idleMs));
  }

  /** The total time for which the loop has waited for events. */
  get idleMs(): number {
    return performance.nodeTiming.idleTime;
  }

  stop(): void {
    clearImmediate(this.#immediate);
  }

  #next(): NodeJS.Immediate {
    return setImmediate(this.#onTurn).unref();
  }

  #turn(): void {
    this.#immediate = this.#next();
    this.count++;
    const { idleTime } = performance.nodeTiming;
    const nowMs = performance.now();
    const busyMs = Math.max(0, nowMs - this.#beganMs - (idleTime - this.#idleMs));
    this.#beganMs = nowMs;
    this.#idleMs = idleTime;
    this.#ended({ busyMs, cpuMs: this.#cpuOf(busyMs) });
  }

  #cpuOf(busyMs: number): number {
    if (this.#beganMs - this.#cpuAtMs < CPU_STEP_MS) return busyMs;
    const before = this.#cpuMs;
    this.#cpuMs = cpuMs();
    this.#cpuAtMs = this.#beganMs;
    return Math.min(busyMs, this.#cpuMs - before);
  }
}

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}
