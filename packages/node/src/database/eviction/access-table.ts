/**
 * When and how often keys were used, in a fixed amount of memory. A key is known only by its hash. A new key replaces the
 * least valuable one of its bucket, so the table keeps those that matter most to eviction.
 *
 *   bucket   8 entries
 *   entry    fingerprint u24, counter u8 | time of the last use u32
 *
 * The counter is logarithmic, and has the defaults of Redis's LFU.
 */
import type { Runtime } from '../../runtime/runtime.ts';

const BUCKET_WORDS = 16;
/** The times wrap around after 497 days. */
const TICK_MS = 10;
const COUNTER = { first: 5, max: 255, logFactor: 10, decayMs: 60_000 };
const UNKNOWN = -1;
/** The stored counter of a new key whose first use has not been reported yet. */
const UNUSED = 0;

/** Two independent 32-bit hashes. */
export type KeyHash = readonly [number, number, ...number[]];

export class AccessTable {
  readonly #runtime: Pick<Runtime, 'clock' | 'random'>;
  readonly #words: Uint32Array;
  readonly #startMs: number;

  constructor(runtime: Pick<Runtime, 'clock' | 'random'>, sizeBytes: number) {
    this.#runtime = runtime;
    this.#words = new Uint32Array(BUCKET_WORDS * Math.ceil(sizeBytes / (4 * BUCKET_WORDS)));
    this.#startMs = runtime.clock.monotonicMs() - TICK_MS;
  }

  touch(hash: KeyHash, keepsFrequent: boolean): void {
    const now = this.#now();
    let at = this.#find(hash);
    let counter = COUNTER.first;
    if (at === UNKNOWN) at = this.#leastValuable(hash, now, keepsFrequent);
    else if (((this.#words[at] as number) & 0xff) !== UNUSED) {
      counter = this.#counterAt(at, now);
      const odds = Math.max(0, counter - COUNTER.first) * COUNTER.logFactor + 1;
      if (counter < COUNTER.max && this.#runtime.random.uint32() % odds === 0) counter++;
    }
    this.#words[at] = (hash[1] << 8) | counter;
    this.#words[at + 1] = now;
  }

  /** Sets the time of the last use, without counting one. */
  refresh(hash: KeyHash, keepsFrequent: boolean): void {
    const [now, known] = [this.#now(), this.#find(hash)];
    const at = known === UNKNOWN ? this.#leastValuable(hash, now, keepsFrequent) : known;
    const isUnused = known === UNKNOWN || ((this.#words[at] as number) & 0xff) === UNUSED;
    this.#words[at] = (hash[1] << 8) | (isUnused ? UNUSED : this.#counterAt(at, now));
    this.#words[at + 1] = now;
  }

  /** An unknown key has been idle for longer than the keys that have replaced it, or than the table exists. */
  usageOf(hash: KeyHash): { readonly idleMs: number; readonly frequency: number } {
    const [at, now] = [this.#find(hash), this.#now()];
    if (at !== UNKNOWN) return { idleMs: this.#idleMsAt(at, now), frequency: this.#counterAt(at, now) };
    return { idleMs: this.#idleMsAt(this.#leastValuable(hash, now, false), now) + TICK_MS, frequency: 0 };
  }

  #now(): number {
    return ((this.#runtime.clock.monotonicMs() - this.#startMs) / TICK_MS) >>> 0;
  }

  #bucketOf(hash: KeyHash): number {
    return ((hash[0] >>> 0) % (this.#words.length / BUCKET_WORDS)) * BUCKET_WORDS;
  }

  #find(hash: KeyHash): number {
    const first = this.#bucketOf(hash);
    for (let at = first; at < first + BUCKET_WORDS; at += 2)
      if ((this.#words[at] as number) >>> 8 === (hash[1] & 0xffffff)) return at;
    return UNKNOWN;
  }

  #leastValuable(hash: KeyHash, now: number, keepsFrequent: boolean): number {
    const first = this.#bucketOf(hash);
    let least = first;
    for (let at = first + 2; at < first + BUCKET_WORDS; at += 2) {
      const rarer = keepsFrequent ? this.#counterAt(least, now) - this.#counterAt(at, now) : 0;
      if ((rarer || this.#idleMsAt(at, now) - this.#idleMsAt(least, now)) > 0) least = at;
    }
    return least;
  }

  #idleMsAt(at: number, now: number): number {
    return ((now - (this.#words[at + 1] as number)) >>> 0) * TICK_MS;
  }

  /** It falls at each full minute, so that it also fades for a key that is still in use. */
  #counterAt(at: number, now: number): number {
    const nowMs = now * TICK_MS;
    const minutes =
      Math.floor(nowMs / COUNTER.decayMs) - Math.floor((nowMs - this.#idleMsAt(at, now)) / COUNTER.decayMs);
    const word = this.#words[at] as number;
    return word === 0 ? 0 : Math.max(0, (word & 0xff || COUNTER.first) - minutes);
  }
}
