/** Streams with their groups through `kvctl import`, `export`, `backup` and `restore`. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Channel } from '../../packages/cli/src/kvctl/transfer/channel.ts';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import { connectTo, range, scratchDirectory, startRedis } from './support/migration.ts';
import { fromSources, Program } from './support/program.ts';
import { redisServerVersion } from './support/redis-server.ts';

const isRedis7 = redisServerVersion()?.includes('v=7.0.') ?? false;
const KEYS = ['small', 'large', 'empty'];

let cluster: DevCluster;
let kvd: Channel;

beforeAll(async () => {
  cluster = await DevCluster.start(3, PATIENT);
  kvd = await connectTo(cluster.port);
});
afterAll(async () => {
  kvd?.close();
  await cluster?.stop();
});

/** All that the streams hold, without the times of consumers and deliveries, and without the radix tree. */
async function streamsAt(channel: Channel): Promise<string[]> {
  const text = async (key: string) => String(await channel.send(['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0']));
  return (await Promise.all(KEYS.map(text))).map((each) =>
    each.replace(/radix-tree-\w+,\d+|active-time,-?\d+,|\d{13}/g, ''),
  );
}

async function succeeds(...args: string[]): Promise<void> {
  const { code, output } = await cluster.kvctl(1, ...args);
  expect(code, output).toBe(0);
}

test.runIf(isRedis7)('streams arrive whole by every route', async () => {
  const [redis, fresh] = [await startRedis(), await startRedis()];
  await redis.channel.sendAll(range(700).map((i) => ['XADD', 'large', `${i + 1}-1`, 'n', `${i}`]));
  await redis.say('XADD small 1-1 a 1; XADD small 2-1 b 2 c 3; XADD empty MAXLEN 0 5-5 f v');
  for (const key of ['small', 'large']) {
    await redis.say(`XGROUP CREATE ${key} g 0; XGROUP CREATECONSUMER ${key} g idle`);
    await redis.say(`XREADGROUP GROUP g worker COUNT 210 STREAMS ${key} >; XDEL ${key} 1-1`);
  }
  await redis.say('SAVE');
  const expected = await streamsAt(redis.channel);
  const flush = () => expect.poll(() => kvd.send(['FLUSHALL'])).toBe('OK');
  for (const source of [[join(redis.directory, 'dump.rdb')], ['--from', redis.url]]) {
    await flush();
    await succeeds('import', ...source, '--verify');
    expect(await streamsAt(kvd)).toEqual(expected);
  }
  const backups = join(scratchDirectory(), 'backups');
  await succeeds('backup', backups);
  await flush();
  await succeeds('restore', backups);
  expect(await streamsAt(kvd)).toEqual(expected);
  const { stdout } = spawnSync(process.execPath, [...fromSources.kvctl, '-p', `${cluster.port}`, 'export']);
  const piped = spawnSync('redis-cli', ['-p', `${fresh.port}`, '--pipe'], { input: stdout, encoding: 'utf8' });
  expect(piped.stdout).toContain('errors: 0');
  expect(await streamsAt(fresh.channel)).toEqual(expected);
});

test.runIf(isRedis7)('import --follow carries later entries, deliveries and acknowledgements', async () => {
  const redis = await startRedis(['--repl-diskless-sync-delay', '0']);
  await expect.poll(() => kvd.send(['FLUSHALL'])).toBe('OK');
  await redis.say('XADD s 1-1 a 1; XGROUP CREATE s g 0');
  const program = new Program([
    ...fromSources.kvctl,
    '-p',
    `${cluster.port}`,
    'import',
    '--json',
    '--from',
    redis.url,
    '--follow',
  ]);
  onTestFinished(() => void program.child.kill('SIGKILL'));
  await program.line('"following"');
  await redis.say('XADD s 2-1 b 2; XADD s 3-1 c 3; XREADGROUP GROUP g worker COUNT 2 STREAMS s >; XACK s g 1-1');
  await redis.say('XADD s MAXLEN 3 4-1 d 4; XREADGROUP GROUP g other COUNT 1 NOACK STREAMS s >; XDEL s 3-1');
  expect(await redis.say('WAIT 1 14000')).toBe(1);
  program.child.kill('SIGINT');
  expect((await program.ended).code, program.lines.join()).toBe(0);
  for (const line of ['XRANGE s - +', 'XPENDING s g', 'XREADGROUP GROUP g worker STREAMS s >'])
    expect(await kvd.send(line.split(' '))).toEqual(await redis.channel.send(line.split(' ')));
});

test('export --format ndjson has every entry once, with the counters, groups, consumers and pending entries', async () => {
  await expect.poll(() => kvd.send(['FLUSHALL'])).toBe('OK');
  const lines = ['XADD s 1-1 a 1 a 2', 'XADD s 2-1 b 3', 'XGROUP CREATE s g 0', 'XGROUP CREATECONSUMER s g idle'];
  lines.push('XREADGROUP GROUP g worker COUNT 1 STREAMS s >', 'XDEL s 2-1');
  for (const line of lines) await kvd.send(line.split(' '));
  await kvd.send(['XADD', 's', '3-1', 'bytes', Buffer.of(0xff)]);
  const ids = range(2500).map((i) => `${i + 1}-1`);
  await kvd.sendAll(ids.map((id) => ['XADD', 'large', id, 'f', 'v']));
  const args = [...fromSources.kvctl, '-p', `${cluster.port}`, 'export', '--format', 'ndjson'];
  const { stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  const exported = Map.groupBy(
    stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line)),
    ({ key, type }) => `${type} ${key}`,
  );
  expect(exported.get('stream s')?.flatMap(({ elements }) => elements)).toEqual([
    { kind: 'group', group: 'g', lastId: '1-1', entriesRead: 1 },
    { kind: 'consumer', group: 'g', consumer: 'idle' },
    { kind: 'consumer', group: 'g', consumer: 'worker' },
    { kind: 'pending', group: 'g', consumer: 'worker', id: '1-1', deliveredAtMs: expect.any(Number), deliveries: 1 },
    { kind: 'entry', id: '1-1', fields: ['1', '2'].map((value) => ({ field: 'a', value })) },
    { kind: 'entry', id: '3-1', fields: [{ field: 'bytes', valueBase64: '/w==' }] },
    { kind: 'counters', lastId: '3-1', entriesAdded: 3, maxDeletedId: '2-1' },
  ]);
  const large = exported.get('stream large') ?? [];
  expect(large.slice(0, 2).map(({ continued }) => continued)).toEqual([undefined, true]);
  expect(large.flatMap(({ elements }) => elements).flatMap(({ id }) => id ?? [])).toEqual(ids);
});
