/** The three uses of the change log, on real nodes: following it, a standby, and recovery to a moment. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { changes } from '@kvd/client';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { S3Server } from '../../packages/cli/test/kvctl/backup/s3-server.ts';
import { CommandDraw, FAMILIES } from '../simulation/replay/commands.ts';
import { RandomStream } from '../simulation/world/random.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { RedisServer, redisServerVersion } from './support/redis-server.ts';

const REDIS_8 = process.env['OTHER_REDIS_SERVERS']
  ?.split(delimiter)
  .find((each) => /v=8/.test(redisServerVersion(each) ?? ''));
const LONG_MS = 180_000;

let source: ElasticCluster;
let other: ElasticCluster;
beforeAll(async () => {
  source = await ElasticCluster.start(3);
  other = await ElasticCluster.start(3);
}, 60_000);
afterAll(() => Promise.all([source?.stop(), other?.stop()]));

function connect(port: number, db: number): Redis {
  const client = new Redis({ port, db, maxRetriesPerRequest: 0, autoResendUnfulfilledCommands: false });
  onTestFinished(() => client.disconnect());
  return client.on('error', () => {});
}

const withLog = (database: number, shards: number): Promise<string> =>
  source.until(1, 'database', 'set', `${database}`, '--consistent', '--shards', `${shards}`, '--keep-changes', '1h');

/** Every key with its deadline and all that commands show of it, but for the idle times of consumers. */
async function contentOf(client: Redis): Promise<Record<string, unknown>> {
  const content = {};
  for (const key of (await client.keys('*')).sort()) {
    const read = {
      string: async () => (await client.getBuffer(key)).toString('base64'),
      'ReJSON-RL': () => client.call('JSON.GET', key),
      list: () => client.lrange(key, 0, -1),
      set: async () => (await client.smembers(key)).sort(),
      zset: async () => (await client.zrange(key, 0, -1, 'WITHSCORES')).map((each, i) => (i % 2 ? Number(each) : each)),
      hash: async () => {
        const fields = Object.entries(await client.hgetall(key)).sort();
        return [
          fields,
          await client.call('HPEXPIRETIME', key, 'FIELDS', fields.length, ...fields.map(([name]) => name)),
        ];
      },
      stream: async () => {
        const groups = (await client.xinfo('GROUPS', key)).map((group) => group.slice(0, 8));
        const pending = groups.length === 0 ? [] : await client.xpending(key, 'g', '-', '+', 1000);
        const info = await client.xinfo('STREAM', key);
        const totals = ['last-generated-id', 'entries-added'].map((name) => info[info.indexOf(name) + 1]);
        return [
          await client.xrange(key, '-', '+'),
          totals,
          groups,
          pending.map(([id, owner, , count]) => [id, owner, count]),
        ];
      },
    };
    content[key] = [await client.pexpiretime(key), await read[await client.type(key)]()];
  }
  return content;
}

/** Commands of every type, whose deadlines are far away. */
async function writeAllTypes(client: Redis, families: readonly string[], seed: number): Promise<void> {
  const draw = new CommandDraw(new RandomStream(seed, 0, 0), 'string', Date.now);
  draw.shortMs = () => 3_600_000;
  const drawWord = draw.drawWord.bind(draw);
  const far = { '<s>': () => 3600, '<at-s>': () => Math.ceil(Date.now() / 1000) + 3600, '<idle>': () => 0 };
  draw.drawWord = (word) => far[word]?.() ?? drawWord(word);
  for (const family of families) {
    draw.family = family;
    const commands = Array.from({ length: 300 }, () => draw.plain()).filter(([name]) => name !== 'FLUSHDB');
    await client.pipeline(commands.map((command) => ['call', ...command])).exec();
  }
}

async function eventually(check: () => Promise<unknown>): Promise<void> {
  for (const untilMs = Date.now() + 40_000; ; await sleep(200)) {
    try {
      return void (await check());
    } catch (error) {
      if (Date.now() > untilMs) throw error;
    }
  }
}

const urlOf = (database: number): string => `redis://127.0.0.1:${source.portOf(1)}/${database}`;

