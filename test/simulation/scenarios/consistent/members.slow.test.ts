import { expect, test } from 'vitest';
import { groupOf } from '../../consistent/replicas.ts';
import { isOk, textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { DatabaseScenario, errorLike, memberOf } from './database-scenario.ts';

async function change(scenario: DatabaseScenario, at: Machine, ...commands: readonly string[]): Promise<void> {
  for (const command of commands) {
    const reply = await scenario.send(at, 'KVD.CLUSTER', ...command.split(' '));
    expect(isOk(reply), textOf(reply)).toBe(true);
  }
}

async function applicant(scenario: DatabaseScenario): Promise<Machine> {
  const machine = scenario.cluster.join();
  await scenario.wait(2000);
  return machine;
}

test('one voter becomes three as nodes join', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 1, spares: 2 });
  const [a, b, c] = [scenario.machine(0), await applicant(scenario), await applicant(scenario)];
  await scenario.fill();
  await scenario.withoutErrors([a], async () => {
    await change(scenario, a, `JOIN ${b.id}`, `JOIN ${c.id}`, 'COMMIT');
    await scenario.eventually(() => memberOf(a).log.lastChange.membership.voters.length === 3);
  });
  await scenario.verify();
});

test.each(['leaves', 'is replaced'])('the leader %s while clients go on', async (how) => {
  const scenario = await DatabaseScenario.start({ nodes: how === 'leaves' ? 4 : 3, spares: 1 });
  const [a, b] = scenario.voters;
  const command = how === 'leaves' ? `LEAVE ${a.id}` : `REPLACE ${a.id} ${(await applicant(scenario)).id}`;
  await scenario.fill();
  const longestMs = await scenario.withoutErrors([b], async () => {
    await change(scenario, b, command, 'COMMIT');
    await scenario.eventually(() => a.hasLeft);
  });
  expect(longestMs).toBeLessThan(1000);
  expect(a.disk.hasReplica).toBe(false);
  await scenario.verify();
  expect(scenario.voters).toHaveLength(3);
});

test('another node takes the vote of a leader that is declared lost', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 4 });
  const [a, b] = scenario.voters;
  await scenario.withoutErrors([b], async () => {
    scenario.cluster.retire(a);
    await scenario.wait(3000);
    await change(scenario, b, `LOST ${a.id}`);
    await scenario.eventually(() => b.node.services.ring().member(a.id) === undefined);
  });
  await scenario.verify();
  expect(scenario.voters).toHaveLength(3);
});

test('the last voter serves again only after it is forced', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  await scenario.fill();
  for (const machine of [b, c]) scenario.cluster.retire(machine);
  await scenario.wait(20_000);
  expect(await scenario.append(a, 'x')).toEqual(errorLike(/^CLUSTERDOWN/));
  await change(scenario, a, 'FORCE YES');
  await scenario.verify();
});

test.each([1, 2, 3])('a new database starts although all nodes lose power when it has %d voters', async (count) => {
  const scenario = new DatabaseScenario();
  const { machines } = scenario.cluster;
  scenario.cluster.startAll();
  await scenario.eventually(() =>
    machines.some((each) => memberOf(each)?.log.lastChange.membership.voters.length === count),
  );
  scenario.kill(...machines);
  await scenario.verify();
});

test('with two data centres, the voters are in one, which serves without the other', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 4, n: 2, datacenters: 2, distanceMs: 40 });
  const { voters } = scenario;
  const remote = scenario.cluster.machines.filter(({ datacenter }) => datacenter !== voters[0].datacenter);
  expect(await scenario.append(remote[0], 'x')).toBe(1);
  scenario.cut(voters, remote);
  await scenario.withoutErrors(voters, () => scenario.wait(2500));
  expect(await scenario.append(remote[0], 'x')).toEqual(errorLike(/^CLUSTERDOWN/));
  await scenario.verify();
});

