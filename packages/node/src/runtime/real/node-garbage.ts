/**
 * Collects garbage when dead buffers push the process towards its memory budget. V8 schedules its collections by the
 * heap, and a few large requests leave hundreds of megabytes of buffers behind while the heap hardly grows.
 */
import { performance } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { trimAllocator } from './node-allocator.ts';

/**
 * The work between two looks at the memory. Reading the process's size takes several system calls. So it is read again
 * only when it could have reached the size for a full collection, at the rate at which a thread can fill new pages.
 */
const WORK_MS = 5;
const FILLED_BYTES_PER_MS = 2 * 1024 * 1024;
const UNREAD_MS_MAX = 100;
/**
 * Shares of the budget: from which size of the process it collects, and after how much growth outside the heap. The
 * allocator keeps the memory that short buffers have once taken, so the cheap collection of young objects begins early.
 */
const YOUNG = { from: 0.55, growth: 1 / 48 };
const ALL = { from: 0.85, growth: 1 / 16 };
const NEAR_MARGIN = { from: 1.04, growth: 1 / 40 };
/**
 * After this many full collections in a row have left the process above its budget, the memory is in use. Each further
 * one then waits for twice as much growth as the one before, up to `growthMax`.
 */
const IN_VAIN = { collections: 2, growthMax: 1 / 8 };
/** From this share of the budget on, the cache shrinks before a collection shows how much of the memory is garbage. */
const CACHE_GIVES_WAY = 0.93;
/** A collection of last resort takes several times as long, so the heap must have shrunk by much. */
const LAST_RESORT = { from: 0.9, shrinkage: 1 / 10 };

/** By how much a size has risen above its least value since `reset`. */
class Growth {
  #leastBytes = Infinity;

  to(bytes: number): number {
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    return bytes - this.#leastBytes;
  }

  reset(bytes: number): void {
    this.#leastBytes = bytes;
  }
}

/** Memory that follows the size of the process. */
export interface ElasticCache {
  grow(residentBytes: number): void;
  /** Returns the bytes that have become garbage. */
  shrink(residentBytes: number): number;
}

export class NodeGarbage {
  readonly #budgetBytes: number;
  readonly #cache: () => ElasticCache | undefined;
  readonly #youngBuffers = new Growth();
  readonly #outsideHeap = new Growth();
  readonly #heap = new Growth();
  /** Since the pooled pages were last released. */
  #heapPeakBytes = 0;
  #collectionsInVain = 0;
  #workedMs = 0;
  #relievedMs = 0;
  #resident = { bytes: 0, validUntilMs: -Infinity };

  constructor(budgetBytes: number, cache: () => ElasticCache | undefined) {
    this.#cache = cache;
    this.#budgetBytes = budgetBytes;
  }

  /** Call it within a turn that allocates much. The heap counts too then: it has the pages of earlier large strings. */
  relieve(): void {
    const nowMs = performance.now();
    this.worked(nowMs - this.#relievedMs, true);
    this.#relievedMs = nowMs;
  }

  /** Does nothing unless Node.js runs with `--expose-gc`. */
  worked(busyMs: number, countsHeap = false): void {
    this.#workedMs += busyMs;
    if (this.#workedMs < WORK_MS || globalThis.gc === undefined) return;
    this.#workedMs = 0;
    const budget = this.#budgetBytes;
    const resident = this.#residentBytes();
    const cache = this.#cache();
    cache?.grow(resident);
    if (resident < budget) this.#collectionsInVain = 0;
    if (resident < YOUNG.from * budget) return;
    const { external_memory: buffers, total_physical_size: heap } = getHeapStatistics();
    this.#heapPeakBytes = Math.max(this.#heapPeakBytes, heap);
    const isNearMargin = resident >= NEAR_MARGIN.from * budget;
    const { from, growth: usualGrowth } = isNearMargin ? NEAR_MARGIN : ALL;
    const backoff = 2 ** Math.max(0, this.#collectionsInVain - IN_VAIN.collections);
    const growth = Math.min(IN_VAIN.growthMax, usualGrowth * backoff);
    const [outside, inside] = [this.#outsideHeap.to(resident - heap), this.#heap.to(heap)];
    const isFull = outside + (countsHeap || isNearMargin ? inside : 0) >= growth * budget && resident >= from * budget;
    if (isFull && resident >= CACHE_GIVES_WAY * budget) cache?.shrink(resident);
    if (isFull) globalThis.gc();
    else if (this.#youngBuffers.to(buffers) < YOUNG.growth * budget) return;
    // After a full collection, this one waits for the thread that frees the buffers. It is late on a busy machine.
    globalThis.gc({ type: 'minor' });
    const left = getHeapStatistics();
    this.#youngBuffers.reset(left.external_memory);
    if (!isFull) return;
    trimAllocator();
    this.#releasePooledPages(left.total_physical_size);
    this.#heap.reset(left.total_physical_size);
    const leftBytes = process.memoryUsage.rss();
    // What the cache gives up counts as growth, so that it brings the next collection nearer.
    this.#outsideHeap.reset(leftBytes - left.total_physical_size - (cache?.shrink(leftBytes) ?? 0));
    this.#collectionsInVain = leftBytes < budget ? 0 : this.#collectionsInVain + 1;
  }

  #residentBytes(): number {
    const nowMs = performance.now();
    if (nowMs >= this.#resident.validUntilMs) {
      const bytes = process.memoryUsage.rss();
      const validMs = Math.min(UNREAD_MS_MAX, (ALL.from * this.#budgetBytes - bytes) / FILLED_BYTES_PER_MS);
      this.#resident = { bytes, validUntilMs: nowMs + validMs };
    }
    return this.#resident.bytes;
  }

  /** V8 keeps the pages of a heap that has shrunk for several seconds, and buffers cannot use them. */
  #releasePooledPages(heapBytes: number): void {
    const budget = this.#budgetBytes;
    if (this.#heapPeakBytes - heapBytes < LAST_RESORT.shrinkage * budget) return;
    if (process.memoryUsage.rss() < LAST_RESORT.from * budget) return;
    globalThis.gc?.({ type: 'major', flavor: 'last-resort' });
    this.#heapPeakBytes = 0;
  }
}
