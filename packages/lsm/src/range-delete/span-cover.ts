/**
 * What the range deletes of all sources of a walk say of a key. The answer holds for a whole span of keys and is kept
 * until the walk leaves it, so that a walk asks once for each span, not for each entry.
 *
 * Sources are given newest first. A range delete of one source is newer than every entry of an older source that it
 * covers, so the newest source that covers a key decides, and all older ones may be skipped up to the span's end.
 */
import { compareRanges } from '../encoding/key-order.ts';
import { TRAILER_BYTES } from '../encoding/internal-key.ts';
import { compareToUserKey, firstEndingAtOrAfter, type TableMeta } from '../version/version.ts';
import { compareUserKeys } from './fragment.ts';
import type { FragmentList, Span } from './fragment-list.ts';

export interface CoverSource {
  /** Place among the sources of the walk: the smaller, the newer. */
  readonly age: number;
  spanAt(key: Buffer, keyLength: number, sequence: number, span: Span): void;
}

export class SpanCover {
  /** Start of the span in which the last key was found. */
  from: Buffer | undefined;
  to: Buffer | undefined;
  cover = 0;
  /** Age of the source that covers the span; all sources of a greater age hold nothing visible in it. */
  age = 0;
  readonly #sources: readonly CoverSource[];
  readonly #sequence: number;
  readonly #span: Span = { from: undefined, to: undefined, cover: 0 };
  #isKnown = false;

  /** Newest first. */
  constructor(sources: readonly CoverSource[], sequence: number) {
    this.#sources = sources;
    this.#sequence = sequence;
  }

  /** Sequence of the newest visible range delete over the key, 0 when there is none. */
  at(key: Buffer, keyLength: number): number {
    if (!this.#isKnown || !this.#holds(key, keyLength)) this.#find(key, keyLength);
    return this.cover;
  }

  #holds(key: Buffer, keyLength: number): boolean {
    const { from, to } = this;
    if (from !== undefined && compareRanges(from, 0, from.length, key, 0, keyLength) > 0) return false;
    return to === undefined || compareRanges(to, 0, to.length, key, 0, keyLength) > 0;
  }

  #find(key: Buffer, keyLength: number): void {
    // Mark it unknown while a source is asked. A source that cannot be read must be asked again.
    this.#isKnown = false;
    this.from = undefined;
    this.to = undefined;
    this.cover = 0;
    const span = this.#span;
    for (const source of this.#sources) {
      source.spanAt(key, keyLength, this.#sequence, span);
      if (span.from !== undefined && (this.from === undefined || compareUserKeys(span.from, this.from) > 0))
        this.from = span.from;
      if (span.to !== undefined && (this.to === undefined || compareUserKeys(span.to, this.to) < 0)) this.to = span.to;
      if (span.cover === 0) continue;
      this.cover = span.cover;
      this.age = source.age;
      break;
    }
    this.#isKnown = true;
  }
}

/** The range deletes of one level below 0: `tables` are those that have any, sorted and disjoint. */
export class LevelCover implements CoverSource {
  readonly age: number;
  readonly #tables: readonly TableMeta[];
  readonly #open: (table: TableMeta) => FragmentList;

  constructor(age: number, tables: readonly TableMeta[], open: (table: TableMeta) => FragmentList) {
    this.age = age;
    this.#tables = tables;
    this.#open = open;
  }

  spanAt(key: Buffer, keyLength: number, sequence: number, span: Span): void {
    const userKey = key.subarray(0, keyLength);
    const at = firstEndingAtOrAfter(this.#tables, userKey);
    const table = this.#tables[at];
    span.from = undefined;
    span.to = undefined;
    span.cover = 0;
    const isInside = table !== undefined && compareToUserKey(table.smallest, userKey) <= 0;
    if (isInside) this.#open(table).spanAt(key, keyLength, sequence, span);
    // Beyond the fragments of one table begin those of its neighbours.
    const before = this.#tables[at - 1];
    const after = isInside ? this.#tables[at + 1] : table;
    span.from ??= before?.largest.subarray(0, before.largest.length - TRAILER_BYTES);
    span.to ??= after?.smallest.subarray(0, after.smallest.length - TRAILER_BYTES);
  }
}
