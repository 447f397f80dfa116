/**
 * Takes over a write whose first coordinator has failed, is lost or is slow. The write goes to the next candidate under
 * the same request id and with the time of its first sending. The next coordinator uses that time to find out whether
 * it may run the write (replication repeated-write.ts).
 *
 * - Every write ends with exactly one outcome. Once a coordinator may have begun, a write without an answer is
 *   `indeterminate`, never `failed`.
 * - A silent coordinator may wake up and run the write after the one that took its place, and supersede what the client
 *   writes next. So the client gets `ok` only when each node that has the write has answered or is lost, or the time is
 *   over. A lost node gives no write a timestamp more than FORWARD_AGE_MAX_MS after its sending, and a silent
 *   connection is closed later than that.
 */
import { withoutMajority } from '../requests/refusals.ts';
import {
  type AddFloatOperation,
  type AddOperation,
  DeadlineQueue,
  type HybridTime,
  restsOnHeld,
  type Failure,
  type Wakeups,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { OVERRUN_STEP_MS } from '@kvd/replication/internal';
import { FORWARD_AGE_MAX_MS, failed, type Refusal } from '../requests/refusals.ts';
import { type Failover, Routed } from '../requests/request.ts';
import { isReadOnly, type RequestEffects } from '../requests/stages.ts';

/**
 * The entry node gives up on a silent coordinator after this fraction of the request's remaining time, unless the
 * coordinator is known to be responsive.
 */
const PATIENCE = 0.25;
/**
 * The most times that a write is resent as new after a coordinator has refused it as late. A write is late if other
 * nodes have written to its slot since it was sent. Beyond this limit, the write is marked as one that may have run
 * already.
 */
const LATE_MAX = 3;
/** A coordinator whose engine is busy is asked again after this time. The engine is still flushing earlier writes. */
const BUSY_MS = 25;

/** Why the last coordinator has not run the write. */
type Why = Omit<Failure, 'reason'>;

export interface Coordinators {
  reachable(node: string): boolean;
  /**
   * Whether the node is known to work as quickly as the others. If such a node has not answered yet, the cause is a
   * slow request and not a slow node.
   */
  isResponsive(node: string): boolean;
}

export interface FailoverEffects extends Wakeups {
  /**
   * Sends the attempt to `node`. The driver must later call `Failovers.answer` or `Failovers.unreachable`, unless the
   * node stays connected and never answers.
   */
  send(node: string, attempt: Routed, now: number): void;
  /** Delivers the final outcome of a write. It is called exactly once for each write. */
  finish(write: Routed, outcome: WriteOutcome): void;
  /** The next time of this node's hybrid clock. */
  hybridNow(): HybridTime;
  readonly mayOverrun: RequestEffects['mayOverrun'];
}

export class Failovers {
  readonly counters = { rerouted: 0 };
  readonly #self: string;
  readonly #reach: Coordinators;
  readonly #out: FailoverEffects;
  readonly #failovers = new Map<number, Failover>();
  readonly #deadlines: DeadlineQueue;
  #lastNumber = 0;

  constructor(self: string, reach: Coordinators, out: FailoverEffects) {
    this.#self = self;
    this.#reach = reach;
    this.#out = out;
    this.#deadlines = new DeadlineQueue(out, (number, at) => this.#failovers.get(number)?.giveUpAt === at);
  }

  /** Takes over a write that no node has been given yet. */
  start(write: Routed, now: number): void {
    this.#next(this.#enter(write), now);
  }

  /** Takes over a write that was sent only to `node`. The caller must next call `answer`, `silent` or `unreachable`. */
  adopt(write: Routed, node: string): Failover {
    const failover = this.#enter(write);
    failover.at = node;
    failover.unwarned = node;
    failover.tried = [node];
    failover.open = [node];
    failover.since = write.sending.since;
    return failover;
  }

  #enter(write: Routed): Failover {
    const { deadline } = write;
    const failover: Failover = {
      number: ++this.#lastNumber,
      write,
      deadline,
      tried: NOBODY,
      open: NOBODY,
      at: '',
      askedAt: deadline - write.consistency.timeoutMs,
      giveUpAt: deadline,
      doubtful: false,
      unwarned: '',
      isMarked: false,
      since: 0,
      lateCount: 0,
      shortage: undefined,
      hasRun: false,
      answer: undefined,
    };
    this.#failovers.set(failover.number, failover);
    write.failover = failover;
    return failover;
  }

  /** Handles the answer of the coordinator `from`, which may be this node. */
  answer(failover: Failover, from: string, outcome: WriteOutcome, now: number): void {
    if (!this.#failovers.has(failover.number) || !close(failover, from)) return;
    if (outcome.status === 'failed') this.#failed(failover, from, outcome, now);
    else if (isReadOnly(failover.write.operation) || isDecided(failover, from, outcome))
      this.#finish(failover, outcome);
    else {
      if (from !== failover.unwarned) failover.isMarked = true;
      const isRun = outcome.status === 'ok' || outcome.reason !== 'unclear';
      // `from` did nothing, because it could not rule out an earlier run of the write. Another node has run the write
      // and answered, so that answer is used.
      if (!failover.doubtful && !isRun && failover.hasRun && !failover.open.includes(failover.unwarned))
        return this.#settle(failover, now);
      // No node has run the write. `from` suspected an earlier run only because the write was marked as repeated after
      // too many late arrivals. So reset the count and ask `from` again.
      if (!isRun && !failover.hasRun && !mayHaveRun(failover) && failover.lateCount > LATE_MAX) {
        [failover.lateCount, failover.answer] = [0, undefined];
        return this.#askAgainSoon(failover, from, now);
      }
      if (!failover.doubtful && !failover.hasRun && from === failover.unwarned) failover.answer = undefined;
      failover.hasRun ||= isRun;
      if (certainty(outcome) > certainty(failover.answer)) failover.answer = outcome;
      // Settle the write if it has run or may have run. Otherwise `from` declined because it suspected an earlier run,
      // but all earlier nodes have refused the write, so the write is sent again.
      if (from === failover.unwarned || failover.hasRun || mayHaveRun(failover)) return this.#settle(failover, now);
      failover.answer = undefined;
      failover.tried = without(failover.tried, from);
      this.#next(failover, now, { detail: `${from} could not rule out an earlier run` });
    }
  }

  /** Called when the node that was asked last has not answered in time. */
  silent(failover: Failover, now: number): void {
    const { deadline, open, at, write } = failover;
    if (now >= deadline)
      this.#timeOut(failover, now, {
        detail: `no coordinator answered in ${Math.round(write.consistency.timeoutMs)} ms`,
      });
    else if (open.includes(at) && (changesElements(write.operation) || this.#reach.isResponsive(at)))
      this.#giveUp(failover, deadline);
    else this.#reroute(failover, now);
  }

  /**
   * Called when the node has become slow. Each unanswered write that was last sent to it is handled as if the node were
   * silent.
   */
  slowed(node: string, now: number): void {
    for (const failover of [...this.#failovers.values()])
      if (failover.at === node && failover.open.includes(node) && failover.answer === undefined)
        this.silent(failover, now);
  }

  unreachable(node: string, now: number): void {
    for (const failover of [...this.#failovers.values()]) {
      if (!close(failover, node)) continue;
      failover.doubtful = true;
      // The lost node may have applied the write, although another node found nothing to do.
      if (certainty(failover.answer) === NOTHING_DONE)
        failover.answer = unknown({ detail: `the connection to ${node} was lost` });
      const awaitsOther = failover.at !== node && failover.open.length > 0;
      if (failover.answer !== undefined || awaitsOther) this.#settle(failover, now);
      else this.#reroute(failover, now);
    }
  }

  tick(now: number): void {
    this.#deadlines.drain(now, (number) => this.silent(this.#failovers.get(number) as Failover, now));
  }

  stop(): void {
    for (const failover of [...this.#failovers.values()]) {
      this.#finish(failover, { status: 'indeterminate', reason: 'stopping', detail: 'the node is stopping' });
    }
  }

  /** Handles a refusal, which guarantees that nothing happened at the node `from`. */
  #failed(failover: Failover, from: string, outcome: Refusal, now: number): void {
    // Another node may have declined to run the write only because `from` might have run it. The refusal proves that
    // `from` did not run the write, so the other node's answer is discarded.
    const wasPossiblyStale = failover.answer !== undefined && !failover.hasRun && !mayHaveRun(failover);
    if (wasPossiblyStale) failover.answer = undefined;
    const isLast = (failover.at === from || wasPossiblyStale) && failover.answer === undefined;
    if (wasPossiblyStale) failover.tried = [from];
    if (SHORTAGES.has(outcome.reason)) failover.shortage ??= outcome;
    // A coordinator that was busy for seconds refuses the requests that grew too old in its queue. That node is still
    // the best coordinator, so it may be asked again.
    const isStale = outcome.reason === 'refused' && now - failover.askedAt > FORWARD_AGE_MAX_MS / 2;
    if (isLast && (outcome.reason === 'late' || (isStale && !mayHaveRun(failover))))
      this.#sendAnew(failover, from, now);
    else if (isLast && isBusy(outcome) && this.#isToWaitFor(failover, now)) this.#askAgainSoon(failover, from, now);
    else if (isLast && GOES_ELSEWHERE.has(outcome.reason)) this.#next(failover, now, outcome);
    else if (failover.open.length > 0 || failover.answer !== undefined) this.#settle(failover, now);
    else if (failover.doubtful) this.#end(failover, outcome);
    else this.#finish(failover, outcome);
  }

  /**
   * Whether to wait for a busy coordinator instead of failing over. A write that depends on the key's value waits for
   * up to half of its timeout, because a second coordinator would not see the writes that the busy one is still
   * running.
   */
  #isToWaitFor({ write, deadline }: Failover, now: number): boolean {
    return restsOnHeld(write.operation) && deadline - now > write.consistency.timeoutMs / 2;
  }

  /**
   * Resends a write that `node` has refused as late or too old. `node` has not run the write, so `node` may be chosen
   * again. The write gets a new send time unless another node may have run it.
   */
  #sendAnew(failover: Failover, node: string, now: number): void {
    failover.lateCount++;
    failover.tried = without(failover.tried, node);
    this.#next(failover, now, { detail: `${node} has been written to by others meanwhile` });
  }

  #askAgainSoon(failover: Failover, node: string, now: number): void {
    failover.tried = without(failover.tried, node);
    this.#giveUp(failover, now + BUSY_MS);
  }

  /** Tries the next coordinator, because the node that was asked last is silent or gone. */
  #reroute(failover: Failover, now: number): void {
    this.counters.rerouted++;
    this.#next(failover, now, { detail: `${failover.at} did not answer` });
  }

  /** Ends the write if no node can still run it. Otherwise waits for the nodes that can, until the deadline. */
  #settle(failover: Failover, now: number): void {
    if (failover.open.length === 0) this.#end(failover, { detail: 'the connection to the coordinator was lost' });
    else if (failover.giveUpAt < failover.deadline && failover.answer !== undefined)
      this.#giveUp(failover, failover.deadline);
    else if (now >= failover.deadline) this.#timeOut(failover, now, { detail: 'no coordinator answered in time' });
  }

  #next(failover: Failover, now: number, why: Why = { detail: 'none was asked' }): void {
    const { write, deadline } = failover;
    if (now >= deadline) return this.#timeOut(failover, now, why);
    const node = write.candidates.find((id) => !failover.tried.includes(id) && this.#reach.reachable(id));
    if (node === undefined) {
      this.#noneLeft(failover, now, why);
      return;
    }
    const mayHaveBegun = mayHaveRun(failover);
    if (!mayHaveBegun && this.#needsMoreTime(failover, now)) return this.#end(failover, why);
    if (!mayHaveBegun) {
      failover.since = this.#out.hybridNow();
      failover.unwarned = node;
    }
    failover.at = node;
    failover.askedAt = now;
    failover.tried = [...failover.tried, node];
    failover.open = [...failover.open, node];
    const remainingMs = deadline - now;
    // The local node always answers. A remote node gets less time, because it may stay silent.
    const patience = node === this.#self ? remainingMs : failoverDelayOf(remainingMs);
    this.#giveUp(failover, now + patience);
    const operation = mayHaveBegun && !write.isDecision ? repeated(write.operation) : write.operation;
    const attempt = new Routed(write.address, write.consistency, write.done, operation, write.n);
    attempt.keyspaceVersion = write.keyspaceVersion;
    attempt.ringEpoch = write.ringEpoch;
    attempt.traceId = write.traceId;
    attempt.deadline = deadline;
    attempt.timeoutMs = write.timeoutMs;
    attempt.sending = {
      since: failover.since,
      repeated: mayHaveBegun || failover.lateCount > LATE_MAX,
      isDecision: write.isDecision,
    };
    attempt.failover = failover;
    this.#out.send(node, attempt, now);
  }

  /**
   * Whether a write of elements has too little time left to start in a busy cluster, where it might end with an unknown
   * outcome. A definite failure is better, because backoff.ts retries a failed write with a full timeout.
   */
  #needsMoreTime({ write, deadline }: Failover, now: number): boolean {
    const isShort = changesElements(write.operation) && deadline - now < write.consistency.timeoutMs / 2;
    return isShort && this.#out.mayOverrun(deadline, write.timeoutMs, now);
  }

  /**
   * Ends a write whose deadline has passed. Keeps waiting instead if a node may still answer and the cluster is busy.
   */
  #timeOut(failover: Failover, now: number, why: Why): void {
    if (failover.open.length > 0 && this.#out.mayOverrun(failover.deadline, failover.write.timeoutMs, now))
      this.#giveUp(failover, now + OVERRUN_STEP_MS);
    else this.#end(failover, why);
  }

  #giveUp(failover: Failover, at: number): void {
    failover.giveUpAt = at;
    this.#deadlines.schedule(at, failover.number);
  }

  /** Called when no other coordinator can be asked. The nodes that have the request may still answer. */
  #noneLeft(failover: Failover, now: number, why: Why): void {
    if (failover.tried.length === 0) {
      const { candidates, isDecision } = failover.write;
      const none = failed('unreachable', `none of ${candidates.join(', ')} can be reached`);
      this.#finish(failover, isDecision ? withoutMajority(candidates, []) : none);
    } else if (failover.open.length > 0 && now < failover.deadline) {
      this.#giveUp(failover, failover.deadline);
    } else if (failover.doubtful || failover.open.length > 0) {
      this.#end(failover, { detail: `${why.detail}, and no other coordinator can be reached` });
    } else if (isBusy(failover.shortage) && now + BUSY_MS < failover.deadline) {
      // No node has run the write, so all candidates may be asked again.
      failover.tried = NOBODY;
      failover.shortage = undefined;
      this.#giveUp(failover, now + BUSY_MS);
    } else {
      this.#finish(failover, failover.shortage ?? failed('refused', why.detail, why.cause));
    }
  }

  /**
   * Ends the write with the best answer received. The outcome is indeterminate if no node has answered and some node
   * may have run the write. It is also indeterminate if one node found nothing to do and another may still apply the
   * write.
   */
  #end(failover: Failover, why: Why): void {
    const { answer, open } = failover;
    // Read-only commands are harmless when they run twice, or late.
    const mayHaveChanged = mayHaveRun(failover) && !isReadOnly(failover.write.operation);
    if (answer === undefined && !mayHaveChanged) return this.#finish(failover, failed('quorum', why.detail, why.cause));
    // The outcome of an addition to a counter is unknown if a lost coordinator may have run it, and no node has run it
    // as a repeated write. The lost node may come back with an addition that no node knows to be a duplicate.
    const mayAddAgain = failover.doubtful && !failover.isMarked && isAddition(failover.write.operation);
    const isKnown = answer !== undefined && !mayAddAgain && (open.length === 0 || certainty(answer) !== NOTHING_DONE);
    // For a decision, do not pass on the text of a decider's refusal. It says that nothing was done, which is true only
    // of that decider.
    const told = failover.write.isDecision
      ? { detail: `${failover.unwarned} did not answer, and no other decider could take over` }
      : why;
    this.#finish(failover, isKnown ? answer : unknown(told));
  }

  #finish(failover: Failover, outcome: WriteOutcome): void {
    if (this.#failovers.delete(failover.number)) this.#out.finish(failover.write, outcome);
  }
}

