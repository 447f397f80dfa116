/**
 * A list whose elements are named by their positions (list-positions.ts). Elements inserted on both sides of a partition
 * are all kept. If both sides pop the same element, both get it.
 */
import { Buffer } from 'node:buffer';
import { decodeAddress } from '@kvd/replication';
import { after, atOnce, type List, READS_PER_ITEM, type Rest, type Side, sliceOf } from '@kvd/redis';
import { positionAtTime, positionBetween, positionInPush } from './list-positions.ts';
import { copyOf, deadlineOfKey, writeContent } from './contents.ts';
import { ListSearch } from '../collections/list-search.ts';
import { StoredCollection } from '../transactions/collection.ts';
import type { StoredElement } from '../transactions/touched-order.ts';
import { REMOVED, StillCounting } from '../transactions/transaction-limits.ts';
import type { Transaction } from '../transactions/transaction.ts';

/** Elements of a long list that one turn looks at for a write: about a millisecond of work. */
const SEARCHED_AT_ONCE = 1024;
/** The most elements that a pop reads ahead. It stops at a large one. */
const AHEAD_MAX = 32;
const AHEAD_VALUE_BYTES_MAX = 4096;

export class StoredList extends StoredCollection implements List {
  declare readonly transaction: Transaction;

  nameAtEnd(side: Side): Buffer | undefined {
    const [end] = this.#fromEnd(side, 1, 'names');
    return end?.name;
  }