test("with three data centres, each has a voter, and the loss of the leader's is a delay", async () => {
  const scenario = await DatabaseScenario.start({ nodes: 6, n: 2, datacenters: 3, distanceMs: 40 });
  const homes = scenario.voters.map(({ datacenter }) => datacenter);
  expect(homes.toSorted()).toEqual(['dc1', 'dc2', 'dc3']);
  const { lost, others } = Object.groupBy(scenario.cluster.machines, ({ datacenter }) =>
    datacenter === homes[0] ? 'lost' : 'others',
  );
  const longestMs = await scenario.withoutErrors(others, async () => {
    scenario.cut(lost, others);
    await scenario.wait(3000);
  });
  expect(longestMs).toBeLessThan(3000);
  await scenario.verify();
});

test('a wiped first node with a slow clock does not replace the database of its grown cluster', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 1, spares: 2 });
  const [a, b, c] = [scenario.machine(0), await applicant(scenario), await applicant(scenario)];
  await change(scenario, a, `JOIN ${b.id}`, `JOIN ${c.id}`, 'COMMIT');
  await scenario.wait(8000);
  expect(await scenario.append(b, 'x')).toBe(1);
  scenario.isolate(a);
  a.clockFault.skewMs = -3_600_000;
  await scenario.restart(a, 'empty');
  // Its flags describe a cluster of one, so it starts a group that seems to be the older one.
  await scenario.untilLeads(a);
  await scenario.verify();
});

test('a wiped first node that knows of its cluster takes no write alone', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 1, spares: 2 });
  const [a, b, c] = [scenario.machine(0), await applicant(scenario), await applicant(scenario)];
  await change(scenario, a, `JOIN ${b.id}`, `JOIN ${c.id}`, 'COMMIT');
  await scenario.wait(8000);
  scenario.isolate(a);
  a.clusterState = 'existing';
  await scenario.restart(a, 'empty');
  expect(await scenario.append(a, 'x')).toMatchObject({ text: expect.stringContaining('CLUSTERDOWN') });
  await scenario.verify();
});

test.each([false, true])('voters that were forced out refuse requests (peer secret: %s)', async (peerSecret) => {
  const scenario = await DatabaseScenario.start({ peerSecret });
  const [a, b, c] = scenario.voters;
  expect(await scenario.append(a, 'x')).toBe(1);
  scenario.cut([a], [b, c]);
  await scenario.wait(20_000);
  await change(scenario, a, 'FORCE YES');
  await scenario.untilLeads(a);
  const refusal = errorLike(/^CLUSTERDOWN.*cluster force.*empty directory and --join/);
  await scenario.withoutErrors([a], async () => {
    scenario.network.mendAll();
    await scenario.wait(6000);
  });
  expect([await scenario.append(b, 'x'), await scenario.read(c, 'x')]).toEqual([refusal, refusal]);
  for (const machine of [b, c]) await scenario.restart(machine);
  expect(await scenario.append(c, 'x')).toEqual(refusal);
  expect(await scenario.append(a, 'x')).toBe(2);
});

test('no member that goes on takes itself for forced out', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 4 });
  const [a, b, c] = scenario.voters;
  for (const machine of [b, c]) scenario.cluster.retire(machine);
  await scenario.wait(20_000);
  await change(scenario, a, 'FORCE YES');
  for (let step = 0; step < 40; step++) {
    await scenario.wait(25);
    for (const machine of scenario.cluster.up) expect(`${groupOf(machine).status.problem}`).not.toContain('force');
  }
  await scenario.verify();
});

test.each(['restart', 'are reconnected'])('two lost voters that %s do not serve their old data', async (how) => {
  const scenario = await DatabaseScenario.start({ nodes: 5 });
  const [a, b, c] = scenario.voters;
  const others = scenario.cluster.machines.filter((machine) => machine !== a && machine !== b);
  if (how === 'restart') scenario.kill(a, b);
  else scenario.cut([a, b], others);
  await scenario.wait(5000);
  await change(scenario, c, `LOST ${a.id}`, `LOST ${b.id}`);
  await scenario.eventually(() => c.node.services.ring().members.length === 3 && !groupOf(c).status.problem);
  expect(await scenario.append(c, 'x')).toBe(1);
  scenario.network.mendAll();
  scenario.cluster.startAll();
  await scenario.eventually(() => a.hasLeft || (a.isUp && (how === 'restart' || !a.node.services.ring().member(a.id))));
  if (a.isUp) expect(await scenario.append(a, 'x')).not.toBe(1);
  await scenario.eventually(() => a.hasLeft && b.hasLeft);
  await scenario.verify();
});

