/**
 * A node stands still for a moment (a long collection, a machine that is paused) while clients wait at it and others go on through the
 * other nodes. Whatever it does when it wakes, a write takes effect once: a value that was read and replaced does not come back, and a
 * counter has each acknowledged addition once, each unanswered one at most once.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';

const NODES = 3;
const CLIENTS = 6;
const IN_FLIGHT = 10;

let cluster: DevCluster;
/** In all rounds. */
let replaced = 0;

beforeAll(async () => {
  cluster = await DevCluster.start(NODES);
});
afterAll(() => cluster?.stop());

/** It repeats nothing by itself. */
function connect(node: number): Redis {
  const port = cluster.port + node - 1;
  const client = new Redis({ port, host: '127.0.0.1', maxRetriesPerRequest: 0, retryStrategy: () => null });
  client.on('error', () => {});
  onTestFinished(() => client.disconnect());
  return client;
}

async function standStill(node: number, ms: number, meanwhile: () => void): Promise<void> {
  const pid = cluster.pid(node);
  process.kill(pid, 'SIGSTOP');
  try {
    meanwhile();
    await sleep(ms);
  } finally {
    process.kill(pid, 'SIGCONT');
  }
}

interface Round {
  readonly how: readonly string[];
  readonly node: number;
  readonly ms: number;
}

async function replaceDuringStandstill({ how, node, ms }: Round): Promise<void> {
  const name = `${node}:${ms}`;
  const say = (client: Redis, ...words: string[]) => {
    const [command, ...rest] = [...how, ...words];
    return client.call(command as string, ...rest).catch(() => undefined);
  };
  const other = connect((node % NODES) + 1);
  const unanswered = new Set<string>();
  let count = 0;
  let isWriting = true;
  const write = async (client: Redis): Promise<void> => {
    while (isWriting) {
      const key = `once:${name}:${count++}`;
      unanswered.add(key);
      await say(client, 'SET', key, 'old');
      unanswered.delete(key);
    }
  };
  const clients = Array.from({ length: CLIENTS }, () => connect(node));
  const writers = clients.flatMap((client) => Array.from({ length: IN_FLIGHT }, () => write(client)));
  await expect.poll(() => count).toBeGreaterThan(10 * writers.length);
  const acknowledged: string[] = [];
  let isAsleep = true;
  let replacing: Promise<void>[] = [];
  await standStill(node, ms, () => {
    isWriting = false;
    replacing = [...unanswered].map(async (key) => {
      if ((await say(other, 'GET', key)) !== 'old' || !isAsleep) return;
      if ((await say(other, 'SET', key, 'new')) === 'OK' && isAsleep) acknowledged.push(key);
    });
  });
  isAsleep = false;
  await Promise.all([...writers, ...replacing]);
  // What the node still had to send is delivered once it reports no hints and reaches all others.
  await expect.poll(async () => (await cluster.kvctl(node, 'status')).code).toBe(0);
  const returned: string[] = [];
  for (const key of acknowledged) if ((await say(other, 'GET', key)) !== 'new') returned.push(key);
  expect(returned).toEqual([]);
  replaced += acknowledged.length;
}

test.each([
  { how: [], node: 1, ms: 1900 },
  { how: ['KVD.WITH', 'STRICT'], node: 2, ms: 1200 },
  { how: ['KVD.WITH', 'STRICT'], node: 3, ms: 3500 },
])('a value that was read and replaced does not come back: $how, node $node, $ms ms', replaceDuringStandstill);

test('some values were replaced at all', async () => {
  // On a busy machine the other nodes may need longer.
  for (let ms = 4000; replaced === 0 && ms <= 8000; ms += 1000) await replaceDuringStandstill({ how: [], node: 1, ms });
  expect(replaced).toBeGreaterThan(0);
});

test.each([6, 100])('an addition counts once: %i clients at each node', async (clientsEach) => {
  const key = `once:count:${clientsEach}`;
  const tally = { acknowledged: 0, unknown: 0 };
  let isAdding = true;
  const add = async (client: Redis): Promise<void> => {
    while (isAdding) {
      await client.incr(key).then(
        () => tally.acknowledged++,
        (error: Error) => {
          // Without these words certainly nothing happened; a connection that went says nothing at all.
          if (/may still appear/.test(error.message) || !/^[A-Z_]+ /.test(error.message)) tally.unknown++;
        },
      );
    }
  };
  const clients = [1, 2, 3].flatMap((node) => Array.from({ length: clientsEach }, () => connect(node)));
  const adding = clients.map(add);
  const moreAdditions = (): Promise<void> =>
    expect.poll(() => tally.acknowledged).toBeGreaterThan(tally.acknowledged + 300);
  for (const node of [1, 2, 3]) {
    await moreAdditions();
    await standStill(node, 1500, () => {});
  }
  await moreAdditions();
  isAdding = false;
  await Promise.all(adding);
  const value = Number(await connect(1).call('KVD.WITH', 'R', '3', 'GET', key));
  expect(tally.acknowledged).toBeGreaterThan(0);
  expect(value).toBeGreaterThanOrEqual(tally.acknowledged);
  expect(value).toBeLessThanOrEqual(tally.acknowledged + tally.unknown);
});
