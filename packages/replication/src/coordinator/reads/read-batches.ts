/**
 * Coordinates client reads, a batch at a time. It asks R replicas, one more when one is late, and others in place of
 * those that refuse or cannot be reached. It merges their answers, replies, and repairs owners that were behind. A
 * batch whose reads cannot be treated alike is split, and each read starts again by itself.
 *
 * Invariants: each read gets one outcome, at the latest at its deadline. The deadline moves while the read waits for
 * memory that is held by other reads that are being answered. The outcome is `ok` only after R distinct nodes have
 * answered, and PR of them must be owners that are not possibly stale. A fallback's answer counts only in sloppy mode,
 * and the outcome is then `degraded`. A corrupt record counts as a refusal. Repairs go only to owners, and are sent
 * after the answer. They use NO_STREAM, because nobody waits for their replies.
 *
 * Any call to the sink may re-enter this class at once with an event, even one that ends the request. (A message to
 * this node itself is a direct call.) So all nodes are chosen before the first is asked, and each loop checks that the
 * entry still serves the same stream.
 *
 * A strict read returns only what W owners hold as durably as the request demands. So the next reader finds whatever an
 * earlier reader has seen (Attiya, Bar-Noy, Dolev 1995). If the answers agree, this already holds. Otherwise the record
 * is first sent to the owners that are behind. While the slot moves, W owners in each of its two replica sets must hold
 * the record, as with a write, because the next reader may ask the new owners.
 */
import { DeadlineQueue, remainingMs } from '../../deadline-queue.ts';
import type { Millis, Reachability, Sender, Wakeups } from '../../effects.ts';
import {
  type FailureCause,
  type FailureReason,
  type FetchMessage,
  type FetchReplyMessage,
  isOutdated,
  MIXED,
  type NodeId,
  type ReadOutcome,
  type ReplicaItem,
  type ReplicateMessage,
  type ReplicateReplyMessage,
  type RequestHeader,
} from '../../wire/messages.ts';
import { type CoordinatorOptions, resolveCoordinatorOptions } from '../../options.ts';
import { ByteBudget } from '../byte-budget.ts';
import { newReadCounters, type ReadCounters } from '../counters.ts';
import { EntryTable } from '../entry-table.ts';
import { lackedBy, mergeBatch } from './batch-answers.ts';
import { type Asked, type BatchedRead, type ReadBatchRequest, ReadEntry } from './read-entry.ts';
import { Waits } from '../waits.ts';
import { STILL_REBUILDING } from '../writes/write-failure.ts';
import { decodeRecordContext } from '../../records/record-codec.ts';
import type { VersionVector } from '../../clocks/version-vector.ts';
import { headersOf, withConfirmed } from './version-checks.ts';

/** The stream number for requests whose replies nobody waits for. */
export const NO_STREAM = 0;

/** The error text for a read that only fallbacks have answered, none of which had the record. */
export const NO_OWNER = 'no owner of the key can be reached, and their fallbacks do not have it';

/**
 * No new read begins while the replicas' answers use more than this share of their memory budget. The remainder is left
 * for further answers to the reads in flight.
 */
const CROWDED = 1 / 4;

interface WaitingBatch<Read extends BatchedRead> {
  readonly request: ReadBatchRequest<Read>;
  readonly deadline: Millis;
}

export interface ReadBatchEffects<Read extends BatchedRead> extends Sender, Wakeups {
  /** Reports the outcome of a read. It is called once for each read. */
  finish(read: Read, outcome: ReadOutcome): void;
}

export interface ReadBatchesDependencies<Read extends BatchedRead> {
  readonly self: NodeId;
  readonly options?: CoordinatorOptions | undefined;
  readonly reach: Reachability;
  readonly out: ReadBatchEffects<Read>;
  /** Returns a new stream number for a read that is split off from its batch. */
  readonly nextStream: () => number;
  /**
   * Whether a sloppy read asks the local replica before the others. It must then answer within the same turn, or the
   * driver must call `selfWaits`.
   */
  readonly asksSelfFirst?: boolean;
}

