/**
 * Sorts keys of an arena by their bytes, most significant first (McIlroy, Bostic and McIlroy, "Engineering Radix Sort",
 * 1993). Unlike a comparison sort, it reads the prefix that keys share only once.
 */
import { compareRanges } from '../encoding/key-order.ts';
import type { Arena } from './arena.ts';

/** Groups up to this size are sorted by insertion. */
const INSERTION_MAX = 12;
/** One bucket for each byte value, after one for the key that has ended. */
const BUCKETS = 257;
/** A slice of a sort ends after about this many keys and buckets. That takes a fraction of a millisecond. */
const SLICE_KEYS = 4096;
const ends = new Int32Array(BUCKETS);

/** The keys must be distinct. */
export function sortKeys(arena: Arena, keys: Int32Array): void {
  if (keys.length <= INSERTION_MAX) return sortByInsertion(arena, keys, 0, keys.length, 0);
  for (const slices = sortInSlices(arena, keys); slices.next().done !== true;);
}

/** Like `sortKeys`, but the caller can pause between slices. */
export function* sortInSlices(arena: Arena, keys: Int32Array): Generator<number, void> {
  const buckets = new Uint16Array(keys.length);
  const moved = new Int32Array(keys.length);
  // Triples of start, end and depth: the keys of a group agree in their first `depth` bytes.
  const groups = keys.length === 0 ? [] : [0, keys.length, 0];
  while (groups.length > 0) yield sortSlice(arena, keys, { buckets, moved, groups });
}

interface Workspace {
  readonly buckets: Uint16Array;
  readonly moved: Int32Array;
  readonly groups: number[];
}

/** Returns the number of keys and buckets that it has handled. */
function sortSlice(arena: Arena, keys: Int32Array, { buckets, moved, groups }: Workspace): number {
  let count = 0;
  while (groups.length > 0 && count < SLICE_KEYS) {
    const known = groups.pop() as number;
    const to = groups.pop() as number;
    const from = groups.pop() as number;
    const depth = sharedLength(arena, keys, from, to, known);
    count += to - from + BUCKETS;
    ends.fill(0);
    for (let i = from; i < to; i++) {
      const key = keys[i] as number;
      const bucket = depth < arena.keyLength(key) ? (arena.bytes[arena.keyStart(key) + depth] as number) + 1 : 0;
      buckets[i] = bucket;
      ends[bucket] = (ends[bucket] as number) + 1;
    }
    for (let bucket = 0, start = from; bucket < BUCKETS; bucket++) {
      const size = ends[bucket] as number;
      ends[bucket] = start;
      start += size;
    }
    for (let i = from; i < to; i++) moved[(ends[buckets[i] as number] as number)++] = keys[i] as number;
    for (let i = from; i < to; i++) keys[i] = moved[i] as number;
    for (let bucket = 0, start = from; start < to; bucket++) {
      const end = ends[bucket] as number;
      if (end - start > INSERTION_MAX) groups.push(start, end, depth + 1);
      else if (end - start > 1) sortByInsertion(arena, keys, start, end, depth + 1);
      start = end;
    }
  }
  return count;
}

/** The length of the prefix that the keys share. It is at least `known`. */
function sharedLength(arena: Arena, keys: Int32Array, from: number, to: number, known: number): number {
  const { bytes } = arena;
  const first = arena.keyStart(keys[from] as number);
  let shared = arena.keyLength(keys[from] as number);
  for (let i = from + 1; i < to && shared > known; i++) {
    const start = arena.keyStart(keys[i] as number);
    const limit = Math.min(shared, arena.keyLength(keys[i] as number));
    for (shared = known; shared < limit && bytes[start + shared] === bytes[first + shared];) shared++;
  }
  return shared;
}

function sortByInsertion(arena: Arena, keys: Int32Array, from: number, to: number, depth: number): void {
  const { bytes } = arena;
  for (let i = from + 1; i < to; i++) {
    const key = keys[i] as number;
    const start = arena.keyStart(key);
    const end = start + arena.keyLength(key);
    let at = i;
    for (; at > from; at--) {
      const other = keys[at - 1] as number;
      const otherStart = arena.keyStart(other);
      const otherEnd = otherStart + arena.keyLength(other);
      if (compareRanges(bytes, otherStart + depth, otherEnd, bytes, start + depth, end) < 0) break;
      keys[at] = other;
    }
    keys[at] = key;
  }
}
