/** Optimistic reads, locks on all shards, the cut of a backup, and leaders after a failure. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Leader } from '../../../../packages/node/src/consistent/leader/leader.ts';
import { OptimisticReads } from '../../../../packages/node/src/consistent/reads/optimistic-reads.ts';
import { ShardReader } from '../../../../packages/node/src/consistent/reads/shard-reader.ts';
import { SlowMembers } from '../../../../packages/node/src/peers/slow-members.ts';
import { ClientLoad } from '../../../../packages/node/src/resources/client-load.ts';
import { groupsOf } from '../../consistent/replicas.ts';
import { isOk, textOf } from '../../workloads/kind.ts';
import { errorLike } from './database-scenario.ts';
import { range, start } from './sharded-scenario.ts';

const hasStep = ({ body }, kind) => body.requests?.some(({ request }) => request.step?.kind === kind) === true;

/** Each node leads one shard, whose key is `old`. */
async function startThree() {
  const all = await start({ shards: 3 });
  const keys = range(3).map((shard) => all.key(shard));
  await all.say('MSET', ...keys.flatMap((key) => [key, 'old']));
  await all.untilIdle();
  const begin = (machine, ...args) => all.scenario.client(machine, (link) => link.send([args]));
  const textAfter = async (begun) => textOf(await all.scenario.finish(begun));
  return { ...all, keys, begin, textAfter, leaders: range(3).map((shard) => all.votersOf(shard)[0]) };
}

/** Holds back the first optimistic read that reaches the machine. Returns a function that delivers it. */
function delayRead(scenario, machine) {
  const { reads } = machine.databases.host(1);
  const held = [];
  const spy = vi.spyOn(reads, 'receive').mockImplementation((from, body) => {
    if (held.length === 0 && body.type === 'reads') held.push(from, body);
    else OptimisticReads.prototype.receive.call(reads, from, body);
  });
  onTestFinished(() => spy.mockRestore());
  return () => scenario.later(0, () => reads.receive(...held));
}

test('reads of many shards send no message to any shard', async () => {
  const { scenario, pipeline, keys } = await startThree();
  const types = new Set();
  scenario.drops = ({ type }) => void types.add(type);
  const replies = await pipeline([
    ['MGET', ...keys, 'none'],
    ['EXISTS', ...keys, keys[0]],
    ...keys.map((key) => ['STRLEN', key]),
  ]);
  expect([textOf(replies[0].slice(0, 3)), replies[0][3], ...replies.slice(1)]).toEqual([
    'old,old,old',
    null,
    4,
    3,
    3,
    3,
  ]);
  expect(types).not.toContain('requests');
});

test('a read of unchanged keys takes one round, and a read of a changed key two', async () => {
  const { scenario, keys, leaders, begin, textAfter, say } = await startThree();
  const kindsOfRead = async (expected) => {
    using spy = vi.spyOn(leaders[1].databases.host(1).reads, 'receive');
    expect(await textAfter(begin(leaders[2], 'MGET', ...keys))).toBe(expected);
    return spy.mock.calls.flatMap(([, { requests = [] }]) => requests.map(({ kind }) => kind));
  };
  expect(await kindsOfRead('old,old,old')).toEqual(['run', 'validate']);
  expect(await kindsOfRead('old,old,old')).toEqual(['run-since']);
  await say('SET', keys[0], 'new');
  await scenario.wait(10);
  expect(await kindsOfRead('new,old,old')).toEqual(['run-since', 'validate']);
  expect(await kindsOfRead('new,old,old')).toEqual(['run-since']);
});

test.each([0, 1])('a read does not show the second of two writes without the first, after %i reads', async (reads) => {
  const { scenario, keys, leaders, begin, textAfter, pipeline } = await startThree();
  if (reads > 0) await textAfter(begin(leaders[2], 'MGET', ...keys));
  const deliver = delayRead(scenario, leaders[1]);
  const read = begin(leaders[2], 'MGET', keys[0], keys[1]);
  await scenario.wait(50);
  await pipeline(keys.slice(0, 2).map((key) => ['SET', key, 'new']));
  deliver();
  expect(await textAfter(read)).toBe('new,new');
});

