/**
 * A scheduling group for work that clients do not ask for, including the part that peers ask of this node. Work comes in
 * steps of a millisecond or two. Steps run in order, in slices, and the rest after each slice keeps them to their share.
 * Without requests, that is all of the time. Otherwise a backlog raises it, and late requests lower it (client-load.ts).
 * A share is one of the node's budget, so under a CPU limit the slices are shorter and the rests longer.
 *
 * Invariants: a step never runs within the call that queued it. A slice has at least one step. The event loop handles
 * input between two slices.
 */
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { Transfer } from './added-latency.ts';
import type { ClientLoad } from './client-load.ts';
import type { Group, GroupTimes } from './group-times.ts';

/**
 * - `planned`: a membership change or a backup moves data. It takes what clients leave. Its least share lets even a
 *   saturated cluster grow.
 * - `repair`: data has too few replicas until the work ends.
 * - `blocking`: writes wait for the work or soon will, or an operator has chosen speed.
 */
export type Backlog = 'planned' | 'repair' | 'blocking';

interface Pace {
  /** The last step of a slice may exceed this. */
  readonly sliceMs: number;
  /** The share of the unused time. It is below 1, so that the work backs off when the event loop is never idle. */
  readonly ofSpare: number;
  /** The share of all time under any load. */
  readonly least: number;
  readonly transfer?: Transfer;
}

export const SHARE_MIN = 1 / 8;
const PACES: Readonly<Record<Backlog | 'usual', Pace>> = {
  usual: { sliceMs: 2, ofSpare: 1 / 4, least: SHARE_MIN },
  planned: { sliceMs: 5, ofSpare: 3 / 4, least: 1 / 6, transfer: 'planned' },
  repair: { sliceMs: 5, ofSpare: 7 / 8, least: 1 / 4, transfer: 'repair' },
  blocking: { sliceMs: 5, ofSpare: 7 / 8, least: 3 / 4 },
};
const BY_URGENCY: readonly Backlog[] = ['blocking', 'repair', 'planned'];
/** Planned work with no more than this share counts as giving way to clients. */
const GIVING_WAY_SHARE = 1 / 4;
const BACKLOG_LASTS_MS = 1000;
/** A step counts at least this long, for the work that follows it: a commit, a message, an answer. */
const STEP_MS_MIN = 0.25;
/** A slice counts at most this long. A longer one probably includes a pause of the process. */
const SLICE_MS_MAX = 50;
/** Timers cannot wait for less. A shorter rest is added to the next one. */
const REST_MS_MIN = 1;

export interface BackgroundDependencies {
  readonly runtime: Pick<Runtime, 'clock' | 'timers' | 'cpu'>;
  readonly times: GroupTimes;
  readonly clients: ClientLoad;
}

export class BackgroundGroup {
  readonly #group: Group;
  readonly #deps: BackgroundDependencies;
  readonly #rest: NextStep;
  readonly #steps: { readonly run: () => void; readonly queuedMs: number }[] = [];
  readonly #notedMs: Partial<Record<Backlog, number>> = {};
  /** True from the time that a slice is planned until it has run. */
  #isPlanned = false;
  #pause: 'none' | 'paused' | 'overdue' = 'none';
  #nextSliceMs = -Infinity;
  #sliceEndMs = PACES.usual.sliceMs;
  #gaveWayMs = -Infinity;

  constructor(group: Group, dependencies: BackgroundDependencies) {
    this.#group = group;
    this.#deps = dependencies;
    this.#rest = new NextStep(dependencies.runtime.timers, () => this.#slice());
  }

  /** True if the running step should end, and leave the rest to another step. */
  get isSliceSpent(): boolean {
    return this.#nowMs >= this.#sliceEndMs;
  }

  /** True if clients have lately held planned work back. */
  get isGivingWay(): boolean {
    return this.#nowMs - this.#gaveWayMs < 3 * BACKLOG_LASTS_MS;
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
    const [{ clients, runtime }, startMs] = [this.#deps, this.#nowMs];
    const pace = this.#paceAt(startMs);
    const allowance = pace.transfer ? clients.transferAllowance(pace.transfer, startMs) : clients.allowance(startMs);
    const isQuiet = clients.isQuiet(startMs);
    const offered = clients.spare(startMs) * pace.ofSpare * allowance;
    const relief = pace.transfer ? clients.relief(startMs) : 1;
    const share = isQuiet ? 1 : relief * Math.max(pace.least, offered);
    if (pace === PACES.planned && share <= GIVING_WAY_SHARE) this.#gaveWayMs = startMs;
    const cores = isQuiet ? 1 : clients.cores;
    // The system stops a process that has used up its limit, so the clock would count that time too.
    const cpu = cores < 1 ? runtime.cpu : undefined;
    const usedMs = cpu?.usedMs() ?? 0;
    const paddingMs = this.#runSteps(startMs, cores * Math.max(PACES.usual.sliceMs, pace.sliceMs * allowance));
    const nowMs = this.#nowMs;
    const tookMs = Math.min(nowMs - startMs, cpu === undefined ? Infinity : cpu.usedMs() - usedMs);
    clients.noteBackground(tookMs / cores);
    // Count from when the slice was due, so that a busy event loop does not reduce the share by being late.
    this.#nextSliceMs += Math.min(tookMs + paddingMs, SLICE_MS_MAX) / cores / share;
    this.#isPlanned = false;
    if (this.#steps.length > 0) this.#plan(nowMs);
  }

  /** Returns how much longer the steps count than they have taken. */
  #runSteps(startMs: number, sliceMs: number): number {
    this.#sliceEndMs = startMs + sliceMs;
    let [countedMs, paddingMs] = [0, 0];
    while (countedMs < sliceMs) {
      const step = this.#steps.shift();
      if (step === undefined) break;
      const tookMs = this.#deps.times.run(this.#group, step.run, step.queuedMs);
      countedMs += Math.max(STEP_MS_MIN, tookMs);
      paddingMs += Math.max(0, STEP_MS_MIN - tookMs);
    }
    return paddingMs;
  }

  #paceAt(nowMs: number): Pace {
    return PACES[
      BY_URGENCY.find((backlog) => nowMs - (this.#notedMs[backlog] ?? -Infinity) < BACKLOG_LASTS_MS) ?? 'usual'
    ];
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
