/** Passes each incoming message to its machine, unless it is stale or has to wait for a ring. */
import {
  type ExchangeKeysMessage,
  type GossipMessage,
  type GossipReplyMessage,
  hintTargetOf,
  type Message,
  type ReplicateReplyMessage,
} from '@kvd/replication';
import { Buffer } from 'node:buffer';
import { isReply } from '../../peers/transport.ts';
import { spanReads } from '../quorum/further-reads.ts';
import type { RequestEffects } from '../../cluster/driver/effects.ts';
import { failed, refusalOfAll, STALE } from '../requests/refusals.ts';
import {
  STREAM_BACKGROUND,
  STREAM_GROUP,
  STREAM_READ,
  STREAM_WRITE,
  streamKind,
} from '../../cluster/driver/stream-ids.ts';
import type { Machines } from './machines.ts';
import type { DriverParts } from './driver-parts.ts';
import { refusedFetch, refusedScan } from '../replica/replica-contract.ts';

/** The most requests that wait for this node to learn their sender's ring. Beyond that, the oldest are dropped. */
const AHEAD_MAX = 16_384;

interface AheadOfRing {
  readonly epoch: number;
  readonly from: string;
  readonly message: Message;
  readonly staleAt: number;
}

interface InboxEffects extends Pick<RequestEffects, 'now' | 'run' | 'send'> {
  readonly stopRequests: () => void;
}

export class Inbox {
  readonly #parts: DriverParts;
  readonly #machines: Machines;
  readonly #effects: InboxEffects;
  /** In the order in which they came. */
  #ahead: AheadOfRing[] = [];

  constructor(parts: DriverParts, machines: Machines, effects: InboxEffects) {
    this.#parts = parts;
    this.#machines = machines;
    this.#effects = effects;
  }

  /** `sentAt` is a hybrid time. */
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
      machines.changes.behind(from, this.#effects.now());
    } else this.dispatch(from, message, staleAt);
  }

  /** The sender has a later ring. The request waits until this node has learned it. */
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
        return machines.router.receive(from, message);
      case 'replicate':
        if (message.purpose === 'datacenter') return machines.gateway.replicate(from, message, 'sloppy');
        if (message.purpose === 'datacenter-strict') return machines.gateway.replicate(from, message, 'strict');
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
        return machines.antiEntropy.receive(from, message, now);
      case 'fetch-reply':
        if (machines.preReads.has(message.stream)) return machines.preReads.receive(from, message, now);
        if (streamKind(message.stream) === STREAM_WRITE) return machines.writes.receive(from, message, now);
        return machines.reads.receive(from, message, now);
      case 'exchange-keys':
        return this.#compareKeys(from, message);
      case 'exchange-keys-reply':
      case 'exchange-leaves-reply':
        if (message.kind === 'exchange-leaves-reply' && machines.slotComparison.receive(message)) return;
        if (!machines.collectionSync.receive(from, message)) machines.antiEntropy.receive(from, message, now);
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
      case 'forward':
      case 'forward-reply':
        // No node of this protocol version sends them.
        return;
      case 'consistent':
        // The wiring gives it to the consistent databases.
        return;
      case 'gossip':
      case 'gossip-reply':
        return this.#gossiped(from, message, now);
      case 'keyspaces':
      case 'keyspaces-reply':
        return machines.keyspaces.receive(from, message);
      case 'scripts':
      case 'scripts-reply':
        return machines.scripts.receive(from, message);
      case 'notify':
      case 'notify-reply':
        return machines.messaging.broker.receive(from, message);
      case 'health':
        machines.status.slow.receive(from, message);
        return machines.replicaRequests.probe(from, message);
      case 'health-reply':
        // `receive` has done this for replies of other nodes.
        return machines.status.slow.answered(from, message.stream);
      case 'lease':
      case 'lease-reply':
        return machines.local.writes.leases.receive(from, message, now);
      case 'load-keys':
      case 'load-table':
      case 'load-reply':
        return machines.bulkLoads.receive(from, message);
      case 'force':
        return this.#parts.forced.take(message);
      case 'ring':
      case 'ring-reply':
      case 'ring-vote':
      case 'ring-vote-reply':
        return machines.changes.receive(from, message, now);
      default:
        return machines.antiEntropy.receive(from, message, now);
    }
  }

  /** A command on a collection may be waiting for it. Background work must stay within its step. */
  #compareKeys(from: string, message: ExchangeKeysMessage): void {
    const { prefetches, antiEntropy } = this.#machines;
    const { longWrites } = this.#parts.replica;
    const answer = (): void => {
      if (longWrites.holds(message.slot)) longWrites.wait(message.slot, () => this.#effects.run(answer));
      else antiEntropy.receive(from, message, this.#effects.now());
    };
    if (!prefetches.isNeeded || streamKind(message.stream) === STREAM_BACKGROUND) answer();
    else
      prefetches.add(
        message.keys.slice(0, 1).map(({ address }) => address),
        0,
        answer,
        { further: spanReads(message) },
      );
  }

  /** The node answers for itself, or for its data centre. */
  #handedOver(from: string, reply: ReplicateReplyMessage, now: number): void {
    const datacenter = this.#machines.remoteDatacenterOf(from);
    this.#machines.handoff.receive(from, reply, now);
    if (datacenter !== undefined) this.#machines.handoff.receive(hintTargetOf(datacenter), reply, now);
  }

  #gossiped(from: string, message: GossipMessage | GossipReplyMessage, now: number): void {
    const machines = this.#machines;
    const { stable, clusterState } = this.#parts;
    const isOutdated = stable.isOutdatedBy(message);
    // First, so that the reply shows that this node knows the sender's stable time.
    if (!isOutdated) stable.heard(from, message);
    machines.membership.receive(from, message, now);
    machines.status.heard(from);
    machines.changes.heard(from, message.ringEpoch, now);
    machines.keyspaces.heard(from, message);
    clusterState.heard(from, !machines.status.mayBeRebuilding(from), now);
    // A node with a new directory is behind only until it has heard this one.
    if (message.kind === 'gossip' && stable.isOutdated(from)) machines.membership.reachable(from);
    if (!isOutdated) return;
    this.#effects.stopRequests();
    this.#parts.onOutdated(message.stable);
  }
}

const NOTHING = Buffer.alloc(0);

/**
 * What this node makes of messages from a peer that runs on an outdated directory and has not noticed yet. Its records
 * may have been deleted since, so nothing that it sends is stored or shown to a client (decision 0037).
 * The refusal of a request that carries records; undefined for any other message.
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
