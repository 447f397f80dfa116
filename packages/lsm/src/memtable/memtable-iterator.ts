/** Walks the entries of an arena in the order of their internal keys. Writes may go on meanwhile. */
import { Buffer } from 'node:buffer';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { kindAt, sequenceAt, TRAILER_BYTES, writeTrailer } from '../encoding/internal-key.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import { Arena } from './arena.ts';
import { SortedKeys } from './sorted-keys.ts';

const NO_KEY = Buffer.alloc(0);

/** Sorts and reads a sealed memtable by its arena alone, as a flush does in a worker. */
export function memtableIterator(memory: SharedArrayBuffer): MemtableIterator {
  const arena = new Arena(memory);
  return new MemtableIterator(arena, new SortedKeys(arena));
}

/** It sees every entry that was written before its last seek, and may see later ones. */
export class MemtableIterator implements InternalIterator {
  readonly #arena: Arena;
  readonly #sorted: SortedKeys;
  #key = 0;
  #version = 0;
  #position = 0;
  /** The number of sorted keys for which `#position` is right. */
  #positionCount = 0;
  /** A view costs more than a copy of a short key, so one buffer serves all keys of the same length. */
  #internalKey = NO_KEY;
  /** The key whose bytes are in `#internalKey`. */
  #copiedKey = 0;
  /** The version whose trailer is there. */
  #copiedVersion = 0;

  constructor(arena: Arena, sorted: SortedKeys) {
    this.#arena = arena;
    this.#sorted = sorted;
  }

  /** For a sealed memtable: does the sorting of the first seek in slices. */
  sortInSlices(): Generator<number, void> {
    return this.#sorted.updateInSlices();
  }

  valid(): boolean {
    return this.#version !== 0;
  }

  seekToFirst(): void {
    this.#sorted.update();
    this.#enterNewest(0);
  }

  seekToLast(): void {
    this.#sorted.update();
    this.#enterOldest(this.#sorted.before(this.#sorted.end));
  }

  seek(internalKey: Buffer): void {
    const arena = this.#arena;
    const length = internalKey.length - TRAILER_BYTES;
    this.#sorted.update();
    this.#enterNewest(this.#sorted.search(internalKey, 0, length));
    if (this.#key === 0 || arena.compareKey(this.#key, internalKey, 0, length) !== 0) return;
    const sequence = sequenceAt(internalKey, internalKey.length);
    const version = arena.newestUpTo(this.#key, sequence);
    if (version === 0) return this.#enterNewest(this.#sorted.after(this.#position));
    this.#version = version;
    // Of two internal keys with one sequence, the larger kind comes first.
    if (arena.sequence(version) === sequence && arena.kind(version) > kindAt(internalKey, internalKey.length))
      this.next();
  }

  next(): void {
    this.#version = this.#arena.older(this.#version);
    if (this.#version === 0) this.#enterNewest(this.#sorted.after(this.#currentPosition()));
  }

  prev(): void {
    this.#version = this.#arena.newer(this.#version);
    if (this.#version === 0) this.#enterOldest(this.#sorted.before(this.#currentPosition()));
  }

  key(): Buffer {
    if (this.#copiedVersion === this.#version) return this.#internalKey;
    this.#copiedVersion = this.#version;
    const arena = this.#arena;
    const length = arena.keyLength(this.#key);
    if (this.#copiedKey !== this.#key) {
      if (this.#internalKey.length !== length + TRAILER_BYTES)
        this.#internalKey = Buffer.allocUnsafe(length + TRAILER_BYTES);
      copyBytes(arena.bytes, arena.keyStart(this.#key), this.#internalKey, 0, length);
      this.#copiedKey = this.#key;
    }
    writeTrailer(this.#internalKey, length, arena.sequence(this.#version), arena.kind(this.#version));
    return this.#internalKey;
  }

  value(): Buffer {
    const start = this.#arena.valueStart(this.#version);
    return this.#arena.bytes.subarray(start, start + this.#arena.valueLength(this.#version));
  }

  /** Another iterator may have sorted new keys in. */
  #currentPosition(): number {
    if (this.#positionCount === this.#sorted.count) return this.#position;
    const arena = this.#arena;
    return this.#sorted.search(arena.bytes, arena.keyStart(this.#key), arena.keyLength(this.#key));
  }

  #enterNewest(position: number): void {
    this.#enter(position);
    this.#version = this.#key === 0 ? 0 : this.#arena.newest(this.#key);
  }

  #enterOldest(position: number): void {
    this.#enter(position);
    this.#version = this.#key === 0 ? 0 : this.#arena.oldest(this.#key);
  }

  #enter(position: number): void {
    this.#position = position;
    this.#positionCount = this.#sorted.count;
    this.#key = this.#sorted.at(position);
  }
}