  #fromEnd(side: Side, count: number, only?: 'names'): Iterable<StoredElement> {
    return sliceOf(this.elements({ reverse: side === 'right', omitsValues: only === 'names' }), 0, count);
  }

  /** All elements. Stops at the last one, so it does not scan the many deleted elements that may follow. */
  *all(reverse = false): Generator<StoredElement> {
    for (const element of sliceOf(this.elements({ reverse }), 0, this.size)) {
      this.transaction.passes(1);
      yield element;
    }
  }

  push(side: Side, values: readonly Buffer[]): void {
    if (values.length === 0) return;
    let name = this.beyondEnd(side);
    if (values.length === 1) this.put(name, values[0] as Buffer);
    else name = this.pushAt(name, side, 0, values);
    this.key.lastPush = { side, name, logLength: this.key.log.length };
  }

  /** Adds the values of a push from `index` on. Returns the position of the last. */
  pushAt(anchor: Buffer, side: Side, index: number, values: readonly Buffer[]): Buffer {
    let name = anchor;
    for (const value of values)
      this.put((name = positionInPush(anchor, side, index++, this.transaction.mark())), value);
    return name;
  }

  /** A new position outside all elements. */
  beyondEnd(side: Side): Buffer {
    if (this.transaction.isAtFallback)
      return positionAtTime(side, this.transaction.takeTime(), this.transaction.mark());
    // A bound of the list serves as well as its outermost element, and needs no scan.
    const known = this.isAsStored ? this.transaction.summaries.of(this.keyAddress) : undefined;
    const { lastPush, log } = this.key;
    const pushed = lastPush?.side === side && lastPush.logLength === log.length ? lastPush.name : undefined;
    const end = pushed ?? (side === 'left' ? known?.from : known?.until) ?? this.nameAtEnd(side);
    const mark = this.transaction.mark();
    return side === 'left' ? positionBetween(undefined, end, mark) : positionBetween(end, undefined, mark);
  }

  pop(side: Side, count: number): readonly Buffer[] {
    if (count === 0) return [];
    this.mayRemove(count);
    const taken = this.transaction.gather(
      count > 1 ? this.#fromEnd(side, count) : this.isAsStored ? this.#nextToPop(side) : this.#nextAfterPop(side),
    );
    this.removeAll(taken.map(({ name }) => name));
    const { lastPop, log } = this.key;
    if (count === 1 && lastPop?.names.pop() !== undefined) lastPop.logLength = log.length;
    return taken.map(({ value }) => value as Buffer);
  }

  /**
   * The element at one end, for a pop. A scan costs several times as much as a lookup, so while pops follow each other
   * it reads more and more names ahead.
   */
  #nextToPop(side: Side): readonly StoredElement[] {
    const { summaries } = this.transaction;
    const { upcoming } = summaries.of(this.keyAddress);
    const isRight = side === 'right';
    const ahead = upcoming?.isRight === isRight ? upcoming : undefined;
    const name = Buffer.from(ahead?.names.at(-1) ?? '', 'latin1');
    const value = name.length > 0 ? this.valueAt(name) : undefined;
    if (value !== undefined) return [{ name, value: value.bytes, deadlines: value.deadlines }];
    const found: StoredElement[] = [];
    for (const element of this.#fromEnd(side, Math.min(2 * (ahead?.count ?? 0), AHEAD_MAX, this.size) || 1))
      if (found.push(element) && element.value.length > AHEAD_VALUE_BYTES_MAX) break;
    const names = found.map((each) => each.name.toString('latin1')).reverse();
    if (names[0]) summaries.expectPops(this.keyAddress, { isRight, names, innermost: names[0], count: names.length });
    return found.slice(0, 1);
  }

  /** Like `#nextToPop`, for the pops that share a decision or a transaction. */
  #nextAfterPop(side: Side): readonly StoredElement[] {
    const { key } = this;
    const isNext = key.lastPop?.side === side && key.lastPop.logLength === key.log.length;
    if (!isNext || key.lastPop?.names.length === 0) {
      const found = this.#fromEnd(side, Math.min(isNext ? AHEAD_MAX : 1, this.size), 'names');
      key.lastPop = { side, names: Array.from(found, ({ name }) => Buffer.from(name)).reverse(), logLength: 0 };
    }
    const name = key.lastPop?.names.at(-1);
    const value = name && this.valueAt(name);
    return value ? [{ name, value: value.bytes, deadlines: value.deadlines }] : [];
  }

  set(rank: number, value: Buffer): boolean {
    const name = this.nameAt(rank);
    if (name !== undefined) this.put(name, value);
    return name !== undefined;
  }

  trim(first: number, count: number): void {
    const { transaction } = this;
    // As in Redis, EXEC finds the list changed, whether there was anything to cut off or not.
    this.touch();
    const behind = this.exactSize - first - count;
    if ((first + behind) * REMOVED > transaction.changesMax) {
      transaction.mayChange(count);
      // Too many go to be removed one by one, so the list is rewritten. Other nodes see its elements as new ones.
      const elements = Array.from(this.slice(first, count), copyOf);
      const { key } = decodeAddress(this.keyAddress);
      writeContent(transaction, key, { type: 'list', elements }, deadlineOfKey(transaction, key));
    } else transaction.endWith(first + behind, this.#removeEnds(first, behind));
  }

  *#removeEnds(left: number, right: number): Rest {
    const names: Buffer[] = [];
    for (const end of [this.#fromEnd('left', left, 'names'), this.#fromEnd('right', right, 'names')])
      for (const { name } of end) {
        names.push(name);
        yield 1 / READS_PER_ITEM;
      }
    yield* this.removeEach(names);
  }

  insert(value: Buffer, side: Side, pivot: Buffer): boolean {
    return this.#withFound(pivot, 1, false, ([found]) => {
      if (found === undefined) return false;
      const [next] = this.#beside(found, side);
      const [left, right] = side === 'left' ? [next?.name, found] : [found, next?.name];
      this.watch();
      this.put(positionBetween(left, right, this.transaction.mark()), value);
      return true;
    });
  }

  removeEqual(value: Buffer, most: number, reverse: boolean): number {
    return this.#withFound(value, most, reverse, (names) => {
      const removal = this.#removeFound(names);
      // The count of the deferred work replaces this one in the reply.
      return this.transaction.isLong(names.length) ? (this.transaction.defer(removal) ?? 0) : atOnce(removal);
    });
  }

  *#removeFound(names: readonly Buffer[]): Rest<number> {
    let count = 0;
    for (const name of names) {
      if (this.remove(name)) count++;
      yield 1;
    }
    return count;
  }

  /**
   * Finds the first elements with the value and calls `change` with their names, in the turn in which the search ends. A
   * long list is searched a slice per turn, and the command is run again in the next turn.
   */
  #withFound<T>(wanted: Buffer, most: number, reverse: boolean, change: (names: readonly Buffer[]) => T): T {
    const { transaction, keyAddress } = this;
    const { summaries, nowMs } = transaction;
    const isLong = this.size > SEARCHED_AT_ONCE && transaction.mayRunAgain;
    const search = isLong ? summaries.searches.of(keyAddress, wanted, reverse, nowMs) : new ListSearch(wanted, reverse);
    const rest = search.lookedUpTo ? this.#beside(search.lookedUpTo, reverse ? 'left' : 'right') : this.all(reverse);
    let looked = 0;
    for (const { name, value } of rest) {
      if (search.count >= most) break;
      if (isLong && looked++ === SEARCHED_AT_ONCE) throw new StillCounting();
      search.look(name, value);
      transaction.mayChange(search.count);
    }
    const result = change(search.first(most));
    if (isLong) summaries.searches.end(search);
    return result;
  }

  /** The elements on one side of `name`, nearest first. */
  #beside(name: Buffer, side: Side): Iterable<StoredElement> {
    const end = this.nameAtEnd(side);
    if (side === 'left') return this.elements({ from: end, until: name, reverse: true });
    return this.elements({ from: after(name), until: end && after(end) });
  }
}
