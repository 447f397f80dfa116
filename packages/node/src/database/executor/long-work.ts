/**
 * Requests that run in steps, at a leader or at a coordinator. The cheapest step goes first, and the jobs that have begun
 * take turns. The owner of the queue decides when a step runs, because only it knows when its store may change.
 */
import type { DiskWait } from '@kvd/lsm/internal';
import { FairQueue } from '../../resources/fair-queue.ts';
import { Holding, type MemoryAccount } from '../../resources/memory-account.ts';
import { SMALL_COST_MAX } from '../../resources/scheduler.ts';
import { Fifo } from '../../runtime/fifo.ts';

/** A job yields after each step. If it yields a condition, its next step waits for that. */
export type Job<Value = void> = Generator<undefined | Condition, Value>;

/** The queue tests a condition at each `poll`. A call of `wake` leads to another one. */
type Condition = (wake: () => void) => boolean;

/** At a backlog of 2 memtables, other writes wait for a flush. Long work pauses earlier, and leaves the rest to them. */
export const FLUSH = { backlogMax: 1.5, pollMs: 5 };

/** A request that costs more goes on in further steps. */
const FIRST_STEP_COST_MAX = 8 * SMALL_COST_MAX;

export class LongWork {
  readonly #ready = new FairQueue<() => void>();
  readonly #blocked = new Map<() => void, Condition>();
  readonly #wake: () => void;
  readonly #jobs = new Set<Job>();
  #isStopped = false;

  /** `wake` must lead to a call of `poll`. */
  constructor(wake: () => void) {
    this.#wake = wake;
  }

  get isReady(): boolean {
    return this.#ready.length > 0;
  }

  get hasJobs(): boolean {
    return this.#jobs.size > 0;
  }

  get isIdle(): boolean {
    return this.#ready.length + this.#jobs.size === 0;
  }

  push(step: () => void, cost: number = SMALL_COST_MAX): void {
    this.#ready.push(step, Math.min(cost, FIRST_STEP_COST_MAX));
  }

  /** Runs the first step now, so that the job's `finally` applies from here on. */
  start(job: Job): void {
    const step = (): void => {
      // A running generator cannot be closed, and its step may stop the leader.
      this.#jobs.delete(job);
      const { done, value } = job.next();
      if (done || this.#isStopped) return void job.return();
      this.#jobs.add(job);
      if (value === undefined || value(this.#wake)) this.push(step);
      else this.#blocked.set(step, value);
    };
    step();
  }

  runNext(): void {
    this.#ready.shift()?.();
  }

  /** Call it after each event. Returns true if a step is ready. */
  poll(): boolean {
    if (this.#blocked.size > 0)
      for (const [step, isDue] of this.#blocked) if (isDue(this.#wake) && this.#blocked.delete(step)) this.push(step);
    return this.#ready.length > 0;
  }

  /** Lets the jobs release what they hold. */
  stop(): void {
    this.#isStopped = true;
    while (this.#ready.length > 0) this.#ready.shift();
    for (const job of this.#jobs) job.return();
    this.#jobs.clear();
    this.#blocked.clear();
  }
}

/** Limits how many jobs of one kind run at a time. The others begin in order. */
export class Lane {
  readonly #work: LongWork;
  readonly #waiting = new Fifo<Job>();
  #free: number;

  constructor(work: LongWork, width: number) {
    this.#work = work;
    this.#free = width;
  }

  get isFree(): boolean {
    return this.#free > 0;
  }

  start(job: Job): void {
    if (this.#free === 0) return void this.#waiting.push(job);
    this.#free--;
    this.#work.start(this.#from(job));
  }

  *#from(first: Job): Job {
    for (let job: Job | undefined = first; job !== undefined; job = this.#waiting.shift()) {
      if (job !== first) yield;
      yield* job;
    }
    this.#free++;
  }
}

/** A condition that calls `begin` once, and holds when that has called back. */
export function calledBack(begin: (done: () => void) => void): Condition {
  let [hasBegun, isDone] = [false, false];
  return (wake) => {
    const done = (): void => {
      isDone = true;
      wake();
    };
    if (!hasBegun) begin(done);
    hasBegun = true;
    return isDone;
  };
}

export interface Accounting {
  readonly account: MemoryAccount;
  readonly diskWait: DiskWait;
  /** What the job keeps between two steps, unless the account has it already. */
  readonly keptBytes: () => number;
  /** Runs one step within `diskWait`. */
  readonly run: <Step>(step: () => Step) => Step;
}

/** Runs the steps of a transaction. Between them, its memory counts, and a slow disk reads ahead. */
export function* accounted<Value>(steps: Job<Value>, { account, diskWait, keptBytes, run }: Accounting): Job<Value> {
  const memory = new Holding(account, 'changes');
  try {
    for (;;) {
      memory.set(0);
      const next = run(() => steps.next());
      if (next.done) return next.value;
      memory.set(keptBytes());
      yield next.value ?? (diskWait.isReady() ? undefined : calledBack((done) => diskWait.whenLoaded(done)));
    }
  } finally {
    memory.release();
    steps.return(undefined as Value);
  }
}
