/** Restore, import and copy load tables on real processes. The tests run in order. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { PATIENT } from './support/dev-cluster.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';

const root = mkdtempSync(join(tmpdir(), 'kvd-bulk-'));
const [backups, exported] = [join(root, 'backups'), join(root, 'keys.jsonl')];
const TYPES = [
  [['set', 'v', 'pxat', 4e12], ['get']],
  [['hset', 'b', 1, 'a', 2], ['hgetall']],
  [
    ['rpush', 'y', 'x', 'y'],
    ['lrange', 0, -1],
  ],
  [['sadd', 'a', 'b'], ['smembers']],
  [
    ['zadd', 2.5, 'a', '-inf', 'b'],
    ['zrange', 0, -1, 'withscores'],
  ],
  [
    ['xadd', '1-1', 'f', 'v'],
    ['xrange', '-', '+'],
  ],
];
/** The tags make pages of few keys large enough. Names with zero bytes are escaped in tables. */
const KEYS = Array.from({ length: 1800 }, (_, i) => `{${i % 7}}${i % 10}${'\0'.repeat(i % 3)}${i}`);
let cluster: ElasticCluster;
let before: unknown;

async function run(db, commands) {
  const client = new Redis({ port: cluster.portOf(2), db });
  const replies = await client
    .pipeline(commands)
    .exec()
    .finally(() => client.disconnect());
  return replies.map(([error, reply]) => (error ? expect.fail(error.message) : reply));
}
const onEachKey = (column) => KEYS.map((key, i) => TYPES[i % TYPES.length][column].toSpliced(1, 0, key));
const contents = (db) => run(db, [['dbsize'], ['pexpiretime', KEYS[0]], ...onEachKey(1)]);

async function json(...words) {
  const { code, output } = await cluster.kvctl(1, ...words, '--json');
  expect(code, output).toBe(0);
  return JSON.parse(output.slice(output.lastIndexOf('\n{') + 1));
}

beforeAll(async () => {
  // A first owner that counts as slow refuses tables, and kvctl then writes the keys with ordinary commands.
  cluster = await ElasticCluster.start(4, { flags: PATIENT });
  await cluster.until(1, 'status');
  await run(0, onEachKey(0));
  before = await contents(0);
});

afterAll(async () => {
  await cluster?.stop();
  rmSync(root, { recursive: true, force: true });
});

test('a copy into a database of another layout is equal', async () => {
  await json('database', 'set', '3', '--single-slot');
  expect(await json('database', 'copy', '0', '3')).toMatchObject({ copied: KEYS.length });
  expect(await contents(3)).toEqual(before);
});

test('a restore loads tables around a key that exists', async () => {
  await json('backup', backups);
  await run(0, [['flushall'], ['hset', KEYS[1], 'own', 1]]);
  const { bulk, written, kept } = await json('restore', backups);
  expect([written, kept]).toEqual([2 * KEYS.length - 1, 1]);
  expect(bulk.keys, bulk.obstacle).toBeGreaterThan(0);
  expect([await contents(0), await contents(3)]).toEqual([before.with(3, { own: '1' }), before]);
});

test('parts that run side by side restore each key once', async () => {
  await run(0, [['flushall']]);
  await json('database', 'set', '3', '--spread');
  const parts = await Promise.all(['2/2', '1/2'].map((part) => json('restore', backups, '--part', part)));
  expect(parts.map(({ written, kept }) => [written > 0, kept])).toEqual([
    [true, 0],
    [true, 0],
  ]);
  expect([await contents(0), await contents(3)]).toEqual([before, before]);
});

test('an import sorts its keys, and loads them as tables', async () => {
  const { output } = await cluster.kvctl(1, '-n', '3', 'export', '--format', 'ndjson');
  writeFileSync(exported, output.match(/^\{.*\n/gm).join(''));
  await run(0, [['flushall']]);
  await json('database', 'set', '3', '--spread');
  const { bulk, written } = await json('import', exported);
  expect([written, bulk.keys > 0], JSON.stringify(bulk)).toEqual([KEYS.length, true]);
  expect(await contents(3)).toEqual(before);
});