test.each([0, 1])(
  'a read does not show a transaction that has committed in only one shard, after %i reads',
  async (reads) => {
    const { scenario, keys, leaders, begin, textAfter, say } = await startThree();
    if (reads > 0) await textAfter(begin(leaders[2], 'MGET', ...keys));
    const deliver = delayRead(scenario, leaders[0]);
    const read = begin(leaders[2], 'MGET', keys[0], keys[1]);
    await scenario.wait(50);
    scenario.drops = (delivery) => hasStep(delivery, 'commit');
    await say('MSET', keys[0], 'new', keys[1], 'new');
    deliver();
    expect(await textAfter(read)).toBe('new,new');
  },
);

test('a read does not show one of two keys that expire together', async () => {
  const { scenario, keys, leaders, begin, textAfter, pipeline, say } = await startThree();
  await pipeline([['MULTI'], ...keys.map((key) => ['PEXPIRE', key, '300']), ['EXEC']]);
  await scenario.wait(100);
  // The first leader has not removed its key yet.
  using _ = vi.spyOn(groupsOf(leaders[0])[0].replica.member.reader.leader.runner, 'needsSweep').mockReturnValue(false);
  const deliver = delayRead(scenario, leaders[1]);
  const read = begin(leaders[2], 'EXISTS', keys[0], keys[1]);
  await scenario.wait(300);
  await say('DEL', keys[1]);
  deliver();
  expect(await textAfter(read)).toBe('0');
});

test('a read does not show an uncommitted write', async () => {
  const { scenario, keys, leaders, begin, textAfter } = await startThree();
  scenario.drops = ({ type, from }) => type === 'append' && from === leaders[0];
  void begin(leaders[0], 'SET', keys[0], 'lost');
  await scenario.wait(50);
  const read = begin(leaders[1], 'GET', keys[0]);
  await scenario.wait(200);
  scenario.kill(leaders[0]);
  expect(await textAfter(read)).toBe('old');
});

test('a read does not show an uncommitted change in a page of a large hash', async () => {
  const { scenario, key, leaders, begin, textAfter, say } = await startThree();
  const hash = key(0, 'hash');
  await say('HSET', hash, ...range(2000).flatMap((i) => [`field${i}`, 'old']));
  expect(await textAfter(begin(leaders[1], 'HGET', hash, 'field7'))).toBe('old');
  scenario.drops = ({ type, from }) => type === 'append' && from === leaders[0];
  void begin(leaders[0], 'HSET', hash, 'field7', 'new');
  await scenario.wait(50);
  const read = begin(leaders[1], 'HGET', hash, 'field7');
  await scenario.wait(200);
  scenario.kill(leaders[0]);
  expect(await textAfter(read)).toBe('old');
});

test('a read does not wait for the commit of a write to another key', async () => {
  const { scenario, key, keys, leaders, begin, textAfter } = await startThree();
  await textAfter(begin(leaders[1], 'GET', keys[0]));
  scenario.drops = ({ type, from }) => type === 'append' && from === leaders[0];
  void begin(leaders[0], 'SET', key(0, 'other'), 'new');
  await scenario.wait(20);
  const sentMs = scenario.nowMs;
  expect(await textAfter(begin(leaders[1], 'GET', keys[0]))).toBe('old');
  expect(scenario.nowMs - sentMs).toBeLessThan(100);
});

test.each([
  ['its own client', 0],
  ['a node with an old route', 2],
])('a node that is deposed in one shard cannot read there for %s', async (_, entry) => {
  const { scenario, keys, leaders, begin, textAfter } = await startThree();
  const [deposed, successor, { forwarder }] = leaders.map((machine) => groupsOf(machine)[0]);
  const oldRoute = { ...forwarder.leader };
  const { id, term } = deposed.replica.member;
  scenario.drops = ({ shard, to, from }) => shard === 0 && (to === leaders[0] || from === leaders[0]);
  const message = { from: id, to: successor.replica.member.id, term, body: { type: 'timeout-now' } };
  const body = { type: 'raft', baseIndex: 0, spareBytes: 1e9, heldIndex: 0, message };
  scenario.later(0, () => successor.receive(leaders[2].id, { epoch: successor.replica.epoch, body }));
  expect(await scenario.command(leaders[1], 'SET', keys[0], 'new')).toSatisfy(isOk);
  expect(deposed.leadership).toBeDefined();
  const route = vi.spyOn(forwarder, 'leader', 'get').mockReturnValue(oldRoute);
  const read = begin(leaders[entry], 'GET', keys[0]);
  await scenario.wait(300);
  route.mockRestore();
  scenario.drops = () => false;
  expect(await textAfter(read)).toBe('new');
});

