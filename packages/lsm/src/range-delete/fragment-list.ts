/**
 * Fragments (fragment.ts) to be asked by key: those of a table, which never change, or those of a memtable, which take
 * newer and newer range deletes. Nobody keeps a place in the list, only keys: it may grow under a walk, whose view does
 * not see what is newer.
 */
import { compareRanges } from '../encoding/key-order.ts';
import { append, compareUserKeys, type Fragment, type RangeDelete, stripeOf } from './fragment.ts';
import { KeyDigits } from './key-digits.ts';

/** What is known around a key: all keys from `from` up to `to` are alike. `undefined` is no bound. */
export interface Span {
  from: Buffer | undefined;
  to: Buffer | undefined;
  /** Sequence of the newest range delete that covers the span, of those that may be seen; 0 when there is none. */
  cover: number;
}

/** What a fragment and one of its sequences take in memory, beside the keys. */
const FRAGMENT_BYTES = 96;
const SEQUENCE_BYTES = 8;
/** Below this number of fragments, comparing keys is just as fast. */
const DIGITS_MIN = 16;
/** `splice` passes what it inserts as arguments: not too many. */
const SPLICE_MAX = 1000;

export class FragmentList {
  #fragments: Fragment[];
  /** Memory in use, roughly, without the bytes of the keys. */
  bytes = 0;
  /** Digits of the fragments' end keys. */
  #digits: KeyDigits | undefined;
  /** Digits of the fragments' start keys. Made on first use, if the digits of the end keys exist. */
  #starts: KeyDigits | undefined;
  #askedSinceInsert = 0;

  constructor(fragments: readonly Fragment[] = []) {
    this.#fragments = fragments.slice();
    for (const fragment of fragments) this.bytes += weightOf(fragment);
  }

  get fragments(): readonly Fragment[] {
    return this.#fragments;
  }

  /** Sequence of the newest range delete up to `sequence` that covers the key, 0 when there is none. */
  coverAt(key: Buffer, keyLength: number, sequence: number): number {
    const at = this.#firstEndingAfter(key, keyLength);
    // Most keys lie between fragments. The digits show that without reading any key, which would be three misses.
    if (this.#digits !== undefined) {
      this.#starts ??= new KeyDigits(this.#fragments.map(({ start }) => start));
      if (this.#starts.isBefore(key, keyLength, at)) return 0;
    }
    const fragment = this.#fragments[at];
    if (fragment === undefined || compareRanges(fragment.start, 0, fragment.start.length, key, 0, keyLength) > 0)
      return 0;
    return newestUpTo(fragment.sequences, sequence);
  }

  /** All that is alike around the key. */
  spanAt(key: Buffer, keyLength: number, sequence: number, span: Span): void {
    const at = this.#firstEndingAfter(key, keyLength);
    const fragment = this.#fragments[at];
    if (fragment !== undefined && compareRanges(fragment.start, 0, fragment.start.length, key, 0, keyLength) <= 0) {
      span.from = fragment.start;
      span.to = fragment.end;
      span.cover = newestUpTo(fragment.sequences, sequence);
      return;
    }
    span.from = this.#fragments[at - 1]?.end;
    span.to = fragment?.start;
    span.cover = 0;
  }

  /** True when all keys from `first` to `last`, both included, are covered by range deletes newer than `sequence`. */
  coversAll(first: Buffer, last: Buffer, sequence: number): boolean {
    return this.oldestCover(first, last) > sequence;
  }

  /** The smallest of the newest covers of the keys from `first` to `last`, both included; 0 when one is not covered. */
  oldestCover(first: Buffer, last: Buffer): number {
    let oldest = Number.MAX_SAFE_INTEGER;
    let from = first;
    for (let at = this.#firstEndingAfter(first, first.length); ; at++) {
      const fragment = this.#fragments[at];
      if (fragment === undefined || compareUserKeys(fragment.start, from) > 0) return 0;
      oldest = Math.min(oldest, fragment.sequences[0] as number);
      if (compareUserKeys(fragment.end, last) > 0) return oldest;
      from = fragment.end;
    }
  }

  /**
   * Adds a range delete that is newer than all in the list. The keys are kept. `readers`: the sequences of the readers
   * of earlier states, ascending. Range deletes that no reader can tell apart from newer ones are dropped, so that a
   * log which is trimmed again and again is one fragment.
   */
  insert(start: Buffer, end: Buffer, sequence: number, readers: readonly number[] = []): void {
    // Use the digits only if they exist. None are made for a list that is about to change.
    const from = this.#search(start, start.length, this.#digits);
    this.#digits = undefined;
    this.#starts = undefined;
    this.#askedSinceInsert = 0;
    let to = from;
    const parts: Fragment[] = [];
    let covered = start;
    for (; to < this.#fragments.length; to++) {
      const old = this.#fragments[to] as Fragment;
      if (compareUserKeys(old.start, end) >= 0) break;
      covered = split(parts, old, { start: covered, end, sequence, readers });
    }
    if (compareUserKeys(covered, end) < 0) append(parts, { start: covered, end, sequences: [sequence] });
    this.#replace(from, to, parts);
  }

  /** Only for a list that is asked more than it grows. */
  #makeDigits(): KeyDigits | undefined {
    if (this.#fragments.length < DIGITS_MIN || this.#askedSinceInsert++ < this.#fragments.length) return undefined;
    this.#digits = new KeyDigits(this.#fragments.map(({ end }) => end));
    return this.#digits;
  }

  #replace(from: number, to: number, parts: Fragment[]): void {
    for (let at = from; at < to; at++) this.bytes -= weightOf(this.#fragments[at] as Fragment);
    for (const part of parts) this.bytes += weightOf(part);
    if (parts.length <= SPLICE_MAX) this.#fragments.splice(from, to - from, ...parts);
    else this.#fragments = [...this.#fragments.slice(0, from), ...parts, ...this.#fragments.slice(to)];
  }

  #firstEndingAfter(key: Buffer, keyLength: number): number {
    return this.#search(key, keyLength, this.#digits ?? this.#makeDigits());
  }

