/**
 * Coordinates client writes, a batch at a time. The writes of a batch share one pre-read, one message to each replica,
 * one tally and one deadline. Every owner ends with the writes or with hints for them.
 *
 * ```
 *  start ─► pre-reads.ts ─► coordinating ─► merged ─────────────► free
 *           if asked for    out.coordinate   replicate to all;    all settled,
 *                                            finish at W          or the deadline
 * ```
 *
 * When its writes can no longer be treated alike, the batch is split: a replica refuses only some of them, some slots
 * get other owners, some writes change nothing or have to wait.
 *
 * Invariants: each write has one outcome, at the latest at the deadline. The outcome is `failed` only if the local
 * replica has not received the operation or has refused it, so certainly nothing happened. It is `ok` only after W
 * distinct nodes, for W places in the replica set, have acknowledged the write. The local node counts only after its
 * own sync. Events that fit no batch in flight, and repeated events, change nothing.
 *
 * Any call to the sink may re-enter this class at once with an event, even one that ends the batch. So each loop over
 * the places checks that the entry still serves the same stream.
 */
import { DeadlineQueue } from '../../deadline-queue.ts';
import type { Millis, Sender, Wakeups } from '../../effects.ts';
import {
  type Failure,
  type FailureReason,
  FENCED,
  type FetchReplyMessage,
  isStoredDespite,
  type NodeId,
  OVERTAKEN,
  type ReplicateMessage,
  type ReplicateReplyMessage,
  type RequestHeader,
  type WriteOutcome,
  type ReplicaItem,
} from '../../wire/messages.ts';
import { resolveCoordinatorOptions } from '../../options.ts';
import { ByteBudget } from '../byte-budget.ts';
import { newWriteCounters, type WriteCounters } from '../counters.ts';
import { EntryTable } from '../entry-table.ts';
import { PreReads, type PreReadsDependencies } from './pre-reads.ts';
import { Waits } from '../waits.ts';
import type { BatchedWrite, Holders, WriteBatchRequest } from './write-batch.ts';
import { isConditional, isCovered, isDoubted, isOnItsWay, type Place, WriteEntry } from './write-entry.ts';
import { WHY_OVERTAKEN, WHY_UNCHECKED, whyGivenUp, whyLate, whyNotTried, whyStopped } from './write-failure.ts';
import { assignRoles, hintsOfTheBatch, reassignRoles, replicateMessage, takeFallback } from './write-plan.ts';
import { NO_VALUE, omittedBytesIn } from '../../records/outline.ts';

/**
 * For this long after this process resumes from a pause, owners may seem unreachable only because their connections
 * must be reopened.
 */
const RECONNECT_MS = 1000;
/** If a replica takes at least this long to answer a write, the replica is assumed to have a backlog. */
const BACKLOG_MS = 1000;
/**
 * The id that stands for all pre-reads in the deadline queue. Pre-reads share the queue with the writes, so that the
 * caller needs only one timer.
 */
const PRE_READS = 0;

export interface WriteBatchEffects<Write extends BatchedWrite> extends Sender, Wakeups {
  /**
   * Asks the local replica to run the writes, and to store hints for the nodes in `hintFor` in the same engine batch.
   * The driver reports back by calling `refused` or `detach` for writes that do not run now, and `merged` and then
   * `stored` for all other writes.
   */
  coordinate(batch: WriteBatchRequest<Write>, hintFor: readonly NodeId[], deadline: Millis): void;
  /** Keeps a durable hint here for an owner that has not acknowledged. */
  keepHint(target: NodeId, address: Uint8Array, record: Uint8Array): void;
  /** Reports the outcome of a write. It is called once for each write. */
  finish(write: Write, outcome: WriteOutcome): void;
}

