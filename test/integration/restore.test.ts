/** docs/manual/backups.md on real processes: the undo of a flush, and precise restores. The tests run in order. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { runAlone } from '../../packages/cli/test/kvctl/run-kvctl.ts';
import { blocksOfKind } from './support/documents.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { connectTo } from './support/migration.ts';
import { startSingleNode } from './support/single-node.ts';
import { resultOf } from './support/program.ts';

const KINDS = [
  ['an always-writable', 0],
  ['a consistent', 1],
] as const;
const root = mkdtempSync(join(tmpdir(), 'kvd-restore-'));
const backups = join(root, 'backups');
const range = (count) => Array.from({ length: count }, (_, i) => i);
const clients = new Map();
let cluster: ElasticCluster;

async function sendTo(node, database, ...args) {
  const options = { socket: { port: cluster.portOf(node) }, database, commandOptions: { timeout: 120_000 } };
  const id = `${node} ${database}`;
  if (!clients.has(id))
    clients.set(
      id,
      createClient(options)
        .on('error', () => {})
        .connect(),
    );
  return (await clients.get(id)).sendCommand(args.map((arg) => (Buffer.isBuffer(arg) ? arg : String(arg))));
}

const send = (database, ...args) => sendTo(1, database, ...args);

async function kvctl(code, ...args) {
  const { exitCode, output, errors } = await runAlone({ KVCTL_PORT: `${cluster.portOf(1)}` }, ...args.map(String));
  const printed = [...output, ...errors].join('\n');
  expect(exitCode, printed).toBe(code);
  return printed;
}

const json = async (...args) => resultOf(await kvctl(0, ...args, '--json'));

beforeAll(async () => {
  cluster = await ElasticCluster.start(3, { flags: ['--keep-flushed', '1h', '--consistent-databases', '1'] });
  await cluster.until(1, 'status');
});

afterAll(async () => {
  for (const client of clients.values()) (await client).destroy();
  await cluster?.stop();
  rmSync(root, { recursive: true, force: true });
});

test.each([
  ['', 2, 'name the location'],
  ['here --flushed', 2, 'takes no location'],
  ['here --list', 2, 'needs --flushed'],
  ['here --into 16', 2, 'from 0 to 15'],
  ['here --before 14', 2, 'a time such as'],
  ['--flushed', 1, 'no flush is kept'],
])('restore %s is refused', async (flags, code, message) => {
  expect(await kvctl(code, 'restore', ...flags.split(' ').filter(Boolean))).toContain(message);
});

test.each(KINDS)("the manual's steps undo a FLUSHDB of %s database under load", async (_, database) => {
  await send(database, 'SET', 'next-id', 500);
  await send(database, 'RPUSH', 'jobs', ...range(3100));
  const acknowledged = [];
  let isRunning = true;
  const writers = range(9).map(async (writer) => {
    for (let i = 0; isRunning; i++) {
      const key = `load:${writer}:${i}`;
      await sendTo(1 + (writer % 3), database, 'SET', key, key).then(
        () => acknowledged.push(key),
        () => {},
      );
    }
  });
  const printed = [];
  try {
    await expect.poll(() => acknowledged.length).toBeGreaterThan(1500);
    await send(database, 'FLUSHDB');
    expect([await send(database, 'INCR', 'next-id'), await send(database, 'RPUSH', 'jobs', 'a', 'b')]).toEqual([1, 2]);
    // The second round has to say which flush it means.
    const choice = database === 0 ? [] : ['-n', database];
    for (const line of blocksOfKind('sh flushed').flatMap(({ text }) => text.trim().split('\n')))
      printed.push(await kvctl(0, ...line.split(' ').slice(1), ...choice));
  } finally {
    isRunning = false;
    await Promise.all(writers);
  }
  expect(printed[2].split('\n').slice(1, 3)).toEqual([
    `skipped key next-id of database ${database}: 1 in the cluster, 500 before the flush`,
    `skipped key jobs of database ${database}: 2 elements in the cluster, 3100 elements before the flush`,
  ]);
  const values = await Promise.all(acknowledged.map((key) => send(database, 'GET', key)));
  expect(acknowledged.filter((key, i) => values[i] !== key)).toEqual([]);
  expect(await send(database, 'GET', 'next-id')).toBe('500');
  expect(await send(9, 'LRANGE', 'jobs', 0, -1)).toEqual(range(3100).map(String));
  await send(9, 'DEL', 'jobs');
});

describe('from a backup', () => {
  const BINARY = Buffer.from([0, 255]);
  let first: { id: string };
  let between: string;

  beforeAll(async () => {
    await send(0, 'FLUSHALL');
    for (const [, database] of KINDS)
      for (const key of ['user:1', 'user:10', 'user:100', BINARY]) await send(database, 'SET', key, 'old');
    await kvctl(0, 'database', 'set', 3, '--max-bytes', '1GiB', '--evict', 'lru');
    await send(4, 'MSET', 'next-id', 500, ...range(50).flatMap((i) => [`a${i}`, 'old']));
    first = await json('backup', backups);
    between = new Date().toISOString();
    await send(0, 'SET', 'second', 'only');
    await json('backup', backups);
  });

  test.each(KINDS)('--key and --match touch no other key of %s database', async (_, database) => {
    const users = () => send(database, 'MGET', 'user:1', 'user:10', 'user:100', BINARY);
    await send(database, 'MSET', 'user:1', 'new', 'user:10', 'new');
    await send(database, 'DEL', 'user:100', BINARY);
    const restore = ['restore', backups, '-n', database, '--replace'];
    const keys = ['--key', 'user:1', '--key', '\\x00\\xff'];
    const report = { replaced: 1, existing: [{ database, key: 'user:1', difference: 'the values differ' }] };
    expect(await json(...restore, ...keys, '--dry-run')).toMatchObject({ ...report, missing: 1 });
    expect(await users()).toEqual(['new', 'new', null, null]);
    expect(await json(...restore, ...keys)).toMatchObject({ ...report, written: 2 });
    expect(await users()).toEqual(['old', 'new', null, 'old']);
    await json(...restore, '--match', 'u*:1?');
    expect(await users()).toEqual(['old', 'old', null, 'old']);
    expect(await kvctl(1, ...restore, '--key', 'user:*')).toContain('for a pattern, use --match');
  });

  test('--before says which backup it has chosen, and --into leaves the original alone', async () => {
    expect(await kvctl(0, 'restore', backups, '--before', between, '--into', 5)).toContain(`is ${first.id}, begun at`);
    expect([await send(5, 'MGET', 'user:100', 'second'), await send(0, 'GET', 'user:100')]).toEqual([
      ['old', null],
      null,
    ]);
    expect(await kvctl(2, 'restore', backups, '--before', '1h ago')).toContain('the oldest is from');
  });

  test('a counter that has started again is named before any number of other keys', async () => {
    await send(4, 'MSET', 'next-id', 1, ...range(30).flatMap((i) => [`a${i}`, 'new']));
    const lines = (await kvctl(0, 'restore', backups, '-n', 4)).split('\n');
    expect(lines[0]).toBe('skipped key next-id of database 4: 1 in the cluster, 500 in the backup');
    expect(lines[20]).toContain('skipped 31 more keys, of which 11 differ');
  });

  test('a stray key in a database of another layout stops it before it writes', async () => {
    await send(0, 'FLUSHALL');
    await send(0, 'KVD.DATABASE', 'SET', 1, 'spread');
    await send(1, 'SET', 'stray', 'v');
    for (const flags of [[], ['--dry-run'], ['--prefix', 'user:']])
      expect(await kvctl(1, 'restore', backups, ...flags)).toMatch(/is consistent.*Nothing was written.*--keep-layout/);
    expect([await send(0, 'DBSIZE'), await send(1, 'DBSIZE')]).toEqual([0, 1]);
    expect(await json('restore', backups, '--key', 'second')).toMatchObject({ written: 1 });
    expect(await json('restore', backups, '-n', 1, '--keep-layout')).toMatchObject({ written: 4, layouts: [] });
  });

  test('a whole restore brings back layouts, and the size limits that the cluster lacks', async () => {
    await send(1, 'FLUSHDB');
    await send(0, 'KVD.DATABASE', 'LIMIT', 3, 'MAXBYTES', '2gb', 'POLICY', 'noeviction');
    expect(await json('restore', backups)).toMatchObject({
      layouts: [{ database: 1, layout: 'consistent' }],
      sizeLimits: 0,
    });
    await send(0, 'KVD.DATABASE', 'LIMIT', 3, 'MAXBYTES', 0);
    await json('restore', backups);
    expect((await json('database', 'list'))[3]).toMatchObject({ maxBytes: 2 ** 30, policy: 'allkeys-lru' });
  });
});

test('among several flushes one must be chosen, and a FLUSHALL is undone with a node down', async () => {
  const sizes = () => Promise.all([0, 1, 4].map((database) => send(database, 'DBSIZE')));
  const before = await sizes();
  await send(0, 'FLUSHALL');
  expect(await kvctl(2, 'restore', '--flushed')).toContain('choose with --id');
  await cluster.kill(3);
  await kvctl(0, 'restore', '--flushed', '--before', 'now');
  expect(await sizes()).toEqual(before);
});

test('a flush that W nodes lack is restored only on request', async () => {
  await cluster.kill(2, 'SIGTERM');
  cluster.flags = [];
  await cluster.startNode(2);
  const { id, isComplete } = (await json('restore', '--flushed', '--list', '-n', 4)).at(-1);
  expect(isComplete).toBe(false);
  const restore = ['restore', '--flushed', '--id', id, '--into', 6];
  expect(await kvctl(7, ...restore)).toMatch(/node-2: .*node-3: .*Nothing was written/);
  expect(await json(...restore, '--allow-incomplete')).toMatchObject({ written: 51 });
});

test('a live sibling is restored although the latest one had expired before the backup', async () => {
  const node = await startSingleNode();
  const channel = await connectTo(node.port);
  onTestFinished(() => Promise.all([channel.close(), node.stop()]));
  const say = (line) => channel.send(line.split(' '));
  const run = (action, ...flags) => runAlone({}, '-p', `${node.port}`, action, join(root, 'siblings'), ...flags);
  await say('KVD.PUT hidden lasting');
  await say('KVD.PUT hidden short PX 1');
  await expect.poll(() => say('GET hidden')).toBeNull();
  await expect.poll(() => run('backup')).toMatchObject({ exitCode: 0 });
  await say('FLUSHDB');
  for (const flags of [[], ['--replace']]) {
    expect(await run('restore', ...flags)).toMatchObject({ exitCode: 0 });
    expect([await say('GET hidden'), String((await say('KVD.GET hidden'))[1])]).toEqual([null, 'lasting']);
    await say('SET hidden other');
  }
});
