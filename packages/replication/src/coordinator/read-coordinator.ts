/**
 * Runs client reads: asks R replicas, one more when one is late, others in place of those that refuse or cannot be reached;
 * merges, answers, and brings owners that were behind up to date.
 *
 * Invariants: one outcome per request, at the latest at its deadline. `ok` only after R distinct nodes have answered, PR of
 * them owners that are sure of their log. What a fallback answers counts in sloppy mode only, and then the outcome says
 * `degraded`. A damaged record is a refusal. Repairs go to owners only, are sent after the answer, and nobody waits for
 * their replies: they travel under NO_STREAM.
 *
 * Any call of the sink may come back in at once with an event, even one that ends the request (a message to this node itself
 * is a direct call); hence nodes are all chosen before the first is asked, and each loop looks whether the entry still
 * serves the same stream.
 *
 * A strict read answers only with what W owners hold, each as durably as the request wants: what one reader was shown, the next one
 * finds too (Attiya, Bar-Noy, Dolev 1995). Where the answers agree, that is so already; else the owners that are behind are given the
 * record first. While the slot moves, W owners in each of its two rows must hold it, as with a write: the next reader may ask the new ones.
 */
import { DeadlineQueue, remainingMs } from '../deadline-queue.ts';
import type { Millis, Reachability, ReadEffects } from '../effects.ts';
import {
  type FailureReason,
  type FetchMessage,
  type FetchReplyMessage,
  isOutdated,
  type NodeId,
  type ReadOutcome,
  type ReplicateMessage,
  type ReplicateReplyMessage,
  type RequestHeader,
} from '../messages.ts';
import { type CoordinatorOptions, resolveCoordinatorOptions } from '../options.ts';
import { ByteBudget } from './byte-budget.ts';
import { newReadCounters, type ReadCounters } from './counters.ts';
import { EntryTable } from './entry-table.ts';
import { mergeAnswers } from './merge-answers.ts';
import { type Asked, ReadEntry, type ReadRequest } from './read-entry.ts';
import { holdsState, staleOwners } from './read-repair.ts';
import { STILL_FILLING } from './write-failure.ts';
import { decodeRecordContext } from '../record-codec.ts';
import type { VersionVector } from '../version-vector.ts';

export type { ReadRequest } from './read-entry.ts';

/** The stream of requests whose replies nobody waits for. */
export const NO_STREAM = 0;

/**
 * An answer is late when it takes this many times the current mean. When all nodes are slow, more requests would only
 * make them slower.
 */
const LATE = 3;
/** The weight of the latest answer in the mean answer time. */
const RECENT = 1 / 64;

const NO_OWNER = 'no owner of the key can be reached, and those who stand in for them have not been given it';

/** No read begins while answers hold more than this share of their budget: each read may still get more answers. */
const CROWDED = 1 / 4;

interface WaitingRead {
  readonly request: ReadRequest;
  readonly deadline: Millis;
}

export interface ReadCoordinatorDependencies {
  readonly self: NodeId;
  readonly options?: CoordinatorOptions;
  readonly reach: Reachability;
  readonly out: ReadEffects;
}

export class ReadCoordinator {
  readonly counters: ReadCounters = newReadCounters();
  readonly #self: NodeId;
  readonly #options: Required<CoordinatorOptions>;
  readonly #reach: Reachability;
  readonly #out: ReadEffects;
  readonly #entries = new EntryTable(() => new ReadEntry());
  readonly #deadlines: DeadlineQueue;
  readonly #answers: ByteBudget;
  /** How long other nodes take to answer, lately. */
  #answerMs: Millis = 0;
  /** Reads that wait until others release large values. First come, first served. */
  #waiting: WaitingRead[] = [];
  #unanswered = 0;
  #stopped = false;

  constructor(dependencies: ReadCoordinatorDependencies) {
    this.#self = dependencies.self;
    this.#options = resolveCoordinatorOptions(dependencies.options);
    this.#answers = new ByteBudget(this.#options.readBytesMax);
    this.#reach = dependencies.reach;
    this.#out = dependencies.out;
    this.#deadlines = new DeadlineQueue(this.#out, (stream, at) => this.#entries.get(stream)?.wakeAt === at);
  }

  /** Requests whose entry is held: not answered, or answered and still waiting for late answers to compare. */
  get inFlight(): number {
    return this.#entries.size;
  }

  /** Requests that have no answer yet. */
  get unanswered(): number {
    return this.#unanswered;
  }

