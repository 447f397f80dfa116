import { expect, onTestFinished, test } from 'vitest';
import { SimulatedRuntime } from '../../world/simulated-runtime.ts';
import { Scenario } from '../scenario.ts';

test('a node that has warmed up coordinates its slots again before it asks for clients', async () => {
  const scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, gossipIntervalMs: 200 });
  onTestFinished(() => {
    delete SimulatedRuntime.prototype.warmUp;
    scenario.end();
  });
  await scenario.boot();
  await scenario.wait(20_000);
  const [first, third] = [scenario.machine(0), scenario.machine(2)];
  // Simulated clients do not count in a node's report, so this one claims 1000 reads a second.
  first.node.services.reports.own = () => {
    const clients = {
      bytesReceived: 0,
      latency: { reads: [scenario.nowMs], writes: [] },
      commands: { get: scenario.nowMs },
    };
    return JSON.stringify({ uptimeMs: scenario.nowMs, hintsPending: {}, clients });
  };
  const workload = Promise.withResolvers();
  SimulatedRuntime.prototype.warmUp = () => workload.promise;
  scenario.cluster.stop(third);
  await scenario.wait(2000);
  scenario.cluster.start(third);
  const isPassedOver = () => third.id in (first.node.services.stats().slowMembers ?? {});
  await scenario.until(() => third.node?.warmingUp?.startsWith('warming up') && isPassedOver());

  await scenario.wait(3000);
  expect(isPassedOver()).toBe(true);
  workload.resolve({ requests: 0, errors: 0 });
  await scenario.until(() => !isPassedOver());
  expect(third.node.warmingUp).toMatch(/^warming up/);
  await scenario.wait(4000);
  expect(third.node.warmingUp).toBeUndefined();
});
