/** A leader's side of the memory gate. A task waits here with its arguments, which the account counts. */
import { Holding } from '../../resources/memory-account.ts';
import { MemoryGate } from '../../resources/memory-gate.ts';
import { bytesAfterDeath, MemoryInUse, tooLargeAfterDeath } from '../../resources/request-budget.ts';
import { type GroupContext, TICK_MS } from '../context.ts';
import type { Task } from './sessions.ts';

export class LeaderMemory {
  readonly gate: MemoryGate<Task>;
  readonly #context: GroupContext;
  readonly #failedPredecessor: () => string | undefined;
  readonly #cautiousBytes: number;
  readonly #pending: Holding;
  /** Large transactions that wait until the failed predecessor is back, in case a client resends what has ended it. */
  readonly #postponed = new Map<Task, () => void>();
  #isStopped = false;

  constructor(context: GroupContext, failedPredecessor: () => string | undefined) {
    const runBytes = context.shares().transactionBytes;
    this.gate = new MemoryGate({ account: context.memory, runBytes });
    this.#context = context;
    this.#failedPredecessor = failedPredecessor;
    this.#cautiousBytes = bytesAfterDeath(runBytes, context.config.maxValueBytes);
    this.#pending = new Holding(context.memory, 'changes');
  }

  /** The changes and replies that wait for their commit or for the engine. */
  setPending(bytes: number): void {
    if (!this.#isStopped) this.#pending.set(bytes);
  }

  /** Throws TooMuch if the task's transaction may not take this much now. */
  check(task: Task, bytes: number): void {
    const failed = bytes > this.#cautiousBytes ? this.#failedPredecessor() : undefined;
    if (failed !== undefined) {
      if (task.id < task.session.firstNewId || task.kind === 'wait')
        throw tooLargeAfterDeath(failed, this.#cautiousBytes);
      this.#postponed.set(task, () => {});
      throw new MemoryInUse();
    }
    // A blocked client is served within the write that wakes it.
    const hasTurn = task.memory !== undefined || task.kind === 'wait';
    if (!hasTurn && !this.#context.memory.admits('changes', bytes)) throw new MemoryInUse();
  }

  reserveArguments(task: Task, bytes: number, done: (task: Task) => void): void {
    this.gate.holding(task, 'forwarded').reserve(bytes, () => done(task));
  }

  reserveRun(task: Task, done: () => void): void {
    if (!this.#postponed.has(task)) return this.gate.awaitTurn(task, done);
    this.gate.holding(task, 'memory').release();
    this.#postponed.set(task, () => this.reserveRun(task, done));
  }

  tryReserveRun(task: Task): boolean {
    return !this.#postponed.has(task) && this.gate.tryTurn(task);
  }

  /** A large answer counts until its entry node has it. */
  keepOutput(task: Task): void {
    if (!this.#isStopped) this.gate.holding(task, 'memory').set(task.outputBytes);
  }

  release(task: Task): void {
    this.#postponed.delete(task);
    this.gate.release(task);
  }

  /** Returns true while a task waits for memory that is likely to come. */
  tick(): boolean {
    for (const [task, resume] of this.#postponed) {
      if (this.#failedPredecessor() !== undefined) break;
      this.#postponed.delete(task);
      resume();
    }
    // An absent node neither sends what it has offered, nor acknowledges an answer.
    for (const task of this.gate.requests)
      if (task.session.isAbsent && (task.kind === 'offer' || task.state === 'done')) this.release(task);
    return this.gate.tick(TICK_MS, this.#postponed.size > 0) === 'waiting';
  }

  stop(): void {
    this.#isStopped = true;
    for (const task of this.gate.requests) this.release(task);
    this.#pending.release();
  }
}
