import { expect, test } from 'vitest';
import { UndeclaredKeys } from '../../../src/always-writable/quorum/undeclared-keys.ts';

const KEY = Buffer.from('undeclared');
const DECLARED = { records: [], collections: [] };

test.each([
  { run: 'finished', isEqual: false, isAccepted: true },
  { run: 'unfinished', isEqual: true, isAccepted: true },
  { run: 'unfinished', isEqual: false, isAccepted: false },
])('a script that is sent again goes on from its $run run (equal copies: $isEqual)', ({ run, isEqual, isAccepted }) => {
  const comparisons = [true, isEqual];
  const keys = new UndeclaredKeys({ now: () => 0, replan() {}, compareSlot: (_, done) => done(comparisons.shift()) });
  const [first, again] = [1, 2].map(() => ({ slot: 1, address: Buffer.from('k'), operation: { type: 'commands' } }));
  const guard = (write) => keys.guard(write, {}, keys.withFound(write, DECLARED).collections, () => true);
  expect([guard(first)([KEY], run === 'unfinished'), keys.runsAgain(first)]).toEqual([false, true]);
  keys.suspend(first);
  keys.release(first);
  expect(keys.isSuspended(again)).toBe(true);
  keys.takeOver(again, {});
  expect([guard(again)([KEY]), keys.isSuspended(again)]).toEqual([isAccepted, false]);
});
