/** FCALL, COPY with DB, MOVE, and the commands of Redis 8 and Valkey, in each kind of database. All commands are pipelined. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { RawClient } from './support/raw-resp.ts';
import { startSingleNode } from './support/single-node.ts';

const FAR = 40_000_000_000;
let node: Awaited<ReturnType<typeof startSingleNode>>;
let client: RawClient;
let subscriber: Redis;
const events: string[] = [];

/** A string may hold several commands. Returns the replies without the lengths of strings and arrays. */
async function say(...commands: (string | string[])[]): Promise<string> {
  const split = commands.flatMap((each) =>
    typeof each === 'string' ? each.split('; ').map((text) => text.split(' ')) : [each],
  );
  const replies = (await client.pipeline(split)).map((reply) =>
    String(reply)
      .replace(/[$*]\d+\r\n|^[+:]/gm, '')
      .replaceAll('$-1', 'nil')
      .replaceAll('\r\n', ' ')
      .trim(),
  );
  return replies.filter((reply) => reply !== 'QUEUED').join('; ');
}

async function published(): Promise<string> {
  await subscriber.ping();
  return events.splice(0).join(' ');
}

const adding = (step: number) => [
  'FUNCTION',
  'LOAD',
  'REPLACE',
  `#!lua name=lib\nserver.register_function('add', function(keys) return server.call('incrby', keys[1], ${step}) end)`,
];

beforeAll(async () => {
  node = await startSingleNode({ singleSlotDatabases: '1', consistentDatabases: '2' });
  [client, subscriber] = [await RawClient.connect(node.port, 2), new Redis(node.port, '127.0.0.1')];
  subscriber.on('pmessage', (_, channel) => events.push(channel.split(':')[1]));
  await subscriber.psubscribe('*');
  await say('CONFIG SET notify-keyspace-events EA');
});
afterAll(async () => {
  client.close();
  subscriber.disconnect();
  await node.stop();
});

