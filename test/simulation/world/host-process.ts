/**
 * One life of a host's process: what it has on the network goes with it, and nothing of it runs after its death.
 *
 * All that happens to a process comes through `enter`. While it stands still (`pause`), or is busy since everything costs it time
 * (`costMs`), what comes waits, and is taken as the event loop of Node.js takes it: first all timers that are due, then what has
 * arrived from network, disk and threads, then what was deferred. So a process that wakes judges by its timers before it has read
 * what was sent to it meanwhile.
 */
import { EVENT, type Scheduler } from './scheduler.ts';

/** The phases of a turn, in their order. */
const PHASES = ['timers', 'arrived', 'deferred'] as const;
export type Phase = (typeof PHASES)[number];

export class HostProcess {
  readonly host: string;
  readonly node: number;
  alive = true;
  /** Virtual milliseconds that each event takes of it. */
  costMs = 0;
  readonly #scheduler: Scheduler;
  readonly #waiting: Readonly<Record<Phase, (() => void)[]>> = { timers: [], arrived: [], deferred: [] };
  #phase = 0;
  /** Of this phase: what comes later waits for the next turn. */
  #leftInPhase = 0;
  #isPaused = false;
  #busyUntilMs = 0;
  #isDraining = false;

  constructor(host: string, node: number, scheduler: Scheduler) {
    this.host = host;
    this.node = node;
    this.#scheduler = scheduler;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get hasSpareTime(): boolean {
    return this.#isIdle && this.#isFree && this.costMs === 0;
  }

  /** Runs the callback within the call, or as soon as the process gets to it, or never. */
  enter(callback: () => void, phase: Phase = 'arrived'): void {
    if (!this.alive) return;
    if (this.#isIdle && this.#isFree) this.#run(callback);
    else {
      this.#waiting[phase].push(callback);
      this.#drain();
    }
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** The turn that begins now begins with the timers. */
  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#phase = PHASES.length - 1;
    this.#leftInPhase = 0;
    this.#drain();
  }

  heal(): void {
    this.costMs = 0;
    this.resume();
  }

  get #isIdle(): boolean {
    return PHASES.every((phase) => this.#waiting[phase].length === 0);
  }

  get #isFree(): boolean {
    return !this.#isPaused && this.#scheduler.nowMs >= this.#busyUntilMs;
  }

  #run(callback: () => void): void {
    if (this.costMs > 0) this.#busyUntilMs = this.#scheduler.nowMs + this.costMs;
    callback();
  }

  /** One at a time, each an event of its own. */
  #drain(): void {
    if (this.#isDraining || this.#isPaused || this.#isIdle) return;
    this.#isDraining = true;
    const waitMs = Math.max(0, this.#busyUntilMs - this.#scheduler.nowMs);
    this.#scheduler.after(waitMs, { node: this.node, kind: EVENT.process }, () => {
      this.#isDraining = false;
      if (!this.alive || this.#isPaused) return;
      const next = this.#isFree ? this.#next() : undefined;
      if (next !== undefined) this.#run(next);
      this.#drain();
    });
  }

  #next(): (() => void) | undefined {
    for (let i = 0; i < PHASES.length && this.#leftInPhase === 0; i++) {
      this.#phase = (this.#phase + 1) % PHASES.length;
      this.#leftInPhase = this.#waiting[PHASES[this.#phase] as Phase].length;
    }
    if (this.#leftInPhase > 0) this.#leftInPhase--;
    return this.#waiting[PHASES[this.#phase] as Phase].shift();
  }
}
