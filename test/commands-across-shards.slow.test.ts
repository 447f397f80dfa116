/** Every command on several keys gives one shard's reply on sixteen, in few rounds. Requests that cannot fit move little data. */
import { createHash } from 'node:crypto';
import { describe, expect, test, vi } from 'vitest';
import { startCluster } from '../benchmarks/requests/work/cluster.ts';
import { Attempt } from '../packages/node/src/consistent/transactions/attempt.ts';
import { Overlay } from '../packages/node/src/consistent/transactions/overlay.ts';
import { memoryOfFound } from '../packages/node/src/consistent/transactions/reads.ts';
import { COMMAND_TABLE } from './simulation/world/command-table.ts';
import { connectIn } from './inline-client.ts';
import { sized } from './size.ts';

const ROUNDS_MAX = 12;
const world = await startCluster(1, { consistentDatabases: '1' });
const [one, many] = [connectIn(world, 0), connectIn(world, 0)];
await many('KVD.DATABASE SET 2 CONSISTENT SHARDS 16');
await world.wait(10_000);
await one('SELECT 1');
await many('SELECT 2');
const UNION = "return #redis.call('sunion', unpack(KEYS))";
await one([
  'FUNCTION',
  'LOAD',
  `#!lua name=l\nredis.register_function{function_name='f', flags={'no-writes'}, callback=function(KEYS) ${UNION} end}`,
]);
const digest = await one(['SCRIPT', 'LOAD', UNION]);

const times = (length, make) => Array.from({ length }, (_, i) => make(i));
const shortened = (text) => `${text.slice(0, 200)} ${createHash('sha1').update(text).digest('hex')}`;

async function onBoth(...commands) {
  for (const send of [one, many]) expect(await send(...commands)).not.toMatch(/-[A-Z]{3}/);
}

/** Sends the commands to the sixteen shards. */
async function counted(...commands) {
  const counts = { rounds: 0, bytes: 0 };
  const [{ round }, { add }] = [Attempt.prototype, Overlay.prototype];
  using _rounds = vi.spyOn(Attempt.prototype, 'round').mockImplementation(function (...args) {
    counts.rounds++;
    round.apply(this, args);
  });
  using _bytes = vi.spyOn(Overlay.prototype, 'add').mockImplementation(function (shard, answers) {
    for (const found of answers) counts.bytes += memoryOfFound(found);
    return add.call(this, shard, answers);
  });
  return { reply: await many(...commands), ...counts };
}

async function expectSame(...commands) {
  const [expected, { reply, ...counts }] = [await one(...commands), await counted(...commands)];
  expect(expected.slice(0, 200)).not.toMatch(/-[A-Z]{3}/);
  expect(shortened(reply)).toBe(shortened(expected));
  expect(counts.rounds).toBeLessThanOrEqual(ROUNDS_MAX);
  return counts;
}

/** Each type has the keys 1 and 2, which share half of their elements. The key 0 has every hundredth. */
async function load(size) {
  await onBoth('FLUSHDB');
  for (const [n, ids] of [
    times(size / 100, (i) => 100 * i),
    times(size, (i) => i),
    times(size, (i) => i + size / 2),
  ].entries()) {
    await onBoth(
      ['SADD', `s${n}`, ...ids],
      ['ZADD', `z${n}`, ...ids.flatMap((id) => [id, id])],
      ['RPUSH', `l${n}`, ...ids],
      ['PFADD', `p${n}`, ...ids],
      ['SET', `b${n}`, ids.join('').slice(0, ids.length)],
    );
    for (let from = 0; from < ids.length; from += 10_000)
      await onBoth([
        'EVAL',
        "for i = ARGV[1] + 1, ARGV[2] do redis.call('xadd', KEYS[1], i, 'f', 'v') end",
        1,
        `x${n}`,
        from,
        Math.min(ids.length, from + 10_000),
      ]);
    await onBoth(`XGROUP CREATE x${n} g 0`);
  }
  await onBoth(['GEOADD', 'g1', ...times(size, (i) => [(i % 317) / 100, (i % 331) / 100, i]).flat()], 'SET short 1234');
}

