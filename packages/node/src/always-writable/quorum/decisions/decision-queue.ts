/**
 * The requests that must be exact, at their coordinator. A slot has one decision under way at a time. The requests that
 * arrive meanwhile wait, and then share the next one.
 *
 *   wait ─► run on private changes ─► propose, or confirm ─┬─► committed ─► spread to the other owners ─► reply
 *    ▲                                                     └─► not committed ─┐
 *    └────────────────────────────────────────────────────────────────────────┘
 *
 * Invariants: each request has one outcome. It is `failed` only if no decision holds the request, or ever will.
 */
import type { ReplicaItem } from '@kvd/replication';
import { isOutline } from '@kvd/replication/internal';
import { decodeRecordContext } from '@kvd/replication';
import {
  encodeBundle,
  type HybridTime,
  type OperationResult,
  VersionVector,
  type WriteOutcome,
} from '@kvd/replication';
import {
  Alarm,
  asBuffer,
  decisions,
  localDurability,
  OVERRUN_STEP_MS,
  valueBytesOf,
  type WriteBatchRequest,
} from '@kvd/replication/internal';
import { calledBack, type Job } from '../../../database/executor/long-work.ts';
import { TAKES_LONG } from '../../../resources/request-budget.ts';
import type { PrivateRun, Rejection } from '../../replica/decisions/private-run.ts';
import { LeaseUsedUp } from '../../replica/dot-issuer.ts';
import type { LongRun } from '../../replica/long-writes/long-run.ts';
import { refusalOfError, reasonOfRefusal } from '../../replica/replica-contract.ts';
import { PLACE_BYTES } from '../../replica/records/known-address.ts';
import { addsData } from '../../requests/command-classes.ts';
import { failed, type Refusal, STOPPING } from '../../requests/refusals.ts';
import { type Effect, type PlannedWrite, type Received, requestIdOf } from '../../requests/stages.ts';
import { DecisionSpread, type DecisionSpreadDependencies } from './decision-spread.ts';
import { type DeciderListener, Deciders, type DecidersDependencies } from './deciders.ts';

/** The most requests and reply bytes of one decision. */
const DECISION = { requests: 256, bytes: 128 * 1024 };
/** The largest reply that a receipt stores. */
const RECEIPT_BYTES_MAX = 16 * 1024;
/**
 * Requests wait this long for a gap in the slot's decisions to close. Then they go to another decider, which may have
 * no gap.
 */
const GAP_WAIT_MS = 250;
const GAP_POLL_MS = 25;
/** After this many consecutive refused proposals, the waiting requests are returned to their entry nodes. */
const REFUSALS_MAX = 4;
const BACKOFF_MS = 8;
/** A receipt proves that this many nodes have stored its decision. */
const COPIES_OF_DECISION = 2;
/**
 * How long before its deadline a waiting request is refused, so that the refusal reaches its entry node in time. The
 * margin is `ms` or `share` of the request's timeout, whichever is smaller.
 */
const MARGIN = { ms: 100, share: 0.1 };

const NO_CONTEXT = VersionVector.EMPTY.encode();
const NO_RECORDS = new Uint8Array(0);
const LATE = failed('late', 'another node has decided in the slot since the write was sent; try again');
const ABANDONED = failed('refused', 'the coordinator was paused while it had the write');
const BEHIND = failed(
  'filling',
  'the coordinator is still fetching the latest decisions of the slot; nothing was done',
);
const UNDECIDED = failed('quorum', 'no second decider of the slot has agreed in time; nothing was done');
const NO_RECEIPT = uncertain('unclear', 'the coordinator that had the write did not answer, and may have decided it');
const FEW_COPIES = uncertain('unclear', 'the write is decided, but its coordinator has not confirmed W copies');
const NO_VOTE = uncertain('quorum', 'no second decider of the slot has answered in time');
const VOTE_LOST = uncertain('quorum', 'a decider of the slot has lost its disk while it had the write');

export interface QueuedWrite {
  readonly write: PlannedWrite;
  readonly batch: WriteBatchRequest<PlannedWrite>;
  deadline: number;
  /** The result of the request's latest run. */
  ran: Effect | Rejection | undefined;
}