/** Makes the database of that cluster follow that of the source. */
function startTool(database: number, cluster = other): ChildProcess {
  const words = ['-p', `${cluster.portOf(1)}`, '-n', `${database}`, 'standby', 'follow', urlOf(database)];
  const tool = spawn(process.execPath, [...other.installation.kvctl, ...words], { stdio: ['ignore', 'ignore', 2] });
  onTestFinished(() => void tool.kill('SIGKILL'));
  return tool;
}

async function historyOf(client: Redis, database: number) {
  const reply = await client.call('KVD.DATABASE', 'HISTORY', database);
  return Object.fromEntries(reply.flatMap((name, i) => (i % 2 === 0 ? [[name, reply[i + 1]]] : [])));
}

/** Waits until the standby serves, and has all that the source has done so far. */
async function untilCurrent(database: number, sinceMs = Date.now()): Promise<void> {
  const client = connect(other.portOf(1), 0);
  await eventually(async () => {
    const { role, untilMs } = await historyOf(client, database);
    expect([role, untilMs >= sinceMs]).toEqual(['standby', true]);
  });
}

test.skipIf(REDIS_8 === undefined)(
  'the changes of all types, sent as they are to Redis 8, leave it equal to the source',
  async () => {
    await withLog(1, 4);
    const redis = await RedisServer.start([], REDIS_8);
    onTestFinished(() => redis.stop());
    const [client, copy] = [connect(source.portOf(1), 1), connect(redis.port, 0)];
    const reader = await createClient({ url: `redis://127.0.0.1:${source.portOf(2)}/1` }).connect();
    onTestFinished(() => reader.destroy());
    const hasJson = (await copy.call('COMMAND', 'INFO', 'JSON.SET'))[0] !== null;
    let from = '0';
    for (const family of Object.keys(FAMILIES).filter((each) => hasJson || each !== 'json')) {
      await writeAllTypes(client, [family], 1);
      for await (const entry of changes(reader, { from, follow: false })) {
        for (const { name, args } of entry.changes) await copy.call(name, ...args);
        from = entry.position;
      }
      expect(await contentOf(copy), family).toEqual(await contentOf(client));
    }
    expect(await copy.dbsize()).toBeGreaterThan(20);
  },
  LONG_MS,
);

test(
  'a standby of a bank always has the right total while nodes and its tool are killed, and a switch loses nothing',
  async () => {
    await withLog(2, 16);
    const accounts = Array.from({ length: 20 }, (_, i) => `account:${i}`);
    const first = connect(source.portOf(1), 2);
    await first.mset(...accounts.flatMap((key) => [key, 100]));
    await writeAllTypes(first, Object.keys(FAMILIES), 2);
    let tool = startTool(2);
    await untilCurrent(2, 1);
    const standby = connect(other.portOf(1), 2);
    await expect(standby.set('k', 'v')).rejects.toThrow('READONLY');

    let isOver = false;
    const [acknowledged, totals] = [[] as string[], new Set<number>()];
    const transfer =
      "redis.call('decrby', KEYS[1], 3) redis.call('incrby', KEYS[2], 3) return redis.call('hincrby', KEYS[3], ARGV[1], 1)";
    const transfers = [1, 2, 3].map(async (node) => {
      const client = connect(source.portOf(node), 2);
      for (let n = 0; !isOver; n++) {
        const [from, to, id] = [accounts[n % 20], accounts[(7 * n + node) % 20], `${node}:${n}`];
        await client.eval(transfer, 3, from, to, `done:${node}`, id).then(
          () => acknowledged.push(id),
          () => sleep(50),
        );
      }
    });
    const reads = (async () => {
      for (; !isOver; await sleep(10))
        await standby.mget(accounts).then(
          (all) => totals.add(all.reduce((sum, each) => sum + Number(each), 0)),
          () => {},
        );
    })();
    for (const [cluster, node] of [
      [source, 2],
      [other, 3],
      [source, 3],
      [other, 2],
    ] as const) {
      await sleep(1000);
      await cluster.kill(node);
      tool.kill('SIGKILL');
      tool = startTool(2);
      await cluster.startNode(node);
    }
    const ended = once(tool, 'exit');
    expect(await other.until(1, '-n', '2', 'standby', 'switch', urlOf(2))).toContain('has every write of its source');
    isOver = true;
    await Promise.all([...transfers, reads]);
    expect([...totals]).toEqual([2000]);
    expect(await ended).toEqual([0, null]);
    const content = await contentOf(standby);
    expect(content).toEqual(await contentOf(first));
    const done = Object.assign({}, ...(await Promise.all([1, 2, 3].map((node) => standby.hgetall(`done:${node}`)))));
    expect(acknowledged.length).toBeGreaterThan(100);
    expect(acknowledged.filter((id) => done[id] !== '1')).toEqual([]);
    await expect(first.set('k', 'v')).rejects.toThrow('READONLY');
    expect(await standby.set('k', 'v')).toBe('OK');
  },
  LONG_MS,
);