/** KEYS, PAIRS and DOCUMENTS stand for as many keys as an operand has elements. A command after `;` undoes the first, or checks it. */
const FORMS = `MSETNX PAIRS ; DEL KEYS
JSON.MSET DOCUMENTS
JSON.MGET KEYS $[0]
MSETEX SIZE PAIRS XX
MSET PAIRS
MGET KEYS
MGET b0 b1 b2
EXISTS KEYS
TOUCH KEYS
SORT l1 BY k* DESC LIMIT 0 50 GET k*
SORT_RO s1 BY k* LIMIT 5 50
SORT z1 DESC STORE to ; LRANGE to 0 -1
UNLINK KEYS
COPY z1 to REPLACE ; ZRANGE to 0 -1
DEL to k1 k2
RENAME x1 to ; RENAME to x1
RENAMENX l1 to ; RENAME to l1
BITOP XOR to b0 b1 b2 ; GETDEL to
LCS b1 short LEN
PFCOUNT p0 p1 p2
PFMERGE to p0 p1 p2 ; GETDEL to
SUNION s0 s1 s2
SINTER s1 s2
SDIFF s0 s1 s2
SINTERCARD 3 s0 s1 s2
SINTERCARD 2 s1 s2 LIMIT 20
SUNIONSTORE to s1 s2 ; SMEMBERS to
SINTERSTORE to s0 s2 ; SMEMBERS to
SDIFFSTORE to s1 s2 ; SMEMBERS to
SMOVE s1 s2 7 ; SMOVE s2 s1 7
ZUNION 2 z1 s2 WITHSCORES
ZINTER 2 z1 z2 WITHSCORES
ZDIFF 2 z1 z2
ZINTERCARD 3 z0 z1 z2
ZUNIONSTORE to 2 z1 z2 ; ZRANGE to 0 -1 WITHSCORES
ZINTERSTORE to 2 z0 z1 ; ZRANGE to 0 -1 WITHSCORES
ZDIFFSTORE to 2 z1 z2 ; ZRANGE to 0 -1
ZRANGESTORE to z1 5 -5 ; ZRANGE to 0 -1
ZRANGESTORE to z1 90000 10 BYSCORE REV LIMIT 3 50000 ; ZRANGE to 0 -1
GEOSEARCHSTORE to g1 FROMMEMBER 50 BYRADIUS 200 km ; ZRANGE to 0 -1
GEORADIUS g1 1 1 100 km STORE to ; ZRANGE to 0 -1
GEORADIUSBYMEMBER g1 50 100 km STOREDIST to ; ZRANGE to 0 -1
XREAD STREAMS x0 x1 x2 0 0 50
XREADGROUP GROUP g c COUNT 20000 STREAMS x1 x2 > >
EVAL "${UNION}" 2 s0 s1
EVAL_RO "${UNION}" 2 s0 s1
EVALSHA ${digest} 2 s0 s1
EVALSHA_RO ${digest} 2 s0 s1
FCALL f 2 s0 s1
FCALL_RO f 2 s0 s1
LMOVE l1 l2 LEFT RIGHT
BLMOVE l1 l2 RIGHT RIGHT 0
RPOPLPUSH l1 l2
BRPOPLPUSH l1 l2 0
BLPOP none l1 0
BRPOP none l1 0
BZPOPMIN none z1 0
BZPOPMAX none z1 0
LMPOP 2 none l1 LEFT COUNT 20000
BLMPOP 0 2 none l2 RIGHT COUNT 20
ZMPOP 2 none z1 MIN COUNT 20000
BZMPOP 0 2 none z2 MAX COUNT 20`.split('\n');

