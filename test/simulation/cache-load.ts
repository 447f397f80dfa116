/**
 * With `--evicts`, clients overfill a small cache beside the seed's own work and faults. Each key is written once.
 *
 *   I50  a key that was announced as evicted does not return
 *   I51  a key that the policy protects stays, and so does its namesake in a database without a limit
 *   I52  at rest the cache is within its limit, and its size is what a new count finds
 */
import { type DrillWorld, insist, wait } from './drills/drill.ts';
import { InvariantViolation } from './invariant.ts';
import { examined } from './observers/examined.ts';
import { isOk, type Reply, textOf } from './workloads/kind.ts';
import type { ClientSocket } from './world/client-socket.ts';
import type { Machine } from './world/cluster.ts';

const [CACHE, UNLIMITED] = [5, 6];
const LIMIT_BYTES = 6000;
const WRITE_EVERY_MS = 60;
const PROTECTED_MAX = 3;
const POLICIES = ['lru', 'lfu', 'random', 'ttl', 'volatile-lru', 'volatile-lfu', 'volatile-random'];
/** Further than any clock jumps. */
const TTL_SECONDS = String(100 * 365 * 86_400);

export class CacheLoad {
  readonly #world: DrillWorld;
  readonly #later: (delayMs: number, callback: () => void) => void;
  readonly #listeners = new Map<Machine, ClientSocket>();
  readonly #written = new Set<string>();
  readonly #evicted = new Set<string>();
  readonly #kept: (readonly [database: number, key: string])[] = [];
  #isVolatile = false;
  #isStopped = false;
  #keys = 0;
  #sizes: string | undefined;

  constructor(world: DrillWorld, later: (delayMs: number, callback: () => void) => void) {
    this.#world = world;
    this.#later = later;
  }

  async start(): Promise<void> {
    const { cluster, random } = this.#world;
    const policy = random.pick(POLICIES);
    this.#isVolatile = POLICIES.indexOf(policy) >= POLICIES.indexOf('ttl');
    const commands = [['KVD.DATABASE', 'LIMIT', `${CACHE}`, 'MAXBYTES', `${LIMIT_BYTES}`, 'POLICY', policy]];
    if (cluster.settings.consistent)
      commands.push(['KVD.DATABASE', 'SET', `${CACHE}`, 'CONSISTENT', 'SHARDS', `${cluster.settings.shards ?? 1}`]);
    await insist(this.#world, cluster.up[0], commands);
    this.#write();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Call it at rest, and again after all nodes have restarted. */
  async verify(): Promise<void> {
    const { cluster, acknowledgements, until, quiesce } = this.#world;
    const { consistent, w } = cluster.settings;
    const mayHaveLost = acknowledgements.disksLostSince(0) > (consistent || w < 2 ? 0 : 1);
    // Nobody recovers this database, and with a lost disk the limit itself may be gone.
    if (mayHaveLost) return;
    const caches = () => cluster.machines.map(({ node }) => node.services.caches[CACHE]);
    const isAtRest = (cache) =>
      cache.local.share === 0 || (cache.local.isCounted && (cache.overflowBytes === 0 || cache.isFull));
    await until(
      'I52 the cache returns to its limit',
      () => cluster.machines.every(({ isUp }) => isUp) && caches().every(isAtRest),
    );
    await wait(this.#world, 1000);
    if (!consistent) await quiesce('after the evictions');
    for (const key of this.#evicted) {
      examined('I50 evicted keys');
      if (await this.#exists(CACHE, key)) throw new InvariantViolation('I50 eviction', `${key} has returned`);
    }
    for (const [database, key] of this.#kept) {
      examined('I51 keys that must stay');
      if (!(await this.#exists(database, key)))
        throw new InvariantViolation('I51 eviction', `${key} of database ${database} is gone`);
    }
    const sizes = caches()
      .map(({ local }) => local.bytes)
      .sort()
      .join();
    examined('I52 sizes');
    if (sizes !== (this.#sizes ??= sizes))
      throw new InvariantViolation('I52 size', `the nodes had counted ${this.#sizes} bytes, and now find ${sizes}`);
  }

  async #exists(database: number, key: string): Promise<boolean> {
    const { cluster, clients, until, random } = this.#world;
    for (let tries = 0; tries < 60; tries++) {
      let reply: Reply | undefined;
      clients.command(random.pick(cluster.up), ['EXISTS', key], (answer) => void (reply = answer), database);
      await until('a read of the cache', () => reply !== undefined);
      if (isOk(reply)) return reply === 1;
      await wait(this.#world, 1000);
    }
    throw new InvariantViolation('I19 liveness', `${key} of database ${database} cannot be read`);
  }

  #write(): void {
    const { cluster, clients, random } = this.#world;
    if (this.#isStopped) return;
    this.#later(WRITE_EVERY_MS, () => this.#write());
    if (cluster.up.length === 0) return;
    for (const machine of cluster.up) this.#listen(machine);
    const send = (database: number, words: readonly string[], succeeded = (): unknown => undefined): void =>
      clients.command(random.pick(cluster.up), words, (reply) => isOk(reply) && succeeded(), database);
    const [key, value] = [`u-cached-${this.#keys++}`, 'v'.repeat(1 + random.below(200))];
    if (this.#isVolatile && this.#keys <= PROTECTED_MAX)
      send(CACHE, ['SET', key, 'v'], () => this.#kept.push([CACHE, key]));
    else {
      const isHash = !this.#isVolatile && random.chance(0.3);
      const words = isHash ? ['HSET', key, 'a', value, 'b', 'v'] : ['SET', key, value, 'EX', TTL_SECONDS];
      send(CACHE, words, () => this.#written.add(key));
    }
    if (random.chance(0.3)) send(CACHE, ['GET', `u-cached-${random.below(this.#keys)}`]);
    if (random.chance(0.2) && !cluster.settings.consistent)
      send(UNLIMITED, ['SET', key, value, 'EX', TTL_SECONDS], () => this.#kept.push([UNLIMITED, key]));
  }

  #listen(machine: Machine): void {
    if (this.#listeners.get(machine)?.isOpen) return;
    const socket = this.#world.clients.open(machine);
    this.#listeners.set(machine, socket);
    socket.onValue = (message) => {
      const key = textOf(message).split(',').at(-1);
      // A write that is still under way may arrive after the eviction.
      if (this.#written.has(key)) this.#evicted.add(key);
    };
    socket.send(['SUBSCRIBE', `__keyevent@${CACHE}__:evicted`]);
  }
}
