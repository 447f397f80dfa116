/**
 * Takes the batches of writes that other nodes forward to this one, and replies with their outcomes. The batches of one
 * turn start together at its end. Outcomes that are known in the same turn share a reply.
 */
import {
  checkConsistency,
  type ForwardBatchMessage,
  type ForwardedOutcome,
  type ForwardedWrite,
  type HybridTime,
  wallMsOf,
  type WriteOutcome,
} from '@kvd/replication';
import type { RingChanges } from '../../cluster/consensus/ring-changes.ts';
import type { StableTime } from '../../cluster/replicas/stable-time.ts';
import { CLOCKS_APART_MS } from '../../peers/agreed-clock.ts';
import { isAddress } from '../replica/records/known-address.ts';
import { hasScripts } from '../requests/internal-operations.ts';
import { BATCH_REQUESTS_MAX } from '../requests/open-batches.ts';
import { FORWARD_AGE_MAX_MS, NOT_UNDERSTOOD, refusalOfAll, STOPPING } from '../requests/refusals.ts';
import { Trace } from '../requests/request-traces.ts';
import type { Origin, Received } from '../requests/stages.ts';
import { afterWait, RecentRequests } from '../retries/request-ids.ts';
import type { Coordination } from './coordination.ts';
import type { RemoteRequests } from './datacenters/remote-requests.ts';
import type { StageDependencies } from './stage.ts';

/** A reply leaves at once when its values are this large. */
const REPLY_BYTES_MAX = 128 * 1024;

interface ReceivedBatch extends Origin {
  readonly from: string;
  readonly message: ForwardBatchMessage;
  readonly receivedMs: number;
  /** Writes without an outcome. */
  open: number;
  /** Outcomes that have not been sent. */
  outcomes: ForwardedOutcome[];
  bytes: number;
}

export interface ForwardedRequestsDependencies extends StageDependencies {
  readonly stable: StableTime;
  readonly changes: RingChanges;
}

export class ForwardedRequests {
  readonly #deps: ForwardedRequestsDependencies;
  readonly #local: Coordination;
  readonly #remote: RemoteRequests;
  readonly #recent = new RecentRequests();
  /** Batches that have unsent outcomes, and wait for more. */
  readonly #partlyDone = new Set<ReceivedBatch>();
  #waiting: ReceivedBatch[] = [];
  #waitingWrites = 0;
  #isLeaving = false;

  constructor(deps: ForwardedRequestsDependencies, local: Coordination, remote: RemoteRequests) {
    this.#deps = deps;
    this.#local = local;
    this.#remote = remote;
  }

  /**
   * The monotonic time from which a batch sent at that hybrid time is too old to run. If this node or the link was
   * paused, another node may have run the writes by then, and their clients may have written again. It is in the past if
   * either node does not know the time.
   */
  staleAt(sentAt: HybridTime): number {
    const { clock, stable, runtime } = this.#deps;
    const now = this.#deps.now();
    // No message has a time before the stable time, however far the clocks were set back.
    const ageMs = Math.max(clock.wallMs(), wallMsOf(stable.now)) - wallMsOf(sentAt);
    if (clock.isKnown && ageMs <= FORWARD_AGE_MAX_MS && ageMs >= -CLOCKS_APART_MS)
      return now + FORWARD_AGE_MAX_MS - Math.max(0, ageMs);
    runtime.probe?.('stale-forward');
    return -Infinity;
  }

  /**
   * Whether the sender may have given this node up since it sent the batch. Without a pause, the connection has stayed
   * open and the sender still waits, however long the writes take.
   */
  #isAbandoned(staleAt: number): boolean {
    const now = this.#deps.now();
    return now > staleAt && this.#deps.noticeSilence(now) > staleAt - FORWARD_AGE_MAX_MS;
  }

  receive(from: string, message: ForwardBatchMessage, now: number, staleAt: number): void {
    const deps = this.#deps;
    const { header, consistency } = message;
    const { length } = (
      deps.placement.remoteDatacenterOf(from) === undefined ? deps.placement.near : deps.placement.ring
    ).members;
    // A second run would supersede what was written since. The first run sends the replies.
    if (!this.#recent.add(header.id, now)) return;
    const isSound = message.writes.length > 0 && message.writes.every(({ address }) => isAddress(address));
    if (!isSound || checkConsistency(consistency, length) !== undefined)
      return deps.send(from, refusalOfAll(message, NOT_UNDERSTOOD));
    if (this.#isLeaving) return deps.send(from, refusalOfAll(message, STOPPING));
    const { writes } = message;
    const batch: ReceivedBatch = {
      id: header.id,
      consistency,
      votes: message.held && { ringEpoch: header.ringEpoch, contexts: message.held },
      from,
      message,
      receivedMs: now,
      open: writes.length,
      outcomes: [],
      bytes: 0,
      answer: (write, outcome) => this.#coordinated(batch, write, outcome),
      // No other node runs a script, so it may take all the time of its request.
      isAbandoned: (operation) =>
        this.#isAbandoned(staleAt) && !(hasScripts(operation) && deps.now() < now + header.remainingMs),
    };
    if (header.traceId !== 0) deps.traces.begin(header, (writes[0] as ForwardedWrite).address, new Trace(deps.now));
    this.#waiting.push(batch);
    this.#waitingWrites += writes.length;
    if (this.#waitingWrites >= BATCH_REQUESTS_MAX) this.start();
    else deps.flushSoon();
  }

  /** Refuses forwarded writes from now on, so that they go to the next owner. */
  refuseAll(): void {
    this.#isLeaving = true;
  }

  /** Starts the batches that have arrived in this turn. */
  start(): void {
    if (this.#waiting.length === 0) return;
    const [waiting, now] = [this.#waiting, this.#deps.now()];
    this.#waiting = [];
    this.#waitingWrites = 0;
    for (const batch of waiting) {
      const { header, writes } = batch.message;
      const later = now - batch.receivedMs < 1 ? header : afterWait(header, now - batch.receivedMs);
      const datacenter = this.#deps.placement.remoteDatacenterOf(batch.from);
      if (datacenter === undefined) this.#local.coordinate(later, writes, batch);
      else this.#remote.coordinate(datacenter, { ...batch.message, header: later }, batch);
    }
  }

  #coordinated(batch: ReceivedBatch, write: Received, outcome: WriteOutcome): void {
    this.#local.writes.additions.answered(batch.from, write, batch.receivedMs + batch.message.header.remainingMs);
    batch.outcomes.push({ item: write.item, outcome });
    if (outcome.status === 'ok') batch.bytes += outcome.result.value?.length ?? 0;
    if (--batch.open === 0 || batch.bytes >= REPLY_BYTES_MAX) this.#reply(batch);
    else if (batch.outcomes.length === 1) {
      this.#partlyDone.add(batch);
      this.#deps.flushSoon();
    }
  }

  /** Sends the outcomes of this turn. */
  flush(): void {
    for (const batch of this.#partlyDone) this.#reply(batch);
  }

  #reply(batch: ReceivedBatch): void {
    const deps = this.#deps;
    const {
      from,
      outcomes,
      message: { stream, header },
    } = batch;
    this.#partlyDone.delete(batch);
    batch.outcomes = [];
    batch.bytes = 0;
    const trace = header.traceId === 0 ? undefined : deps.traces.finish(header);
    deps.send(from, { kind: 'forward-batch-reply', stream, outcomes, isLast: batch.open === 0, trace });
    if (!outcomes.some(({ outcome }) => outcome.status === 'failed' && outcome.reason === 'outdated')) return;
    deps.spread.exchangeWith(from);
    deps.changes.teach(from, deps.now());
  }
}
