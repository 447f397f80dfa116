/** The steps of a leader's large requests. The cheapest goes first, and the jobs that have begun take turns. */
import { FairQueue } from '../../resources/fair-queue.ts';
import { SMALL_COST_MAX } from '../../resources/scheduler.ts';
import { Fifo } from '../../runtime/fifo.ts';

/** A job yields after each step. If it yields a condition, its next step waits for that. */
export type Job<Value = void> = Generator<undefined | (() => boolean), Value>;

/** A request that costs more goes on in further steps. */
const FIRST_STEP_COST_MAX = 8 * SMALL_COST_MAX;

export class LargeWork {
  readonly #ready = new FairQueue<() => void>();
  readonly #blocked = new Map<() => void, () => boolean>();
  readonly #jobs = new Set<Job>();
  #isStopped = false;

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
      if (value === undefined || value()) this.push(step);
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
      for (const [step, isDue] of this.#blocked) if (isDue() && this.#blocked.delete(step)) this.push(step);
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
  readonly #work: LargeWork;
  readonly #waiting = new Fifo<Job>();
  #free: number;

  constructor(work: LargeWork, width: number) {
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
