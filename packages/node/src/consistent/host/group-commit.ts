/**
 * Decides when the leaders of one database on this node seal their open batches. They seal in the same turn, so that the
 * batches share a sync on each voter, and a message to each peer. The next round gathers while this one is under way.
 *
 * Every node starts rounds of its own, so shards make several times as many as one leader would. A busy node therefore
 * rests between two rounds, which makes them fewer and larger.
 *
 * Only speed depends on it. Each batch is still committed by its own shard.
 */
import { NextStep } from '../../runtime/next-step.ts';
import type { Runtime } from '../../runtime/runtime.ts';

/** A round costs as much as dozens of requests, so one that still grows waits for up to this many turns. */
const GATHERING_TURNS = 6;
/** And for this long per transaction, because the turns may be filled with other work. */
const GATHERING_MS = 0.25;
/** The last round may have a large batch, or lack a majority. Other shards wait for it at most this long. */
export const ROUND_WAIT_MS = 5;
/** A rest takes as long as the round before it, within these bounds. Timers cannot wait for less than the lower one. */
export const REST_MS = { min: 1, max: 8 };
/** A few clients would only lose time. So a rest needs this many tasks in the last round, and others that wait. */
const REST_FROM_TASKS = 3;

/** A shard's leader. */
export interface Sealer {
  /** The open batch: see leader/batch.ts. */
  open(): { readonly tasks: readonly unknown[]; readonly paused: unknown; readonly transactions: number };
  /** Whether its next turn would go to a large request. */
  isBusy(): boolean;
  seal(): void;
}

export interface GroupCommitHooks {
  /** Asks for `endTurn`. */
  readonly soon: () => void;
  /** Whether the node is short of time, and should rest between rounds. */
  readonly isBusy: (nowMs: number) => boolean;
  /** Whether many pipelines are under way. Each comes back with its next write soon after a round. */
  readonly isBacklogged: () => boolean;
}

export class GroupCommit {
  readonly #clock: Runtime['clock'];
  readonly #hooks: GroupCommitHooks;
  readonly #rest: NextStep;
  readonly #wait: NextStep;
  #offered: Sealer[] = [];
  /** Those of the last round, until one of them has its confirmation. The others' come in the same message. */
  #underWay: readonly Sealer[] = [];
  #lastRound = { sealedMs: 0, tasks: 0 };
  #turns = 0;
  #tasksBefore = 0;
  #gatheringSinceMs = 0;

  constructor({ clock, timers }: Pick<Runtime, 'clock' | 'timers'>, hooks: GroupCommitHooks) {
    this.#clock = clock;
    this.#hooks = hooks;
    this.#rest = new NextStep(timers, () => this.#endRound());
    this.#wait = new NextStep(timers, () => this.#endRound());
  }

  /** The leader has something to seal, and no unconfirmed batch. Call it before `endTurn`. */
  offer(sealer: Sealer): void {
    if (!this.#offered.includes(sealer)) this.#offered.push(sealer);
    this.confirmed(sealer);
  }

  confirmed(sealer: Sealer): void {
    if (!this.#underWay.includes(sealer)) return;
    this.#restIfBusy();
    this.#endRound();
  }

  /** Returns whether it needs another turn. */
  endTurn(): boolean {
    if (this.#offered.length === 0 || this.#rest.isDue) return false;
    if (this.#underWay.length > 0) {
      if (!this.#wait.isDue) this.#wait.after(ROUND_WAIT_MS);
      return false;
    }
    if (this.#isGrowing() && this.#turns++ < GATHERING_TURNS) return true;
    this.#underWay = this.#offered;
    this.#offered = [];
    this.#turns = 0;
    this.#lastRound = { sealedMs: this.#clock.monotonicMs(), tasks: this.#tasksBefore };
    for (const sealer of this.#underWay) sealer.seal();
    return false;
  }

  stop(): void {
    this.#wait.stop();
    this.#rest.stop();
  }

  #restIfBusy(): void {
    const { sealedMs, tasks } = this.#lastRound;
    const isBacklogged = this.#hooks.isBacklogged();
    if (!isBacklogged && (tasks < REST_FROM_TASKS || this.#offered.length === 0)) return;
    const nowMs = this.#clock.monotonicMs();
    if (isBacklogged || (nowMs - sealedMs >= REST_MS.min && this.#hooks.isBusy(nowMs)))
      this.#rest.after(Math.min(REST_MS.max, Math.max(REST_MS.min, nowMs - sealedMs)));
  }

  #endRound(): void {
    this.#underWay = [];
    this.#wait.cancel();
    if (this.#offered.length > 0) this.#hooks.soon();
  }

  #isGrowing(): boolean {
    const tasksBefore = this.#tasksBefore;
    let tasks = 0;
    let transactions = 0;
    for (const sealer of this.#offered) {
      const batch = sealer.open();
      tasks += batch.tasks.length;
      transactions += batch.transactions;
    }
    this.#tasksBefore = tasks;
    if (tasks === 0) return this.#offered.some((sealer) => sealer.open().paused !== undefined);
    if (tasks === 1) return false;
    const nowMs = this.#clock.monotonicMs();
    if (this.#turns > 0) return tasks > tasksBefore && nowMs - this.#gatheringSinceMs < GATHERING_MS * transactions;
    this.#gatheringSinceMs = nowMs;
    return !this.#offered.some((sealer) => sealer.isBusy());
  }
}
