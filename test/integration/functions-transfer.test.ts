/** Function libraries in imports, exports, backups and restores. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import { connectTo, scratchDirectory, startRedis } from './support/migration.ts';
import { fromSources, Program } from './support/program.ts';

let cluster: DevCluster;
let kvd: Awaited<ReturnType<typeof connectTo>>;

const load = (channel, name: string, result: number) =>
  channel.send([
    'FUNCTION',
    'LOAD',
    'REPLACE',
    `#!lua name=${name}\n--${'x'.repeat(1000)}\nredis.register_function('f', function() return ${result} end)`,
  ]);
const call = (channel = kvd) => channel.send(['FCALL', 'f', '0']);
const exitCodeOf = async (...args: string[]) => (await cluster.kvctl(1, ...args)).code;
const kvctl = (...args: string[]) => [...fromSources.kvctl, '-p', `${cluster.port}`, ...args];

beforeAll(async () => {
  cluster = await DevCluster.start(1, PATIENT);
  kvd = await connectTo(cluster.port);
});
beforeEach(async () => void (await kvd.send(['FUNCTION', 'FLUSH'])));
afterAll(async () => {
  kvd?.close();
  await cluster?.stop();
});

test('an import copies and compares the libraries of a file and of a server', async () => {
  const redis = await startRedis();
  await load(redis.channel, 'lib', 1);
  await redis.say('SAVE');
  await load(redis.channel, 'lib', 2);
  expect([await exitCodeOf('import', join(redis.directory, 'dump.rdb'), '--verify'), await call()]).toEqual([0, 1]);
  expect(await exitCodeOf('import', '--from', redis.url, '--verify-only')).toBe(1);
  expect([await exitCodeOf('import', '--from', redis.url), await call()]).toEqual([1, 1]);
  const replacing = ['--from', redis.url, '--verify', '--existing', 'replace'];
  expect([await exitCodeOf('import', ...replacing), await call()]).toEqual([0, 2]);
  expect(await exitCodeOf('import', '--from', redis.url)).toBe(0);
});

test('--follow passes on a function that moves to another library', async () => {
  const redis = await startRedis(['--repl-diskless-sync-delay', '0']);
  await load(redis.channel, 'old', 1);
  const program = new Program(kvctl('import', '--json', '--from', redis.url, '--follow'));
  onTestFinished(() => void program.child.kill('SIGKILL'));
  await program.line('"following"');
  await expect.poll(() => call()).toBe(1);
  await redis.say('FUNCTION DELETE old');
  await load(redis.channel, 'new', 2);
  await expect.poll(() => call()).toBe(2);
  program.child.kill('SIGINT');
  expect((await program.ended).code).toBe(0);
});

test('Redis loads an export and a dump, and kvd loads the dump of Redis', async () => {
  const { channel, port } = await startRedis();
  await load(kvd, 'lib', 1);
  spawnSync('redis-cli', ['-p', `${port}`, '--pipe'], { input: spawnSync(process.execPath, kvctl('export')).stdout });
  expect(await call(channel)).toBe(1);
  await load(kvd, 'lib', 2);
  const [ours, theirs] = [await kvd.send(['FUNCTION', 'DUMP']), await channel.send(['FUNCTION', 'DUMP'])];
  await channel.send(['FUNCTION', 'RESTORE', ours, 'FLUSH']);
  await kvd.send(['FUNCTION', 'RESTORE', theirs, 'FLUSH']);
  expect([await call(channel), await call()]).toEqual([2, 1]);
});

test('a restore brings libraries back, and keeps one that exists', async () => {
  const directory = join(scratchDirectory(), 'backups');
  await load(kvd, 'lib', 1);
  expect(await exitCodeOf('backup', directory)).toBe(0);
  await load(kvd, 'lib', 2);
  expect([await exitCodeOf('restore', directory), await call()]).toEqual([0, 2]);
  await kvd.send(['FUNCTION', 'FLUSH']);
  expect([await exitCodeOf('restore', directory), await call()]).toEqual([0, 1]);
});
