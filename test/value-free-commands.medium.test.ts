/** Commands that need no value neither read, write nor send a large one. Counted on three nodes. */
import { Engine } from '@kvd/lsm';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { NODES, startCluster } from '../benchmarks/requests/work/cluster.ts';
import { TableCache } from '../packages/lsm/src/cache/table-cache.ts';
import { MemoryFile } from '../packages/lsm/src/testing/memory-file.ts';
import { RecordCache } from '../packages/node/src/consistent/pages/record-cache.ts';
import { memoryOf } from '../packages/node/src/consistent/pages/records.ts';
import { Overlay } from '../packages/node/src/consistent/transactions/overlay.ts';
import { connectIn } from './inline-client.ts';
import { SizedCache } from '../packages/node/src/runtime/sized-cache.ts';
import { CommandGenerator } from './integration/support/command-generator.ts';
import { sized } from './size.ts';
import { ElementCache } from '../packages/node/src/always-writable/replica/collections/element-cache.ts';

const BYTES = 60_000;
const VALUE = 'v'.repeat(BYTES);
const opens = vi.spyOn(Engine, 'open');
const world = await startCluster(NODES, { consistentDatabases: '1' });
expect(await connectIn(world, 0)('KVD.DATABASE SET 2 CONSISTENT SHARDS 4')).toBe('+OK');
await world.wait(10_000);
const engines = await Promise.all(opens.mock.results.map(({ value }) => value));
afterAll(() => vi.restoreAllMocks());

async function onAllEngines(work) {
  // Followers apply a write with the next heartbeat.
  await world.wait(350);
  let done = 0;
  for (const engine of engines) void work(engine).then(() => done++);
  await world.run(() => done === engines.length);
}

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** How often the work has touched a large value: in blob files, in a leader's cache, and in commits. */
async function valuesTouchedBy(work) {
  const loaded = () => sum(engines.map((engine) => engine.stats().reads.blobsRead));
  const [before, { commit }, committed] = [loaded(), Engine.prototype, []];
  using blobs = vi.spyOn(TableCache.prototype, 'readBlob');
  using cached = vi.spyOn(RecordCache.prototype, 'get');
  using _ = vi.spyOn(Engine.prototype, 'commit').mockImplementation(function (batch, ...rest) {
    committed.push(batch.byteLength);
    commit.call(this, batch, ...rest);
  });
  await work();
  await world.wait(20);
  const sizes = [...cached.mock.results.map(({ value }) => memoryOf(value)), ...committed];
  return loaded() - before + blobs.mock.calls.length + sizes.filter((bytes) => bytes > BYTES / 20).length;
}

const KEYS = ['{t}a', '{t}b', 'c'];
const CASES = [
  [['EXISTS c'], ':1'],
  [['EXISTS {t}a {t}b c none'], ':3'],
  [['TOUCH c'], ':1'],
  [['TYPE c'], '+string'],
  [['STRLEN c'], `:${BYTES}`],
  [['TTL c'], ':1000'],
  [['TTL {t}a', 'STRLEN {t}b'], `:1000 :${BYTES}`],
  [['EXPIRE c 50'], ':1'],
  [['PERSIST c', 'EXPIRE c 70', 'TTL c'], ':1 :1 :70'],
  [['WATCH c', 'MULTI', 'EXPIRE c 9', 'STRLEN c', 'EXEC'], `+OK +OK +QUEUED +QUEUED *2 :1 :${BYTES}`],
  [[`EVAL "redis.call('EXPIRE',KEYS[1],9) return redis.call('TTL',KEYS[1])" 1 c`], ':9'],
  [['SET c other NX'], '$-1'],
  [['KEYS c'], '*1 c'],
  [['SCAN 0 MATCH c TYPE hash COUNT 100000'], /\*0$/],
  [['SET c small'], '+OK', 'small'],
  [['DEL c'], ':1', '$-1'],
  [['UNLINK {t}a {t}b c'], ':3', '$-1'],
];

