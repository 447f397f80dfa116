/**
 * Iterates over one block in both directions, and can be reset to another block. All keys are assembled in one reused
 * buffer. To iterate backwards, it assembles the keys of a restart interval once, and returns them from the end.
 */
import { Buffer } from 'node:buffer';
import { TRAILER_BYTES } from '../encoding/internal-key.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import { compareKeyRange } from '../encoding/key-order.ts';
import { type Block, corruptBlock, EntryHeader, restartOf } from './block.ts';
import { searchStart } from './key-directory.ts';

/** Up to this many bytes are copied with a loop, which is faster for short copies than `Buffer.copy`. */
const LOOP_COPY_BYTES = 32;
/** The initial size of the buffer for the keys of one restart interval. */
const INTERVAL_BYTES = 1024;
const NOTHING = Buffer.alloc(0);

export class BlockIterator implements InternalIterator {
  #block: Block | undefined;
  readonly #header = new EntryHeader();
  /** Offset of the current entry. */
  #at = 0;
  #valid = false;
  #key = Buffer.allocUnsafe(128);
  #keyLength = TRAILER_BYTES;
  #keyView: Buffer = NOTHING;
  /** Only used for backward iteration. */
  #interval: Interval | undefined;

  /** Switches to another block, or to none. The iterator is invalid until the next seek. */
  reset(block: Block | undefined): void {
    this.#block = block;
    this.#valid = false;
    this.#interval?.clear();
  }

  valid(): boolean {
    return this.#valid;
  }

  seekToFirst(): void {
    this.#restart(0);
  }

  seekToLast(): void {
    const block = this.#block;
    if (block === undefined) return;
    this.#interval?.clear();
    this.#restart(block.restarts - 1);
    while (this.#valid && this.#header.end < block.entriesEnd) this.next();
  }

  seek(internalKey: Buffer): void {
    const block = this.#block;
    if (block === undefined) return;
    this.#setKey(internalKey, 0, 0, internalKey.length);
    this.#load(searchStart(block, internalKey));
    while (this.#valid && compareKeyRange(this.#key, 0, this.#keyLength, internalKey) < 0) this.next();
  }

  next(): void {
    this.#load(this.#header.end);
  }

  prev(): void {
    const block = this.#block as Block;
    const interval = (this.#interval ??= new Interval());
    if (interval.endAt !== this.#at) this.#fillInterval(block, interval);
    if (interval.count === 0) {
      this.#valid = false;
      return;
    }
    const last = interval.pop();
    this.#header.decode(block, last.at);
    this.#at = last.at;
    this.#setKey(interval.keys, last.keyAt, 0, last.keyEnd - last.keyAt);
  }

  key(): Buffer {
    if (this.#keyView.length !== this.#keyLength) this.#keyView = this.#key.subarray(0, this.#keyLength);
    return this.#keyView;
  }

  value(): Buffer {
    return (this.#block as Block).bytes.subarray(this.#header.valueAt, this.#header.end);
  }

  #restart(ordinal: number): void {
    const block = this.#block;
    if (block === undefined) return;
    this.#keyLength = TRAILER_BYTES;
    this.#load(block.restartAt(ordinal));
  }

  #load(at: number): void {
    const block = this.#block as Block;
    this.#valid = at < block.entriesEnd;
    if (!this.#valid) return;
    const header = this.#header;
    header.decode(block, at);
    if (header.shared + TRAILER_BYTES > this.#keyLength)
      throw corruptBlock(`entry at ${at} shares more bytes than the previous key has`);
    this.#at = at;
    this.#setKey(block.bytes, header.keyAt, header.shared, header.unshared + TRAILER_BYTES);
  }

  /** Keeps the first `keep` bytes of the current key, and appends `length` bytes of `source`, starting at `from`. */
  #setKey(source: Buffer, from: number, keep: number, length: number): void {
    const end = keep + length;
    if (end > this.#key.length) this.#growKey(end);
    const key = this.#key;
    if (length <= LOOP_COPY_BYTES) for (let i = 0; i < length; i++) key[keep + i] = source[from + i] as number;
    else source.copy(key, keep, from, from + length);
    this.#keyLength = end;
  }

  #growKey(length: number): void {
    const larger = Buffer.allocUnsafe(length * 2);
    this.#key.copy(larger);
    this.#key = larger;
    this.#keyView = larger.subarray(0, this.#keyLength);
  }

  /** Fills `interval` with the entries from the previous restart point up to, but not including, the current entry. */
  #fillInterval(block: Block, interval: Interval): void {
    const end = this.#at;
    interval.begin(end);
    if (end === 0) return;
    this.#restart(restartOf(block, end - 1));
    while (this.#at < end) {
      interval.push(this.#at, this.#key, this.#keyLength);
      if (this.#header.end >= end) return;
      this.#load(this.#header.end);
    }
  }
}

interface IntervalEntry {
  at: number;
  keyAt: number;
  keyEnd: number;
}

/** For backward iteration: the entries of one restart interval that precede the current entry, with full keys. */
class Interval {
  keys = NOTHING;
  count = 0;
  /** The offset in the block of the entry that follows the last entry in this interval. */
  endAt = -1;
  readonly #entries: IntervalEntry[] = [];

  clear(): void {
    this.count = 0;
    this.endAt = -1;
  }

  begin(endAt: number): void {
    this.count = 0;
    this.endAt = endAt;
  }

  push(at: number, key: Buffer, keyLength: number): void {
    const keyAt = this.count === 0 ? 0 : (this.#entries[this.count - 1] as IntervalEntry).keyEnd;
    const keyEnd = keyAt + keyLength;
    if (keyEnd > this.keys.length) this.#grow(keyEnd);
    key.copy(this.keys, keyAt, 0, keyLength);
    if (this.count === this.#entries.length) this.#entries.push({ at: 0, keyAt: 0, keyEnd: 0 });
    const entry = this.#entries[this.count++] as IntervalEntry;
    entry.at = at;
    entry.keyAt = keyAt;
    entry.keyEnd = keyEnd;
  }

  pop(): IntervalEntry {
    const entry = this.#entries[--this.count] as IntervalEntry;
    // If the interval is empty, the next `prev` must load the interval before this entry.
    this.endAt = this.count === 0 ? -1 : entry.at;
    return entry;
  }

  #grow(length: number): void {
    const larger = Buffer.allocUnsafe(Math.max(INTERVAL_BYTES, length * 2));
    this.keys.copy(larger);
    this.keys = larger;
  }
}
