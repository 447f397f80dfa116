import { expect, it } from 'vitest';
import { RecentRequests } from '../../../src/always-writable/retries/request-ids.ts';

const id = (entry, n) => ({ entry, incarnation: 1, n });

it('recognizes an id for at least ten seconds, and forgets it in the end', () => {
  const recent = new RecentRequests();
  expect([recent.add(id('a', 1), 0), recent.add(id('b', 1), 0), recent.add(id('a', 2), 9999)]).toEqual([
    true,
    true,
    true,
  ]);
  expect([recent.add(id('a', 1), 9999), recent.add(id('a', 2), 19_998)]).toEqual([false, false]);
  expect(recent.add(id('a', 1), 30_000)).toBe(true);
});
