/** What clients see when nodes fail. Several cases are faults that Jepsen found in Redis-Raft. */
import { expect, test } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import { DatabaseScenario, errorLike, memberOf } from './database-scenario.ts';

test.each([
  ['is killed', 1000, (scenario, leader) => scenario.kill(leader)],
  ['pauses', 3000, (_, leader) => leader.process.pause()],
  ['is cut off', 3000, (scenario, leader) => scenario.isolate(leader)],
  ['loses power', 3000, (scenario, leader) => scenario.cluster.crash(leader, 'random', true)],
  ['has a stalled disk', 3000, (_, leader) => leader.disk.stall(4000)],
  ['cannot write', 3000, (_, leader) => leader.disk.setFailing('full', true)],
])('a leader that %s delays clients by less than %d ms', async (_, limitMs, strike) => {
  // With seed 1, the failover after the kill takes a little over a second.
  const scenario = await DatabaseScenario.start({}, 2);
  const [leader, ...others] = scenario.voters;
  const longestMs = await scenario.withoutErrors(others, async () => {
    strike(scenario, leader);
    await scenario.wait(3500);
  });
  expect(longestMs).toBeLessThan(limitMs);
  expect(others).toContain(scenario.voters[0]);
  await scenario.verify();
});

test('a leader that is stopped hands over first', async () => {
  const scenario = await DatabaseScenario.start();
  const [leader, ...others] = scenario.voters;
  await scenario.wait(1000);
  // Only a handover starts an election without a pre-vote.
  scenario.drops = ({ type }) => type === 'pre-vote';
  const longestMs = await scenario.withoutErrors(others, async () => {
    scenario.cluster.stop(leader);
    await scenario.eventually(() => leader.state === 'down');
    await scenario.wait(500);
  });
  expect(longestMs).toBeLessThan(300);
  await scenario.verify();
});

test('the minority refuses, and its return causes no election', async () => {
  const scenario = await DatabaseScenario.start();
  const [[a, b, c], { term }] = [scenario.voters, scenario.status];
  scenario.isolate(c);
  await scenario.withoutErrors([a, b], () => scenario.wait(2000));
  const refusal = errorLike(new RegExp(`^CLUSTERDOWN.* needs a majority .* no answer from .*${a.id}`));
  expect(await scenario.append(c, 'x')).toEqual(refusal);
  expect(await scenario.read(c, 'x')).toEqual(refusal);
  await scenario.verify();
  expect(scenario.status.term).toBe(term);
});

test('a write that is committed but not answered is reported as uncertain', async () => {
  const scenario = await DatabaseScenario.start({ timeoutMs: 1500 });
  const [a, b] = scenario.voters;
  scenario.drops = ({ type }) => type === 'answers';
  expect(await scenario.append(b, 'x')).toEqual(errorLike(/^UNCERTAIN/));
  expect(await scenario.read(a, 'x')).toHaveLength(1);
  await scenario.verify();
});

test('a blocked client gets its element from the next leader', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  const pop = scenario.client(b, (link) => scenario.workload.pop(link, 0));
  await scenario.wait(600);
  scenario.drops = ({ from, to, type }) => from === a && to === b && type === 'answers';
  await scenario.finish(scenario.client(c, (link) => scenario.workload.push(link)));
  scenario.kill(a);
  expect(textOf(await scenario.finish(pop))).toBe('queue,e0');
  await scenario.verify();
});

test('the first read after all nodes have lost power sees the last write', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  await scenario.append(a, 'x');
  scenario.kill(a, b, c);
  await scenario.restart(b);
  const read = scenario.client(b, (link) => scenario.workload.read(link, ['x']));
  await scenario.restart(c);
  expect(await scenario.finish(read)).toHaveLength(1);
  await scenario.verify();
});

test('an answer for an earlier process of a node reaches no client', async () => {
  const scenario = await DatabaseScenario.start();
  const [, b] = scenario.voters;
  const answers = [];
  scenario.drops = (delivery) => delivery.type === 'answers' && answers.push(delivery) > 0;
  void scenario.beginAppend(b, 'x');
  await scenario.eventually(() => answers.length === 1);
  await scenario.restart(b);
  const read = scenario.client(b, (link) => scenario.workload.read(link, ['y']));
  await scenario.eventually(() => answers.length === 2);
  scenario.drops = () => false;
  answers[0].repeat();
  expect(await scenario.finish(read)).toEqual([]);
  await scenario.verify();
});

test('a write adds one log entry, and a healthy cluster keeps its leader', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b] = scenario.voters;
  const before = memberOf(a).log.lastIndex;
  await scenario.append(b, 'x');
  await scenario.wait(15_000);
  expect(memberOf(a).log.lastIndex).toBe(before + 1);
});
