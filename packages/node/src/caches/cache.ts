/**
 * A database with a size limit or an eviction policy, as one node sees it. It decides how much must go and which keys go
 * first. The replica or the leader reports the size, and deletes the keys.
 *
 *   size   0 ──────────── limit ──────────── limit + 4 % ────────────►
 *                           keys are evicted   writes wait as well
 */
import type { KeyUsage } from '@kvd/redis';
import { murmur3 } from '@kvd/replication';
import { LOADING_PREFIX } from '../keyspaces/loading-markers.ts';
import { NO_LIMIT, type SizeLimit } from '../keyspaces/size-limits.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { AccessTable, KeyHash } from './access-table.ts';
import type { PinnedKeys } from './pinned-keys.ts';

/** The keys that are compared for each one that is evicted, as in Redis. */
const SAMPLES = 5;
const SAMPLES_MIN = 64;
/** The most keys that one step evicts. */
const VICTIMS_MAX = 256;
const SLACK_SHARE = 0.04;
/** Further reads are not passed on until these have left. */
const UNSENT_READS_MAX = 32_768;
/** Idle times are below this. */
const IDLE_MS_MAX = 2 ** 36;

export interface Candidate {
  readonly key: Buffer;
  /** Infinity if the key has none, or if the policy does not need it. */
  readonly deadlineMs: number;
}

/** The part of the database that this node has. */
export interface LocalSize {
  readonly bytes: number;
  /** Its share of the limit, from 0 to 1. */
  readonly share: number;
  /** While false, `bytes` is too low. */
  readonly isCounted: boolean;
}

export const NOTHING_HERE: LocalSize = { bytes: 0, share: 0, isCounted: false };

export interface CacheDependencies {
  readonly database: number;
  readonly runtime: Pick<Runtime, 'clock' | 'random'>;
  readonly accesses: AccessTable;
  readonly pinned: PinnedKeys;
  /** Undefined if no other node needs to know of a read. */
  readonly slotOf: (key: Uint8Array) => number | undefined;
}

export class Cache {
  readonly database: number;
  readonly counters = { hits: 0, misses: 0, evictions: 0 };
  /** The reads that the owners of their slots have yet to hear of. */
  readonly unsentReads: { readonly slot: number; readonly hash: KeyHash }[] = [];
  /** What some other member has reported. */
  readonly others = { isBehind: false, isFull: false };
  local = NOTHING_HERE;
  /** False while this node may have missed a change of the limit. */
  isConfirmed = false;
  /** `exhausted`: the policy allows no key to go. `paused`: this node cannot evict now. */
  eviction: 'running' | 'paused' | 'exhausted' = 'running';
  readonly #deps: CacheDependencies;
  readonly #startMs: number;
  #limit = NO_LIMIT;
  /** The lowest excess since eviction began. After a limit is lowered, writes wait only if the excess grows again. */
  #leastExcess = Infinity;

  constructor(dependencies: CacheDependencies) {
    this.#deps = dependencies;
    this.database = dependencies.database;
    this.#startMs = dependencies.runtime.clock.monotonicMs();
  }

  get limit(): SizeLimit {
    return this.#limit;
  }

  set limit(limit: SizeLimit) {
    if (limit.maxBytes === this.#limit.maxBytes && limit.policy === this.#limit.policy) return;
    this.#limit = limit;
    this.#leastExcess = Infinity;
    this.eviction = 'running';
  }

  get evicts(): boolean {
    return this.#limit.maxBytes > 0 && this.#limit.policy !== 'noeviction';
  }

  get needsDeadline(): boolean {
    return this.#limit.policy.startsWith('volatile');
  }

  get excessBytes(): number {
    const { maxBytes } = this.#limit;
    return maxBytes === 0 ? 0 : Math.max(0, this.local.bytes - maxBytes * this.local.share);
  }

  /** Whether writes outrun this node's evictions. */
  isBehind(): boolean {
    const { excessBytes, local } = this;
    const isRunning = this.evicts && this.eviction === 'running';
    this.#leastExcess = isRunning && local.isCounted ? Math.min(this.#leastExcess, excessBytes) : excessBytes;
    return excessBytes - this.#leastExcess > this.#limit.maxBytes * local.share * SLACK_SHARE;
  }

  get isFullHere(): boolean {
    return this.excessBytes > 0 && (!this.evicts || this.eviction === 'exhausted');
  }

  /** The error for a command that adds data, if the database is full. Clients recognize its first sentence. */
  refusal(): string | undefined {
    const { maxBytes, policy } = this.#limit;
    if (!this.isFullHere && (this.local.isCounted || !this.others.isFull || maxBytes === 0)) return undefined;
    const why = this.evicts ? `${policy} finds no key with a time to live` : 'its policy is noeviction';
    return `OOM command not allowed when used memory > 'maxmemory'. Database ${this.database} has reached its limit of ${maxBytes} bytes, and ${why}; delete keys, or change --max-bytes or --evict with kvctl database set ${this.database}`;
  }

  noteLookup(isHit: boolean): void {
    if (isHit) this.counters.hits++;
    else this.counters.misses++;
  }

  noteRead(key: Uint8Array): void {
    const slot = this.#deps.slotOf(key);
    if (slot === undefined) this.noteUse(key);
    else if (this.unsentReads.length < UNSENT_READS_MAX) this.unsentReads.push({ slot, hash: this.#hashOf(key) });
  }

  /** For this node alone. Each replica sees a write by itself. */
  noteUse(key: Uint8Array): void {
    this.touch(this.#hashOf(key));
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
    const victims = Math.min(VICTIMS_MAX, Math.ceil((bytes * keys) / this.local.bytes));
    return Math.max(SAMPLES_MIN, victims * SAMPLES);
  }

  /** The key stays until `work` calls `unpin`. */
  pin(key: Buffer, work: (unpin: () => void) => void): void {
    this.#deps.pinned.pin(this.database, key, work);
  }

  isProtected(key: Buffer): boolean {
    return (
      key.toString('latin1', 0, LOADING_PREFIX.length) === LOADING_PREFIX || this.#deps.pinned.has(this.database, key)
    );
  }

  /** The candidates that may go, in their order. */
  victimsAmong(candidates: readonly Candidate[]): readonly Candidate[] {
    return candidates
      .filter(({ key }) => !this.isProtected(key))
      .map((candidate) => ({ candidate, worth: this.#worthOf(candidate) }))
      .sort((a, b) => a.worth - b.worth)
      .slice(0, Math.ceil(candidates.length / SAMPLES))
      .map(({ candidate }) => candidate);
  }

  #worthOf({ key, deadlineMs }: Candidate): number {
    const { policy } = this.#limit;
    if (policy === 'volatile-ttl') return deadlineMs;
    if (policy.endsWith('random')) return this.#deps.runtime.random.uint32();
    const { idleMs, frequency } = this.#deps.accesses.usageOf(this.#hashOf(key));
    return (this.#countsUses ? frequency * IDLE_MS_MAX : 0) - idleMs;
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
