/**
 * Owns the time of a node's main thread, for both kinds of database. Work runs in steps, and each step in a group:
 *
 *   consensus              in every turn of the event loop, before the requests
 *   small, large requests  for `workMs` in each turn; the group that has run less goes first, and in it the cheaper step
 *   catch-up, maintenance  in slices, with a share that follows their backlog and the clients' latency (background.ts)
 *
 * Code that works through many items checks after each one whether the turn is spent:
 *
 *   while (items are left && !scheduler.isSpent) do the next;  if (items are left) scheduler.later(go on)
 *
 * Invariants: a step never runs within the call that queued it. Each turn runs at least one waiting step of a request.
 */
import type { Runtime } from '../runtime/runtime.ts';
import { BackgroundGroup } from './background.ts';
import { ClientLoad } from './client-load.ts';
import { FairQueue } from './fair-queue.ts';
import { GroupTimes, type RequestGroup } from './group-times.ts';

/** `workMs` with a whole core. */
const WORK_MS = 2;
/** A small request takes several turns on each node, so a turn with long work is shorter. */
const LONG_WORK_TURN_MS = 0.5;
/** A cost counts in units of one command on one short value. Up to this many are a small request. */
export const SMALL_COST_MAX = 32;
/** A step ends with its turn, so it costs about this much at most, whatever it has left to do. */
const STEP_COST_MAX = 256;
/** A step counts at least this long, so that the groups also alternate where the clock is coarse. */
const STEP_MS_MIN = 0.01;

export type SchedulerRuntime = Pick<Runtime, 'clock' | 'timers' | 'workedMs' | 'idleMs' | 'cpu'>;

interface Step {
  readonly run: () => void;
  readonly cost: number;
  readonly group: RequestGroup;
  readonly queuedMs: number;
}

export function groupOfCost(cost: number): RequestGroup {
  return cost <= SMALL_COST_MAX ? 'small-requests' : 'large-requests';
}

export class Scheduler {
  /** Work that cannot yield calls this every millisecond or so. Peers then wait for this node. */
  readonly keepAlive: () => void;
  readonly times: GroupTimes;
  readonly clients: ClientLoad;
  /** For work that brings a replica or a backup up to date. */
  readonly catchUp: BackgroundGroup;
  /** For expiry, eviction, counting and scrubs. */
  readonly maintenance: BackgroundGroup;
  readonly #runtime: SchedulerRuntime;
  readonly #small = new FairQueue<Step>();
  readonly #large = new FairQueue<Step>();
  /** Steps join their queue when the next turn begins, so that input is read between two steps of one request. */
  readonly #arrived: Step[] = [];
  /** How much longer small requests have run than large ones, since both have had steps waiting. */
  #smallLeadMs = 0;
  #isTurnPlanned = false;
  #isInTurn = false;
  #turnMs: number;
  /** Set by the first step of long work in a turn. */
  #longWorkEndMs: number | undefined;

  constructor(runtime: SchedulerRuntime, keepAlive = (): void => {}) {
    this.keepAlive = keepAlive;
    this.#runtime = runtime;
    this.times = new GroupTimes(runtime);
    this.clients = new ClientLoad(runtime);
    const shared = { runtime, times: this.times, clients: this.clients };
    this.catchUp = new BackgroundGroup('catch-up', shared);
    this.maintenance = new BackgroundGroup('maintenance', shared);
    this.#turnMs = this.workMs;
  }

  /**
   * The time for requests in a turn. The last item that is started may exceed it. Under a CPU limit, the clock also counts
   * the time in which the process is stopped. A turn is then longer, so that it fills its batches as it does with a whole core.
   */
  get workMs(): number {
    return WORK_MS / this.clients.cores;
  }