test('a node that has left serves its clients until it stops', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 4 });
  const [a, b] = scenario.voters;
  await change(scenario, a, `LEAVE ${b.id}`, 'COMMIT');
  await scenario.eventually(() => b.node.services.ring().member(b.id) === undefined);
  for (let length = 1; b.isUp; length++) {
    expect(await scenario.append(b, 'x')).toBe(length);
    await scenario.wait(130);
  }
  await scenario.eventually(() => b.hasLeft);
  await scenario.verify();
});

test('nodes that are cut off from only the leader reach it through another', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 4 });
  const [a, b] = scenario.voters;
  const cutOff = scenario.cluster.machines.filter((machine) => machine !== a && machine !== b);
  const longestMs = await scenario.withoutErrors(cutOff, async () => {
    scenario.cut([a], cutOff);
    await scenario.wait(9000);
    scenario.network.mendAll();
    await scenario.settle();
    scenario.kill(b);
    await scenario.wait(2000);
  });
  expect(longestMs).toBeLessThan(3000);
  await scenario.verify();
});

test('a database without any replica restarts only if the operator accepts that it is empty', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 4 });
  const { voters } = scenario;
  for (const machine of voters) scenario.cluster.retire(machine);
  const [last] = scenario.cluster.up;
  await scenario.wait(20_000);
  await change(scenario, last, 'FORCE YES');
  const recover = (...words: string[]) => scenario.send(last, 'KVD.DATABASE', 'RECOVER', '1', ...words);
  expect(await recover()).toEqual(errorLike(/no readable replica.*recover 1 --empty/));
  expect(await recover('YES')).toEqual(errorLike(/syntax/));
  expect(groupOf(last).status).toMatchObject({ leader: null, advice: expect.stringContaining('backup') });
  expect(isOk(await recover('EMPTY'))).toBe(true);
  expect(await scenario.append(last, 'x')).toBe(1);
});

test('the status has no lag for a voter that the leader has not heard, and none without a leader', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  const lags = () => Object.fromEntries(groupOf(c).status.replicas.map(({ node, lag }) => [node, lag]));
  scenario.kill(a);
  await scenario.wait(4000);
  expect(lags()).toEqual({ [a.id]: null, [b.id]: 0, [c.id]: 0 });
  scenario.kill(b);
  await scenario.wait(4000);
  expect(Object.values(lags())).toEqual([null, null, null]);
});

test('a recovery names the missing members before kvctl times out', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  scenario.kill(a, b);
  await scenario.wait(2000);
  const startMs = scenario.nowMs;
  expect(await scenario.send(c, 'KVD.DATABASE', 'RECOVER', '1')).toEqual(errorLike(/no answer from.*every member/));
  expect(scenario.nowMs - startMs).toBeLessThan(4000);
});

test('the previews of a change and of a forced ring name the voters', async () => {
  const scenario = await DatabaseScenario.start({ nodes: 4, n: 2, datacenters: 2 });
  const { voters } = scenario;
  const remote = scenario.cluster.machines.filter((machine) => !voters.includes(machine));
  const [before, after] = [voters, remote].map((machines) => machines.map(({ id }) => id).sort());
  const preview = async (action: string) =>
    JSON.parse(String(await scenario.send(remote[0], 'KVD.CLUSTER', action))).consistent;
  await change(scenario, remote[0], `HOME ${remote[0].datacenter}`);
  await scenario.until(() => remote[0].node.services.ring().home.former === undefined);
  await change(scenario, remote[0], `LEAVE ${before.join(' ')}`);
  expect(await preview('PLAN')).toEqual([{ database: 1, keys: 0, voters: before, planned: after }]);
  scenario.kill(...voters);
  await scenario.wait(20_000);
  expect(await preview('FORCE')).toMatchObject([{ database: 1, voters: before }]);
});