  #search(key: Buffer, keyLength: number, digits: KeyDigits | undefined): number {
    const fragments = this.#fragments;
    let low = digits === undefined ? 0 : digits.smaller(key, keyLength);
    let high = digits === undefined ? fragments.length : digits.notGreater(key, keyLength);
    while (low < high) {
      const middle = (low + high) >>> 1;
      const end = (fragments[middle] as Fragment).end;
      if (compareRanges(end, 0, end.length, key, 0, keyLength) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

interface NewRange extends RangeDelete {
  readonly readers: readonly number[];
}

/** Adds the parts of a fragment that the newer range overlaps; answers up to where the range is done. */
function split(parts: Fragment[], old: Fragment, range: NewRange): Buffer {
  const { start, end, sequence, readers } = range;
  const order = compareUserKeys(old.start, start);
  if (order < 0) append(parts, { start: old.start, end: start, sequences: old.sequences });
  if (order > 0) append(parts, { start, end: old.start, sequences: [sequence] });
  const isLonger = compareUserKeys(old.end, end) > 0;
  const overlapStart = order < 0 ? start : old.start;
  const overlapEnd = isLonger ? end : old.end;
  append(parts, { start: overlapStart, end: overlapEnd, sequences: seen(sequence, old.sequences, readers) });
  if (isLonger) append(parts, { start: end, end: old.end, sequences: old.sequences });
  return overlapEnd;
}

/** The sequence, plus each older one that is the newest for some reader. */
function seen(sequence: number, older: readonly number[], readers: readonly number[]): readonly number[] {
  const sequences = [sequence];
  let stripe = readers.length;
  for (const each of older) {
    const own = stripeOf(each, readers);
    if (own !== stripe) sequences.push(each);
    stripe = own;
  }
  return sequences;
}

function newestUpTo(sequences: readonly number[], sequence: number): number {
  for (const candidate of sequences) if (candidate <= sequence) return candidate;
  return 0;
}

function weightOf({ sequences }: Fragment): number {
  return FRAGMENT_BYTES + sequences.length * SEQUENCE_BYTES;
}
