/**
 * A large string, as a tree of disjoint parts that are named by their offsets. All other bytes are zero. The key's record
 * has the length.
 *
 * A long write makes large parts, which are quick to read. A short one cuts the part that it meets into blocks, so that
 * further changes there log only a block.
 */
import { Buffer } from 'node:buffer';
import { nonZeroParts, STRING_BLOCK_BYTES, type StringPart, type StringView, NOTHING } from '@kvd/redis';
import { type Binary, binaryOf, binaryOfNumber, bufferOf, numberAt } from '../pages/binary.ts';
import type { Tree } from '../pages/tree.ts';

export const LARGE_PART_BYTES: number = 64 * 1024;
/** A long write is made in steps, so that it needs no second copy of its bytes. */
const STEP_BYTES = 4 * LARGE_PART_BYTES;

const START = binaryOfNumber(0);

/** The size of the parts that a write of this many bytes makes. */
function partBytesFor(writtenBytes: number): number {
  return writtenBytes > 2 * STRING_BLOCK_BYTES ? LARGE_PART_BYTES : STRING_BLOCK_BYTES;
}

export class PagedString implements StringView {
  readonly length: number;
  readonly #tree: Tree;

  constructor(tree: Tree, length: number) {
    this.#tree = tree;
    this.length = length;
  }

  slice(from: number, until: number): Buffer {
    if (this.#lacks(from, until)) return NOTHING;
    // SET stores a string of up to one part's size as that part, unless it has many zeros.
    const only = until - from === this.length && this.#tree.size === 1 ? this.#tree.get(START) : undefined;
    if (only?.length === this.length) return bufferOf(only);
    const bytes = Buffer.allocUnsafe(until - from).fill(0);
    for (const [offset, value] of this.#stored(from, until))
      bytes.write(value.slice(Math.max(0, from - offset)), Math.max(0, offset - from), 'latin1');
    return bytes;
  }

  *parts(from: number, until: number): Generator<StringPart> {
    for (const [offset, value] of this.#stored(from, until))
      yield [Math.max(from, offset), bufferOf(value.slice(Math.max(0, from - offset), until - offset))];
  }

  /** It leaves the length to the caller. */
  write([offset, bytes]: StringPart): void {
    const partBytes = partBytesFor(bytes.length);
    if (offset === 0 && this.#tree.size === 0) {
      for (const [at, part] of nonZeroParts(bytes, partBytes)) this.#tree.put(binaryOfNumber(at), binaryOf(part));
      return;
    }
    for (let at = 0; at < bytes.length; at += STEP_BYTES)
      this.#rewrite(offset + at, bytes.subarray(at, at + STEP_BYTES), partBytes);
  }

  /** Replaces the parts in the blocks that the bytes fall into. */
  #rewrite(offset: number, bytes: Buffer, partBytes: number): void {
    const end = offset + bytes.length;
    const old = new Map(this.#stored(blockStart(offset), blockStart(end - 1) + STRING_BLOCK_BYTES));
    const from = blockStart(Math.min(offset, ...old.keys()));
    const until = Math.max(end, ...Array.from(old, ([at, { length }]) => at + length));
    const region = Buffer.allocUnsafe(until - from).fill(0);
    for (const [at, value] of old) region.write(value, at - from, 'latin1');
    region.set(bytes, offset - from);
    for (const [at, part] of nonZeroParts(region, partBytes)) {
      const value = binaryOf(part);
      if (value !== old.get(from + at)) this.#tree.put(binaryOfNumber(from + at), value);
      old.delete(from + at);
    }
    for (const at of old.keys()) this.#tree.remove(binaryOfNumber(at));
  }

  #lacks(from: number, until: number): boolean {
    const tree = this.#tree;
    return tree.pages.isPartial && tree.lacksNames({ from: binaryOfNumber(from), until: binaryOfNumber(until) });
  }

  /** The whole parts that overlap the range. */
  *#stored(from: number, until: number): Generator<readonly [offset: number, value: Binary]> {
    if (from >= until || this.#lacks(from, until)) return;
    const tree = this.#tree;
    const first = Math.max(0, tree.rankOf(binaryOfNumber(from + 1)) - 1);
    for (const [name, value] of tree.slice(first, tree.rankOf(binaryOfNumber(until)) - first)) {
      const offset = numberAt(name, 0);
      if (offset + value.length > from) yield [offset, value];
    }
  }
}

/** A short string, which is the value of its key's record. */
export class InlineString implements StringView {
  readonly length: number;
  readonly #value: Binary;

  constructor(value: Binary) {
    this.#value = value;
    this.length = value.length;
  }

  slice(from: number, until: number): Buffer {
    return bufferOf(this.#value.slice(from, until));
  }

  parts(from: number, until: number): readonly StringPart[] {
    return [[from, this.slice(from, until)]];
  }
}

function blockStart(offset: number): number {
  return offset - (offset % STRING_BLOCK_BYTES);
}
