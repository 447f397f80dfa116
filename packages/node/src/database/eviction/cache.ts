/**
 * A database with a size limit or an eviction policy, as one node sees it. It decides how much must go and which keys go
 * first. The replica or the leader reports the local size, and deletes the keys. The limit applies to the sum of that size
 * and what the other members report (size-reports.ts).
 *
 *   size   0 ──────────── limit ──────────── limit + 4 % ────────────►
 *                           keys are evicted   writes wait as well
 */
import type { KeyUsage } from '@kvd/redis';
import { murmur3 } from '@kvd/replication';
import { LOADING_PREFIX } from '../../key-formats/loading-markers.ts';
import { isStagedKey } from '../../key-formats/staged-keys.ts';
import { NO_LIMIT, type SizeLimit } from '../../cluster/databases/size-limits.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import type { AccessTable, KeyHash } from './access-table.ts';
import { EvictionBar, NO_CANDIDATES } from './eviction-bar.ts';
import type { PinnedKeys } from './pinned-keys.ts';

/** The keys that are compared for each one that is evicted, as in Redis. */
const SAMPLES = 5;
const SAMPLES_MIN = 64;
/** The most keys that one step evicts. */
const VICTIMS_MAX = 256;
const SLACK_SHARE = 0.04;
/** This many uses are sent without waiting for the next tick. */
const UNSENT_USES_MAX = 32_768;
/** Times of use differ by less than this. */
const IDLE_MS_MAX = 2 ** 36;
/** Uses are timed in steps, so those on different shards or nodes count as simultaneous within this time. */
const EQUAL_WITHIN_MS = 20;
/** The other members' evictions show in their reports within this many ticks. */
const REPORT_TICKS = 4;

export interface Candidate {
  readonly key: Buffer;
  /** Infinity if the key has none, or if the policy does not need it. */
  readonly deadlineMs: number;
}

export interface Sample {
  readonly candidates: readonly Candidate[];
  /** A fair sample of all of the sampler's keys, which may be `candidates` itself. Undefined if there is none yet. */
  readonly reference: readonly Candidate[] | undefined;
}

/** The size of a range of slots or, in a consistent database, of shards. Both ends are included. */
export type RangeSize = Readonly<Record<'from' | 'to' | 'bytes', number>>;

/** The part of the database that this node does not have. */
export interface Elsewhere {
  readonly bytes: number;
  /** The number of ranges that `bytes` covers. */
  readonly ranges: number;
  readonly unsweptBytes: number;
  /** Whether the policy allows none of its keys to go. */
  readonly isExhausted: boolean;
  readonly medians: readonly number[];
}

/** The part of the database that this node has. */
export interface LocalSize {
  readonly bytes: number;
  /** Its share of the slots or shards, from 0 to 1. */
  readonly share: number;
  /** While false, `bytes` is too low. */
  readonly isCounted: boolean;
  ranges(): readonly RangeSize[];
}

export const NOTHING_HERE: LocalSize = { bytes: 0, share: 0, isCounted: false, ranges: () => [] };

export interface CacheDependencies {
  readonly database: number;
  readonly runtime: Pick<Runtime, 'clock' | 'random' | 'timers'>;
  readonly accesses: AccessTable;
  readonly pinned: PinnedKeys;
  /** The time on which the members agree. */
  readonly nowMs: () => number;
  /** The members that may evict the key. Undefined if that is only this node. */
  readonly evictorsOf: (key: Uint8Array) => readonly string[] | undefined;
  /** Exchanges uses and sizes with the other members now. */
  readonly exchange: (cache: Cache) => void;
}

export class Cache {
  readonly database: number;
  readonly counters = { hits: 0, misses: 0, evictions: 0 };
  /** The uses that the members which may evict their keys have yet to hear of. */
  readonly unsentUses: { readonly members: readonly string[]; readonly hash: KeyHash }[] = [];
  readonly bar: EvictionBar;
  /** What some other member has reported. */
  readonly others = { isBehind: false, isFull: false };
  local = NOTHING_HERE;
  /** The part of the local size that belongs to deleted collections, as an estimate. */
  unsweptBytes = 0;
  /** False while this node may have missed a change of the limit. */
  isConfirmed = false;
  /** `exhausted`: the policy allows no key to go. `paused`: this node cannot evict now. */
  eviction: 'running' | 'paused' | 'exhausted' = 'running';
  readonly #deps: CacheDependencies;
  readonly #startMs: number;
  #limit = NO_LIMIT;
  #elsewhere: Elsewhere = { bytes: 0, ranges: 0, unsweptBytes: 0, isExhausted: true, medians: [] };
  /** The state at the last exchange with the other members. */
  #exchanged = { share: 0, isFull: false };
  /** The local sizes at the latest ticks. */
  #recentBytes: readonly number[] = [];
  /** The lowest overflow since eviction began. After a limit is lowered, writes wait only if the overflow grows again. */
  #leastOverflow = Infinity;
  /** For so many ticks, the others' reports may still show writes from before the limit was lowered. */
  #laggingTicks = 0;

