import { expect, test } from 'vitest';
import { InputMemory } from '../../src/clients/input-memory.ts';
import { MemoryAccount } from '../../src/resources/memory-account.ts';

const MIB = 1024 ** 2;

test('a request that has grown large alone is completed before a later one begins', () => {
  const account = new MemoryAccount(48 * MIB, { defer: () => {} });
  const [first, second] = [1, 2].map(() => new InputMemory(account, { change: () => {} }, () => {}));
  expect(first.update(45 * MIB, 45 * MIB)).toBe(true);
  expect(second.update(MIB, 2 * MIB)).toBe(false);
  expect(first.update(46 * MIB, 46 * MIB)).toBe(true);
});

test.each([
  ['an open MULTI keeps', 44 * MIB, true],
  ['a pipeline loses', 0, false],
])('%s its turn when some of its commands are answered', (_, queuedBytes, goesOn) => {
  const account = new MemoryAccount(48 * MIB, { defer: () => {} });
  const [first, second] = [1, 2].map(() => new InputMemory(account, { change: () => {} }, () => {}));
  first.update(45 * MIB, 45 * MIB, queuedBytes);
  second.update(MIB, 2 * MIB);
  first.update(44 * MIB, 44 * MIB, queuedBytes);
  expect(first.update(46 * MIB, 46 * MIB, queuedBytes)).toBe(goesOn);
});
