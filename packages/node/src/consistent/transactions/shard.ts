/** What coordinators and participants need from the leader of their shard, and how they reach other shards. */
import { Buffer } from 'node:buffer';
import type { Consistency } from '@kvd/replication';
import type { LongWork } from '../../database/executor/long-work.ts';
import { SMALL_COST_MAX } from '../../resources/scheduler.ts';
import { Fifo } from '../../runtime/fifo.ts';
import type { TimerHandle } from '../../runtime/runtime.ts';
import type { GroupContext } from '../context.ts';
import type { Task } from '../leader/sessions.ts';
import type { TransactionRunner } from '../leader/transaction-runner.ts';
import type { Partition } from '../log/replica-storage.ts';
import type { RawChange } from '../pages/page-effects.ts';
import type { Pending, ShardRoute } from '../pending.ts';
import { costOfRequest, type Result } from '../protocol.ts';
import type { Step } from './steps.ts';

export const DONE: Result = { status: 'ok', replies: [] };

export function refusal(error: string): Result {
  return { status: 'aborted', replies: [Buffer.from(`-${error}\r\n`)] };
}

export interface LeaderParts {
  readonly context: GroupContext;
  readonly partition: Partition;
  readonly term: number;
  readonly runner: TransactionRunner;
  readonly large: LongWork;
  /** Answers once a majority has confirmed this leader and its open batch, and then calls `confirmed`. */
  readonly hold: (task: Task, results: readonly Result[], confirmed?: () => void) => void;
  /** Answers at once, although this leader may be deposed. */
  readonly answer: (task: Task, result: Result) => void;
  /** Adds to the open batch. */
  readonly store: (change: RawChange) => void;
  /** Waits for the task's turn as a large transaction. */
  readonly reserve: (task: Task, done: () => void) => void;
  /** Takes that turn if it needs no wait. */
  readonly tryReserve: (task: Task) => boolean;
}

export interface Shard extends LeaderParts {
  readonly steps: Steps;
}

/** A step that needs no log. A coordinator runs it in its own shard by a call, because both end with the same leader. */
export type OwnStep = Extract<Step, { readonly kind: 'lock' | 'abort' }>;
type RunOwn = (step: OwnStep, done: (result: Result) => void) => void;

/** Other shards answer within their own events. So all that follows an answer waits here for the leader's turn. */
export class Steps {
  readonly ready = new Fifo<() => void>();
  readonly #context: GroupContext;
  readonly #runOwn: RunOwn;
  readonly #pending = new Map<Pending, ShardRoute>();
  readonly #timers = new Set<TimerHandle>();

  constructor(context: GroupContext, runOwn: RunOwn) {
    this.#runOwn = runOwn;
    this.#context = context;
  }

  later(work: () => void): void {
    this.ready.push(work);
    this.#context.soon();
  }

  /** Like `later`, once the delay has passed. */
  after(delayMs: number, work: () => void): void {
    const timer = this.#context.runtime.timers.set(delayMs, () => {
      this.#timers.delete(timer);
      this.later(work);
    });
    this.#timers.add(timer);
  }

  isServing(shard: number): boolean {
    return this.#context.forwarderOf(shard).isServing;
  }

  /**
   * The step follows the shard's leaders. If it has none for the request timeout, the result is that error. Returns
   * undefined if the step needs no request.
   */
  send(shard: number, step: Step, done?: (result: Result) => void): Pending | undefined {
    const request = { kind: 'step', step } as const;
    const needsLog = step.kind !== 'lock' && step.kind !== 'abort';
    if (shard === this.#context.shard && !needsLog && costOfRequest(request) <= SMALL_COST_MAX)
      return void this.later(() => this.#runOwn(step, (result) => done && this.later(() => done(result))));
    const forwarder = this.#context.forwarderOf(shard);
    const { timeoutMs } = this.#context.config.consistency as Consistency;
    const pending = forwarder.request(request, timeoutMs, (outcome) => {
      if (!this.#pending.delete(pending) || done === undefined) return;
      this.later(() => done(typeof outcome === 'string' ? refusal(outcome) : (outcome[0] as Result)));
    });
    this.#pending.set(pending, forwarder);
    this.#context.keepAlive();
    return pending;
  }

  /** A copy that is under way may still arrive. */
  abandon(pending: Pending): void {
    const forwarder = this.#pending.get(pending);
    this.#pending.delete(pending);
    forwarder?.abandon(pending);
  }

  stop(): void {
    for (const pending of this.#pending.keys()) this.abandon(pending);
    for (const timer of this.#timers) this.#context.runtime.timers.clear(timer);
  }
}