test(
  'an interrupted first copy goes on at its slot, and takes in what has changed since',
  async () => {
    await withLog(8, 2);
    const [client, admin] = [connect(source.portOf(1), 8), connect(other.portOf(1), 0)];
    const keys = Array.from({ length: 20_000 }, (_, i) => `key:${i}`);
    for (let i = 0; i < keys.length; i += 500)
      await client.mset(keys.slice(i, i + 500).flatMap((key) => [key, key.padEnd(1000, '.')]));
    const slotOfCopy = async () => Number((await historyOf(admin, 8).catch(() => ({}))).position?.split('/')[1]);
    const tool = startTool(8);
    while (!((await slotOfCopy()) > 2000)) await sleep(5);
    tool.kill('SIGKILL');
    const standby = connect(other.portOf(2), 8);
    await expect(standby.get('key:1')).rejects.toThrow('LOADING');
    expect((await other.kvctl(1, '-n', '8', 'standby', 'promote')).output).toContain('only a part of its first copy');

    await client.del(keys.slice(0, 200));
    await client.pipeline(keys.slice(200, 400).map((key) => ['rename', key, `renamed:${key}`])).exec();
    await writeAllTypes(client, Object.keys(FAMILIES), 4);
    const slots = [await slotOfCopy()];
    startTool(8);
    for (; slots.at(-1) >= 0; await sleep(5)) slots.push(await slotOfCopy());
    expect(Math.min(...slots.slice(0, -1))).toBe(slots[0]);
    await untilCurrent(8);
    expect(await standby.dbsize()).toBe(await client.dbsize());
    for (let i = 0; i < keys.length; i += 500)
      expect(await standby.mget(keys.slice(i, i + 500))).toEqual(await client.mget(keys.slice(i, i + 500)));
    for (let i = 0; i < keys.length; i += 500) await client.del(keys.slice(i, i + 500));
    await untilCurrent(8);
    expect(await contentOf(standby)).toEqual(await contentOf(client));
  },
  LONG_MS,
);

test(
  'the archive on S3 restores a moment between two backups',
  async () => {
    await withLog(10, 1);
    const s3 = await S3Server.start();
    const client = connect(source.portOf(1), 10);
    await source.until(1, 'backup', 's3://bucket/kvd');
    await client.set('k', 'right');
    const atMs = Date.now();
    await sleep(5);
    await client.set('k', 'wrong');
    await source.until(1, 'backup', 's3://bucket/kvd');
    expect([...s3.objects.keys()].join()).toContain('/changes/10.');
    await other.until(1, 'restore', 's3://bucket/kvd', '-n', '10', '--at', `${atMs}`);
    expect(await connect(other.portOf(2), 10).get('k')).toBe('right');
  },
  LONG_MS,
);

