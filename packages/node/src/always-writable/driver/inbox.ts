/** Passes each incoming message to its machine, unless it is stale or has to wait for a ring. */
import { KEY_BYTES_MAX } from '@kvd/lsm';
import { FAMILY, storageKey } from '@kvd/replication';
import { Buffer } from 'node:buffer';
import {
  type ExchangeKeysMessage,
  type ForwardBatchReplyMessage,
  hintTargetOf,
  type Message,
  type ReplicateReplyMessage,
} from '@kvd/replication';
import type { RingChanges } from '../../cluster/consensus/ring-changes.ts';
import {
  STREAM_BACKGROUND,
  STREAM_GROUP,
  STREAM_READ,
  STREAM_WRITE,
  streamKind,
} from '../../cluster/driver/stream-ids.ts';
import { isReply } from '../../peers/transport.ts';
import { isAddress } from '../replica/records/known-address.ts';
import { refusedFetch, refusedScan } from '../replica/replica-contract.ts';
import { failed, refusalOfAll, STALE } from '../requests/refusals.ts';
import type { RequestEffects } from '../requests/stages.ts';
import type { DriverParts } from './driver-parts.ts';
import type { Machines } from './machines.ts';
import { CAUSES_OF_PROTOCOL_8, CAUSES_VERSION } from '../../database/failure-causes.ts';

/** The most requests that wait for this node to learn their sender's ring. Beyond that, the oldest are dropped. */
const AHEAD_MAX = 16_384;

interface AheadOfRing {
  readonly epoch: number;
  readonly from: string;
  readonly message: Message;
  readonly staleAt: number;
}

const REQUESTS =
  'forward-batch replicate fetch consult scan lease exchange-leaves exchange-ranges exchange-keys exchange-table';
export const MESSAGE_KINDS = `${REQUESTS.replace(/\S+/g, '$& $&-reply')} load-keys load-table load-reply decide`;

export class Inbox {
  readonly #parts: DriverParts;
  readonly #changes: RingChanges;
  readonly #machines: Machines;
  readonly #effects: RequestEffects;
  /** The requests that wait for a newer ring, in order of arrival. */
  #ahead: AheadOfRing[] = [];

  constructor(parts: DriverParts, changes: RingChanges, machines: Machines, effects: RequestEffects) {
    this.#parts = parts;
    this.#changes = changes;
    this.#machines = machines;
    this.#effects = effects;
  }

  /** Handles a message from the peer `from`. `sentAt` is the hybrid time at which the peer sent it. */
  receive(from: string, received: Message, sentAt: number): void {
    const machines = this.#machines;
    if (isReply(received)) machines.status.slow.answered(from, received.stream);
    const isOutdated = this.#parts.stable.isOutdated(from);
    const refusal = isOutdated ? refusalOfOutdated(received) : undefined;
    const message = isOutdated ? withoutOutdatedData(received) : received;
    const staleAt = message.kind === 'forward-batch' ? machines.forwarded.staleAt(sentAt) : Infinity;
    if (refusal !== undefined) this.#effects.send(from, refusal);
    else if (message.kind === 'forward-batch' && staleAt === -Infinity)
      this.#effects.send(from, refusalOfAll(message, STALE));
    else if ('header' in message && message.header.ringEpoch > this.#parts.placement.ring.epoch) {
      this.#waitForRing({ epoch: message.header.ringEpoch, from, message, staleAt });
      this.#changes.behind(from, this.#effects.now());
    } else this.dispatch(from, message, staleAt);
  }

  /** Queues a request whose sender has a newer ring, until this node has learned that ring. */
  #waitForRing(request: AheadOfRing): void {
    if (this.#ahead.length === AHEAD_MAX) this.#ahead.shift();
    this.#ahead.push(request);
  }

  ringChanged(ringEpoch: number): void {
    const ahead = this.#ahead;
    this.#ahead = [];
    for (const request of ahead) {
      if (request.epoch <= ringEpoch)
        this.#effects.run(() => this.dispatch(request.from, request.message, request.staleAt));
      else this.#waitForRing(request);
    }
  }

