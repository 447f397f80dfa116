/** Strings above `max-value-bytes`, and values in blob files, on real nodes and through kvctl. */
import { spawnSync } from 'node:child_process';
import { hash, randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { Loader } from '../../packages/cli/src/kvctl/transfer/writing/loader.ts';
import { NodeError } from '../../packages/node/src/errors.ts';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import { scratchDirectory, startRedis } from './support/migration.ts';
import { fromSources } from './support/program.ts';

const LENGTH = 70_000_000;
let cluster: DevCluster;
let databases: Redis[];
const exitCodeOf = async (...args: string[]) => (await cluster.kvctl(1, ...args)).code;

beforeAll(async () => {
  cluster = await DevCluster.start(3, [...PATIENT, '--consistent-databases', '1,2']);
  databases = [0, 1, 2].map((db) => new Redis({ port: cluster.port, db }));
});
beforeEach(async () => void (await databases[0].flushall()));
afterAll(async () => {
  for (const each of databases) each.disconnect();
  await cluster?.stop();
});

test('a string of 70 MB is read, copied, exported and restored', async () => {
  const [plain, first, second] = databases;
  const expected = Buffer.alloc(LENGTH);
  for (const offset of [5, 9_000_001, LENGTH - 300_000]) {
    const part = Buffer.concat([randomBytes(200_000)], 300_000);
    expected.set(part, offset);
    await first.setrange('k', offset, part);
  }
  await first.expire('k', 3600);
  const check = async (client) => {
    expect(hash('sha1', await client.getBuffer('k'))).toBe(hash('sha1', expected));
    expect([await client.dbsize(), (await client.ttl('k')) > 0]).toEqual([1, true]);
  };
  await check(first);
  const directory = join(scratchDirectory(), 'backups');
  const exported = spawnSync(process.execPath, [...fromSources.kvctl, '-p', `${cluster.port}`, 'export']).stdout;
  expect([await exitCodeOf('backup', directory), await exitCodeOf('database', 'copy', '1', '2')]).toEqual([0, 0]);
  await check(second);
  await first.set('k', 'newer');
  expect([await exitCodeOf('restore', directory), await first.get('k')]).toEqual([0, 'newer']);
  expect(await exitCodeOf('restore', directory, '--replace')).toBe(0);
  await check(first);
  await first.set('k', 'newer');
  spawnSync('redis-cli', ['-p', `${cluster.port}`, '--pipe'], { input: exported });
  await check(first);
  expect([await exitCodeOf('database', 'copy', '1', '0'), await plain.dbsize()]).toEqual([1, 0]);
});

test('a key that its backup cannot read is named, and the others are loaded', async () => {
  const loader = await Loader.open(
    { host: '127.0.0.1', port: cluster.port, timeoutMs: 60_000 },
    { existing: 'replace' },
  );
  const add = (key, elements) => loader.add({ database: 1, key: Buffer.from(key), type: 'string', elements });
  await add('lost', () => {
    throw new NodeError('NODE_BAD_STATE', 'a page is missing');
  });
  await add('whole', () => [{ name: Buffer.of(), value: Buffer.from('1') }]);
  expect(await loader.finish()).toMatchObject({ written: 1, failures: [{ key: Buffer.from('lost') }] });
  loader.close();
});

test('the longest bitmap of Redis is imported', async () => {
  const redis = await startRedis();
  await redis.say('SELECT 1; SETBIT k 4294967295 1');
  expect([await exitCodeOf('import', '--from', redis.url), await databases[1].bitpos('k', 1)]).toEqual([
    0,
    2 ** 32 - 1,
  ]);
});

test('a pipeline of small changes to a large string does not fail in an always-writable database', async () => {
  const [plain] = databases;
  await plain.set('k', Buffer.alloc(1_200_000));
  await Promise.all(Array.from({ length: 300 }, (_, i) => plain.setbit('k', i * 9973, 1)));
  expect(await plain.bitcount('k')).toBe(300);
});

test('backups share blob files, and restore their values', async () => {
  const [plain] = databases;
  const directory = join(scratchDirectory(), 'backups');
  const values = Array.from({ length: 1500 }, () => randomBytes(10_000));
  for (let from = 0; from < values.length; from += 500) {
    await Promise.all(values.slice(from, from + 500).map((value, i) => plain.set(`k${from + i}`, value)));
    expect(await exitCodeOf('backup', directory)).toBe(0);
  }
  const files = join(directory, 'files');
  const storedBytes = readdirSync(files).reduce((sum, name) => sum + statSync(join(files, name)).size, 0);
  expect(storedBytes / (3 * 10_000 * values.length)).toBeLessThan(1.5);
  await plain.flushall();
  expect(await exitCodeOf('restore', directory)).toBe(0);
  const restored = await plain.mgetBuffer(values.map((_, i) => `k${i}`));
  expect(restored.filter((value, i) => !value?.equals(values[i]))).toHaveLength(0);
});
