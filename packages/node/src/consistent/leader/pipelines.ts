/**
 * Runs the transactions of each request in order, in as many steps as they need. A request gets at least its first
 * result. If it ends early, its entry node sends the rest again.
 *
 * A request may pause between two transactions. Each batch with some of its effects stores all its results so far as the
 * receipt, so the next leader answers with exactly those that were committed.
 */
import { ColdRead, type DiskWait } from '@kvd/lsm/internal';
import type { Command } from '@kvd/redis';
import { type Job, Lane, type LongWork } from '../../database/executor/long-work.ts';
import { MemoryInUse, TAKES_LONG } from '../../resources/request-budget.ts';
import type { GroupContext } from '../context.ts';
import type { Request, Result, Transaction, TransactionsRequest } from '../protocol.ts';
import { StillExpiring } from '../store/expiry.ts';
import { ELSEWHERE, INDIVISIBLE, STILL_SORTING } from '../store/scope.ts';
import type { AcrossShards } from '../transactions/across-shards.ts';
import { Locked } from '../transactions/locks.ts';
import { refusal } from '../transactions/shard.ts';
import type { Batch } from './batch.ts';
import type { BlockedClients } from './blocked-clients.ts';
import { commandsOf } from './key-prefetch.ts';
import type { LeaderMemory } from './leader-memory.ts';
import { LongReply } from './long-replies.ts';
import { type AheadLog, forTask, runLongTransaction } from './long-transaction.ts';
import type { Task } from './sessions.ts';
import { isInterruption, type TransactionRunner } from './transaction-runner.ts';

/** A request with more output does not pause, because each batch would store that again. */
const PAUSED_BYTES_MAX = 64 * 1024;
/** One that cannot pause may overrun its step by this many turns, because sending its rest again is expensive. */
const OVERRUN_TURNS = 4;
/** Each takes some megabytes until its first piece is complete. */
const LONG_READS_MAX = 2;
const REPLY_GONE = refusal('ERR kvd: the rest of the reply is no longer available');

type PieceRequest = Extract<Request, { readonly kind: 'piece' }>;

interface Parts {
  readonly context: GroupContext;
  readonly runner: TransactionRunner;
  readonly across: AcrossShards | undefined;
  readonly blocked: BlockedClients;
  readonly memory: LeaderMemory;
  readonly large: LongWork;
  readonly log: AheadLog;
  readonly open: () => Batch;
  /** Whether the log or the eviction is behind. */
  readonly isBehind: () => boolean;
  readonly prefetch: (commands: Iterable<Command>, done: () => void) => void;
  /** Queues a pipeline whose wait for the disk has ended. */
  readonly loaded: (pipeline: Pipeline) => void;
  readonly count: (task: Task, result: Result) => Result;
  /** Puts the task at that place in the open batch, by default the last. */
  readonly hold: (task: Task, results: readonly Result[], place?: number) => void;
}

export interface Pipeline {
  readonly task: Task;
  readonly request: TransactionsRequest;
  readonly diskWait: DiskWait;
  results: Result[] | undefined;
  /** The position of a transaction that has to run in one step, however long it is. */
  indivisible: number;
}

