/**
 * Sizes the block cache that all engines of a node share. The cache always has its share of the memory budget. Beyond
 * that, it grows while the process has memory to spare, and shrinks when requests need the memory.
 */
import { BlockCache } from '@kvd/lsm/internal';
import type { NodeConfig } from '../settings/config.ts';
import { memoryShares } from '../settings/memory-shares.ts';

/** The cache grows until the process takes this share of its budget. Full garbage collections begin a little above. */
const RESIDENT_SHARE = 0.83;

export class CacheBudget {
  readonly cache: BlockCache;
  readonly #bytesMin: number;
  readonly #bytesMax: number;
  readonly #residentBytesMax: number;

  /** A configured `blockCacheSizeBytes` is the cache's fixed size. */
  constructor({ maxMemoryBytes, engine }: Pick<Required<NodeConfig>, 'maxMemoryBytes' | 'engine'>) {
    const shares = memoryShares(maxMemoryBytes);
    this.#bytesMin = engine.blockCacheSizeBytes ?? shares.engine.blockCacheSizeBytes;
    this.#bytesMax = engine.blockCacheSizeBytes ?? shares.cacheBytesMax;
    this.#residentBytesMax = RESIDENT_SHARE * maxMemoryBytes;
    this.cache = new BlockCache(this.#bytesMin);
  }

  /** Call it with the size of the process. The cache may then add half of the spare memory to what it holds. */
  grow(residentBytes: number): void {
    const { cache } = this;
    const bytes = Math.min(this.#bytesMax, cache.sizeBytes + (this.#residentBytesMax - residentBytes) / 2);
    if (bytes > cache.capacityBytes) cache.resize(Math.floor(bytes));
  }

  /** Call it with a size of the process that includes no garbage, or that must fall at once. Returns the bytes evicted. */
  shrink(residentBytes: number): number {
    const { cache } = this;
    const before = cache.sizeBytes;
    const bytes = Math.max(this.#bytesMin, before + this.#residentBytesMax - residentBytes);
    if (bytes < cache.capacityBytes) cache.resize(Math.floor(bytes));
    return before - cache.sizeBytes;
  }
}
