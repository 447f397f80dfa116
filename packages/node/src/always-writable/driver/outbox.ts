/** Sends the messages of the machines: to this node, to a peer, or into another data centre. */
import { datacenterOf, type Message, type ReplicaItem, type ReplicateMessage, slotOfAddress } from '@kvd/replication';
import type { Cluster } from '../../cluster/cluster.ts';
import { STREAM_READ, STREAM_WRITE, streamKind } from '../../cluster/driver/stream-ids.ts';
import { failed, refusalOfAll } from '../requests/refusals.ts';
import type { RequestEffects } from '../requests/stages.ts';
import type { DriverParts } from './driver-parts.ts';
import type { DriverHooks, Machines } from './machines.ts';

export class Outbox {
  readonly #parts: DriverParts;
  readonly #cluster: Cluster;
  readonly #machines: Machines;
  readonly #effects: RequestEffects & DriverHooks;

  constructor(parts: DriverParts, cluster: Cluster, machines: Machines, effects: RequestEffects & DriverHooks) {
    this.#parts = parts;
    this.#cluster = cluster;
    this.#machines = machines;
    this.#effects = effects;
  }

  send(to: string, message: Message): void {
    if (!this.#machines.traces.isIdle) this.#machines.traces.sending(to, message);
    const datacenter = datacenterOf(to);
    if (datacenter !== undefined) this.#sendAcross(datacenter, message as ReplicateMessage);
    else if (to === this.#parts.self) this.#effects.run(this.#effects.deliver.bind(undefined, to, message));
    else if (!this.#sendOn(to, message)) this.#report(to, message);
  }

  #report(to: string, message: Message): void {
    this.#effects.run(() => reportUndelivered(this.#machines, to, message, this.#effects.now()));
  }

  reply(to: string, reply: Message & { readonly reason: string }): void {
    this.send(to, reply);
    if (to === this.#parts.self) return;
    if (reply.reason === 'generation') this.#cluster.keyspaces.exchangeWith(to);
    else if (reply.reason === 'epoch') this.#cluster.changes.teach(to, this.#effects.now());
  }

  /** Returns false if the message will not arrive. */
  #sendOn(to: string, message: Message): boolean {
    const isGrouped = message.kind === 'replicate' && this.#machines.groups.takes(message);
    return isGrouped ? this.#machines.groups.add(to, message, this.#effects.now()) : this.transmit(to, message);
  }

  transmit(to: string, message: Message): boolean {
    const isSent = this.#parts.transport.send(to, message);
    if (isSent) this.#machines.status.slow.sent(to, message);
    return isSent;
  }

  /** Hints for a data centre go to one of its nodes, which gives them to the owners there. */
  #sendAcross(datacenter: string, message: ReplicateMessage): void {
    const slot = slotOfAddress((message.items[0] as ReplicaItem).address);
    const to = this.#machines.across.gatewayOf(datacenter, slot);
    // Handoff tries again by itself.
    if (to !== undefined) this.#parts.transport.send(to, { ...message, purpose: 'datacenter' });
  }
}

/**
 * Tells the sender at once that the transport refused one request because the peer's queue is full. The sender then
 * tries another node or keeps a hint, and does not wait for a reply. Nobody is told about messages that need no reply
 * (gossip, repairs) or are resent anyway (handoff, exchanges). This enters a machine, so call it only while no machine
 * is running.
 */
export function reportUndelivered(machines: Machines, to: string, message: Message, now: number): void {
  const { kind, stream } = message;
  // Certainly nothing happened there: another coordinator may be asked.
  if (kind === 'forward-batch')
    machines.router.receive(to, refusalOfAll(message, failed('overload', `the send queue for ${to} is full`)));
  else if (kind === 'scan')
    (message.counted === undefined ? machines.scans : machines.keys).undelivered(stream, to, now);
  else if (kind !== 'replicate' && kind !== 'fetch') return;
  else if (machines.preReads.has(stream)) machines.preReads.undelivered(stream, to, now);
  else if (streamKind(stream) === STREAM_WRITE) machines.writes.undelivered(stream, to, now);
  else if (streamKind(stream) === STREAM_READ) machines.reads.undelivered(stream, to, now);
}