/** The requests of one slot. */
interface Line {
  readonly slot: number;
  waiting: QueuedWrite[];
  /** The requests of the decision under way. */
  running: readonly QueuedWrite[] | undefined;
  /** True while the slot's queue is paused. The callback that resumes the queue clears this flag. */
  isParked: boolean;
  notBeforeMs: number;
  refusals: number;
}

export interface DecisionQueueDependencies extends DecidersDependencies, DecisionSpreadDependencies {
  readonly hybridNow: () => HybridTime;
  /** Called after a request has run, so that the scripts that wait for this request can continue. */
  readonly onRan: (write: Received) => void;
  readonly finish: (write: Received, outcome: WriteOutcome) => void;
}

export class DecisionQueue implements DeciderListener {
  readonly counters = { committed: 0, confirmed: 0, retried: 0, refused: 0 };
  readonly deciders: Deciders;
  readonly #deps: DecisionQueueDependencies;
  readonly #spread: DecisionSpread;
  readonly #lines = new Map<number, Line>();
  /** The queues to process when this turn ends. */
  #due = new Set<Line>();
  /** By slot: the time at which a request first found a gap in the slot's decisions. */
  readonly #behindSinceMs = new Map<number, number>();
  readonly #alarm: Alarm;

  constructor(deps: DecisionQueueDependencies) {
    this.#deps = deps;
    this.#alarm = new Alarm(deps);
    this.#spread = new DecisionSpread(deps);
    this.deciders = new Deciders(deps, this);
  }

  /** Returns the reason to refuse a request for the slot before it waits for the lease, if there is one. */
  refusalOf(slot: number): Refusal | undefined {
    const refusal = this.deciders.refusalOf(slot) ?? (this.#isFarBehind(slot) ? BEHIND : undefined);
    if (refusal !== undefined) this.counters.refused++;
    return refusal;
  }

  #isFarBehind(slot: number): boolean {
    const sinceMs = this.#behindSinceMs.size === 0 ? undefined : this.#behindSinceMs.get(slot);
    if (sinceMs === undefined) return false;
    if (this.deciders.chains.of(slot).gap === undefined) return !this.#behindSinceMs.delete(slot);
    const now = this.#deps.now();
    this.deciders.catchUp.soon(slot, now);
    return now >= sinceMs + GAP_WAIT_MS;
  }

  /** Queues the writes of a batch by slot. The batch has finished its pre-read. */
  add(batch: WriteBatchRequest<PlannedWrite>, deadline: number): void {
    for (const write of batch.writes) {
      const line = this.#lines.getOrInsertComputed(write.slot, newLine);
      line.waiting.push({ write, batch, deadline, ran: undefined });
      this.#wake(line);
    }
    this.#alarm.set(deadline - marginOf(batch));
  }

  wake(slot: number): void {
    const line = this.#lines.get(slot);
    if (line !== undefined) this.#wake(line);
  }

