/**
 * A counted B+ tree: an element is found by name or by rank in O(log n) point reads. A list uses only ranks, and all its
 * names are empty.
 *
 * - The root is part of the key's record. No other page is empty.
 * - An element moves only into the root, or to a page with a higher number. So a scan in the order of page numbers misses
 *   none, and its cursor needs no state.
 * - Where pages have yet to be fetched (presence.ts), lookups find nothing and changes of single elements do nothing.
 */
import type { Range, Rest } from '@kvd/redis';
import type { Binary } from './binary.ts';
import {
  type Bounded,
  childWithName,
  childWithRank,
  countBefore,
  isLargeLeaf,
  isOverfull,
  isSparse,
  joined,
  lowerBound,
  removeItems,
  split,
  separator,
} from './page.ts';
import { type Page, pageOf, type PageOutline } from './records.ts';
import { hasNames, hasRanks, type PartialPages } from './presence.ts';

export type Item = readonly [name: Binary, value: Binary];

/** Neighbouring elements of one leaf. */
type Run = Pick<Page, 'names' | 'values'>;

/** Returns the new value of an element. Undefined stands for an absent one. It must not change the same tree. */
export type Update = (name: Binary, value: Binary | undefined) => Binary | undefined;

interface ChangedLeaf {
  readonly names: Binary[];
  readonly values: Binary[];
  bytes: number;
}

export const ROOT = 0;
/** The most names of one step of `update`. All that are appended to a tree lie in its last leaf. */
const UPDATES_AT_ONCE = 64;
/** So many updates of one leaf take as long as one `put`. */
export const UPDATES_PER_ITEM = 8;
/** For the budget: the work of passing one element, beside its bytes. */
const ITEM_WORK_BYTES = 256;

/** The pages of one tree, by number. */
export interface Pages extends PartialPages {
  /** Whether some may have yet to be fetched. */
  readonly isPartial: boolean;
  /** Set by `edit` of the root, if the bytes of the elements are counted. */
  readonly counted?: { elementBytes: number } | undefined;
  /** Like `get` for a page below the root, but it may leave a large value unread. */
  outline(number: number): PageOutline;
  /** The page for changes in place. */
  edit(number: number): Page;
  set(number: number, page: Page): void;
  delete(number: number): void;
  /** Returns a number above all earlier ones. */
  add(page: Page): number;
  /** The numbers in use, in order, without the root. */
  numbersFrom(first: number): Iterable<number>;
  /** Charges the work, and the memory of the changes so far. Throws TooMuch. */
  charge(workBytes: number): void;
}

export class Tree {
  readonly pages: Pages;

  constructor(pages: Pages) {
    this.pages = pages;
  }

  get size(): number {
    return this.pages.get(ROOT).size;
  }

  /** Whether pages with these names, `until` included, have yet to be fetched. If so, the next round asks for them. */
  lacksNames(range: Range<Binary>): boolean {
    return this.pages.isPartial && !hasNames(this.pages, this.pages.get(ROOT), range);
  }

  /** The same for ranks. */
  lacksRanks(first: number, count: number, omitsValues = false): boolean {
    if (!this.pages.isPartial || first > this.size) return false;
    return !hasRanks(this.pages, this.pages.get(ROOT), [first, count], omitsValues);
  }

  /** The same for one name or rank. */
  lacks(place: Binary | number, omitsValues = false): boolean {
    if (!this.pages.isPartial) return false;
    if (typeof place === 'number') return this.lacksRanks(place, 1, omitsValues);
    return this.lacksNames({ from: place, until: place, omitsValues });
  }

