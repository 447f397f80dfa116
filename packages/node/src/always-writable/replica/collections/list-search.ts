/**
 * Searches a list for the elements with one value, some in each turn. The write path reports every change to the range
 * already searched (summaries.ts). So the matches are always correct for that range, and the command that finishes
 * the search can change them.
 */
import { Buffer } from 'node:buffer';
import { type DottedRecord, type Reruns, winner, withoutFirstRuns } from '@kvd/replication';
import { textOf } from './order-cache.ts';
import { placeIn } from './position-index.ts';

export class ListSearch {
  readonly wanted: Buffer;
  /** From the last element to the first. */
  readonly isReverse: boolean;
  /** When a command last continued this search. */
  usedAtMs = 0;
  /** The element that was looked at last. */
  lookedUpTo: Buffer | undefined;
  /** Names, ascending. */
  readonly #found: Buffer[] = [];

  constructor(wanted: Buffer, isReverse: boolean) {
    this.wanted = wanted;
    this.isReverse = isReverse;
  }

  get count(): number {
    return this.#found.length;
  }

  /** The first matches, in search order. */
  first(most: number): readonly Buffer[] {
    return this.isReverse ? this.#found.slice(-most).reverse() : this.#found.slice(0, most);
  }

  /** Checks the next element. */
  look(name: Buffer, value: Uint8Array): void {
    this.lookedUpTo = name;
    if (this.wanted.equals(value)) this.changed(name, value);
  }

  /** Notes an element's new value; undefined if it was removed. Elements that are not searched yet are ignored. */
  changed(name: Uint8Array, value: Uint8Array | undefined): void {
    if (this.lookedUpTo === undefined) return;
    const order = Buffer.compare(name, this.lookedUpTo);
    if (this.isReverse ? order < 0 : order > 0) return;
    const at = placeIn(this.#found, name);
    const isKnown = this.#found[at]?.equals(name) === true;
    const isFound = value !== undefined && this.wanted.equals(value);
    if (isFound && !isKnown) this.#found.splice(at, 0, Buffer.from(name));
    if (!isFound && isKnown) this.#found.splice(at, 1);
  }
}

/** How long an unused search is kept. Its command continues in every turn, or is soon sent again. */
const SEARCH_MS = 10_000;
/** The most matches that a search keeps: more than one command may change. */
const FOUND_MAX = 65_536;

export class ListSearches {
  /** Searches that continue in later turns, each with the key of its list. There are few. */
  readonly #searches = new Map<ListSearch, string>();

  /** Continues the last search for the same value, or starts a new one. */
  of(keyAddress: Uint8Array, wanted: Buffer, isReverse: boolean, nowMs: number): ListSearch {
    const name = textOf(keyAddress);
    const isSame = (each: ListSearch): boolean =>
      this.#searches.get(each) === name && each.isReverse === isReverse && each.wanted.equals(wanted);
    const search = [...this.#searches.keys()].find(isSame) ?? new ListSearch(wanted, isReverse);
    search.usedAtMs = nowMs;
    this.#searches.set(search, name);
    for (const each of this.#searches.keys()) if (each.usedAtMs <= nowMs - SEARCH_MS) this.end(each);
    return search;
  }

  /** Drops a search whose command has finished. */
  end(search: ListSearch): void {
    this.#searches.delete(search);
  }

  endAll(keyAddress: Uint8Array): void {
    for (const [search, key] of this.#searches) if (key === textOf(keyAddress)) this.end(search);
  }

  /** Reports the element's new state to the searches of its list. */
  changed(keyAddress: Uint8Array, name: Uint8Array, shown: DottedRecord | undefined, reruns: Reruns): void {
    if (this.#searches.size === 0) return;
    const own = shown && withoutFirstRuns(shown, reruns, name);
    for (const [search, key] of this.#searches) {
      if (key === textOf(keyAddress)) search.changed(name.subarray(1), own && winner(own)?.bytes);
      if (search.count > FOUND_MAX) this.end(search);
    }
  }

  endWhere(isStale: (key: string) => boolean): void {
    for (const [search, key] of this.#searches) if (isStale(key)) this.end(search);
  }
}
