/** Commands on collections, and what Redis answers to them: what its own test suite has found (test/redis-suite). */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { RawClient } from '../../../../../test/integration/support/raw-resp.ts';
import { startSingleNode } from '../../../../../test/integration/support/single-node.ts';

let node: Awaited<ReturnType<typeof startSingleNode>>;
let client: RawClient;

beforeAll(async () => {
  node = await startSingleNode();
  client = await RawClient.connect(node.port, 2);
});
beforeEach(() => say('FLUSHALL'));
afterAll(async () => {
  client.close();
  await node.stop();
});

/** The reply as it is sent, each line end as a blank. */
async function say(line: string): Promise<string> {
  const [reply] = await client.pipeline([line.split(' ').map((word) => Buffer.from(word))]);
  return String(reply).replaceAll('\r\n', ' ').trim();
}

describe('hashes', () => {
  it('a field grows by no infinity', async () => {
    await say('HSET k f 1');
    expect(await say('HINCRBYFLOAT k f +inf')).toBe('-ERR value is NaN or Infinity');
    expect(await say('HGET k f')).toBe('$1 1');
  });

  it('as many fields are drawn by lot as there are, while some expire (five were asked for, and one came)', async () => {
    const names = Array.from({ length: 3000 }, (_, i) => `f${i}`);
    await say(`HSET k ${names.map((name) => `${name} v`).join(' ')}`);
    const drawn: string[] = [];
    for (const expiring of [names.slice(0, 1500), names.slice(1500)]) {
      await say(`HPEXPIRE k 1 FIELDS ${expiring.length} ${expiring.join(' ')}`);
      for (const count of [2900, 200, 5, -5, -2000])
        drawn.push((await say(`HRANDFIELD k ${count}`)).split(' ')[0] ?? '');
    }
    expect(drawn).toEqual(['*1500', '*200', '*5', '*5', '*2000', '*0', '*0', '*0', '*0', '*0']);
  });
});

it('of fewer fields than are asked for, while others have expired, each is told once (the node stood still for good)', async () => {
  const names = Array.from({ length: 2000 }, (_, i) => `f${i}`);
  await say(`HSET k ${names.map((name) => `${name} v`).join(' ')}`);
  await say(`HPEXPIRE k 1 FIELDS 1998 ${names.slice(2).join(' ')}`);
  for (const count of [2, 3, 200]) expect((await say(`HRANDFIELD k ${count}`)).split(' ')[0]).toBe('*2');
});

describe('places', () => {
  it('a search that is stored tells nothing of what it finds', async () => {
    await say('GEOADD k 13.361389 38.115556 Palermo');
    const why = 'is not compatible with WITHDIST, WITHHASH and WITHCOORD options';
    expect(await say('GEORADIUS k 13 38 500 km STORE {k}2 WITHDIST')).toBe(`-ERR STORE option in GEORADIUS ${why}`);
    expect(await say('GEOSEARCHSTORE {k}2 k FROMLONLAT 13 38 BYRADIUS 500 km WITHHASH')).toBe(
      `-ERR GEOSEARCHSTORE ${why}`,
    );
    expect(await say('EXISTS {k}2')).toBe(':0');
  });
});

describe('a pipeline', () => {
  const sent = (...lines: readonly string[]) =>
    client.pipeline(lines.map((line) => line.split(' ').map((word) => Buffer.from(word))));

  it('is answered behind a command that stores under a second key', async () => {
    for (const store of ['SORT {t}l STORE {t}h', 'GEORADIUS {t}g 1 1 1 km STORE {t}h']) {
      const from = store.split(' ')[1];
      const replies = await sent(store, `SET ${from} 1`, 'SET {t}h 2', `GET ${from}`, 'GET {t}h', 'DEL {t}l {t}g {t}h');
      expect(replies.slice(1, 5).map(String)).toEqual(['+OK\r\n', '+OK\r\n', '$1\r\n1\r\n', '$1\r\n2\r\n']);
    }
  });

  it('is answered in the protocol that was spoken when each command came', async () => {
    const replies = await sent('HELLO 3', 'HSET k a 1', 'HGETALL k', 'RESET');
    expect(String(replies[2])).toBe('%1\r\n$1\r\na\r\n$1\r\n1\r\n');
  });

  it('with a transaction may ask for places behind the end', async () => {
    const replies = await sent('ZADD {t}z 1 a', 'MULTI', 'ZRANGE {t}z 2000000 2000010', 'SET {t}k 1', 'EXEC');
    expect(String(replies[4])).toBe('*2\r\n*0\r\n+OK\r\n');
  });
});