/** How long a coordinator may be silent before the entry node checks its health. */
export function failoverDelayOf(remainingMs: number): number {
  return remainingMs * PATIENCE;
}

const NOBODY: readonly string[] = [];

function without(nodes: readonly string[], node: string): readonly string[] {
  return nodes.length === 1 && nodes[0] === node ? NOBODY : nodes.filter((each) => each !== node);
}

/** Records that the node will no longer run the request. Returns false if the node did not have it. */
function close(failover: Failover, node: string): boolean {
  if (!failover.open.includes(node)) return false;
  failover.open = without(failover.open, node);
  return true;
}

function unknown({ detail, cause }: Why): WriteOutcome {
  return { status: 'indeterminate', reason: 'quorum', detail, cause };
}

const NOTHING_DONE = 1;

/** Ranks outcomes. If two coordinators have run one write, the client gets the outcome with the higher rank. */
function certainty(outcome: WriteOutcome | undefined): number {
  if (outcome === undefined) return 0;
  if (outcome.status !== 'ok') return 2;
  return outcome.result.applied ? 3 : NOTHING_DONE;
}

/**
 * Whether the outcome comes from a decision, and is therefore final. The decision's receipt keeps all other deciders
 * from running the write.
 */
function isDecided({ write, unwarned }: Failover, from: string, outcome: WriteOutcome): boolean {
  return write.isDecision && outcome.status === 'ok' && (outcome.result.applied || from !== unwarned);
}

