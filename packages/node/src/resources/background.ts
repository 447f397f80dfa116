/**
 * A scheduling group for work that clients do not ask for, including the part that peers ask of this node. Work comes in
 * steps of a millisecond or two. Steps run in order, in slices, and the rest after each slice keeps them to their share.
 * Without requests, that is all of the time. Otherwise a backlog raises it, and late requests lower it (client-load.ts).
 *
 * Invariants: a step never runs within the call that queued it. A slice has at least one step. The event loop handles
 * input between two slices.
 */
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { ClientLoad } from './client-load.ts';
import type { Group, GroupTimes } from './group-times.ts';

/**
 * - `transfer`: files are on their way, such as those of a backup.
 * - `bootstrap`: a member fetches slots. The cluster lacks copies or capacity until it has them, so it must end even
 *   on a machine whose requests are always late.
 * - `blocking`: writes wait for the work, or soon will.
 */
export type Backlog = 'transfer' | 'bootstrap' | 'blocking';

interface Pace {
  /** The last step of a slice may exceed this. */
  readonly sliceMs: number;
  /** The share of the unused time. It is below 1, so that the work backs off when the event loop is never idle. */
  readonly ofSpare: number;
  /** The share of all time under any load. */
  readonly least: number;
}

export const SHARE_MIN = 1 / 8;
const PACES: Readonly<Record<Backlog | 'usual', Pace>> = {
  usual: { sliceMs: 2, ofSpare: 1 / 4, least: SHARE_MIN },
  transfer: { sliceMs: 5, ofSpare: 7 / 8, least: SHARE_MIN },
  bootstrap: { sliceMs: 5, ofSpare: 7 / 8, least: 1 / 3 },
  blocking: { sliceMs: 5, ofSpare: 7 / 8, least: 3 / 4 },
};
const BY_URGENCY: readonly Backlog[] = ['blocking', 'bootstrap', 'transfer'];
const BACKLOG_LASTS_MS = 1000;
/** A step counts at least this long, for the work that follows it: a commit, a message, an answer. */
const STEP_MS_MIN = 0.25;
/** A slice counts at most this long. A longer one probably includes a pause of the process. */
const SLICE_MS_MAX = 50;
/** Timers cannot wait for less. A shorter rest is added to the next one. */
const REST_MS_MIN = 1;

export interface BackgroundDependencies {
  readonly runtime: Pick<Runtime, 'clock' | 'timers'>;
  readonly times: GroupTimes;
  readonly clients: ClientLoad;
}

export class BackgroundGroup {
  readonly #group: Group;
  readonly #deps: BackgroundDependencies;
  readonly #rest: NextStep;
  readonly #steps: { readonly run: () => void; readonly queuedMs: number }[] = [];
  readonly #notedMs: Record<Backlog, number> = { transfer: -Infinity, bootstrap: -Infinity, blocking: -Infinity };
  /** True from the time that a slice is planned until it has run. */
  #isPlanned = false;
  #pause: 'none' | 'paused' | 'overdue' = 'none';
  #nextSliceMs = -Infinity;
  #sliceEndMs = PACES.usual.sliceMs;

  constructor(group: Group, dependencies: BackgroundDependencies) {
    this.#group = group;
    this.#deps = dependencies;
    this.#rest = new NextStep(dependencies.runtime.timers, () => this.#slice());
  }

  /** True if the running step should end, and leave the rest to another step. */
  get isSliceSpent(): boolean {
    return this.#nowMs >= this.#sliceEndMs;
  }

  get #nowMs(): number {
    return this.#deps.runtime.clock.monotonicMs();
  }

  /** Raises the group's share for the next second. */
  noteBacklog(backlog: Backlog): void {
    this.#notedMs[backlog] = this.#nowMs;
  }

  /** Runs the step after all that were queued before it. */
  run(run: () => void): void {
    if (this.#rest.isStopped) return;
    const queuedMs = this.#nowMs;
    this.#steps.push({ run, queuedMs });
    if (!this.#isPlanned) this.#plan(queuedMs);
  }

  pause(): void {
    if (this.#pause === 'none') this.#pause = 'paused';
  }

  /** Runs an overdue slice at once, so that one pause after another cannot starve the group. */
  resume(): void {
    const isOverdue = this.#pause === 'overdue';
    this.#pause = 'none';
    if (isOverdue) this.#slice();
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
    if (restMs < REST_MS_MIN) this.#deps.runtime.timers.defer(() => this.#slice());
    else this.#rest.after(restMs);
  }

  #slice(): void {
    if (this.#pause !== 'none') return void (this.#pause = 'overdue');
    const [{ times, clients }, startMs] = [this.#deps, this.#nowMs];
    const pace = this.#paceAt(startMs);
    const isTransfer = pace === PACES.transfer || pace === PACES.bootstrap;
    const allowance = isTransfer ? clients.transferAllowance(startMs) : clients.allowance(startMs);
    const share = clients.isQuiet(startMs)
      ? 1
      : Math.max(pace.least, clients.spare(startMs) * pace.ofSpare * allowance);
    const sliceMs = Math.max(PACES.usual.sliceMs, pace.sliceMs * allowance);
    this.#sliceEndMs = startMs + sliceMs;
    let countedMs = 0;
    while (countedMs < sliceMs) {
      const step = this.#steps.shift();
      if (step === undefined) break;
      countedMs += Math.max(STEP_MS_MIN, times.run(this.#group, step.run, step.queuedMs));
    }
    const nowMs = this.#nowMs;
    clients.noteBackground(nowMs - startMs);
    // Count from when the slice was due, so that a busy event loop does not reduce the share by being late.
    this.#nextSliceMs += Math.min(countedMs, SLICE_MS_MAX) / share;
    this.#isPlanned = false;
    if (this.#steps.length > 0) this.#plan(nowMs);
  }

  #paceAt(nowMs: number): Pace {
    return PACES[BY_URGENCY.find((backlog) => nowMs - this.#notedMs[backlog] < BACKLOG_LASTS_MS) ?? 'usual'];
  }
}

/** A job that runs in steps under the scheduler. At most one step is pending, and none after the job has stopped. */
export class BackgroundJob {
  readonly #group: BackgroundGroup;
  readonly #step: () => void;
  readonly #timer: NextStep;
  #isQueued = false;

  constructor(deps: Pick<Runtime, 'timers'> & { readonly background: BackgroundGroup }, step: () => void) {
    this.#group = deps.background;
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
    this.#group.run(() => {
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
