/** A list is one tree whose elements have ranks and no names. */
import { inStepsIfLong, type List, NOTHING, type RdbElement, type Rest, type Side } from '@kvd/redis';
import { viewOf } from '@kvd/replication/internal';
import { binaryOf, bufferOf } from '../pages/binary.ts';
import { PagedCollection } from './collection.ts';

/** So many elements are compared in the time that one takes to change. */
const COMPARED_PER_ITEM = 64;

export class PagedList extends PagedCollection implements List {
  push(side: Side, values: readonly Buffer[]): void {
    for (const value of values) {
      const stored = this.limits.stored(value);
      this.elements.insertAt(side === 'left' ? 0 : this.size, stored);
      this.limits.log?.addElement(side === 'left' ? 'LPUSH' : 'RPUSH', this.address, stored);
    }
  }

  pop(side: Side, count: number): readonly Buffer[] {
    const first = side === 'left' ? 0 : Math.max(0, this.size - count);
    const taken = this.limits.gather(this.values(first, count, side === 'right'));
    this.elements.removeAt(first, taken.length);
    if (taken.length > 0) this.limits.log?.add(side === 'left' ? 'LPOP' : 'RPOP', this.address, String(taken.length));
    return taken;
  }

  values(first: number, count: number, reverse = false): Generator<Buffer> {
    this.elements.lacksRanks(first, count);
    return this.#values(first, count, reverse);
  }

  /** The values of a leaf are converted together, which costs far less than one by one. */
  *#values(first: number, count: number, reverse: boolean): Generator<Buffer> {
    for (const { values } of this.elements.runs(first, count, reverse)) {
      const bytes = bufferOf(values.join(''));
      for (let i = 0, at = 0; i < values.length; i++) yield viewOf(bytes, at, (at += (values[i] as string).length));
    }
  }

  *all(reverse: boolean): Iterable<{ readonly value: Buffer }> {
    for (const value of this.#values(0, this.size, reverse)) yield { value };
  }

  set(rank: number, value: Buffer): boolean {
    if (rank >= this.size) return false;
    this.elements.removeAt(rank, 1);
    this.elements.insertAt(rank, this.limits.stored(value));
    this.limits.log?.add('LSET', this.address, String(rank), binaryOf(value));
    return true;
  }

  trim(first: number, count: number): void {
    const { size } = this;
    if (count === 0 && size > 0) this.limits.log?.add('DEL', this.address);
    else if (count < size) this.limits.log?.add('LTRIM', this.address, String(first), String(first + count - 1));
    this.removeEnds(first, size - first - count);
  }

  /** If the work is deferred, its result replaces the reply. The same holds for `removeEqual`. */
  insert(value: Buffer, side: Side, pivot: Buffer): boolean {
    return inStepsIfLong(this.limits, this.#insert(value, side, pivot)) !== -1;
  }

  *#insert(value: Buffer, side: Side, pivot: Buffer): Rest<number> {
    const [rank] = yield* this.#ranksOf(pivot, 1, false);
    if (rank === undefined) return -1;
    this.elements.insertAt(side === 'left' ? rank : rank + 1, this.limits.stored(value));
    this.limits.log?.add(
      'LINSERT',
      this.address,
      side === 'left' ? 'BEFORE' : 'AFTER',
      binaryOf(pivot),
      binaryOf(value),
    );
    return this.size;
  }

  /** Queues remove elements near an end, which is quick however long the list is. */
  removeEqual(value: Buffer, most: number, reverse: boolean): number {
    return Number(inStepsIfLong(this.limits, this.#removeEqual(value, most, reverse)));
  }

  *#removeEqual(value: Buffer, most: number, reverse: boolean): Rest<number> {
    const ranks = yield* this.#ranksOf(value, most, reverse);
    if (ranks.length > 0)
      this.limits.log?.add('LREM', this.address, String(reverse ? -ranks.length : ranks.length), binaryOf(value));
    // The highest rank goes first, so that the others stay valid.
    for (const rank of reverse ? ranks : ranks.toReversed()) {
      yield 1;
      this.elements.removeAt(rank, 1);
    }
    return ranks.length;
  }

  *export(): Generator<RdbElement> {
    for (const { value } of this.all(false)) yield { name: NOTHING, value };
  }

  import({ value }: RdbElement): void {
    this.push('right', [value]);
  }

  *#ranksOf(value: Buffer, most: number, reverse: boolean): Rest<readonly number[]> {
    const wanted = binaryOf(value);
    const ranks: number[] = [];
    let rank = reverse ? this.size - 1 : 0;
    for (const [, each] of this.elements.slice(0, this.size, reverse)) {
      if (each === wanted && ranks.push(rank) >= most) break;
      rank += reverse ? -1 : 1;
      if (rank % COMPARED_PER_ITEM === 0) yield 1;
    }
    return ranks;
  }
}