test(
  'a standby refuses MOVE and FLUSHALL before they change another database, and a promotion happens once',
  async () => {
    await other.until(1, 'database', 'set', '11', '--consistent');
    const [standby, beside] = [connect(other.portOf(1), 11), connect(other.portOf(1), 0)];
    await Promise.all([standby.set('moved', 'v'), beside.set('stays', 'v')]);
    await beside.call('KVD.DATABASE', 'ROLE', '11', 'STANDBY');
    await expect(standby.move('moved', 0)).rejects.toThrow('READONLY kvd: database 11 is a standby');
    await expect(beside.flushall()).rejects.toThrow('READONLY');
    expect(await beside.mget('moved', 'stays')).toEqual([null, 'v']);
    expect(await other.until(1, '-n', '11', 'standby', 'promote')).toContain('--keep-changes');
    expect(await other.until(1, '-n', '11', 'standby', 'promote')).toContain('is not a standby');
  },
  LONG_MS,
);

test('a database does not become a standby of itself', async () => {
  await withLog(15, 1);
  const tool = startTool(15, source);
  const isFollowing = async () => (await historyOf(connect(source.portOf(1), 0), 15)).role !== 'primary';
  await eventually(async () => expect(tool.exitCode !== null || (await isFollowing())).toBe(true));
  expect([tool.exitCode, await isFollowing()]).toEqual([2, false]);
}, 60_000);

