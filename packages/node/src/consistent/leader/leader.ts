/**
 * Serves the requests of one term. It runs them at once, and holds their answers until a majority has confirmed them.
 *
 *   request ─► queue ─► run ─► open batch ─► with effects: a log entry ─► committed ─► messages, answers
 *                                          └► without: a heartbeat round ─► confirmed ─┘
 *
 * One batch gathers while the one before is under way. This object is dropped with the leadership, and so is every
 * effect that was not committed.
 *
 * A large batch enters the log in parts, as fast as they are committed. Nothing runs, and nothing else enters the log,
 * until its last part has.
 */
import { ColdRead, DiskWait } from '@kvd/lsm/internal';
import { fields } from '@kvd/replication/internal';
import { MemoryInUse } from '../../resources/request-budget.ts';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { Fifo } from '../../runtime/fifo.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { type GroupContext, randomId } from '../context.ts';
import type { Partition } from '../log/replica-storage.ts';
import { HEADER_ADDRESS, keyAddress } from '../pages/addresses.ts';
import { bufferOf } from '../pages/binary.ts';
import type { EffectsPart } from '../pages/effects.ts';
import type { Header } from '../pages/records.ts';
import type { Answer, OpenRequests, Request, Requests, Result, Transaction, TransactionsRequest } from '../protocol.ts';
import { bytesOfAll, transferMs } from '../protocol.ts';
import { StillExpiring } from '../store/expiry.ts';
import { ELSEWHERE } from '../store/scope.ts';
import { AcrossShards } from '../transactions/across-shards.ts';
import { Locked } from '../transactions/locks.ts';
import { type Batch, newBatch } from './batch.ts';
import { BlockedClients } from './blocked-clients.ts';
import { Executor } from './executor.ts';
import { LeaderMemory } from './leader-memory.ts';
import { type Session, Sessions, Task } from './sessions.ts';

/** On disk: when and in which group the last batch was made. */
const STAMP_ADDRESS = 't';
const STAMP = fields.structure({ nowMs: fields.number, epoch: fields.number });
/** Requests run for this long before the event loop turns. */
const SLICE_MS = 10;
/** A pipeline may take this much longer. Its rest has to be sent again. */
const PIPELINE_MS = 100;
/** A batch costs as much as dozens of requests, so one that still grows waits for up to this many turns. */
const GATHERING_TURNS = 6;
/** A batch of this size does not wait for the one before. */
const LARGE_BATCH_BYTES = 512 * 1024;
const PREFETCHED_KEYS_MAX = 1024;

/** The Raft group, as the leader uses it. */
export interface Consensus extends Partition {
  readonly epoch: number;
  readonly term: number;
  /** Returns the index of the last entry. */
  propose(part: EffectsPart): number;
  /** False while the log is far ahead of the commits and the disk. */
  takesMore(): boolean;
  /** The previous leader, if it has failed a short time ago and is not back. */
  failedPredecessor(): string | undefined;
  read(id: number): void;
  voters(): readonly string[];
  /** Gets every exception that has aborted a transaction. */
  onError(error: unknown): void;
}

/** A request that has waited for the disk keeps its DiskWait. */
type Queued = { readonly task: Task; readonly request: Request; readonly diskWait?: DiskWait };

export class Leader {
  readonly executor: Executor;
  /** Whether this group has taken a write before. */
  readonly hasServed: boolean;
  /** Set if the database has several shards. */
  readonly across: AcrossShards | undefined;
  readonly #blocked: BlockedClients;
  readonly #context: GroupContext;
  readonly #consensus: Consensus;
  readonly #sessions: Sessions;
  readonly #queue = new Fifo<Queued>();
  readonly #sealed = new Fifo<Batch>();
  readonly #pendingBytesMax: number;
  readonly #memory: LeaderMemory;
  /** The sealed batch that is not completely in the log. */
  #proposal: { readonly batch: Batch; readonly parts: Iterator<EffectsPart> } | undefined;
  #open = newBatch();
  #heldBytes = 0;
  /** The tasks whose messages are under way. */
  #publishing = 0;
  #lastReadId = 0;
  #sliceEndMs = 0;
  #isSweepDue = false;
  /** Since the last tick. */
  #hasWaitedForExpiry = false;
  /** The oldest unconfirmed batch at the last tick. */
  #sealedAtTick: Batch | undefined;

