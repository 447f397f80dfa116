/**
 * Walks a table forward and goes round what cannot be read: a damaged block is left out and told of. What it gives is
 * checked as ever; it never guesses.
 */
import { Buffer } from 'node:buffer';
import { decodeReference, type IdRange, rangeWith } from '../blob/blob-format.ts';
import { LsmError } from '../errors.ts';
import { KIND_BLOB_REFERENCE, kindAt, userKeyOf } from '../encoding/internal-key.ts';
import { isLostForGood } from '../file-system/io-error.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import { BlockIterator } from '../sstable/block-iterator.ts';
import type { IndexCursor } from '../sstable/index-cursor.ts';
import type { TableReader } from '../sstable/table-reader.ts';

/** A part of a file that could not be read. */
export interface Loss {
  readonly file: string;
  readonly error: LsmError;
  /** User keys that may have been in it lie from `after` to `upTo`, both included; `undefined` is no bound. */
  readonly after: Buffer | undefined;
  readonly upTo: Buffer | undefined;
}

abstract class ForwardIterator {
  seekToLast(): void {
    throw new RangeError('a salvage iterator can only move forward');
  }

  seek(): void {
    throw new RangeError('a salvage iterator can only move forward');
  }

  prev(): void {
    throw new RangeError('a salvage iterator can only move forward');
  }
}

export class TolerantIterator extends ForwardIterator implements InternalIterator {
  readonly #reader: TableReader;
  readonly #file: string;
  readonly #onLoss: (loss: Loss) => void;
  readonly #index: IndexCursor;
  readonly #entries = new BlockIterator();
  #last: Buffer | undefined;
  /** A loss that is not reported yet. It reaches up to the next readable key. */
  #lost: LsmError | undefined;

  constructor(reader: TableReader, file: string, onLoss: (loss: Loss) => void) {
    super();
    this.#reader = reader;
    this.#file = file;
    this.#onLoss = onLoss;
    this.#index = reader.indexCursor();
  }

  valid(): boolean {
    return this.#entries.valid();
  }

  seekToFirst(): void {
    this.#last = undefined;
    if (this.#try(() => this.#index.seekToFirst())) this.#enterBlock();
    else this.#tell(undefined);
  }

  next(): void {
    this.#last = Buffer.from(userKeyOf(this.#entries.key()));
    // An invalid entry despite a correct checksum: the rest of the block is lost.
    if (!this.#try(() => this.#entries.next())) this.#entries.reset(undefined);
    if (!this.#entries.valid()) this.#nextBlock();
  }

  key(): Buffer {
    return this.#entries.key();
  }

  value(): Buffer {
    return this.#entries.value();
  }

  #nextBlock(): void {
    if (this.#try(() => this.#index.next())) this.#enterBlock();
    else this.#tell(undefined);
  }

  /** The block that the index stands at, or the first one behind it that can be read. */
  #enterBlock(): void {
    while (this.#index.valid) {
      const isRead = this.#try(() => {
        this.#entries.reset(this.#reader.block(this.#index, false));
        this.#entries.seekToFirst();
      });
      if (isRead && this.#entries.valid()) {
        this.#tell(userKeyOf(this.#entries.key()));
        return;
      }
      this.#entries.reset(undefined);
      if (!this.#try(() => this.#index.next())) break;
    }
    this.#entries.reset(undefined);
    this.#tell(undefined);
  }

  #try(step: () => void): boolean {
    try {
      step();
      return true;
    } catch (error) {
      if (!(error instanceof LsmError) || (error.code === 'LSM_IO' && !isLostForGood(error))) throw error;
      this.#lost ??= error;
      return false;
    }
  }

  #tell(upTo: Buffer | undefined): void {
    if (this.#lost === undefined) return;
    const loss = { file: this.#file, error: this.#lost, after: this.#last, upTo: upTo && Buffer.from(upTo) };
    this.#lost = undefined;
    this.#onLoss(loss);
  }
}

/** Leaves out the entries that refer to lost blob values, and reports their user keys. */
export class WithoutLostValues extends ForwardIterator implements InternalIterator {
  readonly #source: InternalIterator;
  readonly #lost: readonly IdRange[];
  readonly #onLoss: (userKey: Buffer) => void;

  constructor(source: InternalIterator, lost: readonly IdRange[], onLoss: (userKey: Buffer) => void) {
    super();
    this.#source = source;
    this.#lost = lost;
    this.#onLoss = onLoss;
  }

  valid(): boolean {
    return this.#source.valid();
  }

  seekToFirst(): void {
    this.#source.seekToFirst();
    this.#skipLost();
  }

  next(): void {
    this.#source.next();
    this.#skipLost();
  }

  key(): Buffer {
    return this.#source.key();
  }

  value(): Buffer {
    return this.#source.value();
  }

  #skipLost(): void {
    for (; this.valid(); this.#source.next()) {
      const key = this.key();
      if (kindAt(key, key.length) !== KIND_BLOB_REFERENCE) return;
      if (rangeWith(this.#lost, decodeReference(this.value()).id) === undefined) return;
      this.#onLoss(Buffer.from(userKeyOf(key)));
    }
  }
}

/** One walk over entries of which some are there twice: a table and the log that it was made of, say. */
export class DistinctIterator extends ForwardIterator implements InternalIterator {
  readonly #source: InternalIterator;

  constructor(source: InternalIterator) {
    super();
    this.#source = source;
  }

  valid(): boolean {
    return this.#source.valid();
  }

  seekToFirst(): void {
    this.#source.seekToFirst();
  }

  next(): void {
    const key = Buffer.from(this.#source.key());
    do this.#source.next();
    while (this.#source.valid() && this.#source.key().equals(key));
  }

  key(): Buffer {
    return this.#source.key();
  }

  value(): Buffer {
    return this.#source.value();
  }

  /** What is there twice cannot be skipped by source. */
  skipOlder(): void {}

  skipOlderBackward(): void {}
}