  constructor(dependencies: CacheDependencies) {
    this.#deps = dependencies;
    this.database = dependencies.database;
    this.bar = new EvictionBar(dependencies.runtime.clock);
    this.#startMs = dependencies.runtime.clock.monotonicMs();
  }

  get limit(): SizeLimit {
    return this.#limit;
  }

  set limit(limit: SizeLimit) {
    if (limit.maxBytes === this.#limit.maxBytes && limit.policy === this.#limit.policy) return;
    this.#limit = limit;
    this.#leastOverflow = Infinity;
    this.#laggingTicks = this.overflowBytes > 0 ? REPORT_TICKS : 0;
    this.bar.reset();
    this.eviction = 'running';
  }

  get evicts(): boolean {
    return this.#limit.maxBytes > 0 && this.#limit.policy !== 'noeviction';
  }

  get needsDeadline(): boolean {
    return this.#limit.policy.startsWith('volatile');
  }

  /** The size of the whole database. */
  get totalBytes(): number {
    return this.local.bytes + this.#elsewhere.bytes;
  }

  /** By how much the database exceeds its limit.  */
  get overflowBytes(): number {
    const { maxBytes } = this.#limit;
    return maxBytes === 0 ? 0 : Math.max(0, this.totalBytes - maxBytes);
  }

  /** How much of the overflow this node should free now. It assumes that the others have lately done their share too. */
  get excessBytes(): number {
    const [{ bytes, share }, { overflowBytes }] = [this.local, this];
    if (overflowBytes === 0) return 0;
    const freedBytes = Math.max(bytes, ...this.#recentBytes) - bytes;
    const liveBytes = Math.max(0, overflowBytes - this.#elsewhere.unsweptBytes);
    return Math.max(0, share * liveBytes - (1 - share) * freedBytes);
  }

  /** Whether writes outrun the evictions. */
  isBehind(): boolean {
    const { overflowBytes, local } = this;
    const isRunning = this.evicts && this.eviction === 'running' && local.isCounted;
    this.#leastOverflow = isRunning ? Math.min(this.#leastOverflow, overflowBytes) : overflowBytes;
    return overflowBytes - this.#leastOverflow > this.#limit.maxBytes * SLACK_SHARE;
  }

  /** Whether the overflow is left from a higher limit, and hardly grows. Eviction then takes short steps, and no hurry. */
  get isShrinking(): boolean {
    const grownBytes = this.overflowBytes - this.#leastOverflow;
    return this.#leastOverflow > 0 && grownBytes < (this.#limit.maxBytes * SLACK_SHARE) / 4;
  }

  get isFull(): boolean {
    const isExhausted = this.eviction === 'exhausted' && this.#elsewhere.isExhausted;
    return (!this.evicts || isExhausted) && this.overflowBytes > 0;
  }

  /** The lowest median worth among this node's samplers. */
  get median(): number {
    return this.eviction === 'running' ? Math.min(...this.bar.medians()) : NO_CANDIDATES;
  }

  setElsewhere(elsewhere: Elsewhere): void {
    // Ranges that were not counted before are no sign that writes outrun the evictions.
    if (elsewhere.ranges !== this.#elsewhere.ranges || this.#laggingTicks > 0) this.#leastOverflow = Infinity;
    this.#elsewhere = elsewhere;
    this.#exchanged = { share: this.local.share, isFull: this.isFull };
  }

  /** Call it when `local` has changed. A client that has made room expects its next write to work on every node. */
  resized(): void {
    const { share, isFull } = this.#exchanged;
    if (share !== this.local.share) this.#deps.exchange(this);
    else if (isFull !== this.isFull) {
      this.#exchanged = { share, isFull: !isFull };
      // The rest of the write may free more.
      this.#deps.runtime.timers.defer(() => this.#deps.exchange(this));
    }
  }

  tick(): void {
    if (this.#laggingTicks > 0) this.#laggingTicks--;
    this.#recentBytes = [...this.#recentBytes, this.local.bytes].slice(-REPORT_TICKS);
  }

  /** The error for a command that adds data, if the database is full. Clients recognize its first sentence. */
  refusal(): string | undefined {
    const { maxBytes, policy } = this.#limit;
    if (!this.isFull && (this.local.isCounted || !this.others.isFull || maxBytes === 0)) return undefined;
    const why = this.evicts ? `${policy} finds no key with a time to live` : 'its policy is noeviction';
    return `OOM command not allowed when used memory > 'maxmemory'. Database ${this.database} has reached its limit of ${maxBytes} bytes, and ${why}; delete keys, or change --max-bytes or --evict with kvctl database set ${this.database}`;
  }

  noteLookup(isHit: boolean): void {
    if (isHit) this.counters.hits++;
    else this.counters.misses++;
  }

  /** Counts a command's use of the key, on the members that may evict it. */
  noteUse(key: Uint8Array): void {
    const [members, hash] = [this.#deps.evictorsOf(key), this.#hashOf(key)];
    if (members === undefined) this.touch(hash);
    else if (this.unsentUses.push({ members, hash }) === UNSENT_USES_MAX) this.#deps.exchange(this);
  }

  /** Makes a key that has changed on this node recent at once. The use itself may be reported later. */
  noteChange(key: Uint8Array): void {
    this.#deps.accesses.refresh(this.#hashOf(key), this.#countsUses);
  }

  touch(hash: KeyHash): void {
    this.#deps.accesses.touch(hash, this.#countsUses);
  }

  /** For OBJECT. As in Redis, the policy decides which of the two is known. */
  usageOf(key: Uint8Array): KeyUsage {
    const { idleMs, frequency } = this.#deps.accesses.usageOf(this.#hashOf(key));
    if (this.#countsUses) return { frequency };
    return { idleMs: Math.min(idleMs, this.#deps.runtime.clock.monotonicMs() - this.#startMs) };
  }

  /** How many candidates to draw from `keys` keys, in order to free the bytes. */
  sampleSize(bytes: number, keys: number): number {
    const victims = Math.min(
      this.isShrinking ? VICTIMS_MAX / 16 : VICTIMS_MAX,
      Math.ceil((bytes * keys) / Math.max(1, this.local.bytes)),
    );
    return Math.max(SAMPLES_MIN, victims * SAMPLES);
  }

  /** The key stays until `work` calls `unpin`. */
  pin(key: Buffer, work: (unpin: () => void) => void): void {
    this.#deps.pinned.pin(this.database, key, work);
  }

  isPinned(key: Buffer): boolean {
    return this.#deps.pinned.has(this.database, key);
  }

  isProtected(key: Buffer): boolean {
    return (
      key.toString('latin1', 0, LOADING_PREFIX.length) === LOADING_PREFIX || isStagedKey(key) || this.isPinned(key)
    );
  }

  /**
   * The candidates that may go, the least valuable first. They are among the worst fifth of the sampler's keys. Returns
   * undefined if the sampler should not look further, because other shards or nodes have worse keys.
   */
  victimsAmong(sampler: object, { candidates, reference }: Sample): readonly Candidate[] | undefined {
    if (reference === undefined) {
      this.bar.add(sampler);
      return [];
    }
    const nowMs = this.#deps.nowMs();
    const ranked = this.#ranked(reference, nowMs);
    const worthAt = (share: number): number | undefined => ranked[Math.ceil(ranked.length * share) - 1]?.worth;
    this.bar.note(sampler, worthAt(1 / 2) ?? NO_CANDIDATES);
    const height = this.bar.height(this.#elsewhere.medians) + EQUAL_WITHIN_MS;
    if (ranked[0] !== undefined && ranked[0].worth > height) return undefined;
    const worthMax = Math.min(height, worthAt(1 / SAMPLES) ?? -Infinity);
    const worst = candidates === reference ? ranked : this.#ranked(candidates, nowMs);
    return worst.filter(({ worth }) => worth <= worthMax).slice(0, VICTIMS_MAX);
  }

  #ranked(candidates: readonly Candidate[], nowMs: number): readonly (Candidate & { readonly worth: number })[] {
    return candidates
      .filter(({ key }) => !this.isProtected(key))
      .map((candidate) => ({ ...candidate, worth: this.#worthOf(candidate, nowMs) }))
      .sort((a, b) => a.worth - b.worth);
  }

  /** On the wire: the members compare these numbers. */
  #worthOf({ key, deadlineMs }: Candidate, nowMs: number): number {
    const { policy } = this.#limit;
    if (policy === 'volatile-ttl') return deadlineMs;
    if (policy.endsWith('random')) return this.#deps.runtime.random.uint32();
    const { idleMs, frequency } = this.#deps.accesses.usageOf(this.#hashOf(key));
    return (this.#countsUses ? frequency * IDLE_MS_MAX : 0) + nowMs - idleMs;
  }

  get #countsUses(): boolean {
    return this.#limit.policy.endsWith('lfu');
  }

  /** On the wire. */
  #hashOf(key: Uint8Array): KeyHash {
    return murmur3(key, key.length, this.database);
  }
}

/** By the number of the database. One without a limit and without a policy has none. */
export type Caches = readonly (Cache | undefined)[];
