import { expect, test } from 'vitest';
import { Failovers } from '../../../src/always-writable/retries/failovers.ts';

test('a write goes to the next candidate when its silent coordinator is lost after another has failed', () => {
  const [sent, outcomes] = [[], []];
  const failovers = new Failovers(
    'entry',
    { reachable: () => true, isResponsive: () => false },
    {
      ...{ wakeAt() {}, hybridNow: () => 1, mayOverrun: () => false },
      send: (node) => sent.push(node),
      finish: (_, { status }) => outcomes.push(status),
    },
  );
  const write = {
    ...{ address: Buffer.alloc(16), operation: { type: 'put' }, candidates: ['a', 'b', 'c'] },
    ...{ consistency: { timeoutMs: 4000 }, deadline: 4000 },
  };
  failovers.start(write, 0);
  failovers.silent(write.failover, 1000);
  failovers.answer(write.failover, 'b', { status: 'failed', reason: 'outdated', detail: '' }, 1001);
  failovers.unreachable('a', 1002);
  failovers.answer(write.failover, 'c', { status: 'ok', result: { applied: true } }, 1003);
  expect([sent, outcomes]).toEqual([['a', 'b', 'c'], ['ok']]);
});
