/** Watches, blocked clients and the time of a transaction across shards. The serial replay tries them at random. */
import { expect, test } from 'vitest';
import { groupOf } from '../../consistent/replicas.ts';
import { textOf } from '../../workloads/kind.ts';
import { errorLike } from './database-scenario.ts';
import { range, start } from './sharded-scenario.ts';

const ALONE = { nodes: 1, n: 1, r: 1, w: 1 };
const multi = (...lines) => ['MULTI', ...lines, 'EXEC'].map((line) => line.split(' '));

/** Locks its key, and keeps the lock while it follows links through other shards. */
const HOLD =
  "redis.call('exists', KEYS[1]) for i = 1, ARGV[1] do if not redis.call('get', ARGV[1] .. ' ' .. i) then return end end";

/** Runs `work` while other clients keep the keys locked. Returns its result, or 'starved' if it ends only after them. */
async function whileLocked({ scenario, cluster, say }, command, keys, work) {
  let [isOver, left] = [false, 400];
  await say('MSET', ...range(256).flatMap((i) => [`${i >> 4} ${i % 16}`, '1']));
  const others = range(12).map((i) =>
    scenario.client(cluster.up[i % 3], async (link) => {
      while (!isOver && left-- > 0) await link.send([[command, HOLD, '1', keys[i % keys.length], `${4 + i}`]]);
    }),
  );
  await scenario.wait(100);
  const result = await work();
  isOver = true;
  await scenario.finish(Promise.all(others));
  return left > 0 ? result : 'starved';
}

test('a script that names a chain of keys after the time finishes, and not before that time', async () => {
  const { say, cluster } = await start({ shards: 4 });
  const script = `local now = redis.call('time') now = now[1] * 1000 + now[2] / 1000
    for i = 0, 11 do if not redis.call('get', now % 500 * 12 + i) then return end end return now`;
  await say('MSET', ...range(6000).flatMap((i) => [`${i}`, '1']));
  const nowMs = () => cluster.up[0].node.services.nowMs();
  const delaysMs = [];
  // A run that gets all its locks within one millisecond needs no later time.
  for (let run = 0; run < 5; run++) {
    const [sentMs, ranMs] = [nowMs(), await say('EVAL', script, '0')];
    expect(ranMs).toBeLessThanOrEqual(nowMs());
    delaysMs.push(ranMs - sentMs);
  }
  expect(Math.min(...delaysMs)).toBeGreaterThanOrEqual(0);
  expect(Math.max(...delaysMs)).toBeGreaterThan(0);
});

test('TIME in a transaction is the moment at which its commands run', async () => {
  const { pipeline } = await start({ shards: 2 });
  const [, , deadlineMs, [seconds, microseconds]] = (
    await pipeline(multi('SET a 1', 'SET b 1 PX 50', 'PEXPIRETIME b', 'TIME'))
  ).at(-1);
  expect(seconds * 1000 + microseconds / 1000).toBe(deadlineMs - 50);
});

test.each([0, 1])('a key stays expired once it has failed an EXEC that shard %i coordinates', async (first) => {
  const { cluster, say, pipeline, key } = await start({ shards: 2, ...ALONE });
  await say('SET', key(0), '1', 'PX', '5000');
  // The other shard's time is past the deadline, as if its leader's clock were ahead.
  const { runner } = groupOf(cluster.up[0], 1).replica.member.reader.leader;
  runner.adoptTime(Math.floor(cluster.up[0].node.services.nowMs()) + 6000);
  const replies = await pipeline([['WATCH', key(first), key(0)], ...multi(`INCR ${key(1)}`)]);
  expect([replies.at(-1), await say('EXISTS', key(0))]).toEqual([null, 0]);
});

test('the time of a script is not before a write that it has read', async () => {
  const { cluster, say, key } = await start({ shards: 2, ...ALONE });
  const { runner } = groupOf(cluster.up[0], 1).replica.member.reader.leader;
  runner.adoptTime(Math.floor(cluster.up[0].node.services.nowMs()) + 500);
  await say('SET', key(1), 'v', 'PX', '60000');
  // The links take several runs, after which the script's time no longer follows its locks.
  await say('MSET', ...range(8).flatMap((i) => [key(0, i), i < 7 ? key(0, i + 1) : key(1)]));
  const script = `local now, key = redis.call('time'), KEYS[1]
    for i = 1, 8 do key = redis.call('get', key) end
    return { now[1] * 1000 + now[2] / 1000, redis.call('pexpiretime', key) - 60000 }`;
  const [ranMs, writtenMs] = await say('EVAL', script, '1', key(0, 0));
  expect(ranMs).toBeGreaterThanOrEqual(writtenMs);
});