test.each([['DBSIZE'], ['KEYS', '*']])('%s holds no shard while it waits for a slow transaction', async (...args) => {
  const { scenario, key, keys, leaders, begin, say } = await startThree();
  scenario.drops = (delivery) => delivery.from === leaders[1] && hasStep(delivery, 'lock');
  const slow = begin(leaders[1], 'MSET', keys[1], 'new', keys[2], 'new');
  await scenario.wait(50);
  const counted = begin(leaders[0], ...args);
  await scenario.wait(100);
  const sentMs = scenario.nowMs;
  await say('SET', key(0), 'other');
  expect(scenario.nowMs - sentMs).toBeLessThan(200);
  scenario.drops = () => false;
  const [[count]] = await scenario.finish(Promise.all([counted, slow]));
  expect(count.length ?? count).toBe(3);
});

test('writes go on while a member makes its checkpoint at a cut, and stay out of it', async () => {
  const { scenario, keys, leaders, say } = await startThree();
  const [{ checkpoints }, groups] = [leaders[0].node.services, groupsOf(leaders[0])];
  const made = Promise.withResolvers();
  using _ = vi.spyOn(checkpoints, 'begin').mockReturnValue(made.promise);
  const newKeys = () =>
    groups.filter(({ replica }) => {
      const { engine, prefix } = replica.member.log.partition;
      using cursor = engine.cursor({ gte: `${prefix}d`, lt: `${prefix}e` });
      return cursor.next() && cursor.value.includes('new');
    }).length;
  const lines = ['EXPECT 1 7 0 1 2', 'CUT 1 7', 'COLLECT'].map((line) => `KVD.BACKUP ${line}`.split(' '));
  const backup = scenario.client(leaders[0], (link) => link.send(lines));
  await scenario.eventually(() => checkpoints.begin.mock.calls.length > 0);
  expect(await say('MSET', ...keys.flatMap((key) => [key, 'new']))).toSatisfy(isOk);
  await scenario.wait(1000);
  expect([newKeys(), textOf(await say('MGET', ...keys))]).toEqual([0, 'new,new,new']);
  made.resolve({});
  expect(JSON.parse(textOf((await scenario.finish(backup))[2])).shards).toHaveLength(3);
  await scenario.eventually(() => newKeys() === 3);
});

test('a cut that misses a shard gives no checkpoint, and its lock ends soon', async () => {
  const { scenario, keys, leaders, pipeline, say } = await startThree();
  scenario.drops = (delivery) => delivery.shard === 1 && hasStep(delivery, 'cut');
  const lines = ['EXPECT 1 7 0 1 2', 'CUT 1 7', 'COLLECT'].map((line) => `KVD.BACKUP ${line}`.split(' '));
  const backup = scenario.client(leaders[0], (link) => link.send(lines));
  await scenario.wait(500);
  const sentMs = scenario.nowMs;
  expect(await say('SET', keys[1], 'new')).toSatisfy(isOk);
  expect(scenario.nowMs - sentMs).toBeLessThan(2500);
  scenario.drops = () => false;
  expect((await scenario.finish(backup)).slice(1)).toEqual([errorLike(/^TRYAGAIN/), errorLike(/^TRYAGAIN/)]);
  expect(await pipeline([lines[0], lines[2]], leaders[0])).toEqual([
    errorLike(/made already/),
    errorLike(/expects no cut/),
  ]);
});

test.each(range(3))('the survivors lead equally many shards after node %i has failed', async (victim) => {
  const { scenario, cluster, summary, untilIdle } = await start({ shards: 16 });
  await untilIdle();
  scenario.kill(cluster.machines[victim]);
  await scenario.wait(10_000);
  expect(Object.values(summary().leaders)).toEqual([8, 8]);
});

