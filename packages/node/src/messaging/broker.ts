/**
 * Passes notices between nodes, for pub/sub, tracking and blocked clients. Each node announces to all others the topics that
 * interest it, each with a number, and a notice goes only to interested nodes. Nothing is stored.
 *
 *   announce(topic, value) ─► every connected node ─► its table of interests
 *   send(node, notice)     ─► that node            ─► the handler of each topic's kind
 *
 * Invariants: between two nodes, notices arrive in order and at most once. A node's interests are forgotten when its
 * connection closes, and it announces them all again on the next one. Handlers learn when notices may have been lost.
 *
 * A topic is a latin1 string whose first character is its kind (docs/internals/protocol.md "Notices").
 * A topic without a value is not announced.
 *
 *   `c` channel, `p` pattern, `s` shard channel
 *       value: the number of subscribers
 *       notice: channel, message
 *   `k`, database u8, key
 *       value: 1
 *       notice without arguments: the key was written
 *   `q`, length of the queue's name, space, name, database u8, key
 *       value: the hybrid time since which the node's first client waits
 *   `t`
 *       value: 1 if the node has tracking clients
 *       notice: pairs of (database u8 and a changed key; the record's context, the name of the leader's
 *       task, or nothing). Without arguments, any key may have changed.
 *   `e`, the flags of `notify-keyspace-events`
 *       value: the hybrid time of their `CONFIG SET`; the latest wins
 *   `u`, a client ID
 *       notice: the undeclared keys that a script of that tracking client has read
 *   `m`
 *       notice: the commands of a script, as lines for `MONITOR` without their time
 *   `x`, a number
 *       notice without arguments: so many keys have expired in a consistent database of which the receiver has a
 *       replica
 *   `A`, database
 *       notice: for each key that was used, the first two u32 of its MurmurHash3, seeded with the
 *       database
 *   `P`, database, space, key
 *       value: how many commands of the node write that key in steps; it is neither evicted nor refused meanwhile
 *   `L`, database, space, name
 *       value: of a database with a size limit: the node's `bytes` in its number of `slots`; its `hits`, `misses` and
 *       `evictions`; 1 if it is `behind` or `full`
 *   `Z`, database, space, node
 *       notice: that node's sizes in a database with a size limit (database/eviction/size-reports.ts)
 *   `S`
 *       value: the node's Sentinel port
 *   `R`
 *       notice: the host of a client that a Sentinel port has sent to the receiver; for ioredis also the master's
 *       name
 *   `N`, a master's name, space, host
 *       value: 1 while an ioredis client of that host may be using the node for that name
 *   `r`, hybrid time, space, node
 *       notice: the reply of an attempt
 *   `?`, hybrid time, space, node
 *       notice without arguments: that node asks for a report
 *   `!`, and the rest of the `?` topic
 *       notice: the JSON of `KVD.STATS MEMBER id`
 *   `i`, then entry node, incarnation, request number and index of the message, separated by spaces
 *       As the first topic, it identifies a message of a transaction. A node delivers one notice
 *       with that ID.
 *
 * A node ignores topics of an unknown kind. A `commands` operation may contain `PUBLISH` and `SPUBLISH`, which the
 * coordinator sends.
 */
import { Buffer } from 'node:buffer';
import type { Message, Notice, NotifyMessage, NotifyReplyMessage } from '@kvd/replication';
import type { Timers } from '../runtime/runtime.ts';
import { PeerOutbox } from './peer-outbox.ts';

/** The transport drops a message that has waited for ten seconds. */
const LOST_AFTER_MS = 15_000;
/** The pause after the transport has refused a message. */
const RESEND_MS = 250;
/** How long `whenAnnounced` waits for a silent peer. */
const ANNOUNCE_MS = 2000;
/** How long `whenDelivered` waits. It is less than the time after which a silent coordinator is replaced. */
export const DELIVER_MS = 500;
/** The kind of a first topic that identifies its notice. On the wire. */
const ID = 'i';
/** Between one and two times this many IDs are remembered: those of some seconds at the highest rate. */
const IDS_KEPT = 32_768;
const NOBODY: Interested = new Map();

/** The value of each node that is interested in a topic. */
export type Interested = ReadonlyMap<string, number>;

export interface TopicHandler {
  /** Gets a notice. Its bytes may be kept. */
  received?(topic: string, args: readonly Uint8Array[]): void;
  /** A node, perhaps this one, has announced a value. With 0 it is no longer interested. */
  announced?(topic: string, node: string, value: number): void;
  /** Notices may have been lost. */
  interrupted?(): void;
}

