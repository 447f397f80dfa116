/**
 * Follows the size limits in the keyspace table. It keeps a `Cache` for each database that has one, runs the evictors and
 * the reports, and holds writes back while they outrun eviction. Without such a database it has no timer and no memory.
 */
import { DATABASES } from '@kvd/replication';
import type { ClusterParts } from '../../cluster/cluster.ts';
import { isConsistent, slotIn } from '../../cluster/databases/database-layout.ts';
import { NO_LIMIT, sizeLimitOf } from '../../cluster/databases/size-limits.ts';
import type { Broker } from '../../messaging/broker.ts';
import { type BackgroundGroup, BackgroundJob } from '../../resources/background.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import { type DatabaseServices, shardWithKey } from '../database.ts';
import { AccessTable } from './access-table.ts';
import { Cache, NOTHING_HERE } from './cache.ts';
import { CacheReports, type CacheStatus } from './cache-reports.ts';
import { PinnedKeys } from './pinned-keys.ts';
import { SizeReports } from './size-reports.ts';

const TICK_MS = 50;
/** While writes wait, or a round has left much to do. */
const BUSY_TICK_MS = 2;
const ANNOUNCE_MS = 500;
/** No write waits for longer, whatever holds eviction up. */
const DELAY_MS_MAX = 1000;

interface DelayedWrite {
  readonly cache: Cache;
  readonly untilMs: number;
  readonly send: () => void;
}

/** Evicts from this node's part of an always-writable database. */
export interface LocalEvictor {
  readonly generation: number;
  readonly meter: Cache['local'] & { ringChanged(): void };
  evict(): void;
  stop(): void;
}

/** `poolBytes`: the memory for its candidates. `onUrgent`: a round has ended, and `evict` has more to do. */
export type EvictorNeeds = Record<'poolBytes', () => number> & Record<'onUrgent', () => void>;

export interface CacheParts extends Pick<ClusterParts, 'self' | 'config' | 'runtime' | 'keyspaces' | 'placement'> {
  readonly background: BackgroundGroup;
  /** By database. */
  readonly caches: (Cache | undefined)[];
  readonly newEvictor: (cache: Cache, needs: EvictorNeeds) => LocalEvictor;
}

export class NodeCaches {
  readonly #parts: CacheParts;
  readonly #services: DatabaseServices;
  readonly #reports: CacheReports;
  readonly #sizes: SizeReports;
  readonly #pinned: PinnedKeys;
  readonly #evictors = new Map<number, LocalEvictor>();
  readonly #ticks: BackgroundJob;
  #active: readonly Cache[] = [];
  #accesses: AccessTable | undefined;
  #delayed: DelayedWrite[] = [];
  #announcedMs = -Infinity;
  #exchangedMs = -Infinity;
  #tickMs = Infinity;

