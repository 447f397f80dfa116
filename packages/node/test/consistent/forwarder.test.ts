import { expect, test } from 'vitest';
import { Forwarder } from '../../src/consistent/forwarder.ts';
import { MemoryAccount } from '../../src/resources/memory-account.ts';

const BYTES = 5_000_000;

test.each([
  { until: 'the client has read it', readBytes: BYTES, ticks: 1 },
  { until: 'its time is over', readBytes: 0, ticks: 10 },
])('an answer that fills the memory stays open until $until', ({ readBytes, ticks }) => {
  const [sent, memory] = [[], new MemoryAccount(BYTES / 2, { defer() {} })];
  const context = { memory, runtime: { random: { uint32: () => 1 } }, soon() {}, send: (_, body) => sent.push(body) };
  const forwarder = new Forwarder(context, () => '');
  forwarder.announced('leader', { term: 1, isServing: true });
  const { id } = forwarder.request({ kind: 'read', transactions: [] }, 5000, () => memory.add('replies', BYTES));
  const results = [{ status: 'ok', replies: [Buffer.alloc(BYTES)] }];
  forwarder.receive({ session: sent[0].session, term: 1, index: 1, answers: [{ id, results }] });
  forwarder.tick();
  expect([sent.at(-1).ids, forwarder.isIdle]).toEqual([[id], false]);
  memory.add('replies', -readBytes);
  for (let i = 0; i < ticks; i++) forwarder.tick();
  expect([sent.at(-1).ids, forwarder.isIdle]).toEqual([[], true]);
});
