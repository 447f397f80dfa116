/** A member with a new directory compares with the others before it answers reads. A read that needs it waits for that a moment. */
import { afterEach, expect, it } from 'vitest';
import { Scenario } from './scenario.ts';
import { textOf } from './workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

it.each([
  [['GET', 'k1'], 'null'],
  [['HGETALL', 'uh1'], ''],
])('a read does not fail in the moment at which the second of two members starts: %j', async (words, reply) => {
  scenario = new Scenario(1, { nodes: 2, n: 2, r: 2, w: 2, mode: 'sloppy' });
  const [first, second] = [scenario.machine(0), scenario.machine(1)];
  scenario.network.slowness.set(second.host, 20);
  scenario.cluster.start(first);
  await scenario.wait(5000);
  scenario.cluster.start(second);
  await scenario.until(() => first.node?.services.reachable(second.id) === true);
  expect(textOf(await scenario.send(first, ...words))).toBe(reply);
});
