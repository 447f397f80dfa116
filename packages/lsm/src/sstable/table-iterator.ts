/**
 * Iterates over all entries of one table in both directions, block by block. An unreadable block is never skipped. The
 * step throws, and so does every later use of the iterator until the next seek.
 *
 * A large value has its own block, and its key is in the index. That block is read only when the value is needed,
 * because at each seek a merge looks at a key from every table, even a key far after the target.
 */
import type { InternalIterator } from '../iterator/iterator.ts';
import { type Block, corruptBlock } from './block.ts';
import { BlockIterator } from './block-iterator.ts';
import type { BlockHandle } from './format.ts';
import type { IndexCursor } from './index-cursor.ts';

/** What an iterator needs of its table. */
export interface BlockSource {
  block(handle: BlockHandle, fillCache: boolean): Block;
  indexCursor(): IndexCursor;
}

export class TableIterator implements InternalIterator {
  readonly #source: BlockSource;
  readonly #fillCache: boolean;
  readonly #index: IndexCursor;
  readonly #entries = new BlockIterator();
  /** The current key, if its value is large and the value's block has not been read yet. */
  #lone: Buffer | undefined;
  /** The current block and its offset. A seek within this block needs no read. */
  #block: Block | undefined;
  #offset = 0;
  /**
   * True while the iterator is moving. Stays true if the move throws, so that later calls throw until the next seek.
   */
  #broken = false;
  #error: unknown = undefined;

  constructor(source: BlockSource, fillCache: boolean) {
    this.#source = source;
    this.#fillCache = fillCache;
    this.#index = source.indexCursor();
  }

  valid(): boolean {
    if (this.#broken) throw this.#error;
    return this.#isAtEntry;
  }

  get #isAtEntry(): boolean {
    return this.#lone !== undefined || this.#entries.valid();
  }

  seekToFirst(): void {
    this.#run(() => {
      this.#index.seekToFirst();
      this.#enterBlock();
      this.#entries.seekToFirst();
    });
  }

  seekToLast(): void {
    this.#run(() => {
      this.#index.seekToLast();
      this.#enterBlock();
      this.#entries.seekToLast();
    });
  }

  seek(internalKey: Buffer): void {
    this.#run(() => {
      this.#index.seek(internalKey);
      this.#enterBlock();
      this.#entries.seek(internalKey);
      if (!this.#isAtEntry) this.#nextBlock();
    });
  }

  next(): void {
    if (this.#broken) throw this.#error;
    this.#broken = true;
    try {
      if (this.#lone === undefined) this.#entries.next();
      if (!this.#entries.valid()) this.#nextBlock();
      this.#broken = false;
    } catch (error) {
      this.#error = error;
      throw error;
    }
  }

  prev(): void {
    if (this.#broken) throw this.#error;
    this.#broken = true;
    try {
      if (this.#lone === undefined) this.#entries.prev();
      if (!this.#entries.valid()) this.#previousBlock();
      this.#broken = false;
    } catch (error) {
      this.#error = error;
      throw error;
    }
  }

  key(): Buffer {
    return this.#lone ?? this.#entries.key();
  }

  value(): Buffer {
    if (this.#broken) throw this.#error;
    if (this.#lone !== undefined) this.#run(() => this.#readLone(this.#lone as Buffer));
    return this.#entries.value();
  }

  #readLone(key: Buffer): void {
    this.#lone = undefined;
    this.#readBlock();
    this.#entries.seekToFirst();
    if (!this.#entries.key().equals(key)) throw corruptBlock('holds another key than the index says');
  }

  #run(place: () => void): void {
    this.#broken = true;
    try {
      place();
      this.#broken = false;
    } catch (error) {
      this.#error = error;
      throw error;
    }
  }

  #nextBlock(): void {
    if (!this.#index.valid) return;
    this.#index.next();
    this.#enterBlock();
    this.#entries.seekToFirst();
  }

  #previousBlock(): void {
    this.#index.prev();
    this.#enterBlock();
    this.#entries.seekToLast();
  }

  #enterBlock(): void {
    const index = this.#index;
    this.#lone = index.valid && index.isLone ? index.key : undefined;
    if (this.#lone === undefined) this.#readBlock();
    else this.#entries.reset(undefined);
  }

  #readBlock(): void {
    const index = this.#index;
    if (!index.valid) this.#block = undefined;
    else if (this.#block === undefined || this.#offset !== index.offset) {
      this.#block = undefined;
      this.#block = this.#source.block(index, this.#fillCache);
      this.#offset = index.offset;
    }
    this.#entries.reset(this.#block);
  }
}