test('the forms cover the command table', () => {
  const onSeveralKeys = COMMAND_TABLE.specs.filter(
    ({ group, flags, firstKey, lastKey }) => group !== 'kvd' && (lastKey !== firstKey || flags.includes('movablekeys')),
  );
  const covered = FORMS.map((form) => form.split(' ')[0].toLowerCase());
  // WATCH cannot be in a MULTI, and has a test of its own.
  expect(
    onSeveralKeys
      .map(({ name }) => name)
      .filter((name) => !covered.includes(name))
      .sort(),
  ).toEqual(['watch']);
});

describe.each([100, sized({ full: 100_000, short: 3000 })])('operands of %i elements', (size) => {
  const lists = {
    SIZE: [size],
    // One command can have 262 144 arguments.
    DOCUMENTS: times(Math.min(size, 87_000), (i) => [`k${i}`, '$', `[${i}]`]).flat(),
    KEYS: times(size, (i) => `k${i}`),
    PAIRS: times(size, (i) => [`k${i}`, i]).flat(),
  };
  const commandOf = (line) => (line.includes('"') ? line : line.split(' ').flatMap((word) => lists[word] ?? word));
  test('are loaded', () => load(size));
  test.each(FORMS)('%s', async (form) => {
    const [command, after] = form.split(' ; ').map(commandOf);
    for (const commands of [[command], ['MULTI', command, 'INCR other', 'EXEC']]) {
      await expectSame(...commands);
      if (after !== undefined) await expectSame(after);
    }
  });
  test('WATCH', () => expectSame(['WATCH', ...lists.KEYS.slice(0, 25_000)], 'MULTI', 'INCR other', 'EXEC'));
});

test.each([
  ['that may be absent', "local n = (redis.call('get', key) or 0) + 1 redis.call('set', key, n)"],
  ['that must exist', "local n = redis.call('get', key) + 1 redis.call('set', key, n)"],
  ['of two types', "local n = redis.call('hincrby', key .. ':h', 'f', redis.call('get', key) + 1)"],
])('a script reads and writes 1500 undeclared keys %s', async (_, step) => {
  const script = `local sum = 0 for _, word in ipairs(ARGV) do local key = 'token:' .. word ${step} sum = sum + n end return sum`;
  for (const _run of [1, 2]) await expectSame(['EVAL', script, 0, ...times(1500, (i) => (i * 7919).toString(36))]);
});

test('a script that follows links ends although lookalikes lead it in circles', async () => {
  await onBoth(['MSET', ...times(8, (i) => [`link${i}`, `link${i + 1}`]).flat()]);
  using runs = vi.spyOn(Overlay.prototype, 'endCommand');
  await expectSame([
    'EVAL',
    "local key, n = 'link0', 0 while key do key, n = redis.call('get', key), n + 1 end return n",
    0,
  ]);
  expect(runs.mock.calls.length).toBeLessThan(2000);
});

/** A script that follows a cursor to its end, and returns all that it has seen, sorted. */
const scanLoop = (call, onPage = '') => `redis.call('incr', 'other') local cursor, all = '0', {}
  repeat local page = redis.call(${call}) cursor = page[1] ${onPage}
    for _, name in ipairs(page[2]) do all[#all + 1] = name end
  until cursor == '0' table.sort(all) return all`;

test('a script scans a large collection in few rounds', async () => {
  await onBoth(['SADD', 'scanned', ...times(3000, (i) => `${i}`.padEnd(300, 'x'))]);
  const command = ['EVAL', scanLoop("'sscan', 'scanned', cursor"), 0];
  const { reply, rounds } = await counted(command);
  expect(shortened(reply)).toBe(shortened(await one(command)));
  expect(rounds).toBeLessThan(20);
});

test.each([
  ['all keys', '*', ''],
  ['some keys', 'k*7', ''],
  ['keys that it deletes', 'k*1', "for _, key in ipairs(page[2]) do redis.call('del', key) end"],
])('a script scans %s in few rounds for each shard', async (_, pattern, onPage) => {
  await onBoth('FLUSHDB', ['MSET', ...times(2000, (i) => [`k${i}`, i]).flat()]);
  const command = ['EVAL', scanLoop(`'scan', cursor, 'match', '${pattern}'`, onPage), 0];
  const { reply, rounds } = await counted(command, 'DBSIZE');
  expect(shortened(reply)).toBe(shortened(await one(command, 'DBSIZE')));
  expect(rounds).toBeLessThan(2 * 16);
});

