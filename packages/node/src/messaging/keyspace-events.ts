/**
 * Turns events on keys into the messages of keyspace notifications.
 *
 * Any node may coordinate a write, so the setting is the cluster's. Each node announces the latest one that it knows, with
 * the time of its CONFIG SET. It lasts while any node runs.
 */
import { Buffer } from 'node:buffer';
import type { Command } from '@kvd/redis';
import { readEventFlags } from '../settings/event-flags.ts';
import type { Broker } from './broker.ts';
import type { Subscriptions } from './subscriptions.ts';

/** On the wire: the kind of the topic that holds the flags. */
const SETTING = 'e';
/** On the wire: the kind of a topic that holds a number of expired keys. */
const EXPIRED = 'x';
const PUBLISH = Buffer.from('PUBLISH');

export interface KeyEvent {
  /** The flag that enables it. */
  readonly flag: string;
  readonly name: string;
  readonly key: Uint8Array;
}

export class KeyspaceEvents {
  isOn = false;
  flags = '';
  /** The keys that have expired in this node's replicas of consistent databases. Only their leaders see that. */
  expiredKeys = 0;
  readonly #broker: Broker;
  readonly #subscriptions: Subscriptions;
  #setAt = 0;

  constructor(broker: Broker, subscriptions: Subscriptions, configured: string) {
    this.#broker = broker;
    this.#subscriptions = subscriptions;
    this.#use(readEventFlags(configured) ?? '');
    broker.handle(SETTING, { announced: (topic, _, setAt) => this.#adopt(topic.slice(1), setAt) });
    broker.handle(EXPIRED, { received: (topic) => void (this.expiredKeys += Number(topic.slice(1))) });
  }

  set(flags: string, hybridNow: number): void {
    this.#adopt(flags, Math.max(hybridNow, this.#setAt + 1));
  }

  /** The PUBLISH commands for the event that have a subscriber. */
  messagesOf(database: number, { flag, name, key }: KeyEvent): readonly Command[] {
    const { flags } = this;
    const messages: (readonly [Buffer, Buffer, Buffer])[] = [];
    if (!flags.includes(flag)) return messages;
    if (flags.includes('K'))
      messages.push([PUBLISH, Buffer.concat([Buffer.from(`__keyspace@${database}__:`), key]), Buffer.from(name)]);
    if (flags.includes('E'))
      messages.push([PUBLISH, Buffer.from(`__keyevent@${database}__:${name}`), Buffer.from(key)]);
    return messages.filter(([, channel]) => this.#subscriptions.topicsOf(channel).length > 0);
  }

  /** For an event that no command has caused. Subscribers get one of several with the same ID. */
  publish(database: number, event: KeyEvent, id: string): void {
    for (const [i, command] of this.messagesOf(database, event).entries()) {
      const [, channel, message] = command as readonly [Buffer, Buffer, Buffer];
      const publishing = { sentTo: new Set<string>(), id: `${id} ${i}` };
      this.#subscriptions.publish(this.#subscriptions.topicsOf(channel), channel, message, publishing);
    }
  }

  countExpired(nodes: readonly string[], count: number): void {
    for (const node of nodes) this.#broker.send(node, [EXPIRED + count], []);
  }

  #adopt(flags: string, setAt: number): void {
    if (setAt === 0 || setAt < this.#setAt || (setAt === this.#setAt && flags <= this.flags)) return;
    this.#broker.announce(SETTING + this.flags, 0);
    this.#setAt = setAt;
    this.#use(flags);
    this.#broker.announce(SETTING + flags, setAt);
  }

  #use(flags: string): void {
    this.flags = flags;
    this.isOn = /[^KE][KE]/.test(flags);
  }
}