describe('what Redis 7 answers', () => {
  it.each([
    ['BITFIELD k OVERFLOW SAT SET u8 0 -1 GET u8 0', '*2 :0 :255'],
    ['BITFIELD k OVERFLOW SAT SET i8 0 -1000 GET i8 0', '*2 :0 :-128'],
    ['HEXPIRE k -1 FIELDS 1 a', '-ERR invalid expire time, must be >= 0'],
    ['HPEXPIREAT k 99999999999999 FIELDS 1 a', "-ERR invalid expire time in 'hpexpireat' command"],
    ['HEXPIRE k 10 FIELDS 0 a', '-ERR Parameter `numFields` should be greater than 0'],
    ['LPOS k a COUNT x', "-ERR COUNT can't be negative"],
    ['GEORADIUS k 1 1 inf km', '*0'],
    ['GEOSEARCH k FROMLONLAT 1 1 BYBOX inf 1 km', '*0'],
    ['ZUNION 1 k WEIGHTS 1e400', '-ERR weight value is not a float'],
  ])('%s', async (line, reply) => {
    expect(await say(line)).toBe(reply);
  });

  it('an infinite radius holds the whole globe', async () => {
    await say('GEOADD k 13.361389 38.115556 Palermo -179 -80 there');
    expect(await say('GEOSEARCH k FROMLONLAT 1 1 BYRADIUS inf km ASC')).toBe('*2 $7 Palermo $5 there');
  });
});

describe('HyperLogLogs', () => {
  it('registers that are laid out in another way are refused', async () => {
    await say('PFADD k a b c');
    expect(await say('PFCOUNT k')).toBe(':3');
    await say('SETRANGE k 4 x');
    expect(await say('PFCOUNT k')).toBe('-WRONGTYPE Key is not a valid HyperLogLog string value.');
  });

  it('Redis counts anew what it is given', async () => {
    await say('PFADD k a b c');
    expect(await say('BITPOS k 1 15 15')).toBe(':120');
  });
});

describe('sets', () => {
  const members = (count: number): string => Array.from({ length: count }, (_, i) => i.toString(36)).join(' ');

  it('take many members at once, however many dots are left of a lease', async () => {
    expect(await say(`SADD {k} ${members(30_000)}`)).toBe(':30000');
    expect(await say('RENAME {k} {k}2')).toBe('+OK');
    expect(await say('SCARD {k}2')).toBe(':30000');
  });

  it('take any number of members, some at a time; what writes all as one refuses more than a node can hold', async () => {
    expect(await say(`SADD {k} ${members(70_000)}`)).toBe(':70000');
    expect(await say(`SREM {k} ${members(1000)} nosuch`)).toBe(':1000');
    expect(await say('SCARD {k}')).toBe(':69000');
    expect(await say('RENAME {k} {k}2')).toMatch(/^-ERR kvd: .* at most 32768 records/);
    expect(await say('EXISTS {k}2')).toBe(':0');
  });

  it('give all their members at once, however many, and are gone', async () => {
    await say(`SADD {k} ${members(70_000)}`);
    expect(await say('SPOP {k} 80000')).toMatch(/^\*70000/);
    expect([
      await say('EXISTS {k}'),
      await say('SCARD {k}'),
      await say('SADD {k} a'),
      await say('SMEMBERS {k}'),
    ]).toEqual([...[':0', ':0', ':1'], expect.stringMatching(/^\*1\b/)]);
  });
});

