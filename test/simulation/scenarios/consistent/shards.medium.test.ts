/** Consistent databases with several shards, on whole nodes. */
import { expect, test } from 'vitest';
import { groupOf } from '../../consistent/replicas.ts';
import { textOf } from '../../workloads/kind.ts';
import { errorLike } from './database-scenario.ts';
import { range, start } from './sharded-scenario.ts';

test('commands on the whole database reach every shard', async () => {
  const { key, pipeline, say } = await start({ shards: 5 });
  const names = range(60)
    .map((i) => `k${i}`)
    .sort();
  await pipeline(names.map((name) => ['SET', name, 'v']));
  const scanned = [];
  for (let cursor = ''; cursor !== '0';) {
    const [next, page] = await say('SCAN', cursor || '0', 'COUNT', '7');
    scanned.push(...page.map(textOf));
    cursor = textOf(next);
  }
  expect([await say('DBSIZE'), scanned.sort(), (await say('KEYS', '*')).map(textOf).sort()]).toEqual([
    60,
    names,
    names,
  ]);
  await say('FLUSHDB');
  const b = key(3);
  expect([await say('DBSIZE'), await say('RANDOMKEY')]).toEqual([0, null]);
  await say('SET', b, 'v');
  expect(textOf(await say('RANDOMKEY'))).toBe(b);
});

test.each([
  ['keeps its order', [], 0],
  ['may overtake after ORDERED OFF', [['KVD.SESSION', 'ORDERED', 'OFF']], 1],
])('a pipeline across shards %s', async (_, options, early) => {
  const { scenario, key, say, votersOf } = await start({ shards: 3 });
  scenario.drops = ({ shard, type }) => shard === 0 && type === 'requests';
  const sent = scenario.client(votersOf(0)[1], (link) => link.send([...options, ['INCR', key(0)], ['INCR', key(1)]]));
  await scenario.wait(500);
  expect(await say('EXISTS', key(1))).toBe(early);
  scenario.drops = () => false;
  expect((await scenario.finish(sent)).slice(-2)).toEqual([1, 1]);
});

test('idle shards are silent, and still expire keys and serve blocked clients', async () => {
  const { scenario, cluster, key, say, untilIdle, votersOf } = await start({ shards: 16 });
  await say('SET', key(15), 'v', 'PX', '6000');
  await untilIdle();
  let messages = 0;
  scenario.drops = ({ shard }) => shard === 14 && messages++ < 0;
  const popped = scenario.client(votersOf(13)[1], (link) => link.send([['BLPOP', key(13), '0']]));
  await scenario.wait(7000);
  expect([messages, groupOf(cluster.up[0], 15).status.keys]).toEqual([0, 0]);
  expect([await say('RPUSH', key(13), 'job'), await say('LLEN', key(13))]).toEqual([1, 0]);
  expect(textOf(await scenario.finish(popped))).toBe(`${key(13)},job`);
});

test.each([
  ['killed', 1000],
  ['cut off', 2500],
])('idle shards of a node that is %s fail over, and go idle again', async (how, limitMs) => {
  const { scenario, cluster, key, untilIdle, summary } = await start({ shards: 16 });
  await untilIdle();
  const [[first, , victim], startMs] = [cluster.machines, scenario.nowMs];
  if (how === 'killed') scenario.kill(victim);
  else scenario.isolate(victim);
  const writes = Promise.all(range(16).map((shard) => scenario.beginAppend(first, key(shard))));
  expect(await scenario.finish(writes)).toEqual(range(16).map(() => 1));
  expect(scenario.nowMs - startMs).toBeLessThan(limitMs);
  scenario.kill(victim);
  await untilIdle();
  await scenario.verify();
  await untilIdle();
  expect(Object.values(summary().leaders).sort()).toEqual([5, 5, 6]);
});

