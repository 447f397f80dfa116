/**
 * The newest writes, in memory. A write appends to the arena and notes its key in a hash table, which serves point reads.
 * Reads see an entry as soon as `add` returns. Keys are sorted for a scan or a flush. While scans are expected, the writer
 * sorts its keys in small batches, so that no scan has to sort a whole memtable.
 *
 * Entries are never removed, and only an addition changes one (encoding/addition.ts). Range deletes are kept beside the
 * arena, as fragments.
 */
import { Buffer } from 'node:buffer';
import { applyAddition, operandBytesOf } from '../encoding/addition.ts';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { filterHash } from '../encoding/bloom-filter.ts';
import { KIND_ADDITION, KIND_MERGE, KIND_RANGE_DELETE } from '../encoding/internal-key.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import { type RangeDelete, rangeDeletesOf } from '../range-delete/fragment.ts';
import { FragmentList } from '../range-delete/fragment-list.ts';
import type { Lookup } from '../reads/lookup.ts';
import { Arena, ARENA_OVERHEAD_BYTES_MAX, type Span } from './arena.ts';
import { KeyTable } from './key-table.ts';
import { MemtableIterator } from './memtable-iterator.ts';
import { SortedKeys } from './sorted-keys.ts';

export { EMPTY_ARENA_BYTES } from './arena.ts';

/** What a key takes in the hash table and among the sorted keys, on average. */
const KEY_INDEX_BYTES = 24;
/** No entry takes more of `bytesFree` than its key, its value and this. */
export const ENTRY_OVERHEAD_BYTES_MAX = ARENA_OVERHEAD_BYTES_MAX + KEY_INDEX_BYTES;
/** What a range delete takes in memory, beside its keys and fragments. */
const RANGE_DELETE_BYTES = 64;
const SORTED_AT_ONCE = 32;
/** A scan sorts up to this many keys itself. */
const UNSORTED_MAX = 512;

export class Memtable {
  readonly arena: SharedArrayBuffer;
  largestValueBytes = 0;
  /** The bytes of all values, by the leading zero bits of their length. */
  readonly #valueBytes = new Array<number>(33).fill(0);
  wasScanned = false;
  /** After so many more keys, the writer sorts. Below 0 while no scan is expected. */
  #keysUntilSort: number;
  readonly #entries: Arena;
  readonly #view: DataView;
  readonly #table: KeyTable;
  readonly #sorted: SortedKeys;
  #rangeDeleteBytes = 0;
  #lastRangeDelete = 0;
  #fragments: FragmentList | undefined;

  /** `arena` must have been formatted (arena-pool.ts). */
  constructor(arena: SharedArrayBuffer, expectsScans = false) {
    this.#keysUntilSort = expectsScans ? SORTED_AT_ONCE : -1;
    this.arena = arena;
    this.#entries = new Arena(arena);
    this.#view = new DataView(arena);
    this.#table = new KeyTable(this.#entries);
    this.#sorted = new SortedKeys(this.#entries);
  }

  /** The number of entries, without range deletes. */
  get entries(): number {
    return this.#entries.versions;
  }

  get isEmpty(): boolean {
    return this.entries === 0 && this.#fragments === undefined;
  }