  /** True if this turn has used its time, no matter who did the work. */
  get isSpent(): boolean {
    return (this.#runtime.workedMs?.() ?? 0) >= this.#turnMs;
  }

  /** True if the turn is spent or others already wait for one. New work must queue. */
  get isTaken(): boolean {
    return this.#arrived.length > 0 || (!this.#isInTurn && this.#waiting > 0) || this.isSpent;
  }

  get #waiting(): number {
    return this.#small.length + this.#large.length;
  }

  /** The size for a step that cannot be interrupted. It falls to a quarter of `most` while small requests are late. */
  stepSize(most: number): number {
    return Math.ceil(most * Math.max(1 / 4, this.clients.allowance(this.#runtime.clock.monotonicMs())));
  }

  /** Queues a step of a request. `cost` says how much its client has asked for. Steps of equal cost keep their order. */
  request(run: () => void, cost: number): void {
    this.#queue(run, groupOfCost(cost), Math.min(cost, STEP_COST_MAX));
  }

  /** Queues the rest of work that has begun. It goes before new large requests, and such steps keep their order. */
  later(run: () => void): void {
    this.#queue(run, 'large-requests', SMALL_COST_MAX);
  }

  /** Like `later`, for a long read or write. It gains nothing from a full turn, because it fills no batch. */
  laterBriefly(run: () => void): void {
    this.later(() => {
      const workedMs = this.#runtime.workedMs?.() ?? 0;
      // If other clients fill every turn, long work still gets its share.
      this.#longWorkEndMs ??= workedMs + (workedMs < this.workMs ? LONG_WORK_TURN_MS : this.workMs);
      this.#turnMs = this.#longWorkEndMs;
      run();
      if (this.#small.length > 0) this.#turnMs = Math.max(this.#turnMs, this.workMs);
    });
  }

  /** Runs a short step at the end of this turn, even if the turn is spent. Raft would take a delay for a failure. */
  consensus(run: () => void): void {
    const queuedMs = this.#runtime.clock.monotonicMs();
    this.#runtime.timers.defer(() => void this.times.run('consensus', run, queuedMs));
  }

  /** For a request whose steps no background work may come between. */
  pauseBackground(): void {
    this.catchUp.pause();
    this.maintenance.pause();
  }

  resumeBackground(): void {
    this.catchUp.resume();
    this.maintenance.resume();
  }

  /** Drops the background steps. Requests go on, because each has to be answered. */
  stop(): void {
    this.catchUp.stop();
    this.maintenance.stop();
  }

  #queue(run: () => void, group: RequestGroup, cost: number): void {
    this.#arrived.push({ run, cost, group, queuedMs: this.#runtime.clock.monotonicMs() });
    this.#planTurn();
  }

  #planTurn(): void {
    if (this.#isTurnPlanned) return;
    this.#isTurnPlanned = true;
    this.#runtime.timers.defer(this.#turn);
  }

  readonly #turn = (): void => {
    this.#isTurnPlanned = false;
    for (const step of this.#arrived.splice(0))
      (step.group === 'small-requests' ? this.#small : this.#large).push(step, step.cost);
    this.#isInTurn = true;
    do this.#runNext();
    while (this.#waiting > 0 && !this.isSpent);
    this.#isInTurn = false;
    this.#turnMs = this.workMs;
    this.#longWorkEndMs = undefined;
    if (this.#waiting > 0) this.#planTurn();
  };

  #runNext(): void {
    const isContended = this.#small.length > 0 && this.#large.length > 0;
    const { workMs } = this;
    const isSmall = isContended ? this.#smallLeadMs < workMs : this.#small.length > 0;
    const { run, group, queuedMs } = (isSmall ? this.#small : this.#large).shift() as Step;
    const tookMs = Math.max(STEP_MS_MIN, this.times.run(group, run, queuedMs));
    // The bounds forget a step that was long because the process was paused.
    const leadMs = this.#smallLeadMs + (isSmall ? tookMs : -tookMs);
    this.#smallLeadMs = isContended ? Math.max(-10 * workMs, Math.min(2 * workMs, leadMs)) : 0;
  }
}
