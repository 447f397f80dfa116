/**
 * The newest writes, in memory and in order. Entries are never removed: a newer entry of a key comes before the older
 * ones. Reads see an entry as soon as `add` returns. Range deletes are kept beside the list, as fragments. Only an
 * addition changes an existing entry (encoding/addition.ts).
 */
import { Buffer } from 'node:buffer';
import { applyAddition, operandBytesOf } from '../encoding/addition.ts';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { filterHash } from '../encoding/filter.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import {
  KIND_ADDITION,
  KIND_MERGE,
  KIND_RANGE_DELETE,
  KIND_SEEK,
  sequenceAt,
  TRAILER_BYTES,
} from '../encoding/internal-key.ts';
import type { Lookup } from '../reads/lookup.ts';
import { type RangeDelete, rangeDeletesOf } from '../range-delete/fragment.ts';
import { FragmentList } from '../range-delete/fragment-list.ts';
import { LIST_START, SkipList, type Span } from './skiplist.ts';

export { LIST_START as EMPTY_ARENA_BYTES, NODE_OVERHEAD_MAX as ENTRY_OVERHEAD_BYTES_MAX } from './skiplist.ts';

/** What a range delete takes in memory, beside its keys and fragments. */
const RANGE_DELETE_BYTES = 64;
/** The filter has a word of 32 bits for this many bytes of the arena: 16 bits for an entry of 128 bytes. */
const BYTES_PER_FILTER_WORD = 256;

export class Memtable {
  readonly arena: SharedArrayBuffer;
  readonly #list: SkipList;
  /**
   * A blocked bloom filter of the user keys (Putze, Sanders and Singler, 2007), as in RocksDB's memtables. Most reads
   * are for keys that lie in tables: for them one word is read, where a search of the list reads some twenty nodes.
   */
  readonly #filter: Int32Array;
  /** By the hash of a key: its operand that takes further additions. It is always the key's newest write. */
  #operands: Map<number, number> | undefined;
  #rangeDeleteBytes = 0;
  #fragments: FragmentList | undefined;

  /** `arena` must have been formatted (arena-pool.ts); `seed` decides the tower heights. */
  constructor(arena: SharedArrayBuffer, seed: number) {
    this.arena = arena;
    this.#list = new SkipList(arena, LIST_START, seed);
    this.#filter = new Int32Array(Math.ceil(arena.byteLength / BYTES_PER_FILTER_WORD));
  }

  /** The number of entries, without range deletes. */
  get entries(): number {
    return this.#list.entries;
  }

  get isEmpty(): boolean {
    return this.#list.entries === 0 && this.#fragments === undefined;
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
    return this.#list.used;
  }

  /** Range deletes count though they lie elsewhere: a memtable full of them is full. Below 0 when they took more. */
  get bytesFree(): number {
    return this.arena.byteLength - this.#list.used - this.#rangeDeleteBytes - (this.#fragments?.bytes ?? 0);
  }

  /**
   * Adds an entry whose key and value are parts of `source`; they are copied. `readers`: the readers of earlier states
   * (FragmentList).
   */
  add(
    source: Uint8Array,
    key: Span,
    value: Span,
    sequence: number,
    kind: number,
    readers?: () => readonly number[],
  ): void {
    if (kind === KIND_RANGE_DELETE) {
      this.#operands = undefined;
      this.#addRangeDelete(copyOf(source, key), copyOf(source, value), sequence, readers?.());
      return;
    }
    const hash = filterHash(source, key.length, key.start);
    if (kind === KIND_ADDITION) {
      this.#addInPlace(source, key, value, sequence, hash);
      return;
    }
    this.#operands?.delete(hash | 0);
    this.#insert(source, key, value, sequence, kind, hash);
  }

