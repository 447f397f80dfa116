/** The subscribers of this node. For each channel and pattern, the broker tells all nodes how many there are. */
import { Buffer } from 'node:buffer';
import { Glob, type RespValue } from '@kvd/redis';
import type { Broker, Interested } from './broker.ts';

/** The kinds of topic. On the wire. */
export const CHANNEL = 'c';
export const PATTERN = 'p';
export const SHARD_CHANNEL = 's';
export type SubscriptionKind = typeof CHANNEL | typeof PATTERN | typeof SHARD_CHANNEL;

const KINDS: readonly SubscriptionKind[] = [CHANNEL, PATTERN, SHARD_CHANNEL];
/** The compiled patterns. Each lives as long as its pattern has a subscriber. */
const GLOBS = new WeakMap<Interested, Glob>();

export interface Publishing {
  /** The nodes that the message goes to are added to it. */
  readonly sentTo: Set<string>;
  /** For a message that two nodes may publish. Subscribers get it once. */
  readonly id?: string;
}

/** The subscriptions of one connection. Names are latin1. */
export class Subscriber {
  readonly names: Readonly<Record<SubscriptionKind, Set<string>>> = { c: new Set(), p: new Set(), s: new Set() };
  readonly push: (message: RespValue, topic: string) => void;
  readonly #all: Subscriptions;

  constructor(all: Subscriptions, push: (message: RespValue, topic: string) => void) {
    this.#all = all;
    this.push = push;
  }

  get isSubscribed(): boolean {
    return KINDS.some((kind) => this.names[kind].size > 0);
  }

  add(kind: SubscriptionKind, name: string): void {
    if (this.names[kind].has(name)) return;
    this.names[kind].add(name);
    this.#all.change(kind + name, this, true);
  }

  remove(kind: SubscriptionKind, name: string): void {
    if (this.names[kind].delete(name)) this.#all.change(kind + name, this, false);
  }

  removeAll(): void {
    for (const kind of KINDS) for (const name of this.names[kind]) this.remove(kind, name);
  }
}

export class Subscriptions {
  /** About how much memory the subscriptions of this node take. */
  bytes = 0;
  /** The number of topics that have a subscriber at this node. */
  readonly topicsHere: Record<SubscriptionKind, number> = { c: 0, p: 0, s: 0 };
  readonly #broker: Broker;
  readonly #subscribers = new Map<string, Set<Subscriber>>();

  constructor(broker: Broker) {
    this.#broker = broker;
    for (const kind of KINDS) broker.handle(kind, { received: (topic, args) => this.deliver(topic, args) });
  }

  /** The topics of this kind in the whole cluster, each with its number of subscribers by node. */
  topics(kind: SubscriptionKind): ReadonlyMap<string, Interested> {
    return this.#broker.topics(kind);
  }

  /** The topics with a subscriber that a message to the channel goes to. */
  topicsOf(channel: Buffer): readonly string[] {
    const own = CHANNEL + channel.toString('latin1');
    const topics = this.topics(CHANNEL).has(own) ? [own] : [];
    for (const [topic, interested] of this.topics(PATTERN)) {
      const glob = GLOBS.get(interested) ?? new Glob(Buffer.from(topic.slice(1), 'latin1'));
      GLOBS.set(interested, glob);
      if (glob.matches(channel)) topics.push(topic);
    }
    return topics;
  }

  /** What each node has announced for a topic of any kind. */
  interestedIn(topic: string): Interested {
    return this.#broker.interestedIn(topic);
  }

  /** The number of subscribers in the whole cluster. */
  count(topic: string): number {
    let count = 0;
    for (const subscribers of this.#broker.interestedIn(topic).values()) count += subscribers;
    return count;
  }

  /** Sends the message once to each node that has a subscriber of any of the topics. Returns their number. */
  publish(topics: readonly string[], channel: Buffer, message: Buffer, { sentTo, id }: Publishing): number {
    const byNode = new Map<string, { readonly topics: string[]; subscribers: number }>();
    for (const topic of topics) {
      for (const [node, subscribers] of this.#broker.interestedIn(topic)) {
        const there = byNode.get(node) ?? { topics: [], subscribers: 0 };
        there.topics.push(topic);
        there.subscribers += subscribers;
        byNode.set(node, there);
      }
    }
    if (byNode.size === 0) return 0;
    // The arguments are views of the connection's input, which is reused.
    const args = [Buffer.from(channel), Buffer.from(message)];
    let receivers = 0;
    for (const [node, there] of byNode) {
      sentTo.add(node);
      if (this.#broker.send(node, there.topics, args, id)) receivers += there.subscribers;
    }
    return receivers;
  }

  /** Calls back when the other nodes know this node's subscriptions. */
  whenKnown(done: () => void): void {
    this.#broker.whenAnnounced(done);
  }

  /** Calls back when the nodes have what this one has published, or when that takes too long. */
  whenDelivered(nodes: Iterable<string>, done: () => void): void {
    this.#broker.whenDelivered(nodes, done);
  }

  /** Only for `Subscriber`. */
  change(topic: string, subscriber: Subscriber, isSubscribed: boolean): void {
    const subscribers = this.#subscribers.get(topic) ?? new Set<Subscriber>();
    if (isSubscribed) this.#subscribers.set(topic, subscribers.add(subscriber));
    else if (subscribers.delete(subscriber) && subscribers.size === 0) this.#subscribers.delete(topic);
    if (subscribers.size === Number(isSubscribed))
      this.topicsHere[topic[0] as SubscriptionKind] += isSubscribed ? 1 : -1;
    this.bytes += (isSubscribed ? 1 : -1) * bytesOfTopic(topic);
    this.#broker.announce(topic, subscribers.size);
  }

  /** Gives the channel and the message to the subscribers of this node. */
  deliver(topic: string, args: readonly Uint8Array[], except?: ReadonlySet<Subscriber>): void {
    const subscribers = this.#subscribers.get(topic);
    if (subscribers === undefined) return;
    const head = topic.startsWith(PATTERN)
      ? ['pmessage', Buffer.from(topic.slice(1), 'latin1')]
      : [topic.startsWith(CHANNEL) ? 'message' : 'smessage'];
    const message: RespValue = { kind: 'push', items: [...head, ...args] };
    for (const subscriber of subscribers) if (!except?.has(subscriber)) subscriber.push(message, topic);
  }
}

/** About how much memory a subscription takes. A compiled pattern takes 1 KiB for each 32 characters. */
export function bytesOfTopic(topic: string): number {
  return 512 + 2 * topic.length + (topic.startsWith(PATTERN) ? 1024 + 32 * topic.length : 0);
}
