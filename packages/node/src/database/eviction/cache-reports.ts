/**
 * What the members tell each other about their caches (docs/internals/protocol.md "Notices"). A use goes to the members
 * that may evict its key. Counters and states go to all members.
 */
import { Buffer } from 'node:buffer';
import { SLOT_COUNT } from '@kvd/ring';
import type { SizeLimit } from '../../cluster/databases/size-limits.ts';
import type { Broker } from '../../messaging/broker.ts';
import type { Cache, Caches } from './cache.ts';

/** On the wire: the kinds of topic, and the names of the announced numbers. */
const USES = 'A';
const NUMBER = 'L';
const NAMES = ['bytes', 'slots', 'hits', 'misses', 'evictions', 'behind', 'full'] as const;
const HASH_BYTES = 8;

type Name = (typeof NAMES)[number];

/** The whole database. The counters are sums over the members that are connected, since each has started. */
export interface CacheStatus extends SizeLimit, Readonly<Cache['counters']> {
  readonly database: number;
  readonly bytes: number;
}

export class CacheReports {
  readonly #broker: Broker;

  constructor(broker: Broker, caches: Caches) {
    this.#broker = broker;
    broker.handle(NUMBER, {});
    broker.handle(USES, {
      received: (topic, args) => {
        const [cache, hashes] = [caches[Number(topic.slice(1))], Buffer.concat(args)];
        for (let at = 0; at + HASH_BYTES <= hashes.length; at += HASH_BYTES)
          cache?.touch([hashes.readInt32BE(at), hashes.readInt32BE(at + 4)]);
      },
    });
  }

  sendUses(cache: Cache): void {
    const byOwner = new Map<string, number[]>();
    for (const { members, hash } of cache.unsentUses.splice(0))
      for (const owner of members) {
        if (!byOwner.has(owner)) byOwner.set(owner, []);
        byOwner.get(owner)?.push(hash[0], hash[1]);
      }
    for (const [owner, words] of byOwner) {
      const hashes = Buffer.allocUnsafe(4 * words.length);
      for (const [i, word] of words.entries()) hashes.writeInt32BE(word | 0, 4 * i);
      this.#broker.send(owner, [USES + cache.database], [hashes]);
    }
  }

  /** Announces this node's state, and gives the cache that of the others. */
  exchangeState(cache: Cache): void {
    const { database, others } = cache;
    this.#announce(database, 'behind', Number(cache.isBehind()));
    this.#announce(database, 'full', Number(cache.isFull));
    others.isBehind = this.#ofOthers(database, 'behind') > 0;
    others.isFull = this.#ofOthers(database, 'full') > 0;
  }

  announceNumbers(cache: Cache): void {
    for (const [name, value] of Object.entries(numbersOf(cache))) this.#announce(cache.database, name as Name, value);
  }

  withdraw(database: number): void {
    for (const name of NAMES) this.#announce(database, name, 0);
  }

  statusOf(cache: Cache): CacheStatus {
    const [{ database, limit, local }, own] = [cache, numbersOf(cache)];
    const sum = (name: keyof typeof own): number => own[name] + this.#ofOthers(database, name);
    const isOwnBest = own.slots === SLOT_COUNT || sum('slots') === 0;
    const estimate = isOwnBest ? local.bytes / (local.share || 1) : (sum('bytes') * SLOT_COUNT) / sum('slots');
    const bytes = Math.round(local.isCounted ? cache.totalBytes : estimate);
    return { database, ...limit, bytes, hits: sum('hits'), misses: sum('misses'), evictions: sum('evictions') };
  }

  #announce(database: number, name: Name, value: number): void {
    const [broker, topic] = [this.#broker, topicOf(database, name)];
    if ((broker.interestedIn(topic).get(broker.self) ?? 0) !== value) broker.announce(topic, value);
  }

  #ofOthers(database: number, name: Name): number {
    let sum = 0;
    for (const [node, value] of this.#broker.interestedIn(topicOf(database, name)))
      if (node !== this.#broker.self) sum += value;
    return sum;
  }
}

function topicOf(database: number, name: Name): string {
  return `${NUMBER}${database} ${name}`;
}

function numbersOf({ counters, local }: Cache): Record<Exclude<Name, 'behind' | 'full'>, number> {
  const [bytes, slots] = local.isCounted ? [Math.max(0, local.bytes), Math.round(local.share * SLOT_COUNT)] : [0, 0];
  return { ...counters, bytes, slots };
}