  /** The range deletes that are needed to tell every reader what is deleted. */
  get rangeDeletes(): readonly RangeDelete[] {
    return rangeDeletesOf(this.#fragments?.fragments ?? []);
  }

  /** The range deletes, for lookup by key. `undefined` when there are none. */
  get fragments(): FragmentList | undefined {
    return this.#fragments;
  }

  /** Bytes of the arena that are in use. */
  get bytesUsed(): number {
    return this.#entries.bytesUsed;
  }

  /** The bytes of the values of at least this length. If there is one, those of over half the length may count too. */
  valueBytesFrom(length: number): number {
    if (this.largestValueBytes < length) return 0;
    let bytes = 0;
    for (let bits = Math.clz32(this.largestValueBytes); bits <= Math.clz32(length); bits++)
      bytes += this.#valueBytes[bits] as number;
    return bytes;
  }

  /** Indexes and range deletes count, though they lie outside the arena. Below 0 when range deletes took more. */
  get bytesFree(): number {
    const outside = this.#entries.keys * KEY_INDEX_BYTES + this.#rangeDeleteBytes + (this.#fragments?.bytes ?? 0);
    return this.#entries.bytes.length - this.bytesUsed - outside;
  }

  /** Sizes the hash table for this many keys at once, which is cheaper than growing it step by step. */
  expectKeys(count: number): void {
    this.#table.reserve(count);
  }

  /**
   * Adds an entry whose key and value are parts of `source`; they are copied. Sequences must ascend. `readers`: the
   * readers of earlier states (FragmentList).
   */
  add(source: Buffer, key: Span, value: Span, sequence: number, kind: number, readers?: () => readonly number[]): void {
    if (kind === KIND_RANGE_DELETE) {
      this.#addRangeDelete(copyOf(source, key), copyOf(source, value), sequence, readers?.());
      return;
    }
    const entries = this.#entries;
    const hash = filterHash(source, key.length, key.start);
    let stored = this.#table.find(hash, source, key.start, key.length);
    if (stored === 0) {
      if (this.#keysUntilSort-- === 0) {
        this.#sorted.updateSome(2 * SORTED_AT_ONCE);
        this.#keysUntilSort = SORTED_AT_ONCE;
      }
      stored = entries.addKey(source, key);
      this.#table.add(hash, stored);
    }
    if (kind === KIND_ADDITION) {
      const operand = this.#operandOf(stored, sequence, operandBytesOf(source, value.start));
      applyAddition(source, value.start, value.length, this.#view, entries.valueStart(operand));
      return;
    }
    if (kind !== KIND_MERGE) {
      if (value.length > this.largestValueBytes) this.largestValueBytes = value.length;
      (this.#valueBytes[Math.clz32(value.length)] as number) += value.length;
    }
    const version = entries.addVersion(stored, sequence, kind, value.length);
    copyBytes(source, value.start, entries.bytes, entries.valueStart(version), value.length);
  }

  /** The merge operand that takes an addition: the key's newest write if it can, or else a new one of zeros. */
  #operandOf(key: number, sequence: number, length: number): number {
    const entries = this.#entries;
    const newest = entries.newest(key);
    const isOperand = newest !== 0 && entries.kind(newest) === KIND_MERGE && entries.valueLength(newest) === length;
    if (isOperand && (this.#lastRangeDelete === 0 || entries.sequence(newest) > this.#lastRangeDelete)) return newest;
    const operand = entries.addVersion(key, sequence, KIND_MERGE, length);
    entries.bytes.fill(0, entries.valueStart(operand), entries.valueStart(operand) + length);
    return operand;
  }

  /** Gives the entries of the lookup's key to it, newest first; true when it needs no more. */
  find(lookup: Lookup): boolean {
    const entries = this.#entries;
    const { userKey, sequence } = lookup;
    if (this.#fragments !== undefined) lookup.cover = this.#fragments.coverAt(userKey, userKey.length, sequence);
    const key = this.#table.find(lookup.filterHash, userKey, 0, userKey.length);
    for (let at = key === 0 ? 0 : entries.newest(key); at !== 0;) {
      const own = entries.sequence(at);
      if (own > sequence) at = entries.newestUpTo(key, sequence);
      else if (lookup.add(entries.kind(at), own, entries.bytes, entries.valueStart(at), entries.valueLength(at)))
        return true;
      else at = entries.older(at);
    }
    return lookup.cover > 0;
  }

  #addRangeDelete(start: Buffer, end: Buffer, sequence: number, readers: readonly number[] | undefined): void {
    // Count it even if a later range delete makes it redundant: the log still has it.
    this.#rangeDeleteBytes += start.length + end.length + RANGE_DELETE_BYTES;
    this.#lastRangeDelete = sequence;
    (this.#fragments ??= new FragmentList()).insert(start, end, sequence, readers);
  }

  iterator(): InternalIterator {
    this.#expectScans();
    return new MemtableIterator(this.#entries, this.#sorted);
  }

  /** Returns true if a scan would begin quickly. Otherwise it sorts some keys. */
  prepareScan(): boolean {
    if (this.#entries.keys - this.#sorted.count <= UNSORTED_MAX) return true;
    this.#expectScans();
    this.#sorted.updateSome(SORTED_AT_ONCE);
    return false;
  }

  #expectScans(): void {
    this.wasScanned = true;
    if (this.#keysUntilSort < 0) this.#keysUntilSort = SORTED_AT_ONCE;
  }
}

function copyOf(source: Buffer, { start, length }: Span): Buffer {
  const copy = Buffer.allocUnsafeSlow(length);
  // A short buffer lies in V8's heap. Node.js 26 can abort the process if optimized code passes a new one to `copy`.
  copy.set(source.subarray(start, start + length));
  return copy;
}
