/**
 * The keys of an arena in order. Writes and point reads do not need it, so it is brought up to date only on
 * request. The keys are kept in short sorted leaves, so that a scan after each write costs one small insertion.
 *
 * A position is a leaf's index times LEAF_KEYS_MAX, plus the index within the leaf. It is valid until `count` changes.
 */
import type { Buffer } from 'node:buffer';
import type { Arena } from './arena.ts';
import { sortInSlices, sortKeys } from './radix-sort.ts';

const LEAF_BITS = 8;
/** A leaf of this size is split. */
const LEAF_KEYS_MAX = 1 << LEAF_BITS;
const IN_LEAF = LEAF_KEYS_MAX - 1;
/** Inserting a key costs about as much as sorting this many. */
const INSERTION_COST = 4;

export class SortedKeys {
  /** The number of keys that are in order. */
  count = 0;
  readonly #arena: Arena;
  /** No leaf is empty. */
  #leaves: number[][] = [];
  /** What `updateSome` takes in next. The arena can list its keys only from the newest one. */
  #unsorted: Int32Array | undefined;

  constructor(arena: Arena) {
    this.#arena = arena;
  }

  /** Takes in the oldest of the keys that are not in order yet. */
  updateSome(most: number): void {
    const arena = this.#arena;
    const unsorted = this.#unsorted ?? arena.lastKeys(arena.keys - this.count);
    const keys = unsorted.slice(0, most);
    this.#unsorted = unsorted.length > most ? unsorted.subarray(most) : undefined;
    sortKeys(arena, keys);
    if (this.count === 0) this.#leaves = leavesOf(keys);
    else this.#insertAll(keys);
    this.count += keys.length;
  }

  /** Takes in all keys that are not in order yet. */
  update(): void {
    const arena = this.#arena;
    const added = arena.keys - this.count;
    if (added === 0) return;
    this.#unsorted = undefined;
    const sortsAll = added * INSERTION_COST > arena.keys;
    const keys = arena.lastKeys(sortsAll ? arena.keys : added);
    // Insertions in order touch the same leaves and keys one after another, which is faster.
    sortKeys(arena, keys);
    if (sortsAll) this.#leaves = leavesOf(keys);
    else this.#insertAll(keys);
    this.count = arena.keys;
  }

  /** Like `update`, but the caller can pause between slices. The arena must not change meanwhile. */
  *updateInSlices(): Generator<number, void> {
    const keys = this.#arena.lastKeys(this.#arena.keys);
    yield* sortInSlices(this.#arena, keys);
    this.#leaves = leavesOf(keys);
    this.#unsorted = undefined;
    this.count = keys.length;
  }

  /** The position after the last key. */
  get end(): number {
    return this.#leaves.length << LEAF_BITS;
  }

  /** The key at the position; 0 before the first and after the last. */
  at(position: number): number {
    if (position < 0 || position >= this.end) return 0;
    return this.#leaf(position >> LEAF_BITS)[position & IN_LEAF] as number;
  }

  after(position: number): number {
    const isLast = (position & IN_LEAF) + 1 === this.#leaf(position >> LEAF_BITS).length;
    return (isLast ? position | IN_LEAF : position) + 1;
  }

  before(position: number): number {
    if (position === 0 || (position & IN_LEAF) > 0) return position - 1;
    return position - LEAF_KEYS_MAX + this.#leaf((position >> LEAF_BITS) - 1).length - 1;
  }

  /** The position of the first key that is not below `length` bytes of `source`. */
  search(source: Buffer, start: number, length: number): number {
    const arena = this.#arena;
    const leaves = this.#leaves;
    // All keys between the bounds share the prefix that both bounds share with the sought key.
    let sharedBelow = 0;
    let sharedAbove = 0;
    let low = 0;
    for (let high = leaves.length; low < high;) {
      const middle = (low + high) >>> 1;
      const leaf = leaves[middle] as number[];
      const shared = arena.match(
        leaf[leaf.length - 1] as number,
        source,
        start,
        length,
        Math.min(sharedBelow, sharedAbove),
      );
      if (shared < 0) {
        low = middle + 1;
        sharedBelow = ~shared;
      } else {
        high = middle;
        sharedAbove = shared;
      }
    }
    if (low === leaves.length) return this.end;
    const leaf = leaves[low] as number[];
    let index = 0;
    for (let high = leaf.length - 1; index < high;) {
      const middle = (index + high) >>> 1;
      const shared = arena.match(leaf[middle] as number, source, start, length, Math.min(sharedBelow, sharedAbove));
      if (shared < 0) {
        index = middle + 1;
        sharedBelow = ~shared;
      } else {
        high = middle;
        sharedAbove = shared;
      }
    }
    return (low << LEAF_BITS) + index;
  }

  /** The keys must ascend, and there must be a leaf. */
  #insertAll(keys: Int32Array): void {
    for (let i = 0, previous = -1; i < keys.length; i++) previous = this.#insert(keys[i] as number, previous);
  }

  /** `previous` is the position of a lower key, or -1. Returns the same for the next key. */
  #insert(key: number, previous: number): number {
    const arena = this.#arena;
    const start = arena.keyStart(key);
    const length = arena.keyLength(key);
    // The keys of an index often follow each other.
    const next = previous < 0 ? -1 : this.after(previous);
    const follows = next === this.end || (next >= 0 && arena.compareKey(this.at(next), arena.bytes, start, length) > 0);
    const found = follows ? next : this.search(arena.bytes, start, length);
    const position = found === this.end ? this.before(found) + 1 : found;
    const leaf = this.#leaf(position >> LEAF_BITS);
    leaf.splice(position & IN_LEAF, 0, key);
    if (leaf.length < LEAF_KEYS_MAX) return position;
    this.#leaves.splice((position >> LEAF_BITS) + 1, 0, leaf.splice(LEAF_KEYS_MAX / 2));
    return -1;
  }

  #leaf(index: number): number[] {
    return this.#leaves[index] as number[];
  }
}

function leavesOf(keys: Int32Array): number[][] {
  const leaves: number[][] = [];
  for (let from = 0; from < keys.length; from += LEAF_KEYS_MAX / 2) {
    const leaf: number[] = [];
    for (let i = from; i < Math.min(keys.length, from + LEAF_KEYS_MAX / 2); i++) leaf.push(keys[i] as number);
    leaves.push(leaf);
  }
  return leaves;
}