test('a backlog of pipelines takes no locks, and each pipeline keeps its order', async () => {
  const { scenario, cluster, key, say, untilIdle } = await start({ shards: 16 });
  await untilIdle();
  const [entry] = cluster.up;
  const keysOf = (client) => range(4).map((i) => key((client + 5 * i) % 16, `client${client}`));
  const commandsOf = (client) =>
    range(20).flatMap((i) => [['INCR', keysOf(client)[i % 4]], ...keysOf(client).map((each) => ['GET', each])]);
  const run = (client) => scenario.client(entry, (link) => link.send(commandsOf(client)));
  using begin = vi.spyOn(entry.databases.host(1).pipelines, 'begin');
  let isDone = false;
  const all = Promise.all(range(24).map(run)).finally(() => (isDone = true));
  const watch = scenario.client(cluster.up[1], async (link) => {
    while (!isDone) {
      const [counts] = await link.send([['MGET', ...keysOf(23)]]);
      const numbers = counts.map((count) => Number(count ?? 0));
      expect(numbers).toEqual(numbers.toSorted((a, b) => b - a));
      expect(numbers[0] - numbers[3]).toBeLessThan(2);
    }
  });
  const [replies] = await scenario.finish(Promise.all([all, watch]));
  const expected = range(20).flatMap((i) => [1 + (i >> 2), ...range(4).map((at) => Math.ceil((i + 1 - at) / 4))]);
  for (const each of replies) expect(each.map((reply) => Number(reply ?? 0))).toEqual(expected.map(Math.abs));
  // The first pipelines arrive before there is a backlog.
  expect(begin.mock.calls.filter(([locked]) => locked > 0).length).toBeLessThanOrEqual(5);
  expect(await say('DBSIZE')).toBe(96);
});

test('a read on a slow disk waits for its keys, and sends no message to any shard', async () => {
  const { scenario, keys, say } = await startThree();
  using _read = vi.spyOn(ShardReader.prototype, 'read').mockReturnValueOnce('cold');
  using prefetch = vi.spyOn(Leader.prototype, 'prefetch');
  const types = new Set();
  scenario.drops = ({ type }) => void types.add(type);
  expect(textOf(await say('MGET', ...keys))).toBe('old,old,old');
  expect(prefetch).toHaveBeenCalledOnce();
  expect(types).not.toContain('requests');
});

test('a node that asks to be avoided gets its shards back only afterwards', async () => {
  const { scenario, cluster, summary, untilIdle } = await start({ shards: 6 });
  await untilIdle();
  const [, , returning] = cluster.machines;
  using connected = vi.spyOn(SlowMembers.prototype, 'connected');
  await scenario.restart(returning);
  await scenario.wait(1000);
  const slow = connected.mock.contexts[connected.mock.calls.findIndex(([peer]) => peer !== returning.id)];
  const avoid = (isAvoided) => scenario.later(0, () => slow.setAvoided(isAvoided));
  avoid(true);
  await scenario.wait(20_000);
  expect(summary().leaders[returning.id] ?? 0).toBe(0);
  avoid(false);
  await scenario.eventually(() => summary().leaders[returning.id] === 2);
});

test('a busy leader keeps its only shard until it has time to spare', async () => {
  const { scenario, cluster, votersOf } = await start({ shards: 1 });
  await scenario.wait(10_000);
  const [preferred] = votersOf(0);
  const leader = () => cluster.up.find((machine) => groupsOf(machine)[0].replica.member?.steering !== undefined);
  using _quiet = vi.spyOn(ClientLoad.prototype, 'isQuiet').mockReturnValue(false);
  using spare = vi.spyOn(ClientLoad.prototype, 'spare').mockReturnValue(0);
  scenario.kill(preferred);
  await scenario.eventually(() => leader() !== undefined);
  const successor = leader();
  await scenario.boot();
  await scenario.wait(20_000);
  expect(leader().id).toBe(successor.id);
  spare.mockReturnValue(1);
  await scenario.eventually(() => leader() === preferred);
});
