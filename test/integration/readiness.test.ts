import { startNode } from '@kvd/node';
import { expect, onTestFinished, test } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';
import { freeBasePort } from './support/free-ports.ts';
import { connectTo, range, scratchDirectory } from './support/migration.ts';

async function shardProblems(port: number) {
  const channel = await connectTo(port);
  const shards = await channel.send(['KVD.DATABASE', 'SHARDS', '0']).finally(() => channel.close());
  return JSON.parse(shards).flatMap(({ problem }) => problem ?? []);
}

test('nodes that start one by one say whom they wait for, and the last one is ready when the shards serve', async () => {
  const port = await freeBasePort(3);
  const initialMembers = range(3)
    .map((i) => `n${i}=127.0.0.1:${port + i}`)
    .join();
  const start = async (i: number) => {
    const own = { id: `n${i}`, port: port + i, adminPort: port + i + 20_000, dataDirectory: scratchDirectory() };
    const node = await startNode({ ...own, initialMembers, consistentDatabases: '0', shards: 16, logLevel: 'error' });
    onTestFinished(() => node.stop());
  };
  const readyz = async (i: number) => (await fetch(`http://127.0.0.1:${port + i + 20_000}/readyz`)).text();
  for (const i of [0, 1]) {
    await start(i);
    await expect.poll(() => readyz(i)).toContain(i === 0 ? 'waits for n1, n2;' : 'waits for n2;');
  }
  const signals = [start(2), expect.poll(() => readyz(2), { interval: 5 }).toBe('ready\n')];
  expect(await Promise.all(signals.map((ready) => ready.then(() => shardProblems(port + 2))))).toEqual([[], []]);
  await expect.poll(() => readyz(0)).toBe('ready\n');
});

test('"kvd ready" is not printed before the shards of a node with several cores serve', async () => {
  const cluster = await DevCluster.start(1, ['--cores', '2', '--consistent-databases', '0', '--shards', '16']);
  onTestFinished(() => cluster.stop());
  expect(await shardProblems(cluster.port)).toEqual([]);
});
