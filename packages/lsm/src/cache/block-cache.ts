/**
 * Decompressed blocks and blob values, bounded by their bytes. Each table keeps its own array by offset, so that a hit
 * is one array access, and a table that goes takes its blocks along.
 *
 * Once the cache is full, a point read adds a block only if the block was missed a short while ago too. Keeping a block
 * costs more than reading it, and most blocks of a large store would be evicted before their next use. Blob values always
 * need that second miss: one block of keys serves as many reads as a hundred of them.
 *
 * Several engines may share one cache.
 */
import { Buffer } from 'node:buffer';
import type { Block } from '../sstable/block.ts';
import { CacheNode, ClockCache } from './clock-cache.ts';

/** What a block costs beside its bytes: objects and bucket, roughly. */
const BLOCK_OVERHEAD_BYTES = 300;
/** One miss is remembered for this many bytes of the capacity. */
const BYTES_PER_MISS = 16 * 1024;
/** Bounds the array of a very large table, whose buckets then hold several blocks. */
const BUCKETS_MAX = 64 * 1024;
/** No blob value takes more of the cache. */
const VALUE_SHARE_MAX = 1 / 4;
/** Each entry is several objects in the heap, and each full garbage collection visits all of them. */
const ENTRIES_MAX = 512 * 1024;
const MISSES_MIN = 64;
const MISSES_MAX = 1024 * 1024;

export class BlockCache {
  readonly clock: ClockCache<Block | CachedValue>;
  /** Hashes of blocks that were missed lately. Each has one place, and replaces what is there. */
  #missed: Int32Array;
  #files = 0;

  /** 0: nothing is cached. */
  constructor(capacityBytes: number) {
    const evicted = (node: Block | CachedValue): unknown =>
      node instanceof CachedValue ? node.cachedIn.delete(node.key) : node.cachedIn?.evicted(node);
    this.clock = new ClockCache(capacityBytes, evicted, ENTRIES_MAX);
    this.#missed = new Int32Array(missesFor(capacityBytes));
  }

  get capacity(): number {
    return this.clock.capacity;
  }

