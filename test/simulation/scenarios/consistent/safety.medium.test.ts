/** Orders of events that seeds rarely reach. test/mutants/consistent-mutants.ts names these tests. */
import { expect, test } from 'vitest';
import { DatabaseScenario, type Delivery, errorLike, memberOf } from './database-scenario.ts';

test('a write is not answered before its commit', async () => {
  const scenario = await DatabaseScenario.start({ timeoutMs: 2500 });
  const [a, b] = scenario.voters;
  scenario.isolate(a);
  const reply = await scenario.append(a, 'x');
  await scenario.append(b, 'y');
  await scenario.verify();
  expect(reply).toEqual(errorLike(/^UNCERTAIN/));
});

test('a deposed leader serves no read', async () => {
  const scenario = await DatabaseScenario.start({ timeoutMs: 2500 });
  const [a, b] = scenario.voters;
  await scenario.append(a, 'x');
  a.process.pause();
  scenario.isolate(a);
  expect(await scenario.append(b, 'x')).toBe(2);
  a.process.resume();
  await scenario.read(a, 'x');
  await scenario.verify();
});

test('a restarted voter does not vote twice in a term', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  const requests = new Map<unknown, Delivery>();
  // Both b and c become candidates of the next term, and their requests to a are delayed.
  scenario.drops = (delivery) => {
    const { from, to, type } = delivery;
    if (type === 'vote' && to === a) requests.set(from, delivery);
    return !(type === 'pre-vote-granted' || (type === 'pre-vote' && to === a && !requests.has(from)));
  };
  await scenario.eventually(() => requests.size === 2);
  const granted: string[] = [];
  scenario.drops = ({ to, type }) => {
    if (type === 'vote-granted') granted.push(to.id);
    return !(type === 'vote-granted' || (type === 'vote' && to === a));
  };
  for (const candidate of [b, c]) {
    await scenario.restart(a);
    await scenario.wait(1000);
    requests.get(candidate).repeat();
    await scenario.wait(300);
  }
  await scenario.verify();
  expect(granted).toEqual([b.id]);
});

/** Figure 8 of the Raft paper. A large write keeps the first entry of a's second term out of the message with x. */
test('an entry of an earlier term is not committed by counting its copies', async () => {
  const scenario = await DatabaseScenario.start({ timeoutMs: 500 });
  const [a, b, c] = scenario.voters;
  const before = memberOf(a).log.lastIndex;
  scenario.drops = ({ from, type }) => type === 'append' || (type === 'pre-vote' && from !== c);
  void scenario.beginAppend(a, 'x');
  await scenario.wait(10);
  await scenario.append(a, 'large', 600_000);
  scenario.kill(a);
  await scenario.eventually(() => memberOf(c).log.lastIndex > before);
  await scenario.wait(300);
  scenario.kill(c);

  scenario.drops = ({ type, body }) =>
    type === 'append' && body.message.body.entries.some((entry) => entry.type === 'no-op');
  await scenario.restart(a);
  await scenario.eventually(() => memberOf(b).log.lastIndex > before);
  await scenario.wait(500);
  const applied = [a, b].map((machine) => memberOf(machine).log.appliedIndex);
  scenario.kill(a);

  scenario.drops = () => false;
  await scenario.restart(c);
  await scenario.untilLeads(c);
  expect(await scenario.read(c, 'x')).toEqual([]);
  expect(applied).toEqual([before, before]);
  await scenario.verify();
});

test('a leader that returns has dropped its cache', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b] = scenario.voters;
  await scenario.append(a, 'x');
  scenario.isolate(a);
  expect(await scenario.append(b, 'x')).toBe(2);
  scenario.network.mendAll();
  await scenario.settle();
  await scenario.untilLeads(a);
  await scenario.verify();
});

test('a leader that was filled by a snapshot does not repeat a write', async () => {
  const scenario = await DatabaseScenario.start({ timeoutMs: 30_000 });
  const [a, b, c] = scenario.voters;
  scenario.drops = ({ from, type }) => (type === 'answers' && from === a) || (type === 'pre-vote' && from === b);
  const unanswered = scenario.beginAppend(b, 'x');
  await scenario.fill();
  await scenario.restart(c, 'empty');
  await scenario.eventually(() => memberOf(c)?.log.lastChange.membership.voters.includes(memberOf(c).id));
  scenario.kill(a);
  await scenario.finish(unanswered);
  await scenario.read(b, 'x');
  expect(() => scenario.workload.check()).not.toThrow();
  await scenario.verify();
});

test('a write takes effect once if its leader fails between its log entries', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b] = scenario.voters;
  const before = memberOf(a).log.lastIndex;
  scenario.drops = ({ from, type, body }) =>
    from === a && type === 'append' && body.message.body.previous.index > before;
  const write = scenario.client(b, (link) => scenario.workload.append(link, ['x', 'y'], 200_000));
  await scenario.wait(300);
  expect(memberOf(b).log.lastIndex).toBeGreaterThan(before);
  scenario.kill(a);
  expect(await scenario.finish(write)).toEqual([1, 1]);
  await scenario.verify();
});

test('a write takes effect once if old messages of its node arrive again', async () => {
  const scenario = await DatabaseScenario.start();
  const [, b] = scenario.voters;
  const old = [];
  scenario.drops = (delivery) => {
    if (delivery.from === b) old.push(delivery);
    return false;
  };
  await scenario.wait(600);
  await scenario.append(b, 'x');
  const repeated = [...old];
  await scenario.wait(600);
  for (const { repeat } of repeated) repeat();
  await scenario.verify();
});

test('a write takes effect once if a relay delivers a message of an earlier process late', async () => {
  const scenario = await DatabaseScenario.start();
  const [, b] = scenario.voters;
  const old = [];
  scenario.drops = (delivery) => delivery.from === b && delivery.type === 'open' && old.push(delivery) > 0;
  await scenario.eventually(() => old.length > 0);
  let isAnswered = false;
  scenario.drops = ({ type }) => type === 'answers' && (isAnswered = true);
  await scenario.restart(b);
  const write = scenario.beginAppend(b, 'x');
  await scenario.eventually(() => isAnswered);
  scenario.drops = () => false;
  old[0].repeat();
  expect(await scenario.finish(write)).toBe(1);
  await scenario.verify();
});
