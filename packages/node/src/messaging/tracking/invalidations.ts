/**
 * Reports changed keys to the nodes that have tracking clients.
 *
 *   a replica stores a record, or a leader runs a write ─► one notice for each turn ─► every interested node
 *
 * Every replica reports its own changes, because a client may have read the old value from the slowest one.
 * The node that runs a script also reports which undeclared keys it has read, ahead of its own changes of them.
 *
 * Invariant: an interested node learns of each change, or learns afterwards that it may have missed some.
 */
import { Buffer } from 'node:buffer';
import { decodeAddress, decodeRecordContext, isElement } from '@kvd/replication';
import { isRequestKey, REQUEST_KEY_BYTES_MIN } from '../../key-formats/request-keys.ts';
import type { Timers } from '../../runtime/runtime.ts';
import { type Broker, textOf } from '../broker.ts';

/** On the wire: docs/internals/protocol.md "Notices". */
const TOPIC = 't';
const READS = 'u';
const NOTICE_BYTES = 256 * 1024;

/** The strings are latin1. */
export interface Change {
  readonly database: number;
  readonly key: string;
  /** Identifies the write, so that its client can recognize it. It may be empty. */
  readonly tag: string;
}

/** A tracking client, on any node. */
export interface Reader {
  readonly node: string;
  readonly clientId: number;
}

export interface ChangeListener {
  /** A script of this node's client has read the keys. */
  read(clientId: number, keys: readonly string[]): void;
  changed(changes: readonly Change[]): void;
  /** Any key may have changed. */
  invalidateAll(): void;
}

export class Invalidations {
  readonly #broker: Broker;
  readonly #timers: Timers;
  readonly #interest: ReadonlyMap<string, unknown>;
  /** The tags, by database and key. */
  readonly #unsent = new Map<string, string>();
  #unsentBytes = 0;

  constructor(broker: Broker, timers: Timers, listener: ChangeListener) {
    this.#broker = broker;
    this.#timers = timers;
    broker.handle(TOPIC, {
      received: (_, args) => (args.length === 0 ? listener.invalidateAll() : listener.changed(changesIn(args))),
      announced: (_, node, value) => {
        if (value === 0 || node === broker.self) return;
        // The announcement may have come late. Otherwise this signal travels with its acknowledgement, and finds no cached key.
        broker.signal(node, TOPIC);
        broker.flush();
      },
      interrupted: () => this.invalidateAll(),
    });
    broker.handle(READS, { received: (topic, keys) => listener.read(Number(topic.slice(1)), keys.map(textOf)) });
    this.#interest = broker.topics(TOPIC);
  }

  get isWanted(): boolean {
    return this.#interest.size > 0;
  }

  setInterest(isInterested: boolean): void {
    this.#broker.announce(TOPIC, Number(isInterested));
  }

  /** A record of this node has changed. Without `state`, it has expired or is gone. */
  stored(address: Uint8Array, state: Uint8Array | undefined): void {
    if (!this.isWanted) return;
    const { keyspace, key } = decodeAddress(address);
    const tag = state === undefined || isElement(address) ? '' : textOf(decodeRecordContext(state).encode());
    this.add({ database: keyspace, key: textOf(key), tag });
  }

  add({ database, key, tag }: Change): void {
    if (key.length >= REQUEST_KEY_BYTES_MIN && isRequestKey(Buffer.from(key, 'latin1'))) return;
    if (this.#unsent.size === 0) this.#timers.defer(() => this.send());
    const name = String.fromCharCode(database) + key;
    this.#unsent.set(name, (this.#unsent.get(name) ?? tag) === tag ? tag : '');
    this.#unsentBytes += name.length + tag.length;
    if (this.#unsentBytes >= NOTICE_BYTES) this.send();
  }

  /** Call it right after the script has run, before another write does. Without `keys`, the client drops its cache. */
  reportReads({ node, clientId }: Reader, keys: readonly string[] | undefined): void {
    if (keys === undefined) return this.#broker.signal(node, TOPIC);
    let [args, bytes] = [[] as Buffer[], 0];
    for (const [i, key] of keys.entries()) {
      args.push(Buffer.from(key, 'latin1'));
      bytes += key.length;
      if (bytes < NOTICE_BYTES && i < keys.length - 1) continue;
      if (!this.#broker.send(node, [READS + clientId], args)) return this.#broker.signal(node, TOPIC);
      [args, bytes] = [[], 0];
    }
  }

  invalidateAll(): void {
    for (const node of this.#broker.interestedIn(TOPIC).keys()) this.#broker.signal(node, TOPIC);
  }

  send(): void {
    if (this.#unsent.size === 0) return;
    const args = [...this.#unsent].flat().map((text) => Buffer.from(text, 'latin1'));
    this.#unsent.clear();
    this.#unsentBytes = 0;
    for (const node of this.#broker.interestedIn(TOPIC).keys())
      if (!this.#broker.send(node, [TOPIC], args)) this.#broker.signal(node, TOPIC);
  }
}

function changesIn(args: readonly Uint8Array[]): readonly Change[] {
  return Array.from({ length: args.length >> 1 }, (_, i) => {
    const name = textOf(args[2 * i] as Uint8Array);
    return { database: name.charCodeAt(0), key: name.slice(1), tag: textOf(args[2 * i + 1] as Uint8Array) };
  });
}