  /** The same for the first element of the range. If that is missing, it asks for `expected` elements. */
  #lacksNext(range: Range<Binary>, expected: number): boolean {
    const { from, until, reverse, omitsValues } = range;
    const edges = reverse ? [from, until ?? this.size] : [from ?? 0, until];
    if (edges.filter((edge) => edge !== undefined && this.lacks(edge, true)).length > 0) return true;
    const [first, count] = this.ranksOf(range);
    const lacks = (most: number): boolean => this.lacksRanks(reverse ? first + count - most : first, most, omitsValues);
    return count > 0 && lacks(1) && lacks(Math.max(1, Math.min(count, expected)));
  }

  get(name: Binary): Binary | undefined {
    if (this.lacks(name)) return undefined;
    let page = this.pages.get(ROOT);
    while (page.height > 0) page = this.#child(page, childWithName(page, name));
    const index = lowerBound(page, name);
    return page.names[index] === name ? page.values[index] : undefined;
  }

  /** The length of the element's value. Like all methods that return no value, it leaves a large one unread. */
  lengthOf(name: Binary): number | undefined {
    if (this.lacks(name, true)) return undefined;
    let page = this.pages.get(ROOT);
    while (page.height > 0) {
      const index = childWithName(page, name);
      const large = this.#largeChild(page, index);
      if (large !== undefined) return large.names[0] === name ? large.bytes - name.length : undefined;
      page = this.#child(page, index);
    }
    const index = lowerBound(page, name);
    return page.names[index] === name ? page.values[index]?.length : undefined;
  }

  /** The number of elements below the name. */
  rankOf(name: Binary): number {
    let page = this.pages.get(ROOT);
    let rank = 0;
    while (page.height > 0) {
      const index = childWithName(page, name);
      rank += countBefore(page, index);
      const large = this.#largeChild(page, index);
      if (large !== undefined) return rank + lowerBound(large, name);
      page = this.#child(page, index);
    }
    return rank + lowerBound(page, name);
  }

  ranksOf({ from, until }: Range<Binary>): readonly [first: number, count: number] {
    const first = from === undefined ? 0 : this.rankOf(from);
    return [first, Math.max(0, (until === undefined ? this.size : this.rankOf(until)) - first)];
  }

  at(rank: number, omitsValue = false): Item | undefined {
    return rank >= 0 && rank < this.size ? itemsOf(this.#run(rank, 1, false, omitsValue))[0] : undefined;
  }

  /** The elements with these ranks, leaf by leaf. The tree must not change meanwhile. */
  *runs(first: number, count: number, reverse: boolean): Generator<Run> {
    const total = Math.min(count, this.size - first);
    for (let done = 0; done < total;) {
      const rank = reverse ? first + total - 1 - done : first + done;
      const ahead = Math.min(done, total - done);
      if (this.lacks(rank)) this.lacksRanks(reverse ? rank + 1 - ahead : rank, ahead);
      const run = this.#run(rank, total - done, reverse);
      done += run.names.length;
      yield run;
    }
  }

  *slice(first: number, count: number, reverse = false): Generator<Item> {
    for (const run of this.runs(first, count, reverse)) yield* itemsOf(run);
  }

  /** The elements with these names. The caller may change or remove those that it has been given. */
  *range({ from, until, reverse = false, omitsValues = false, expected }: Range<Binary> = {}): Generator<Item> {
    if (expected === Infinity && this.lacksNames({ from, until, omitsValues })) return;
    const mayLack = this.pages.isPartial && expected !== Infinity;
    // Many callers want only the first element, so the runs grow.
    for (let most = 1, done = 0; ; most *= 8) {
      if (mayLack && this.#lacksNext({ from, until, reverse, omitsValues }, (expected ?? 2 * done) - done)) return;
      const [first, count] = this.ranksOf({ from, until });
      if (count === 0) return;
      const items = itemsOf(
        this.#run(reverse ? first + count - 1 : first, Math.min(count, most), reverse, omitsValues),
      );
      yield* items;
      done += items.length;
      const [last] = items.at(-1) as Item;
      if (reverse) until = last;
      else from = `${last}\0`;
    }
  }

  /** The leaves from that page number on, each with its number. */
  *leavesFrom(first: number, omitsValues = false): Generator<readonly [number, Page]> {
    for (const number of this.pages.get(ROOT).height === 0 ? [ROOT] : this.pages.numbersFrom(first)) {
      const outline = omitsValues && number !== ROOT ? this.pages.outline(number) : undefined;
      const isLarge = outline?.names.length === 1 && isLargeLeaf(outline);
      const page = isLarge ? pageOf(0, outline.names, ['']) : this.pages.get(number);
      if (page.height === 0) yield [number, page];
    }
  }

  /** Returns true if the name is new. */
  put(name: Binary, value: Binary): boolean {
    return this.#write(name, value);
  }

  /** Inserts an element without a name. */
  insertAt(rank: number, value: Binary): void {
    this.#write(rank, value);
  }

  /** Returns the value that the name had. */
  remove(name: Binary): Binary | undefined {
    let before: Binary | undefined;
    this.#updateLeaf([name], 0, (_, value) => void (before = value));
    return before;
  }

  /** Like `remove`. Returns true if the element existed. */
  delete(name: Binary): boolean {
    const bytes = this.lengthOf(name);
    if (bytes === undefined) return false;
    if (isLargeLeaf({ height: 0, bytes })) this.removeAt(this.rankOf(name), 1);
    else this.remove(name);
    return true;
  }

  /** Updates the elements with these names, and visits each leaf once. The names must be distinct, and ascend. */
  *update(names: readonly Binary[], update: Update): Rest {
    for (let from = 0; from < names.length;) {
      const next = this.#updateLeaf(names, from, update);
      yield 1 / 2 + (next - from) / UPDATES_PER_ITEM;
      from = next;
    }
  }

  /** A step of `update`: the names from that index on that lie in one leaf. Returns the index after them. */
  #updateLeaf(sorted: readonly Binary[], from: number, update: Update): number {
    if (this.lacks(sorted[from] as Binary)) return from + 1;
    const path: number[] = [];
    let leaf = this.pages.get(ROOT);
    let until: Binary | undefined;
    while (leaf.height > 0) {
      const index = childWithName(leaf, sorted[from] as Binary);
      until = leaf.names[index + 1] ?? until;
      path.push(index);
      leaf = this.#child(leaf, index);
    }
    let changed: ChangedLeaf | undefined;
    let next = from;
    for (const end = Math.min(sorted.length, from + UPDATES_AT_ONCE); next < end; next++) {
      const [name, now] = [sorted[next] as Binary, changed ?? leaf];
      if (until !== undefined && name >= until) break;
      const index = lowerBound(now, name);
      const before = now.names[index] === name ? now.values[index] : undefined;
      const value = update(name, before);
      if (value === before) continue;
      changed ??= { names: leaf.names.slice(), values: leaf.values.slice(), bytes: leaf.bytes };
      updateInLeaf(changed, index, [name, before, value]);
    }
    if (changed === undefined) return next;
    const addedBytes = changed.bytes - leaf.bytes;
    const root = this.pages.edit(ROOT);
    if (this.pages.counted) addBytes(this.pages.counted, addedBytes);
    this.#replaceLeaf(root, path, changed);
    this.#grow(this.#shrink(root));
    this.pages.charge((next - from) * ITEM_WORK_BYTES + Math.max(0, addedBytes));
    return next;
  }

  /** `path` has the index of the child in each branch from the root on. Returns the number of added elements. */
  #replaceLeaf(page: Page, path: readonly number[], { names, values, bytes }: ChangedLeaf): number {
    if (page.height === 0) {
      const added = names.length - page.size;
      [page.names, page.values, page.bytes, page.size] = [names, values, bytes, names.length];
      return added;
    }
    const index = path[path.length - page.height] as number;
    const number = page.children[index] as number;
    const child = this.pages.edit(number);
    const added = this.#replaceLeaf(child, path, { names, values, bytes });
    page.counts[index] = child.size;
    page.size += added;
    if (child.size === 0) {
      this.pages.delete(number);
      removeItems(page, index, 1);
    } else if (isOverfull(child)) this.#splitChild(page, index);
    else if (added < 0 && isSparse(child) && !this.#join(page, index)) this.#join(page, index - 1);
    return added;
  }

  /** The ranks must exist. Leaves that go as a whole are read only if their bytes are counted. */
  removeAt(first: number, count: number): void {
    if (count === 0) return;
    const root = this.pages.edit(ROOT);
    this.#removeBelow(root, first, first + count);
    this.#shrink(root);
    this.pages.charge(ITEM_WORK_BYTES);
  }

  /** Replaces a root that has one child with that child, and returns the new root. */
  #shrink(edited: Page): Page {
    let root = edited;
    while (root.height > 0 && root.children.length <= 1) {
      const [only] = root.children;
      if (only !== undefined && this.#largeChild(root, 0) !== undefined) break;
      root = only === undefined ? pageOf(0) : this.pages.edit(only);
      if (only !== undefined) this.pages.delete(only);
      this.pages.set(ROOT, root);
    }
    return root;
  }

  #child(branch: Page, index: number): Page {
    return this.pages.get(branch.children[index] as number);
  }

  /** Undefined unless the child is the leaf of a large element. */
  #largeChild({ height, counts, children }: Page, index: number): PageOutline | undefined {
    if (height > 1 || counts[index] !== 1) return undefined;
    const outline = this.pages.outline(children[index] as number);
    return isLargeLeaf(outline) ? outline : undefined;
  }

  /** Up to `most` elements from the rank on, as far as its leaf goes. */
  #run(rank: number, most: number, reverse: boolean, omitsValues = false): Run {
    let page = this.pages.get(ROOT);
    let at = rank;
    while (page.height > 0) {
      const index = childWithRank(page, at);
      const large = omitsValues ? this.#largeChild(page, index) : undefined;
      if (large !== undefined) return { names: large.names, values: [''] };
      at -= countBefore(page, index);
      page = this.#child(page, index);
    }
    const from = reverse ? Math.max(0, at + 1 - most) : at;
    const names = page.names.slice(from, reverse ? at + 1 : at + most);
    const values = page.values.slice(from, from + names.length);
    this.pages.charge(names.length * (ITEM_WORK_BYTES + Math.ceil(page.bytes / page.size)));
    return reverse ? { names: names.reverse(), values: values.reverse() } : { names, values };
  }

  #write(place: Binary | number, value: Binary): boolean {
    if (this.lacks(place, true)) return true;
    const root = this.pages.edit(ROOT);
    const isNew = this.#writeBelow(root, place, value);
    this.#grow(root);
    this.pages.charge(ITEM_WORK_BYTES + value.length);
    return isNew;
  }

  /** Adds levels until the root fits into the key's record. */
  #grow(edited: Page): void {
    for (let root = edited; isOverfull(root) || isLargeLeaf(root);) {
      root = pageOf(root.height + 1, [''], [], [this.pages.add(root)], [root.size]);
      this.#splitChild(root, 0);
      this.pages.set(ROOT, root);
    }
  }

  #writeBelow(page: Page, place: Binary | number, value: Binary): boolean {
    if (page.height === 0) {
      const { bytes } = page;
      const isNew = writeInLeaf(page, place, value);
      if (this.pages.counted) addBytes(this.pages.counted, page.bytes - bytes);
      return isNew;
    }
    const isRank = typeof place === 'number';
    const index = isRank ? childWithRank(page, place) : childWithName(page, place);
    const within = isRank ? place - countBefore(page, index) : place;
    const large = this.#largeChild(page, index);
    if (large !== undefined) return this.#writeAtLarge(page, index, large, [within, value]);
    const child = this.pages.edit(page.children[index] as number);
    const isNew = this.#writeBelow(child, within, value);
    page.counts[index] = child.size;
    page.size += Number(isNew);
    if (isOverfull(child)) this.#splitChild(page, index);
    return isNew;
  }

  /** Replaces a large element, or gives the new one a leaf beside it. The large one is neither read nor rewritten. */
  #writeAtLarge(
    branch: Page,
    index: number,
    large: PageOutline,
    [place, value]: readonly [Binary | number, Binary],
  ): boolean {
    const [name, largeName] = [typeof place === 'number' ? '' : place, large.names[0] as Binary];
    const [leaf, isNew] = [pageOf(0, [name], [value]), place !== largeName];
    if (this.pages.counted) addBytes(this.pages.counted, leaf.bytes - (isNew ? 0 : large.bytes));
    if (!isNew) {
      this.pages.set(branch.children[index] as number, leaf);
      return false;
    }
    const isBefore = place === 0 || name < largeName;
    const bound = isBefore ? separator(name, largeName) : separator(largeName, name);
    branch.names = branch.names.toSpliced(index + 1, 0, bound);
    branch.children = branch.children.toSpliced(isBefore ? index : index + 1, 0, this.pages.add(leaf));
    branch.counts.splice(index, 0, 1);
    branch.bytes += bound.length;
    branch.size++;
    return true;
  }

  #splitChild(branch: Page, index: number): void {
    const [[, first], ...others] = split(this.#child(branch, index)) as [Bounded, ...Bounded[]];
    this.pages.set(branch.children[index] as number, first);
    branch.counts[index] = first.size;
    for (const [bound, part] of others.reverse()) {
      branch.names = branch.names.toSpliced(index + 1, 0, bound);
      branch.children = branch.children.toSpliced(index + 1, 0, this.pages.add(part));
      branch.counts.splice(index + 1, 0, part.size);
      branch.bytes += bound.length;
    }
  }

  #removeBelow(page: Page, from: number, until: number): void {
    page.size -= until - from;
    if (page.height === 0) {
      const { bytes } = page;
      removeItems(page, from, until - from);
      if (this.pages.counted) addBytes(this.pages.counted, page.bytes - bytes);
      return;
    }
    const [first, last] = [childWithRank(page, from), childWithRank(page, until - 1)];
    const shrunk: number[] = [];
    for (let index = last, start = countBefore(page, last + 1); index >= first; index--) {
      const [number, count] = [page.children[index] as number, page.counts[index] as number];
      start -= count;
      if (from <= start && start + count <= until) {
        this.#deleteChild(page, index);
        removeItems(page, index, 1);
        continue;
      }
      const child = this.pages.edit(number);
      this.#removeBelow(child, Math.max(0, from - start), Math.min(count, until - start));
      page.counts[index] = child.size;
      if (isSparse(child)) shrunk.push(number);
    }
    for (const number of shrunk) {
      const index = page.children.indexOf(number);
      if (!this.#join(page, index)) this.#join(page, index - 1);
    }
  }

  /** Deletes the child's pages, and leaves the branch to the caller. */
  #deleteChild(branch: Page, index: number): void {
    if (branch.height > 1) {
      const child = this.#child(branch, index);
      for (const each of child.children.keys()) this.#deleteChild(child, each);
    } else if (this.pages.counted)
      addBytes(this.pages.counted, -(this.#largeChild(branch, index) ?? this.#child(branch, index)).bytes);
    this.pages.delete(branch.children[index] as number);
    this.pages.charge(ITEM_WORK_BYTES);
  }

  /** Joins the child with the next one, if both exist and fit into one page. */
  #join(branch: Page, index: number): boolean {
    const [left, right] = [branch.children[index], branch.children[index + 1]];
    if (left === undefined || right === undefined) return false;
    if (this.#largeChild(branch, index) ?? this.#largeChild(branch, index + 1)) return false;
    const page = joined(this.pages.get(left), [branch.names[index + 1] as Binary, this.pages.get(right)]);
    if (page === undefined) return false;
    const kept = Math.max(left, right);
    this.pages.set(kept, page);
    this.pages.delete(left + right - kept);
    removeItems(branch, index + 1, 1);
    branch.children = branch.children.with(index, kept);
    branch.counts[index] = page.size;
    return true;
  }
}