test('scripts do not break up a pipeline', async () => {
  const command = (i) =>
    i % 10 === 0 ? ['EVAL', "return redis.call('incr', KEYS[1])", 1, `n${i % 70}`] : `INCR n${i % 70}`;
  expect((await expectSame(...times(200, command))).rounds).toBeGreaterThan(0);
  const tooLarge = ['EVAL', "redis.call('incr', KEYS[1]) return string.rep(string.rep('x', 2^20), 2^10)", 1, 'n1'];
  const failing = [...times(6, command), tooLarge, ['EVAL', 'error(1)', 1, 'n2'], ...times(6, command)];
  expect(await many(...failing)).toBe(await one(...failing));
});

test('a coordinator does not change the granted records, which may be in the cache of a leader', async () => {
  await onBoth(['MSET', 'a', 'a'.repeat(100_000), 'b', 'b'.repeat(100_000)]);
  const [{ add }, before, after] = [Overlay.prototype, [], []];
  using _ = vi.spyOn(Overlay.prototype, 'add').mockImplementation(function (shard, answers) {
    before.push(structuredClone(answers));
    const hasProgress = add.call(this, shard, answers);
    after.push(structuredClone(answers));
    return hasProgress;
  });
  await many('MULTI', 'STRLEN a', 'STRLEN b', 'EXEC');
  expect(before).toHaveLength(2);
  expect(after).toEqual(before);
});

test.each(['IFEQ old', 'IFEQ ""', 'GET'])('SET with %s sees the old value', async (option) => {
  await onBoth('MSET a old b old');
  await expectSame('MULTI', `SET a new ${option}`, `SET b new ${option}`, 'EXEC');
});

test.each([8000, 100_000])('commands that need no value move none of %i bytes', async (bytes) => {
  const [keys, value] = [times(30, (i) => `v${i}`), 'v'.repeat(bytes)];
  await onBoth(
    ['MSET', ...keys.flatMap((key) => [key, value])],
    ['HSET', 'fields', ...keys.flatMap((key) => [key, value])],
  );
  const onKeys = await expectSame(
    'MULTI',
    ['EXISTS', ...keys],
    'SET v1 x',
    'MSET v2 x',
    'TYPE v3',
    ['UNLINK', ...keys],
    'EXEC',
  );
  const onFields = await expectSame(
    'MULTI',
    'INCR other',
    'HKEYS fields',
    'HSTRLEN fields v1',
    'HDEL fields v2',
    'HSET fields v3 x',
    'EXEC',
  );
  expect(onKeys.bytes + onFields.bytes).toBeLessThan(0.05 * 60 * bytes);
});

test('a request may read and change half of what one shard may, and a larger one is refused before its data moves', async () => {
  const keys = times(50, (i) => `large${i}`);
  for (const key of keys) await many(['SET', key, 'v'.repeat(2 ** 20)]);
  for (const command of [
    ['MGET', ...keys],
    ['BITOP', 'OR', 'to', ...keys],
  ]) {
    const { reply, bytes } = await counted(command);
    expect(reply.slice(0, 100)).toMatch(/^-ERR kvd: a transaction across shards can read at most 48 MB/);
    expect(bytes).toBeLessThan(2 ** 20);
  }
  expect(await many(['BITOP', 'OR', 'to', ...keys.slice(3)])).toBe(`:${2 ** 20}`);
  const copies = (count) => many('MULTI', ...times(count, (i) => `COPY to copy${i}`), 'EXEC', 'EXISTS copy0');
  expect(await copies(49)).toMatch(/can change at most 48 MB.* :0$/);
  expect(await copies(47)).toMatch(/\*47( :1){48}$/);
});
