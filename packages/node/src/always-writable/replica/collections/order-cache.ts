/**
 * What a node keeps in memory about the order of collections' elements. All of it can be rebuilt from the engine, and
 * the write path keeps it current (summaries.ts).
 *
 * - Position indexes of large collections (position-index.ts).
 * - The whole score order of small sorted sets, and of medium ones whose scores change often. Each change leaves a
 *   deleted entry in the engine's score index until a compaction, and a read of that index would have to skip them all.
 * - The lowest and the highest members of other sorted sets, once a command has asked for them by rank.
 */
import { Buffer } from 'node:buffer';
import { KEY_TYPES } from '@kvd/replication';
import { SizedCache } from '../../../runtime/sized-cache.ts';
import { countWhile, PositionIndex } from './position-index.ts';

/** Identifies an order of one key: the type code of the elements that it orders by name, or BY_SCORE. */
export type OrderId = number;
export const BY_SCORE: OrderId = 0;
const ORDER_IDS: readonly OrderId[] = KEY_TYPES.map((_, code) => code);

const MEBIBYTE = 1024 * 1024;
/** Enough for about three million elements. */
const POSITIONS_BYTES_MAX = 16 * MEBIBYTE;
/** A few very large collections must not evict each other: each takes seconds to count. */
const POSITIONS_MIN = 64;
const SCORES_BYTES_MAX = 8 * MEBIBYTE;
/** The most for one sorted set: about 4000 members with short names. */
const ONE_SET_BYTES_MAX = 256 * 1024;
const MEMBER_BYTES = 40;
const ENDS_BYTES_MAX = 2 * MEBIBYTE;
const ONE_END_BYTES_MAX = 32 * 1024;

interface Scores {
  /** The members' sort keys, ascending, one character per byte. */
  readonly sorted: string[];
  bytes: number;
}

