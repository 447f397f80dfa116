/**
 * Reads a blob file in its own order for long scans. A flush writes values in key order, so a scan advances through many
 * files in turn. Its place in each is kept here, because a transfer opens a new cursor for each step.
 *
 * The bytes are in the block cache, where each read replaces the last of its scan. Reads grow while a scan uses them up,
 * and start small again after a jump or an eviction.
 */
import { Buffer } from 'node:buffer';
import type { CachedValues } from '../cache/block-cache.ts';

const WINDOW_BYTES_MAX = 32 * 1024;
const SCANS_MAX = 4;
/** Below the keys of all index pages. */
const FIRST_KEY = -(2 ** 30);

interface Scan {
  readonly key: number;
  /** The range of its last read. */
  start: number;
  end: number;
  hasWindow: boolean;
}

export class BlobReadAhead {
  readonly #cached: CachedValues;
  readonly #endOffset: number;
  readonly #read: (target: Buffer, offset: number) => void;
  readonly #scans: Scan[] = [];
  #begun = 0;

  constructor(cached: CachedValues, endOffset: number, read: (target: Buffer, offset: number) => void) {
    this.#cached = cached;
    this.#endOffset = endOffset;
    this.#read = read;
  }

  /** Fills the target, or returns false if it is better read alone. Throws what `read` throws. */
  fill(target: Buffer, offset: number): boolean {
    if (target.length > WINDOW_BYTES_MAX / 4) return false;
    const until = offset + target.length;
    const scan = this.#scans.find(({ start, end }) => offset >= start && offset <= end + (end - start));
    let window = scan?.hasWindow ? this.#cached.get(scan.key) : undefined;
    if (scan === undefined || (window === undefined && (scan.hasWindow || offset < scan.end))) {
      this.#begin(scan?.key ?? FIRST_KEY + (this.#begun++ % SCANS_MAX), offset, until);
      return false;
    }
    if (window === undefined || until > scan.end) {
      const bytes = Math.min(WINDOW_BYTES_MAX, 2 * (scan.end - scan.start), this.#endOffset - offset);
      window = Buffer.allocUnsafeSlow(Math.max(target.length, bytes));
      this.#read(window, offset);
      this.#cached.remove(scan.key);
      this.#cached.put(scan.key, window);
      [scan.start, scan.end, scan.hasWindow] = [offset, offset + window.length, true];
    }
    window.copy(target, 0, offset - scan.start, until - scan.start);
    return true;
  }

  forget(): void {
    for (const { key } of this.#scans.splice(0)) this.#cached.remove(key);
    this.#begun = 0;
  }

  #begin(key: number, start: number, end: number): void {
    this.#cached.remove(key);
    this.#scans[key - FIRST_KEY] = { key, start, end, hasWindow: false };
  }
}
