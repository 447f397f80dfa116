import { expect, test } from 'vitest';
import { Flushes } from './flushes.ts';

test('of two writes that begin in the instant in which a flush ends, it may drop only the one that began before', () => {
  const flushes = new Flushes();
  Object.assign(flushes.begin([0], 10), { result: 'ok', endMs: 20, writesBegun: 8 });
  const check = (number) => () => flushes.checkDropped({ key: 'k1', startMs: 20, number });
  expect(check(7)).not.toThrow();
  expect(check(8)).toThrow(/no flush of database 0 was under way/);
});
