/**
 * The writer who fills the memtables is the one who waits. While flushes or compactions are behind, small commits may
 * pass the waiting ones, up to a share of a memtable for each flush. A flood of small commits is therefore slowed too.
 */
import { ENTRY_OVERHEAD_BYTES_MAX } from '../memtable/memtable.ts';
import type { WriteBatch } from './write-batch.ts';

const SMALL_BYTES_MAX = 8 * 1024;
const MEMTABLE_SHARE = 1 / 4;

export class SmallWrites {
  areFavoured = false;
  readonly #bytesPerFlush: number;
  #passedBytes = 0;

  constructor(memtableSizeBytes: number) {
    this.#bytesPerFlush = memtableSizeBytes * MEMTABLE_SHARE;
  }

  /** Whether the batch may pass. If so, it is counted. */
  admit({ byteLength, count }: WriteBatch): boolean {
    const bytes = byteLength + count * ENTRY_OVERHEAD_BYTES_MAX;
    if (!this.areFavoured || bytes > SMALL_BYTES_MAX || this.#passedBytes >= this.#bytesPerFlush) return false;
    this.#passedBytes += bytes;
    return true;
  }

  flushed(): void {
    this.#passedBytes = 0;
  }
}