describe.each([
  ['always writable', 0, false],
  ['always writable, on a slow disk', 0, true],
  ['consistent', 1, false],
  ['with shards', 2, false],
])('%s', (_, database, isSlow) => {
  let node = 0;
  test.each(CASES.map(([lines, reply, left = VALUE]) => [lines, reply, left]))('%s', async (lines, reply, left) => {
    const send = connectIn(world, node++ % NODES);
    await send(`SELECT ${database}`, ...KEYS.map((key) => `SET ${key} ${VALUE} EX 1000`));
    await onAllEngines((engine) => engine.flush());
    using tries = vi.spyOn(MemoryFile.prototype, 'tryRead');
    if (isSlow) tries.mockReturnValueOnce(undefined);
    expect(await valuesTouchedBy(async () => expect(await send(...lines)).toMatch(reply))).toBe(0);
    expect((await send('GET c')) === left).toBe(true);
  });
});

const ELEMENT_CASES = [
  ['HEXISTS {e}h b', ':1'],
  ['HEXISTS {e}h bb', ':0'],
  ['HSTRLEN {e}h c', `:${BYTES}`],
  ['HKEYS {e}h', '*5 a b c d e'],
  [`EVAL "redis.call('HEXISTS',KEYS[1],'b') return #redis.call('HKEYS',KEYS[1])" 1 {e}h`, ':5'],
  ['HSCAN {e}h 0 NOVALUES', '*2 0 *5 a b c d e'],
  ['HRANDFIELD {e}h', /^[a-e]$/],
  ['HRANDFIELD {e}h 9', '*5 a b c d e'],
  ['HEXPIRE {e}h 50 FIELDS 1 a', '*1 :1'],
  ['HTTL {e}h FIELDS 2 a b', '*2 :50 :-1'],
  ['HLEN {e}h', ':5'],
  ['HPERSIST {e}h FIELDS 1 a', '*1 :1'],
  ['HSETNX {e}h a small', ':0'],
  ['HSET {e}h b small cc small', ':1'],
  ['HDEL {e}h c', ':1'],
  ['EXPIRE {e}h 70', ':1'],
  ['LPUSH {e}l small', ':6'],
  ['LSET {e}l 3 small', '+OK'],
  ['LTRIM {e}l 2 -2', '+OK'],
  ['LLEN {e}l', ':3'],
  ['XDEL {e}x 3-0', ':1'],
  ['XADD {e}x MAXLEN 3 9-0 f small', '9-0'],
  ['XLEN {e}x', ':3'],
  ['DEL {e}l {e}x', ':2'],
];

test.each([0, 1, 2])('commands that need no value leave large elements unread in database %i', async (database) => {
  const send = connectIn(world, database);
  await send(`SELECT ${database}`);
  // The leaders' caches must not answer in place of the engines.
  const { set } = SizedCache.prototype;
  using _ = vi.spyOn(SizedCache.prototype, 'set').mockImplementation(function (name, value, bytes) {
    return bytes > BYTES ? this.delete(name) : set.call(this, name, value, bytes);
  });
  for (const [i, name] of [...'abcde'].entries())
    await send(`HSET {e}h ${name} ${VALUE}`, `RPUSH {e}l ${VALUE}`, `XADD {e}x ${i + 1}-0 f ${VALUE}`);
  await onAllEngines((engine) => engine.flush());
  for (const [line, reply] of ELEMENT_CASES)
    expect.soft(await valuesTouchedBy(async () => expect(await send(line), line).toMatch(reply)), line).toBe(0);
  expect((await send('HMGET {e}h a b c d')) === `*4 ${VALUE} small $-1 ${VALUE}`).toBe(true);
});

test('a small hash is still cached after HKEYS has passed over its large value', async () => {
  const send = connectIn(world, 0);
  await send(`HSET medium a ${'v'.repeat(8000)}`);
  await onAllEngines((engine) => engine.flush());
  for (const line of ['HKEYS medium', 'HVALS medium']) await send(line);
  using cached = vi.spyOn(ElementCache.prototype, 'get');
  await send('HVALS medium');
  expect(cached.mock.results[0].value.length).toBeGreaterThan(8000);
});