test('DBSIZE leaves out the keys that expire during a freeze', async () => {
  const { scenario, say, pipeline } = await start({ shards: 2, ...ALONE });
  await pipeline(multi('SET a 1 PX 500', 'HSETEX b PX 500 FIELDS 1 f v', 'HSETEX c PX 500 FIELDS 1 f v', 'HSET c g v'));
  await say('KVD.BACKUP', 'FREEZE', '1');
  await scenario.wait(600);
  expect([await say('DBSIZE'), textOf(await say('KEYS', '*'))]).toEqual([1, 'c']);
});

test.each([1, 3])('with %i shards, a woken client sees all its keys', async (shards) => {
  const { scenario, cluster, pipeline, key } = await start({ shards, ...ALONE });
  const [urgent, later, a, b] = ['urgent', 'later', 'a', 'b'].map((name, i) => key(i % shards, name));
  const waiting = [`BRPOP ${urgent} ${later} 0`, `XREAD BLOCK 0 STREAMS ${a} ${b} $ $`].map((line) =>
    scenario.client(cluster.up[0], (link) => link.send([line.split(' ')])),
  );
  await scenario.wait(300);
  await pipeline(multi(`LPUSH ${later} x`, `LPUSH ${urgent} y`, `XADD ${b} 1 f v`, `XADD ${a} 2 f v`));
  expect((await scenario.finish(Promise.all(waiting))).map(textOf)).toEqual([
    `${urgent},y`,
    `${a},2-0,f,v,${b},1-0,f,v`,
  ]);
});

test('WATCH is answered although one of its keys is always locked', async () => {
  const started = await start({ shards: 3 });
  const settings = range(2).map((i) => started.key(0, i));
  expect(await whileLocked(started, 'EVAL', settings, () => started.say('WATCH', ...settings))).toMatchObject({
    text: 'OK',
  });
});

test('a client that blocks is served although readers always share a lock on one of its keys', async () => {
  const started = await start({ shards: 3 });
  const { scenario, cluster, key, say } = started;
  const popped = scenario.client(cluster.up[0], (link) => link.send([['BRPOPLPUSH', key(0, 'a'), key(0, 'b'), '0']]));
  await scenario.wait(300);
  const pushAndPop = () => say('LPUSH', key(0, 'a'), 'job').then(() => scenario.finish(popped));
  expect(textOf(await whileLocked(started, 'EVAL_RO', [key(0, 'b')], pushAndPop))).toBe('job');
});

test('50 000 keys can be watched, in one shard or in all, and older watches then count as changed', async () => {
  const { pipeline } = await start({ shards: 16, ...ALONE });
  const exec = async (count, prefix) =>
    (await pipeline([['WATCH', ...range(count).map((i) => prefix + i)], ...multi('INCR n')])).at(-1);
  expect([await exec(50_000, '{a}'), await exec(50_000, 'b'), await exec(70_000, 'c')]).toEqual([[1], [2], null]);
});

test('the values of watched keys do not count towards the limit of a transaction across shards', async () => {
  const { pipeline, say, key } = await start({ shards: 2, ...ALONE });
  const names = range(220).map((i) => key(0, i));
  await say('SET', key(0), 'v'.repeat(100_000));
  await pipeline(names.map((name) => ['COPY', key(0), name]));
  expect((await pipeline([['WATCH', ...names], ...multi(`INCR ${key(1)}`)])).at(-1)).toEqual([1]);
});

test.each(['0', '1'])('in database %s, only the first EXEC after a refused WATCH fails', async (database) => {
  const { pipeline } = await start({ shards: 2, ...ALONE });
  for (const keys of [Array(140_000).fill('k'), Array(270_000).fill('k'), ['k'.repeat(70_000)]]) {
    const replies = await pipeline([['SELECT', database], ['WATCH', ...keys], ...multi('ECHO 1'), ...multi('ECHO 2')]);
    expect([replies[1], replies[4], textOf(replies[7])]).toEqual([errorLike(/^ERR kvd/), null, '2']);
  }
});
