/**
 * Serves the requests of one term. It runs them at once, and holds their answers until a majority has confirmed them.
 *
 *   request ─► queue ─► run ─► open batch ─► with effects: a log entry ─► committed ─► messages, answers
 *                                          └► without: a heartbeat round ─► confirmed ─┘
 *
 * One batch collects requests while the previous batch is in flight (host/group-commit.ts). This object is dropped with
 * the leadership, and so is every effect that was not committed.
 *
 * Small requests run at the end of the turn in which they arrive. Large ones (long-work.ts), expiry and eviction run in
 * steps of the scheduler, and a long transaction logs its changes between other batches (long-transaction.ts).
 *
 * Any other large batch enters the log in parts, as fast as they are committed. Nothing runs, and nothing else enters
 * the log, until its last part is in the log.
 */
import { backlogOf, DiskWait } from '@kvd/lsm/internal';
import type { Command } from '@kvd/redis';
import type { HistorySettings } from '../../cluster/databases/history-settings.ts';
import { FLUSH, LongWork } from '../../database/executor/long-work.ts';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { SMALL_COST_MAX } from '../../resources/scheduler.ts';
import { Fifo } from '../../runtime/fifo.ts';
import { NextStep } from '../../runtime/next-step.ts';
import { type GroupContext, randomId } from '../context.ts';
import { LogReaders } from '../history/log-readers.ts';
import type { Sealer } from '../host/group-commit.ts';
import type { PieceKind } from '../log/log-store.ts';
import type { Partition } from '../log/replica-storage.ts';
import { HEADER_ADDRESS } from '../pages/addresses.ts';
import type { EffectsPart, RawChange } from '../pages/page-effects.ts';
import type { Header } from '../pages/records.ts';
import {
  type Answer,
  bytesOfAll,
  costOfRequest,
  type OpenRequests,
  type Request,
  type Requests,
  type Result,
  transferMs,
  type TransactionsRequest,
} from '../protocol.ts';
import { AcrossShards } from '../transactions/across-shards.ts';
import { Locked } from '../transactions/locks.ts';
import { type Batch, newBatch } from './batch.ts';
import { BlockedClients } from './blocked-clients.ts';
import { LeaderMemory } from './leader-memory.ts';
import type { AheadLog } from './long-transaction.ts';
import { commandsOf, prefetchKeys } from './key-prefetch.ts';
import { type Pipeline, Pipelines } from './pipelines.ts';
import { type Session, Sessions, Task } from './sessions.ts';
import { TransactionRunner } from './transaction-runner.ts';

/** A batch that reaches this size is sent to the log at once, without waiting for the previous batch to commit. */
const LARGE_BATCH_BYTES = 512 * 1024;
/**
 * The next part of a large batch enters the log only while fewer entries than this are uncommitted. The lower limit
 * `ahead` applies to the changes that a long transaction logs before it ends, because other requests wait behind them.
 */
const UNCOMMITTED_MAX = { batch: 32, ahead: 24 };
/** If expiry lags by more than this, it is not keeping up with the writes. */
const EXPIRY_LAG_MS = 5000;
/**
 * After a request has waited for the disk, this many load their keys before they run. That is cheaper than a run that is
 * given up, and needless while all keys are cached.
 */
const LOADS_FIRST = 256;

/** The Raft group, as the leader uses it. */
export interface Consensus extends Partition {
  readonly epoch: number;
  readonly term: number;
  /** Appends the bytes to the Raft log, and returns the index of the log's last entry. */
  propose(bytes: Buffer, kind: PieceKind): number;
  /** Whether Raft accepts proposals, and fewer than `uncommittedMax` entries are waiting to be committed and synced. */
  takesMore(uncommittedMax: number): boolean;
  /** Calls `event` as an event of this leader. Does nothing if Raft does not accept proposals from this leader now. */
  enter(event: () => void): void;
  /** The previous leader, if it has failed a short time ago and is not back. */
  failedPredecessor(): string | undefined;
  read(id: number): void;
  voters(): readonly string[];
  /** Called with every exception that has aborted a transaction. */
  onError(error: unknown): void;
}

type Queued = { readonly task: Task; readonly request: Request };

