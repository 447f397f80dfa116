/** A member with a new directory compares with the others before it answers reads. A read that needs it waits for that a moment. */
import { afterEach, expect, it } from 'vitest';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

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

it.each([
  { nodes: 3, lateMs: 6000 },
  { nodes: 3, lateMs: 9000 },
  { nodes: 3, lateMs: 21_000 },
  { nodes: 5, lateMs: 12_000 },
])(
  'a new cluster of $nodes keeps ring epoch 1 when its last member starts $lateMs ms late',
  async ({ nodes, lateMs }) => {
    scenario = new Scenario(1, { nodes, n: 3, r: 2, w: 2, mode: 'sloppy' });
    const { machines } = scenario.cluster;
    for (const machine of machines.slice(0, -1)) scenario.cluster.start(machine);
    await scenario.wait(lateMs);
    scenario.cluster.start(scenario.machine(nodes - 1));
    await scenario.wait(20_000);
    expect(machines.map(({ node }) => node?.services.ring().epoch)).toEqual(machines.map(() => 1));
  },
);

it('a member that never hears one of the others gets its vote from a new ring', async () => {
  scenario = new Scenario(1, { nodes: 5, n: 3, r: 2, w: 2, mode: 'sloppy' });
  const apart = [scenario.machine(3), scenario.machine(4)] as const;
  scenario.cut([apart[0]], [apart[1]]);
  await scenario.boot();
  await scenario.wait(20_000);
  const named = scenario
    .machine(0)
    .node?.services.ring()
    .members.filter(({ directory }) => directory !== undefined);
  expect(named?.map(({ id }) => id)).toEqual(apart.map(({ id }) => id));
});

it('all members hear at once that a rebuild has ended, so that they choose the same coordinators', async () => {
  scenario = new Scenario(1, { nodes: 5, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000 });
  const { machines } = scenario.cluster;
  const healthOf = (of, at) => at.node?.services.members().find(({ id }) => id === of.id)?.health;
  for (const machine of machines) scenario.cluster.start(machine);
  await scenario.until(() => machines.every((machine) => machine.isUp && healthOf(machine, machine) === 'OK'));
  await scenario.wait(50);
  const heard = machines.flatMap((of) => machines.map((at) => healthOf(of, at)));
  expect(heard.filter((health) => health.startsWith('FILLING'))).toEqual([]);
});
