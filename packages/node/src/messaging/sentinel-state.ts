/**
 * What a node knows as a Sentinel: the Sentinel ports of the other members, the hosts whose clients were sent here, and
 * the subscribers of its own events. None of it is stored (docs/internals/protocol.md "Notices").
 */
import { Buffer } from 'node:buffer';
import { hostOf } from '../runtime/address.ts';
import type { Timers } from '../runtime/runtime.ts';
import { Broker, textOf } from './broker.ts';
import { Subscriptions } from './subscriptions.ts';

/** The topic whose value is a member's Sentinel port. On the wire. */
const PORT = 'S';
/**
 * The topic of a notice whose argument is the host of a client that was sent to the receiver. For ioredis, the name
 * that it has asked for follows. On the wire.
 */
const REFERRAL = 'R';
/** The kind of topic by which the receiver then announces that name and host. On the wire. */
const REFERRED = 'N';
const REFERRED_HOSTS_MAX = 16_384;

/** An ioredis client on this host was sent to a member for this name. */
export type Referral = Readonly<Record<'name' | 'host', string>>;
type Client = Readonly<Record<'address' | 'libraryName', string>>;

export class SentinelState {
  /** The subscribers on the Sentinel port. Applications' messages never reach them, and no other node knows of them. */
  readonly events: Subscriptions;
  onReferral: () => void = () => {};
  readonly #broker: Broker;
  /** The broker forgets a member's port when its connection closes. Clients still need it, for when the member returns. */
  readonly #lastPorts = new Map<string, number>();
  /** The most recently referred host is last. */
  readonly #referredHosts = new Set<string>();
  /** The results of `referralsTo`, until the member announces a change. */
  readonly #referrals = new Map<string, readonly Referral[]>();
  /** The hosts that were sent here since the last `keepReferralsOf`, and may not have connected yet. */
  readonly #expectedHosts = new Set<string>();

  /** Create it before the transport starts: the broker drops announcements of a kind that has no handler. 0: no port. */
  constructor(broker: Broker, timers: Timers, port: number) {
    this.#broker = broker;
    this.events = new Subscriptions(brokerWithoutPeers(broker.self, timers));
    broker.handle(PORT, {
      announced: (_, member, value) => {
        if (value !== 0) this.#lastPorts.set(member, value);
      },
    });
    broker.handle(REFERRAL, {
      received: (_, [host, name]) => host && this.#noteReferral(textOf(host), name && textOf(name)),
    });
    broker.handle(REFERRED, { announced: (_, member) => this.#referrals.delete(member) });
    if (port !== 0) broker.announce(PORT, port);
  }

  /** The member's Sentinel port. For a member that cannot be reached, the last one that it has announced. */
  portOf(member: string, isReachable: boolean): number | undefined {
    return (isReachable ? this.#broker.interestedIn(PORT) : this.#lastPorts).get(member);
  }

  /** Tells the member that the client was given its address, and for which name if it has asked for one. */
  refer(client: Client, member: string, name?: string): void {
    const host = clientHostOf(client);
    const args = [Buffer.from(host, 'latin1')];
    if (name !== undefined && isIoredis(client)) {
      args.push(Buffer.from(name, 'latin1'));
      // A member that has just frozen announces nothing, but the client must hear of its loss.
      const others = this.referralsTo(member).filter((each) => each.name !== name || each.host !== host);
      this.#referrals.set(member, [...others, { name, host }]);
    }
    this.#broker.send(member, [REFERRAL], args);
  }

  /** What the member has announced. It is empty once its connection has closed. */
  referralsTo(member: string): readonly Referral[] {
    const referrals =
      this.#referrals.get(member) ??
      [...this.#broker.topics(REFERRED)].flatMap(([topic, members]) => {
        const [name = '', host = ''] = topic.slice(1).split(' ');
        return members.has(member) ? [{ name, host }] : [];
      });
    this.#referrals.set(member, referrals);
    return referrals;
  }

  /** Withdraws this node's older referrals of all other hosts. */
  keepReferralsOf(hosts: ReadonlySet<string>): void {
    for (const { name, host } of this.referralsTo(this.#broker.self))
      if (!hosts.has(host) && !this.#expectedHosts.has(host)) this.#broker.announce(`${REFERRED}${name} ${host}`, 0);
    this.#expectedHosts.clear();
  }

  wasReferred(host: string): boolean {
    return this.#referredHosts.has(plainHost(host));
  }

  #noteReferral(host: string, name: string | undefined): void {
    if (name !== undefined) {
      this.#expectedHosts.add(host);
      this.#broker.announce(`${REFERRED}${name} ${host}`, 1);
    }
    const hosts = this.#referredHosts;
    hosts.delete(plainHost(host));
    if (hosts.add(plainHost(host)).size > REFERRED_HOSTS_MAX) hosts.delete(hosts.values().next().value as string);
    this.onReferral();
  }
}

export function isIoredis({ libraryName }: Client): boolean {
  return /^io(?:redis|valkey)\b/.test(libraryName);
}

export function clientHostOf({ address }: Client): string {
  return plainHost(hostOf(address));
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
