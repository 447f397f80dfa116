/**
 * The entries of an ingested table, which were written without a sequence, at the one that the MANIFEST gives all of them
 * (docs/internals/formats.md "Table added"). There is one entry for each user key.
 */
import { Buffer } from 'node:buffer';
import { kindAt, TRAILER_BYTES, writeTrailer } from '../encoding/internal-key.ts';
import { compareKeys } from '../encoding/key-order.ts';
import type { InternalIterator } from './iterator.ts';

export class GlobalSequenceIterator implements InternalIterator {
  readonly #source: InternalIterator;
  readonly #sequence: number;
  #key = Buffer.allocUnsafeSlow(128);

  constructor(source: InternalIterator, sequence: number) {
    this.#source = source;
    this.#sequence = sequence;
  }

  valid(): boolean {
    return this.#source.valid();
  }

  seekToFirst(): void {
    this.#source.seekToFirst();
  }

  seekToLast(): void {
    this.#source.seekToLast();
  }

  seek(internalKey: Buffer): void {
    this.#source.seek(internalKey);
    // Stored without a sequence, the entry sorts last for its user key. With one, it may be before the sought key.
    if (this.#source.valid() && compareKeys(this.key(), internalKey) < 0) this.#source.next();
  }

  next(): void {
    this.#source.next();
  }

  prev(): void {
    this.#source.prev();
  }

  key(): Buffer {
    const stored = this.#source.key();
    if (stored.length > this.#key.length) this.#key = Buffer.allocUnsafeSlow(stored.length * 2);
    stored.copy(this.#key);
    writeTrailer(this.#key, stored.length - TRAILER_BYTES, this.#sequence, kindAt(stored, stored.length));
    return this.#key.subarray(0, stored.length);
  }

  value(): Buffer {
    return this.#source.value();
  }
}
