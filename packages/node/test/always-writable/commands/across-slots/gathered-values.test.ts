import { expect, test } from 'vitest';
import { GatheredValues } from '../../../../src/always-writable/commands/across-slots/gathered-values.ts';
import { MemoryAccount } from '../../../../src/resources/memory-account.ts';

test('commands whose values would exceed the account together read in turn', () => {
  const due = [];
  const account = new MemoryAccount(1000, { defer: (callback) => due.push(callback) });
  const turn = () => due.splice(0).map((callback) => callback());
  const [first, second] = [0, 1].map(() => Object.assign(new GatheredValues(account, 10), { bytes: 40, count: 1 }));
  const read = [];
  for (const name of ['a', 'b']) first.whenReserved(() => read.push(name));
  second.whenReserved(() => read.push('c'));
  turn();
  expect(read).toEqual(['a', 'b']);
  first.release();
  turn();
  second.release();
  expect([read, account.bytes]).toEqual([['a', 'b', 'c'], 0]);
});