  constructor(parts: CacheParts, broker: Broker, services: DatabaseServices) {
    this.#parts = parts;
    this.#services = services;
    this.#reports = new CacheReports(broker, parts.caches);
    this.#sizes = new SizeReports({
      broker,
      clock: parts.runtime.clock,
      generationOf: (database) => services.inDatabase(database).generation(),
      onReport: (database) => {
        const cache = parts.caches[database];
        if (cache?.isFull) this.#exchange(cache);
      },
    });
    this.#pinned = new PinnedKeys(broker);
    this.#ticks = new BackgroundJob({ timers: parts.runtime.timers, background: parts.background }, () => this.#tick());
  }

  start(): void {
    this.#parts.keyspaces.onChange(() => this.#follow());
    this.#parts.placement.onChange(() => {
      for (const { meter } of this.#evictors.values()) meter.ringChanged();
      for (const cache of this.#active) this.#exchange(cache);
    });
    this.#follow();
  }

  stop(): void {
    this.#ticks.stop();
    for (const evictor of this.#evictors.values()) evictor.stop();
    this.#release(Infinity);
  }

  statuses(): readonly CacheStatus[] {
    return this.#active.map((cache) => this.#reports.statusOf(cache));
  }

  /** Returns false if the write may start now. Otherwise it calls `send` later. */
  delays(cache: Cache, send: () => void): boolean {
    if (this.#ticks.isStopped || !isAnyBehind(cache)) return false;
    this.#delayed.push({ cache, send, untilMs: this.#nowMs + DELAY_MS_MAX });
    this.#hurry();
    return true;
  }

  get #nowMs(): number {
    return this.#parts.runtime.clock.monotonicMs();
  }

  #follow(): void {
    const { caches, keyspaces } = this.#parts;
    if (this.#ticks.isStopped) return;
    for (let database = 0; database < DATABASES; database++) {
      const limit = sizeLimitOf(keyspaces.table, database);
      if (limit === NO_LIMIT && caches[database] === undefined) continue;
      const cache = caches[database] ?? this.#newCache(database);
      cache.limit = limit;
      caches[database] = limit === NO_LIMIT ? undefined : cache;
      if (limit === NO_LIMIT) this.#reports.withdraw(database);
      this.#renewEvictor(cache);
      this.#exchange(cache);
    }
    this.#active = caches.filter((cache) => cache !== undefined);
    if (this.#active.length > 0) this.#tickWithin(0);
    else this.#accesses = undefined;
  }

  #newCache(database: number): Cache {
    const [{ runtime, config }, place] = [this.#parts, this.#services.inDatabase(database)];
    this.#accesses ??= new AccessTable(runtime, memoryPlan(config).keyUsesBytes);
    return new Cache({
      ...{ database, runtime, accesses: this.#accesses, pinned: this.#pinned },
      nowMs: () => place.nowMs(),
      evictorsOf: (key) => evictorsOf(place, key),
      exchange: (cache) => this.#exchange(cache),
    });
  }

  #exchange(cache: Cache): void {
    if (this.#ticks.isStopped || this.#parts.caches[cache.database] !== cache) return;
    this.#reports.sendUses(cache);
    cache.setElsewhere(this.#sizes.elsewhere(cache));
    this.#sizes.sendIfDue(cache, this.#parts.placement.ring);
  }

  /** A consistent database has none, because its leader evicts. */
  #renewEvictor(cache: Cache): void {
    const { database } = cache;
    const [old, services] = [this.#evictors.get(database), this.#services.inDatabase(database)];
    const generation = cache.limit === NO_LIMIT || isConsistent(services) ? undefined : services.generation();
    if (old?.generation === generation) return;
    old?.stop();
    const poolBytes = (): number => memoryPlan(this.#parts.config).evictionCandidatesBytes / this.#evictors.size;
    const onUrgent = (): void => (cache.isShrinking ? this.#tickWithin(0) : this.#hurry());
    const evictor = generation === undefined ? undefined : this.#parts.newEvictor(cache, { poolBytes, onUrgent });
    if (evictor === undefined) this.#evictors.delete(database);
    else this.#evictors.set(database, evictor);
    cache.local = evictor?.meter ?? NOTHING_HERE;
  }

  #hurry(): void {
    this.#parts.background.noteBacklog('blocking');
    this.#tickWithin(BUSY_TICK_MS);
  }

  #tickWithin(delayMs: number): void {
    if (this.#tickMs <= this.#nowMs + delayMs) return;
    this.#tickMs = this.#nowMs + delayMs;
    this.#ticks.after(delayMs);
  }

  #tick(): void {
    const [nowMs, isConfirmed] = [this.#nowMs, this.#knowsLatestLimits()];
    this.#tickMs = Infinity;
    if (nowMs - this.#announcedMs >= ANNOUNCE_MS) this.#announcedMs = nowMs;
    const isRegular = nowMs - this.#exchangedMs >= TICK_MS - BUSY_TICK_MS;
    if (isRegular) this.#exchangedMs = nowMs;
    for (const cache of this.#active) {
      cache.isConfirmed = isConfirmed;
      if (isRegular) {
        cache.tick();
        this.#exchange(cache);
      } else this.#reports.sendUses(cache);
      this.#evictors.get(cache.database)?.evict();
      this.#reports.exchangeState(cache);
      if (this.#announcedMs === nowMs) this.#reports.announceNumbers(cache);
    }
    this.#release(nowMs);
    if (this.#delayed.length > 0) this.#hurry();
    else if (this.#active.length > 0) this.#tickWithin(TICK_MS);
  }

  /** A majority stores each change of a limit, so any half of the members has heard of it. */
  #knowsLatestLimits(): boolean {
    const [{ self, placement }, services] = [this.#parts, this.#services];
    const { members } = placement.ring;
    const known = members.filter(({ id }) => id === self || services.keyspaceSync.isCaughtUpWith(id));
    return 2 * known.length >= members.length;
  }

  #release(nowMs: number): void {
    const { now = [], later = [] } = Object.groupBy(this.#delayed, ({ cache, untilMs }) =>
      untilMs > nowMs && isAnyBehind(cache) ? 'later' : 'now',
    );
    this.#delayed = later;
    for (const { send } of now) send();
  }
}

/** Any owner of a key may evict it, but in a consistent database only the leader of its shard does. */
function evictorsOf(services: DatabaseServices, key: Uint8Array): readonly string[] | undefined {
  if (!isConsistent(services)) return services.ring().row(slotIn(services, key));
  const leader = shardWithKey(services, key)?.leaderNode;
  return leader === undefined || leader === services.config.id ? undefined : [leader];
}

function isAnyBehind(cache: Cache): boolean {
  return cache.others.isBehind || cache.isBehind();
}
