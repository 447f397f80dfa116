/** Long reads on a disk with an empty page cache. A synchronous read of a page that is not cached would stop the node. */
import { expect, test } from 'vitest';
import { partsOf } from '../../../../packages/lsm/src/engine.ts';
import { emptyPageCache } from '../../../../packages/lsm/test/page-cache.ts';
import { FIRST_LOCAL_KEY } from '../../../../packages/node/src/consistent/log/log-store.ts';
import { DatabaseScenario, memberOf } from '../consistent/database-scenario.ts';

const ELEMENTS = 3000;
const ENGINE = { memtableSizeBytes: 2 ** 20, tableSizeBytes: 2 ** 21, blockCacheSizeBytes: 2 ** 18, codec: 'none' };
const nameOf = (i) => `${i}`.padStart(5, '0');
const elementOf = (i, bytes) => nameOf(i).padEnd(bytes, 'v');

/** Empties the engine's caches. The result counts the synchronous table reads that miss the page cache. */
function evict(engine) {
  const { dependencies, tables, directory } = partsOf(engine);
  tables.close();
  return emptyPageCache(dependencies.fileSystem, { directory: `${directory}/0` });
}

async function start(database, nodes = 1) {
  const scenario = await DatabaseScenario.start({ engine: ENGINE, nodes, n: nodes, r: 1, w: nodes });
  const machine = scenario.machine(0);
  const send = async (...commands) =>
    (await scenario.finish(scenario.client(machine, (link) => link.send([['SELECT', `${database}`], ...commands])))).at(
      -1,
    );
  const engineOf = () => (database === 0 ? machine.engine : memberOf(machine).log.engine);
  const cool = async () => {
    // The restart empties the node's own caches, and the wait lets its first scrub pass.
    await scenario.finish(engineOf().flush());
    await scenario.restart(machine);
    await scenario.settle();
    await scenario.wait(30_000);
    const reads = evict(engineOf());
    // Periodic jobs read the same few blocks each time.
    await scenario.wait(1000);
    reads.blocking.length = 0;
    return reads;
  };
  return { scenario, send, cool };
}

const FILLS = {
  hash: (i, bytes) => ['HSET', nameOf(i), elementOf(i, bytes)],
  list: (i, bytes) => ['RPUSH', elementOf(i, bytes)],
  zset: (i, bytes) => ['ZADD', `${i}`, elementOf(i, bytes)],
};

test.each([
  [0, 'hash', 3500, 'HGETALL ukey', 2 * ELEMENTS],
  [0, 'list', 3500, 'LRANGE ukey 1500 1999', 500],
  [0, 'list', 3500, 'LREM ukey 0 absent', 0],
  [0, 'zset', 800, 'ZREVRANGEBYSCORE ukey 2499 500', 2000],
  // After the first 8 MiB, it blocks where its pages go on in another sorted run.
  [1, 'hash', 5000, 'HGETALL ukey', 2 * ELEMENTS, 10],
  [1, 'list', 3500, 'LRANGE ukey 1500 1999', 500],
  // An interrupted transaction takes effect once, and so do those around it.
  [1, 'list', 3500, "EVAL return(redis.call('incr','un')+#redis.call('lrange','ukey',1500,1999)) 0", 501],
  [1, 'list', 3500, 'INCR un;LRANGE ukey 1500 1999;INCR un', 2],
  [1, 'zset', 800, 'ZREMRANGEBYSCORE ukey 1000 1099', 100],
])('in database %i, a %s with elements of %i bytes answers %s without blocking', async (...row) => {
  const [database, type, bytes, line, expected, blockingMax = 0] = row;
  const { send, cool } = await start(database);
  for (let from = 0; from < ELEMENTS; from += 100) {
    const fills = Array.from({ length: 100 }, (_, i) => FILLS[type](from + i, bytes));
    await send([fills[0][0], 'ukey', ...fills.flatMap((fill) => fill.slice(1))]);
  }
  const reads = await cool();
  const reply = await send(...line.split(';').map((command) => command.split(' ')));
  expect(Array.isArray(reply) ? reply.length : reply).toBe(expected);
  expect(reads.inBackground).toBeGreaterThan(3);
  expect(reads.blocking.slice(blockingMax)).toEqual([]);
});

async function startWithStrings(nodes) {
  const started = await start(0, nodes);
  for (let from = 0; from < ELEMENTS; from += 100)
    await started.send(...Array.from({ length: 100 }, (_, i) => ['SET', `u${from + i}`, elementOf(i, 2000)]));
  return started;
}

test('SCAN does not block', async () => {
  const { send, cool } = await startWithStrings(1);
  const reads = await cool();
  let [cursor, count] = ['0', 0];
  do {
    const [next, keys] = await send(['SCAN', cursor, 'COUNT', '1000']);
    [cursor, count] = [String(next), count + keys.length];
  } while (cursor !== '0');
  expect([count, reads.blocking]).toEqual([ELEMENTS, []]);
});

test('the source of a bootstrap reads its records without blocking', async () => {
  const { scenario, cool } = await startWithStrings(2);
  const reads = await cool();
  const receiver = scenario.machine(1);
  await scenario.restart(receiver, 'empty');
  await scenario.eventually(() => receiver.node.services.stats().copies.left === 0);
  expect(receiver.node.services.stats().counters.exchange_bytes_fetched).toBeGreaterThan(ELEMENTS * 2000);
  // 1500 blocks hold records. The comparison of the slots' sums is not covered.
  expect(reads.blocking.slice(9)).toEqual([]);
});

test('a leader reads a snapshot without blocking, and its receiver gets every record', async () => {
  const { scenario, send } = await start(1, 3);
  for (let from = 0; from < ELEMENTS; from += 100)
    await send(...Array.from({ length: 100 }, (_, i) => ['SET', `u${from + i}`, elementOf(i, 2000)]));
  const { machines } = scenario.cluster;
  for (const machine of machines) await scenario.finish(memberOf(machine).log.engine.flush());
  // The restart empties the leader's own caches.
  scenario.kill(...machines);
  await scenario.boot();
  await scenario.settle();
  await scenario.wait(30_000);
  const [leader, , receiver] = scenario.voters;
  const reads = evict(memberOf(leader).log.engine);
  await scenario.restart(receiver, 'empty');
  await scenario.eventually(() => memberOf(receiver)?.log.appliedIndex > 0);
  expect(reads.inBackground).toBeGreaterThan(3);
  // 1000 blocks hold records. The leader's periodic jobs read a few synchronously.
  expect(reads.blocking.slice(9)).toEqual([]);
  const recordsOf = (machine) => {
    using cursor = memberOf(machine).log.engine.cursor({ lt: FIRST_LOCAL_KEY });
    return cursor.nextMany(2 * ELEMENTS).map((entry) => Buffer.concat(entry).toString('latin1'));
  };
  await scenario.settle();
  expect(recordsOf(receiver).length).toBeGreaterThanOrEqual(ELEMENTS);
  expect(recordsOf(receiver)).toEqual(recordsOf(leader));
});
