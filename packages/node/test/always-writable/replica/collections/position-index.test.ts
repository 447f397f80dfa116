import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  Summaries,
  type SummariesDependencies,
} from '../../../../src/always-writable/replica/collections/summaries.ts';
import { PositionIndex, placeIn } from '../../../../src/always-writable/replica/collections/position-index.ts';
import { addressOf } from '../local-node.ts';

const NUMBERS = 2000;
const NAMES = Array.from({ length: NUMBERS + 500 }, (_, i) => Buffer.from(String(i).padStart(6, '0')));

const namesOf = (there: ReadonlySet<number>): Buffer[] => NAMES.filter((_, number) => there.has(number));

/** Counts the next hundred parts, as who asks for a place does. */
function countOn(order: PositionIndex, there: ReadonlySet<number>): void {
  const { from, until } = order.uncounted ?? {};
  const names = namesOf(there);
  const first = from === undefined ? 0 : placeIn(names, from);
  order.count(names.slice(first, Math.min(first + 100, until === undefined ? Infinity : placeIn(names, until))));
}

/** Parts with neighbouring names come or go, and then some are counted. */
const change = fc.record({
  from: fc.nat(NUMBERS),
  length: fc.integer({ min: 1, max: 500 }),
  isNew: fc.boolean(),
  counts: fc.nat(4),
});

test('every part is found by its place, and its place by its name, whatever comes and goes', async () => {
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 15 }), (changes) => {
      const there = new Set<number>();
      const order = new PositionIndex();
      for (const { from, length, isNew, counts } of changes) {
        for (let number = from; number < from + length; number++) {
          if (isNew === there.has(number)) continue;
          if (isNew) there.add(number);
          else there.delete(number);
          order.changed(NAMES[number] as Buffer, isNew ? 1 : -1);
        }
        for (let i = 0; i < counts && order.uncounted !== undefined; i++) countOn(order, there);
      }
      while (order.uncounted !== undefined) countOn(order, there);
      const names = namesOf(there);
      const isRight = names.every((name, place) => {
        const [found, before] = [order.find(place), order.before(name)];
        // The others of its block are passed one by one.
        const isFound = found !== undefined && found.pass < 256 && placeIn(names, found.from) + found.pass === place;
        return isFound && before !== undefined && before.count === placeIn(names, before.from);
      });
      expect(isRight).toBe(true);
    }),
    { numRuns: 60 },
  );
});

test('what was found out about a collection in use is kept, however many others are read (the end of its list was looked for again)', () => {
  const engine = { getSync: () => undefined };
  const summaries = new Summaries({ engine, memory: { summariesBytes: 9 << 20 } } as unknown as SummariesDependencies);
  const [list, first] = [addressOf('list'), Buffer.from('a')];
  summaries.endsAt(list, false, first);
  for (let i = 0; i < 20_000; i++) {
    summaries.of(addressOf(`other${i}`));
    if (i % 1000 === 0) summaries.of(list);
  }
  expect(summaries.of(list).from).toBe(first);
});
