/** For the tests of import and export: servers to import from, data in every encoding, and an independent comparison. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { Channel, type Command } from '../../../packages/cli/src/kvctl/transfer/channel.ts';
import { RedisServer, redisServerVersion } from './redis-server.ts';

/** Valkey is found on PATH or through VALKEY_SERVER. OTHER_REDIS_SERVERS lists further programs, like PATH. */
export const SERVER_PROGRAMS = [
  'redis-server',
  process.env['VALKEY_SERVER'] ?? 'valkey-server',
  ...(process.env['OTHER_REDIS_SERVERS']?.split(delimiter) ?? []),
].map((program) => ({ program, isInstalled: redisServerVersion(program) !== undefined }));

export function connectTo(port: number): Promise<Channel> {
  return Channel.open({ host: '127.0.0.1', port, timeoutMs: 200_000 });
}

export function scratchDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-import-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export type Redis = Awaited<ReturnType<typeof startRedis>>;

/** It is stopped at the end of the test. */
export async function startRedis(settings: readonly string[] = [], program = 'redis-server') {
  const directory = scratchDirectory();
  const server = await RedisServer.start(['--dir', directory, ...settings], program);
  onTestFinished(() => server.stop());
  const channel = await connectTo(server.port);
  onTestFinished(() => channel.close());
  /** Commands as words, separated by semicolons. Resolves with the last reply. */
  const say = async (text: string) =>
    (await channel.sendAll(text.split('; ').map((command) => command.split(' ')))).at(-1);
  const hasFieldExpiry = await say('HTTL none FIELDS 1 f').then(Boolean, () => false);
  return { port: server.port, url: `redis://127.0.0.1:${server.port}`, directory, channel, say, hasFieldExpiry };
}

/** Three primaries. */
export async function startRedisCluster(): Promise<readonly [Redis, Redis, Redis]> {
  const start = () => startRedis(['--cluster-enabled', 'yes', '--repl-diskless-sync-delay', '0']);
  const nodes = [await start(), await start(), await start()] as const;
  for (const [i, node] of nodes.entries()) {
    await node.say(`CLUSTER ADDSLOTSRANGE ${i * 5462} ${Math.min(16_383, i * 5462 + 5461)}`);
    await node.say(`CLUSTER SET-CONFIG-EPOCH ${i + 1}`);
  }
  for (const node of nodes) await node.say(`CLUSTER MEET 127.0.0.1 ${nodes[(nodes.indexOf(node) + 1) % 3]?.port}`);
  for (const node of nodes) {
    await expect.poll(async () => String(await node.say('CLUSTER INFO'))).toContain('cluster_state:ok');
  }
  return nodes;
}

export const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

/** One of each width that a ziplist, listpack or intset has, at both of its bounds. */
const INTEGERS = [
  0n,
  12n,
  13n,
  ...[7n, 12n, 15n, 23n, 31n, 63n].flatMap((bits) => [2n ** bits - 1n, -(2n ** bits)]),
].map(String);
const BINARY = Buffer.from(range(256));

/** Keys of each type, small and large, so that the server uses each encoding that it has. */
export async function fillWithEveryEncoding({ channel, say, hasFieldExpiry }: Redis): Promise<void> {
  const later = String(Date.now() + 3_600_000);
  const texts = [
    '',
    '007',
    '1.5',
    ...[63, 64, 4095, 4096, 16_377, 16_378, 16_379, 70_000].map((n) => 'ab'.repeat(n).slice(n)),
  ];
  const many = range(1200);
  const commands: Command[] = [
    ...[...INTEGERS, ...texts, BINARY].map((value, i) => ['SET', `string:${i}`, value]),
    ['SET', BINARY, 'binary key', 'PX', '3600000'],
    ['SET', '', 'empty key'],
    ['PFADD', 'sketch', 'a', 'b'],
    ['RPUSH', 'list:small', ...INTEGERS, BINARY],
    ['RPUSH', 'list:texts', ...texts],
    ['RPUSH', 'list:large', ...many.map((i) => `item ${i % 700}`.repeat(4))],
    ...[5, 13, 15].map((count) => ['SADD', `set:integers:${count}`, ...INTEGERS.slice(0, count)]),
    ['SADD', 'set:small', 'a', '', '5'],
    ['SADD', 'set:large', BINARY, ...many.map((i) => `member ${i}`)],
    ['ZADD', 'zset:small', 'inf', 'a', '-inf', 'b', '0.1', '3', '-7', 'd', '1e300', 'e', '5e-324', 'f'],
    ['ZADD', 'zset:large', 'inf', BINARY, ...many.flatMap((i) => [String(i / 7), `member ${i}`])],
    ['HSET', 'hash:small', '', '', ...INTEGERS.flatMap((n) => [n, n])],
    ['HSET', 'hash:large', BINARY, BINARY, ...many.flatMap((i) => [`field ${i}`, `value ${i}`])],
    ...['list:large', 'hash:small', 'zset:large'].map((key) => ['PEXPIREAT', key, later]),
  ];
  await channel.sendAll(commands);
  await channel.sendAll([
    ...range(250).map((i) => ['XADD', 'stream', `${1 + i * 300}-${i % 3}`, i % 5 ? 'n' : 'other', `${i}`]),
    ['XADD', 'stream', '18446744073709551615-7', ...texts.flatMap((text) => [BINARY, `${text}..`])],
    ['XADD', 'stream:boundary', '1-1', 'body', 'x'.repeat(16_378)],
  ]);
  await say('XGROUP CREATE stream g 0; XREADGROUP GROUP g c COUNT 3 STREAMS stream >; XDEL stream 301-1');
  await say('XGROUP CREATECONSUMER stream g idle; XGROUP CREATE stream:empty g $ MKSTREAM');
  if (hasFieldExpiry) {
    await say(
      `HSET fields:small a 1 b 2 c 3; HPEXPIREAT fields:small ${later} FIELDS 1 a; HEXPIRE fields:small 999 FIELDS 1 c`,
    );
    await channel.send(['HSET', 'fields:large', ...many.flatMap((i) => [`f${i}`, 'v'])]);
    await say(`HPEXPIREAT fields:large ${later} FIELDS 2 f1 f1100; HEXPIRE fields:large 999 FIELDS 1 f7`);
  }
  await say('SELECT 15; SET string:0 other; RPUSH only:15 a b; SELECT 0');
}