export interface WriteBatchesDependencies<Write extends BatchedWrite>
  extends Omit<PreReadsDependencies<Write>, 'out' | 'hasMoved'> {
  readonly out: WriteBatchEffects<Write>;
  /**
   * Returns the item with the large values that were left out of it (records/outline.ts). Returns undefined if the
   * local replica no longer has those values.
   */
  readonly withValues?: (item: ReplicaItem) => ReplicaItem | undefined;
  /** Whether the write is correct even with any concurrent write, so that a conflict does not fail it. */
  readonly merges?: (write: Write) => boolean;
  /** Returns the epoch of the current ring. If this function is absent, a write keeps the epoch with which it began. */
  readonly ringEpoch?: () => number;
  /**
   * Returns the nodes that must hold the write under the current ring, and a new header. Returns undefined if the
   * write's slot has the same owners as when the batch began.
   */
  readonly reroute: (
    batch: WriteBatchRequest<Write>,
    write: Write,
  ) => { readonly header: RequestHeader; readonly holders: Holders } | undefined;
}

export class WriteBatches<Write extends BatchedWrite> {
  readonly counters: WriteCounters = newWriteCounters();
  /**
   * When the replicas' backlog of writes is expected to end: the arrival time of a slow reply plus that reply's
   * latency.
   */
  backlogUntil: Millis = -Infinity;
  readonly #deps: WriteBatchesDependencies<Write>;
  readonly #out: WriteBatchEffects<Write>;
  readonly #entries: EntryTable<WriteEntry<Write>>;
  readonly #deadlines: DeadlineQueue;
  readonly #preReads: PreReads<Write>;
  /**
   * Maps a batch's stream number to the stream numbers of the batches that were split off from it after the local
   * commit. All of these batches wait for the same sync.
   */
  readonly #heirs = new Map<number, number[]>();
  #stopped = false;
  /** When this node last resumed after a pause. */
  #resumedAt: Millis = -Infinity;

