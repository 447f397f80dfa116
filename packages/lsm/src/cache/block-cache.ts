/**
 * Decompressed blocks of all tables, bounded by their bytes. Each table keeps its own map by offset, so that a hit is one
 * lookup of a small integer, and a table that goes takes its blocks along.
 *
 * Once the cache is full, a point read adds a block only if the block was missed a short while ago too. Keeping a block
 * costs more than reading it, and most blocks of a large store would be evicted before their next use.
 */
import type { Block } from '../sstable/block.ts';
import { ClockCache } from './clock-cache.ts';

/** What a block costs beside its bytes: objects and map entry, roughly. */
const BLOCK_OVERHEAD_BYTES = 300;
/** One miss is remembered for this many bytes of the capacity. */
const BYTES_PER_MISS = 16 * 1024;
const MISSES_MIN = 64;
const MISSES_MAX = 1024 * 1024;

export class BlockCache {
  readonly clock: ClockCache<Block>;
  /** Hashes of blocks that were missed lately. Each has one place, and replaces what is there. */
  readonly #missed: Int32Array;
  #tables = 0;

  /** 0: nothing is cached. */
  constructor(capacityBytes: number) {
    this.clock = new ClockCache<Block>(capacityBytes, (block) => block.cachedIn?.delete(block.offset));
    const misses = Math.floor(capacityBytes / BYTES_PER_MISS);
    this.#missed = new Int32Array(Math.min(MISSES_MAX, Math.max(MISSES_MIN, misses)));
  }

  /** Bytes of the cached blocks, overhead included. */
  get sizeBytes(): number {
    return this.clock.weight;
  }

  /** The part of one table. `clear` must be called when the table is no longer used. */
  table(): TableBlocks {
    return new TableBlocks(this, ++this.#tables);
  }

  /** Notes a miss, and returns whether the same block was missed lately. */
  missedAgain(table: number, offset: number): boolean {
    const hash = Math.imul(offset ^ Math.imul(table, 0x85ebca6b), 0x9e3779b1);
    const place = (hash >>> 8) % this.#missed.length;
    const isAgain = this.#missed[place] === hash;
    this.#missed[place] = hash;
    return isAgain;
  }
}

/** The cached blocks of one table. */
export class TableBlocks {
  readonly #cache: BlockCache;
  readonly #table: number;
  readonly #blocks = new Map<number, Block>();

  constructor(cache: BlockCache, table: number) {
    this.#cache = cache;
    this.#table = table;
  }

  get(offset: number): Block | undefined {
    const block = this.#blocks.get(offset);
    if (block !== undefined) block.isUsed = true;
    return block;
  }

  /** Whether a block that a point read has just missed is worth keeping. `storedBytes`: its size in the file. */
  admits(offset: number, storedBytes: number): boolean {
    const { clock } = this.#cache;
    // After an eviction, space for about one block is left. That must not count as free.
    const isFree = clock.fits(Math.max(clock.capacity / 64, storedBytes));
    return isFree || this.#cache.missedAgain(this.#table, offset);
  }

  /** Keeps a block that is not in the cache; one that is larger than all of the cache is not kept. */
  put(offset: number, block: Block): void {
    block.weight = block.bytes.length + BLOCK_OVERHEAD_BYTES;
    if (block.weight > this.#cache.clock.capacity) return;
    block.cachedIn = this.#blocks.set(offset, block);
    block.offset = offset;
    this.#cache.clock.add(block);
  }

  clear(): void {
    for (const block of this.#blocks.values()) this.#cache.clock.remove(block);
    this.#blocks.clear();
  }
}
