/** A consistent database on three real nodes: large operations, and the tools that move its data. */
import { randomBytes } from 'node:crypto';
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { sized } from '../size.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';

const ELEMENTS = sized({ short: 40_000, full: 500_000 });
const root = mkdtempSync(join(tmpdir(), 'kvd-consistent-'));
const clients = [];
let [cluster, client] = [];

function connect(db = 1) {
  clients.push(new Redis({ port: cluster.portOf(1), db, retryStrategy: null }));
  return clients.at(-1);
}

async function kvctl(...words) {
  const { code, output } = await cluster.kvctl(1, ...words);
  expect(code, output).toBe(0);
  return output;
}

beforeAll(async () => {
  cluster = await ElasticCluster.start(3);
  await cluster.until(1, 'status');
  expect(await kvctl('database', 'set', '1', '--consistent')).toMatch(/its leader is node-2, and the other voters are/);
  client = connect();
});
beforeEach(() => client.flushall());
afterAll(async () => {
  for (const each of clients) each.disconnect();
  await cluster?.stop();
  rmSync(root, { recursive: true });
});

test.each([
  ["'rpush', 'k', i", 'llen'],
  ...sized({
    short: [],
    full: [
      ["'zadd', 'k', i % 1000, 'member:' .. i", 'zcard'],
      ["'hset', 'k', 'field:' .. i, i", 'hlen'],
      ["'xadd', 'k', '*', 'field', i", 'xlen'],
    ],
  }),
])(`one script calls %s ${ELEMENTS} times, and the key can be renamed`, async (call, size) => {
  await client.eval(`for i = 1, ${ELEMENTS} do redis.call(${call}) end`, 0);
  await client.rename('k', 'other');
  expect([await client[size]('other'), await client.del('other'), await client.dbsize()]).toEqual([ELEMENTS, 1, 0]);
});

test('a reply that comes in pieces shows one moment', async () => {
  const items = Array.from({ length: 1200 }, (_, i) => String(i).padEnd(10_000));
  await client.rpush('k', items);
  const [all] = await Promise.all([client.lrange('k', 0, -1), client.lset('k', -1, 'changed'), client.del('k')]);
  expect(all.map(Number)).toEqual(items.map(Number));
});

test('a backup is one moment, and a restore brings back the layout', async () => {
  let isOver = false;
  const step = () => client.multi().incr('count').rpush('list', 'x').xadd('stream', '*', 'f', 'v').exec();
  await step();
  await client.set('expiring', 'v', 'EX', 9000);
  const writing = (async () => {
    while (!isOver) await step();
  })();
  const before = Number(await client.get('count'));
  await kvctl('backup', root);
  isOver = true;
  await writing;
  await client.flushdb();
  await kvctl('database', 'set', '1', '--always-writable');
  await kvctl('restore', root);
  const count = Number(await client.get('count'));
  expect(count).toBeGreaterThanOrEqual(before);
  expect([await client.llen('list'), await client.xlen('stream')]).toEqual([count, count]);
  expect(await client.ttl('expiring')).toBeGreaterThan(8000);
  expect(await kvctl('database', 'list')).toMatch(/^1 +consistent +200 +(node-\d +){4}\d+ +\d+/m);
});

test('a backup passes over a corrupted replica, and names the causes if all are corrupted', async () => {
  const value = randomBytes(100_000);
  await client.set('k', value);
  // This puts the value into a blob file on every voter.
  for (const number of [1, 2, 3]) {
    clients.push(new Redis({ port: cluster.portOf(number), retryStrategy: null }));
    await clients.at(-1).call('KVD.BACKUP', 'DATABASE', '1');
  }
  // The first scrub of a new replica, or a compaction after that flush, would find the corruption and have it repaired.
  await sleep(5000);
  const [intact, corrupted] = [value.subarray(50_000, 50_016), randomBytes(16)];
  const replace = (numbers, from, to) => {
    for (const path of globSync(numbers.map((number) => `${cluster.folderOf(number)}/consistent/1/?/*.blob`))) {
      const bytes = readFileSync(path);
      if (bytes.includes(from)) to.copy(bytes, bytes.indexOf(from));
      writeFileSync(path, bytes, { flag: 'r+' });
    }
  };
  replace([1], intact, corrupted);
  await kvctl('backup', join(root, 'one'));
  replace([1, 2, 3], intact, corrupted);
  const { output } = await cluster.kvctl(1, 'backup', join(root, 'all'));
  replace([1, 2, 3], corrupted, intact);
  expect(output).toContain('consistent database 1: no voter');
  for (const node of ['node-1', 'node-2', 'node-3'])
    expect(output).toMatch(new RegExp(`${node}: \\d+.blob (of ${node} is corrupted|arrived with a wrong checksum)`));
});

test('database copy moves every type between the kinds, and only into an empty database', async () => {
  const source = connect(0);
  await source.pipeline().set('s', 'v', 'EX', 9000).hset('h', 'f', 'v').zadd('z', 1.5, 'm').sadd('set', 'm').exec();
  await source.rpush(
    'list',
    Array.from({ length: 3000 }, (_, i) => i),
  );
  await source.xadd('x', '1-1', 'f', 'v');
  expect(await kvctl('database', 'copy', '0', '1')).toContain('copied 6 keys');
  await kvctl('database', 'copy', '1', '2');
  const exported = async (database) =>
    (await kvctl('export', '--json', '--database', database))
      .replaceAll(/"database":\d/g, '')
      .split('\n')
      .sort();
  expect(await exported('2')).toEqual(await exported('0'));
  expect((await cluster.kvctl(1, 'database', 'copy', '0', '1')).output).toContain('Nothing was copied');
});

test('status, explain and safe-to-stop show the group', async () => {
  expect(await cluster.until(1, 'status')).toMatch(/^1 +node-\d +\d+ +node-\d \(\d+\) node-\d/m);
  expect(await kvctl('--database', '1', 'explain', 'get', 'k')).toMatch(/leader +node-\d, in term \d/);
  await cluster.kill(3);
  await expect
    .poll(async () => (await cluster.kvctl(1, 'cluster', 'safe-to-stop', 'node-2')).output)
    .toContain('consistent database 1 would have only 1 of 3 voters in sync');
  expect((await cluster.kvctl(1, 'status')).output).toContain('consistent database 1 is not in sync on node-3');
});