export class OrderCache {
  readonly #positions = new SizedCache<PositionIndex>({
    bytesMax: POSITIONS_BYTES_MAX,
    entriesMin: POSITIONS_MIN,
    // Orders that are counted at the same time would evict each other forever.
    isPinned: ({ isAwaited }) => isAwaited,
  });
  readonly #scores = new SizedCache<Scores>({ bytesMax: SCORES_BYTES_MAX });
  /** By `endName`. No other member lies among those of an entry, or beyond them. */
  readonly #ends = new SizedCache<Scores>({ bytesMax: ENDS_BYTES_MAX });

  get #isEmpty(): boolean {
    return this.#positions.size + this.#scores.size + this.#ends.size === 0;
  }

  /** The position index of the elements. The first caller has to count them. */
  positionsOf(keyAddress: Uint8Array, id: OrderId): PositionIndex {
    const name = `${textOf(keyAddress)}${id}`;
    const order = this.#positions.get(name) ?? new PositionIndex();
    this.#positions.set(name, order, order.bytes);
    return order;
  }

  /** No command waits any more for the key's elements to be counted. */
  endWait(keyAddress: Uint8Array): void {
    for (const id of ORDER_IDS) {
      const order = this.#positions.get(`${textOf(keyAddress)}${id}`);
      if (order !== undefined) order.isAwaited = false;
    }
  }

  /**
   * A copy of the set's sort keys in [from, until), ascending. If they are not cached, `all` gives them. Undefined if
   * the set is too large to cache.
   */
  scoresWithin(
    keyAddress: Uint8Array,
    { from, until }: { readonly from: Uint8Array; readonly until: Uint8Array | undefined },
    all: () => Iterable<Uint8Array>,
  ): string[] | undefined {
    const name = textOf(keyAddress);
    const sorted = (this.#scores.get(name) ?? this.#loadScores(name, all()))?.sorted;
    return sorted?.slice(indexIn(sorted, textOf(from)), until && indexIn(sorted, textOf(until)));
  }

  /** So many sort keys from one end inwards. If they are not cached, `all` gives them. Undefined if they are too large. */
  endOf(
    keyAddress: Uint8Array,
    { count, reverse }: { readonly count: number; readonly reverse: boolean },
    all: () => Iterable<Uint8Array>,
  ): readonly string[] | undefined {
    const name = textOf(keyAddress);
    let end = this.#scores.get(name) ?? this.#ends.get(endName(name, reverse));
    if (end === undefined || end.sorted.length < count) {
      end = { sorted: [], bytes: 0 };
      // The spare members take the place of removed ones.
      for (const sortKey of all()) {
        end.bytes += MEMBER_BYTES + sortKey.length;
        if (end.bytes > ONE_END_BYTES_MAX) return undefined;
        if (end.sorted.push(textOf(sortKey)) === 2 * count) break;
      }
      if (reverse) end.sorted.reverse();
      this.#ends.set(endName(name, reverse), end, end.bytes);
    }
    return reverse ? end.sorted.slice(-count).reverse() : end.sorted.slice(0, count);
  }

  #loadScores(name: string, sortKeys: Iterable<Uint8Array>): Scores | undefined {
    const scores: Scores = { sorted: [], bytes: 0 };
    for (const sortKey of sortKeys) {
      scores.sorted.push(textOf(sortKey));
      scores.bytes += MEMBER_BYTES + sortKey.length;
      if (scores.bytes > ONE_SET_BYTES_MAX) return undefined;
    }
    this.#scores.set(name, scores, scores.bytes);
    return scores;
  }

  /** Notes that an element with this sort key was added (1) or removed (-1). */
  changed(keyAddress: Uint8Array, id: OrderId, sortKey: Uint8Array, by: 1 | -1): void {
    if (this.#isEmpty) return;
    const name = textOf(keyAddress);
    const order = this.#positions.get(`${name}${id}`);
    order?.changed(Buffer.from(sortKey), by);
    if (order !== undefined) this.#positions.set(`${name}${id}`, order, order.bytes);
    if (id !== BY_SCORE) return;
    if (this.#ends.size > 0)
      for (const reverse of [false, true]) this.#endChanged(endName(name, reverse), reverse, sortKey, by);
    const scores = this.#scores.get(name);
    if (scores === undefined) return;
    change(scores, textOf(sortKey), by);
    if (scores.bytes > ONE_SET_BYTES_MAX) this.#scores.delete(name);
    else this.#scores.set(name, scores, scores.bytes);
  }

  #endChanged(name: string, reverse: boolean, sortKey: Uint8Array, by: 1 | -1): void {
    const end = this.#ends.get(name);
    const innermost = end?.sorted.at(reverse ? 0 : -1);
    if (end === undefined || innermost === undefined) return;
    const text = textOf(sortKey);
    if (reverse ? text < innermost : text > innermost) return;
    change(end, text, by);
    if (end.bytes > ONE_END_BYTES_MAX) this.#ends.delete(name);
    else this.#ends.set(name, end, end.bytes);
  }

  forget(keyAddress: Uint8Array): void {
    if (this.#isEmpty) return;
    const name = textOf(keyAddress);
    for (const id of ORDER_IDS) this.#positions.delete(`${name}${id}`);
    this.#scores.delete(name);
    for (const reverse of [false, true]) this.#ends.delete(endName(name, reverse));
  }

  /** `isStale` gets a text that begins with the key's address, one character per byte. */
  forgetWhere(isStale: (name: string) => boolean): void {
    this.#positions.deleteWhere(isStale);
    this.#scores.deleteWhere(isStale);
    this.#ends.deleteWhere(isStale);
  }
}

function endName(name: string, reverse: boolean): string {
  return name + (reverse ? '+' : '-');
}

function change(scores: Scores, text: string, by: 1 | -1): void {
  const at = indexIn(scores.sorted, text);
  if ((scores.sorted[at] === text) === by > 0) return;
  if (by > 0) scores.sorted.splice(at, 0, text);
  else scores.sorted.splice(at, 1);
  scores.bytes += by * (MEMBER_BYTES + text.length);
}

/** The index at which `wanted` is, or would be inserted. */
export function indexIn(sorted: readonly string[], wanted: string): number {
  return countWhile(sorted, (each) => each < wanted);
}

/** One character per byte. */
export function textOf(bytes: Uint8Array): string {
  return Buffer.prototype.latin1Slice.call(bytes);
}
