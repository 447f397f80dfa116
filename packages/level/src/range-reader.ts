/** Reads a range through an engine cursor, a time slice at a time. It serves iterators and `clear`. */
import type { Buffer } from 'node:buffer';
import type { Cursor } from '@kvd/lsm';
import { LevelError, rethrow } from './level-error.ts';
import type { StoredRange } from './stored-keys.ts';
import type { TimeSlice } from './time-slice.ts';

export interface RangeReaderOptions<T> {
  readonly range: StoredRange;
  readonly openCursor: () => Cursor;
  /** Makes an item of the entry at the cursor. */
  readonly itemOf: (cursor: Cursor) => T;
  readonly slice: TimeSlice;
  readonly signal?: AbortSignal | undefined;
}

export class RangeReader<T> implements Disposable {
  readonly #options: RangeReaderOptions<T>;
  readonly #cursor: Cursor | undefined;
  /** Reads repeat this error until a seek. To continue would skip the items that the failed read had collected. */
  #failure: unknown;

  /**
   * Opens the cursor, which fixes the state that is read. An error is kept for the first read: after a throw from here,
   * abstract-level would hold a half-built key iterator, and could never close the database.
   */
  constructor(options: RangeReaderOptions<T>) {
    this.#options = options;
    try {
      this.#cursor = options.openCursor();
    } catch (error) {
      this.#failure = error;
    }
  }

  /** A target outside the range ends the iteration, as abstract-level specifies. The engine would go to the bound. */
  seek(target: Buffer): void {
    if (this.#cursor === undefined) return;
    const { gte, lt } = this.#options.range;
    if (target.compare(gte) >= 0 && target.compare(lt) < 0) this.#cursor.seek(target);
    else this.#cursor.seekToEnd();
    this.#failure = undefined;
  }

  /** Up to `count` items, and fewer once their entries exceed `bytesMax`. An empty list is the end. */
  async read(count: number, bytesMax = Number.POSITIVE_INFINITY): Promise<T[]> {
    const cursor = this.#cursor;
    if (cursor === undefined || this.#failure !== undefined) rethrow(this.#failure);
    const { itemOf, slice, signal } = this.#options;
    const items: T[] = [];
    try {
      // This lets a caller abort a read that it has just started.
      if (signal !== undefined) await undefined;
      for (let bytes = 0; items.length < count && bytes <= bytesMax;) {
        if (slice.isUsedUp()) await slice.next();
        if (signal?.aborted) throw new LevelError('LEVEL_ABORTED', 'the read was aborted', { cause: signal.reason });
        const found = cursor.step();
        if (found === false) break;
        if (found === undefined) continue;
        items.push(itemOf(cursor));
        if (bytesMax !== Number.POSITIVE_INFINITY) bytes += cursor.key.length + cursor.valueView.length;
      }
      return items;
    } catch (error) {
      this.#failure = error;
      rethrow(error);
    }
  }

  close(): void {
    this.#cursor?.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
