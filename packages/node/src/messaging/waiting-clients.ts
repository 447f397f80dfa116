/**
 * Decides when a blocked client of this node runs its command again. The node announces the keys that its clients wait
 * for, and every node that stores a write to such a key sends a signal: the coordinator, the replicas, and any node that
 * gets the write later by repair. So no single node is needed for a wake-up.
 *
 * Clients that compete for a key's elements stand in a queue. Each node announces the ticket of its first client, and
 * only the client with the lowest ticket in the cluster runs.
 *
 * Invariant: the first client of a queue runs after each write to the key, when it becomes the first, and whenever a
 * signal may have been lost. A write between its first attempt and the announcement is not missed either, because a
 * node that holds the key answers an announcement with a signal.
 */
import { Buffer } from 'node:buffer';
import { databaseOfAddress, decodeAddress } from '@kvd/replication';
import type { Timers } from '../runtime/runtime.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import { type Broker, textOf } from './broker.ts';

/** The kinds of topic. On the wire. */
const KEY = 'k';
const QUEUE = 'q';
const REPLY = 'r';

export interface Waiter {
  readonly database: number;
  /** Each key once. */
  readonly keys: readonly Buffer[];
  /** Clients with the same queue take turns on a key. Undefined: the client takes nothing away, and never queues. */
  readonly queue: string | undefined;
  /** The key at this index may have something for the client. */
  wake(index: number): void;
}

interface Place {
  readonly ticket: number;
  /** The index of the key among the waiter's keys. */
  readonly index: number;
}

interface Queue {
  readonly keyTopic: string;
  readonly name: string | undefined;
  /** Undefined for the clients that do not take turns. */
  readonly topic: string | undefined;
  /** In the order of arrival. */
  readonly places: Map<Waiter, Place>;
}

export interface WaitingClientsDependencies {
  readonly broker: Broker;
  readonly timers: Timers;
  readonly scheduler: Scheduler;
  /** A hybrid time above all earlier ones. */
  readonly hybridNow: () => number;
  /** Whether this node's own copy may have a value under the key. */
  readonly holds: (database: number, key: Buffer) => boolean;
}

export class WaitingClients {
  /** The number of clients that wait at this node. */
  size = 0;
  readonly #deps: WaitingClientsDependencies;
  /** By the key's topic, then by the name of the queue. */
  readonly #queues = new Map<string, Map<string | undefined, Queue>>();
  readonly #byTopic = new Map<string, Queue>();
  /** Each queue that was not first in the cluster when it was last looked at. */
  readonly #behind = new Set<Queue>();
  readonly #due = new Set<Queue>();
  readonly #awaitedKeys: ReadonlyMap<string, unknown>;
  readonly #replyListeners = new Map<string, (reply: Uint8Array) => void>();

