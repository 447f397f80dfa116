/** Searching, splitting and joining single pages of a tree. */
import { type Binary, binaryOf, bufferOf } from './binary.ts';
import { type Page, pageOf } from './records.ts';

/** Each write copies its leaf and all branches above it, so pages are small. */
export const PAGE_BYTES = 2048;
/** What an item takes in an encoded page beside its name and value, and the cost of handling it. */
const ITEM_BYTES = 24;

/** A page with the lower bound of its names. */
export type Bounded = readonly [bound: Binary, page: Page];

function weightOf({ bytes, names }: Page): number {
  return bytes + ITEM_BYTES * names.length;
}

/** A large element has a leaf to itself. A branch keeps two children at least, however long their names are. */
export function isOverfull(page: Page): boolean {
  return page.names.length >= (page.height === 0 ? 2 : 4) && weightOf(page) > PAGE_BYTES;
}

/** Such a leaf is never a root, so that the key's record can be read and changed without it. */
export function isLargeLeaf({ height, bytes }: Pick<Page, 'height' | 'bytes'>): boolean {
  return height === 0 && bytes > 2 * PAGE_BYTES;
}

export function isSparse(page: Page): boolean {
  return weightOf(page) < PAGE_BYTES / 4;
}

/** The index of the first name that is not below `name`. */
export function lowerBound({ names }: Pick<Page, 'names'>, name: Binary, from = 0): number {
  let low = from;
  for (let high = names.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((names[middle] as Binary) < name) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function childWithName(branch: Page, name: Binary): number {
  const index = lowerBound(branch, name, 1);
  return branch.names[index] === name ? index : index - 1;
}

/** The last child also takes the rank after its last element. */
export function childWithRank({ counts }: Page, rank: number): number {
  let index = 0;
  for (let left = rank; index < counts.length - 1 && left >= (counts[index] as number); index++)
    left -= counts[index] as number;
  return index;
}

export function countBefore({ counts }: Page, index: number): number {
  let sum = 0;
  for (let i = 0; i < index; i++) sum += counts[i] as number;
  return sum;
}

/** Leaves `size` to the caller. */
export function removeItems(page: Page, index: number, count: number): void {
  for (let i = index; i < index + count; i++)
    page.bytes -= (page.names[i] as Binary).length + (page.values[i]?.length ?? 0);
  page.names = page.names.toSpliced(index, count);
  if (page.height === 0) page.values = page.values.toSpliced(index, count);
  else page.children = page.children.toSpliced(index, count);
  page.counts.splice(index, count);
}

/** Halves the page until no part is overfull. */
export function split(page: Page, bound: Binary = ''): readonly Bounded[] {
  if (!isOverfull(page)) return [[bound, page]];
  const { height, names, values, children, counts } = page;
  const part = (from: number, until?: number): Page =>
    pageOf(
      height,
      names.slice(from, until),
      values.slice(from, until),
      children.slice(from, until),
      counts.slice(from, until),
    );
  const middle = names.length >>> 1;
  const first = names[middle] as Binary;
  return [
    ...split(part(0, middle), bound),
    ...split(part(middle), height === 0 ? separator(names[middle - 1] as Binary, first) : first),
  ];
}

/** The shortest prefix of `right` that is above `left`, as a copy that does not keep a long name in memory. */
export function separator(left: Binary, right: Binary): Binary {
  let shared = 0;
  while (shared < left.length && left[shared] === right[shared]) shared++;
  return binaryOf(bufferOf(right.slice(0, shared + 1)));
}

/** Joins two neighbours. Undefined if the result would soon be split again. */
export function joined(left: Page, [bound, right]: Bounded): Page | undefined {
  if (weightOf(left) + weightOf(right) + bound.length > (3 * PAGE_BYTES) / 4) return undefined;
  const names = left.names.concat(left.height === 0 ? right.names : right.names.with(0, bound));
  return pageOf(
    left.height,
    names,
    left.values.concat(right.values),
    left.children.concat(right.children),
    left.counts.concat(right.counts),
  );
}
