/**
 * Checks whether the pages for some work are at hand, in a tree that is being fetched from another shard. A check visits
 * all of them that it can reach, so the next round fetches a whole level of the tree.
 */
import type { Range } from '@kvd/redis';
import type { Binary } from './binary.ts';
import { childWithName, childWithRank, countBefore } from './page.ts';
import type { Page, PageNeed } from './records.ts';

export interface PartialPages {
  get(number: number): Page;
  /** If it returns false, the page will be fetched, and the present run does not count. */
  has(number: number, need: PageNeed): boolean;
}

export function needOfChild({ height, counts }: Page, index: number, omitsValues = false): PageNeed {
  if (height > 1 || counts[index] !== 1) return 'page';
  return omitsValues ? 'outline' : 'element';
}

/** Here the range includes `until`. */
export function hasNames(pages: PartialPages, page: Page, range: Range<Binary>): boolean {
  if (page.height === 0) return true;
  const { from, until, omitsValues } = range;
  const last = until === undefined ? page.children.length - 1 : childWithName(page, until);
  let hasAll = true;
  for (let index = from === undefined ? 0 : childWithName(page, from); index <= last; index++) {
    const number = page.children[index] as number;
    const isHere = pages.has(number, needOfChild(page, index, omitsValues));
    if (!isHere || (page.height > 1 && !hasNames(pages, pages.get(number), range))) hasAll = false;
  }
  return hasAll;
}

/** The ranks may reach beyond the page on both sides. */
export function hasRanks(
  pages: PartialPages,
  page: Page,
  [first, count]: readonly [first: number, count: number],
  omitsValues = false,
): boolean {
  if (page.height === 0 || count <= 0) return true;
  const last = childWithRank(page, first + count - 1);
  let hasAll = true;
  for (let index = childWithRank(page, first); index <= last; index++) {
    const number = page.children[index] as number;
    if (!pages.has(number, needOfChild(page, index, omitsValues))) hasAll = false;
    else if (page.height > 1)
      hasAll = hasRanks(pages, pages.get(number), [first - countBefore(page, index), count], omitsValues) && hasAll;
  }
  return hasAll;
}
