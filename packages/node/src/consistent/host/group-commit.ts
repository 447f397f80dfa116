/**
 * Decides when the leaders of one database on this node seal their open batches. They seal in the same turn, so that the
 * batches share a sync on each voter, and a message to each peer. The next round gathers while this one is under way.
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

/** A shard's leader. */
export interface Sealer {
  /** The open batch: see leader/batch.ts. */
  open(): { readonly tasks: readonly unknown[]; readonly paused: unknown; readonly transactions: number };
  /** Whether its next turn would go to a large request. */
  isBusy(): boolean;
  seal(): void;
}

export class GroupCommit {
  readonly #clock: Runtime['clock'];
  readonly #soon: () => void;
  readonly #wait: NextStep;
  #offered: Sealer[] = [];
  /** Those of the last round, until one of them has its confirmation. The others' come in the same message. */
  #underWay: readonly Sealer[] = [];
  #turns = 0;
  #tasksBefore = 0;
  #gatheringSinceMs = 0;

  /** `soon` asks for `endTurn`. */
  constructor({ clock, timers }: Pick<Runtime, 'clock' | 'timers'>, soon: () => void) {
    this.#clock = clock;
    this.#soon = soon;
    this.#wait = new NextStep(timers, () => this.#endRound());
  }

  /** The leader has something to seal, and no unconfirmed batch. Call it before `endTurn`. */
  offer(sealer: Sealer): void {
    this.confirmed(sealer);
    if (!this.#offered.includes(sealer)) this.#offered.push(sealer);
  }

  confirmed(sealer: Sealer): void {
    if (this.#underWay.includes(sealer)) this.#endRound();
  }

  /** Returns whether it needs another turn. */
  endTurn(): boolean {
    if (this.#offered.length === 0) return false;
    if (this.#underWay.length > 0) {
      if (!this.#wait.isDue) this.#wait.after(ROUND_WAIT_MS);
      return false;
    }
    if (this.#isGrowing() && this.#turns++ < GATHERING_TURNS) return true;
    this.#underWay = this.#offered;
    this.#offered = [];
    this.#turns = 0;
    for (const sealer of this.#underWay) sealer.seal();
    return false;
  }

  stop(): void {
    this.#wait.stop();
  }

  #endRound(): void {
    this.#underWay = [];
    this.#wait.cancel();
    if (this.#offered.length > 0) this.#soon();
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