  /** Bytes of records that answers to reads in flight hold. */
  get heldBytes(): number {
    return this.#answers.held;
  }

  /** Begins a read, or has it wait for room. Throws RangeError for a stream in use: a mistake of the driver, not of a client. */
  start(request: ReadRequest, now: Millis): void {
    this.#unanswered++;
    if (!this.#isCrowded() && this.#waiting.length === 0) return this.#begin(request, now);
    const deadline = now + Math.min(request.header.remainingMs, request.consistency.timeoutMs);
    this.#waiting.push({ request, deadline });
    if (this.#waiting.length === 1) this.#out.wakeAt(deadline);
  }

  /**
   * Answered reads that only wait for late answers to compare give up their room. Otherwise one stalled node would make
   * all reads wait.
   */
  #isCrowded(): boolean {
    const bytesMax = this.#options.readBytesMax * CROWDED;
    if (this.#answers.held < bytesMax) return false;
    for (const [stream, entry] of this.#entries) if (entry.finished) this.#release(entry, stream);
    return this.#answers.held >= bytesMax;
  }

  /** Begins one waiting read. Its size is known only once it is answered here, and then the next may begin. */
  #beginWaiting(now: Millis): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const { request, deadline } = next;
      if (now < deadline && this.#isCrowded()) return this.#out.wakeAt(deadline);
      this.#waiting.shift();
      if (now < deadline) {
        const header = { ...request.header, remainingMs: remainingMs(deadline, now) };
        this.#begin({ ...request, header }, now);
        if (this.#entries.get(request.stream) !== undefined) return;
        // It could not even be tried.
        continue;
      }
      const detail = `reads that came before it hold ${this.#answers.held} bytes of large values`;
      this.counters.failed++;
      this.#tell(request, { status: 'failed', reason: 'overload', detail });
    }
  }

  #begin(request: ReadRequest, now: Millis): void {
    const entry = this.#entries.take(request.stream);
    entry.begin(request, now, this.#hedgeAfterMs, this.#options.standInAfterMs);
    if (this.#stopped) return this.#fail(entry, 'stopping', 'the node is stopping');
    if (entry.deadline <= now) return this.#fail(entry, 'quorum', 'no time left when the read reached its coordinator');
    this.#chooseFirst(entry);
    if (entry.tally.verdict() === 'impossible') return this.#fail(entry, 'unreachable', this.#shortage(entry));
    this.#reschedule(entry);
    this.#ask(entry, now);
  }

  receive(from: NodeId, message: FetchReplyMessage | ReplicateReplyMessage, now: Millis): void {
    this.#receive(from, message, now);
    if (this.#waiting.length > 0) this.#beginWaiting(now);
  }

  #receive(from: NodeId, message: FetchReplyMessage | ReplicateReplyMessage, now: Millis): void {
    const entry = this.#entries.get(message.stream);
    const asked = entry?.find(from);
    if (entry === undefined || asked === undefined) return;
    if (message.kind === 'replicate-reply') return this.#given(entry, asked, message.status === 'stored', now);
    if (asked.state !== 'sent' && asked.state !== 'lost') return;
    if (message.status !== 'ok' || message.records.length !== 1) {
      entry.refused = true;
      if (isOutdated(message.reason)) entry.isOutdated = true;
      if (message.reason === 'filling') entry.filling++;
      if (message.reason === 'corrupt') entry.noteDamage(from);
      return this.#lose(entry, asked, now);
    }
    if (!this.#hold(entry, message.records[0]?.length ?? 0)) {
      entry.isCrowdedOut = true;
      return this.#lose(entry, asked, now);
    }
    if (from !== this.#self) this.#answerMs += (now - asked.askedMs - this.#answerMs) * RECENT;
    asked.state = 'answered';
    asked.record = message.records[0];
    if (message.role === 'fallback') asked.role = 'fallback';
    entry.tally.answer(from, message.role, message.doubt);
    if (entry.finished) this.#compare(entry);
    else this.#judge(entry, now);
  }

  /** The connection to the node is lost, so the node will not answer. */
  unreachable(node: NodeId, now: Millis): void {
    if (node === this.#self) return;
    for (const [, entry] of this.#entries) {
      const asked = entry.find(node);
      if (asked !== undefined) this.#lose(entry, asked, now);
    }
  }

  /** The question was dropped on its way out: the node will not answer this one. */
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

  /** Ends every request with `stopping`. Later starts fail. */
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

  // Time.

  /** Makes sure that the entry is checked in time. Waking early is harmless. */
  #reschedule(entry: ReadEntry): void {
    let at = entry.deadline;
    if (!entry.finished) at = Math.min(at, entry.standInAt, entry.mayAskOwner ? entry.hedgeAt : Infinity);
    if (at >= entry.wakeAt) return;
    entry.wakeAt = at;
    this.#deadlines.schedule(at, entry.stream);
  }

  #onTime(entry: ReadEntry, now: Millis): void {
    const stream = entry.stream;
    entry.wakeAt = Infinity;
    if (now >= entry.deadline) return this.#expire(entry, now);
    if (!entry.finished && now >= entry.hedgeAt) this.#hedge(entry, now);
    if (this.#entries.holds(entry, stream) && !entry.finished && now >= entry.standInAt)
      this.#replaceSilent(entry, now);
    if (this.#entries.holds(entry, stream)) this.#reschedule(entry);
  }

  #expire(entry: ReadEntry, now: Millis): void {
    if (entry.finished) return this.#release(entry, entry.stream);
    if (entry.isSettling) return this.#fail(entry, 'quorum', 'too few owners took over in time what was read');
    if (entry.tally.verdict() === 'met') return this.#failShort(entry);
    this.#fail(
      entry,
      'quorum',
      `${progress(entry)} in ${Math.round(now - entry.startedAt)} ms${stillComparing(entry)}`,
    );
  }

  get #hedgeAfterMs(): Millis {
    return Math.max(this.#options.hedgeAfterMs, LATE * this.#answerMs);
  }

  #hedge(entry: ReadEntry, now: Millis): void {
    entry.hedgeAt = now + this.#hedgeAfterMs;
    if (!entry.chooseOwner(this.#self, this.#reach)) return;
    this.counters.hedges++;
    this.#ask(entry, now);
  }

  /** Asks as many fallbacks as R lacks, when owners seem reachable but have been silent for long. */
  #replaceSilent(entry: ReadEntry, now: Millis): void {
    entry.standInAt = Infinity;
    const missing = entry.request.consistency.r - entry.tally.answered;
    for (let i = 0; i < missing && this.#chooseFallback(entry); i++);
    this.#ask(entry, now);
  }

  // Whom to ask.

  #chooseFirst(entry: ReadEntry): void {
    const { row, consistency, repair } = entry.request;
    const all = repair || consistency.r >= row.length;
    const wanted = all ? row.length : Math.max(consistency.r, consistency.pr);
    for (let i = 0; i < wanted && entry.chooseOwner(this.#self, this.#reach); i++);
    this.#topUp(entry);
  }

  /** Chooses more nodes until the quorum is within reach again, or nobody is left. */
  #topUp(entry: ReadEntry): void {
    while (entry.tally.verdict() === 'impossible') {
      if (!entry.chooseOwner(this.#self, this.#reach) && !this.#chooseFallback(entry)) return;
    }
  }

  #chooseFallback(entry: ReadEntry): boolean {
    const chosen = entry.chooseFallback(this.#self, this.#reach);
    if (chosen) this.counters.standIns++;
    return chosen;
  }

  /** Sends the question to all that were chosen and not asked yet. */
  #ask(entry: ReadEntry, now: Millis): void {
    const { stream, address } = entry.request;
    let fetch: FetchMessage | undefined;
    for (let i = 0; i < entry.asked.length && this.#entries.holds(entry, stream); i++) {
      const asked = entry.asked[i] as Asked;
      if (asked.state !== 'chosen') continue;
      asked.state = 'sent';
      asked.askedMs = now;
      fetch ??= {
        kind: 'fetch',
        stream,
        header: headerOf(entry, now),
        addresses: [address],
        ...(entry.sloppy ? undefined : { durability: entry.request.consistency.durability }),
      };
      this.#out.send(asked.node, fetch);
    }
  }

  #lose(entry: ReadEntry, asked: Asked, now: Millis): void {
    if (asked.state === 'given') return this.#given(entry, asked, false, now);
    if (asked.state !== 'sent' && asked.state !== 'chosen') return;
    asked.state = 'lost';
    entry.tally.lose(asked.node);
    if (entry.finished) this.#settle(entry, entry.stream);
    else this.#judge(entry, now);
  }

  // The answer, and after it.

  #judge(entry: ReadEntry, now: Millis): void {
    if (entry.tally.verdict() === 'met') {
      if (this.#conclude(entry, now)) return;
      // Still met: the answers are enough in number, and behind what the reader has seen.
      if (entry.tally.verdict() === 'met') return this.#widen(entry, now);
    }
    this.#topUp(entry);
    if (entry.tally.verdict() === 'impossible') {
      const reason = whyImpossible(entry);
      const why =
        reason === 'filling' && entry.filling > 0 ? STILL_FILLING : `${this.#shortage(entry)}${whereDamaged(entry)}`;
      return this.#fail(entry, reason, `${progress(entry)} after ${Math.round(now - entry.startedAt)} ms: ${why}`);
    }
    this.#ask(entry, now);
  }

  /** The answer lacks what the reader has seen. Asks all other owners, or the fallbacks if there are none. */
  #widen(entry: ReadEntry, now: Millis): void {
    while (entry.chooseOwner(this.#self, this.#reach));
    if (entry.tally.open === 0) while (this.#chooseFallback(entry));
    if (entry.tally.open === 0) return this.#failShort(entry);
    this.counters.widened++;
    this.#ask(entry, now);
  }

  /**
   * Merges and answers. False if damaged records turned up and the quorum is not met without them, if only fallbacks say that there is no
   * record, or if it is behind what the reader has seen.
   */
  #conclude(entry: ReadEntry, now: Millis): boolean {
    const record = this.#merge(entry);
    if (entry.tally.verdict() !== 'met' || isUnknown(entry, record) || isBehind(record, entry.request.includes))
      return false;
    entry.merged = record;
    if (entry.sloppy || record === undefined) this.#answer(entry);
    else {
      entry.isSettling = true;
      this.#give(entry, now);
    }
    return true;
  }

  /** Gives the record of a strict read to owners that are behind, until W hold it: then it is the answer. */
  #give(entry: ReadEntry, now: Millis): void {
    const { stream, request } = entry;
    const { w } = request.consistency;
    const merged = entry.merged as Uint8Array;
    const holders = entry.asked.filter(({ state, record }) => state === 'answered' && holdsState(record, merged));
    const isShort = (row: readonly NodeId[], of: readonly Asked[]): boolean =>
      countIn(row, of) < Math.min(w, row.length);
    const rows = (request.rows ?? [request.row]).filter((row) => isShort(row, holders));
    if (rows.length === 0) return this.#answer(entry);
    for (const row of rows) {
      while (isShort(row, entry.able())) {
        if (entry.chooseOwnerOf(row, this.#self, this.#reach)) continue;
        const detail = `only ${countIn(row, holders)} of W=${w} owners hold what was read, and the others cannot be reached`;
        return this.#fail(entry, 'unreachable', detail);
      }
    }
    const message = { ...repairMessage(entry, merged), stream, header: headerOf(entry, now) };
    for (const asked of entry.asked) {
      const isBehind = asked.state === 'chosen' || (asked.state === 'answered' && !holdsState(asked.record, merged));
      if (!isBehind) continue;
      if (!this.#entries.holds(entry, stream) || entry.finished) return;
      asked.state = 'given';
      asked.record = merged;
      this.counters.readRepairs++;
      this.#out.send(asked.node, message);
    }
  }

  /** Handles an owner's reply to the record that it was given: stored or not. */
  #given(entry: ReadEntry, asked: Asked, isStored: boolean, now: Millis): void {
    if (asked.state !== 'given') return;
    asked.state = isStored ? 'answered' : 'lost';
    if (entry.finished) this.#settle(entry, entry.stream);
    else this.#give(entry, now);
  }

  #answer(entry: ReadEntry): void {
    const { stream, tally, merged: record } = entry;
    const degraded = tally.owners < entry.request.consistency.r;
    entry.isSettling = false;
    entry.finished = true;
    this.counters.ok++;
    if (degraded) this.counters.degradedReads++;
    this.#tell(entry.request, { status: 'ok', record, answered: tally.answered, degraded });
    if (this.#entries.holds(entry, stream)) this.#repair(entry);
    this.#settle(entry, stream);
  }

  #merge(entry: ReadEntry): Uint8Array | undefined {
    const { record, damaged } = mergeAnswers(entry.answers(), this.#self, entry.request.rule);
    for (const asked of damaged) {
      this.counters.corruptAnswers++;
      entry.refused = true;
      entry.noteDamage(asked.node);
      asked.state = 'lost';
      asked.record = undefined;
      entry.tally.withdraw(asked.node);
    }
    return record;
  }

  /** A late answer: it may be behind, or ahead of what the others said. */
  #compare(entry: ReadEntry): void {
    const stream = entry.stream;
    entry.merged = this.#merge(entry);
    this.#repair(entry);
    this.#settle(entry, stream);
  }

  #repair(entry: ReadEntry): void {
    const { merged, stream } = entry;
    if (merged === undefined) return;
    const stale = staleOwners(entry.answers(), merged);
    if (stale.length === 0) return;
    const message = repairMessage(entry, merged);
    for (const asked of stale) {
      if (!this.#entries.holds(entry, stream)) return;
      // From now on it counts as up to date: a later answer of another node does not repair it twice.
      asked.record = merged;
      this.counters.readRepairs++;
      this.#out.send(asked.node, message);
    }
  }

  /** Fails a read that has enough answers but still no usable result. */
  #failShort(entry: ReadEntry): void {
    const { tally, request } = entry;
    // An owner uses a later ring. The read can be retried with the owners of that ring.
    if (entry.isOutdated) this.#fail(entry, 'outdated', NO_OWNER);
    else if (tally.owners === 0 && request.includes === undefined) this.#fail(entry, 'unreachable', NO_OWNER);
    else this.#fail(entry, 'quorum', whyBehind(entry));
  }

  #fail(entry: ReadEntry, reason: FailureReason, detail: string): void {
    const { request } = entry;
    this.counters.failed++;
    this.#release(entry, request.stream);
    this.#tell(request, { status: 'failed', reason, detail });
  }

  #tell({ done, stream }: ReadRequest, outcome: ReadOutcome): void {
    this.#unanswered--;
    if (done === undefined) this.#out.finish?.(stream, outcome);
    else done(outcome);
  }

  #settle(entry: ReadEntry, stream: number): void {
    if (this.#entries.holds(entry, stream) && entry.settled) this.#release(entry, stream);
  }

  /** Reserves bytes for an answer. False if there is no room. */
  #hold(entry: ReadEntry, bytes: number): boolean {
    if (!this.#answers.take(bytes, entry.heldBytes)) return false;
    entry.heldBytes += bytes;
    return true;
  }

  #release(entry: ReadEntry, stream: number): void {
    this.#answers.give(entry.heldBytes);
    this.#entries.release(entry, stream);
  }

  #shortage(entry: ReadEntry): string {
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

/** The client already has its answer, so the repair gets a full request timeout of its own. */
function repairMessage(entry: ReadEntry, record: Uint8Array): ReplicateMessage {
  const { header, consistency, address } = entry.request;
  return {
    kind: 'replicate',
    stream: NO_STREAM,
    header: { ...header, remainingMs: consistency.timeoutMs },
    purpose: 'repair',
    hintFor: undefined,
    durability: consistency.durability,
    items: [{ address, record }],
  };
}

function progress(entry: ReadEntry): string {
  const { r, pr } = entry.request.consistency;
  return `read from ${entry.tally.answered} of R=${r}${pr > 0 ? `, PR=${pr}` : ''}`;
}

/** Describes owners that do not count yet after a start. The client is told, because the state ends by itself. */
function stillComparing({ request, tally }: ReadEntry): string {
  const { mode, pr } = request.consistency;
  if (tally.doubtful === 0 || (mode !== 'strict' && pr === 0)) return '';
  const who = tally.doubtful === 1 ? 'an owner is' : `${tally.doubtful} owners are`;
  return `; ${who} still comparing with the others after a start: try again in a few seconds`;
}

function whereDamaged({ damagedAt }: ReadEntry): string {
  return damagedAt === '' ? '' : `; the data of this key are damaged at ${damagedAt}`;
}

function whyImpossible({ isOutdated, isCrowdedOut, refused, filling, tally, sloppy }: ReadEntry): FailureReason {
  if (isOutdated) return 'outdated';
  if (isCrowdedOut) return 'overload';
  if (tally.isShortOnlyOf(filling + (sloppy ? 0 : tally.doubtful))) return 'filling';
  return refused ? 'refused' : 'unreachable';
}

/** A fallback holds only what was written while it stood in. Its "absent" says nothing about the key. */
function isUnknown({ tally }: ReadEntry, record: Uint8Array | undefined): boolean {
  return record === undefined && tally.owners === 0;
}

export function isBehind(record: Uint8Array | undefined, includes: VersionVector | undefined): boolean {
  if (includes === undefined || includes.isEmpty) return false;
  return record === undefined || !decodeRecordContext(record).includes(includes);
}

function whyBehind(entry: ReadEntry): string {
  return `${progress(entry)}, and none of them holds all that this connection has seen of the key`;
}