  /** The engine must have applied all earlier terms. Throws what the engine does. */
  constructor(context: GroupContext, consensus: Consensus) {
    const { engine, prefix, epoch, onError } = consensus;
    const stored = engine.getSync(bufferOf(prefix + STAMP_ADDRESS));
    const stamp = stored && fields.decode(STAMP, stored);
    this.#context = context;
    this.#consensus = consensus;
    this.#pendingBytesMax = context.shares().pendingBytes;
    context.watches.forget(context.shard);
    this.hasServed = stamp?.epoch === epoch;
    this.#memory = new LeaderMemory(context, consensus.failedPredecessor);
    const onLarge = (task: Task, bytes: number): void => this.#memory.check(task, bytes);
    this.executor = new Executor(context, consensus, stamp?.nowMs ?? 0, { onError, onLarge });
    this.#sessions = new Sessions(consensus, (task) => {
      this.executor.waiters.remove(task);
      this.#memory.release(task);
    });
    const { executor } = this;
    const hold = (task: Task, results: readonly Result[], confirmed?: () => void): void => {
      for (const result of results) this.#counted(task, result);
      this.#hold(task, results);
      if (confirmed !== undefined) this.#open.confirmed.push(confirmed);
    };
    if (context.shards > 1)
      this.across = new AcrossShards({
        ...{ context, executor, hold, partition: consensus, term: consensus.term },
        answer: (task, result) => {
          task.results = [result];
          task.outputBytes = task.replyBytes = bytesOfAll(result.replies);
          this.#finish(task);
        },
        store: (change) => this.#open.raw.push(change),
        reserve: (task, done) => this.#memory.reserveRun(task, done),
      });
    const [{ commands }, { across }] = [context, this];
    this.#blocked = new BlockedClients({ executor, commands, across, hold, isFull: () => this.#isFull });
  }

  get isProposing(): boolean {
    return this.#proposal !== undefined;
  }

  /** Whether it needs no tick until a message arrives, or a key expires. */
  get isIdle(): boolean {
    const waiting = this.#queue.length + this.#sealed.length + this.#open.tasks.length + this.#publishing;
    return (
      waiting + this.#pendingBytes === 0 && !this.#isSweepDue && this.#memory.isEmpty && this.across?.isIdle !== false
    );
  }

  stop(): void {
    this.executor.longReplies.stop();
    this.executor.eviction.stop();
    this.#memory.stop();
    this.across?.stop();
  }

  get counts(): { readonly keys: number; readonly expiring: number } {
    const header = this.executor.cache.get(HEADER_ADDRESS) as Header | undefined;
    return { keys: header?.keyCount ?? 0, expiring: header?.expiringCount ?? 0 };
  }

  receive(from: string, message: Requests | OpenRequests): void {
    if (message.term !== this.#consensus.term) return;
    const session = this.#sessions.of(from, message.session);
    if (message.type === 'requests') for (const { id, request } of message.requests) this.#accept(session, id, request);
    else {
      // Only this list shows which clients of a node that was absent still wait.
      this.#sessions.acknowledge(session, message);
      if (session.isAbsent) this.executor.waiters.wakeAll();
      session.silentMs = 0;
      // An entry node does not resend a waiting request, so it would not notice a lost answer.
      for (const task of session.tasks.values()) if (task.kind === 'wait' && task.state === 'done') this.#answer(task);
    }
    this.#context.soon();
  }

  disconnected(node: string): void {
    this.#sessions.disconnected(node);
  }

  /** `hasWritten`: the log or the data has grown since the last tick. */
  tick(hasWritten: boolean): void {
    this.#sessions.tick((node) => this.#context.ring().member(node) !== undefined);
    this.#isSweepDue = true;
    this.#context.soon();
    this.across?.tick();
    const isStuck = this.#sealedAtTick !== undefined && this.#sealedAtTick === this.#sealed.first;
    this.#sealedAtTick = this.#sealed.first;
    const isWaiting =
      this.#memory.tick() || this.#publishing > 0 || this.#hasWaitedForExpiry || (this.across?.isBusy && !isStuck);
    this.#hasWaitedForExpiry = false;
    if (!isWaiting && !(hasWritten && (this.#isFull || this.isProposing))) return;
    // Requests may wait for longer than their timeout, as long as the work that delays them goes on.
    for (const session of this.#sessions.byId.values()) if (session.tasks.size > 0) this.#send(session, 0, []);
  }

  /** Runs queued requests, and starts the next batch. Call it only while Raft accepts proposals. */
  work(): void {
    if (this.isProposing && this.#consensus.takesMore()) this.#proposePart();
    if (this.isProposing) return;
    const { executor } = this;
    const startMs = this.#nowMs;
    this.#sliceEndMs = startMs + SLICE_MS;
    const tasksBefore = this.#open.tasks.length;
    executor.readClock(startMs);
    executor.waiters.serve(this.#blocked.attempt);
    const cache = this.#context.caches[this.#context.database];
    if (cache !== undefined && (cache.isBehind() || !cache.local.isCounted)) this.#isSweepDue = true;
    if (this.#isSweepDue && !this.#isFull) this.#isSweepDue = executor.sweep();
    executor.waiters.serve(this.#blocked.attempt);
    // Requests wait while eviction is catching up.
    const isEvicting = this.#isSweepDue && cache?.isBehind() === true;
    while ((this.#queue.length > 0 || this.across?.hasWork) && !this.#isFull && !isEvicting) {
      this.#runNext();
      if (this.#overtimeMs > 0 || cache?.isBehind()) break;
    }
    this.#noteExpiries(tasksBefore);
    const isGrowing = this.#open.tasks.length > tasksBefore && this.#overtimeMs <= 0;
    if (executor.cache.openBytes + this.#open.replyBytes >= LARGE_BATCH_BYTES) this.#seal();
    else if (this.#sealed.length === 0) {
      if ((isGrowing || this.#open.turns === 0) && this.#open.tasks.length > 1 && this.#open.turns++ < GATHERING_TURNS)
        this.#context.soon();
      else this.#seal();
    }
    if ((this.#queue.length > 0 || this.#isSweepDue || this.across?.hasWork) && !this.#isFull) this.#context.soon();
  }

  /** Releases the batches that a majority has confirmed, and sends all answers. */
  release({ commitIndex, readId }: { readonly commitIndex: number; readonly readId: number }): void {
    for (let batch = this.#sealed.first; batch !== undefined; batch = this.#sealed.first) {
      if (batch.index > commitIndex || batch.readId > readId) break;
      this.#sealed.shift();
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
    if (this.isProposing && this.#consensus.takesMore()) this.#context.soon();
    this.#memory.setPending(this.#pendingBytes);
  }

  #send({ node, id }: Session, index: number, answers: readonly Answer[]): void {
    this.#context.send(node, { type: 'answers', session: id, term: this.#consensus.term, index, answers });
  }

  /** The engine has the oldest batch with effects. */
  applied(): void {
    if (this.#isFull) this.#context.soon();
    this.executor.cache.applied();
  }

  get #pendingBytes(): number {
    return this.executor.cache.pinnedBytes + this.#heldBytes;
  }

  get #isFull(): boolean {
    return this.#pendingBytes > this.#pendingBytesMax;
  }

  get #nowMs(): number {
    return this.#context.runtime.clock.monotonicMs();
  }

  get #overtimeMs(): number {
    return this.#nowMs - this.#sliceEndMs;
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
    } else if (request.kind === 'cancel' && task.state !== 'held') this.#hold(task, []);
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

  /**
   * On a slow disk, transactions join the queue once their keys are loaded. Others may overtake them, as they may when a
   * message is lost: a client's next request is sent only after the answer.
   */
  #enqueue(task: Task, request: Request): void {
    if (this.#consensus.engine.isDiskSlow) this.#prefetch(task, request);
    else this.#queue.push({ task, request });
  }

  #prefetch(task: Task, request: Request): void {
    const loaded = (): void => this.#loaded({ task, request });
    if (request.kind === 'piece' && request.isWanted) this.executor.longReplies.whenLoaded(request.name, loaded);
    else if (request.kind !== 'read' && request.kind !== 'write') loaded();
    else this.#consensus.engine.prefetch(this.#addressesOf(request), loaded);
  }

  #loaded(queued: Queued): void {
    this.#queue.push(queued);
    this.#context.soon();
  }

  #addressesOf({ transactions }: TransactionsRequest): readonly Buffer[] {
    try {
      const header = this.executor.cache.get(HEADER_ADDRESS) as Header | undefined;
      const generation = header?.generation ?? 0;
      const addresses: Buffer[] = [];
      for (const { commands } of transactions)
        for (const command of commands)
          for (const key of this.#context.commands.keysOf(command)) {
            if (key.length <= KEY_BYTES_MAX)
              addresses.push(bufferOf(this.#consensus.prefix + keyAddress(generation, key)));
            if (addresses.length === PREFETCHED_KEYS_MAX) return addresses;
          }
      return addresses;
    } catch {
      // The transaction meets the same error, and reports it.
      return [];
    }
  }

  /** What holds locks, or has waited for them, goes first. */
  #runNext(): void {
    if (this.across?.hasWork) this.across.work();
    else this.#run(this.#queue.shift() as Queued);
    this.executor.waiters.serve(this.#blocked.attempt);
    this.#memory.setPending(this.#pendingBytes);
  }

  #run({ task, request, diskWait }: Queued): void {
    const { executor } = this;
    if (task.state !== 'queued') return;
    if (request.kind === 'cancel' || request.kind === 'offer') this.#hold(task, []);
    else if (request.kind === 'watch') this.#watch(task, request.keys);
    else if (request.kind === 'step') this.across?.run(task, request.step);
    else if (request.kind === 'piece')
      this.#hold(task, [this.#counted(task, executor.nextPiece(request.name, request.isWanted))]);
    else if (request.kind !== 'wait')
      this.#runTransactions(task, request, diskWait ?? new DiskWait(this.#consensus.engine));
    else if (this.#blocked.add(task, request)) this.#answer(task);
  }

  #watch(task: Task, keys: readonly Buffer[], versions: Buffer[] = []): void {
    try {
      this.#hold(task, [this.executor.watch(keys, versions)]);
    } catch (error) {
      if (!(error instanceof Locked)) throw error;
      const isStarving = task.countLockWait();
      if (isStarving) versions.push(this.executor.addWatch(keys[versions.length] as Buffer));
      this.across?.wait(task, error.holder, undefined, () => this.#watch(task, keys, versions));
    }
  }

  /** It answers at least the first one. The entry node sends the rest again. */
  #runTransactions(task: Task, request: TransactionsRequest, diskWait: DiskWait): void {
    const { transactions, protocol } = request;
    let results: Result[] | undefined;
    try {
      this.across?.admit(task, request);
      for (let i = 0; i < transactions.length; i++) {
        const result = this.#counted(task, this.executor.run(task, transactions[i] as Transaction, protocol, diskWait));
        if (results === undefined) this.#hold(task, (results = [result]));
        else results.push(result);
        if (i + 1 === transactions.length || result.status === 'aborted') return;
        this.executor.waiters.serve(this.#blocked.attempt);
        if (this.#isFull || this.#overtimeMs > PIPELINE_MS) return;
        if (this.#context.caches[this.#context.database]?.isBehind()) return;
      }
    } catch (error) {
      this.#interrupted({ task, request, diskWait }, error);
    }
  }

  /** A task without any result runs again, once it has what it was waiting for. */
  #interrupted(queued: Required<Queued> & { readonly request: TransactionsRequest }, error: unknown): void {
    const hasResults = queued.task.state === 'held';
    const again = (): unknown => hasResults || this.#loaded(queued);
    if (error instanceof ColdRead) queued.diskWait.whenLoaded(again);
    else if (error === ELSEWHERE) {
      if (!hasResults) this.across?.coordinate(queued.task, queued.request);
    } else if (error instanceof Locked) {
      if (!hasResults) this.across?.wait(queued.task, error.holder, queued.request, () => this.#run(queued));
    } else if (error instanceof StillExpiring) {
      this.#hasWaitedForExpiry = true;
      again();
    } else if (!(error instanceof MemoryInUse)) throw error;
    else if (!hasResults) this.#memory.reserveRun(queued.task, again);
  }

  #counted(task: Task, result: Result): Result {
    const bytes = bytesOfAll(result.replies) + task.messageBytes;
    task.replyBytes += bytes - task.messageBytes;
    task.messageBytes = 0;
    task.outputBytes += bytes;
    this.#open.replyBytes += bytes;
    this.#heldBytes += bytes;
    return result;
  }

  #hold(task: Task, results: readonly Result[]): void {
    this.executor.waiters.remove(task);
    this.#memory.release(task);
    task.state = 'held';
    task.results = results;
    this.#open.tasks.push(task);
  }

  /** Time stands still within `work`, so its expiries come after all earlier tasks, and may come before its own. */
  #noteExpiries(tasksBefore: number): void {
    const { executor } = this;
    const { expiryMessages } = this.#open;
    this.#open.expiredKeys += executor.expiredKeys;
    executor.expiredKeys = 0;
    if (executor.expiryMessages.length === 0) return;
    expiryMessages.set(tasksBefore, (expiryMessages.get(tasksBefore) ?? []).concat(executor.expiryMessages.splice(0)));
  }

  #publishExpiries({ expiryMessages }: Batch, tasksBefore: number): void {
    const messages = expiryMessages.get(tasksBefore);
    if (messages !== undefined)
      this.#context.commands.publish(messages, String(randomId(this.#context.runtime)), () => {});
  }

  #seal(): void {
    const { cache, nowMs } = this.executor;
    const batch = this.#open;
    if (cache.openBytes + batch.raw.length > 0 || batch.tasks.some(({ hasEffects }) => hasEffects)) {
      const stamp = fields.encode(STAMP, { nowMs, epoch: this.#consensus.epoch });
      const receipts = this.#sessions.changesFor(batch.tasks, this.#context.takesOffers());
      const effects = cache.seal([[STAMP_ADDRESS, stamp], ...receipts, ...batch.raw]);
      batch.index = Infinity;
      this.#proposal = { batch, parts: (effects as Iterable<EffectsPart>)[Symbol.iterator]() };
      this.#proposePart();
    } else if (batch.tasks.length > 0) {
      batch.readId = ++this.#lastReadId;
      this.#consensus.read(batch.readId);
    } else return;
    this.#sealed.push(batch);
    this.#open = newBatch();
  }

  #proposePart(): void {
    const proposal = this.#proposal;
    if (proposal === undefined) return;
    const part = proposal.parts.next().value as EffectsPart;
    const index = this.#consensus.propose(part);
    if (part.isLast) [proposal.batch.index, this.#proposal] = [index, undefined];
  }

  /** The answer waits for the task's messages, because the client's next message may leave from another node. */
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
    // A read can run again if its answer is lost.
    else if (task.kind === 'read' && !task.hasEffects) this.#sessions.close(task);
  }

  #answer({ session, id, state, results, replyBytes }: Task): void {
    session.unsent.push({ id, results: state === 'waiting' ? undefined : results, replyBytes });
  }
}
