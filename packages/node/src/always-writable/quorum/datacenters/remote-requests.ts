/**
 * The coordinator's side of a request from another data centre. The request is a decision (home-requests.ts), or a
 * query that follows from one. The decision sees the client's earlier writes, and the client's later reads see the
 * decision.
 *
 *   wait until the local copy has what that data centre holds of the keys ─► decide ─► wait until it has the decision ─► reply
 *
 * Usually the records are on their way already. If they are not, the slot is fetched from the owners there.
 */
import {
  type Consistency,
  decodeRecordContext,
  type ForwardBatchMessage,
  type ForwardedWrite,
  type RequestHeader,
  slotOfAddress,
  VersionVector,
  type WriteOutcome,
} from '@kvd/replication';
import { ByteReader, FETCHED_SLOTS } from '@kvd/replication/internal';
import { decidersOf } from '../../../cluster/decider-sets.ts';
import { fitted } from '../../../cluster/keyspaces/consistency.ts';
import type { CommandTable } from '../../../database/database.ts';
import { isCurrent } from '../../replica/records/known-address.ts';
import { failed, NOT_UNDERSTOOD, type Refusal } from '../../requests/refusals.ts';
import { isReadOnly, type Origin, type Received } from '../../requests/stages.ts';
import { afterWait } from '../../retries/request-ids.ts';
import type { Coordination } from '../coordination.ts';
import type { StageDependencies } from '../stage.ts';
import type { DatacenterGateway } from './datacenter-gateway.ts';
import { keysOfRequest } from './home-requests.ts';

/** The first and the longest delay between checks of the local copy. The delay doubles after each check. */
const POLL_MS = { first: 2, max: 32 };
/** How long a request waits for missing records before it fetches them from the entry node's data centre. */
const FETCH_AFTER_MS = 100;
/** The most slots that are fetched at a time. */
const FETCHES_MAX = 8;
/**
 * Shares of a request's timeout. At `before`, a request that still lacks records is refused. At `after`, the reply
 * stops waiting for the entry node's data centre to store the decision.
 */
const SHARES = { before: 0.6, after: 0.7 };

export interface RemoteRequestsDependencies extends StageDependencies {
  readonly gateway: DatacenterGateway;
  readonly local: Coordination;
}

/** A key's address, and the key's context in the entry node's data centre. */
type Held = readonly [address: Uint8Array, context: VersionVector];

interface RemoteRequest {
  readonly datacenter: string;
  readonly header: RequestHeader;
  readonly write: ForwardedWrite;
  /** The request's index in the origin's batch. */
  readonly item: number;
  readonly origin: Origin;
  readonly receivedMs: number;
  /** The keys for which the local replica lacks writes that the entry node's data centre has. */
  lacking: readonly Held[];
  /** The remote owners that were asked for the slot, and how many of their copies were merged. */
  readonly fetched: { readonly from: string[]; merged: number };
}

export class RemoteRequests {
  readonly #deps: RemoteRequestsDependencies;
  /** The slots whose records this node is currently fetching from another data centre. */
  readonly #fetching = new Set<number>();

  constructor(dependencies: RemoteRequestsDependencies) {
    this.#deps = dependencies;
  }

