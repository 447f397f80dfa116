/**
 * A position index for a large collection, so that element 100,000 is found without scanning all elements before it. It holds
 * blocks of about fifty elements, and the count of each. It lives in memory, is built on first use, and is then updated by
 * the write path.
 *
 * Uncounted elements form a block too: at first all elements, later those of a block that has grown too large. A caller that
 * asks for a position counts them first, in small steps.
 */
import { Buffer } from 'node:buffer';
import { after } from '@kvd/redis';

/** Elements of a block when it is made. */
const BLOCK = 64;
/** A larger block is recounted and split. */
const BLOCK_MAX = 4 * BLOCK;
/** The count of a block whose changes are not tracked. */
const UNCOUNTED = Infinity;
/** What a block takes in memory, beside its name. */
const BLOCK_BYTES = 300;

interface Block {
  /** The name with which it begins, inclusive. */
  from: Buffer;
  count: number;
}

export class PositionIndex {
  /** A command waits until all is counted. */
  isAwaited = false;
  #isCounted = false;
  #blocks: Block[] = [{ from: Buffer.alloc(0), count: UNCOUNTED }];
  /** No counted part comes after this name. */
  #end: Buffer | undefined;

  /** For a transaction, whose changes are not written yet. */
  copy(): PositionIndex {
    const copy = new PositionIndex();
    copy.#blocks = this.#blocks.map(({ from, count }) => ({ from, count }));
    copy.#end = this.#end;
    copy.#isCounted = this.#isCounted;
    return copy;
  }

  /** An estimate of the memory that the index takes. */
  get bytes(): number {
    return this.#blocks.length * (BLOCK_BYTES + (this.#end?.length ?? 0));
  }

  /** Whether `find` can reach the position without passing uncounted elements. */
  isCountedTo(place: number): boolean {
    if (this.#isCounted) return true;
    let counted = 0;
    for (const { count } of this.#blocks) {
      if (counted > place || count === UNCOUNTED) break;
      counted += count;
    }
    return counted > place;
  }

  /** Between which names the next elements are to be counted; undefined: all are. */
  get uncounted(): { readonly from: Buffer | undefined; readonly until: Buffer | undefined } | undefined {
    if (this.#isCounted) return undefined;
    const at = this.#firstUncounted();
    const { from } = this.#blocks[at] as Block;
    // A scan without a lower bound has a faster way past the elements popped from a list.
    return { from: from.length === 0 ? undefined : from, until: this.#blocks[at + 1]?.from };
  }

  /** Takes the first names of the uncounted range, in order. An empty array means that the range is done. */
  count(names: readonly Buffer[]): void {
    const blocks: Block[] = [];
    for (let i = 0; i < names.length; i += BLOCK) {
      blocks.push({ from: names[i] as Buffer, count: Math.min(BLOCK, names.length - i) });
    }
    const last = names.at(-1);
    if (last !== undefined) blocks.push({ from: after(last), count: UNCOUNTED });
    if (last !== undefined && this.#isBehindAll(last)) this.#end = last;
    this.#blocks.splice(this.#firstUncounted(), 1, ...blocks);
    this.#isCounted = last === undefined && this.#firstUncounted() < 0;
    if (this.#isCounted) this.isAwaited = false;
  }

  #firstUncounted(): number {
    return this.#blocks.findIndex(({ count }) => count === UNCOUNTED);
  }

  #isBehindAll(name: Buffer): boolean {
    return this.#end === undefined || Buffer.compare(name, this.#end) > 0;
  }

  /** Notes that an element was added (1) or removed (-1). */
  changed(name: Buffer, by: 1 | -1): void {
    const at = this.#blockOf(name);
    const block = this.#blocks[Math.max(0, at)];
    // An element that had expired before the count is removed later, and may come before all blocks.
    if (at < 0 ? by < 0 : block?.count === UNCOUNTED) return;
    const isLast = this.#isBehindAll(name);
    if (by > 0 && isLast) this.#end = Buffer.from(name);
    // Lists grow at their ends.
    const isAtAnEnd = isLast || at < 0;
    if (block === undefined || (by > 0 && isAtAnEnd && block.count >= BLOCK)) {
      this.#blocks.splice(at + 1, 0, { from: Buffer.from(name), count: 1 });
      return;
    }
    if (at < 0) block.from = Buffer.from(name);
    block.count += by;
    if (block.count > BLOCK_MAX) {
      block.count = UNCOUNTED;
      this.#isCounted = false;
    } else if (block.count <= 0) this.#blocks.splice(Math.max(0, at), 1);
  }

  /** The last block that begins at the name or before it; -1: none does. */
  #blockOf(name: Buffer): number {
    return countWhile(this.#blocks, ({ from }) => Buffer.compare(from, name) <= 0) - 1;
  }

  /** The name to start at, and the number of elements to skip from there, to reach the given position. */
  find(place: number): { readonly from: Buffer; readonly pass: number } | undefined {
    let left = place;
    for (const { from, count } of this.#blocks) {
      if (left < count) return { from, pass: left };
      left -= count;
    }
    // Expired elements were not counted, and may be live again.
    const last = this.#blocks.at(-1);
    return last && { from: last.from, pass: left + last.count };
  }

  /** The start of the block that contains the name, and the number of elements before that block. */
  before(name: Buffer): { readonly from: Buffer; readonly count: number } | undefined {
    const at = this.#blockOf(name);
    if (at < 0) return undefined;
    let count = 0;
    for (let i = 0; i < at; i++) count += (this.#blocks[i] as Block).count;
    return { from: (this.#blocks[at] as Block).from, count };
  }
}

/** The index at which `wanted` is, or would be inserted. */
export function placeIn<Item>(
  sorted: readonly Item[],
  wanted: Uint8Array,
  bytesOf: (item: Item) => Uint8Array = (item) => item as Uint8Array,
): number {
  return countWhile(sorted, (item) => Buffer.compare(bytesOf(item), wanted) < 0);
}

/** Binary search: the number of items at the start for which `isBefore` holds. */
export function countWhile<Item>(sorted: readonly Item[], isBefore: (item: Item) => boolean): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}