/** The count may have begun as an estimate. */
function addBytes(counted: { elementBytes: number }, bytes: number): void {
  counted.elementBytes = Math.max(0, counted.elementBytes + bytes);
}

function itemsOf({ names, values }: Run): readonly Item[] {
  const items = new Array<Item>(names.length);
  for (let i = 0; i < names.length; i++) items[i] = [names[i] as Binary, values[i] as Binary];
  return items;
}

function updateInLeaf(
  leaf: ChangedLeaf,
  index: number,
  [name, before, value]: readonly [Binary, Binary | undefined, Binary | undefined],
): void {
  leaf.bytes +=
    (value === undefined ? 0 : name.length + value.length) - (before === undefined ? 0 : name.length + before.length);
  if (value === undefined) {
    leaf.names.splice(index, 1);
    leaf.values.splice(index, 1);
  } else if (before === undefined) {
    leaf.names.splice(index, 0, name);
    leaf.values.splice(index, 0, value);
  } else leaf.values[index] = value;
}

function writeInLeaf(leaf: Page, place: Binary | number, value: Binary): boolean {
  const index = typeof place === 'number' ? place : lowerBound(leaf, place);
  if (leaf.names[index] === place) {
    leaf.bytes += value.length - (leaf.values[index] as Binary).length;
    leaf.values = leaf.values.with(index, value);
    return false;
  }
  const name = typeof place === 'number' ? '' : place;
  leaf.names = leaf.names.toSpliced(index, 0, name);
  leaf.values = leaf.values.toSpliced(index, 0, value);
  leaf.bytes += name.length + value.length;
  leaf.size++;
  return true;
}