export class Pipelines {
  readonly #parts: Parts;
  readonly #longTransactions: Lane;
  readonly #longReads: Lane;
  readonly #pieces: Lane;
  /** True while a read that has waited for its lane runs again. It then leaves its reply in `#begun`. */
  #isInLane = false;
  #begun: Job | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#longTransactions = new Lane(parts.large, 1);
    this.#longReads = new Lane(parts.large, LONG_READS_MAX);
    this.#pieces = new Lane(parts.large, LONG_READS_MAX);
  }

  /** Runs one step. `finished` is the result of a transaction that has run in steps of its own. */
  run(pipeline: Pipeline, finished?: Result): void {
    const { runner, across, open, count, hold } = this.#parts;
    const { task, request, diskWait } = pipeline;
    // Blocked clients that it serves come after it.
    const place = open().tasks.length;
    try {
      if (task.state === 'queued') across?.admit(task, request);
      for (let ran = 0, given = finished; ; given = undefined) {
        const at = pipeline.results?.length ?? 0;
        const transaction = request.transactions[at] as Transaction;
        const result = given ?? runner.run(task, transaction, request.protocol, diskWait, at !== pipeline.indivisible);
        if (result instanceof LongReply) return this.#readOn(pipeline, result, place);
        if (pipeline.results === undefined) pipeline.results = [count(task, result)];
        else pipeline.results.push(count(task, result));
        if (at + 1 === request.transactions.length || result.status === 'aborted') break;
        const next = this.#afterTransaction(task, ++ran);
        if (next === 'pause') return this.#runLater(pipeline);
        if (next === 'end') break;
      }
    } catch (error) {
      return this.#interrupted(pipeline, error, place);
    }
    hold(task, pipeline.results, place);
  }

  #afterTransaction(task: Task, ran: number): 'continue' | 'pause' | 'end' {
    const { context, runner, blocked, isBehind } = this.#parts;
    runner.waiters.serve(blocked.attempt);
    if (task.state === 'closed' || isBehind()) return 'end';
    const isOverdue = runner.elapsedMs > OVERRUN_TURNS * context.scheduler.workMs;
    if (!mayPause(task)) return isOverdue ? 'end' : 'continue';
    return ran >= runner.sizes.transactions || isOverdue ? 'pause' : 'continue';
  }

  #pause({ task, results }: Pipeline): void {
    task.state = 'running';
    if (results === undefined) return;
    task.results = results;
    const batch = this.#parts.open();
    (batch.paused ??= new Set()).add(task);
    this.#parts.context.runtime.probe?.('pipeline-paused');
  }

  #runLater(pipeline: Pipeline): void {
    this.#pause(pipeline);
    this.#parts.large.push(() => this.resume(pipeline));
  }

  resume(pipeline: Pipeline): void {
    const { state } = pipeline.task;
    if (state === 'queued' || state === 'running') this.run(pipeline);
  }

  /** A request without any result runs again, once it has what it was waiting for. Any other ends here. */
  #interrupted(pipeline: Pipeline, error: unknown, place?: number): void {
    const { context, large, hold } = this.#parts;
    const { task, results } = pipeline;
    if (!isInterruption(error)) throw error;
    if (task.state === 'closed') return;
    if (error === TAKES_LONG && mayPause(task)) {
      this.#pause(pipeline);
      return this.#longTransactions.start(this.#runLong(pipeline));
    }
    if (error === INDIVISIBLE) {
      pipeline.indivisible = results?.length ?? 0;
      return this.#runLater(pipeline);
    }
    if (error instanceof ColdRead && (results === undefined || mayPause(task))) return this.#waitForDisk(pipeline);
    if (results !== undefined) return hold(task, results, place);
    task.state = 'queued';
    this.#wait(pipeline, error, () => {
      large.push(
        () => this.resume(pipeline),
        error instanceof StillExpiring || error === STILL_SORTING ? undefined : 1,
      );
      context.soon();
    });
  }

  /** Other requests overtake it. That is safe, because a client's next request is sent only after the answer. */
  #waitForDisk(pipeline: Pipeline): void {
    const [{ prefetch, loaded }, { task, request, diskWait, results }] = [this.#parts, pipeline];
    if (results === undefined) task.state = 'queued';
    else this.#pause(pipeline);
    const rest = Iterator.from(request.transactions).drop(results?.length ?? 0);
    diskWait.prefetchFirst((done) => prefetch(commandsOf(rest), done));
    diskWait.whenLoaded(() => loaded(pipeline));
  }

  #wait(pipeline: Pipeline, error: unknown, again: () => void): void {
    const [{ runner, across, memory }, { task, request }] = [this.#parts, pipeline];
    if (error === ELSEWHERE) across?.coordinate(task, request);
    else if (error instanceof MemoryInUse) memory.reserveRun(task, again);
    else if (!(error instanceof Locked)) again();
    else if (error.holder === runner.held) error.holder.waiting.push(() => this.resume(pipeline));
    else across?.wait(task, error.holder, request, () => this.resume(pipeline));
  }

  *#runLong(pipeline: Pipeline): Job {
    const [{ context, runner, log, across }, { task, request, diskWait, results }] = [this.#parts, pipeline];
    if (across?.isWholeWanted) yield () => !across.isWholeWanted;
    if (task.state !== 'running') return;
    const [transaction, { protocol }] = [request.transactions[results?.length ?? 0] as Transaction, request];
    const [held, { cache, sizes }] = [runner.holdKeys(), runner];
    const steps = runLongTransaction({ context, runner, task, diskWait, transaction, protocol, held, log });
    yield* this.#complete(pipeline, steps, () => runner.release());
    // Those that have waited go before the next long transaction, which might need the same keys.
    for (const resume of held.waiting) {
      yield;
      resume();
    }
    if (cache.aheadBytes === 0) return;
    yield () => cache.isAheadApplied;
    while (!cache.unpinAhead(16 * sizes.items)) yield;
  }

  *#complete(pipeline: Pipeline, steps: Job<Result>, ended?: () => void): Job {
    let result: Result;
    try {
      result = yield* steps;
    } catch (error) {
      ended?.();
      return this.#interrupted(pipeline, error);
    }
    ended?.();
    this.run(pipeline, result);
  }

  /** A read that has to wait gives its snapshot up, and starts again. */
  #readOn(pipeline: Pipeline, reply: LongReply, place: number): void {
    const { task, results } = pipeline;
    if (!mayPause(task)) {
      reply.close();
      return this.#parts.hold(task, results as Result[], place);
    }
    this.#pause(pipeline);
    const job = this.#complete(pipeline, this.#nextPiece(task, reply));
    if (this.#isInLane) this.#begun = job;
    else if (this.#longReads.isFree) this.#longReads.start(job);
    else {
      reply.close();
      this.#longReads.start(this.#readAgain(pipeline));
    }
  }

  *#readAgain(pipeline: Pipeline): Job {
    this.#isInLane = true;
    this.resume(pipeline);
    const job = this.#begun;
    [this.#isInLane, this.#begun] = [false, undefined];
    if (job !== undefined) yield* job;
  }

  /** Makes or drops the next piece of a long reply. */
  runPiece(task: Task, request: PieceRequest): void {
    this.#pieces.start(this.#answerPiece(task, request));
  }

  *#answerPiece(task: Task, { name, isWanted }: PieceRequest): Job {
    const { runner, count, hold } = this.#parts;
    const reply = runner.longReplies.open.take(name);
    if (!isWanted) reply?.close();
    const result = reply !== undefined && isWanted ? yield* this.#nextPiece(task, reply) : REPLY_GONE;
    if (task.state === 'queued') hold(task, [count(task, result)]);
  }

  *#nextPiece(task: Task, reply: LongReply): Job<Result> {
    const [{ context, runner }, { store, diskWait }] = [this.#parts, reply];
    context.runtime.probe?.('long-read');
    try {
      // Until the first piece is sent, the read can start again.
      const run = { context, runner, task, diskWait, mayRunAgain: () => task.kind !== 'piece' };
      return yield* forTask(run, store, runner.longReplies.nextPiece(reply));
    } catch (error) {
      return runner.failed(error);
    }
  }
}

/** A task's messages are published together, so no other transaction may come between them. */
function mayPause({ messages, outputBytes }: Task): boolean {
  return messages.length === 0 && outputBytes <= PAUSED_BYTES_MAX;
}