describe('sorted sets', () => {
  it('take each number that a double can be, in whatever digits, and none beyond', async () => {
    expect(await say(`ZADD {k} ${BigInt(Number.MAX_VALUE)}.000 m`)).toBe(':1');
    expect(await say('ZSCORE {k} m')).toBe('$23 1.7976931348623157e+308');
    expect(await say('ZADD {k} 1e309 m')).toBe('-ERR value is not a valid float');
    expect(await say('ZCOUNT {k} 0 1e309')).toBe(':1');
  });

  it.each([
    ['ZINTER', 'SUM', '*2 $1 m $1 0'],
    ['ZINTER', 'MIN', '*2 $1 m $1 5'],
    ['ZUNION', 'SUM', '*4 $1 n $1 0 $1 m $1 5'],
    ['ZUNION', 'MIN', '*4 $1 m $1 0 $1 n $1 0'],
  ])('%s by %s takes an infinity by a weight of 0 as Redis does (5 and that made 5)', async (command, how, reply) => {
    await say('ZADD {k}a 5 m');
    await say('ZADD {k}b inf m 1 n');
    expect(await say(`${command} 2 {k}a {k}b WEIGHTS 1 0 AGGREGATE ${how} WITHSCORES`)).toBe(reply);
  });
});

describe('INFO commandstats', () => {
  it('counts what the coordinator of a key has refused', async () => {
    await say('CONFIG RESETSTAT');
    await say('SET {k} text');
    await say('SADD {k} a');
    expect(await say('INFO commandstats')).toMatch(/cmdstat_sadd:calls=1,.*?,failed_calls=1 /);
  });
});

describe('COPY', () => {
  it('refuses a database that does not exist', async () => {
    expect(await say('COPY {k} {k}2 DB x')).toBe('-ERR value is not an integer or out of range');
    expect(await say('COPY {k} {k}2 DB 16')).toBe('-ERR DB index is out of range');
  });
});

describe('RESTORE', () => {
  it.each(['9223372036854775807', '9223372036854775807 ABSTTL'])(
    'refuses a time to live of %s (it told of a failed storage)',
    async (words) => {
      await say('SET {k} 1');
      const [dumped] = await client.pipeline([[Buffer.from('DUMP'), Buffer.from('{k}')]]);
      const payload = (dumped as Buffer).subarray((dumped as Buffer).indexOf('\n') + 1, -2);
      const [ttl, ...options] = words.split(' ').map((word) => Buffer.from(word)) as [Buffer, ...Buffer[]];
      const restore = async (time: Buffer) =>
        String(await client.pipeline([[Buffer.from('RESTORE'), Buffer.from('{k}2'), time, payload, ...options]]));
      expect(await restore(ttl)).toBe("-ERR invalid expire time in 'restore' command\r\n");
      expect(await restore(Buffer.from('4102444800000'))).toBe('+OK\r\n');
      expect(await say('GET {k}2')).toBe('$1 1');
    },
  );
});

it('RESTORE takes what DUMP has given, however long, as long as each value may be stored (it was refused above max-value-bytes)', async () => {
  const small = await startSingleNode({ maxValueBytes: 1000 });
  const there = await RawClient.connect(small.port, 2);
  const restore = async (name: string): Promise<string> => {
    const [dumped] = await client.pipeline([[Buffer.from('DUMP'), Buffer.from('k')]]);
    const payload = (dumped as Buffer).subarray((dumped as Buffer).indexOf('\n') + 1, -2);
    return String(await there.pipeline([[name, 'k', '0', payload, 'REPLACE'].map((word) => Buffer.from(word))]));
  };
  try {
    await say(`HSET k a ${'v'.repeat(900)} b ${'v'.repeat(900)}`);
    expect(await restore('restore')).toBe('+OK\r\n');
    expect(String(await there.pipeline([['HLEN', 'k'].map((word) => Buffer.from(word))]))).toBe(':2\r\n');
    await say(`HSET k c ${'v'.repeat(1001)}`);
    expect(await restore('RESTORE')).toBe(
      '-ERR kvd: value 1001 bytes exceeds max-value-bytes, which is 1000 bytes; that setting can be at most 64 MB\r\n',
    );
  } finally {
    there.close();
    await small.stop();
  }
});

