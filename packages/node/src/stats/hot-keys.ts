/**
 * Which keys and slots the clients of this node ask for most. One request in eight is looked at, and of keys only the most frequent are kept: the
 * Space-Saving sketch (Metwally, Agrawal, El Abbadi 2005). What was asked long ago fades: it counts half after each half minute.
 */
import { Buffer } from 'node:buffer';
import { SLOT_COUNT } from '@kvd/ring';

const ONE_IN = 8;
const KEYS_MAX = 256;
const HALF_MS = 30_000;

export interface HotKey {
  readonly key: Uint8Array;
  readonly database: number;
  readonly perSecond: number;
}

export interface HotSlot {
  readonly slot: number;
  readonly perSecond: number;
}

export interface HotShard {
  readonly database: number;
  readonly shard: number;
  /** How many the database has. */
  readonly shards: number;
  readonly perSecond: number;
}

export class HotKeys {
  readonly #nowMs: () => number;
  /** Counts by name: the database as one character, then one for each byte of the key. */
  readonly #keys = new Map<string, number>();
  readonly #slots = new Float64Array(SLOT_COUNT);
  /** By database and shard. */
  readonly #shards = new Map<number, Float64Array>();
  /**
   * The keys that had the lowest count at the last search, and that count. If many keys are rare, this list is long.
   */
  #rarest: string[] = [];
  #least = 0;
  #requests = 0;
  /** Seconds that the counts stand for; they fade as the counts do. */
  #seconds = 0;
  #lookedMs: number;
  #halvedMs: number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#lookedMs = this.#halvedMs = nowMs();
  }

  note(database: number, slot: number, key: Uint8Array): void {
    if (this.takesSample()) this.count(database, slot, key);
  }

  /** Call it once for each request. If it returns true, count that request. */
  takesSample(): boolean {
    return ++this.#requests % ONE_IN === 0;
  }

  countShard({ database, shard, shards }: Omit<HotShard, 'perSecond'>): void {
    if (this.#shards.get(database)?.length !== shards) this.#shards.set(database, new Float64Array(shards));
    const counts = this.#shards.get(database) as Float64Array;
    counts[shard] = (counts[shard] as number) + ONE_IN;
  }

  count(database: number, slot: number, key: Uint8Array): void {
    this.#fade();
    this.#slots[slot] = (this.#slots[slot] as number) + ONE_IN;
    const name = String.fromCharCode(database) + Buffer.prototype.latin1Slice.call(key);
    this.#keys.set(name, (this.#keys.get(name) ?? this.#makeRoom()) + ONE_IN);
  }

  /** The most frequent keys and slots first, and all shards that were asked for. */
  top(count: number): {
    readonly keys: readonly HotKey[];
    readonly slots: readonly HotSlot[];
    readonly shards: readonly HotShard[];
  } {
    this.#fade();
    const seconds = Math.max(1, this.#seconds);
    const keys = [...this.#keys].sort((a, b) => b[1] - a[1]).slice(0, count);
    const slots = Array.from(this.#slots, (asked, slot) => ({ slot, perSecond: asked / seconds }))
      .filter(({ perSecond }) => perSecond > 0)
      .sort((a, b) => b.perSecond - a.perSecond);
    return {
      keys: keys.map(([name, asked]) => ({
        key: Buffer.from(name.slice(1), 'latin1'),
        database: name.charCodeAt(0),
        perSecond: asked / seconds,
      })),
      slots: slots.slice(0, count),
      shards: [...this.#shards].flatMap(([database, counts]) =>
        [...counts].flatMap((asked, shard) =>
          asked < 1 ? [] : { database, shard, shards: counts.length, perSecond: asked / seconds },
        ),
      ),
    };
  }

  /** Evicts the rarest key. The new key starts at its count, so that no frequent key is missed. */
  #makeRoom(): number {
    if (this.#keys.size < KEYS_MAX) return 0;
    for (;;) {
      const name = this.#rarest.pop();
      if (name === undefined) this.#findRarest();
      else if (this.#keys.get(name) === this.#least) {
        this.#keys.delete(name);
        return this.#least;
      }
    }
  }

  #findRarest(): void {
    this.#least = Number.POSITIVE_INFINITY;
    for (const count of this.#keys.values()) this.#least = Math.min(this.#least, count);
    for (const name of this.#keys.keys()) if (this.#keys.get(name) === this.#least) this.#rarest.push(name);
  }

  #fade(): void {
    const nowMs = this.#nowMs();
    this.#seconds += (nowMs - this.#lookedMs) / 1000;
    this.#lookedMs = nowMs;
    if (nowMs - this.#halvedMs < HALF_MS) return;
    const share = 0.5 ** Math.floor((nowMs - this.#halvedMs) / HALF_MS);
    this.#halvedMs = nowMs;
    this.#seconds *= share;
    for (const counts of this.#shards.values()) counts.set(counts.map((count) => count * share));
    for (const [name, count] of this.#keys) this.#keys.set(name, count * share);
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#slots[slot] = (this.#slots[slot] as number) * share;
  }
}
