/**
 * A string that one transaction changes many times. The changes are made in place, and become one write when something
 * else needs the key's record. Otherwise each SETBIT would copy and checksum the whole string.
 */
import { Buffer } from 'node:buffer';
import type { LiveValue } from '@kvd/replication';
import { asBuffer } from '@kvd/replication/internal';
import type { RequestBudget } from '../../../resources/request-budget.ts';

export class StringDraft {
  /** Overwritten by the next change. */
  bytes: Buffer;
  readonly #base: LiveValue;
  readonly #budget: RequestBudget;
  /** `bytes` and the zeros after them. The first change allocates it. */
  #capacity: Buffer | undefined;

  /** `base` must be a value that the transaction has written. */
  constructor(base: LiveValue, budget: RequestBudget) {
    this.#base = base;
    this.#budget = budget;
    this.bytes = asBuffer(base.bytes);
  }

  /** A new deadline leaves the draft valid. A delete or an undone command does not. */
  isBasedOn(value: LiveValue | undefined): boolean {
    return value?.dot.counter === this.#base.dot.counter && value.dot.actor === this.#base.dot.actor;
  }

  /** Throws TooMuch. */
  write(offset: number, part: Uint8Array): void {
    const length = Math.max(this.bytes.length, offset + part.length);
    if (this.#capacity === undefined || length > this.#capacity.length) {
      const capacityBytes = length + (length >> 3);
      this.#budget.keep(capacityBytes - (this.#capacity?.length ?? 0));
      this.#budget.work(capacityBytes);
      this.#capacity = Buffer.concat([this.bytes], capacityBytes);
    }
    this.#budget.work(part.length);
    this.#capacity.set(part, offset);
    this.bytes = this.#capacity.subarray(0, length);
  }

  /** Returns the string if it has changed. */
  finish(): Buffer | undefined {
    this.#budget.keep(-(this.#capacity?.length ?? 0));
    return this.#capacity && this.bytes;
  }
}
