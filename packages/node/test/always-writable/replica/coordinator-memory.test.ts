import { expect, it } from 'vitest';
import { CoordinatorMemory } from '../../../src/always-writable/replica/coordinator-memory.ts';
import { MemoryAccount } from '../../../src/resources/memory-account.ts';
import { MemoryInUse } from '../../../src/resources/request-budget.ts';
import { ManualTime } from '../../fakes/manual-time.ts';

const MIB = 1024 ** 2;
const requestOf = (n) => ({ slot: 0, n, origin: { id: { entry: 'n2' } }, operation: { type: 'put' } });

it('only a very large request waits until earlier writes are flushed and sent', () => {
  let backlogBytes = 20 * MIB;
  const memory = new CoordinatorMemory({
    timers: new ManualTime(),
    account: new MemoryAccount(64 * MIB, { defer() {} }),
    maxValueBytes: MIB,
    backlogBytes: () => backlogBytes,
    unsentReplyBytes: () => 0,
    lostOwner: () => undefined,
  });
  const taking = (bytes) => () => memory.check(requestOf(1), bytes, Infinity);
  expect(taking(20 * MIB)).toThrow(MemoryInUse);
  expect(taking(2 * MIB)).not.toThrow();
  backlogBytes = MIB;
  expect(taking(20 * MIB)).not.toThrow();
});

it('any large request waits while replies pile up', () => {
  const memory = new CoordinatorMemory({
    timers: new ManualTime(),
    account: new MemoryAccount(64 * MIB, { defer() {} }),
    maxValueBytes: MIB,
    unsentReplyBytes: () => 40 * MIB,
  });
  expect(() => memory.check(requestOf(1), 2 * MIB, Infinity)).toThrow(MemoryInUse);
});

it('a very large request waits while the unread replies exceed the account', () => {
  const account = new MemoryAccount(64 * MIB, { defer() {} });
  const memory = new CoordinatorMemory({
    timers: new ManualTime(),
    account,
    maxValueBytes: MIB,
    backlogBytes: () => 0,
    unsentReplyBytes: () => 0,
  });
  const taking = (bytes) => () => memory.check(requestOf(1), bytes, Infinity);
  account.add('replies', 64 * MIB);
  expect(taking(20 * MIB)).not.toThrow();
  account.add('replies', 1);
  expect(taking(20 * MIB)).toThrow(MemoryInUse);
  expect(taking(2 * MIB)).not.toThrow();
});

it('the pre-reads of long transactions take turns, and short ones pass them', () => {
  const account = new MemoryAccount(64 * MIB, { defer() {} });
  const memory = new CoordinatorMemory({ timers: new ManualTime(), account });
  const admits = (request, count) => memory.admitsPreRead(request, { commands: Array(count).fill(['HGET', 'k', 'f']) });
  const [first, second] = [requestOf(1), requestOf(2)];
  expect([admits(first, 2e5), admits(second, 2e5), admits({}, 1000), admits(first, 2e5)]).toEqual([
    true,
    false,
    true,
    true,
  ]);
  memory.release(first);
  expect([account.bytes, admits(second, 2e5)]).toEqual([0, true]);
});

/** Requests 1 and 2 are sent back while request 0 holds the memory. */
function withTwoWaiting() {
  const time = new ManualTime();
  const account = new MemoryAccount(64 * MIB, time);
  const backlog = { backlogBytes: () => 0, unsentReplyBytes: () => 0 };
  const memory = new CoordinatorMemory({
    ...backlog,
    account,
    timers: time,
    runBytes: 128 * MIB,
    maxValueBytes: MIB,
  });
  const [holder, sent] = [requestOf(0), []];
  const taking = (n) => () => memory.check(requestOf(n), 2 * MIB, Infinity);
  const ask = (n) => memory.ask(requestOf(n), (answer) => (answer === 'wait' ? ask(n) : sent.push([n, answer])));
  memory.hold(holder, 16 * MIB);
  for (const n of [1, 2]) {
    expect(taking(n)).toThrow(MemoryInUse);
    ask(n);
  }
  const pass = (durationMs) => {
    for (let ms = 0; ms < durationMs; ms += 10) time.advance(10);
    return sent.splice(0).flat();
  };
  return { memory, account, holder, taking, pass };
}

it('requests that were sent back get their permits in order, and no new one overtakes them', () => {
  const { memory, holder, taking, pass } = withTwoWaiting();
  expect(pass(60_000)).toEqual([]);
  memory.release(holder);
  expect(pass(100)).toEqual([1, 'send']);
  expect(taking(3)).toThrow(MemoryInUse);
  expect(taking(1)).not.toThrow();
  memory.release(requestOf(1));
  expect(pass(100)).toEqual([2, 'send']);
});

it('a permit that is not used lapses', () => {
  const { memory, account, holder, pass } = withTwoWaiting();
  memory.release(holder);
  expect([pass(12_000), account.bytes]).toEqual([[1, 'send', 2, 'send'], 0]);
});

it('the wait ends if the holder of the memory is stuck', () => {
  expect(withTwoWaiting().pass(125_000)).toEqual([1, 'stuck', 2, 'stuck']);
});
