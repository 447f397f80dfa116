/**
 * Runs all work that no client waits for: handoff, anti-entropy, rebuilds, backups, expiry and sweeps, including the part
 * that peers ask of this node. Work comes in steps of a millisecond or two. Steps run first come, first served, in
 * slices, and the rest after each slice keeps them to their share of the time:
 *
 *   no request in the last QUIET_MS   all of the time
 *   files are being transferred       most of the time that requests leave unused, and at least SHARE_MIN
 *   otherwise                         a quarter of that time, and at least SHARE_MIN
 *
 * Invariants: a step never runs within the call that queued it. A slice has at least one step. The event loop handles
 * input between two slices.
 */
import type { ReplicaParts } from '../always-writable/replica/dependencies.ts';
import type { DatabaseEngine } from '../always-writable/replica/records/databases-in-use.ts';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime, Timers } from '../runtime/runtime.ts';

interface Pace {
  /** The last step of a slice may exceed this. */
  readonly sliceMs: number;
  /** The share of the unused time. It is below 1, so that the work backs off when the event loop is never idle. */
  readonly ofSpare: number;
}

const USUAL: Pace = { sliceMs: 2, ofSpare: 1 / 4 };
/** Until a bootstrap ends, data has too few replicas or the cluster too few nodes. */
const TRANSFER: Pace = { sliceMs: 5, ofSpare: 7 / 8 };
const TRANSFER_LASTS_MS = 1000;
/** The share of the time that background work gets under any load. */
export const SHARE_MIN = 1 / 8;
/** A step counts at least this long, for the work that follows it: a commit, a message, an answer. */
const STEP_MS_MIN = 0.25;
/** A slice counts at most this long. A longer one probably includes a pause of the process. */
const SLICE_MS_MAX = 50;
const QUIET_MS = 100;
/** The load is measured over at least this time. */
const LOAD_WINDOW_MS = 50;
/** Timers cannot wait for less. A shorter rest is added to the next one. */
const REST_MS_MIN = 1;

type SchedulerRuntime = Pick<Runtime, 'clock' | 'timers' | 'idleMs'>;

export class BackgroundScheduler {
  readonly #runtime: SchedulerRuntime;
  readonly #rest: NextStep;
  readonly #steps: (() => void)[] = [];
  /** True from the time that a slice is planned until it has run. */
  #isPlanned = false;
  #nextSliceMs = -Infinity;
  #sliceStartMs = 0;
  #requestMs = -Infinity;
  #transferMs = -Infinity;
  /** The share of the last window in which the event loop was idle or ran steps. */
  #spare = 1;
  #window: { readonly startMs: number; readonly idleMs: number; stepsMs: number };

  constructor(runtime: SchedulerRuntime) {
    this.#runtime = runtime;
    this.#rest = new NextStep(runtime.timers, () => this.#slice());
    this.#window = { startMs: runtime.clock.monotonicMs(), idleMs: runtime.idleMs?.() ?? 0, stepsMs: 0 };
  }

  /** True if the running step should end, and leave the rest to another step. */
  get isSliceSpent(): boolean {
    return this.#runtime.clock.monotonicMs() - this.#sliceStartMs >= this.#pace.sliceMs;
  }

  get #pace(): Pace {
    return this.#sliceStartMs - this.#transferMs < TRANSFER_LASTS_MS ? TRANSFER : USUAL;
  }

  /** Call this when the node sends or receives a piece of a file. */
  noteTransfer(): void {
    this.#transferMs = this.#runtime.clock.monotonicMs();
  }

  /** Call this when the node works for a client, its own or that of a peer. */
  noteRequest(nowMs: number): void {
    this.#requestMs = nowMs;
  }

  /** Runs the step after all that were queued before it. */
  run(step: () => void): void {
    if (this.#rest.isStopped) return;
    this.#steps.push(step);
    if (!this.#isPlanned) this.#plan(this.#runtime.clock.monotonicMs());
  }

  /** Drops the waiting steps, and all later ones. */
  stop(): void {
    this.#rest.stop();
    this.#steps.length = 0;
  }

  #plan(nowMs: number): void {
    this.#isPlanned = true;
    // Time without work is not saved up.
    this.#nextSliceMs = Math.max(this.#nextSliceMs, nowMs);
    const restMs = this.#nextSliceMs - nowMs;
    if (restMs < REST_MS_MIN) this.#runtime.timers.defer(() => this.#slice());
    else this.#rest.after(restMs);
  }

  #slice(): void {
    const { clock } = this.#runtime;
    let nowMs = (this.#sliceStartMs = clock.monotonicMs());
    const share = this.#share(nowMs);
    let countedMs = 0;
    while (this.#steps.length > 0 && countedMs < this.#pace.sliceMs) {
      const startMs = nowMs;
      this.#steps.shift()?.();
      nowMs = clock.monotonicMs();
      countedMs += Math.max(STEP_MS_MIN, nowMs - startMs);
    }
    this.#window.stepsMs += nowMs - this.#sliceStartMs;
    // Count from when the slice was due, so that a busy event loop does not reduce the share by being late.
    this.#nextSliceMs += Math.min(countedMs, SLICE_MS_MAX) / share;
    this.#isPlanned = false;
    if (this.#steps.length > 0) this.#plan(nowMs);
  }

  #share(nowMs: number): number {
    const { startMs, idleMs: idleBeforeMs, stepsMs } = this.#window;
    const idleMs = nowMs - startMs >= LOAD_WINDOW_MS ? this.#runtime.idleMs?.() : undefined;
    if (idleMs !== undefined) {
      this.#spare = Math.min(1, (idleMs - idleBeforeMs + stepsMs) / (nowMs - startMs));
      this.#window = { startMs: nowMs, idleMs, stepsMs: 0 };
    }
    return nowMs - this.#requestMs >= QUIET_MS ? 1 : Math.max(SHARE_MIN, this.#spare * this.#pace.ofSpare);
  }
}

/** A job that runs in steps under the scheduler. At most one step is pending, and none after the job has stopped. */
export class BackgroundJob {
  readonly #scheduler: BackgroundScheduler;
  readonly #step: () => void;
  readonly #timer: NextStep;
  #isQueued = false;

  constructor(deps: Pick<Runtime, 'timers'> & { readonly background: BackgroundScheduler }, step: () => void) {
    this.#scheduler = deps.background;
    this.#step = step;
    this.#timer = new NextStep(deps.timers, () => this.soon());
  }

  get isDue(): boolean {
    return this.#isQueued || this.#timer.isDue;
  }

  get isStopped(): boolean {
    return this.#timer.isStopped;
  }

  /** Runs the next step as soon as the scheduler allows. */
  soon(): void {
    if (this.#isQueued || this.isStopped) return;
    this.#timer.cancel();
    this.#isQueued = true;
    this.#scheduler.run(() => {
      this.#isQueued = false;
      if (!this.isStopped) this.#step();
    });
  }

  /** Queues the next step after the delay, unless one is queued already. */
  after(delayMs: number): void {
    this.#timer.cancel();
    if (!this.#isQueued) this.#timer.after(delayMs);
  }

  stop(): void {
    this.#timer.stop();
  }
}

/** What every job needs, and more parts of the replica by name. */
export type JobDependencies<Name extends keyof ReplicaParts> = DatabaseEngine &
  Pick<ReplicaParts, Name> & { readonly timers: Timers; readonly background: BackgroundScheduler };