const READS: Readonly<Record<string, readonly string[]>> = {
  string: ['GET'],
  list: ['LRANGE', '0', '-1'],
  set: ['SMEMBERS'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
  hash: ['HGETALL'],
  'ReJSON-RL': ['JSON.GET'],
};

/** All data of a Redis or kvd, read with plain commands, by `database:key`. */
export async function contentsOf(port: number, databases = range(16)): Promise<Record<string, unknown>> {
  const channel = await connectTo(port);
  const entries: (readonly [string, unknown])[] = [];
  try {
    for (const database of databases) {
      await channel.send(['SELECT', String(database)]);
      const keys = (await channel.send(['KEYS', '*'])) as Buffer[];
      const read = async (key: Buffer) =>
        [`${database}:${key.toString('latin1')}`, await contentOf(channel, key)] as const;
      entries.push(...(await Promise.all(keys.map(read))));
    }
  } finally {
    channel.close();
  }
  return Object.fromEntries(entries);
}

async function contentOf(channel: Channel, key: Buffer): Promise<unknown> {
  const type = String(await channel.send(['TYPE', key]));
  if (type === 'stream') return streamOf(channel, key);
  const [command = 'TYPE', ...rest] = READS[type] ?? [];
  const reply = [await channel.send([command, key, ...rest])].flat() as Buffer[];
  let items = reply.map((item) => item.toString('latin1'));
  if (type === 'zset') items = items.map((item, i) => (i % 2 ? String(Number(item.replace('inf', 'Infinity'))) : item));
  if (type === 'hash') {
    const fields = reply.filter((_, i) => i % 2 === 0);
    const times = await channel.send(['HPEXPIRETIME', key, 'FIELDS', `${fields.length}`, ...fields]).catch(() => []);
    items = fields.map((_, i) => `${items[2 * i]}=${items[2 * i + 1]} ${(times as number[])[i] ?? -1}`);
  }
  if (type === 'hash' || type === 'set') items.sort();
  // Redis 6 has no PEXPIRETIME.
  const expiry = await channel.send(['PEXPIRETIME', key]).catch(async () => {
    const leftMs = (await channel.send(['PTTL', key])) as number;
    return leftMs < 0 ? leftMs : expect.closeTo(Date.now() + leftMs, -4);
  });
  return { type, items, expiry };
}

async function streamOf(channel: Channel, key: Buffer) {
  const groups = [];
  for (const [, name, , , , , , lastId] of await channel.send(['XINFO', 'GROUPS', key])) {
    const pending = await channel.send(['XPENDING', key, name, '-', '+', '1000000']);
    const consumers = (await channel.send(['XINFO', 'CONSUMERS', key, name])).map(([, consumer]) => `${consumer}`);
    groups.push([
      `${name} ${lastId}`,
      consumers.filter(Boolean),
      pending.map(([id, owner, , count]) => `${id} ${owner} ${count}`),
    ]);
  }
  const entries = (await channel.send(['XRANGE', key, '-', '+'])).flat(2).map((item) => item.toString('latin1'));
  return { type: 'stream', entries, groups };
}