export class ReadBatches<Read extends BatchedRead> {
  readonly counters: ReadCounters = newReadCounters();
  readonly #deps: ReadBatchesDependencies<Read>;
  readonly #options: Required<CoordinatorOptions>;
  readonly #out: ReadBatchEffects<Read>;
  readonly #entries = new EntryTable(() => new ReadEntry<Read>());
  readonly #deadlines: DeadlineQueue;
  readonly #answers: ByteBudget;
  readonly #waits: Waits;
  /** The queue of batches that wait until other reads release the memory of their large values. */
  #waiting: WaitingBatch<Read>[] = [];
  /** When a read was last answered while other reads waited for memory. It extends the waiting reads' deadlines. */
  #progressAt: Millis = -Infinity;
  /** The number of reads that have no answer yet. */
  unanswered = 0;
  /** The mean size of the records in the latest answers. The driver can use it to keep a batch's answer small. */
  recentRecordBytes = 0;
  #stopped = false;

  constructor(dependencies: ReadBatchesDependencies<Read>) {
    this.#deps = dependencies;
    this.#options = resolveCoordinatorOptions(dependencies.options);
    this.#answers = new ByteBudget(this.#options.readBytesMax);
    this.#waits = new Waits(dependencies.options, dependencies.reach);
    this.#out = dependencies.out;
    this.#deadlines = new DeadlineQueue(this.#out, (stream, at) => this.#entries.get(stream)?.wakeAt === at);
  }

  /** The number of batches that are unanswered, or that still wait for late replicas in order to do read repair. */
  get inFlight(): number {
    return this.#entries.size;
  }

  /** The bytes of the records in the answers to reads in flight. */
  get heldBytes(): number {
    return this.#answers.held;
  }