test(
  'an unfinished restore does not stop the backups of the other databases',
  async () => {
    await withLog(12, 2);
    const directory = mkdtempSync(join(tmpdir(), 'kvd-history-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const admin = connect(source.portOf(1), 0);
    await admin.set('backed-up', 'v');
    await admin.call('KVD.DATABASE', 'ROLE', '12', 'LOADING');
    const line = 'without database 12, which was being filled';
    expect(await source.until(1, 'backup', directory)).toContain(line);
    expect((await source.kvctl(1, 'status')).output).not.toContain('LOADING');
    expect(await other.until(1, 'restore', directory, '--prefix', 'backed-up')).toContain(line);
    expect(await connect(other.portOf(1), 0).get('backed-up')).toBe('v');
    await admin.call('KVD.DATABASE', 'ROLE', '12', 'PRIMARY');

    const refusalOf = async (...words) => (await source.kvctl(1, 'restore', directory, '-n', '12', ...words)).output;
    expect(await refusalOf('--at', 'now', '--key', 'k')).toContain('fills a whole empty database');
    expect(await refusalOf('--at', '1767225600123-4@9f3c2a1b')).toContain('give a position with --before');
  },
  LONG_MS,
);

test(
  'a restore to a time takes the backups of its own cluster from a shared location, and guesses no other',
  async () => {
    await withLog(13, 1);
    await other.until(1, 'database', 'set', '13', '--consistent', '--keep-changes', '1h');
    expect(await other.until(1, 'database', 'set', '13', '--consistent', '--shards', '2')).toContain('for 1 h');
    const directory = mkdtempSync(join(tmpdir(), 'kvd-history-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    await connect(source.portOf(1), 13).set('who', 'source');
    await connect(other.portOf(1), 13).set('who', 'other');
    const { id } = JSON.parse(await source.until(1, 'backup', directory, '--json'));
    const atMs = Date.now();
    await source.until(1, 'backup', directory);
    await other.until(1, 'backup', directory);
    expect(await source.until(1, 'backup', 'list', directory)).toContain('database 13 of cluster 2 can be restored');
    const restore = async (cluster, ...words) =>
      (await cluster.kvctl(1, 'restore', directory, '-n', '13', '--into', '14', ...words)).output;
    await restore(source, '--at', 'now');
    expect(await connect(source.portOf(1), 14).get('who')).toBe('source');

    const copy = connect(other.portOf(1), 14);
    expect(await restore(other, '--at', `${atMs}`)).toContain(`--id ${id}`);
    expect(await restore(other, '--at', 'now', '--id', id)).toMatch(/known only up to .* Nothing was written/);
    expect(await copy.dbsize()).toBe(0);
    await restore(other, '--at', `${atMs}`, '--id', id);
    expect(await copy.get('who')).toBe('source');
  },
  LONG_MS,
);

test.each([
  { database: 3, shards: 1 },
  { database: 6, shards: 4 },
])(
  'a restore to just before a bad script has every earlier write and no later one, with $shards shards',
  async ({ database, shards }) => {
    await withLog(database, shards);
    const directory = mkdtempSync(join(tmpdir(), 'kvd-history-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    writeFileSync(join(directory, 'key'), 'ab'.repeat(32));
    const location = [join(directory, 'backups'), '--key-file', join(directory, 'key')];
    const client = connect(source.portOf(1), database);
    await client.mset(...Array.from({ length: 200 }, (_, i) => [`key:${i}`, 'secret']).flat());
    await client.hset('fields', 'renewed', 1, 'lost', 2);
    await client
      .multi()
      .set('in-backup', 1, 'PX', 20_000)
      .call('HPEXPIRE', 'fields', 20_000, 'FIELDS', 2, 'renewed', 'lost')
      .exec();
    const expiresAtMs = Date.now() + 20_000;
    await source.until(1, 'backup', ...location);
    await client
      .multi()
      .set('in-log', 1, 'PX', 100)
      .persist('in-backup')
      .call('HPERSIST', 'fields', 'FIELDS', 1, 'renewed')
      .exec();
    await client.persist('in-log');
    await writeAllTypes(client, Object.keys(FAMILIES), 3);
    await sleep(Math.max(0, expiresAtMs - Date.now()) + 100);
    const [before, atMs] = [await contentOf(client), Date.now()];
    expect(Object.keys(before)).toEqual(expect.arrayContaining(['in-backup', 'in-log', 'fields']));
    await sleep(5);
    await client.eval("for i = 0, 99 do redis.call('del', 'key:' .. i) end", 0);
    await client.set('later', 'secret');
    const lines = await source.until(1, '-n', `${database}`, 'changes', '--match', 'key:7', '--json');
    const { position, changes: last } = JSON.parse(lines.trim().split('\n').at(-1));
    expect(last).toEqual([{ cause: 'write', command: ['DEL', 'key:7'] }]);

    // The archive does not have the script yet, so this restore reads the cluster's own log.
    await source.until(
      1,
      'restore',
      ...location,
      '-n',
      `${database}`,
      '--into',
      `${database + 1}`,
      '--before',
      position,
    );
    expect(await contentOf(connect(source.portOf(2), database + 1))).toEqual(before);

    await source.until(1, 'backup', ...location);
    expect(await source.until(1, 'backup', 'list', ...location)).toContain(
      `database ${database} can be restored with --at`,
    );
    const archive = join(directory, 'backups', 'changes');
    for (const name of readdirSync(archive)) expect(readFileSync(join(archive, name)).includes('secret')).toBe(false);
    await other.until(1, 'restore', ...location, '-n', `${database}`, '--at', `${atMs}`);
    expect(await contentOf(connect(other.portOf(2), database))).toEqual(before);
    expect((await other.kvctl(1, 'restore', ...location, '-n', `${database}`, '--at', `${atMs}`)).output).toContain(
      'has keys',
    );
  },
  LONG_MS,
);

// This test is the last, because a backup of its keys and their changes could outlast the deadlines of the test above.
test(
  'a transaction that is too large for the standby goes in parts, which no client sees',
  async () => {
    await withLog(9, 1);
    await other.until(1, 'database', 'set', '9', '--consistent', '--shards', '4');
    startTool(9);
    await untilCurrent(9, 1);
    const [client, standby] = [connect(source.portOf(1), 9), connect(other.portOf(2), 9)];
    await client.eval("for i = 1, 130000 do redis.call('set', 'key:' .. i, i) end", 0);
    const seen = new Set();
    for (; !seen.has(130_000); await sleep(5))
      seen.add(await standby.dbsize().catch((error) => error.message.split(' ')[0]));
    expect([...seen].filter((each) => each !== 0)).toEqual(['LOADING', 130_000]);

    await client.multi().setbit('a', 60_000_000, 1).setrange('b', 1000, 'text').bitop('OR', 'c', 'a', 'b').exec();
    await client.multi().bitop('NOT', 'd', 'c').append('d', 'end').rename('d', 'e').exec();
    await untilCurrent(9);
    for (const key of 'abce') expect((await standby.getBuffer(key)).equals(await client.getBuffer(key))).toBe(true);
  },
  LONG_MS,
);
