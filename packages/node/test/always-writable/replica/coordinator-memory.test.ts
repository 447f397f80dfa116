import { expect, it } from 'vitest';
import { CoordinatorMemory } from '../../../src/always-writable/replica/coordinator-memory.ts';
import { MemoryInUse } from '../../../src/resources/request-budget.ts';
import { MemoryAccount } from '../../../src/resources/memory-account.ts';

const MIB = 1024 ** 2;

it('only a very large request waits until earlier writes are flushed and sent', () => {
  let backlogBytes = 20 * MIB;
  const memory = new CoordinatorMemory({
    account: new MemoryAccount(64 * MIB, { defer() {} }),
    maxValueBytes: MIB,
    backlogBytes: () => backlogBytes,
    unsentReplyBytes: () => 0,
    lostOwner: () => undefined,
  });
  const taking = (bytes) => () => memory.check({ slot: 0 }, bytes, Infinity);
  expect(taking(20 * MIB)).toThrow(MemoryInUse);
  expect(taking(2 * MIB)).not.toThrow();
  backlogBytes = MIB;
  expect(taking(20 * MIB)).not.toThrow();
});

it('any large request waits while replies pile up', () => {
  const memory = new CoordinatorMemory({
    account: new MemoryAccount(64 * MIB, { defer() {} }),
    maxValueBytes: MIB,
    unsentReplyBytes: () => 40 * MIB,
  });
  expect(() => memory.check({ slot: 0 }, 2 * MIB, Infinity)).toThrow(MemoryInUse);
});

it('a very large request waits while the unread replies exceed the account', () => {
  const account = new MemoryAccount(64 * MIB, { defer() {} });
  const memory = new CoordinatorMemory({
    account,
    maxValueBytes: MIB,
    backlogBytes: () => 0,
    unsentReplyBytes: () => 0,
  });
  const taking = (bytes) => () => memory.check({ slot: 0 }, bytes, Infinity);
  account.add('replies', 64 * MIB);
  expect(taking(20 * MIB)).not.toThrow();
  account.add('replies', 1);
  expect(taking(20 * MIB)).toThrow(MemoryInUse);
  expect(taking(2 * MIB)).not.toThrow();
});

it('the pre-reads of long transactions take turns, and short ones pass them', () => {
  const account = new MemoryAccount(64 * MIB, { defer() {} });
  const memory = new CoordinatorMemory({ account });
  const admits = (request, count) => memory.admitsPreRead(request, { commands: Array(count).fill(['HGET', 'k', 'f']) });
  const [first, second] = [{}, {}];
  expect([admits(first, 2e5), admits(second, 2e5), admits({}, 1000), admits(first, 2e5)]).toEqual([
    true,
    false,
    true,
    true,
  ]);
  memory.release(first);
  expect([account.bytes, admits(second, 2e5)]).toEqual([0, true]);
});
