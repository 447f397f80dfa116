/** All members are connected, but a backlog makes their replies take longer than a request's timeout. */
import { afterEach, expect, test, vi } from 'vitest';
import { NODE_CONTEXTS } from '../../../../packages/node/src/lifecycle/node-context.ts';
import { Scenario } from '../scenario.ts';

const TIMEOUT_MS = 5000;

let scenario: Scenario;
afterEach(() => scenario.end());

/** Returns the machines, and a function that sets how long each message takes. */
async function boot() {
  scenario = new Scenario(1, {
    nodes: 3,
    n: 3,
    r: 2,
    w: 2,
    mode: 'sloppy',
    datacenters: undefined,
    timeoutMs: TIMEOUT_MS,
  });
  await scenario.boot();
  await scenario.wait(5000);
  return { machines: scenario.cluster.machines, delay: (ms) => (scenario.network.delayMs = () => ms) };
}

/** Each machine gets a command every 250 ms, while a round trip grows to 8 s. Returns the errors and the longest wait. */
async function sendWhileBacklogGrows({ machines, delay }, commandOf) {
  const seen = { errors: new Set(), longestMs: 0, awaited: 0 };
  for (let step = 0; step < 200; step++) {
    delay(Math.min(4000, 1 + step * 30));
    for (const machine of machines) {
      const sentMs = scenario.nowMs;
      const socket = scenario.open(machine);
      seen.awaited++;
      socket.onValue = (reply) => {
        if (reply?.kind === 'error') seen.errors.add(reply.text.replace(/\d+ ms/, 'N ms'));
        seen.longestMs = Math.max(seen.longestMs, scenario.nowMs - sentMs);
        seen.awaited--;
      };
      socket.send(commandOf(`okey:${step}:${machine.id}`));
    }
    await scenario.wait(250);
  }
  delay(1);
  await scenario.until(() => seen.awaited === 0);
  return seen;
}

test('writes wait while replies keep arriving late', async () => {
  const { errors, longestMs } = await sendWhileBacklogGrows(await boot(), (key) => ['SET', key, 'value']);
  expect([...errors]).toEqual([]);
  expect(longestMs).toBeGreaterThan(TIMEOUT_MS);
});

test('reads wait while their node has no spare time', async () => {
  const cluster = await boot();
  for (const { node } of cluster.machines)
    vi.spyOn(NODE_CONTEXTS.get(node).running.quorum.parts.scheduler.clients, 'spare').mockReturnValue(0);
  const { errors, longestMs } = await sendWhileBacklogGrows(cluster, (key) => ['GET', key]);
  expect([...errors]).toEqual([]);
  expect(longestMs).toBeGreaterThan(TIMEOUT_MS);
});
