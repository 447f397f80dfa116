/**
 * A leader's part in the node's memory account, which all databases share. The size of a transaction is known only once
 * it runs. So one that outgrows the free memory is undone, waits for its turn, and runs again with its whole limit.
 */
import { bytesAfterDeath, MemoryInUse, tooLargeAfterDeath } from '../../resources/request-budget.ts';
import { Holding } from '../../resources/memory-account.ts';
import { type GroupContext, TICK_MS } from '../context.ts';
import type { Task } from './sessions.ts';

/** If no request of the node gets memory for this long, its holder is stuck, and the timeouts of the others run. */
const PATIENCE_MS = 120_000;

export class LeaderMemory {
  readonly #context: GroupContext;
  readonly #failedPredecessor: () => string | undefined;
  readonly #transactionBytes: number;
  readonly #pending: Holding;
  /** The tasks that hold memory or wait for it. */
  readonly #tasks = new Set<Task>();
  /** Large transactions that wait until the failed predecessor is back, in case a client resends what has ended it. */
  readonly #postponed = new Map<Task, () => void>();
  #resumed = 0;
  #stuckMs = 0;
  #isStopped = false;

  constructor(context: GroupContext, failedPredecessor: () => string | undefined) {
    this.#context = context;
    this.#failedPredecessor = failedPredecessor;
    this.#transactionBytes = context.shares().transactionBytes;
    this.#pending = new Holding(context.memory, 'changes');
  }

  get isEmpty(): boolean {
    return this.#tasks.size === 0;
  }

  /** The changes and replies that wait for their commit or for the engine. */
  setPending(bytes: number): void {
    if (!this.#isStopped) this.#pending.set(bytes);
  }

  /** Throws TooMuch if the task's transaction may not take this much now. */
  check(task: Task, bytes: number): void {
    const cautiousBytes = bytesAfterDeath(this.#transactionBytes, this.#context.config.maxValueBytes);
    const failed = bytes > cautiousBytes ? this.#failedPredecessor() : undefined;
    if (failed !== undefined) {
      if (task.id < task.session.firstNewId || task.kind === 'wait') throw tooLargeAfterDeath(failed, cautiousBytes);
      this.#postponed.set(task, () => {});
      throw new MemoryInUse();
    }
    // A blocked client is served within the write that wakes it.
    const hasTurn = task.memory !== undefined || task.kind === 'wait';
    if (!hasTurn && !this.#context.memory.admits('changes', bytes)) throw new MemoryInUse();
  }

  reserveArguments(task: Task, bytes: number, done: (task: Task) => void): void {
    this.#tasks.add(task);
    task.forwarded = new Holding(this.#context.memory, 'forwarded');
    task.forwarded.reserve(bytes, () => done(task));
  }

  reserveRun(task: Task, done: () => void): void {
    const holding = this.#holdingOf(task);
    if (!this.#postponed.has(task)) return holding.reserve(this.#transactionBytes, done);
    holding.release();
    this.#postponed.set(task, () => this.reserveRun(task, done));
  }

  tryReserveRun(task: Task): boolean {
    const isFree = !this.#postponed.has(task) && this.#context.memory.admits('changes', this.#transactionBytes);
    if (isFree) this.#holdingOf(task).set(this.#transactionBytes);
    return isFree;
  }

  /** A large answer counts until its entry node has it. */
  keepOutput(task: Task): void {
    if (!this.#isStopped) this.#holdingOf(task).set(task.outputBytes);
  }

  release(task: Task): void {
    this.#postponed.delete(task);
    if (this.#tasks.size === 0 || !this.#tasks.delete(task)) return;
    task.forwarded?.release();
    task.memory?.release();
    task.forwarded = task.memory = undefined;
  }

  /** Returns true while a task waits for memory that is likely to come. */
  tick(): boolean {
    for (const [task, resume] of this.#postponed) {
      if (this.#failedPredecessor() !== undefined) break;
      this.#postponed.delete(task);
      resume();
    }
    let isWaiting = this.#postponed.size > 0;
    for (const task of this.#tasks) {
      // An absent node neither sends what it has offered, nor acknowledges an answer.
      if (task.session.isAbsent && (task.kind === 'offer' || task.state === 'done')) this.release(task);
      isWaiting ||= task.forwarded?.isWaiting === true || task.memory?.isWaiting === true;
    }
    const { resumed } = this.#context.memory;
    this.#stuckMs = isWaiting && resumed === this.#resumed ? this.#stuckMs + TICK_MS : 0;
    this.#resumed = resumed;
    return isWaiting && this.#stuckMs < PATIENCE_MS;
  }

  stop(): void {
    this.#isStopped = true;
    for (const task of this.#tasks) this.release(task);
    this.#pending.release();
  }

  #holdingOf(task: Task): Holding {
    this.#tasks.add(task);
    task.memory ??= new Holding(this.#context.memory, 'changes');
    return task.memory;
  }
}
