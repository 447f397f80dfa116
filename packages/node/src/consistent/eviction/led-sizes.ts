/** Sums the sizes of the shards that this node leads. */
import type { Cache, RangeSize } from '../../database/eviction/cache.ts';

export interface ShardSize {
  readonly bytes: number;
  readonly isCounted: boolean;
  readonly expiring: number;
}

export class LedSizes {
  readonly #shards: number;
  readonly #byShard = new Map<number, ShardSize>();
  readonly #sums = { shards: 0, bytes: 0, counted: 0, expiring: 0 };
  readonly #ranges = (): readonly RangeSize[] =>
    Array.from(this.#byShard, ([shard, { bytes }]) => ({ from: shard, to: shard, bytes }));

  constructor(shards: number) {
    this.#shards = shards;
  }

  /** Replaces one shard's part, and updates the cache. Undefined stands for a shard that is not led here. */
  change(cache: Cache, shard: number, after: ShardSize | undefined): void {
    const before = this.#byShard.get(shard);
    if (after === undefined) this.#byShard.delete(shard);
    else this.#byShard.set(shard, after);
    if (before !== undefined) this.#add(before, -1);
    if (after !== undefined) this.#add(after, 1);
    const { shards, bytes, counted, expiring } = this.#sums;
    cache.local = {
      bytes,
      share: shards / this.#shards,
      isCounted: shards > 0 && counted === shards,
      ranges: this.#ranges,
    };
    if (cache.needsDeadline && expiring === 0) cache.eviction = 'exhausted';
    else cache.eviction = cache.isConfirmed ? 'running' : 'paused';
    cache.resized();
  }

  #add({ bytes, isCounted, expiring }: ShardSize, sign: 1 | -1): void {
    this.#sums.shards += sign;
    this.#sums.bytes += sign * bytes;
    this.#sums.counted += sign * Number(isCounted);
    this.#sums.expiring += sign * expiring;
  }
}