  #wake(line: Line): void {
    if (line.running !== undefined) return;
    this.#due.add(line);
    this.#deps.flushSoon();
  }

  /**
   * Starts the decisions that were queued in this turn. They share one disk sync, and one message to each other
   * decider.
   */
  start(): void {
    if (this.#due.size > 0) this.#startDue();
  }

  #startDue(): void {
    const { now, scheduler, replica } = this.#deps;
    const [due, untilMs] = [this.#due, now() + scheduler.workMs];
    this.#due = new Set();
    let hasWaited = false;
    replica.dots.whenReady((error) => {
      for (const line of due) {
        if (error !== undefined) this.#refuseWaiting(line, failed(reasonOfRefusal(error), error.message));
        else if (!hasWaited && now() < untilMs) this.#decide(line, untilMs);
        else scheduler.later(this.#park(line));
      }
    });
    hasWaited = true;
  }

  /** Pauses the slot's queue, and returns the function that resumes it. */
  #park(line: Line): () => void {
    line.isParked = true;
    return () => {
      line.isParked = false;
      this.#wake(line);
    };
  }

  #decide(line: Line, untilMs: number): void {
    const { slot } = line;
    const { replica, now } = this.#deps;
    if (line.running !== undefined || line.isParked || this.#lines.get(slot) !== line) return;
    if (line.waiting.length === 0) return void this.#lines.delete(slot);
    if (!replica.longWrites.isIdle && replica.longWrites.holds(slot))
      return replica.longWrites.wait(slot, this.#park(line));
    if (!this.#isReady(line)) return;
    const run = replica.privateRun(slot);
    const running: QueuedWrite[] = [];
    let taken = 0;
    let bytes = 0;
    for (const queued of line.waiting) {
      const first = running[0];
      const isFull = running.length >= DECISION.requests || bytes >= DECISION.bytes;
      if (first !== undefined && (isFull || !mayShare(first, queued) || (taken % 4 === 0 && now() > untilMs))) break;
      const outcome = this.#run(line, queued, run, first === undefined);
      if (outcome === 'later') break;
      taken++;
      if (outcome === 'answered') continue;
      running.push(queued);
      bytes += valueBytesOf(queued.write.operation) + (resultOf(queued)?.value?.length ?? 0);
    }
    line.waiting = line.waiting.slice(taken);
    this.#propose(line, running, run);
  }

  /**
   * Whether this node can propose a decision for the slot now. If not, the slot's waiting requests have been refused,
   * or will be resumed by a timer or at the end of the current decision.
   */
  #isReady(line: Line): boolean {
    const { slot } = line;
    const { chains, decider, catchUp } = this.deciders;
    const refusal = this.refusalOf(slot);
    if (refusal !== undefined) this.#refuseWaiting(line, refusal);
    if (refusal !== undefined || decider.isBusy(slot)) return false;
    if (line.notBeforeMs > 0) return false;
    if (chains.of(slot).gap === undefined) return true;
    const now = this.#deps.now();
    this.#behindSinceMs.getOrInsert(slot, now);
    catchUp.soon(slot, now);
    this.#alarm.set(now + GAP_POLL_MS);
    return false;
  }

  /** Runs one request. Returns `later` if the request has changed nothing and must stay first in the queue. */
  #run(
    line: Line,
    queued: QueuedWrite,
    run: PrivateRun,
    isFirst: boolean,
    long?: LongRun,
  ): 'ran' | 'answered' | 'later' {
    const { replica, onRan } = this.#deps;
    const { write } = queued;
    const known = this.#outcomeWithoutRun(queued);
    if (known !== undefined) return this.#answer(queued, known);
    let ran: ReturnType<PrivateRun['add']>;
    try {
      ran = run.add(toRun(line, queued), long);
    } catch (error) {
      replica.undone(write);
      if (!isFirst) return 'later';
      if (error === TAKES_LONG) this.#startLong(line, queued);
      else if (error instanceof LeaseUsedUp) replica.dots.leaseMore(this.#park(line));
      else return this.#answer(queued, refusalOfError(error));
      return 'later';
    }
    if ('result' in ran || 'rejected' in ran) {
      queued.ran = ran;
      onRan(write.received);
      return 'ran';
    }
    replica.undone(write);
    if (!isFirst) return 'later';
    if ('refused' in ran) return this.#answer(queued, ran.refused);
    (ran as Extract<typeof ran, { isToRunAgain: true }>).diskWait.whenLoaded(this.#park(line));
    return 'later';
  }

  /** Returns the stored result or the refusal for a request that must not run here, or undefined if it may run. */
  #outcomeWithoutRun({ write, batch }: QueuedWrite): WriteOutcome | undefined {
    const { received, slot, operation } = write;
    const { since = 0, repeated = false } = write.sending ?? {};
    const chain = this.deciders.chains.of(slot);
    const earlier = this.deciders.recent.earlierRun(chain, requestIdOf(received), since);
    if (typeof earlier === 'object') {
      this.#deps.runtime.probe?.('request-found-by-receipt');
      if (batch.consistency.w > COPIES_OF_DECISION) return FEW_COPIES;
      return {
        status: 'ok',
        context: this.#contextOf(write),
        acknowledged: COPIES_OF_DECISION,
        hinted: 0,
        result: earlier,
      };
    }
    // A retry with a client's request token is safe without a stored result, because a counter remembers these tokens.
    const isNamed = 'requestToken' in operation && operation.requestToken !== undefined;
    if (repeated && !isNamed && (earlier === 'unknown' || !this.#isBelievable(since))) return NO_RECEIPT;
    if (!repeated && earlier === 'unknown' && this.#isBelievable(chain.head.time)) return LATE;
    if (received.origin.isAbandoned?.(operation)) return ABANDONED;
    const stale = this.#deps.replica.commands.refusalAfterWait(write, batch.header.ringEpoch);
    return stale?.refused;
  }

  /**
   * Returns the key's stored context, for the reply to a retried request. It includes the context of the request's
   * first run.
   */
  #contextOf({ address }: PlannedWrite): Uint8Array {
    try {
      const record = this.#deps.replica.store.read(address, undefined, 'outline');
      return record === undefined ? NO_CONTEXT : decodeRecordContext(record).encode();
    } catch {
      return NO_CONTEXT;
    }
  }

  /** Returns false for a time that was issued while most clocks were far ahead. */
  #isBelievable(time: HybridTime): boolean {
    return !this.#deps.replica.store.isOfWrongClocks(time);
  }

  #startLong(line: Line, queued: QueuedWrite): void {
    this.#deps.replica.longWrites.start(line.slot, this.#runLong(line, queued, this.#park(line)));
  }

  /**
   * Runs a long request in steps. The slot is locked during the run, so that no decision of another node is applied. If
   * this node has accepted such a decision in that time, the run is discarded.
   */
  *#runLong(line: Line, queued: QueuedWrite, resume: () => void): Job {
    const { replica, run: event } = this.#deps;
    const { write } = queued;
    const run = replica.privateRun(line.slot);
    const long = yield* replica.commands.runInSteps(toRun(line, queued));
    yield calledBack((done) =>
      event(() => {
        resume();
        if (line.waiting[0] === queued && this.#isReady(line)) {
          const outcome = this.#run(line, queued, run, true, long);
          if (outcome !== 'later') line.waiting.shift();
          this.#propose(line, outcome === 'ran' ? [queued] : [], run);
        } else replica.undone(write);
        done();
      }),
    );
  }

  #propose(line: Line, running: readonly QueuedWrite[], run: PrivateRun): void {
    const { slot } = line;
    const first = running[0];
    const { replica, now } = this.#deps;
    const { decider } = this.deciders;
    if (first === undefined) return this.#wake(line);
    let changes: ReturnType<PrivateRun['changes']>;
    try {
      changes = run.changes();
    } catch (error) {
      return this.#abort(line, running, refusalOfError(error));
    }
    line.running = running;
    const durability = localDurability(first.batch.consistency);
    const terms = { durability, hasPreRead: running.every(({ batch }) => batch.preRead !== undefined) };
    // A retry needs a decision number even if it writes nothing. Otherwise the intent of its first run could still be
    // committed.
    if (changes.items.length === 0 && !running.some(({ write }) => write.sending?.repeated))
      return decider.confirm(slot, terms, now());
    const decision = this.#decisionOf(slot, running, changes.items);
    if (replica.memory.hold(first.write.received, decision.bundle.length + decision.receipts.length))
      this.#deps.scheduler.keepAlive();
    replica.intents.begin(slot, decision.head.time, decision.bundle.length, changes);
    if (decider.propose(slot, decision, terms, now())) return;
    replica.intents.end(slot);
    const error = replica.decisions.lastRefusal as Error;
    this.#abort(line, running, failed(reasonOfRefusal(error), error.message));
  }

  #abort(line: Line, running: readonly QueuedWrite[], refusal: Refusal): void {
    line.running = undefined;
    for (const queued of running) {
      this.#deps.replica.undone(queued.write);
      this.#answer(queued, refusal);
    }
    this.#wake(line);
  }

  #decisionOf(slot: number, running: readonly QueuedWrite[], items: readonly ReplicaItem[]): decisions.Decision {
    const { self, hybridNow } = this.#deps;
    const { head } = this.deciders.chains.of(slot);
    const receipts: decisions.DecisionReceipt[] = [];
    let time = Math.max(hybridNow(), this.#isBelievable(head.time) ? head.time : 0);
    for (const queued of running) {
      const { received, sending } = queued.write;
      const result = resultOf(queued);
      time = Math.max(time, sending?.since ?? 0);
      const isKept = (result?.value?.length ?? 0) <= RECEIPT_BYTES_MAX;
      receipts.push({ entry: received.origin.id.entry, n: received.n, result: isKept ? result : undefined });
    }
    return {
      head: decisions.nextHead(head, self, time),
      previousTime: head.time,
      isRemoval: !running.some(({ write }) => addsData(this.#deps.commandTable, write.operation)),
      receipts: decisions.encodeReceipts(receipts),
      hasOutlines: items.some(({ record }) => isOutline(record)),
      bundle: items.length === 0 ? NO_RECORDS : encodeBundle(items),
    };
  }

  ended(slot: number, outcome: decisions.RoundOutcome): void {
    const { replica } = this.#deps;
    const line = this.#lines.getOrInsertComputed(slot, newLine);
    const running = line.running?.filter(isOpen) ?? [];
    line.running = undefined;
    if (outcome.status === 'committed' || outcome.status === 'confirmed') {
      this.counters[outcome.status]++;
      line.refusals = 0;
      this.#spread.begin(slot, outcome, running, (copies) => {
        for (const queued of running) this.#answer(queued, outcomeOf(queued, copies));
      });
    } else {
      for (const { write } of running) replica.undone(write);
      if (outcome.status !== 'unknown') this.#retry(line, running, outcome.status === 'refused');
      else {
        replica.store.retire(slot);
        for (const queued of running) this.#answer(queued, VOTE_LOST);
      }
    }
    replica.intents.end(slot);
    this.#wake(line);
  }

  #retry(line: Line, running: readonly QueuedWrite[], isRefused: boolean): void {
    const { now, runtime } = this.#deps;
    this.counters.retried++;
    runtime.probe?.(isRefused ? 'decision-refused' : 'decision-passed');
    line.waiting = [...running, ...line.waiting];
    if (!isRefused) return;
    // Two deciders that have refused each other must not propose at the same moment again.
    line.notBeforeMs = now() + 1 + (runtime.random.uint32() % (BACKOFF_MS << Math.min(line.refusals, REFUSALS_MAX)));
    this.#alarm.set(line.notBeforeMs);
    if (++line.refusals < REFUSALS_MAX) return;
    // A retried request stays in the queue, because a failure would make its outcome unknown.
    for (const queued of line.waiting) if (!queued.write.sending?.repeated) this.#answer(queued, UNDECIDED);
    line.waiting = line.waiting.filter(isOpen);
  }

  lateVote(from: string, id: number, isStored: boolean): void {
    this.#spread.voted(from, id, isStored);
  }

  #refuseWaiting(line: Line, refusal: Refusal): void {
    for (const queued of line.waiting.splice(0)) this.#answer(queued, refusal);
    if (line.running === undefined && this.#lines.get(line.slot) === line) this.#lines.delete(line.slot);
  }

  #answer(queued: QueuedWrite, outcome: WriteOutcome): 'answered' {
    if (isOpen(queued)) {
      queued.deadline = -Infinity;
      this.#deps.run(() => this.#deps.finish(queued.write.received, outcome));
    }
    return 'answered';
  }

  tick(now: number): void {
    this.deciders.tick(now);
    this.#spread.tick(now);
    if (!this.#alarm.isDue(now)) return;
    this.#alarm.rang(now);
    for (const line of this.#lines.values()) {
      const hasIntent = this.deciders.chains.of(line.slot).hasIntent;
      for (const queued of line.running ?? []) this.#checkTime(queued, 0, hasIntent ? NO_VOTE : UNDECIDED, now);
      for (const queued of line.waiting) this.#checkTime(queued, marginOf(queued.batch), UNDECIDED, now);
      line.waiting = line.waiting.filter(isOpen);
      if (now >= line.notBeforeMs) line.notBeforeMs = 0;
      else this.#alarm.set(line.notBeforeMs);
      this.#wake(line);
    }
  }

  #checkTime(queued: QueuedWrite, marginMs: number, outcome: WriteOutcome, now: number): void {
    const { deadline, batch } = queued;
    if (!isOpen(queued)) return;
    if (now < deadline - marginMs) this.#alarm.set(deadline - marginMs);
    else if (this.#deps.mayOverrun(deadline, batch.consistency.timeoutMs, now)) this.#alarm.set(now + OVERRUN_STEP_MS);
    else this.#answer(queued, outcome);
  }

  /**
   * Called when `node` becomes unreachable. Refuses the waiting requests of slots that can no longer decide, for
   * example because `node` was their second decider.
   */
  unreachable(node: string, now: number): void {
    this.deciders.unreachable(node, now);
    for (const line of this.#lines.values()) {
      const refusal = this.deciders.refusalOf(line.slot);
      if (refusal !== undefined) this.#refuseWaiting(line, refusal);
    }
  }

  /**
   * Refuses the waiting requests, and reports an unknown outcome for the running ones. An open intent stays on disk,
   * and the node resumes it at its next start.
   */
  stop(): void {
    for (const line of this.#lines.values()) {
      for (const queued of line.running ?? []) this.#answer(queued, uncertain('stopping', STOPPING.detail));
      this.#refuseWaiting(line, STOPPING);
    }
    this.#deps.replica.intents.stop();
  }
}