  constructor(dependencies: WaitingClientsDependencies) {
    const { broker } = dependencies;
    this.#deps = dependencies;
    broker.handle(KEY, {
      received: (topic) => this.#wakeSoon(this.#queues.get(topic)?.values() ?? []),
      announced: (topic, node, value) => {
        if (value !== 0 && dependencies.holds(topic.charCodeAt(1), Buffer.from(topic.slice(2), 'latin1')))
          broker.signal(node, topic);
      },
      interrupted: () => this.wakeAll(),
    });
    broker.handle(QUEUE, {
      announced: (topic) => {
        const queue = this.#byTopic.get(topic);
        if (queue !== undefined && this.#behind.has(queue)) this.#wakeSoon([queue]);
      },
    });
    broker.handle(REPLY, { received: (topic, [reply]) => reply && this.#replyListeners.get(topic)?.(reply) });
    this.#awaitedKeys = broker.topics(KEY);
  }

  /** Call it after the client's first attempt has found nothing. */
  enter(waiter: Waiter): void {
    const { broker, hybridNow } = this.#deps;
    const ticket = hybridNow();
    const missed: number[] = [];
    this.size++;
    for (const [index, key] of waiter.keys.entries()) {
      const keyTopic = topicOf(waiter.database, key);
      const isAnnounced = this.#queues.has(keyTopic);
      const queue = this.#queueOf(keyTopic, waiter.queue);
      queue.places.set(waiter, { ticket, index });
      if (queue.places.size === 1 && queue.topic !== undefined) broker.announce(queue.topic, ticket);
      if (!isAnnounced) broker.announce(keyTopic, 1);
      // A signal may have come while the first attempt was under way.
      else if (queue.topic === undefined) missed.push(index);
      else if (queue.places.size === 1) this.#wakeSoon([queue]);
    }
    for (const index of missed) waiter.wake(index);
  }

  leave(waiter: Waiter): void {
    const { broker } = this.#deps;
    this.size--;
    for (const key of waiter.keys) {
      const keyTopic = topicOf(waiter.database, key);
      const queues = this.#queues.get(keyTopic);
      const queue = queues?.get(waiter.queue);
      if (queues === undefined || queue === undefined) continue;
      const [first] = queue.places.keys();
      queue.places.delete(waiter);
      const [next] = queue.places.values();
      if (next === undefined) this.#close(queue, queues);
      if (first !== waiter || queue.topic === undefined) continue;
      broker.announce(queue.topic, next?.ticket ?? 0);
      if (next !== undefined) this.#wakeSoon([queue]);
    }
  }

  /** Call it for each record that this node stores. */
  stored(address: Uint8Array): void {
    if (this.#awaitedKeys.size === 0) return;
    const { broker } = this.#deps;
    const topic = topicOf(databaseOfAddress(address), decodeAddress(address).key);
    for (const node of broker.interestedIn(topic).keys()) broker.signal(node, topic);
  }

  wakeAll(): void {
    for (const queues of this.#queues.values()) this.#wakeSoon(queues.values());
  }

  /** Returns the name under which a coordinator reports a reply early, and the function that ends the listening. */
  listenForReply(listener: (reply: Uint8Array) => void): { readonly name: Buffer; readonly stop: () => void } {
    const topic = `${REPLY}${this.#deps.hybridNow()} ${this.#deps.broker.self}`;
    this.#replyListeners.set(topic, listener);
    return { name: Buffer.from(topic, 'latin1'), stop: () => void this.#replyListeners.delete(topic) };
  }

  /** At the coordinator: sends the reply to the client's node before the write goes to any replica. */
  reportReply(name: Buffer, reply: Uint8Array): void {
    const topic = textOf(name);
    this.#deps.broker.sendAtOnce(topic.slice(topic.indexOf(' ') + 1), topic, [reply]);
  }

  #queueOf(keyTopic: string, name: string | undefined): Queue {
    const queues = this.#queues.get(keyTopic) ?? new Map<string | undefined, Queue>();
    const known = queues.get(name);
    if (known !== undefined) return known;
    const topic = name === undefined ? undefined : `${QUEUE}${name.length} ${name}${keyTopic.slice(1)}`;
    const queue = { keyTopic, name, topic, places: new Map<Waiter, Place>() };
    this.#queues.set(keyTopic, queues.set(name, queue));
    if (topic !== undefined) this.#byTopic.set(topic, queue);
    return queue;
  }

  #close(queue: Queue, queues: Map<string | undefined, Queue>): void {
    queues.delete(queue.name);
    this.#behind.delete(queue);
    this.#due.delete(queue);
    if (queue.topic !== undefined) this.#byTopic.delete(queue.topic);
    if (queues.size > 0) return;
    this.#queues.delete(queue.keyTopic);
    this.#deps.broker.announce(queue.keyTopic, 0);
  }

  /** Not at once: signals come in the middle of a write. */
  #wakeSoon(queues: Iterable<Queue>): void {
    const wasIdle = this.#due.size === 0;
    for (const queue of queues) this.#due.add(queue);
    if (wasIdle && this.#due.size > 0) this.#deps.timers.defer(() => this.#wakeDue());
  }

  #wakeDue(): void {
    const { scheduler } = this.#deps;
    for (const queue of this.#due) {
      this.#due.delete(queue);
      this.#wake(queue);
      if (this.#due.size > 0 && scheduler.isSpent) return scheduler.later(() => this.#wakeDue());
    }
  }

  #wake(queue: Queue): void {
    if (queue.topic === undefined) {
      for (const [waiter, { index }] of [...queue.places]) waiter.wake(index);
      return;
    }
    const [[waiter, { ticket, index }]] = queue.places as unknown as [[Waiter, Place]];
    const { broker } = this.#deps;
    for (const [node, other] of broker.interestedIn(queue.topic)) {
      if (other < ticket || (other === ticket && node < broker.self)) return void this.#behind.add(queue);
    }
    this.#behind.delete(queue);
    waiter.wake(index);
  }
}

function topicOf(database: number, key: Uint8Array): string {
  return `${KEY}${String.fromCharCode(database)}${textOf(key)}`;
}