describe('a word that is no option', () => {
  it('is not taken for STORE, whose key would be in another slot (the command was refused)', async () => {
    await say('GEOADD shops 13.36 38.11 store1 13.37 38.11 STORE');
    expect(await say('GEORADIUSBYMEMBER shops store1 10 m')).toBe('*1 $6 store1');
    expect(await say('GEORADIUSBYMEMBER shops STORE 10 m')).toBe('*1 $5 STORE');
    await say('RPUSH l 2 1');
    expect(await say('SORT l BY store LIMIT 0 1')).toBe('*1 $1 2');
    expect(await say('SORT l GET store DESC')).toBe('*2 $-1 $-1');
  });

  it('STORE itself has a key, wherever it stands', async () => {
    await say('GEOADD {k} 13.36 38.11 a');
    expect(await say('GEORADIUS {k} 13.36 38.11 1 km STOREDIST {k}2 COUNT 1')).toBe(':1');
    expect(await say('GEORADIUS {k} 13.36 38.11 1 km COUNT 1 STORE other')).toMatch(/^-CROSSSLOT/);
    expect(await say('SORT {k} BY nosort STORE {k}3 LIMIT 0 1')).toBe(':1');
    expect(await say('SORT {k} STORE other ALPHA')).toMatch(/^-CROSSSLOT/);
  });
});

describe('SORT', () => {
  it('takes an arrow with no field behind it for a part of the name', async () => {
    await say('RPUSH {k} a');
    await say('MSET {k}a 1 {k}a-> 2');
    expect(await say('SORT {k} BY nosort GET {k}*->')).toBe('*1 $1 2');
  });
});

describe('LCS', () => {
  beforeEach(() => say('MSET {k}a ohmytext {k}b mynewtext'));

  it('tells what two strings have in common', async () => {
    expect(await say('LCS {k}a {k}b')).toBe('$6 mytext');
    expect(await say('LCS {k}a {k}b LEN')).toBe(':6');
    expect(await say('LCS {k}a {k}none')).toBe('$0');
  });

  it('tells where it is, from behind', async () => {
    const ends = '*2 *2 :4 :7 *2 :5 :8';
    const begins = '*2 *2 :2 :3 *2 :0 :1';
    expect(await say('LCS {k}a {k}b IDX')).toBe(`*4 $7 matches *2 ${ends} ${begins} $3 len :6`);
    const long = ends.replace('*2', '*3');
    expect(await say('LCS {k}a {k}b IDX MINMATCHLEN 4 WITHMATCHLEN')).toBe(`*4 $7 matches *1 ${long} :4 $3 len :6`);
  });

  it('refuses what would hold up others', async () => {
    await say(`MSET {k}a ${'a'.repeat(3000)} {k}b ${'b'.repeat(3000)}`);
    expect(await say('LCS {k}a {k}b')).toBe('-ERR kvd: the product of the string lengths exceeds 4194304');
  });
});

it.each([
  [
    'SORT puts infinities where they belong, however they are written',
    'RPUSH k -5 -Inf 3 inf',
    'SORT k',
    '*4 $4 -Inf $2 -5 $1 3 $3 inf',
  ],
  ['an empty string has no bit at all (there was a 0 in it)', 'SET k ', 'BITPOS k 0', ':-1'],
  [
    'a place with a score that is no whole number has a hash that is one (the reply could not be read)',
    'ZADD k 3479099956230698.5 m',
    'GEOSEARCH k FROMLONLAT 13 38 BYRADIUS 500 km WITHHASH',
    '*1 *2 $1 m :3479099956230698',
  ],
  ['a hash of 512 short fields is a listpack', `HSET k${fields(0, 512)}`, 'OBJECT ENCODING k', '$8 listpack'],
  ['a hash of 513 fields is none', `HSET k${fields(0, 513)}`, 'OBJECT ENCODING k', '$9 hashtable'],
])('%s', async (_, before, line, told) => {
  await say(before);
  expect(await say(line)).toBe(told);
});

function fields(from: number, until: number): string {
  return Array.from({ length: until - from }, (_, i) => ` f${from + i} v`).join('');
}