  dispatch(from: string, message: Message, staleAt = Infinity): void {
    const machines = this.#machines;
    const now = this.#effects.now();
    if (!machines.traces.isIdle) machines.traces.receiving(from, message);
    switch (message.kind) {
      case 'forward-batch':
        return machines.forwarded.receive(from, message, now, staleAt);
      case 'forward-batch-reply':
        return machines.router.receive(
          from,
          this.#parts.versions.isBelow(from, CAUSES_VERSION) ? withCauses(message) : message,
        );
      case 'replicate':
        if (message.purpose === 'datacenter') return machines.gateway.replicate(from, message, 'sloppy');
        if (message.purpose === 'datacenter-strict') return machines.gateway.replicate(from, message, 'strict');
        if (message.purpose === 'handoff') this.#parts.currentSlots.hintsCameMs = now;
        return machines.replicaRequests.replicate(from, message);
      case 'fetch':
        return machines.replicaRequests.fetch(from, message);
      case 'replicate-reply':
        if (streamKind(message.stream) === STREAM_WRITE) return machines.writes.receive(from, message, now);
        if (streamKind(message.stream) === STREAM_READ) return machines.reads.receive(from, message, now);
        if (streamKind(message.stream) === STREAM_GROUP) return machines.groups.receive(from, message);
        machines.copies.receive(from, message);
        machines.across.writes.receive(from, message);
        this.#handedOver(from, message, now);
        return machines.repair.antiEntropy.receive(from, message, now);
      case 'fetch-reply':
        if (machines.preReads.has(message.stream)) return machines.preReads.receive(from, message, now);
        if (streamKind(message.stream) === STREAM_WRITE) return machines.writes.receive(from, message, now);
        return machines.reads.receive(from, message, now);
      case 'exchange-keys':
        return this.#compareKeys(from, message);
      case 'exchange-keys-reply':
      case 'exchange-leaves-reply':
        if (message.kind === 'exchange-leaves-reply' && machines.slotComparison.receive(message)) return;
        if (message.kind === 'exchange-keys-reply') machines.decisions.deciders.pulls.receive(from, message, now);
        if (!machines.collectionSync.receive(from, message)) machines.repair.antiEntropy.receive(from, message, now);
        return;
      case 'consult':
        return machines.gateway.consult(from, message);
      case 'consult-reply':
        return machines.across.receive(from, message);
      case 'scan':
        return machines.replicaRequests.scan(from, message);
      case 'scan-reply':
        machines.keys.receive(from, message, now);
        return machines.scans.receive(from, message, now);
      case 'health-reply':
        // A health reply arrives here only when this node has answered its own health probe.
        return machines.status.slow.answered(from, message.stream);
      case 'lease':
      case 'lease-reply':
        return machines.local.writes.leases.receive(from, message, now);
      case 'decide':
        return machines.decisions.deciders.receive(from, message, now);
      case 'exchange-ranges-reply':
        machines.decisions.deciders.pulls.receive(from, message, now);
        return machines.repair.antiEntropy.receive(from, message, now);
      case 'load-keys':
      case 'load-table':
      case 'load-reply':
        return machines.bulkLoads.receive(from, message);
      case 'exchange-leaves':
      case 'exchange-ranges':
      case 'exchange-table':
      case 'exchange-table-reply':
        return machines.repair.antiEntropy.receive(from, message, now);
    }
  }

  /**
   * Answers an anti-entropy request to compare keys. Prefetches the records, because a command on a collection may be
   * waiting for the answer. A background request is not prefetched, because its work must stay within its step.
   */
  #compareKeys(from: string, message: ExchangeKeysMessage): void {
    const { waitingMerges, repair } = this.#machines;
    const { longWrites } = this.#parts.replica;
    const answer = (): void => {
      if (longWrites.holds(message.slot)) longWrites.wait(message.slot, () => this.#effects.run(answer));
      else repair.antiEntropy.receive(from, message, this.#effects.now());
    };
    if (streamKind(message.stream) === STREAM_BACKGROUND) return answer();
    const keyOf = (address: Uint8Array): Buffer => storageKey(address, FAMILY.records).subarray(0, KEY_BYTES_MAX);
    const span = [message.after, message.until].every(isAddress)
      ? [{ gte: keyOf(message.after), lt: keyOf(message.until) }]
      : [];
    const first = message.keys.slice(0, 1).map(({ address }) => address);
    this.#parts.engine.prefetch(span, () => waitingMerges.add(first, 0, answer));
  }

  /** Passes a reply to handoff. The sender acknowledges hints that were kept for it, or for its data centre. */
  #handedOver(from: string, reply: ReplicateReplyMessage, now: number): void {
    const datacenter = this.#parts.placement.remoteDatacenterOf(from);
    this.#machines.repair.handoff.receive(from, reply, now);
    if (datacenter !== undefined) this.#machines.repair.handoff.receive(hintTargetOf(datacenter), reply, now);
  }
}

const NOTHING = Buffer.alloc(0);

/**
 * Handles a message from a peer that runs on an outdated directory and has not noticed yet. The peer's records may have
 * been deleted since, so nothing that it sends is stored or shown to a client (decision 0037). Returns a refusal for a
 * request that carries records, and undefined for any other message.
 */
function refusalOfOutdated(request: Message): Message | undefined {
  const { stream } = request;
  if (request.kind === 'load-table')
    return { kind: 'load-reply', stream, status: 'refused', reason: 'failed', skipped: [] };
  if (request.kind === 'replicate') {
    const refused = request.items.map((_, item) => ({ item, reason: 'failed' }));
    return { kind: 'replicate-reply', stream, status: 'refused', reason: 'failed', refused };
  }
  if (request.kind !== 'forward-batch' || request.writes.every(({ operation }) => operation.type !== 'merge'))
    return undefined;
  return refusalOfAll(request, failed('refused', 'the data directory is an old copy'));
}

/** Turns a reply about the peer's records into a refusal. Returns any other message unchanged. */
function withoutOutdatedData(reply: Message): Message {
  switch (reply.kind) {
    case 'fetch-reply':
      return { ...reply, ...refusedFetch('filling') };
    case 'scan-reply':
      return { ...reply, ...refusedScan('') };
    case 'consult-reply':
      return { ...reply, status: 'refused', reason: 'filling', record: undefined };
    case 'exchange-leaves-reply':
    case 'exchange-ranges-reply':
      return { ...reply, status: 'refused', differing: [] };
    case 'exchange-keys-reply':
      return { ...reply, status: 'refused', wanted: [], items: [], covered: NOTHING };
    case 'exchange-table-reply':
      return { ...reply, page: undefined };
    default:
      return reply;
  }
}

/** Sets the `cause` of each failed outcome from its error text. A peer on protocol version 8 sends only the text. */
function withCauses(reply: ForwardBatchReplyMessage): ForwardBatchReplyMessage {
  const outcomes = reply.outcomes.map(({ item, outcome }) => ({
    item,
    outcome: outcome.status === 'ok' ? outcome : { ...outcome, cause: CAUSES_OF_PROTOCOL_8.get(outcome.detail) },
  }));
  return { ...reply, outcomes };
}