  #insert(source: Uint8Array, key: Span, value: Span, sequence: number, kind: number, hash: number): number {
    const high = Math.floor(sequence / 0x1000000);
    const low = (((sequence - high * 0x1000000) << 8) | kind) >>> 0;
    const word = this.#wordOf(hash);
    this.#filter[word] = (this.#filter[word] as number) | bitsOf(hash);
    return this.#list.insert(source, key, high, low, value);
  }

  #addInPlace(source: Uint8Array, key: Span, addition: Span, sequence: number, hash: number): void {
    const list = this.#list;
    const length = operandBytesOf(source, addition.start);
    let node = this.#operands?.get(hash | 0);
    if (node === undefined || list.valueLength(node) !== length || !this.#hasKey(node, source, key)) {
      const entry = Buffer.concat([source.subarray(key.start, key.start + key.length)], key.length + length);
      const zeros = { start: key.length, length };
      node = this.#insert(entry, { start: 0, length: key.length }, zeros, sequence, KIND_MERGE, hash);
      (this.#operands ??= new Map()).set(hash | 0, node);
    }
    applyAddition(source, addition.start, addition.length, list.view, list.keyStart(node) + key.length + TRAILER_BYTES);
  }

  #hasKey(node: number, source: Uint8Array, { start, length }: Span): boolean {
    const list = this.#list;
    if (list.userKeyLength(node) !== length) return false;
    const at = list.keyStart(node);
    for (let i = 0; i < length; i++) if (list.bytes[at + i] !== source[start + i]) return false;
    return true;
  }

  /** Gives the entries of the lookup's key to it, newest first; true when it needs no more. */
  find(lookup: Lookup): boolean {
    const list = this.#list;
    const length = lookup.userKey.length;
    if (this.#fragments !== undefined) lookup.cover = this.#fragments.coverAt(lookup.userKey, length, lookup.sequence);
    const bits = bitsOf(lookup.filterHash);
    if (((this.#filter[this.#wordOf(lookup.filterHash)] as number) & bits) !== bits) return lookup.cover > 0;
    const high = Math.floor(lookup.sequence / 0x1000000);
    const low = (((lookup.sequence - high * 0x1000000) << 8) | KIND_SEEK) >>> 0;
    let node = list.seek(lookup.userKey, length, high, low);
    while (node !== 0 && list.hasSoughtKey(node, length)) {
      const valueAt = list.keyStart(node) + length + TRAILER_BYTES;
      const kind = list.bytes[valueAt - 1] as number;
      const newest = lookup.cover === 0 ? 0 : sequenceAt(list.bytes, valueAt);
      if (lookup.add(kind, list.bytes.subarray(valueAt, valueAt + list.valueLength(node)), newest)) return true;
      node = list.next(node);
    }
    return lookup.cover > 0;
  }

  #wordOf(hash: number): number {
    return (hash >>> 1) % this.#filter.length;
  }

  #addRangeDelete(start: Buffer, end: Buffer, sequence: number, readers: readonly number[] | undefined): void {
    // Count it even if a later range delete makes it redundant: the log still has it.
    this.#rangeDeleteBytes += start.length + end.length + RANGE_DELETE_BYTES;
    (this.#fragments ??= new FragmentList()).insert(start, end, sequence, readers);
  }

  iterator(): InternalIterator {
    return new MemtableIterator(this.#list);
  }
}

/** The three bits that stand for a key in its word. They come from a second hash, so that they do not depend on the word. */
function bitsOf(hash: number): number {
  const mixed = Math.imul(hash, 0x9e3779b1);
  return (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17));
}

function copyOf(source: Uint8Array, { start, length }: Span): Buffer {
  const copy = Buffer.allocUnsafeSlow(length);
  copy.set(source.subarray(start, start + length));
  return copy;
}

/** Reads a sealed memtable by its arena alone: what a flush job does in a worker. */
export function memtableIterator(arena: SharedArrayBuffer, arenaBytes: number): InternalIterator {
  return new MemtableIterator(new SkipList(arena, arenaBytes, 1));
}

class MemtableIterator implements InternalIterator {
  readonly #list: SkipList;
  #node = 0;
  /** A view costs more than a copy of a short key, so one buffer serves all keys of the same length. */
  #key = Buffer.allocUnsafeSlow(TRAILER_BYTES);

  constructor(list: SkipList) {
    this.#list = list;
  }

  valid(): boolean {
    return this.#node !== 0;
  }

  seekToFirst(): void {
    this.#node = this.#list.first();
  }

  seekToLast(): void {
    this.#node = this.#list.last();
  }

  seek(internalKey: Buffer): void {
    const length = internalKey.length - TRAILER_BYTES;
    const high = internalKey.readUInt32BE(length);
    this.#node = this.#list.seek(internalKey, length, high, internalKey.readUInt32BE(length + 4));
  }

  next(): void {
    this.#node = this.#list.next(this.#node);
  }

  prev(): void {
    this.#node = this.#list.previous(this.#node);
  }

  key(): Buffer {
    const length = this.#list.userKeyLength(this.#node) + TRAILER_BYTES;
    if (this.#key.length !== length) this.#key = Buffer.allocUnsafeSlow(length);
    copyBytes(this.#list.bytes, this.#list.keyStart(this.#node), this.#key, 0, length);
    return this.#key;
  }

  value(): Buffer {
    const start = this.#list.keyStart(this.#node) + this.#list.userKeyLength(this.#node) + TRAILER_BYTES;
    return this.#list.bytes.subarray(start, start + this.#list.valueLength(this.#node));
  }
}