  /** A smaller capacity evicts at once. The memory is free after the next garbage collection. */
  resize(capacityBytes: number): void {
    const misses = missesFor(capacityBytes);
    if (misses > 1.25 * this.#missed.length) this.#missed = new Int32Array(misses);
    this.clock.resize(capacityBytes);
  }

  /** Bytes of the cached blocks, overhead included. */
  get weight(): number {
    return this.clock.weight;
  }

  /** The part of one table. `clear` must be called when the table is no longer used. */
  table(sizeBytes: number, blocks: number): TableBlocks {
    return new TableBlocks(this, ++this.#files, sizeBytes, Math.min(BUCKETS_MAX, 2 * blocks + 1));
  }

  /** The part of one blob file. The same rule applies. */
  values(): CachedValues {
    return new CachedValues(this, ++this.#files);
  }

  /** Whether bytes can be added without an eviction. After one, space for about a block is left, which does not count. */
  hasSpace(bytes: number): boolean {
    return this.clock.fits(Math.max(this.clock.capacity / 64, bytes));
  }

  /** Notes a miss, and returns whether the same bytes were missed lately. */
  isMissedAgain(file: number, offset: number): boolean {
    const hash = Math.imul(offset ^ Math.imul(file, 0x85ebca6b), 0x9e3779b1);
    const place = (hash >>> 8) % this.#missed.length;
    const isAgain = this.#missed[place] === hash;
    this.#missed[place] = hash;
    return isAgain;
  }
}

function missesFor(capacityBytes: number): number {
  return Math.min(MISSES_MAX, Math.max(MISSES_MIN, Math.floor(capacityBytes / BYTES_PER_MISS)));
}

/** The cached blocks of one table. A bucket chains the blocks that start in one part of the file: mostly one or none. */
export class TableBlocks {
  readonly #cache: BlockCache;
  readonly #table: number;
  readonly #bucketCount: number;
  readonly #bucketsPerByte: number;
  /** Empty until a block is put. */
  #buckets: (Block | undefined)[] = [];

  constructor(cache: BlockCache, table: number, sizeBytes: number, buckets: number) {
    this.#cache = cache;
    this.#table = table;
    this.#bucketCount = buckets;
    this.#bucketsPerByte = buckets / sizeBytes;
  }

  get(offset: number): Block | undefined {
    let block = this.#buckets[this.#bucketOf(offset)];
    while (block !== undefined && block.offset !== offset) block = block.nextInBucket;
    if (block !== undefined) block.isUsed = true;
    return block;
  }

  /** Whether a block that a point read has just missed is worth keeping. `storedBytes`: its size in the file. */
  admits(offset: number, storedBytes: number): boolean {
    return this.#cache.hasSpace(storedBytes) || this.#cache.isMissedAgain(this.#table, offset);
  }

  /** Keeps a block that is not in the cache; one that is larger than all of the cache is not kept. */
  put(offset: number, block: Block): void {
    block.weight = block.bytes.length + (block.directory?.length ?? 0) + BLOCK_OVERHEAD_BYTES;
    if (block.weight > this.#cache.clock.capacity) return;
    if (this.#buckets.length === 0) this.#buckets = new Array<Block | undefined>(this.#bucketCount).fill(undefined);
    const bucket = this.#bucketOf(offset);
    block.cachedIn = this;
    block.offset = offset;
    block.nextInBucket = this.#buckets[bucket];
    this.#buckets[bucket] = block;
    this.#cache.clock.add(block);
  }

  evicted(block: Block): void {
    const bucket = this.#bucketOf(block.offset);
    let before = this.#buckets[bucket] as Block;
    if (before === block) this.#buckets[bucket] = block.nextInBucket;
    else {
      while (before.nextInBucket !== block) before = before.nextInBucket as Block;
      before.nextInBucket = block.nextInBucket;
    }
    // An iterator may still hold the block. It must not keep others alive.
    block.nextInBucket = undefined;
  }

  clear(): void {
    for (const first of this.#buckets)
      for (let block = first; block !== undefined; block = block.nextInBucket) this.#cache.clock.remove(block);
    this.#buckets = [];
  }

  #bucketOf(offset: number): number {
    return (offset * this.#bucketsPerByte) | 0;
  }
}

class CachedValue extends CacheNode {
  readonly bytes: Buffer;
  readonly key: number;
  readonly cachedIn: Map<number, CachedValue>;

  constructor(bytes: Buffer, key: number, cachedIn: Map<number, CachedValue>) {
    super(bytes.length + BLOCK_OVERHEAD_BYTES);
    this.bytes = bytes;
    this.key = key;
    this.cachedIn = cachedIn;
  }
}

/** The cached parts of one blob file. */
export class CachedValues {
  readonly #cache: BlockCache;
  readonly #file: number;
  readonly #values = new Map<number, CachedValue>();

  constructor(cache: BlockCache, file: number) {
    this.#cache = cache;
    this.#file = file;
  }

  get(key: number): Buffer | undefined {
    const value = this.#values.get(key);
    if (value !== undefined) value.isUsed = true;
    return value?.bytes;
  }

  /** Keeps a copy of bytes that were just missed, if they are worth it, and returns whether it has. */
  offer(key: number, bytes: Buffer): boolean {
    if (!this.#isSmall(bytes) || !this.#cache.isMissedAgain(this.#file, key)) return false;
    const copy = Buffer.allocUnsafeSlow(bytes.length);
    copy.set(bytes);
    this.put(key, copy);
    return true;
  }

  /** Keeps the bytes themselves. They must not come from a pool, all of which they would keep alive. */
  put(key: number, bytes: Buffer): void {
    if (!this.#isSmall(bytes) || this.#values.has(key)) return;
    const value = new CachedValue(bytes, key, this.#values);
    this.#values.set(key, value);
    this.#cache.clock.add(value);
  }

  remove(key: number): void {
    const value = this.#values.get(key);
    if (value !== undefined) this.#cache.clock.remove(value);
    this.#values.delete(key);
  }

  #isSmall(bytes: Buffer): boolean {
    return bytes.length + BLOCK_OVERHEAD_BYTES <= this.#cache.clock.capacity * VALUE_SHARE_MAX;
  }

  clear(): void {
    for (const value of this.#values.values()) this.#cache.clock.remove(value);
    this.#values.clear();
  }
}