export class Leader {
  readonly runner: TransactionRunner;
  /** Whether this Raft group had already accepted a write when this leader's term began. */
  readonly hasServed: boolean;
  /** Handles transactions across shards. Set only if the database has several shards. */
  readonly across: AcrossShards | undefined;
  readonly #blocked: BlockedClients;
  readonly #readers: LogReaders;
  readonly #context: GroupContext;
  readonly #consensus: Consensus;
  readonly #sessions: Sessions;
  readonly #small = new Fifo<Queued>();
  readonly #large = new LongWork(() => this.#context.soon());
  readonly #pipelines: Pipelines;
  readonly #flushWait: NextStep;
  /**
   * The timer with which a new leader waits until its clock has reached the change log's timestamps (change-log.ts). No
   * request runs while the timer is set.
   */
  #clockWait: NextStep | undefined;
  readonly #sealed = new Fifo<Batch>();
  readonly #pendingBytesMax: number;
  readonly #memory: LeaderMemory;
  /** The batch that is entering the Raft log in parts, and the parts that have yet to be proposed. */
  #proposal: { readonly batch: Batch; readonly parts: Iterator<EffectsPart> } | undefined;
  #open = newBatch();
  #lastSealed: Batch | undefined;
  #heldBytes = 0;
  /** The number of requests whose pub/sub messages are being published. */
  #publishing = 0;
  #lastReadId = 0;
  /** This leader's changes up to this version are committed. */
  #committedVersion = 0;
  #isLoggingAhead = false;
  #isLargePlanned = false;
  /** How many of the next requests load their keys before they run. */
  #loadsFirst = 0;
  /**
   * True if a step of a large request could not run because the log was full. That step runs first next time, because
   * small requests could otherwise starve it.
   */
  #isLargeOwed = false;
  #isSweepPlanned = false;
  #isTickDue = false;
  #isSweepDue = false;
  /** Whether large work has run since the last tick. */
  #hasAdvanced = false;
  /** The oldest unconfirmed batch at the last tick. */
  #sealedAtTick: Batch | undefined;