it('a hash whose last field has expired has no encoding, and DEL finds none (it told of 1), but leaves nothing of it', async () => {
  await say('HSET k f 1');
  await say('HPEXPIRE k 1 FIELDS 1 f');
  while ((await say('HEXISTS k f')) !== ':0');
  expect(await say('OBJECT ENCODING k')).toBe('$-1');
  expect(await say('GETDEL k')).toBe('$-1');
  expect(await say('DEL k')).toBe(':0');
  expect(await say('DBSIZE')).toBe(':0');
});

describe('bits of long strings', () => {
  const ones = Buffer.alloc(20_001, 0xff);
  const set = (key: string, value: Buffer) => client.pipeline([[Buffer.from('SET'), Buffer.from(key), value]]);

  it('are found behind any number of others', async () => {
    await say('SETBIT k 160000 1');
    expect(await say('BITPOS k 1')).toBe(':160000');
    expect(await say('BITPOS k 1 3 19999')).toBe(':-1');
    expect(await say('BITPOS k 1 5 160000 BIT')).toBe(':160000');
    await set('k', ones);
    expect(await say('BITPOS k 0')).toBe(':160008');
    expect(await say('BITPOS k 0 1 -1')).toBe(':-1');
    expect(await say('BITCOUNT k 3 -6 BIT')).toBe(':160000');
  });

  it('are put together with those of shorter ones', async () => {
    await set('{k}1', ones);
    await set('{k}2', Buffer.from([0x0f, 0xf0, 0x01]));
    const count = async (operation: string): Promise<string> => {
      expect(await say(`BITOP ${operation}`)).toBe(':20001');
      return say('BITCOUNT {k}');
    };
    expect(await count('AND {k} {k}1 {k}2')).toBe(':9');
    expect(await count('OR {k} {k}2 {k}1')).toBe(':160008');
    expect(await count('XOR {k} {k}2 {k}1 {k}2 {k}2')).toBe(':159999');
    expect(await count('NOT {k} {k}1')).toBe(':0');
  });
});

describe('odd arguments are answered as by redis-server 7.0', () => {
  it.each([
    ['ZRANGE z 0 -1 REV REV', '-ERR syntax error'],
    ['ZRANGE z 0 9 BYSCORE BYLEX', '-ERR syntax error'],
    ['ZRANGE z 0 -1 WITHSCORES WITHSCORES', '*2 $1 a $1 1'],
    ['ZADD y NX INCR inf low', '$-1'],
    ['GEORADIUSBYMEMBER nosuch m abc km', '*0'],
    ['GEORADIUSBYMEMBER nosuch m 1 km BOGUS', '-ERR syntax error'],
    ['GEORADIUS nosuch 1000 0 1 km', '-ERR invalid longitude,latitude pair 1000.000000,0.000000'],
    ['SORT l', '*3 $4 -0X1 $1 3 $4 0x10'],
    ['RESTORE r abc x', '-ERR value is not an integer or out of range'],
  ])('%s', async (line, told) => {
    await say('ZADD z 1 a');
    await say('ZADD y -inf low');
    await say('RPUSH l 0x10 3 -0X1');
    expect(await say(line)).toBe(told);
  });

  it('a BITFIELD that fails makes the string as long as if it had not', async () => {
    expect([await say('BITFIELD new OVERFLOW FAIL INCRBY i4 100 100'), await say('STRLEN new')]).toEqual([
      '*1 $-1',
      ':13',
    ]);
  });
});

it('ZRANK and ZREVRANK take WITHSCORE', async () => {
  await say('ZADD k 1 a 2.5 b');
  const replies = [];
  for (const rest of [
    'ZRANK k b withscore',
    'ZREVRANK k b WITHSCORE',
    'ZRANK k c WITHSCORE',
    'ZRANK k b x',
    'ZRANK k b x y',
  ])
    replies.push(await say(rest));
  expect(replies).toEqual([
    '*2 :1 $3 2.5',
    '*2 :0 $3 2.5',
    '*-1',
    '-ERR syntax error',
    "-ERR wrong number of arguments for 'zrank' command",
  ]);
});

it.each(['LREM k -9223372036854775808 a', 'LPOS k a RANK -9223372036854775808'])('%s is out of range', async (line) => {
  expect(await say(line)).toMatch(/^-ERR value is out of range/);
});