export interface BrokerDependencies {
  readonly self: string;
  readonly timers: Timers;
  /** Returns false if the message will not arrive. */
  readonly send: (to: string, message: Message) => boolean;
  readonly nextStream: () => number;
  readonly now: () => number;
  readonly wakeAt: (atMs: number) => void;
  /** Asks for `flush` at the end of this turn. */
  readonly flushSoon: () => void;
}

export class Broker {
  readonly counters = { sent: 0, dropped: 0 };
  readonly #deps: BrokerDependencies;
  readonly #handlers = new Map<string, TopicHandler>();
  /** By kind, then by topic. */
  readonly #interests = new Map<string, Map<string, Map<string, number>>>();
  /** The same by node, then by topic. */
  readonly #byNode = new Map<string, Map<string, number>>();
  readonly #outboxes = new Map<string, PeerOutbox>();
  /** When `tick` has something to do, at the earliest. */
  #dueMs = Infinity;
  #recentIds = new Set<string>();
  #olderIds = new Set<string>();

  constructor(dependencies: BrokerDependencies) {
    this.#deps = dependencies;
  }

  get self(): string {
    return this.#deps.self;
  }

  handle(kind: string, handler: TopicHandler): void {
    this.#handlers.set(kind, handler);
    this.#interests.set(kind, new Map());
  }

  /** All topics of the kind in which any node is interested. The map stays up to date. */
  topics(kind: string): ReadonlyMap<string, Interested> {
    return this.#interests.get(kind) as ReadonlyMap<string, Interested>;
  }

  interestedIn(topic: string): Interested {
    return this.#interests.get(topic.charAt(0))?.get(topic) ?? NOBODY;
  }

