/** Where a node's time goes: how long each scheduling group has run, and how long its steps have waited. */
import type { Runtime } from '../runtime/runtime.ts';

/** These names appear in metrics and in `kvctl top`. */
export const GROUPS = ['consensus', 'small-requests', 'large-requests', 'catch-up', 'maintenance'] as const;
export type Group = (typeof GROUPS)[number];
export type RequestGroup = Extract<Group, `${string}-requests`>;

/** Small commands of this cost take about as long as the work between two calls of `noteLongWork`. */
const LONG_WORK_COST = 32;

/** Totals since the node has started. */
export interface GroupTotals {
  readonly group: Group;
  runMs: number;
  /** The steps that were queued, and the sum of their waits. */
  steps: number;
  waitedMs: number;
}

export class GroupTimes {
  readonly #runtime: Pick<Runtime, 'clock' | 'idleMs'>;
  readonly #totals = Object.fromEntries(
    GROUPS.map((group) => [group, { group, runMs: 0, steps: 0, waitedMs: 0 }]),
  ) as Record<Group, GroupTotals>;
  /** The cost of the requests since the last `totals`. */
  readonly #costs = { 'small-requests': 0, 'large-requests': 0 };
  #running: GroupTotals | undefined;
  #switchedMs = 0;
  /** The part of the event loop's busy time that is charged to a group. */
  #chargedMs: number;

  constructor(runtime: Pick<Runtime, 'clock' | 'idleMs'>) {
    this.#runtime = runtime;
    this.#chargedMs = this.#busyMs();
  }

  /** Runs the step at the group's expense, apart from any nested call. Returns how long it took. */
  run(group: Group, step: () => void, queuedMs?: number): number {
    const [outer, totals] = [this.#running, this.#totals[group]];
    const startMs = this.#switchTo(totals);
    if (queuedMs !== undefined) {
      totals.steps++;
      totals.waitedMs += startMs - queuedMs;
    }
    try {
      step();
    } finally {
      this.#switchTo(outer);
    }
    return this.#switchedMs - startMs;
  }

  noteCost(group: RequestGroup, cost: number): void {
    this.#costs[group] += cost;
  }

  /** A short command can take long, as a script or SORT may. It calls this every millisecond or so, and counts as large. */
  noteLongWork(): void {
    if (this.#running === undefined) this.#costs['large-requests'] += LONG_WORK_COST;
    else if (this.#running.group === 'small-requests') this.#switchTo(this.#totals['large-requests']);
  }

  /**
   * A request that finds the turn free runs within its event, where reading the clock would cost too much. That time
   * is divided by the cost of the requests. A node without clients has spent it on the requests of its peers.
   */
  totals(): readonly Readonly<GroupTotals>[] {
    this.#switchTo(this.#running);
    const [costs, unchargedMs] = [this.#costs, Math.max(0, this.#busyMs() - this.#chargedMs)];
    const cost = costs['small-requests'] + costs['large-requests'];
    this.#chargedMs += unchargedMs;
    if (cost === 0) this.#totals['small-requests'].runMs += unchargedMs;
    else
      for (const group of ['small-requests', 'large-requests'] as const) {
        this.#totals[group].runMs += (unchargedMs * costs[group]) / cost;
        costs[group] = 0;
      }
    return GROUPS.map((group) => ({ ...this.#totals[group] }));
  }

  #switchTo(totals: GroupTotals | undefined): number {
    const nowMs = this.#runtime.clock.monotonicMs();
    if (this.#running !== undefined) {
      this.#running.runMs += nowMs - this.#switchedMs;
      this.#chargedMs += nowMs - this.#switchedMs;
    }
    this.#running = totals;
    this.#switchedMs = nowMs;
    return nowMs;
  }

  #busyMs(): number {
    const { clock, idleMs } = this.#runtime;
    return idleMs === undefined ? 0 : clock.monotonicMs() - idleMs();
  }
}