  /**
   * Coordinates a batch of requests from another data centre. `origin` gets one answer for each request. Call this
   * method within an event.
   */
  coordinate(datacenter: string, { header, writes, held }: ForwardBatchMessage, origin: Origin): void {
    const receivedMs = this.#deps.now();
    for (const [item, write] of writes.entries()) {
      const fetched = { from: [], merged: 0 };
      const request: RemoteRequest = { datacenter, header, write, item, origin, receivedMs, lacking: [], fetched };
      try {
        request.lacking = heldOf(this.#deps.commandTable, write, held?.[item]);
      } catch {
        this.#refuse(request, NOT_UNDERSTOOD);
        continue;
      }
      this.#awaitRecords(request, POLL_MS.first);
    }
  }

  #awaitRecords(request: RemoteRequest, pollMs: number): void {
    const { self, placement, keyspaces, gateway, runtime, run, now } = this.#deps;
    const { datacenter, header, write, fetched } = request;
    const slot = slotOfAddress(write.address);
    const refusal = this.#deps.refusal();
    if (refusal !== undefined) return this.#refuse(request, refusal);
    // Do not wait for records if this node is not a decider or the generation is not current. `Coordination` refuses
    // such a request, and reports to the entry node what that node has missed.
    if (!decidersOf(placement.ring, slot).includes(self) || !isCurrent(write.address, keyspaces))
      return this.#start(request);
    request.lacking = request.lacking.filter((held) => !this.#has(held));
    const owners = placement.ring.datacenters.get(datacenter)?.row(slot) ?? [];
    // Start once no writes are lacking, or once the replicas of a majority of the remote owners are merged. A context
    // may name writes whose tombstones were collected, but a majority has all writes that still matter.
    if (request.lacking.length === 0 || 2 * fetched.merged > owners.length)
      return gateway.afterArrived(() => run(() => this.#start(request)));
    const waitedMs = now() - request.receivedMs;
    if (waitedMs >= SHARES.before * header.remainingMs) {
      const why = `earlier writes to the key have not reached the home from ${datacenter} in time; nothing was done`;
      return this.#refuse(request, failed('quorum', why));
    }
    if (waitedMs >= FETCH_AFTER_MS) this.#fetch(slot, owners, fetched);
    runtime.timers.set(pollMs, () => run(() => this.#awaitRecords(request, Math.min(2 * pollMs, POLL_MS.max))));
  }

  /**
   * Returns whether the local record includes the context. Also returns true if the record is unreadable, because the
   * request itself reports that error.
   */
  #has([address, context]: Held): boolean {
    try {
      const record = this.#deps.replica.store.read(address, undefined, 'outline');
      return record !== undefined && decodeRecordContext(record).includes(context);
    } catch {
      return true;
    }
  }

  #fetch(slot: number, owners: readonly string[], fetched: RemoteRequest['fetched']): void {
    const { status, local, runtime, now } = this.#deps;
    const peer = owners.find((owner) => status.reachable(owner) && !fetched.from.includes(owner));
    if (peer === undefined || this.#fetching.has(slot) || this.#fetching.size >= FETCHES_MAX) return;
    runtime.probe?.('slot-fetched-for-remote-decision');
    fetched.from.push(peer);
    this.#fetching.add(slot);
    local.writes.decisions.deciders.pulls.pull({ peer, slot, group: FETCHED_SLOTS }, now(), (isMerged) => {
      this.#fetching.delete(slot);
      if (isMerged) fetched.merged++;
    });
  }

  #start(request: RemoteRequest): void {
    const { header, write, origin, receivedMs } = request;
    const answer: Origin['answer'] = (received, outcome) => this.#answer(request, received, outcome);
    const here: Origin = { ...origin, consistency: this.#consistencyHere(request), votes: undefined, answer };
    this.#deps.local.coordinate(afterWait(header, this.#deps.now() - receivedMs), [write], here);
  }

  /**
   * Adapts the request's consistency to this data centre. The entry node has based it on the number of replicas in its
   * own data centre. If this data centre keeps a different number, a write needs at least a majority.
   */
  #consistencyHere({ origin: { consistency }, write }: RemoteRequest): Consistency {
    const { gateway, placement } = this.#deps;
    const n = Math.max(1, gateway.copiesOf(placement.datacenter ?? '', write.address));
    if (n === consistency.n || isReadOnly(write.operation)) return fitted(consistency, n);
    const majority = Math.floor(n / 2) + 1;
    const [r, w] = [Math.max(consistency.r, majority), Math.max(consistency.w, majority)];
    return fitted({ ...consistency, n: Math.max(n, consistency.n), r, w }, n);
  }

  /**
   * Replies to the entry node. After a decision, first waits a limited time for the entry node's data centre to store
   * it. The decision stays valid even if that wait times out.
   */
  #answer(request: RemoteRequest, received: Received, outcome: WriteOutcome): void {
    const { across, runtime, run, now } = this.#deps;
    const { datacenter, header, item, origin, receivedMs } = request;
    const reply = (): void => origin.answer({ ...received, item }, outcome);
    if (outcome.status !== 'ok' || !received.isDecision) return reply();
    let isOver = false;
    const once = (): void => {
      if (isOver) return;
      isOver = true;
      runtime.timers.clear(timer);
      run(reply);
    };
    const timer = runtime.timers.set(Math.max(0, receivedMs + SHARES.after * header.remainingMs - now()), once);
    across.writes.afterWrites(datacenter, received.address, once);
  }

  #refuse({ write, item, origin }: RemoteRequest, refusal: Refusal): void {
    const { n, address, operation, sending } = write;
    const received: Received = {
      ...{ origin, item, n, address, operation, sending, slot: slotOfAddress(address) },
      ...{ consistency: origin.consistency, isDecision: false, status: 'answered', remoteStream: 0 },
    };
    origin.answer(received, refusal);
  }
}

/** Decodes the contexts, and omits keys with an empty one. Throws if the contexts do not match the keys. */
function heldOf(table: CommandTable, write: ForwardedWrite, contexts: Uint8Array | undefined): readonly Held[] {
  if (contexts === undefined || isReadOnly(write.operation)) return [];
  const reader = new ByteReader(contexts, 'REPLICATION_BAD_CONTEXT');
  const held = keysOfRequest(table, write).map((address) => [address, VersionVector.read(reader)] as const);
  reader.end();
  return held.filter(([, context]) => !context.isEmpty);
}
