import { expect, test } from 'vitest';
import { InputMemory } from '../../src/clients/input-memory.ts';
import { MemoryAccount } from '../../src/requests/memory-account.ts';

const MIB = 1024 ** 2;

test('a request that has grown large alone is completed before a later one begins', () => {
  const account = new MemoryAccount(48 * MIB, { defer: () => {} });
  const [first, second] = [1, 2].map(() => new InputMemory(account, { change: () => {} }, () => {}));
  expect(first.update(45 * MIB, 45 * MIB)).toBe(true);
  expect(second.update(MIB, 2 * MIB)).toBe(false);
  expect(first.update(46 * MIB, 46 * MIB)).toBe(true);
});