test('a shard without a majority fails only the commands on its keys', async () => {
  const { scenario, key, pipeline, say, votersOf, summary } = await start({ shards: 8, nodes: 5 });
  const victims = votersOf(0).slice(0, 2);
  const lost = range(8).filter((shard) => victims.every((machine) => votersOf(shard).includes(machine)));
  scenario.kill(...victims);
  await scenario.wait(6000);
  const replies = await pipeline(range(8).map((shard) => ['INCR', key(shard)]));
  const down = (shard) => errorLike(new RegExp(`^CLUSTERDOWN\\w* kvd: shard ${shard} of consistent database 1`));
  expect(replies).toEqual(range(8).map((shard) => (lost.includes(shard) ? down(shard) : 1)));
  expect([summary().unavailable, await say('FLUSHDB')]).toEqual([lost, errorLike(/^CLUSTERDOWN/)]);
  await scenario.verify();
  expect(await say('DBSIZE')).toBe(8 - lost.length);
});

test('a crash while a snapshot is half installed leaves nothing of it', async () => {
  const { scenario, key, pipeline, say, votersOf } = await start({ shards: 3, engine: { tableSizeBytes: 16 * 1024 } });
  const names = range(40).map((i) => key(1, `k${i}`));
  for (const name of names) await say('SET', name, name.repeat(500));
  const [leader, , victim] = votersOf(1);
  let chunks = 0;
  scenario.drops = ({ type }) => type === 'chunk' && ++chunks > 2;
  await scenario.restart(victim, 'empty');
  await scenario.eventually(() => chunks > 2);
  // The writes of another shard make the first chunks durable.
  await scenario.append(leader, key(0));
  await scenario.wait(1000);
  scenario.kill(victim);
  expect(await pipeline([['DEL', ...names]], leader)).toEqual([40]);
  await scenario.verify();
});

test('after a join, the shards are balanced and have all keys', async () => {
  const { scenario, cluster, key, untilIdle, summary } = await start({ shards: 8, spares: 1 });
  const [first] = cluster.machines;
  for (const shard of range(8)) await scenario.append(first, key(shard));
  const { id } = cluster.join();
  await scenario.wait(3000);
  await scenario.withoutErrors([first], async () => {
    await scenario.send(first, 'KVD.CLUSTER', 'JOIN', id);
    await scenario.send(first, 'KVD.CLUSTER', 'COMMIT');
    await scenario.eventually(() => summary().leaders[id] === 2 && summary().moving.length === 0);
  });
  await untilIdle();
  expect([summary().voters, summary().leaders].map(Object.values)).toEqual([
    [6, 6, 6, 6],
    [2, 2, 2, 2],
  ]);
  await scenario.verify();
});

test('the shards share one size limit', async () => {
  const { scenario, pipeline, say, untilIdle } = await start({ shards: 6 });
  await pipeline(range(200).map((i) => ['SET', `k${i}`, 'v'.repeat(930)]));
  await untilIdle();
  await say('CONFIG', 'SET', 'maxmemory', '60000', 'maxmemory-policy', 'allkeys-lru');
  await scenario.wait(3000);
  expect(await say('DBSIZE')).toSatisfy((keys) => keys > 50 && keys <= 61);
  await untilIdle();
});

// Seed 34 with 16 shards.
test('a disk image that one shard recognizes gets no vote in the others', async () => {
  const { scenario, cluster, key, untilIdle } = await start({ shards: 2, nodes: 3 });
  await untilIdle();
  const a = cluster.up.find((machine) => groupOf(machine, 1).leadership);
  const [b, c] = cluster.up.filter((machine) => machine !== a);
  const image = b.disk.image();
  for (const _ of range(3)) {
    await scenario.append(a, key(0));
    await scenario.wait(1000);
  }
  scenario.drops = ({ to }) => to === c;
  expect(await scenario.append(a, key(1))).toBe(1);
  scenario.kill(a);
  await scenario.restart(b, image);
  scenario.drops = () => false;
  await scenario.wait(4000);
  expect(await scenario.read(c, key(1))).toEqual(errorLike(/^CLUSTERDOWN/));
  await scenario.verify();
});
