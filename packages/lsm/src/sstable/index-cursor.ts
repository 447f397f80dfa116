/**
 * A place in a table's index: the handle of one data block. Over a two-level index it holds the partition that it is in.
 */
import { readVarint } from '../encoding/encoding.ts';
import { type Block, EntryHeader, restartsBefore } from './block.ts';
import type { BlockHandle } from './format.ts';
import { KeyPrefixes } from './key-prefixes.ts';

/** Collecting the prefixes of an index block costs about as much as it saves in this many searches. */
const SEARCHES_WITHOUT_PREFIXES = 32;

/** Fetches an index partition; may throw LSM_CORRUPTION, LSM_IO. */
export type PartitionLoader = (handle: BlockHandle) => Block;

export class IndexCursor implements BlockHandle {
  /** The offset of the data block, while `valid`. */
  offset = 0;
  length = 0;
  isLone = false;
  valid = false;
  readonly #top: Block | undefined;
  readonly #load: PartitionLoader | undefined;
  readonly #header = new EntryHeader();
  readonly #cursor = { at: 0 };
  #topAt = 0;
  #leaf: Block | undefined;
  #at = 0;

  /** `load` is given for a two-level index; without `top` there are no data blocks. */
  constructor(top: Block | undefined, load: PartitionLoader | undefined) {
    this.#top = top;
    this.#load = load;
    this.#leaf = top;
  }

  /** To the block that holds the first entry at or behind `key`, if any block does. */
  seek(key: Buffer): void {
    if (this.#top === undefined) return;
    if (this.#load !== undefined && !this.#enter(search(this.#top, key))) return;
    this.#place(search(this.#leaf as Block, key));
    if (!this.valid && this.#load !== undefined) this.next();
  }

  seekToFirst(): void {
    if (this.#load === undefined || this.#enter(0)) this.#place(0);
  }

  seekToLast(): void {
    if (this.#load === undefined || this.#enter((this.#top?.restarts ?? 0) - 1))
      this.#place((this.#leaf?.restarts ?? 0) - 1);
  }

  next(): void {
    this.#place(this.#at + 1);
    if (!this.valid && this.#load !== undefined && this.#enter(this.#topAt + 1)) this.#place(0);
  }

  prev(): void {
    this.#place(this.#at - 1);
    if (!this.valid && this.#load !== undefined && this.#enter(this.#topAt - 1))
      this.#place((this.#leaf?.restarts ?? 0) - 1);
  }

  /** The key of the index entry: a view that does not change. */
  get key(): Buffer {
    const { keyAt, valueAt } = this.#header;
    return (this.#leaf as Block).bytes.subarray(keyAt, valueAt);
  }

  /** Makes the partition at `ordinal` of the top index the current one; false when there is none. */
  #enter(ordinal: number): boolean {
    this.valid = false;
    if (this.#top === undefined || ordinal < 0 || ordinal >= this.#top.restarts) return false;
    this.#readHandle(this.#top, ordinal);
    this.#leaf = (this.#load as PartitionLoader)({ offset: this.offset, length: this.length });
    this.#topAt = ordinal;
    return true;
  }

  #place(ordinal: number): void {
    this.#at = ordinal;
    this.valid = this.#leaf !== undefined && ordinal >= 0 && ordinal < this.#leaf.restarts;
    if (this.valid) this.#readHandle(this.#leaf as Block, ordinal);
  }

  #readHandle(block: Block, ordinal: number): void {
    this.#header.decode(block, block.restartAt(ordinal));
    const cursor = this.#cursor;
    cursor.at = this.#header.valueAt;
    this.offset = readVarint(block.bytes, cursor, this.#header.end);
    this.length = readVarint(block.bytes, cursor, this.#header.end);
    this.isLone = cursor.at < this.#header.end;
  }
}

function search(block: Block, key: Buffer): number {
  if (block.prefixes === undefined && block.searches++ < SEARCHES_WITHOUT_PREFIXES) return restartsBefore(block, key);
  return (block.prefixes ??= new KeyPrefixes(block)).restartsBefore(key);
}
