/**
 * The recipes of packages/client/README.md, as they stand there, against a real three-node cluster; and the package with
 * other kinds of client and of database.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { bucket, changes, KvdError, kvdClient, kvdModule } from '@kvd/client';
import { createClient, createClientPool, createCluster } from 'redis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';

const CONSISTENT = 2;
let cluster: DevCluster;

const urlOf = (number: number): string => `redis://127.0.0.1:${cluster.port + (number % 3)}`;
const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
const union = (siblings: number[][]): number[] => [...new Set(siblings.flat())];
const sorted = (numbers: number[] = []): number[] => numbers.toSorted((a, b) => a - b);

async function opened(client) {
  onTestFinished(() => client.destroy());
  await client.on('error', () => {}).connect();
  return client;
}

beforeAll(async () => {
  cluster = await DevCluster.start(3, [...PATIENT, '--consistent-databases', `${CONSISTENT}`]);
  await strictWritesSucceed();
});
afterAll(() => cluster?.stop());

/** Strict requests need every owner, and right after the start not every node has reached every other. */
async function strictWritesSucceed(): Promise<void> {
  for (let number = 1; number <= 3; number++) {
    const client = createClient({ url: `redis://127.0.0.1:${cluster.port + number - 1}`, modules: { kvd: kvdModule } });
    await client.connect();
    const write = () => client.kvd.with({ w: 3, mode: 'strict' }, 'SET', 'invoice', 'due');
    for (let tries = 200; (await write().catch(() => 'not yet')) !== 'OK'; tries--) {
      if (tries === 0) throw new Error(`no strict write through node ${number}`);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    client.destroy();
  }
}

test('the recipes of the README run one after the other', async () => {
  const text = readFileSync(join(rootDirectory, 'packages/client/README.md'), 'utf8');
  const recipes = [...text.matchAll(/```js recipe\n([\s\S]*?)```/g)].map(([, code]) => code ?? '');
  expect(recipes.length).toBeGreaterThan(7);
  const client = createClient({ url: `redis://127.0.0.1:${cluster.port}`, modules: { kvd: kvdModule } });
  await client.connect();
  const imported = { assert, bucket, changes, createClient, KvdError, kvdModule };
  const scope = { ...imported, client, kvd: kvdClient(client), console: { log: () => {} } };
  try {
    for (const recipe of recipes) {
      const run = new Function(...Object.keys(scope), `return (async () => {\n${recipe}\n})();`);
      await run(...Object.values(scope)).catch((error: Error) => {
        throw new Error(`${error.message}\nin the recipe\n${recipe}`, { cause: error });
      });
    }
  } finally {
    client.destroy();
  }
});

test('a cluster client runs the commands of the module at the node that owns the key', async () => {
  const client = createCluster({
    rootNodes: [{ url: `redis://127.0.0.1:${cluster.port}` }],
    modules: { kvd: kvdModule },
  });
  await client.connect();
  try {
    for (let i = 0; i < 20; i++) {
      const context = await client.kvd.put(`cluster-${i}`, 'a', { w: 2 });
      await client.kvd.put(`cluster-${i}`, 'b', { context });
      expect((await client.kvd.get(`cluster-${i}`)).values).toEqual(['b']);
      const { requests } = await client.kvd.explain('GET', `cluster-${i}`);
      expect(requests[0]?.row[0]).toBe(requests[0]?.entry);
    }
    expect(await client.kvd.members()).toHaveLength(3);
  } finally {
    client.destroy();
  }
});

test.each([
  ['one client', 1, 0],
  ['a hundred clients', 100, 0],
  ['one client in a consistent database', 1, CONSISTENT],
  ['a hundred clients in a consistent database', 100, CONSISTENT],
])(
  'a hundred concurrent updates of one key all count once and keep its deadline, from %s',
  async (key, count, database) => {
    const clients = await Promise.all(range(count).map((i) => opened(createClient({ url: urlOf(i), database }))));
    const buckets = clients.map((client) => bucket(client, { prefix: 'hot:', resolve: union }));
    await buckets[0].set(key, [], { ttlMs: 1_000_000 });
    const deadlineMs = await clients[0].pExpireTime(`hot:${key}`);
    await Promise.all(range(100).map((i) => buckets[i % count].update(key, (all) => [...all, i])));
    await buckets[0].resolveAll();
    expect(sorted(JSON.parse(await clients[0].get(`hot:${key}`)))).toEqual(range(100));
    expect(await clients[0].pExpireTime(`hot:${key}`)).toBe(deadlineMs);
    await buckets[0].delete(key);
    expect(await buckets[0].get(key)).toBeUndefined();
  },
);

test('a put beyond the limit of siblings has its own code', async () => {
  const kvd = kvdClient(await opened(createClient({ url: urlOf(0) })));
  for (const i of range(64)) await kvd.put('crowded', `${i}`);
  await expect(kvd.put('crowded', 'more')).rejects.toMatchObject({ code: 'TOO_MANY_SIBLINGS', effect: 'none' });
});

test.each([
  ['cluster', () => createCluster({ rootNodes: [{ url: urlOf(0) }], keyPrefix: 'cluster*:' })],
  ['pool', () => createClientPool({ url: urlOf(0), RESP: 2, keyPrefix: 'pool*:' })],
])('with a %s client, resolveAll merges the keys under a prefix, also those behind a delete', async (_, create) => {
  const client = await opened(create());
  const kvd = kvdClient(client);
  for (const key of ['n:a', 'n:hidden', 'other']) {
    const context = await kvd.put(key, '[1]');
    await kvd.put(key, '[2]');
    if (key === 'n:hidden') await kvd.del(key, { context });
  }
  const numbers = bucket(client, { prefix: 'n:', resolve: (siblings) => sorted(union(siblings)) });
  expect([await numbers.resolveAll(), await numbers.resolveAll()]).toEqual([2, 0]);
  expect(await kvd.with({ r: 3 }).mGet(['n:a', 'n:hidden', 'other'])).toEqual(['[1,2]', '[2]', '[2]']);
  await kvd.with().zAdd('ranks', { value: 'a', score: 1.5 });
  expect(await kvd.with().zRangeWithScores('ranks', 0, -1)).toEqual([{ value: 'a', score: 1.5 }]);
  const raise = (options) => kvd.multi(options).zIncrBy('{ranks}', 2.5, 'a').incr('{ranks}:n').exec();
  const requestId = crypto.randomUUID();
  expect([await raise({ requestId }), await raise({ requestId }), await raise()]).toEqual([
    [2.5, 1],
    [2.5, 1],
    [5, 2],
  ]);
});

test.each([{}, { minimizeConnections: true }, { defaults: { disableOfflineQueue: true } }])(
  'a session holds on every connection of a cluster client, and after a reconnect: %j',
  async (options) => {
    const client = await opened(createCluster({ rootNodes: [{ url: urlOf(0) }], ...options }));
    await kvdClient(client).setSession({ r: 3, causal: true });
    const killer = await opened(createClient({ url: urlOf(0) }));
    for (const master of client.masters) {
      const node = await client.nodeClient(master);
      expect(await node.sendCommand(['KVD.SESSION'])).toMatchObject({ r: 3, causal: 'on' });
      const other = await opened(killer.duplicate({ url: `redis://${master.address}` }));
      const isBack = new Promise((resolve) => node.once('ready', resolve));
      await other.sendCommand(['CLIENT', 'KILL', 'ID', `${await node.clientId()}`]);
      await isBack;
      expect(await node.sendCommand(['KVD.SESSION'])).toMatchObject({ r: 3, causal: 'on' });
    }
  },
);

test('the module finds the same keys in a command as the server', async () => {
  const client = await opened(createClient({ url: urlOf(0) }));
  const keysOf = (words: string[]): string[] => {
    const keys: string[] = [];
    kvdModule.with.parseCommand({ push: () => {}, pushKey: (key) => keys.push(key) }, {}, ...words);
    return keys;
  };
  const SPECIAL = [
    ...['OBJECT ENCODING a', 'MEMORY USAGE a', 'XINFO STREAM a', 'XGROUP CREATE a g $', 'JSON.DEBUG MEMORY a'],
    ...['XREAD COUNT 1 STREAMS a b 0 0', 'XREADGROUP GROUP streams c STREAMS a b > >', 'SORT a LIMIT 0 1 STORE b'],
    ...['GEORADIUS a 1 1 1 m STORE b', 'GEORADIUSBYMEMBER a store 1 m STOREDIST b', 'MSETEX 2 a 1 b 2 EX 5'],
    ...['JSON.MSET a $ 1 b $ 2', 'JSON.MGET a b $'],
  ].map((line) => line.split(' '));
  // Each argument is a small number, so that it can be a key or a count of keys.
  const generic = (await client.sendCommand(['COMMAND']))
    .filter(([name]) => !/^s(?:un)?subscribe|^spublish|^kvd.advance/.test(name))
    .map(([name, arity]) => [name, ...range(arity > 0 ? arity - 1 : 6).map((i) => `${i < 2 ? 2 - i : i + 1}`)]);
  let compared = 0;
  for (const words of [...SPECIAL, ...generic]) {
    const expected = await client.sendCommand(['COMMAND', 'GETKEYS', ...words]).catch(() => []);
    if (expected.length === 0 && !SPECIAL.includes(words)) continue;
    expect.soft(keysOf(words), words.join(' ')).toEqual(expected);
    compared++;
  }
  expect(compared).toBeGreaterThan(180);
});
