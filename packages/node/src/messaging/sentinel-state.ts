/**
 * What a node knows as a Sentinel: the Sentinel ports of the other members, the hosts whose clients were sent here, and
 * the subscribers of its own events. None of it is stored (docs/reference/protocol.md "Notices").
 */
import { Buffer } from 'node:buffer';
import type { Timers } from '../runtime/runtime.ts';
import { Broker, textOf } from './broker.ts';
import { Subscriptions } from './subscriptions.ts';

/** The topic whose value is a member's Sentinel port. On the wire. */
const PORT = 'S';
/** The topic of a notice whose argument is the host of a client that was sent to the receiver. On the wire. */
const REFERRAL = 'R';
const REFERRED_HOSTS_MAX = 16_384;

export class SentinelState {
  /** The subscribers on the Sentinel port. Applications' messages never reach them, and no other node knows of them. */
  readonly events: Subscriptions;
  onReferral: () => void = () => {};
  readonly #broker: Broker;
  /** The broker forgets a member's port when its connection closes. Clients still need it, for when the member returns. */
  readonly #lastPorts = new Map<string, number>();
  /** The most recently referred host is last. */
  readonly #referredHosts = new Set<string>();

  /** Create it before the transport starts: the broker drops announcements of a kind that has no handler. 0: no port. */
  constructor(broker: Broker, timers: Timers, port: number) {
    this.#broker = broker;
    this.events = new Subscriptions(brokerWithoutPeers(broker.self, timers));
    broker.handle(PORT, {
      announced: (_, member, value) => {
        if (value !== 0) this.#lastPorts.set(member, value);
      },
    });
    broker.handle(REFERRAL, { received: (_, [host]) => host && this.#noteReferral(textOf(host)) });
    if (port !== 0) broker.announce(PORT, port);
  }

  /** The member's Sentinel port. For a member that cannot be reached, the last one that it has announced. */
  portOf(member: string, isReachable: boolean): number | undefined {
    return (isReachable ? this.#broker.interestedIn(PORT) : this.#lastPorts).get(member);
  }

  /** Tells the member that a client on this host was given its address. */
  refer(host: string, member: string): void {
    this.#broker.send(member, [REFERRAL], [Buffer.from(host, 'latin1')]);
  }

  wasReferred(host: string): boolean {
    return this.#referredHosts.has(plainHost(host));
  }

  #noteReferral(host: string): void {
    const hosts = this.#referredHosts;
    hosts.delete(plainHost(host));
    if (hosts.add(plainHost(host)).size > REFERRED_HOSTS_MAX) hosts.delete(hosts.values().next().value as string);
    this.onReferral();
  }
}

/** A node that listens on `::` sees an IPv4 client in the IPv6 spelling. */
function plainHost(host: string): string {
  return host.replace(/^::ffff:(?=\d+\.)/, '');
}

function brokerWithoutPeers(self: string, timers: Timers): Broker {
  const nothing = (): void => {};
  return new Broker({
    self,
    timers,
    send: () => false,
    nextStream: () => 0,
    now: () => 0,
    wakeAt: nothing,
    flushSoon: nothing,
  });
}