  /** Sets this node's value for the topic at all nodes. 0 withdraws the interest. */
  announce(topic: string, value: number): void {
    for (const outbox of this.#outboxes.values()) outbox.announce(topic, value);
    this.#deps.flushSoon();
    this.#set(this.self, topic, value);
  }

  /** Calls back when all connected nodes know what this one has announced, or when that takes too long. */
  whenAnnounced(done: () => void): void {
    this.#awaitAll([...this.#outboxes.values()], 'whenAnnounced', ANNOUNCE_MS, done);
  }

  /** Calls back when the nodes have the notices sent so far, or when that takes too long. A stalled node delays only once. */
  whenDelivered(nodes: Iterable<string>, done: () => void): void {
    const stalledMs = this.#deps.now() - DELIVER_MS;
    const outboxes = [...nodes].flatMap((node) => this.#outboxes.get(node) ?? []);
    const responsive = outboxes.filter(({ stream, sentAtMs }) => stream === 0 || sentAtMs > stalledMs);
    this.#awaitAll(responsive, 'whenDelivered', DELIVER_MS, done);
  }

  #awaitAll(
    outboxes: readonly PeerOutbox[],
    event: 'whenAnnounced' | 'whenDelivered',
    withinMs: number,
    done: () => void,
  ): void {
    const { timers } = this.#deps;
    let left = outboxes.length;
    if (left === 0) return done();
    const finish = (): void => {
      timers.clear(timer);
      left = 0;
      done();
    };
    const timer = timers.set(withinMs, finish);
    const countDown = (): void => {
      if (--left === 0) finish();
    };
    for (const outbox of outboxes) outbox[event](countDown);
  }

  /**
   * Returns false if the notice is dropped. This node gets its own within the call. Of several notices with one `id`, from
   * any senders, a node delivers the first.
   */
  send(node: string, topics: readonly string[], args: readonly Uint8Array[], id?: string): boolean {
    const all = id === undefined ? topics : [ID + id, ...topics];
    if (node === this.self) {
      this.#deliverOnce(all, args);
      return true;
    }
    const isQueued = this.#outboxes.get(node)?.add(noticeOf(all, args)) === true;
    this.counters[isQueued ? 'sent' : 'dropped']++;
    this.#deps.flushSoon();
    return isQueued;
  }

  /** Sends a notice without arguments. Several for one topic may arrive as one. */
  signal(node: string, topic: string): void {
    if (node === this.self) return this.#deliver(topic, []);
    this.#outboxes.get(node)?.signal(topic);
    this.#deps.flushSoon();
  }

  /** Gives the notice to the transport before any later message, in no order with other notices. */
  sendAtOnce(node: string, topic: string, args: readonly Uint8Array[]): void {
    if (node === this.self) return this.#deliver(topic, args);
    if (!this.#outboxes.has(node)) return;
    const [stream, notices] = [this.#deps.nextStream(), [noticeOf([topic], args)]];
    this.#deps.send(node, { kind: 'notify', stream, isFirst: false, interests: [], notices });
  }

  flush(): void {
    const { now, nextStream, send } = this.#deps;
    for (const node of this.#outboxes.keys()) {
      const outbox = this.#outboxes.get(node);
      if (!outbox?.hasMessage) continue;
      outbox.sentAtMs = now();
      outbox.lostAtMs = now() + (send(node, outbox.take(nextStream())) ? LOST_AFTER_MS : RESEND_MS);
      this.#wakeAt(outbox.lostAtMs);
    }
  }

  #wakeAt(atMs: number): void {
    if (atMs >= this.#dueMs) return;
    this.#dueMs = atMs;
    this.#deps.wakeAt(atMs);
  }

  tick(nowMs: number): void {
    if (nowMs < this.#dueMs) return;
    this.#dueMs = Infinity;
    for (const outbox of this.#outboxes.values()) {
      if (outbox.stream === 0) continue;
      if (nowMs < outbox.lostAtMs) this.#wakeAt(outbox.lostAtMs);
      else outbox.restart(this.#of(this.self));
    }
    this.flush();
  }

  receive(from: string, message: NotifyMessage | NotifyReplyMessage): void {
    if (message.kind === 'notify-reply') {
      const outbox = this.#outboxes.get(from);
      if (outbox?.stream !== message.stream) return;
      outbox.acknowledged();
      if (outbox.hasMessage) this.#deps.flushSoon();
      return;
    }
    if (message.isFirst) this.forget(from);
    for (const { topic, value } of message.interests) this.#set(from, textOf(topic), value);
    for (const { topics, args } of message.notices) this.#deliverOnce(topics.map(textOf), args);
    this.#deps.send(from, { kind: 'notify-reply', stream: message.stream });
  }

  /** This node can send to the peer from now on. */
  connected(node: string): void {
    this.#outboxes.get(node)?.release();
    const outbox = new PeerOutbox(this.#of(this.self));
    this.#outboxes.set(node, outbox);
    if (outbox.hasMessage) this.#deps.flushSoon();
    this.#interrupted();
  }

  disconnected(node: string): void {
    const outbox = this.#outboxes.get(node);
    this.#outboxes.delete(node);
    outbox?.release();
    this.#interrupted();
  }

  /** Drops the peer's interests. Call it when the connection that carries its notices opens or closes. */
  forget(node: string): void {
    for (const topic of [...this.#of(node).keys()]) this.#set(node, topic, 0);
    this.#byNode.delete(node);
    this.#interrupted();
  }

  stop(): void {
    for (const outbox of this.#outboxes.values()) outbox.release();
    this.#outboxes.clear();
  }

  #interrupted(): void {
    for (const handler of this.#handlers.values()) handler.interrupted?.();
  }

  #deliverOnce(topics: readonly string[], args: readonly Uint8Array[]): void {
    const [id] = topics;
    if (id?.startsWith(ID)) {
      if (this.#recentIds.has(id) || this.#olderIds.has(id)) return;
      if (this.#recentIds.add(id).size >= IDS_KEPT) [this.#olderIds, this.#recentIds] = [this.#recentIds, new Set()];
    }
    for (const topic of topics) this.#deliver(topic, args);
  }

  #deliver(topic: string, args: readonly Uint8Array[]): void {
    this.#handlers.get(topic.charAt(0))?.received?.(topic, args);
  }

  #of(node: string): Map<string, number> {
    const topics = this.#byNode.get(node) ?? new Map<string, number>();
    this.#byNode.set(node, topics);
    return topics;
  }

  #set(node: string, topic: string, value: number): void {
    const kind = topic.charAt(0);
    const topics = this.#interests.get(kind);
    if (topics === undefined) return;
    const interested = topics.get(topic) ?? new Map<string, number>();
    if (value === 0) {
      this.#of(node).delete(topic);
      interested.delete(node);
      if (interested.size === 0) topics.delete(topic);
    } else {
      this.#of(node).set(topic, value);
      topics.set(topic, interested.set(node, value));
    }
    this.#handlers.get(kind)?.announced?.(topic, node, value);
  }
}

function noticeOf(topics: readonly string[], args: readonly Uint8Array[]): Notice {
  return { topics: topics.map((topic) => Buffer.from(topic, 'latin1')), args };
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.prototype.latin1Slice.call(bytes);
}