/** Whether some node has the write, or had it when that node was lost. */
function mayHaveRun({ doubtful, open }: Failover): boolean {
  return doubtful || open.length > 0;
}

/**
 * Marks an addition to a counter as repeated, and returns other operations unchanged. The mark makes the counter
 * remember the request for a long time, because another coordinator may also have applied the addition.
 */
function repeated(operation: WriteOperation): WriteOperation {
  return isAddition(operation) ? { ...operation, repeated: true } : operation;
}

function isAddition(operation: WriteOperation): operation is AddOperation | AddFloatOperation {
  return operation.type === 'add' || operation.type === 'add-float';
}

function isBusy(outcome: WriteOutcome | undefined): boolean {
  return outcome?.status === 'failed' && outcome.reason === 'busy';
}

/**
 * Whether the write may change elements. Such a write goes to a second coordinator only if the first has refused it or
 * is lost. While the first coordinator is connected, a client can remove an element that the write has added there. A
 * concurrent run at a second coordinator would bring that element back.
 */
function changesElements(operation: WriteOperation): boolean {
  return operation.type === 'commands' && !operation.isReadOnly;
}

/**
 * Failures after which another node is tried: nothing happened, and another node may accept the write or reach more
 * peers.
 */
const GOES_ELSEWHERE: ReadonlySet<string> = new Set([
  'refused',
  'engine',
  'stopping',
  'overload',
  'busy',
  'unreachable',
  'filling',
]);
const SHORTAGES: ReadonlySet<string> = new Set(['unreachable', 'overload', 'busy', 'filling']);
