/** Commands on keys of several shards answer as they do with one shard. */
import { expect, test } from 'vitest';
import { isOk, textOf } from '../../workloads/kind.ts';
import { RandomStream } from '../../world/random.ts';
import { errorLike } from './database-scenario.ts';
import { range, start } from './sharded-scenario.ts';

const words = (line) => line.split(' ');
const multi = (...lines) => ['MULTI', ...lines, 'EXEC'].map(words);
/** K is a key, N a number, and MANY enough pairs of numbers for a tree with branches. */
const FORMS = [
  ...[
    'HSET K MANY',
    'ZADD K MANY',
    'RPUSH K MANY',
    'SADD K MANY',
    'SETRANGE K N00 x',
    'MSET K N K N',
    'XADD K N-1 f v',
  ],
  ...[
    'RENAME K K',
    'RENAME K K',
    'COPY K K REPLACE',
    'DEL K K',
    'LMOVE K K LEFT RIGHT',
    'ZUNIONSTORE K 2 K K',
    'LTRIM K N -1',
  ],
  ...[
    'HDEL K N',
    'HSCAN K 0 COUNT 50000',
    'EXPIREAT K 900000N000',
    'HEXPIREAT K 900000N000 FIELDS 1 N',
    'EXPIRETIME K',
  ],
  ...['DUMP K', 'DUMP K', 'DBSIZE', 'KEYS k[1-5]'],
];

/** KEYS and HSCAN promise no order. */
function comparable(line, reply) {
  if (!Array.isArray(reply) || !/^(KEYS|HSCAN)/.test(line)) return textOf(reply);
  if (line.startsWith('KEYS')) return reply.map(textOf).sort();
  const [cursor, pairs] = reply;
  return `${cursor} ${range(pairs.length / 2)
    .map((i) => `${pairs[2 * i]}=${pairs[2 * i + 1]}`)
    .sort()}`;
}

test('random transactions have the replies of one shard', async () => {
  const { pipeline, say } = await start({ shards: 3, nodes: 1, n: 1, r: 1, w: 1 });
  expect(await say('KVD.DATABASE', 'SET', '2', 'CONSISTENT')).toSatisfy(isOk);
  const random = new RandomStream(1, 0, 0);
  const fill = (form) =>
    form
      .replace('MANY', () => range(random.pick([4, 400, 400, 8000])).join(' '))
      .replace(/\bK\b/g, () => `k${random.below(8)}`)
      .replace(/(?<![A-Z])N/g, () => 100 + random.below(300));
  for (const round of range(150)) {
    const lines = range(2 + random.below(4)).map(() => fill(random.chance(0.01) ? 'FLUSHDB' : random.pick(FORMS)));
    const repliesIn = async (database) => {
      const replies = (await pipeline([['SELECT', database], ...multi(...lines)])).at(-1);
      expect(replies).toSatisfy(Array.isArray);
      return replies.map((reply, i) => comparable(lines[i], reply));
    };
    expect(await repliesIn('1'), `${round}: ${lines.map((line) => line.slice(0, 30))}`).toEqual(await repliesIn('2'));
  }
});

test('a script finds its keys as it goes, and its deadlines and scans work', async () => {
  const { scenario, say, summary, cluster } = await start({ shards: 5, nodes: 1, n: 1, r: 1, w: 1 });
  await say('EVAL', "for i = 1, 30 do redis.call('set', i, i + 1, 'px', 5000) end", '0');
  const walk = "local k = 1 while redis.call('exists', k) == 1 do k = redis.call('get', k) end return k";
  const scan = `local at, n = 0, 0 redis.call('del', 7) redis.call('mset', 'x', 1, 'y', 1)
    repeat local page = redis.call('scan', at, 'count', 3) at, n = page[1], n + #page[2] until at == '0'
    return { n, redis.call('exists', redis.call('randomkey')) }`;
  expect([textOf(await say('EVAL', walk, '0')), await say('EVAL', scan, '0'), summary().transactions]).toEqual([
    '31',
    [31, 1],
    3,
  ]);
  // The script's participants unlock after its reply, and a read that meets a lock takes two rounds.
  await scenario.wait(100);
  expect(textOf(await say('KVD.EXPLAIN', 'MGET', 'a', 'b'))).toContain('shards,4,1,attempts,1,rounds,1');
  expect(textOf(await say('KVD.EXPLAIN', 'DEL', 'a', 'b'))).toContain('shards,4,1,attempts,1,rounds,2');
  await scenario.wait(6000);
  expect(cluster.up[0].databases.host(1).status.keys).toBe(2);
});

