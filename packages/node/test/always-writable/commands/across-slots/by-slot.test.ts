import { expect, test } from 'vitest';
import { runBySlot, summed } from '../../../../src/always-writable/commands/across-slots/by-slot.ts';

test('a command on very many keys has only a few thousand in flight', () => {
  const args = ['EXISTS', ...Array.from({ length: 20_000 }, (_, i) => `{${i % 100}}${i}`)].map((s) => Buffer.from(s));
  const scheduler = { isSpent: false, later: (work) => work() };
  const services = { scheduler, database: 0, keyspaceOf: () => 'default', generation: () => 0 };
  const [open, replies] = [[], []];
  const runGroup = (group, keys) => open.push(() => group.reply(keys.length));
  runBySlot({ args, services, reply: (sum) => replies.push(sum) }, { width: 1, isWrite: false, runGroup, ...summed() });
  expect(open.length * 200).toBeLessThan(3000);
  while (open.length > 0) open.shift()();
  expect(replies).toEqual([20_000]);
});
