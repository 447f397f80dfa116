import { expect, test } from 'vitest';
import { MemoryAccount } from '../../src/resources/memory-account.ts';
import { MemoryGate, STUCK_MS } from '../../src/resources/memory-gate.ts';
import { ManualTime } from '../fakes/manual-time.ts';

/** The account has memory for one run at a time. */
function scene(isDrained) {
  const time = new ManualTime();
  const account = new MemoryAccount(100, time);
  const gate = new MemoryGate({ account, runBytes: 60, isDrained });
  const [requests, started] = [[{}, {}], []];
  for (const [i, request] of requests.entries()) gate.awaitTurn(request, () => started.push(i));
  const pass = (ms) => {
    for (let passed = 100; passed < ms; passed += 100) {
      time.advance(100);
      gate.tick(100);
    }
    time.advance(100);
    return gate.tick(100);
  };
  return { account, gate, requests, started, pass };
}

test('requests run in turns, and give their memory back', () => {
  const { account, gate, requests, started, pass } = scene();
  expect([pass(100), started]).toEqual(['waiting', [0]]);
  gate.release(requests[0]);
  expect([pass(100), started]).toEqual(['idle', [0, 1]]);
  gate.release(requests[1]);
  expect(account.bytes).toBe(0);
});

test('a request whose backlog does not drain lets the next one go first', () => {
  const { requests, started, pass } = scene((request) => request === requests[1]);
  pass(4000);
  expect(started).toEqual([]);
  pass(2000);
  expect(started).toEqual([1]);
});

test.each([
  ['its holder keeps the memory', undefined],
  ['no backlog drains', () => false],
])('the gate is stuck if %s', (_, isDrained) => {
  const { pass } = scene(isDrained);
  expect([pass(STUCK_MS - 1000), pass(2000)]).toEqual(['waiting', 'stuck']);
});
