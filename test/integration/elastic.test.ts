/**
 * The members of a cluster change while clients read and write. No request fails, no answer is wrong, and at the end each node gives back every
 * acknowledged value.
 */
import { Cluster, Redis } from 'ioredis';
import { createCluster } from 'redis';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { ElasticCluster, nameOf } from './support/elastic-cluster.ts';
import { python, RedisPyLoop } from './support/python.ts';
import { SteadyLoad } from './support/steady-load.ts';
import { sized } from '../size.ts';

const LOAD = { valueBytes: 1000, rate: 300, underWayMax: 16 };

test('from three nodes to five, and to three others', async () => {
  const { cluster, change, expectNothingLost } = await scene(sized({ full: 20_000, short: 3000 }));
  await cluster.apply(2, 4, 5);
  await change(1, ['join', nameOf(4), nameOf(5)]);

  const toldByLeaver = lastWords(cluster, 1);
  await change(2, ['leave', nameOf(1), nameOf(3)]);
  const ended = await Promise.all([1, 3].map((node) => cluster.ended(node)));
  expect(ended.map(({ code }) => code)).toEqual([0, 0]);
  // Until then it has answered.
  expect(await toldByLeaver).toBe('Connection is closed.');
  await expectNothingLost([2, 4, 5]);
});

test('the cluster clients of node-redis and redis-py go on while a node joins and the one that they began with leaves', async () => {
  const cluster = await ElasticCluster.start(3);
  onTestFailed(() => console.error(cluster.log()));
  onTestFinished(() => cluster.stop());
  const load = new SteadyLoad({ ...LOAD, rate: 100, keys: 2000 });
  await load.fill(connect(cluster, 2));
  const nodeRedis = createCluster({ rootNodes: [{ url: `redis://127.0.0.1:${cluster.portOf(1)}` }] });
  nodeRedis.on('error', () => {});
  await nodeRedis.connect();
  onTestFinished(() => nodeRedis.destroy());
  load.begin([nodeRedis]);
  onTestFinished(() => void load.end());
  const redisPy = python === undefined ? undefined : new RedisPyLoop('cluster', cluster.portOf(1));
  onTestFinished(() => redisPy?.kill());
  await expect.poll(() => redisPy?.isSteady ?? true).toBe(true);

  await cluster.apply(2, 4);
  for (const words of [['join', nameOf(4)], ['commit'], ['watch'], ['leave', nameOf(1)], ['commit'], ['watch']]) {
    await cluster.operate(2, ...words);
  }
  await cluster.ended(1);
  const { length } = load.answered;
  await expect.poll(() => load.answered.length).toBeGreaterThan(length + 300);

  await load.end();
  const { wrong = [], errors = [] } = (await redisPy?.stop()) ?? {};
  expect([...load.wrong, ...wrong]).toEqual([]);
  expect({ nodeRedis: load.failures, redisPy: errors }).toEqual({ nodeRedis: [], redisPy: [] });
  expect(await load.missing(connect(cluster, 4))).toEqual([]);
});

test('the member that takes the change on is killed in the middle, and comes back', async () => {
  const { cluster, change, expectNothingLost } = await scene(sized({ full: 5000, short: 1500 }));
  await cluster.apply(2, 4);
  const changed = change(2, ['join', nameOf(4)]);
  await halfWay(connect(cluster, 2));
  await cluster.kill(1);
  await cluster.startNode(1);
  await changed;
  await expectNothingLost([1, 2, 3, 4]);
});

test('a new node takes the place of one whose disk is gone', async () => {
  const { cluster, change, expectNothingLost } = await scene(sized({ full: 5000, short: 1500 }));
  await cluster.kill(3);
  cluster.loseDisk(3);
  await cluster.apply(2, 4);
  const changed = change(1, ['replace', nameOf(3), nameOf(4)]);
  await cluster.line(1, 'KVD.CLUSTER COMMIT');
  // It would wait for the old one for ever.
  await cluster.operate(2, 'lost', nameOf(3));
  await changed;
  await expectNothingLost([1, 2, 4]);
});

test('a member whose name was used before votes from its first moment on: another one can be given up at once', async () => {
  const { cluster, change, expectNothingLost } = await scene(1000);
  await cluster.apply(1, 4);
  await change(1, ['join', nameOf(4)]);
  await change(1, ['leave', nameOf(4)]);
  await cluster.ended(4);
  cluster.loseDisk(4);
  await cluster.apply(1, 4);
  await cluster.operate(1, 'join', nameOf(4));
  await cluster.operate(1, 'commit');
  await cluster.kill(3);
  // Three of four members must agree.
  await cluster.operate(1, 'lost', nameOf(3));
  expect(await cluster.operate(1, 'watch')).toContain('no change is under way');
  await expectNothingLost([1, 2, 4]);
});

/** Three nodes with data, and clients that read and write. */
async function scene(keys: number) {
  const cluster = await ElasticCluster.start(3);
  onTestFailed(() => console.error(cluster.log()));
  onTestFinished(() => cluster.stop());
  const load = new SteadyLoad({ ...LOAD, keys });
  const client = connect(cluster, 2);
  await load.fill(client);
  // It knows one node to begin with, which may leave.
  const clusterClient = new Cluster([{ host: '127.0.0.1', port: cluster.portOf(1) }]);
  clusterClient.on('error', () => {});
  onTestFinished(() => clusterClient.disconnect());
  load.begin([client, clusterClient]);
  onTestFinished(() => void load.end());

  /** Over when the members are those that were asked for. */
  const change = async (at: number, words: readonly string[]): Promise<void> => {
    await cluster.operate(at, ...words);
    await cluster.operate(at, 'commit');
    expect(await cluster.operate(at, 'watch')).toContain('no change is under way');
  };
  const expectNothingLost = async (members: readonly number[]): Promise<void> => {
    await load.end();
    expect(load.failures).toEqual([]);
    expect(load.wrong).toEqual([]);
    expect(load.answered.length).toBeGreaterThan(100);
    for (const node of members) expect(await load.missing(connect(cluster, node)), nameOf(node)).toEqual([]);
  };
  return { cluster, change, expectNothingLost };
}

function connect(cluster: ElasticCluster, node: number): Redis {
  const client = new Redis({ host: '127.0.0.1', port: cluster.portOf(node) });
  client.on('error', () => {});
  onTestFinished(() => client.disconnect());
  return client;
}

/** Some of the slots have moved, and some have yet to. */
async function halfWay(client: Redis): Promise<void> {
  const left = async (): Promise<number> => {
    const { change } = JSON.parse(String(await client.call('KVD.CLUSTER', 'STATUS')));
    return change?.left ?? Infinity;
  };
  await expect.poll(left, { interval: 5 }).toBeLessThan(Infinity);
  const all = await left();
  await expect.poll(left, { interval: 5 }).toBeLessThan(all);
}

/** Writes through one node as long as it answers, and gives what the client was told then. */
async function lastWords(cluster: ElasticCluster, node: number): Promise<string> {
  const options = { retryStrategy: () => null, maxRetriesPerRequest: 0 };
  const client = new Redis({ host: '127.0.0.1', port: cluster.portOf(node), ...options });
  client.on('error', () => {});
  for (;;) {
    const answer = await client.set('last-words', 'none yet').catch((error: Error) => error.message);
    if (answer !== 'OK') return answer;
  }
}
