/**
 * A walk over one table that reads nothing of it while it stands before the table's first entry, whose key is known. A merge of many
 * tables looks at the keys of all of them at each seek; a block may hold a value of megabytes.
 */
import { compareKeys } from '../encoding/key-order.ts';
import type { InternalIterator } from './iterator.ts';

export class LateIterator implements InternalIterator {
  readonly #source: InternalIterator;
  readonly #first: Buffer;
  /** At the first entry, and the source is not placed yet. */
  #isLate = false;

  /** `first`: the source's first internal key. */
  constructor(source: InternalIterator, first: Buffer) {
    this.#source = source;
    this.#first = first;
  }

  valid(): boolean {
    return this.#isLate || this.#source.valid();
  }

  seekToFirst(): void {
    this.#isLate = true;
  }

  seekToLast(): void {
    this.#isLate = false;
    this.#source.seekToLast();
  }

  seek(internalKey: Buffer): void {
    this.#isLate = compareKeys(internalKey, this.#first) <= 0;
    if (!this.#isLate) this.#source.seek(internalKey);
  }

  next(): void {
    if (this.#isLate) this.#place();
    this.#source.next();
  }

  prev(): void {
    if (this.#isLate) this.#place();
    this.#source.prev();
  }

  key(): Buffer {
    return this.#isLate ? this.#first : this.#source.key();
  }

  value(): Buffer {
    if (this.#isLate) this.#place();
    return this.#source.value();
  }

  /** If this throws, every later call to the source throws too. */
  #place(): void {
    this.#isLate = false;
    this.#source.seekToFirst();
  }
}