  /**
   * Creates the leader of a term. The engine must have applied the entries of all earlier terms. Errors from the engine
   * are thrown to the caller.
   */
  constructor(context: GroupContext, consensus: Consensus) {
    const { epoch, onError } = consensus;
    this.#context = context;
    this.#consensus = consensus;
    this.#flushWait = new NextStep(context.runtime.timers, context.soon);
    this.#pendingBytesMax = context.shares().pendingBytes;
    context.watches.forget(context.shard);
    context.versions?.changeAll();
    this.#memory = new LeaderMemory(context, consensus.failedPredecessor);
    const onLarge = (task: Task, bytes: number): void => this.#memory.check(task, bytes);
    this.#sessions = new Sessions(consensus, (task) => {
      this.runner.waiters.remove(task);
      this.#memory.release(task);
    });
    const { stamp } = this.#sessions;
    this.hasServed = stamp.epoch === epoch;
    this.runner = new TransactionRunner(context, consensus, stamp.nowMs, { onError, onLarge });
    const { runner } = this;
    this.#waitForClock(runner.history.waitForClockMs(context.nowMs()));
    const hold = (task: Task, results: readonly Result[], confirmed?: () => void): void => {
      for (const result of results) this.#counted(task, result);
      this.#hold(task, results);
      if (confirmed !== undefined) this.#open.confirmed.push(confirmed);
    };
    const answer = (task: Task, result: Result): void => {
      task.results = [result];
      task.outputBytes = task.replyBytes = bytesOfAll(result.replies);
      this.#finish(task);
    };
    this.#readers = new LogReaders({ runner, hold, answer, large: this.#large, partition: consensus });
    if (context.shards > 1)
      this.across = new AcrossShards({
        ...{ context, runner, hold, answer, large: this.#large, partition: consensus, term: consensus.term },
        store: (change) => this.#open.raw.push(change),
        reserve: (task, done) => this.#memory.reserveRun(task, done),
        tryReserve: (task) => this.#memory.tryReserveRun(task),
      });
    const { across } = this;
    this.#blocked = new BlockedClients({ runner, across, hold, isFull: () => this.#isFull });
    this.#pipelines = new Pipelines({
      ...{ context, runner, across, blocked: this.#blocked, memory: this.#memory, large: this.#large },
      log: this.#aheadLog(),
      open: () => this.#open,
      isBehind: () => this.#isFull || context.caches[context.database]?.isBehind() === true,
      prefetch: this.prefetch.bind(this),
      loaded: this.#resume.bind(this),
      count: this.#counted.bind(this),
      hold: this.#hold.bind(this),
    });
  }

  #waitForClock(waitMs: number): void {
    if (waitMs === 0) return;
    this.#clockWait = new NextStep(this.#context.runtime.timers, () => {
      this.#clockWait = undefined;
      this.#context.soon();
    });
    this.#clockWait.after(waitMs);
  }

  get isProposing(): boolean {
    return this.#proposal !== undefined || this.#isLoggingAhead;
  }

  /** Whether the leader needs no tick until a message arrives or a key expires. */
  get isIdle(): boolean {
    if (!this.#large.isIdle || this.#isTickDue || this.#readers.waiting.length > 0 || this.runner.history.isDirty)
      return false;
    const waiting = this.#small.length + this.#sealed.length + this.#open.tasks.length + this.#publishing;
    return (
      waiting + this.#pendingBytes === 0 &&
      !this.#isSweepDue &&
      this.#memory.gate.requests.size === 0 &&
      this.across?.isIdle !== false
    );
  }

  stop(): void {
    this.#large.stop();
    this.#flushWait.stop();
    this.#clockWait?.stop();
    this.runner.longReplies.open.stop();
    this.runner.eviction.stop();
    this.#memory.stop();
    this.across?.stop();
    this.#context.commands.onUndone();
  }

  get counts(): { readonly keys: number; readonly expiring: number } {
    const header = this.runner.cache.get(HEADER_ADDRESS) as Header | undefined;
    return { keys: header?.keyCount ?? 0, expiring: header?.expiringCount ?? 0 };
  }

  receive(from: string, message: Requests | OpenRequests): void {
    if (message.term !== this.#consensus.term) return;
    const session = this.#sessions.of(from, message.session);
    if (message.type === 'requests') this.#context.scheduler.clients.noteRequest(this.#nowMs);
    if (message.type === 'requests') for (const { id, request } of message.requests) this.#accept(session, id, request);
    else {
      // The message lists the entry node's open requests. If that node has been out of contact, only this list shows
      // which of its blocked clients still wait.
      this.#sessions.acknowledge(session, message);
      if (session.isAbsent) this.runner.waiters.wakeAll();
      session.silentMs = 0;
      // Resend the answers of finished blocking requests. An entry node does not resend a blocked request, so it would
      // not notice a lost answer.
      for (const task of session.tasks.values()) if (task.kind === 'wait' && task.state === 'done') this.#answer(task);
    }
    this.#context.soon();
  }

  /**
   * Calls `done` once all changes so far to the keys in these hash buckets are committed. `done` may be called
   * synchronously.
   */
  whenCommitted(buckets: readonly number[], done: () => void): void {
    const isOpenChanged = this.runner.cache.openBytes > 0 || this.#open.commitsAhead;
    const batch = isOpenChanged ? this.#open : this.#lastSealed;
    if (batch === undefined) this.#committedVersion = this.#versionInBatches;
    if (batch === undefined || this.#context.versions?.isCurrent(this.#committedVersion, buckets)) done();
    else batch.confirmed.push(done);
  }

  /**
   * The latest key version whose changes are all committed or in a batch. Changes that a long transaction logs early
   * belong to no batch until the transaction ends.
   */
  get #versionInBatches(): number {
    return this.#isLoggingAhead ? this.#committedVersion : (this.#context.versions?.version ?? 0);
  }

  disconnected(node: string): void {
    this.#sessions.disconnected(node);
  }

  /** Does the leader's periodic work. `hasWritten` is true if the log or the data has grown since the last tick. */
  tick(hasWritten: boolean): void {
    this.#sessions.tick((node) => this.#context.ring().member(node) !== undefined);
    this.#isTickDue = true;
    this.#context.soon();
    this.across?.tick();
    if (this.#readers.waiting.length > 0) this.#readers.tick();
    const isStuck = this.#sealedAtTick !== undefined && this.#sealedAtTick === this.#sealed.first;
    this.#sealedAtTick = this.#sealed.first;
    const isWaiting =
      this.#memory.tick() || this.#publishing > 0 || ((this.#hasAdvanced || this.across?.isBusy) && !isStuck);
    this.#hasAdvanced = false;
    if (!isWaiting && !(hasWritten && (this.#isFull || this.isProposing || !this.#large.isIdle))) return;
    // Send an empty list of answers to each entry node with open requests. It lets those requests wait beyond their
    // timeout, as long as the work that delays them goes on.
    for (const session of this.#sessions.byId.values()) if (session.tasks.size > 0) this.#send(session, 0, []);
  }

  /**
   * Runs the small requests, and offers the open batch for the next group commit. Call it only while Raft accepts
   * proposals.
   */
  work(): void {
    if (this.#proposal !== undefined && this.#consensus.takesMore(UNCOMMITTED_MAX.batch)) this.#proposePart();
    if (this.#isLargeOwed) this.#runLarge();
    if (this.#proposal !== undefined) return;
    const { runner } = this;
    const tasksBefore = this.#beginStep();
    const settings = this.#context.histories[this.#context.database] as HistorySettings;
    // Defer new change log settings while a long transaction runs, because the transaction began with the old settings.
    if (settings.version > runner.history.state.settings.version && runner.held === undefined)
      this.#takeSettings(settings);
    const cache = this.#context.caches[this.#context.database];
    if (this.#isTickDue || (cache !== undefined && (cache.isBehind() || !cache.local.isCounted))) this.#checkSweep();
    if (this.#small.length > 0 || this.across?.hasWork)
      this.#context.scheduler.times.run('small-requests', this.#runSmall);
    this.#noteExpiries(tasksBefore);
    if (this.#readers.waiting.length > 0) this.#readers.poll();
    if (this.#proposal !== undefined) return;
    if (runner.cache.openBytes + runner.history.openBytes + this.#open.replyBytes >= LARGE_BATCH_BYTES) this.#seal();
    else if (this.#sealed.length === 0) this.#offerBatch();
    if ((this.#small.length > 0 || this.across?.hasWork) && !this.#isFull) this.#context.soon();
  }

  #takeSettings(settings: HistorySettings): void {
    const { history } = this.runner;
    if (history.state.settings.role === 'primary' && settings.role !== 'primary') this.#blocked.unblockAll();
    history.takeSettings(settings);
  }

  readonly #sealer: Sealer = {
    open: () => this.#open,
    isBusy: () => !this.#large.isIdle && this.#small.length === 0,
    // Do not seal if a large batch has been sealed since the open batch was offered for a group commit. The open batch
    // is offered again when the large batch is confirmed.
    seal: () => this.#consensus.enter(() => this.#sealed.length === 0 && this.#seal()),
  };

  /**
   * Offers the open batch for a group commit. A batch with only expiries or evictions is sealed on its own, so that the
   * requests of other shards do not wait for it.
   */
  #offerBatch(): void {
    if (this.#open.tasks.length > 0 || this.#open.paused !== undefined) this.#context.groupCommit.offer(this.#sealer);
    else if (this.#hasOpenChanges) this.#seal();
  }

  get #hasOpenChanges(): boolean {
    return (
      this.runner.cache.openBytes + this.#open.raw.length > 0 || this.#open.commitsAhead || this.runner.history.isDirty
    );
  }

  /**
   * Begins a step: reads the clock, and serves the blocked clients that were woken. Returns the number of tasks that
   * the open batch had before the step.
   */
  #beginStep(): number {
    const [tasksBefore, { runner }] = [this.#open.tasks.length, this];
    runner.readClock(this.#nowMs);
    runner.waiters.serve(this.#blocked.attempt);
    return tasksBefore;
  }

  /**
   * Runs the small requests. They get a time budget of their own, because receiving them may have used up the turn's
   * budget. Otherwise the batches would shrink under load.
   */
  readonly #runSmall = (): void => {
    const { runner, across } = this;
    while (this.#mayRun()) {
      // Work that holds locks, or has waited for locks, goes first.
      if (across?.hasWork) across.work();
      else this.#run(this.#small.shift() as Queued);
      runner.waiters.serve(this.#blocked.attempt);
      this.#memory.setPending(this.#pendingBytes);
      if ((this.#small.length === 0 && !across?.hasWork) || this.#context.step.isSpent) return;
    }
  };

  #runLarge(): void {
    const { runner } = this;
    this.#isLargeOwed = this.#proposal !== undefined || this.#isFull;
    if (this.#isLargeOwed) return;
    this.#context.scheduler.clients.noteRequest(this.#nowMs);
    do {
      const [batch, tasksBefore] = [this.#open, this.#beginStep()];
      if (this.#mayRun()) this.#large.runNext();
      runner.waiters.serve(this.#blocked.attempt);
      this.#noteExpiries(batch === this.#open ? tasksBefore : 0);
      this.#memory.setPending(this.#pendingBytes);
      if (this.#proposal !== undefined || this.#isFull) break;
      if (runner.cache.openBytes + runner.history.openBytes + this.#open.replyBytes >= LARGE_BATCH_BYTES) break;
    } while (this.#large.isReady && !this.#context.scheduler.isSpent);
    this.#hasAdvanced = true;
    this.#context.soon();
  }

  /** Whether the next request may run. If eviction is behind the writes, one step of eviction runs first. */
  #mayRun(): boolean {
    if (this.#proposal !== undefined || this.#isFull) return false;
    const cache = this.#context.caches[this.#context.database];
    if (cache === undefined || !cache.isBehind()) return true;
    this.#context.scheduler.times.run('maintenance', () => this.#sweep());
    return !(this.#isSweepDue && cache.isBehind());
  }

  /**
   * Schedules the next step of large work, or waits while the engine's flushes are behind. One step per tick runs in
   * any case, because a flush may keep failing for a long time.
   */
  #planLarge(): void {
    if (this.#flushWait.isDue) return;
    if (this.#hasAdvanced && backlogOf(this.#consensus.engine).flush > FLUSH.backlogMax)
      return this.#flushWait.after(FLUSH.pollMs);
    this.#isLargePlanned = true;
    const step = (): void => {
      this.#isLargePlanned = false;
      this.#consensus.enter(() => this.#runLarge());
    };
    if (this.#large.hasJobs) this.#context.scheduler.laterBriefly(step);
    else this.#context.scheduler.later(step);
  }

  #checkSweep(): void {
    this.#isTickDue = false;
    this.#isSweepDue ||= this.runner.needsSweep();
  }

  #planSweep(): void {
    this.#isSweepPlanned = true;
    this.#context.scheduler.maintenance.run(() => {
      this.#isSweepPlanned = false;
      this.#consensus.enter(() => {
        if (this.#proposal !== undefined || this.#isFull) return;
        const tasksBefore = this.#beginStep();
        this.#sweep();
        this.#noteExpiries(tasksBefore);
        if (this.runner.cache.openBytes + this.#open.tasks.length > 0) this.#context.soon();
      });
    });
  }

  #sweep(): void {
    const { runner } = this;
    this.#isSweepDue = runner.sweep();
    runner.waiters.serve(this.#blocked.attempt);
    if (this.#isSweepDue && this.#isSweepBehind) this.#context.scheduler.maintenance.noteBacklog('blocking');
  }

  get #isSweepBehind(): boolean {
    const [{ nowMs, options }, { caches, database }] = [this.runner, this.#context];
    return nowMs - options.sweptUntilMs > EXPIRY_LAG_MS || caches[database]?.isBehind() === true;
  }

  #aheadLog(): AheadLog {
    const consensus = this.#consensus;
    return {
      begin: () => {
        this.#noteExpiries(this.#open.tasks.length);
        this.#seal();
        this.#isLoggingAhead = true;
      },
      hasSpace: () => consensus.takesMore(UNCOMMITTED_MAX.ahead),
      add: (bytes) => void consensus.propose(bytes, 'ahead'),
      end: () => void (this.#open.commitsAhead = true),
    };
  }

  /** Finishes the requests of each batch that a majority has confirmed, and sends all pending answers. */
  release({ commitIndex, readId }: { readonly commitIndex: number; readonly readId: number }): void {
    for (let batch = this.#sealed.first; batch !== undefined; batch = this.#sealed.first) {
      if (batch.index > commitIndex || batch.readId > readId) break;
      this.#sealed.shift();
      this.#context.groupCommit.confirmed(this.#sealer);
      if (batch === this.#lastSealed) this.#lastSealed = undefined;
      this.#committedVersion = Math.max(this.#committedVersion, batch.version);
      this.#heldBytes -= batch.replyBytes;
      for (let i = 0; i < batch.tasks.length; i++) {
        this.#publishExpiries(batch, i);
        this.#finish(batch.tasks[i] as Task);
      }
      this.#publishExpiries(batch, batch.tasks.length);
      while (batch.confirmed.length > 0) batch.confirmed.shift()?.();
      if (batch.expiredKeys > 0) this.#context.events().countExpired(this.#consensus.voters(), batch.expiredKeys);
      this.#context.soon();
    }
    for (const session of this.#sessions.byId.values())
      while (session.unsent.length > 0) this.#send(session, commitIndex, session.takeAnswers());
    this.#memory.setPending(this.#pendingBytes);
    if (this.#large.poll() || this.#isSweepDue || this.#proposal !== undefined) this.#planSteps();
  }

  #planSteps(): void {
    const isProposing = this.#proposal !== undefined;
    if (!this.#consensus.takesMore(isProposing ? UNCOMMITTED_MAX.batch : Infinity)) return;
    if (isProposing) return this.#context.soon();
    if (this.#isFull) return void (this.#isLargeOwed = this.#large.isReady);
    if (this.#large.isReady && !this.#isLargePlanned) this.#planLarge();
    // Remove expired keys only while no batch is in flight, unless expiry is behind. A request has to wait for all
    // removals that precede it in the log.
    const maySweep = this.#sealed.length === 0 || this.#isSweepBehind;
    if (this.#isSweepDue && !this.#isSweepPlanned && maySweep) this.#planSweep();
  }

  #send({ node, id }: Session, index: number, answers: readonly Answer[]): void {
    this.#context.send(node, { type: 'answers', session: id, term: this.#consensus.term, index, answers });
  }

  /** Called when the engine has applied the oldest batch with effects. */
  applied(): void {
    if (this.#isFull) this.#context.soon();
    const { cache, history } = this.runner;
    cache.applied();
    if (history.unapplied.length === 0) return;
    history.applied(cache.appliedBatches);
    if (this.#readers.waiting.length > 0) this.#context.soon();
  }

  get #pendingBytes(): number {
    return this.runner.cache.pinnedBytes + this.runner.cache.aheadBytes + this.#heldBytes;
  }

  get #isFull(): boolean {
    return this.#clockWait !== undefined || this.runner.cache.pinnedBytes + this.#heldBytes > this.#pendingBytesMax;
  }

  get #nowMs(): number {
    return this.#context.runtime.clock.monotonicMs();
  }

  #accept(session: Session, id: number, request: Request): void {
    let task = session.tasks.get(id);
    if (task === undefined) {
      if (session.isClosed(id)) return;
      task = new Task(session, id, request.kind);
      session.tasks.set(id, task);
      if (request.kind !== 'offer') this.#enqueue(task, request);
      else this.#memory.reserveArguments(task, request.bytes, this.#invite);
    } else if (task.state === 'done') {
      if (this.#nowMs > task.answeredAtMs + transferMs(task.outputBytes)) this.#finish(task);
    } else if (request.kind === 'cancel' && task.state !== 'held' && task.state !== 'running') this.#hold(task, []);
    else if (task.state === 'waiting') this.#answer(task);
    else if (task.kind === 'offer' && task.state === 'queued') this.#acceptOffered(task, request);
  }

  #acceptOffered(task: Task, request: Request): void {
    if (request.kind !== 'offer') {
      task.kind = request.kind;
      this.#enqueue(task, request);
    } else if (task.forwarded === undefined) this.#memory.reserveArguments(task, request.bytes, this.#invite);
    else if (!task.forwarded.isWaiting) this.#invite(task);
  }

  readonly #invite = ({ session, id }: Task): void => {
    session.unsent.push({ id, results: undefined });
    this.#context.soon();
  };

  /** Queues a request to run. The next piece of a long reply joins the queue only once its pages are loaded. */
  #enqueue(task: Task, request: Request): void {
    const reply = request.kind === 'piece' && request.isWanted && this.runner.longReplies.open.peek(request.name);
    if (reply) reply.diskWait.whenLoaded(this.#resume.bind(this, { task, request }));
    else if (this.#loadsFirst > 0 && (request.kind === 'read' || request.kind === 'write'))
      this.#loadFirst(task, request);
    else this.#push({ task, request });
  }

  #loadFirst(task: Task, request: TransactionsRequest): void {
    let hasWaited = false;
    this.#loadsFirst--;
    this.prefetch(commandsOf(request.transactions), () => {
      if (hasWaited) this.#resume({ task, request });
      else this.#push({ task, request });
    });
    hasWaited = true;
  }

  #push(queued: Queued): void {
    const cost = costOfRequest(queued.request);
    if (cost <= SMALL_COST_MAX) this.#small.push(queued);
    else this.#large.push(this.#run.bind(this, queued), cost);
  }

  /** Queues a request that has waited for the disk. */
  #resume(queued: Queued): void {
    this.#loadsFirst = LOADS_FIRST;
    this.#push(queued);
    this.#context.soon();
  }

  /** Loads the records of the keys that the commands name. */
  prefetch(commands: Iterable<Command>, done: () => void): void {
    const { commandTable } = this.#context;
    prefetchKeys({ partition: this.#consensus, cache: this.runner.cache, commandTable }, commands, done);
  }

  #run(queued: Queued | Pipeline): void {
    const { task, request } = queued;
    if ('diskWait' in queued) return this.#pipelines.resume(queued);
    if (task.state !== 'queued') return;
    if (request.kind === 'cancel' || request.kind === 'offer') this.#hold(task, []);
    else if (request.kind === 'watch') this.#watch(task, request.keys);
    else if (request.kind === 'log') this.#readers.run(task, request);
    else if (request.kind === 'step') this.across?.run(task, request.step);
    else if (request.kind === 'piece') this.#pipelines.runPiece(task, request);
    else if (request.kind !== 'wait') {
      const diskWait = new DiskWait(this.#consensus.engine);
      this.#pipelines.run({ task, request, diskWait, results: undefined, indivisible: -1 });
    } else if (this.#blocked.add(task, request)) this.#answer(task);
  }

  #watch(task: Task, keys: readonly Buffer[], versions: Buffer[] = []): void {
    try {
      this.#hold(task, [this.runner.watch(keys, versions)]);
    } catch (error) {
      if (!(error instanceof Locked)) throw error;
      if (error.holder === this.runner.held)
        return void error.holder.waiting.push(() => task.state === 'queued' && this.#watch(task, keys, versions));
      const isStarving = task.countLockWait();
      if (isStarving) versions.push(this.runner.addWatch(keys[versions.length] as Buffer));
      this.across?.wait(task, error.holder, undefined, () => this.#watch(task, keys, versions));
    }
  }

  #counted(task: Task, result: Result): Result {
    const bytes = bytesOfAll(result.replies) + task.messageBytes;
    task.replyBytes += bytes - task.messageBytes;
    task.messageBytes = 0;
    task.outputBytes += bytes;
    this.#open.transactions++;
    this.#open.replyBytes += bytes;
    this.#heldBytes += bytes;
    return result;
  }

  #hold(task: Task, results: readonly Result[], place = Infinity): void {
    const { tasks, paused } = this.#open;
    this.runner.waiters.remove(task);
    this.#memory.release(task);
    if (task.state !== 'closed') task.state = 'held';
    task.results = results;
    paused?.delete(task);
    if (place < tasks.length) tasks.splice(place, 0, task);
    else tasks.push(task);
  }

  /**
   * Moves the count and the notifications of the keys that expired in a step into the open batch. The time is fixed
   * during a step, so the notifications are ordered after the batch's first `tasksBefore` requests, and before the
   * step's own requests.
   */
  #noteExpiries(tasksBefore: number): void {
    const { runner } = this;
    const { expiryMessages } = this.#open;
    this.#open.expiredKeys += runner.expiredKeys;
    runner.expiredKeys = 0;
    if (runner.expiryMessages.length === 0) return;
    expiryMessages.set(tasksBefore, (expiryMessages.get(tasksBefore) ?? []).concat(runner.expiryMessages.splice(0)));
  }

  #publishExpiries({ expiryMessages }: Batch, tasksBefore: number): void {
    const messages = expiryMessages.get(tasksBefore);
    if (messages !== undefined)
      this.#context.commands.publish(messages, String(randomId(this.#context.runtime)), () => {});
  }

  #seal(): void {
    const { cache, nowMs } = this.runner;
    const batch = this.#open;
    batch.version = this.#versionInBatches;
    const tasks = batch.paused === undefined ? batch.tasks : [...batch.tasks, ...batch.paused];
    if (this.#hasOpenChanges || tasks.some(({ hasEffects }) => hasEffects)) {
      const stamp = { nowMs, epoch: this.#consensus.epoch };
      const receipts = this.#sessions.changesFor(tasks, stamp);
      const raw = batch.raw.length === 0 ? receipts : [...receipts, ...batch.raw];
      const effects = this.runner.history.isDirty ? this.#sealWithHistory(batch, raw) : cache.seal(raw);
      batch.index = Infinity;
      this.#proposal = { batch, parts: (effects as Iterable<EffectsPart>)[Symbol.iterator]() };
      this.#proposePart();
    } else if (tasks.length > 0) {
      batch.readId = ++this.#lastReadId;
      this.#consensus.read(batch.readId);
    } else return;
    this.#sealed.push(batch);
    this.#lastSealed = batch;
    this.#open = newBatch();
  }

  /**
   * Seals the batch together with its change log entries. Like replies, the entries count towards the memory limit for
   * pending batches.
   */
  #sealWithHistory(batch: Batch, others: readonly RawChange[]): Iterable<EffectsPart> | undefined {
    const { cache, history, nowMs } = this.runner;
    batch.replyBytes += history.openBytes;
    this.#heldBytes += history.openBytes;
    const { raw, removed } = history.seal(cache.sealedBatches + 1, nowMs);
    return cache.seal(others.concat(raw), removed);
  }

  #proposePart(): void {
    const proposal = this.#proposal;
    if (proposal === undefined) return;
    const part = proposal.parts.next().value as EffectsPart;
    const last = proposal.batch.commitsAhead ? 'last-with-ahead' : 'last';
    const index = this.#consensus.propose(part.bytes, part.isLast ? last : 'more');
    if (proposal.batch.commitsAhead) this.#isLoggingAhead = false;
    if (part.isLast) [proposal.batch.index, this.#proposal] = [index, undefined];
  }

  /**
   * Publishes the request's pub/sub messages, and then answers the request. The answer waits because the client's next
   * message may be published from another node, and must not overtake the request's messages.
   */
  #finish(task: Task): void {
    const { messages } = task;
    const isLarge = task.outputBytes >= SMALL_REQUEST_BYTES;
    if (isLarge && task.state !== 'closed') this.#memory.keepOutput(task);
    if (messages.length > 0) {
      task.messages = [];
      this.#publishing++;
      return this.#context.commands.publish(messages, task.name, () => {
        this.#publishing--;
        this.#finish(task);
        this.#context.soon();
      });
    }
    if (task.state === 'closed') return;
    task.state = 'done';
    this.#answer(task);
    if (isLarge) task.answeredAtMs = this.#nowMs;
    // Do not keep the answer of a read without effects. If the answer is lost, the read can run again.
    else if ((task.kind === 'read' || task.kind === 'log') && !task.hasEffects) this.#sessions.close(task);
  }

  #answer({ session, id, state, results, replyBytes }: Task): void {
    session.unsent.push({ id, results: state === 'waiting' ? undefined : results, replyBytes });
  }
}