test('blocked clients wait silently in several shards, and are served in turn', async () => {
  const { scenario, cluster, key, say, summary } = await start({ shards: 3 });
  const [a, b, c] = range(3).map((shard) => key(shard));
  const waiting = [];
  for (const line of [`BLPOP ${a} ${b} 0`, `BRPOPLPUSH ${b} ${c} 0`, `BLPOP ${a} ${c} 0`, `BLPOP ${a} ${b} 3`]) {
    waiting.push(scenario.client(cluster.up[1], (link) => link.send([words(line)])));
    await scenario.wait(300);
  }
  expect(summary().transactions).toBeLessThanOrEqual(4);
  await say('RPUSH', b, 'x', 'y');
  expect((await scenario.finish(Promise.all(waiting))).map(([reply]) => reply && textOf(reply))).toEqual([
    `${b},x`,
    'y',
    `${c},y`,
    null,
  ]);
});

test.each(['XREAD BLOCK 0 STREAMS a b $ $', 'XREADGROUP GROUP g c BLOCK 0 STREAMS a b > >'])(
  '%s is woken',
  async (line) => {
    const { scenario, cluster, say } = await start({ shards: 2, nodes: 1, n: 1, r: 1, w: 1 });
    for (const name of 'ab') await say('XGROUP', 'CREATE', name, 'g', '$', 'MKSTREAM');
    const waiting = scenario.client(cluster.up[0], (link) => link.send([words(line)]));
    await scenario.wait(300);
    await say('XADD', 'b', '1-1', 'f', 'v');
    expect(textOf(await scenario.finish(waiting))).toBe('b,1-1,f,v');
  },
);

test('WATCH notices a key that a transaction has created and deleted', async () => {
  const { pipeline } = await start({ shards: 2, nodes: 1, n: 1, r: 1, w: 1 });
  const script = "redis.call('mset', 'a', 1, 'b', 1) redis.call('del', 'a')";
  expect((await pipeline([['WATCH', 'a'], ['EVAL', script, '0'], ...multi('GET b')])).at(-1)).toBeNull();
});

test('WATCH ignores a SET of a missing key with a deadline in the past, as in one shard', async () => {
  const { pipeline, key } = await start({ shards: 2, nodes: 1, n: 1, r: 1, w: 1 });
  const script = "redis.call('set', KEYS[1], 1, 'pxat', 1) redis.call('set', KEYS[2], 1)";
  const replies = await pipeline([['WATCH', key(0)], ['EVAL', script, '2', key(0), key(1)], ...multi('INCR n')]);
  expect(replies.at(-1)).toEqual([1]);
});

test('clients that compete for two accounts all get on', async () => {
  const { scenario, cluster } = await start({ shards: 3 });
  const clients = range(18).map((i) =>
    scenario.client(cluster.up[i % 3], async (link) => {
      for (const _ of range(5))
        await (i < 4 ? scenario.workload.audit(link) : scenario.workload.transfer(link, 'ab'[i % 2], 'bba'[i % 3]));
    }),
  );
  await scenario.finish(Promise.all(clients));
  expect(scenario.workload.errors).toEqual([]);
  await scenario.verify();
});

test('above its limit a transaction writes nothing, and a pipeline runs in parts', async () => {
  const { key, pipeline, say } = await start({ shards: 2, nodes: 1, n: 1, r: 1, w: 1 });
  const names = range(520).map((i) => key(i % 2, i));
  await say('SET', 'large', 'v'.repeat(100_000));
  await pipeline(names.map((name) => ['COPY', 'large', name]));
  const changes = names.map((name) => ['BITOP', 'NOT', name, name]);
  const script = "redis.call('del', KEYS[1]) redis.call('mget', unpack(KEYS))";
  expect(await say('EVAL', script, '520', ...names)).toEqual(errorLike(/across shards can read at most/));
  expect(await pipeline(changes)).toEqual(names.map(() => 100_000));
  expect([await say('EXISTS', ...names), await say('DEL', ...names)]).toEqual([520, 520]);
});

test('a freeze delays only writes, and its end tells whether it has lasted', async () => {
  const { scenario, cluster, key, say } = await start({ shards: 3 });
  const freeze = async () => textOf(await say('KVD.BACKUP', 'FREEZE', '1'));
  const first = await freeze();
  const write = scenario.beginAppend(cluster.up[1], key(2));
  await scenario.wait(7000);
  expect([
    await say('DBSIZE'),
    isOk(await say('KVD.BACKUP', 'THAW', '1', first)),
    await scenario.finish(write),
  ]).toEqual([0, true, 1]);
  const forgotten = await freeze();
  expect([await scenario.append(cluster.up[1], key(2)), await say('KVD.BACKUP', 'THAW', '1', forgotten)]).toEqual([
    2,
    errorLike(/ended early/),
  ]);
});
