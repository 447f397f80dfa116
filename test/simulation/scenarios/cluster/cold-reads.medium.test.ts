import { expect, test } from 'vitest';
import { partsOf } from '../../../../packages/lsm/src/engine.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const READ_MS = 400;
const ENGINE = { memtableSizeBytes: 32 * 1024, blockCacheSizeBytes: 32 * 1024, blockSizeBytes: 512 };

test.each([
  [0, ['STRLEN', 'key7'], 1000],
  [0, ['SET', 'key7', 'new'], 3],
  [1, ['SET', 'key7', 'new'], 3],
])('in database %i, %j waits for the disk while another client is served', async (database, command, length) => {
  const scenario = await DatabaseScenario.start({ coldReads: true, engine: ENGINE });
  const { machines } = scenario.cluster;
  const send = async (...commands: string[][]): Promise<unknown> =>
    (await scenario.client(machines[0], (link) => link.send([['SELECT', `${database}`], ...commands]))).at(-1);
  await scenario.finish(send(...Array.from({ length: 100 }, (_, i) => ['SET', `key${i}`, `${i}`.padEnd(1000, 'v')])));
  // A new leader has no records in its own cache.
  if (database === 1) await scenario.restart(scenario.voters[0]);
  await scenario.settle();
  await scenario.finish(send(['SET', 'hot', 'v']));

  for (const { disk } of machines) disk.readMs = READ_MS;
  const replies: unknown[] = [];
  const cold = send(command, ['STRLEN', 'key7']).then((reply) => replies.push(reply));
  await scenario.wait(20);
  replies.push(await scenario.finish(send(['STRLEN', 'hot'])));
  await scenario.finish(cold);
  expect(replies).toEqual([1, length]);
});

test.each([['HGETALL uhash'], ['ZRANGE uzset 0 -1 WITHSCORES']])('%s prefetches its blocks', async (line) => {
  const scenario = await DatabaseScenario.start({
    coldReads: true,
    engine: { ...ENGINE, blockCacheSizeBytes: 2 ** 20 },
  });
  const { machines } = scenario.cluster;
  const send = (...commands) =>
    scenario.finish(scenario.client(machines[0], (link) => link.send([['SELECT', '0'], ...commands])));
  const pairs = Array.from({ length: 10 }, (_, i) => [`${i}`, `${i}`.padEnd(150, 'v')]).flat();
  await send(['HSET', 'uhash', ...pairs], ['ZADD', 'uzset', ...pairs]);
  await send(...Array.from({ length: 100 }, (_, i) => ['SET', `u${i}`, 'v'.repeat(1000)]));
  await scenario.wait(1000);
  const total = (name) => machines.reduce((sum, { engine }) => sum + partsOf(engine).counters[name], 0);
  const before = ['asyncReads', 'cacheMisses'].map(total);
  await send(line.split(' '));
  const [prefetched, missed] = ['asyncReads', 'cacheMisses'].map((name, i) => total(name) - before[i]);
  expect(prefetched).toBeGreaterThan(3);
  expect(missed).toBeLessThanOrEqual(prefetched);
});