  /**
   * Begins a batch of reads, or queues it until there is enough memory. Throws RangeError if its stream number is in
   * use, which is a bug in the driver and not a client's mistake.
   */
  start(request: ReadBatchRequest<Read>, now: Millis): void {
    this.unanswered += request.reads.length;
    if (!this.#isCrowded() && this.#waiting.length === 0) return this.#begin(request, now);
    const deadline = now + Math.min(request.header.remainingMs, request.consistency.timeoutMs);
    this.#waiting.push({ request, deadline });
    if (this.#waiting.length === 1) this.#out.wakeAt(deadline);
  }

  /**
   * Whether the replicas' answers use too much memory to begin another read. Before it returns true, it releases the
   * finished reads that only wait for late answers for read repair. Otherwise one stalled node would make all reads
   * wait.
   */
  #isCrowded(): boolean {
    const bytesMax = this.#options.readBytesMax * CROWDED;
    if (this.#answers.held < bytesMax) return false;
    for (const [stream, entry] of this.#entries) if (entry.finished) this.#release(entry, stream);
    return this.#answers.held >= bytesMax;
  }

  /**
   * Begins the next read that waits for memory, and fails waiting reads whose deadline has passed. Only one read begins
   * at a time, because the size of a read is known only once it is answered.
   */
  #beginWaiting(now: Millis): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const { request } = next;
      const deadline = Math.max(next.deadline, this.#progressAt + request.consistency.timeoutMs);
      if (now < deadline && this.#isCrowded()) return this.#out.wakeAt(deadline);
      this.#waiting.shift();
      if (now < deadline) {
        const header = { ...request.header, remainingMs: remainingMs(deadline, now) };
        this.#begin({ ...request, header }, now);
        if (this.#entries.get(request.stream) !== undefined) return;
        // The batch has already ended, so the next one may begin.
        continue;
      }
      const detail = `reads that came before it hold ${this.#answers.held} bytes of large values`;
      this.counters.failed += request.reads.length;
      this.#tell(request, { status: 'failed', reason: 'overload', detail });
    }
  }

  #begin(request: ReadBatchRequest<Read>, now: Millis): void {
    const entry = this.#entries.take(request.stream);
    entry.begin(request, now, this.#waits.hedgeMs, this.#waits.fallbackMs);
    if (this.#stopped) return this.#fail(entry, 'stopping', 'the node is stopping');
    if (entry.deadline <= now) return this.#fail(entry, 'quorum', 'no time left when the read reached its coordinator');
    this.#chooseFirst(entry);
    if (entry.tally.verdict() === 'impossible') return this.#fail(entry, 'unreachable', this.#shortage(entry));
    this.#reschedule(entry);
    const isOwnFirst = entry.asked[0]?.node === this.#deps.self && entry.mayCheckVersions;
    this.#ask(entry, now, isOwnFirst && this.#deps.asksSelfFirst ? 1 : Infinity);
  }

  receive(from: NodeId, message: FetchReplyMessage | ReplicateReplyMessage, now: Millis): void {
    const answered = this.counters.ok;
    this.#receive(from, message, now);
    if (this.#waiting.length === 0) return;
    if (this.counters.ok > answered) this.#progressAt = now;
    this.#beginWaiting(now);
  }

  #receive(from: NodeId, message: FetchReplyMessage | ReplicateReplyMessage, now: Millis): void {
    const entry = this.#entries.get(message.stream);
    const asked = entry?.find(from);
    if (entry === undefined || asked === undefined) return;
    if (message.kind === 'replicate-reply') return this.#given(entry, asked, message.status === 'stored', now);
    if (asked.state !== 'sent' && asked.state !== 'lost') return;
    if (message.reason === MIXED && entry.request.reads.length > 1 && !entry.finished)
      return message.records.length === entry.addresses.length ? this.#divide(entry, message, now) : this.#split(entry);
    if (message.status !== 'ok' || message.records.length !== entry.addresses.length) {
      entry.refused = true;
      if (isOutdated(message.reason)) entry.isOutdated = true;
      if (message.reason === 'filling') entry.filling++;
      if (message.reason === 'corrupt') entry.noteCorruption(from);
      return this.#lose(entry, asked, now);
    }
    const bytes = message.records.reduce((sum, record) => sum + (record?.length ?? 0), 0);
    this.recentRecordBytes += Math.trunc((bytes / entry.addresses.length - this.recentRecordBytes) / 4);
    if (!this.#hold(entry, bytes))
      return entry.finished || entry.isSettling ? this.#lose(entry, asked, now) : this.#split(entry);
    asked.state = 'answered';
    asked.records = entry.held === undefined ? message.records : withConfirmed(message.records, entry.own);
    if (message.role === 'fallback') asked.role = 'fallback';
    entry.tally.answer(from, message.role, message.doubt);
    if (from === this.#deps.self && entry.mayCheckVersions && this.#deps.asksSelfFirst) {
      entry.own = message.records;
      entry.held = headersOf(message.records);
      this.#ask(entry, now);
      if (!this.#entries.holds(entry, message.stream)) return;
    }
    if (entry.finished) this.#compare(entry);
    else this.#judge(entry, now);
  }

  /** The local replica waits for its disk, so the others are asked without its answer. */
  selfWaits(stream: number, now: Millis): void {
    const entry = this.#entries.get(stream);
    if (entry !== undefined) this.#ask(entry, now);
  }

  /** The connection to the node is lost, so the node will not answer. */
  unreachable(node: NodeId, now: Millis): void {
    if (node === this.#deps.self) return;
    for (const [, entry] of this.#entries) {
      const asked = entry.find(node);
      if (asked !== undefined) this.#lose(entry, asked, now);
    }
  }

  /** Call this when the request to the node was dropped before it was sent. The read stops waiting for that node. */
  undelivered(stream: number, node: NodeId, now: Millis): void {
    const entry = this.#entries.get(stream);
    const asked = entry?.find(node);
    if (entry !== undefined && asked !== undefined) this.#lose(entry, asked, now);
  }

  tick(now: Millis): void {
    this.#deadlines.drain(now, (stream) => {
      const entry = this.#entries.get(stream);
      if (entry !== undefined) this.#onTime(entry, now);
    });
    if (this.#waiting.length > 0) this.#beginWaiting(now);
  }

  /** Fails every unanswered read with the reason `stopping`. Later calls of `start` fail their reads too. */
  stop(_now: Millis): void {
    this.#stopped = true;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { request } of waiting)
      this.#tell(request, { status: 'failed', reason: 'stopping', detail: 'the node is stopping' });
    for (const [stream, entry] of this.#entries) {
      if (entry.finished) this.#release(entry, stream);
      else this.#fail(entry, 'stopping', 'the node is stopping');
    }
  }

  /** Queues each read as a batch of its own. They begin one after the other, because their records may be large. */
  #split(entry: ReadEntry<Read>, request = entry.request): void {
    const { deadline } = entry;
    this.#release(entry, entry.stream);
    if (request.reads.length === 1) return void this.#waiting.push({ request, deadline });
    for (const read of request.reads)
      this.#waiting.push({ request: { ...request, stream: this.#deps.nextStream(), reads: [read] }, deadline });
  }

  /** Starts the batch again as two: the reads that a replica can answer at once, and those that wait for its disk. */
  #divide(entry: ReadEntry<Read>, { records }: FetchReplyMessage, now: Millis): void {
    const { request } = entry;
    const header = { ...request.header, remainingMs: remainingMs(entry.deadline, now) };
    this.#release(entry, entry.stream);
    for (const reads of Map.groupBy(request.reads, (_, at) => records[at] === undefined).values())
      this.#begin({ ...request, header, stream: this.#deps.nextStream(), reads }, now);
  }

  /** Schedules a wake-up for the batch's next timeout. An earlier wake-up is kept, because waking early is harmless. */
  #reschedule(entry: ReadEntry<Read>): void {
    let at = entry.deadline;
    if (!entry.finished) at = Math.min(at, entry.fallbackAt, entry.mayAskOwner ? entry.hedgeAt : Infinity);
    if (at >= entry.wakeAt) return;
    entry.wakeAt = at;
    this.#deadlines.schedule(at, entry.stream);
  }

  #onTime(entry: ReadEntry<Read>, now: Millis): void {
    const stream = entry.stream;
    entry.wakeAt = Infinity;
    if (now >= entry.deadline) return this.#expire(entry, now);
    if (!entry.finished && now >= entry.hedgeAt) this.#hedge(entry, now);
    if (this.#entries.holds(entry, stream) && !entry.finished && now >= entry.fallbackAt)
      this.#replaceSilent(entry, now);
    if (this.#entries.holds(entry, stream)) this.#reschedule(entry);
  }

  #expire(entry: ReadEntry<Read>, now: Millis): void {
    if (entry.finished) return this.#release(entry, entry.stream);
    if (entry.isSettling) return this.#fail(entry, 'quorum', 'too few owners stored the value of the read in time');
    if (entry.tally.verdict() === 'met') return this.#failShort(entry);
    this.#fail(
      entry,
      'quorum',
      `${progress(entry)} in ${Math.round(now - entry.startedAt)} ms${stillComparing(entry)}`,
    );
  }

  #hedge(entry: ReadEntry<Read>, now: Millis): void {
    entry.hedgeAt = now + this.#waits.hedgeMs;
    if (!entry.chooseOwner(this.#deps.self, this.#deps.reach)) return;
    this.counters.hedges++;
    this.#ask(entry, now);
  }

  /** Asks enough fallbacks to reach R, when owners seem reachable but have been silent for a long time. */
  #replaceSilent(entry: ReadEntry<Read>, now: Millis): void {
    entry.fallbackAt = Infinity;
    const missing = entry.request.consistency.r - entry.tally.answered;
    for (let i = 0; i < missing && this.#chooseFallback(entry); i++);
    this.#ask(entry, now);
  }

  #chooseFirst(entry: ReadEntry<Read>): void {
    const { row, consistency, repair } = entry.request;
    const all = repair || consistency.r >= row.length;
    const wanted = all ? row.length : Math.max(consistency.r, consistency.pr);
    for (let i = 0; i < wanted && entry.chooseOwner(this.#deps.self, this.#deps.reach); i++);
    this.#topUp(entry);
  }

  /** Chooses more nodes to ask, until the chosen nodes can form the quorum or no node is left. */
  #topUp(entry: ReadEntry<Read>): void {
    while (entry.tally.verdict() === 'impossible') {
      if (!entry.chooseOwner(this.#deps.self, this.#deps.reach) && !this.#chooseFallback(entry)) return;
    }
  }

  #chooseFallback(entry: ReadEntry<Read>): boolean {
    // An owner that has refused as outdated is up, so no fallback holds its writes.
    const chosen = !entry.isOutdated && entry.chooseFallback(this.#deps.self, this.#deps.reach);
    if (chosen) this.counters.standIns++;
    return chosen;
  }

  /** Sends the `fetch` request to the first `most` chosen nodes, skipping the nodes that have been asked already. */
  #ask(entry: ReadEntry<Read>, now: Millis, most = Infinity): void {
    const { stream, reads } = entry.request;
    let fetch: FetchMessage | undefined;
    for (let i = 0; i < Math.min(most, entry.asked.length) && this.#entries.holds(entry, stream); i++) {
      const asked = entry.asked[i] as Asked;
      if (asked.state !== 'chosen') continue;
      asked.state = 'sent';
      fetch ??= {
        kind: 'fetch',
        stream,
        header: headerOf(entry, now),
        addresses: entry.addresses,
        durability: entry.sloppy ? undefined : entry.request.consistency.durability,
        isBatch: reads.length > 1 ? true : undefined,
      };
      if (entry.request.takesOutlines) fetch = { ...fetch, takesOutlines: true };
      const { held } = entry;
      this.#out.send(asked.node, held === undefined ? fetch : { ...fetch, held });
    }
  }

  #lose(entry: ReadEntry<Read>, asked: Asked, now: Millis): void {
    if (asked.state === 'given') return this.#given(entry, asked, false, now);
    if (asked.state !== 'sent' && asked.state !== 'chosen') return;
    asked.state = 'lost';
    entry.tally.lose(asked.node);
    if (entry.finished) this.#settle(entry, entry.stream);
    else this.#judge(entry, now);
  }

  #judge(entry: ReadEntry<Read>, now: Millis): void {
    if (entry.tally.verdict() === 'met') {
      if (this.#conclude(entry, now)) return;
      // The quorum is still met, so there are enough answers, but they do not give a usable result.
      if (entry.tally.verdict() === 'met') return this.#widen(entry, now);
    }
    this.#topUp(entry);
    if (entry.tally.verdict() === 'impossible') {
      const reason = whyImpossible(entry);
      const why =
        reason === 'filling' && entry.filling > 0 ? STILL_REBUILDING : `${this.#shortage(entry)}${whereCorrupt(entry)}`;
      return this.#fail(entry, reason, `${progress(entry)} after ${Math.round(now - entry.startedAt)} ms: ${why}`);
    }
    this.#ask(entry, now);
  }

  /**
   * Asks more nodes when the answers so far give no usable result, for example because they lack a write that the
   * reader has seen. It asks all other owners, or the fallbacks if no owner is left.
   */
  #widen(entry: ReadEntry<Read>, now: Millis): void {
    while (entry.chooseOwner(this.#deps.self, this.#deps.reach));
    if (entry.tally.open === 0) while (this.#chooseFallback(entry));
    if (entry.tally.open === 0) return this.#failShort(entry);
    this.counters.widened++;
    this.#ask(entry, now);
  }

  /**
   * Merges the replicas' answers, and then answers the reads or splits the batch. Returns false if a single read needs
   * more answers: the quorum is not met without the corrupt records, only fallbacks say that there is no record, or the
   * record is older than what the reader has seen.
   */
  #conclude(entry: ReadEntry<Read>, now: Millis): boolean {
    if (!this.#merge(entry)) {
      // The merge needs values that outlines (records without their large value) have left out, so restart each read by
      // itself. Reads from a larger batch may still accept outlines, because only some of them may need values. Use a
      // new stream, so that late outlines do not count as answers to the restarted read.
      const takesOutlines = entry.request.reads.length > 1;
      this.#split(entry, { ...entry.request, takesOutlines, stream: this.#deps.nextStream() });
      return true;
    }
    const { merged, request, tally } = entry;
    if (tally.verdict() !== 'met' || isUnknown(entry) || isBehind(merged[0], request.includes)) {
      if (request.reads.length === 1) return false;
      this.#split(entry);
    } else if (entry.sloppy || merged.every((record) => record === undefined)) this.#answer(entry);
    else {
      entry.isSettling = true;
      this.#give(entry, now);
    }
    return true;
  }

  /** Sends the record of a strict read to owners that are behind. Answers the read once W owners hold the record. */
  #give(entry: ReadEntry<Read>, now: Millis): void {
    const { stream, request } = entry;
    const { w } = request.consistency;
    const holders = entry.asked.filter((asked) => asked.state === 'answered' && lackedBy(asked, entry).length === 0);
    const isShort = (row: readonly NodeId[], of: readonly Asked[]): boolean =>
      countIn(row, of) < Math.min(w, row.length);
    const rows = (request.rows ?? [request.row]).filter((row) => isShort(row, holders));
    if (rows.length === 0) return this.#answer(entry);
    for (const row of rows) {
      while (isShort(row, entry.able())) {
        if (entry.chooseOwnerOf(row, this.#deps.self, this.#deps.reach)) continue;
        const detail = `only ${countIn(row, holders)} of W=${w} owners hold what was read, and the others cannot be reached`;
        return this.#fail(entry, 'unreachable', detail);
      }
    }
    for (const asked of entry.asked) {
      if (!this.#entries.holds(entry, stream) || entry.finished) return;
      const items = asked.state === 'chosen' || asked.state === 'answered' ? lackedBy(asked, entry) : [];
      if (items.length === 0) continue;
      asked.state = 'given';
      asked.records = entry.merged;
      this.counters.readRepairs += items.length;
      this.#out.send(asked.node, { ...repairMessage(entry, items), stream, header: headerOf(entry, now) });
    }
  }

  /** Handles an owner's reply to the repair that a strict read has sent. `isStored` is true if the repair is stored. */
  #given(entry: ReadEntry<Read>, asked: Asked, isStored: boolean, now: Millis): void {
    if (asked.state !== 'given') return;
    asked.state = isStored ? 'answered' : 'lost';
    if (entry.finished) this.#settle(entry, entry.stream);
    else this.#give(entry, now);
  }

  #answer(entry: ReadEntry<Read>): void {
    const {
      stream,
      tally,
      merged,
      request: { reads, consistency },
    } = entry;
    const { answered } = tally;
    const degraded = tally.owners < consistency.r;
    entry.isSettling = false;
    entry.finished = true;
    this.counters.ok += reads.length;
    if (degraded) this.counters.degradedReads += reads.length;
    this.unanswered -= reads.length;
    for (let i = 0, at = 0; i < reads.length; i++) {
      const read = reads[i] as Read;
      const outcome = { status: 'ok', record: merged[at++], answered, degraded } as const;
      if (read.elements === undefined) this.#out.finish(read, outcome);
      else this.#out.finish(read, { ...outcome, elements: merged.slice(at, (at += read.elements.length)) });
    }
    if (this.#entries.holds(entry, stream)) this.#repair(entry);
    this.#settle(entry, stream);
  }

  /**
   * Merges the replicas' answers into `entry.merged`. Returns false, and changes nothing, if the merge needs large
   * values that the replicas have left out of their answers (records/outline.ts).
   */
  #merge(entry: ReadEntry<Read>): boolean {
    const { records, corrupt, needsValues } = mergeBatch(entry.request, entry.answers(), this.#deps.self);
    if (needsValues) return false;
    entry.merged = records;
    for (const asked of corrupt) {
      this.counters.corruptAnswers++;
      entry.refused = true;
      entry.noteCorruption(asked.node);
      asked.state = 'lost';
      asked.records = [];
      entry.tally.withdraw(asked.node);
    }
    return true;
  }

  /**
   * Merges an answer that arrived after the read was answered, and repairs the stale owners. The late answer may be
   * older or newer than the earlier ones.
   */
  #compare(entry: ReadEntry<Read>): void {
    const stream = entry.stream;
    if (this.#merge(entry)) this.#repair(entry);
    this.#settle(entry, stream);
  }

  #repair(entry: ReadEntry<Read>): void {
    const { stream } = entry;
    if (entry.asked.every(({ records }) => records === entry.merged)) return;
    for (const asked of entry.answers()) {
      if (!this.#entries.holds(entry, stream)) return;
      const items = asked.role === 'owner' ? lackedBy(asked, entry) : [];
      if (items.length === 0) continue;
      // Treat this owner as up to date from now on, so that a later answer of another node does not cause a second
      // repair.
      asked.records = entry.merged;
      this.counters.readRepairs += items.length;
      this.#out.send(asked.node, repairMessage(entry, items));
    }
  }

  /** Fails a read that has enough answers but still no usable result. */
  #failShort(entry: ReadEntry<Read>): void {
    const { tally, request } = entry;
    // An owner uses a later ring. The read can be retried with the owners of that ring.
    if (entry.isOutdated) this.#fail(entry, 'outdated', NO_OWNER);
    else if (tally.owners === 0 && request.includes === undefined)
      this.#fail(entry, 'unreachable', NO_OWNER, 'no-copy');
    else this.#fail(entry, 'quorum', whyBehind(entry));
  }

  #fail(entry: ReadEntry<Read>, reason: FailureReason, detail: string, cause?: FailureCause): void {
    const { request } = entry;
    this.counters.failed += request.reads.length;
    this.#release(entry, request.stream);
    this.#tell(request, { status: 'failed', reason, detail, cause });
  }

  #tell({ reads }: ReadBatchRequest<Read>, failure: ReadOutcome): void {
    this.unanswered -= reads.length;
    for (const read of reads) this.#out.finish(read, failure);
  }

  #settle(entry: ReadEntry<Read>, stream: number): void {
    if (this.#entries.holds(entry, stream) && entry.settled) this.#release(entry, stream);
  }

  /** Reserves memory for a replica's answer. Returns false if the memory budget has no room for the answer. */
  #hold(entry: ReadEntry<Read>, bytes: number): boolean {
    if (!this.#answers.take(bytes, entry.heldBytes)) return false;
    entry.heldBytes += bytes;
    return true;
  }

  #release(entry: ReadEntry<Read>, stream: number): void {
    this.#answers.give(entry.heldBytes);
    this.#entries.release(entry, stream);
  }

  #shortage(entry: ReadEntry<Read>): string {
    const { r, pr } = entry.request.consistency;
    const primaries = pr > 0 ? `, PR=${pr}` : '';
    return `can reach ${entry.tally.answered + entry.tally.open} of R=${r} nodes${primaries}${stillComparing(entry)}`;
  }
}

function countIn(row: readonly NodeId[], asked: readonly Asked[]): number {
  return asked.filter(({ node }) => row.includes(node)).length;
}

function headerOf({ request, deadline }: ReadEntry, now: Millis): RequestHeader {
  return { ...request.header, remainingMs: remainingMs(deadline, now) };
}

/** Builds a read repair message. It gets a full request timeout of its own, because the client has its answer. */
function repairMessage(entry: ReadEntry, items: readonly ReplicaItem[]): ReplicateMessage {
  const { header, consistency } = entry.request;
  return {
    kind: 'replicate',
    stream: NO_STREAM,
    header: { ...header, remainingMs: consistency.timeoutMs },
    purpose: 'repair',
    hintFor: undefined,
    durability: consistency.durability,
    items,
  };
}

function progress(entry: ReadEntry): string {
  const { r, pr } = entry.request.consistency;
  return `read from ${entry.tally.answered} of R=${r}${pr > 0 ? `, PR=${pr}` : ''}`;
}

/**
 * Returns a suffix for an error message, or '' if no possibly stale owner matters to the read. The suffix mentions
 * those owners and tells the client to retry, because they count for the quorum again once they have been compared.
 */
function stillComparing({ request, tally }: ReadEntry): string {
  const { mode, pr } = request.consistency;
  if (tally.doubtful === 0 || (mode !== 'strict' && pr === 0)) return '';
  const who = tally.doubtful === 1 ? 'an owner is' : `${tally.doubtful} owners are`;
  return `; ${who} still comparing with the others after a start: try again in a few seconds`;
}

function whereCorrupt({ corruptAt }: ReadEntry): string {
  return corruptAt === '' ? '' : `; the data of this key is corrupt at ${corruptAt}`;
}

function whyImpossible({ isOutdated, refused, filling, tally, sloppy }: ReadEntry): FailureReason {
  if (isOutdated) return 'outdated';
  if (tally.isShortOnlyOf(filling + (sloppy ? 0 : tally.doubtful))) return 'filling';
  return refused ? 'refused' : 'unreachable';
}

/**
 * Whether only fallbacks have answered, and a record is absent. A fallback holds only the writes that it took for an
 * owner, so the key may still exist.
 */
function isUnknown({ tally, merged }: ReadEntry): boolean {
  return tally.owners === 0 && merged.includes(undefined);
}

export function isBehind(record: Uint8Array | undefined, includes: VersionVector | undefined): boolean {
  if (includes === undefined || includes.isEmpty) return false;
  return record === undefined || !decodeRecordContext(record).includes(includes);
}

function whyBehind(entry: ReadEntry): string {
  return `${progress(entry)}, and none of them holds all that this connection has seen of the key`;
}
