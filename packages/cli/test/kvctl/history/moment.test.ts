import { readPosition } from '@kvd/node/internal';
import { expect, test } from 'vitest';
import { DISORDER_MS, UpToMoment } from '../../../src/kvctl/history/moment.ts';

const at = (stamp: number): string => `${stamp}-0@00000001`;

/** One transaction for each time, from that stamp on. */
function page(first: number, ...times: number[]) {
  const entries = times.map((timeMs, i) => ({ position: at(first + i), timeMs, isLast: true, changes: [] }));
  return { entries, position: entries.at(-1).position };
}

test('a restore to a time takes the earlier transactions that follow later ones', () => {
  const chooser = new UpToMoment(1000);
  const taken = [page(1, 900, 1500), page(3, 1000, 1600, 950)].flatMap((each) => chooser.take(each));
  expect(taken.map(({ timeMs }) => timeMs)).toEqual([900, 1000, 950]);
  expect(chooser).toMatchObject({ hasSkipped: true, hasReached: false });
});

test('it ends at a time up to which the changes are known, or far behind the moment', () => {
  const hasReached = (changes) => {
    const chooser = new UpToMoment(1000);
    chooser.take(changes);
    return chooser.hasReached;
  };
  const pages = [999, 1000].map((untilMs) => ({ ...page(1, 900), untilMs }));
  expect([...pages, page(1, 1000 + DISORDER_MS)].map(hasReached)).toEqual([false, true, true]);
});

test('a restore to a position ends once the log has reached it, even if no transaction is there', () => {
  const chooser = new UpToMoment(readPosition(at(5)));
  expect([chooser.take(page(3, 1, 1)).length, chooser.hasReached]).toEqual([2, false]);
  expect([chooser.take({ entries: [], position: at(5) }), chooser.hasReached]).toEqual([[], true]);
});
