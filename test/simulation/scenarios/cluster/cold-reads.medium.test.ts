/** Requests on three nodes whose page caches are empty. A synchronous read of a page that is not cached would stop a node. */
import { expect, test } from 'vitest';
import { partsOf } from '../../../../packages/lsm/src/engine.ts';
import { emptyPageCache } from '../../../../packages/lsm/test/page-cache.ts';
import { DatabaseScenario, memberOf } from '../consistent/database-scenario.ts';

const READ_MS = 200;
const ENGINE = { blockSizeBytes: 512, codec: 'none' };
const range = (count) => Array.from({ length: count }, (_, i) => i);
const textFor = (i, bytes = 1500) => `${i}`.padEnd(bytes, 'v');

async function start(database) {
  const scenario = await DatabaseScenario.start({ engine: ENGINE });
  const { machines } = scenario.cluster;
  const send = async (...commands) =>
    (await scenario.client(machines[0], (link) => link.send([['SELECT', `${database}`], ...commands]))).slice(1);
  const fields = range(60).flatMap((i) => [`${i}`, textFor(i, 300)]);
  await scenario.finish(
    send(
      ...range(200).map((i) => ['SET', `u${i}`, textFor(i)]),
      ...range(20).flatMap((i) => [
        ['SET', `ularge${i}`, textFor(i, 10_000)],
        ['SET', `ucount${i}`, `${i}`],
        ['HSET', `uhash${i}`, ...fields],
        ['RPUSH', `ulist${i}`, ...fields],
        ['ZADD', `uzset${i}`, ...fields],
      ]),
    ),
  );
  await scenario.wait(1000);
  const engines = () => machines.map((machine) => (database === 0 ? machine.engine : memberOf(machine).log.engine));
  for (const engine of engines()) await scenario.finish(engine.flush());
  // The restart empties the nodes' own caches, and the wait lets their first scrubs pass.
  for (const machine of machines) await scenario.restart(machine);
  await scenario.settle();
  await scenario.wait(30_000);
  const caches = engines().map((engine) => {
    const { dependencies, tables, rows, directory } = partsOf(engine);
    rows?.clear();
    tables.close();
    return emptyPageCache(dependencies.fileSystem, { directory: `${directory}/0` });
  });
  const loads = () => caches.reduce((sum, { inBackground }) => sum + inBackground, 0);
  // The short steps of background jobs read synchronously, and so does a decider that stores another's decision.
  const blocking = () =>
    caches.flatMap((cache) =>
      cache.blocking.filter((stack) => !/maintenance|approximateSize|mergeDecided/.test(stack)),
    );
  return { scenario, machines, send, loads, blocking };
}

const lengthOf = (reply) => (typeof reply === 'number' ? reply : (reply.length ?? 'OK'));

test.each([0, 1])('in database %i, no command blocks, and a pipeline keeps its order', async (database) => {
  const { scenario, send, loads, blocking } = await start(database);
  const lines = [
    ['GET u1', [1500]],
    ['MGET u10 u20 u30 u40 ularge1', [5]],
    ['GET ularge2', [10_000]],
    ['STRLEN u50;SET u50 a;APPEND u50 b;GET u60;GET u50', [1500, 'OK', 2, 1500, 2]],
    ['MSET u70 a u80 b;STRLEN u80', ['OK', 1]],
    ['DEL u90 u100', [2]],
    ['INCR ucount7', [8]],
    ['SETNX u110 a', [0]],
    ['HGET uhash1 30', [300]],
    ['HSET uhash2 1 a 55 b new c', [1]],
    ['HDEL uhash7 40', [1]],
    ['HGETALL uhash3', [120]],
    ['LRANGE ulist4 0 -1', [120]],
    ['RPUSH ulist5 a;LPOP ulist5', [121, 1]],
    ['ZRANGE uzset6 0 -1 WITHSCORES', [120]],
    ["EVAL return(redis.call('append',KEYS[1],'a')) 1 u120", [1501]],
  ];
  for (const [line, expected] of lines) {
    const before = loads();
    const replies = await scenario.finish(send(...line.split(';').map((command) => command.split(' '))));
    expect([line, replies.map(lengthOf), blocking()]).toEqual([line, expected, []]);
    if (line === 'GET u1') expect(loads()).toBeGreaterThan(before);
  }
});

test.each([0, 1])('in database %i, reads overlap, and those of cached keys pass them', async (database) => {
  const { scenario, machines, send, blocking } = await start(database);
  await scenario.finish(send(['GET', 'u0']));
  await scenario.finish(send(['KVD.WITH', 'R', '3', 'GET', 'u0']));
  for (const { disk } of machines) disk.readMs = READ_MS;
  const startMs = scenario.cluster.nowMs;
  const timed = (...commands) => send(...commands).then((replies) => [replies, scenario.cluster.nowMs - startMs]);
  const cold = range(30).map((i) => timed(['GET', `u${5 * i + 5}`]));
  const [hot, many] = [timed(['GET', 'u0']), timed(['MGET', ...range(30).map((i) => `u${5 * i + 7}`)])];
  const all = await scenario.finish(Promise.all([hot, many, ...cold]));
  expect(all.map(([[reply]]) => reply.length)).toEqual([1500, 30, ...cold.map(() => 1500)]);
  expect(all[0][1]).toBeLessThan(READ_MS / 10);
  // Opening a table takes several reads. One after the other, the 60 keys would take more than 60.
  expect(Math.max(...all.map(([, ms]) => ms))).toBeLessThan(20 * READ_MS);
  expect(blocking()).toEqual([]);
});