  constructor(dependencies: WriteBatchesDependencies<Write>) {
    this.#deps = dependencies;
    const options = resolveCoordinatorOptions(dependencies.options);
    const awaiting = new ByteBudget(options.awaitingBytesMax);
    const waits = new Waits(dependencies.options, dependencies.reach);
    this.#entries = new EntryTable(() => new WriteEntry<Write>(awaiting, waits));
    this.#out = dependencies.out;
    this.#deadlines = new DeadlineQueue(
      this.#out,
      (stream, at) => stream === PRE_READS || this.#entries.get(stream)?.wakeAt === at,
    );
    this.#preReads = new PreReads<Write>({
      ...dependencies,
      mayOverrun: undefined,
      hasMoved: (batch) => this.#hasMoved(batch, batch.writes),
      out: {
        send: (to, message) => this.#out.send(to, message),
        wakeAt: (at) => this.#deadlines.schedule(at, PRE_READS),
        fail: ({ writes }, reason, detail) => this.#report(writes, { status: 'failed', reason, detail }),
        ready: (batch, { startedAt, isComplete }) => {
          if (!isComplete) this.counters.preReadSkipped += batch.writes.length;
          const entry = this.#entries.take(batch.stream);
          entry.begin(batch, startedAt);
          if (this.#plan(entry)) this.#coordinate(entry);
        },
      },
    });
  }

  /** The number of batches that are unanswered, or that are answered but still wait for owners to acknowledge. */
  get inFlight(): number {
    return this.#entries.size + this.#preReads.inFlight;
  }

  /**
   * Returns the writes of the batch with this stream number if they wait for the local replica, otherwise undefined.
   */
  awaitingReplica(stream: number): readonly Write[] | undefined {
    const entry = this.#entries.get(stream);
    return entry?.phase === 'coordinating' ? entry.writes : undefined;
  }

  /** Whether the owner was sent one of the matching writes, and has not answered. */
  awaitsOwner(owner: NodeId, matches: (write: Write) => boolean): boolean {
    for (const [, entry] of this.#entries)
      if (entry.placeOfOwner(owner)?.ownerState === 'sent' && entry.writes.some(matches)) return true;
    return false;
  }

  /**
   * Starts to coordinate a batch of writes. Throws RangeError if the stream number is in use or the replica set is
   * empty. Both are bugs in the caller, not mistakes of a client.
   */
  start(request: WriteBatchRequest<Write>, now: Millis): void {
    if (request.holders.row.length === 0) throw new RangeError('a write needs a replica set');
    if (this.#preReads.has(request.stream)) throw new RangeError(`stream ${request.stream} is in use`);
    const entry = this.#entries.take(request.stream);
    entry.begin(request, now);
    if (this.#stopped) return this.#fail(entry, 'stopping', 'the node is stopping');
    if (entry.deadline <= now)
      return this.#fail(entry, 'quorum', 'no time left when the write reached its coordinator');
    if (!entry.sloppy && entry.placeOfOwner(this.#deps.self) === undefined) {
      return this.#fail(
        entry,
        'refused',
        `${this.#deps.self} is not an owner; strict writes are coordinated by owners`,
      );
    }
    if (!this.#plan(entry)) return;
    if (request.preRead === undefined) return this.#coordinate(entry);
    this.#entries.release(entry, request.stream);
    this.counters.preReads += request.writes.length;
    this.#preReads.start(request, now);
  }

  /**
   * Call this when the local replica has refused the write. The write fails without effect, with two exceptions whose
   * outcome is indeterminate. After an `engine` error, the log may still hold the write. With the reason `unclear`, an
   * earlier coordinator may have run it.
   */
  refused(stream: number, write: Write, failure: Failure): void {
    const entry = this.#entries.get(stream);
    if (entry?.phase !== 'coordinating') return;
    const isAnswered = !entry.unanswered.includes(write);
    entry.remove([write]);
    if (entry.writes.length === 0) this.#entries.release(entry, stream);
    const status = failure.reason === 'engine' || failure.reason === 'unclear' ? 'indeterminate' : 'failed';
    if (!isAnswered) this.#report([write], { ...failure, status });
  }

  /** Moves these writes to a batch of their own with the stream number `to`. The local replica will run them later. */
  detach(stream: number, writes: readonly Write[], to: number): void {
    const entry = this.#entries.get(stream);
    if (entry?.phase !== 'coordinating') return;
    this.#splitOff(entry, writes, to);
    if (entry.writes.length === 0) this.#entries.release(entry, stream);
  }

  /** Forgets a batch that still waits for the local replica. The caller must then report the outcomes of its writes. */
  handOver(stream: number): void {
    const entry = this.#entries.get(stream);
    if (entry?.phase === 'coordinating') this.#entries.release(entry, stream);
  }

  /**
   * Replicates writes that the local replica has already run and stored durably, so their `effect` is set. `sentTo`
   * lists the owners that were sent the records in another message. The caller passes their answers to `receive`.
   */
  spread(request: WriteBatchRequest<Write>, sentTo: readonly NodeId[], now: Millis): void {
    const { self, reach } = this.#deps;
    const entry = this.#entries.take(request.stream);
    entry.begin(request, now);
    entry.takeRecords();
    entry.setSelf(self, 'sent');
    assignRoles(entry, self, reach);
    for (const owner of sentTo) {
      const place = entry.placeOfOwner(owner);
      if (place?.ownerState === 'planned') place.ownerState = 'sent';
    }
    this.#reschedule(entry);
    this.#replicate(entry, now);
    this.stored(request.stream, undefined, now);
  }

  /**
   * Call this when the local replica has run the batch's writes and set their `effect`. It starts their replication.
   */
  merged(stream: number, now: Millis): void {
    const entry = this.#entries.get(stream);
    if (entry?.phase !== 'coordinating') return;
    if (entry.writes.some(isUnchanged)) {
      const unchanged = entry.writes.filter(isUnchanged);
      if (unchanged.length === entry.writes.length) return void (entry.phase = 'syncing');
      this.#heirOf(entry, unchanged).phase = 'syncing';
    }
    if (entry.writes.length > 1 && this.#hasMoved(entry.request, entry.writes)) {
      for (const heir of this.#split(entry)) this.merged(heir.stream, now);
      return;
    }
    entry.takeRecords();
    this.#overrun(entry, now);
    if (entry.request.isApart) {
      entry.doubt(now);
      this.#reschedule(entry);
    }
    const request = entry.writes.length === 1 ? this.#rerouted(entry) : undefined;
    if (request !== undefined) entry.reroute(request);
    if (entry.expired) return this.#abandon(entry);
    assignRoles(entry, this.#deps.self, this.#deps.reach);
    this.#replicate(entry, now);
  }

  /**
   * Call this when the local replica has stored the batch as durably as requested. If storing has failed, pass the
   * error.
   */
  stored(stream: number, error: Error | undefined, now: Millis): void {
    const heirs = this.#heirs.size === 0 ? undefined : this.#heirs.get(stream);
    if (heirs !== undefined) {
      this.#heirs.delete(stream);
      for (const heir of heirs) this.stored(heir, error, now);
    }
    const entry = this.#entries.get(stream);
    if (entry?.phase === 'syncing') return this.#answerUnchanged(entry, error);
    if (entry?.phase !== 'merged' || entry.selfState !== 'sent') return;
    if (error === undefined) {
      entry.setSelf(this.#deps.self, 'stored');
      entry.tally.acknowledge(this.#deps.self);
    } else {
      this.#loseSelf(entry, error, now);
    }
    this.#judge(entry, stream, now);
  }

  receive(from: NodeId, message: ReplicateReplyMessage | FetchReplyMessage, now: Millis): void {
    if (message.kind === 'fetch-reply') return this.#preReads.receive(from, message, now);
    const entry = this.#entries.get(message.stream);
    if (entry?.phase !== 'merged' || from === this.#deps.self) return;
    const tookMs = now - entry.startedAt;
    if (tookMs >= BACKLOG_MS) this.backlogUntil = Math.max(this.backlogUntil, now + tookMs);
    this.#replicated(entry, from, message, now);
  }

  /**
   * Call this after a pause of this node, during which other nodes may have coordinated its slots. Unanswered writes
   * that have run locally and depend on the stored value then wait, for a limited time, for all owners that are not
   * slow.
   */
  stoodStill(now: Millis): void {
    this.#resumedAt = now;
    for (const [, entry] of this.#entries) {
      if (entry.phase !== 'merged' || entry.finished) continue;
      entry.doubt(now);
      this.#reschedule(entry);
    }
  }

  /** Call this when some node has become slow. Writes that already have their quorum stop waiting for slow nodes. */
  slowed(now: Millis): void {
    this.#preReads.slowed(now);
    for (const [stream, entry] of [...this.#entries])
      if (entry.phase === 'merged' && now < entry.doubtUntil) this.#judge(entry, stream, now);
  }

  /**
   * Call this when the connection to the node is lost. Writes that the node has not acknowledged may never have reached
   * it, so they stop waiting for the node.
   */
  unreachable(node: NodeId, now: Millis): void {
    if (node === this.#deps.self) return;
    this.#preReads.unreachable(node, now);
    for (const [stream] of this.#entries) this.undelivered(stream, node, now);
  }

  /** Call this when the batch's message to the node was dropped unsent. The batch treats the node as unreachable. */
  undelivered(stream: number, node: NodeId, now: Millis): void {
    const entry = this.#entries.get(stream);
    if (entry?.phase === 'merged') this.#lose(entry, node, now);
    else this.#preReads.undelivered(stream, node, now);
  }

  /** Call this when this node has a new ring. It sends the writes in flight to their new owners too. */
  ringChanged(now: Millis): void {
    for (const [stream, entry] of [...this.#entries]) {
      if (!this.#entries.holds(entry, stream) || entry.phase !== 'merged') continue;
      if (entry.writes.length > 1) {
        if (this.#hasMoved(entry.request, entry.writes)) this.#resendEach(entry, now);
        continue;
      }
      const request = this.#rerouted(entry);
      if (request !== undefined) this.#resend(entry, request, now);
    }
  }

  tick(now: Millis): void {
    this.#deadlines.drain(now, (stream) => {
      const entry = this.#entries.get(stream);
      if (entry !== undefined) this.#onTime(entry, now);
      else this.#preReads.tick(now);
    });
  }

  /**
   * Ends every unanswered write with the reason `stopping`, and keeps hints for owners that have not acknowledged.
   * Later calls of `start` fail their writes.
   */
  stop(_now: Millis): void {
    this.#stopped = true;
    this.#preReads.stop();
    for (const [stream, entry] of this.#entries) {
      if (!entry.finished) this.#indeterminate(entry, 'stopping', whyStopped(entry));
      if (entry.phase === 'merged') this.#abandon(entry);
      else this.#entries.release(entry, stream);
    }
  }

  #splitOff(entry: WriteEntry<Write>, writes: readonly Write[], stream: number): WriteEntry<Write> {
    const heir = this.#entries.take(stream);
    heir.inherit(entry, stream, writes);
    if (!heir.expired) this.#reschedule(heir);
    return heir;
  }

  /** Moves these writes to a new batch, and returns that batch. Both batches wait for the same local sync. */
  #heirOf(entry: WriteEntry<Write>, writes: readonly Write[]): WriteEntry<Write> {
    const heir = this.#splitOff(entry, writes, this.#deps.nextStream());
    if (entry.selfState === 'sent')
      this.#heirs.set(entry.stream, [...(this.#heirs.get(entry.stream) ?? []), heir.stream]);
    return heir;
  }

  /** Replaces the batch with one batch for each write. Replies to the old stream are ignored from now on. */
  #split(entry: WriteEntry<Write>): readonly WriteEntry<Write>[] {
    const heirs = entry.writes.map((write) => this.#heirOf(entry, [write]));
    this.#entries.release(entry, entry.stream);
    return heirs;
  }

  #hasMoved(request: WriteBatchRequest<Write>, writes: readonly Write[]): boolean {
    return writes.some((write) => this.#deps.reroute(request, write) !== undefined);
  }

  /**
   * Returns the request of a single-write batch, updated for the current ring. Returns undefined if the write's owners
   * are unchanged.
   */
  #rerouted({ request, writes }: WriteEntry<Write>): WriteBatchRequest<Write> | undefined {
    const route = this.#deps.reroute(request, writes[0] as Write);
    return route && { ...request, header: route.header, holders: route.holders };
  }

  #resendEach(entry: WriteEntry<Write>, now: Millis): void {
    for (const heir of this.#split(entry)) {
      heir.takeRecords();
      this.#resend(heir, this.#rerouted(heir) ?? heir.request, now);
    }
  }

  /** Sends a write again to the owners that have not acknowledged it. */
  #resend(entry: WriteEntry<Write>, request: WriteBatchRequest<Write>, now: Millis): void {
    if (request !== entry.request) this.counters.rerouted++;
    reassignRoles(entry, request, this.#deps.self, this.#deps.reach);
    this.#overrun(entry, now);
    this.#replicate(entry, now);
  }

  /**
   * Schedules a wake-up for the batch's next timeout. An earlier wake-up is kept, because waking early is harmless, and
   * cheaper than rescheduling after every change.
   */
  #reschedule(entry: WriteEntry<Write>): void {
    const at = entry.nextLookAt;
    if (at >= entry.wakeAt) return;
    entry.wakeAt = at;
    this.#deadlines.schedule(at, entry.stream);
  }

  #onTime(entry: WriteEntry<Write>, now: Millis): void {
    const stream = entry.stream;
    entry.wakeAt = Infinity;
    if (now >= entry.deadline) this.#overrun(entry, now);
    if (now >= entry.deadline) return this.#expire(entry, now);
    if (entry.phase !== 'syncing' && !entry.finished && now >= entry.fallbackAt) this.#replaceSilent(entry, now);
    else if (!entry.finished && now >= entry.doubtUntil && entry.doubtUntil > 0) {
      entry.doubtUntil = -Infinity;
      this.#judge(entry, stream, now);
    }
    if (this.#entries.holds(entry, stream)) this.#reschedule(entry);
  }

  /**
   * Extends the batch's deadline while a member is busy with a long task, so that the replicas have time to answer.
   * Only the wait for answers becomes longer, not the time within which a write may run.
   */
  #overrun(entry: WriteEntry<Write>, now: Millis): void {
    const { timeoutMs } = entry.request.consistency;
    const later = now + timeoutMs / 2;
    if (
      later > entry.deadline &&
      !entry.finished &&
      this.#deps.mayOverrun?.(entry.startedAt + timeoutMs / 2, timeoutMs, now)
    )
      entry.deadline = later;
  }

  #expire(entry: WriteEntry<Write>, now: Millis): void {
    if (!entry.finished) this.#indeterminate(entry, 'quorum', whyLate(entry, now));
    // Until the local replica has run the writes, there is no record to keep as a hint. So keep such a batch, marked as
    // expired, until the local replica answers, which it always does.
    entry.expired = true;
    if (entry.phase === 'merged') this.#abandon(entry);
  }

  /**
   * Chooses the owners and fallbacks that will store the writes. If the reachable nodes cannot form the quorum, fails
   * the writes and returns false.
   */
  #plan(entry: WriteEntry<Write>): boolean {
    assignRoles(entry, this.#deps.self, this.#deps.reach);
    if (entry.tally.verdict() !== 'impossible') return true;
    this.#fail(entry, 'unreachable', whyNotTried(entry));
    return false;
  }

  #coordinate(entry: WriteEntry<Write>): void {
    entry.phase = 'coordinating';
    entry.setSelf(this.#deps.self, 'sent');
    this.#reschedule(entry);
    const hintFor = hintsOfTheBatch(entry, this.#deps.self);
    this.counters.hintsKept += hintFor.length * entry.writes.length;
    this.#out.coordinate(entry.request, hintFor, entry.deadline);
  }

  /**
   * Sends the batch's writes to the replicas. The caller must have chosen those replicas by the current ring.
   *
   * The message carries the current ring's epoch, because only writes of one epoch share a message (write-groups.ts).
   * If epochs alternated in a backlog, each write would take a round trip of its own.
   */
  #replicate(entry: WriteEntry<Write>, now: Millis): void {
    const { stream } = entry;
    entry.message = replicateMessage(entry, undefined, now, this.#deps.ringEpoch?.());
    this.#spread(entry, now);
    this.#judge(entry, stream, now);
  }

  #spread(entry: WriteEntry<Write>, now: Millis): void {
    const stream = entry.stream;
    for (let i = 0; i < entry.placeCount && this.#entries.holds(entry, stream); i++) {
      const place = entry.place(i);
      if (place.ownerState === 'planned') {
        place.ownerState = 'sent';
        this.#out.send(place.owner, entry.message as ReplicateMessage);
      } else if (place.fallbackState === 'planned') this.#sendToFallback(entry, place, now);
      else if (place.ownerState === 'none') this.#cover(entry, place, now);
    }
  }

  #sendToFallback(entry: WriteEntry<Write>, place: Place, now: Millis): void {
    place.fallbackState = 'sent';
    this.counters.standIns += entry.items.length;
    this.#out.send(place.fallback as NodeId, replicateMessage(entry, place.owner, now));
  }

  #replicated(
    entry: WriteEntry<Write>,
    from: NodeId,
    { status, reason, refused }: ReplicateReplyMessage,
    now: Millis,
  ): void {
    let refusals = 0;
    for (const each of refused) {
      const write = entry.writes[each.item];
      const isConflict = each.reason === OVERTAKEN || (each.reason === FENCED && entry.request.preRead === undefined);
      if (!isStoredDespite(each.reason)) refusals++;
      else if (isConflict && write !== undefined) entry.overtaken = [...entry.overtaken, write];
    }
    if (status === 'stored') this.#acknowledge(entry, from, now);
    else if (reason === NO_VALUE && entry.writes.length > 1) this.#resendEach(entry, now);
    else if (reason === NO_VALUE) this.#sendValues(entry, from, now);
    else if (refusals > 0 && refusals < entry.writes.length) this.#resendEach(entry, now);
    // If the node refused because its ring differs, keep waiting: the writes are resent once this node has that ring.
    else if (reason !== 'epoch') this.#lose(entry, from, now);
  }

  /**
   * Sends the full record of a single write to a node that has refused the record without its large value (an outline).
   * If the client already has its answer, keeps a hint instead.
   */
  #sendValues(entry: WriteEntry<Write>, to: NodeId, now: Millis): void {
    const [item, place] = [entry.items[0] as ReplicaItem, entry.placeOf(to)];
    const whole = place && !entry.finished && entry.reserve(omittedBytesIn(item)) && this.#deps.withValues?.(item);
    if (!whole) return this.#lose(entry, to, now);
    entry.items = [whole];
    this.#out.send(to, replicateMessage(entry, place.owner === to ? undefined : place.owner, now));
  }

  #acknowledge(entry: WriteEntry<Write>, from: NodeId, now: Millis): void {
    const stream = entry.stream;
    if (!entry.noteStored(from)) return;
    // Count the acknowledgement even if it comes from a fallback that another fallback has since replaced.
    if (entry.tally.acknowledge(from)) this.#judge(entry, stream, now);
  }

  /**
   * Handles a node that has refused the write or is unreachable: stops waiting for it, and arranges a fallback or a
   * hint.
   */
  #lose(entry: WriteEntry<Write>, node: NodeId, now: Millis): void {
    const stream = entry.stream;
    const place = entry.noteLost(node);
    if (place === undefined) return;
    entry.tally.lose(node);
    this.#cover(entry, place, now);
    this.#judge(entry, stream, now);
  }

  /**
   * Handles a failure of the local engine. The local replica no longer counts for W, but a fallback may take its place.
   */
  #loseSelf(entry: WriteEntry<Write>, error: Error, now: Millis): void {
    entry.setSelf(this.#deps.self, 'lost');
    entry.engineError = error.message;
    entry.tally.lose(this.#deps.self);
    const place = entry.placeOf(this.#deps.self);
    if (place !== undefined) this.#cover(entry, place, now);
  }

  /**
   * Finds a node to keep the write for an owner that has not acknowledged it. Before the client is answered, the write
   * goes to the next fallback, because a fallback counts for W. After the answer, or if there is no fallback, this node
   * keeps a hint, unless the owner may still acknowledge.
   */
  #cover(entry: WriteEntry<Write>, place: Place, now: Millis): void {
    if (place.ownerState === 'stored' || isOnItsWay(place.fallbackState) || place.fallbackState === 'stored') return;
    const fallback = entry.finished ? undefined : takeFallback(entry, place, this.#deps.self, this.#deps.reach);
    if (fallback !== undefined) {
      place.fallback = fallback;
      this.#sendToFallback(entry, place, now);
    } else if (!isOnItsWay(place.ownerState)) this.#hint(entry, place);
  }

  #hint(entry: WriteEntry<Write>, place: Place): void {
    if (place.hinted || place.owner === this.#deps.self) return;
    place.hinted = true;
    this.counters.hintsKept += entry.items.length;
    const { owner } = place;
    for (const { address, record } of entry.items) this.#out.keepHint(owner, address, record);
  }

  /**
   * Sends the writes to a fallback for each owner that has been silent for a long time. The owner or its fallback,
   * whichever acknowledges first, counts for W.
   */
  #replaceSilent(entry: WriteEntry<Write>, now: Millis): void {
    const stream = entry.stream;
    if (entry.phase !== 'merged') {
      entry.fallbackAt = now + (now - entry.startedAt);
      return;
    }
    entry.fallbackAt = Infinity;
    for (let i = 0; i < entry.placeCount && this.#entries.holds(entry, stream); i++) {
      const place = entry.place(i);
      if (place.ownerState === 'sent' && !isCovered(place)) this.#cover(entry, place, now);
    }
  }

  #judge(entry: WriteEntry<Write>, stream: number, now: Millis): void {
    if (!this.#entries.holds(entry, stream)) return;
    const verdict = entry.finished ? 'pending' : entry.tally.verdict();
    if (verdict === 'met') this.#succeed(entry, now);
    else if (verdict === 'impossible')
      this.#indeterminate(entry, entry.engineError === undefined ? 'quorum' : 'engine', whyGivenUp(entry, now));
    if (!this.#entries.holds(entry, stream) || !entry.finished) return;
    if (entry.isSettled(this.#deps.self)) this.#entries.release(entry, stream);
    else if (!entry.mayAwaitOwners()) this.#abandon(entry);
  }

  /** Answers the writes, except those that must wait for more owners. */
  #succeed(entry: WriteEntry<Write>, now: Millis): void {
    const { acknowledged, hinted } = entry.tally;
    const { isUnchecked, isAwaited, startedAt, overtaken } = entry;
    const isInDoubt = now < entry.doubtUntil && entry.awaitsHealthyOwner(this.#deps.reach);
    let writes = entry.takeUnanswered();
    if (isAwaited && (isInDoubt || isUnchecked)) {
      const mustWait = (write: Write): boolean =>
        (isInDoubt && isDoubted(write)) || (isUnchecked && this.#mayConflict(write));
      entry.unanswered = writes.filter(mustWait);
      writes = writes.filter((write) => !mustWait(write));
    }
    const isUnsure = isUnchecked && startedAt < this.#resumedAt + RECONNECT_MS;
    for (const write of writes) {
      if ((overtaken.includes(write) || isUnsure) && this.#mayConflict(write)) {
        const detail = overtaken.includes(write) ? WHY_OVERTAKEN : WHY_UNCHECKED;
        this.#report([write], { status: 'indeterminate', reason: 'quorum', detail, cause: 'conflict' });
        continue;
      }
      this.counters.ok++;
      const { context, result } = write.effect;
      this.#out.finish(write, { status: 'ok', context, acknowledged, hinted, result });
    }
  }

  #mayConflict(write: Write): boolean {
    return isConditional(write) && this.#deps.merges?.(write) !== true;
  }

  /**
   * Answers writes that changed nothing. It runs once the records on which their replies are based are durable on this
   * node, or once the engine has failed.
   */
  #answerUnchanged(entry: WriteEntry<Write>, error: Error | undefined): void {
    const writes = entry.takeUnanswered();
    this.#entries.release(entry, entry.stream);
    if (error !== undefined)
      return this.#report(writes, { status: 'indeterminate', reason: 'engine', detail: error.message });
    this.counters.ok += writes.length;
    for (const write of writes) {
      const { context, result } = write.effect;
      this.#out.finish(write, { status: 'ok', context, acknowledged: 0, hinted: 0, result });
    }
  }

  #report(writes: readonly Write[], outcome: Exclude<WriteOutcome, { readonly status: 'ok' }>): void {
    this.counters[outcome.status] += writes.length;
    for (const write of writes) this.#out.finish(write, outcome);
  }

  #indeterminate(entry: WriteEntry<Write>, reason: FailureReason, detail: string): void {
    this.#report(entry.takeUnanswered(), { status: 'indeterminate', reason, detail });
  }

  /**
   * Fails the batch's unanswered writes as having had no effect. Use it only if no replica has been given the writes.
   */
  #fail(entry: WriteEntry<Write>, reason: FailureReason, detail: string): void {
    const writes = entry.takeUnanswered();
    this.#entries.release(entry, entry.stream);
    this.#report(writes, { status: 'failed', reason, detail });
  }

  /** Stops waiting for the batch's acknowledgements, and keeps a hint for each owner that has not acknowledged. */
  #abandon(entry: WriteEntry<Write>): void {
    const stream = entry.stream;
    for (let i = 0; i < entry.placeCount && this.#entries.holds(entry, stream); i++) {
      const place = entry.place(i);
      if (place.ownerState !== 'stored' && place.fallbackState !== 'stored') this.#hint(entry, place);
    }
    this.#entries.release(entry, stream);
  }
}

function isUnchanged({ effect }: BatchedWrite): boolean {
  return effect.state === undefined;
}
