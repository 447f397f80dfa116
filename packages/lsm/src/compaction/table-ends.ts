/**
 * Decides where the tables of a compaction end. With `tablePrefixBytes`, a table that is nearly full ends with its
 * prefix. So does the table with the rest of a prefix that has been split.
 */
import { Buffer } from 'node:buffer';
import { compareRanges } from '../encoding/key-order.ts';
import type { OutputOptions } from './job.ts';

const NEARLY_FULL = 3 / 4;

export class TableEnds {
  readonly #sizeBytes: number;
  readonly #prefixBytes: number;
  #prefix: Buffer = Buffer.alloc(0);
  #isPrefixSplit = false;

  constructor({ tableSizeBytes, tablePrefixBytes = 0 }: OutputOptions) {
    this.#sizeBytes = tableSizeBytes;
    this.#prefixBytes = tablePrefixBytes;
  }

  /** Call it for each user key in order, with the size of the table so far. */
  endsBefore(userKey: Buffer, sizeBytes: number): boolean {
    const isFull = sizeBytes >= this.#sizeBytes;
    if (this.#prefixBytes === 0) return isFull;
    const length = Math.min(this.#prefixBytes, userKey.length);
    if (compareRanges(userKey, 0, length, this.#prefix, 0, this.#prefix.length) === 0) {
      this.#isPrefixSplit ||= isFull;
      return isFull;
    }
    const ends = sizeBytes > (this.#isPrefixSplit ? 0 : this.#sizeBytes * NEARLY_FULL);
    this.#prefix = Buffer.from(userKey.subarray(0, length));
    this.#isPrefixSplit = false;
    return ends;
  }
}