test('all kinds of database give the same replies on large elements', async () => {
  const random = new CommandGenerator(1, 0);
  const field = () => 'abcdef'[random.below(6)].repeat(random.below(9) === 0 ? 200 : 1);
  const value = () => `${random.below(3)}`.padEnd([1, 4095, 4096, 5000, 9000][random.below(5)], '.');
  let id = 0;
  const makers = [
    ...[1, 2, 3].map(() => () => `HSET {r}h ${field()} ${value()}`),
    ...['HGET', 'HSTRLEN', 'HEXISTS', 'HDEL'].map((name) => () => `${name} {r}h ${field()}`),
    ...['HKEYS', 'HGETALL', 'HLEN'].map((name) => () => `${name} {r}h`),
    ...['HPERSIST', 'HEXPIRETIME'].map((name) => () => `${name} {r}h FIELDS 1 ${field()}`),
    () => `HEXPIREAT {r}h ${9e9 + random.below(9)} FIELDS 2 ${field()} ${field()}`,
    () => `HINCRBY {r}h ${field()} 1`,
    ...['LPUSH {r}l', 'RPUSH {r}l', 'LSET {r}l 1', 'LREM {r}l 1'].map((start) => () => `${start} ${value()}`),
    ...['LPOP {r}l', 'LTRIM {r}l 0 5', 'LRANGE {r}l 0 -1', 'XRANGE {r}x - +'].map((line) => () => line),
    ...['COPY {r}h {r}c REPLACE', 'HVALS {r}c'].map((line) => () => line),
    () => `XADD {r}x MAXLEN 4 ${++id}-0 f ${value()}`,
    () => `XDEL {r}x ${1 + random.below(id + 1)}-0`,
  ];
  const clients = [0, 1, 2].map((node) => connectIn(world, node));
  for (const [database, send] of clients.entries()) await send(`SELECT ${database}`);
  for (let round = 0; round < sized({ full: 1500, short: 120 }); round++) {
    const some = Array.from({ length: 1 + random.below(6) }, () => makers[random.below(makers.length)]());
    const lines = round % 2 === 0 ? some : ['MULTI', ...some, 'EXEC'];
    const replies = [];
    for (const send of clients) replies.push((await send(...lines)).replace(/\.+/g, ({ length }) => `+${length}`));
    expect(replies.slice(1), `round ${round}`).toEqual([replies[0], replies[0]]);
    if (round % 10 === 0) await onAllEngines((engine) => engine.flush());
  }
});

test('a lone ZADD logs as little with shards as with one', async () => {
  const logged = [];
  for (const database of [1, 2]) {
    const send = connectIn(world, 0);
    await send(`SELECT ${database}`, `ZADD z ${Array.from({ length: 4000 }, (_, i) => `${i} member${i}`).join(' ')}`);
    await world.wait(350);
    const [{ commit }, sizes] = [Engine.prototype, []];
    using _ = vi.spyOn(Engine.prototype, 'commit').mockImplementation(function (batch, ...rest) {
      sizes.push(batch.byteLength);
      commit.call(this, batch, ...rest);
    });
    for (let i = 0; i < 64; i++) await send(`ZADD z ${61 * i} member${59 * i}x`);
    logged.push(sum(sizes));
  }
  expect(logged[1]).toBeLessThan(1.2 * logged[0]);
});

test('a key whose deadline is renewed all the time is seldom rewritten, and survives compactions', async () => {
  const send = connectIn(world, 0);
  await send(`SET hot ${VALUE}`);
  const touched = await valuesTouchedBy(async () => {
    for (let i = 1; i <= 200; i++) await send(`EXPIRE hot ${100 * i}`);
  });
  expect(touched).toBeLessThan(0.05 * 200 * NODES);
  await onAllEngines((engine) => engine.compactRange());
  expect(await send('KVD.WITH R 3 TTL hot', 'KVD.WITH R 3 GET hot')).toBe(`:20000 ${VALUE}`);
});

test('an MGET across shards fetches all large values in one round', async () => {
  const [send, keys] = [connectIn(world, 0), Array.from({ length: 12 }, (_, i) => `k${i}`)];
  await send('SELECT 2', ...keys.map((key) => `SET ${key} ${key.padEnd(9000, '.')}`));
  using runs = vi.spyOn(Overlay.prototype, 'plan');
  expect((await send(`MGET ${keys.join(' ')}`)).replaceAll('.', '')).toBe(`*12 ${keys.join(' ')}`);
  expect(runs.mock.calls.length).toBeLessThanOrEqual(2);
});
