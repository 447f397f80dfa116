/**
 * Sizes the caches that all engines of a node share: one of blocks and values, and one of open tables with their indexes
 * and filters. Each always has its share of the memory budget. Beyond that, they grow while the process has memory to
 * spare, and shrink when requests need the memory.
 */
import { BlockCache, openTablesOf, type SharedCaches } from '@kvd/lsm/internal';
import type { NodeConfig } from '../settings/config.ts';
import { memoryShares } from '../settings/memory-shares.ts';

/** The caches grow until the process takes this share of its budget. Full garbage collections begin a little above. */
const RESIDENT_SHARE = 0.8;

interface Elastic {
  readonly cache: { readonly capacity: number; readonly weight: number; resize(bytes: number): void };
  readonly bytesMin: number;
  readonly bytesMax: number;
}

export class CacheBudget {
  readonly caches: SharedCaches;
  /** In the order in which they shrink. Without its filter, a table would be opened for every read. */
  readonly #elastic: readonly Elastic[];
  readonly #residentBytesMax: number;

  /** A size in the engine's options is fixed. */
  constructor(
    { maxMemoryBytes, engine }: Pick<Required<NodeConfig>, 'maxMemoryBytes' | 'engine'>,
    openTablesMax: number,
  ) {
    const shares = memoryShares(maxMemoryBytes);
    const { blockCacheSizeBytes, openTablesSizeBytes } = { ...shares.engine, ...engine };
    const [blocks, openTables] = [
      new BlockCache(blockCacheSizeBytes),
      openTablesOf(openTablesMax, openTablesSizeBytes),
    ];
    this.caches = { blocks, openTables };
    this.#elastic = [
      { cache: blocks, bytesMin: blockCacheSizeBytes, bytesMax: engine.blockCacheSizeBytes ?? shares.cacheBytesMax },
      {
        cache: openTables,
        bytesMin: openTablesSizeBytes,
        bytesMax: engine.openTablesSizeBytes ?? shares.cacheBytesMax,
      },
    ];
    this.#residentBytesMax = RESIDENT_SHARE * maxMemoryBytes;
  }

  /** Call it with the size of the process. Each cache may then add half of the spare memory to what it holds. */
  grow(residentBytes: number): void {
    for (const { cache, bytesMax } of this.#elastic) {
      const bytes = Math.min(bytesMax, cache.weight + (this.#residentBytesMax - residentBytes) / 2);
      if (bytes > cache.capacity) cache.resize(Math.floor(bytes));
    }
  }

  /** Call it with a size of the process that includes no garbage, or that must fall at once. Returns the bytes evicted. */
  shrink(residentBytes: number): number {
    let evictedBytes = 0;
    for (const { cache, bytesMin } of this.#elastic) {
      const before = cache.weight;
      const bytes = Math.max(bytesMin, before + evictedBytes + this.#residentBytesMax - residentBytes);
      if (bytes < cache.capacity) cache.resize(Math.floor(bytes));
      evictedBytes += before - cache.weight;
    }
    return evictedBytes;
  }
}
