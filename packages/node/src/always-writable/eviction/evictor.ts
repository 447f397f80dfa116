/**
 * Evicts keys of this node's part of an always-writable database while the database exceeds its limit.
 *
 *   over the limit ─► sample keys ─► choose victims ─► an ordinary write deletes each at its coordinator ─► again
 *
 * Every owner does this, so no member has to take over from one that is down.
 */
import { Buffer } from 'node:buffer';
import {
  type CommandsOperation,
  decodeAddress,
  FAMILY,
  isElement,
  SLOT_MAX,
  sequenceResults,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { addressIn } from '../../cluster/databases/database-layout.ts';
import type { DatabaseServices } from '../../database/database.ts';
import type { Cache, Candidate, Sample } from '../../database/eviction/cache.ts';
import type { EvictorNeeds } from '../../database/eviction/node-caches.ts';
import { EVICT } from '../../database/executor/internal-commands.ts';
import { BackgroundJob } from '../../resources/background.ts';
import { entryOf } from '../commands/key-requests.ts';
import type { DriverParts } from '../driver/driver-parts.ts';
import { AT_ONCE } from '../replica/collections/summaries.ts';
import type { SizeObserver } from '../replica/records/record-keeper.ts';
import { storedOutline } from '../replica/records/stored-outlines.ts';
import { KeyPool } from './key-pool.ts';
import { type LocalDatabase, SizeMeter } from './size-meter.ts';

/** The pause after a round that has freed nothing here. It doubles with each such round. */
const BACKOFF_MS = { min: 10, max: 5000 };
/**
 * Delays the eviction of a small excess, so that more deletes share messages and syncs. If the excess is below `share`
 * of the database's size and below `bytes`, the next eviction round starts `ms` after the last one.
 */
const GATHERING = { share: 0.01, bytes: 16 * 1024 * 1024, ms: 400 };
const COUNT_AGAIN_MS = 1000;
/** Eviction waits while this many deleted collections still have their elements. */
const UNSWEPT_MAX = 512;
/** The most bytes that one round evicts. The limit is needed because the coordinator reads each victim. */
const ROUND_BYTES_MAX = 4 * 1024 * 1024;
const KEYS_PER_WRITE = 64;

type Parts = DriverParts & EvictorNeeds;

const DIGIT_ONE = 0x31;

interface Victim {
  readonly key: Buffer;
  readonly address: Buffer;
}

type Dependencies = Pick<DatabaseServices, 'consistency' | 'generation' | 'kinds'>;

export class Evictor implements SizeObserver {
  readonly meter: SizeMeter;
  readonly generation: number;
  readonly #cache: Cache;
  readonly #services: Dependencies;
  readonly #deps: Parts & LocalDatabase;
  readonly #counting: BackgroundJob;
  #pool: KeyPool | undefined;
  #isInRound = false;
  #backoffMs = 0;
  #nextRoundMs = 0;
  #lastRoundMs = -Infinity;

  constructor(cache: Cache, services: Dependencies, parts: Parts) {
    const [{ runtime, background }, generation] = [parts, services.generation()];
    const isUncounted = (slot: number): boolean => parts.counting.isDue(slot);
    const dependencies = { ...parts, database: cache.database, generation, isUncounted };
    this.#cache = cache;
    this.#services = services;
    this.#deps = dependencies;
    this.generation = generation;
    this.meter = new SizeMeter(dependencies);
    this.#counting = new BackgroundJob({ timers: runtime.timers, background }, () => this.#count());
    cache.bar.add(this);
    this.#count();
    parts.keeper.sizeObservers[cache.database] = this;
  }

  get isUrgent(): boolean {
    return this.#cache.excessBytes > Math.min(GATHERING.bytes, this.meter.bytes * GATHERING.share);
  }

  stop(): void {
    this.#counting.stop();
    this.#deps.keeper.sizeObservers[this.#cache.database] = undefined;
    this.#cache.bar.remove(this);
    this.#cache.unsweptBytes = 0;
  }

  changed(address: Uint8Array, bytesBefore: number, bytes: number, untilMs: number): void {
    this.meter.changed(address, bytesBefore, bytes);
    this.#cache.resized();
    if (isElement(address)) return;
    const { key } = decodeAddress(address);
    this.#pool?.changed(key, untilMs);
    if (bytes > 0) this.#cache.noteChange(key);
  }

  recount(slot: number): void {
    this.meter.recount(slot);
  }

  /** Starts a round of sampling and deleting keys, if the database is over its size limit and eviction may run. */
  evict(): void {
    const [cache, { runtime, failed, engine, currentSlots }] = [this.#cache, this.#deps];
    if (!this.meter.isCounted && !this.#counting.isDue) this.#counting.soon();
    const pool = this.#currentPool();
    if (this.#isInRound || runtime.clock.monotonicMs() < this.#nextRoundMs) return;
    // Pause eviction if this node may have missed deletes. Its local size may then include keys that other replicas
    // have removed.
    const isStale = failed() || engine.state === 'full' || currentSlots.keepers.length > 0;
    cache.eviction = cache.isConfirmed && !isStale ? 'running' : 'paused';
    cache.unsweptBytes = 0;
    if (cache.overflowBytes === 0) return;
    this.#guarded(() => {
      cache.unsweptBytes = this.#sweep();
      const bytes = cache.excessBytes - cache.unsweptBytes;
      if (pool === undefined || bytes <= 0) return;
      if (cache.needsDeadline && pool.eligible() === 0) cache.eviction = 'exhausted';
      if (cache.eviction === 'running') this.#startRound(pool, bytes);
    });
  }

  #currentPool(): KeyPool | undefined {
    const [{ evicts, needsDeadline }, { runtime, poolBytes }] = [this.#cache, this.#deps];
    if (!evicts) this.#pool = undefined;
    else if (this.#pool?.options.needsDeadline !== needsDeadline) {
      const draw = (count: number): number => runtime.random.uint32() % count;
      this.#pool = new KeyPool(this.#deps, { needsDeadline, bytesMax: poolBytes, draw });
    }
    return this.#pool;
  }

  #count(): void {
    let hasMore = false;
    try {
      hasMore = this.meter.step();
    } catch (error) {
      this.#deps.engine.report(error);
    }
    if (hasMore) this.#counting.soon();
    else if (!this.meter.isCounted) this.#counting.after(COUNT_AGAIN_MS);
  }

  /**
   * Speeds up the removal of deleted collections. Returns an estimate of their bytes that still count towards the size.
   */
  #sweep(): number {
    const { gone, database, expiry } = this.#deps;
    const deleted = gone.due(database, AT_ONCE, UNSWEPT_MAX);
    if (deleted.length > 0) expiry.hurry();
    if (deleted.length === UNSWEPT_MAX) return Infinity;
    return deleted.reduce((sum, { address }) => sum + this.#elementBytesOf(address), 0);
  }

  #elementBytesOf(address: Uint8Array): number {
    const { meanElementBytes } = this.meter;
    return meanElementBytes > 0 ? this.#deps.keeper.stores.summaries.of(address).stored * meanElementBytes : 0;
  }

  #startRound(pool: KeyPool, excessBytes: number): void {
    const [cache, { engine, placement, database, generation, keeper }] = [this.#cache, this.#deps];
    const nowMs = this.#deps.runtime.clock.monotonicMs();
    if (!this.isUrgent && nowMs - this.#lastRoundMs < GATHERING.ms) return;
    this.#lastRoundMs = nowMs;
    // Evict only this owner's share of the excess, because the other owners see the same excess and evict too.
    const bytes = Math.min(ROUND_BYTES_MAX, excessBytes / placement.ring.row(0).length);
    const { keys } = keeper.stores.sums.count(database, 0, SLOT_MAX);
    const place = { database, generation: () => generation };
    const located = ({ key }: Candidate): Victim => ({ key, address: addressIn(place, key) });
    const sample = pool.sample(cache.sampleSize(bytes, keys));
    const victims = cache.victimsAmong(this, sample)?.map(located);
    if (victims === undefined) return;
    if (victims.length === 0) return this.#foundNone(sample);
    this.#isInRound = true;
    const send = (): void => this.#guarded(() => this.#delete(this.#enoughOf(victims, bytes)));
    engine.prefetch(
      victims.map(({ address }) => storageKey(address, FAMILY.records)),
      send,
      { values: false },
    );
  }

  #foundNone({ candidates }: Sample): void {
    if (candidates.length === 0) return;
    // If all sampled keys are protected from eviction, pause eviction, so that writers do not wait for this node to
    // free space.
    if (candidates.every(({ key }) => this.#cache.isProtected(key))) this.#cache.eviction = 'paused';
    else {
      this.#lastRoundMs = -Infinity;
      this.#deps.onUrgent();
    }
  }

  #enoughOf(victims: readonly Victim[], wantedBytes: number): readonly Victim[] {
    const { engine, keeper, placement } = this.#deps;
    let left = this.#counting.isStopped ? 0 : wantedBytes;
    return victims.filter(({ key, address }) => {
      if (left <= 0) return false;
      const held =
        placement.holds(slotOfAddress(address)) && storedOutline(engine, storageKey(address, FAMILY.records));
      const bytes = held ? keeper.sizeOf(address, held) : 0;
      if (bytes === 0) this.#pool?.changed(key, 0);
      else left -= bytes + this.#elementBytesOf(address);
      return bytes > 0;
    });
  }

  #delete(victims: readonly Victim[]): void {
    const bySlot = Map.groupBy(
      victims,
      ({ address }, i) => `${slotOfAddress(address)} ${Math.floor(i / KEYS_PER_WRITE)}`,
    );
    const { freedBytes } = this.meter;
    let open = bySlot.size;
    this.#isInRound = open > 0;
    for (const group of bySlot.values()) {
      const commands = group.map(({ key }) => [Buffer.from(EVICT), key]);
      const operation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] } as const;
      this.#send((group[0] as Victim).key, operation, (evicted) => {
        this.#cache.counters.evictions += evicted;
        if (--open === 0) this.#endRound(this.meter.freedBytes > freedBytes);
      });
    }
  }

  /** Sends a write that evicts keys to their coordinator. Calls `done` with the number of evicted keys. */
  #send(key: Uint8Array, operation: CommandsOperation, done: (evicted: number) => void): void {
    const consistency = this.#services.consistency({}, key);
    if (typeof consistency === 'string') return done(0);
    entryOf(this.#services).write(key, operation, consistency, (outcome) => {
      const replies = outcome.status === 'ok' && outcome.result.value ? sequenceResults(outcome.result) : [];
      done(replies.filter((reply) => !('rejected' in reply) && reply.applied && reply.value?.[1] === DIGIT_ONE).length);
    });
  }

  /**
   * Backs off if the round freed nothing here. Otherwise a replica that the deletes do not reach would keep evicting
   * until the other replicas are empty.
   */
  #endRound(hasFreed: boolean): void {
    this.#isInRound = false;
    this.#backoffMs = hasFreed ? 0 : Math.min(BACKOFF_MS.max, Math.max(BACKOFF_MS.min, 2 * this.#backoffMs));
    this.#nextRoundMs = this.#deps.runtime.clock.monotonicMs() + this.#backoffMs;
    if (this.#backoffMs > 16 * BACKOFF_MS.min) this.#cache.eviction = 'paused';
    if (this.isUrgent) this.#deps.onUrgent();
  }

  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#deps.engine.report(error);
      this.#endRound(false);
    }
  }
}
