import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from '@kvd/node';
import { expect, onTestFinished, test } from 'vitest';
import { createRealRuntime } from '../../packages/node/src/runtime/real/real-runtime.ts';
import { runScratchCluster } from '../../packages/node/src/warm-up/scratch-cluster.ts';
import { freeBasePort } from './support/free-ports.ts';
import { connectTo, range, scratchDirectory } from './support/migration.ts';
import { fromSources, run } from './support/program.ts';

const NAMES = 'get set setex mget mset del expire incr hset lpush sadd zadd xadd evalsha exec unknown'.split(' ');

test.each([
  [true, 0],
  [false, 1],
  [true, 16],
])('every request of the workload succeeds: always writable %s, %i shards', async (isAlwaysWritable, shards) => {
  const runtime = createRealRuntime({ logLevel: 'error' });
  onTestFinished(() => runtime.tasks.close());
  const commands = Object.fromEntries(NAMES.map((name) => [name, 1]));
  const work = { isAlwaysWritable, shards, commands, valueBytes: 100, goesOn: (share) => share < 0.25 };
  const { requests, errors } = await runScratchCluster(runtime, work);
  expect([requests >= 3000, requests < 3100, errors]).toEqual([true, true, 0]);
});

test('a node warms up only if it returns to a busy cluster, and leaves no trace of that', async () => {
  const port = await freeBasePort(3);
  const initialMembers = range(3)
    .map((i) => `n${i}=127.0.0.1:${port + i}`)
    .join();
  const directories = range(3).map(() => scratchDirectory());
  const start = async (i, more = {}) => {
    const own = { id: `n${i}`, port: port + i, adminPort: port + i + 20_000, dataDirectory: directories[i] };
    const node = await startNode({ ...own, initialMembers, logLevel: 'error', ...more });
    onTestFinished(() => node.stop());
    return node;
  };
  const readyz = async (i) => (await fetch(`http://127.0.0.1:${port + i + 20_000}/readyz`)).text();
  const kvctl = (...args) => run([...fromSources.kvctl, '-p', `${port + 2}`, ...args]);
  let [, , third] = await Promise.all(range(3).map((i) => start(i)));
  const restart = async (more) => {
    await third.stop();
    third = await start(2, more);
    return readyz(2);
  };
  const client = await connectTo(port);
  onTestFinished(() => client.close());
  let isBusy = true;
  const keepBusy = async () => {
    while (isBusy)
      await Promise.all(
        range(200).map((i) => client.send(i % 4 === 0 ? ['SET', `key${i}`, 'busy'] : ['GET', `key${i}`])),
      );
  };
  let load = keepBusy();
  await expect.poll(() => readyz(2), { timeout: 10_000 }).toBe('ready\n');
  expect(await restart(), 'the others have just started too').toBe('ready\n');
  isBusy = false;
  await Promise.all([load, sleep(17_000)]);
  expect(await restart(), 'nobody has clients').toBe('ready\n');

  isBusy = true;
  load = keepBusy();
  onTestFinished(async () => {
    isBusy = false;
    await load;
  });
  expect(await restart({ warmUpMs: 0 })).toBe('ready\n');
  expect(await restart({ warmUpMs: 600_000 })).toMatch(/^warming up, about \d+ s left\n$/);
  const warmed = await connectTo(port + 2);
  onTestFinished(() => warmed.close());
  expect(JSON.parse(await warmed.send(['KVD.MEMBERS'])).find(({ id }) => id === 'n2')).toMatchObject({
    health: 'WARMING',
  });
  // Writes bypass the node while it warms up. It must not take that for a backlog, and wait for its limit.
  const watched = await kvctl('cluster', 'watch');
  expect([watched.code, await readyz(2)]).toEqual([0, 'ready\n']);
  expect(JSON.parse(await warmed.send(['KVD.STATS'])).clients.commands).not.toHaveProperty('get');
  expect(await warmed.send(['DBSIZE'])).toBe(50);

  await restart();
  await third.stop();
}, 180_000);