describe.each([
  ['spread', 0],
  ['single-slot', 1],
  ['consistent', 2],
])('in a %s database', (_, database) => {
  const other = (database + 1) % 3;

  beforeEach(async () => {
    await say(`RESET; FLUSHALL; SELECT ${database}`);
    await published();
  });

  test('FCALL runs the code that was loaded before it, also in MULTI', async () => {
    expect(await say(adding(1), 'FCALL add 1 n; FCALL add 1 n', adding(10), 'FCALL add 1 n')).toBe(
      'lib; 1; 2; lib; 12',
    );
    expect(await say('MULTI', adding(100), 'FCALL add 1 n', adding(1), 'EXEC')).toBe('OK; lib 112 lib');
    expect(await say('MULTI; FCALL add 1 n', adding(5), 'FCALL add 1 n; EXEC; FCALL add 1 n')).toMatch(
      /EXECABORT.*; 113$/,
    );
  });

  test('functions and copies stay within the rights of their user', async () => {
    await say(adding(1), `SET k v; ACL SETUSER u reset on >p ~* +@all -incrby db=${database}`);
    await say('AUTH u p');
    expect(await say('FCALL add 1 n')).toContain('ACL failure');
    expect(await say(adding(2))).toContain('NOPERM');
    expect(await say(`COPY k k DB ${other}`)).toContain('NOPERM');
    expect(await say(`MOVE k ${other}`)).toContain('NOPERM');
    expect(await say(`COPY k {k}2 DB ${database}`)).toBe('1');
  });

  test('a script may call INFO, PUBSUB and LOLWUT', async () => {
    const call = (args: string) => say(['EVAL', `redis.call('set', 'k', 1) return redis.call(${args})`, '1', 'k']);
    expect(await call("'info'")).toMatch(/^# Server redis_version:.* connected_clients:2 /);
    expect(await call("'pubsub', 'numpat'")).toBe('1');
    expect(await call("'pubsub', 'numsub', 'c'")).toBe('c 0');
    expect(await call("'lolwut'")).toContain('Redis ver. 7');
    expect(await say('LOLWUT VERSION 5 1 2; LOLWUT VERSION x')).toMatch(/Redis ver\. .*not an integer/);
  });

  test('SET IFEQ and DELIFEQ write only if the value is equal', async () => {
    expect(await say('SET k a IFEQ a; SET k get; SET k b IFEQ get EX 99; SET k c IFEQ a GET; TTL k')).toBe(
      'nil; OK; OK; b; 99',
    );
    expect(await say('SET k c IFEQ b NX')).toBe('-ERR syntax error');
    expect(await say('MULTI; SET k c IFEQ b; DELIFEQ k b; DELIFEQ k c; EXEC; GET k')).toBe('OK; OK 0 1; nil');
    expect(await published()).toBe('set set expire set del');
  });

  test('the commands of Redis 8 publish their events, but only for changes', async () => {
    await say(
      'JSON.SET j $ [1]; JSON.SET j $ 1 NX; JSON.NUMINCRBY j $.* 1; JSON.NUMINCRBY j . 1; JSON.TOGGLE j $; JSON.FORGET j',
    );
    await say(
      'MSETEX 1 k v EX 99; MSETEX 1 k v NX; SET k w IFNE w; DELEX k; XADD s 1 f v; XDELEX s IDS 1 1; XDELEX s IDS 1 1',
    );
    expect(await published()).toBe('json.set json.numincrby json.del set expire set del xadd xdel');
  });

  test('HSETEX, HGETEX and HGETDEL change fields together with their lifetime', async () => {
    expect(await say(`HSETEX h FNX EXAT ${FAR} FIELDS 2 a 1 b 2; HSETEX h FXX FIELDS 2 a 0 c 0`)).toBe('1; 0');
    expect(await say('HSETEX h KEEPTTL FIELDS 1 a 3; HGETEX h PERSIST FIELDS 2 b c')).toBe('1; 2 nil');
    expect(await say('HEXPIRETIME h FIELDS 2 a b')).toBe(`${FAR} -1`);
    expect(await say('HGETEX h EXAT 1 FIELDS 1 a; HGETDEL h FIELDS 3 a b b; EXISTS h')).toBe('3; nil 2 nil; 0');
    expect(await published()).toBe('hset hexpire hset hpersist hdel hdel del');
  });

  test.each([other, (database + 2) % 3])('COPY takes a key and its deadline to database %i', async (target) => {
    const copy = `COPY k to DB ${target}`;
    expect(await say(copy, `RPUSH k a; EXPIREAT k ${FAR}`, copy, 'RPUSH k b', copy)).toBe('0; 1; 1; 1; 2; 0');
    const replies = await say(`KVD.WITH TIMEOUT 9000 ${copy} REPLACE; SELECT ${target}; LRANGE to 0 -1; EXPIRETIME to`);
    expect(replies).toBe(`1; OK; a b; ${FAR}`);
    expect(await published()).toBe('rpush expire copy_to rpush copy_to');
  });

  test.each([other, (database + 2) % 3])('MOVE takes a key and its deadline to database %i', async (target) => {
    const move = `MOVE k ${target}`;
    expect(await say(move, `RPUSH k a; EXPIREAT k ${FAR}`, move, 'RPUSH k b', move, 'LLEN k')).toBe(
      '0; 1; 1; 1; 1; 0; 1',
    );
    expect(await say(`SELECT ${target}; LRANGE k 0 -1; EXPIRETIME k`)).toBe(`OK; a; ${FAR}`);
    expect(await published()).toBe('rpush expire move_to move_from rpush');
    expect(await say(move, 'MOVE k 16; MOVE k x')).toMatch(/are the same; .*out of range; .*not an integer/);
  });

  test.each([
    ['INCR k', 'GET k'],
    [`HSET k a 1 b 2; HEXPIREAT k ${FAR} FIELDS 1 a`, 'HGETALL k; HEXPIRETIME k FIELDS 2 a b'],
    ['SADD k a b', 'SMEMBERS k'],
    ['ZADD k 2 a 1 b', 'ZRANGE k 0 -1 WITHSCORES'],
    ['XADD k 1 a b; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >', 'XRANGE k - +; XPENDING k g'],
  ])('MOVE keeps what %s has written', async (write, read) => {
    await say(write);
    const before = await say(read);
    expect(await say(`MOVE k ${other}; EXISTS k; SELECT ${other}`, read)).toBe(`1; 0; OK; ${before}`);
  });

  test('a transaction may move a key, unless it then uses the key', async () => {
    expect(await say(`SET k v; MULTI; MOVE k ${other}; GET k; EXEC; GET k`)).toMatch(/EXECABORT.*; v$/);
    expect(await say(['EVAL', `return server.call('move', 'k', ${other})`, '1', 'k'])).toContain(
      'stays in its database',
    );
    expect(await say(`MULTI; SET k w; MOVE k ${other}; EXEC; GET k`)).toBe('OK; OK 1; nil');
  });

  test('a transaction may copy a key to another database, unless it then changes the key', async () => {
    expect(await say(`MULTI; SET k v; COPY k k DB ${other}; GET k; EXEC`)).toBe('OK; OK 1 v');
    expect(await say(`MULTI; COPY k x DB ${other}; DEL k; EXEC; GET k`)).toMatch(/EXECABORT.*; v$/);
    expect(await say(['EVAL', `return server.call('copy', 'k', 'x', 'db', ${other})`, '1', 'k'])).toContain(
      'stays in its database',
    );
    expect(await say(`MULTI; COPY k {k}2 DB ${database}; DEL k; EXEC`)).toBe('OK; 1 1');
  });
});

test.each([0, 2])('one HSET takes 150 000 fields in database %i', async (database) => {
  const hset = ['HSET', 'large', ...Array.from({ length: 300_000 }, (_, i) => `${i}`)];
  expect(await say(`RESET; SELECT ${database}`, hset, 'HLEN large')).toBe('RESET; OK; 150000; 150000');
});