function newLine(slot: number): Line {
  return { slot, waiting: [], running: undefined, isParked: false, notBeforeMs: 0, refusals: 0 };
}

function isOpen({ deadline }: QueuedWrite): boolean {
  return deadline > -Infinity;
}

function marginOf({ consistency }: WriteBatchRequest<PlannedWrite>): number {
  return Math.min(MARGIN.ms, MARGIN.share * consistency.timeoutMs);
}

/**
 * Returns whether two requests may share a decision. They must have the same database and generation, and need the same
 * quorums and durability.
 */
function mayShare(first: QueuedWrite, next: QueuedWrite): boolean {
  const { write: one } = first;
  const { write: other } = next;
  if (one.received.remoteStream !== 0 || other.received.remoteStream !== 0) return false;
  if (asBuffer(one.address).compare(other.address, 0, PLACE_BYTES, 0, PLACE_BYTES) !== 0) return false;
  if (first.batch === next.batch) return true;
  const [{ consistency: a, header }, { consistency: b }] = [first.batch, next.batch];
  const areCountsEqual = a.n === b.n && a.w === b.w && a.pw === b.pw && a.dw === b.dw;
  return (
    areCountsEqual &&
    a.mode === b.mode &&
    a.durability === b.durability &&
    header.traceId + next.batch.header.traceId === 0
  );
}

/**
 * Returns the write in the form in which it runs. Clears `repeated`, because the receipts have shown that the retried
 * write has not run before. Sets `needsValues` after a refused proposal, because the other decider may have refused it
 * for lack of a value.
 */
function toRun({ refusals }: Line, { write, batch }: QueuedWrite): PlannedWrite {
  const { sending, scope } = write;
  const needsValues = refusals > 0 || batch.header.traceId !== 0;
  if (!needsValues && !sending?.repeated) return write;
  return { ...write, sending: sending && { since: sending.since, repeated: false }, scope: { ...scope, needsValues } };
}

function resultOf({ ran }: QueuedWrite): OperationResult | undefined {
  return ran !== undefined && 'result' in ran ? ran.result : undefined;
}

/** Returns the outcome of one request of a decision. `copies` is the outcome of replicating the decision. */
function outcomeOf({ ran }: QueuedWrite, copies: WriteOutcome): WriteOutcome {
  if (ran !== undefined && 'rejected' in ran) return failed('rejected', ran.rejected);
  if (copies.status !== 'ok') return copies;
  const { context, result } = ran as Effect;
  return { status: 'ok', context, acknowledged: copies.acknowledged, hinted: copies.hinted, result };
}

function uncertain(reason: Refusal['reason'], detail: string): WriteOutcome {
  return { status: 'indeterminate', reason, detail };
}
