/** What the comparison with Redis (test/integration/paged-differential.test.ts) cannot show: costs, limits and time. */
import { TooMuch } from '@kvd/redis';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { sized } from '../../../../test/size.ts';
import { sweep } from '../../src/consistent/store/expiry.ts';
import { execute, PagedDatabase } from './paged-database.ts';

const LARGE = sized({ full: 500_000, short: 8000 });
const numbers = (count) => Array.from({ length: count }, (_, i) => `${i}`);
const pairs = (count) => numbers(count).flatMap((each) => [each, each]);

let database: PagedDatabase;
const run = (...args) => database.run(...args);
const keyCount = () => database.transact((store) => store.keyCount);
beforeEach(async () => {
  database = await PagedDatabase.open();
});
afterEach(() => database.close());

/** Runs the command on a cold cache. */
async function costOf(...args) {
  await database.commit();
  database.stepDown();
  database.reads = 0;
  return { reply: run(...args), reads: database.reads, bytes: await database.commit() };
}

const TYPES = {
  list: [(i) => ['RPUSH', 'k', i], 'LLEN', ['LINDEX', 'k', 4321], '4321'],
  hash: [(i) => ['HSET', 'k', i, i], 'HLEN', ['HGET', 'k', 4321], '4321'],
  zset: [(i) => ['ZADD', 'k', i, i], 'ZCARD', ['ZRANK', 'k', 4321], 4321],
  stream: [
    (i) => ['XADD', 'k', `1-${i}`, 'f', i],
    'XLEN',
    ['XRANGE', 'k', '1-4321', '1-4321'],
    [['1-4321', ['f', '4321']]],
  ],
};

describe.each(Object.entries(TYPES))('a large %s', (_, [add, length, read, expected]) => {
  const fill = (count) =>
    database.transact((store) => numbers(count).filter((i) => execute(store, add(i))?.kind === 'error'));

  test('is written in one transaction, and is read, renamed and deleted through a few records', async () => {
    expect(fill(LARGE)).toEqual([]);
    const costs = [];
    for (const args of [read, add(LARGE), ['RENAME', 'k', 'other'], [length, 'other'], ['DEL', 'other']])
      costs.push(await costOf(args));
    expect(costs.map(({ reply }) => reply)).toEqual([expected, expect.anything(), 'OK', LARGE + 1, 1]);
    expect(Math.max(...costs.map(({ reads }) => reads))).toBeLessThan(12);
    expect(Math.max(...costs.map(({ bytes }) => bytes))).toBeLessThan(8192);
    expect(await database.storedRecords()).toBe(1);
  });

  test('has copies that outlive it', async () => {
    fill(1000);
    const payload = run('DUMP', 'k');
    expect([run('COPY', 'k', 'copy'), run('RESTORE', 'restored', 0, Buffer.from(payload, 'latin1'))]).toEqual([
      1,
      'OK',
    ]);
    await costOf('DEL', 'k');
    database.stepDown();
    expect([run('DUMP', 'copy'), run('DUMP', 'restored'), run(length, 'copy')]).toEqual([payload, payload, 1000]);
  });
});

test('XPENDING counts pending entries without reading them, and DUMP keeps them', async () => {
  for (const i of numbers(4000)) run('XADD', 's', `1-${i}`, 'f', 'v');
  run('XGROUP', 'CREATE', 's', 'g', 0);
  for (const consumer of ['a', 'b']) run('XREADGROUP', 'GROUP', 'g', consumer, 'COUNT', 2500, 'STREAMS', 's', '>');
  run('RESTORE', 's', 0, Buffer.from(run('DUMP', 's'), 'latin1'), 'REPLACE');
  const { reply, reads } = await costOf('XPENDING', 's', 'g');
  expect(reply.flat(2)).toEqual([4000, '1-0', '1-3999', 'a', '2500', 'b', '1500']);
  expect(reads).toBeLessThan(20);
});

test('a transaction that exceeds its memory changes nothing', async () => {
  run('RPUSH', 'list', numbers(1000));
  run('SET', 'string', 'before');
  database.options.memoryBytes = 256 * 1024;
  const commands = [
    ['LPOP', 'list', 100],
    ['APPEND', 'string', '!'],
    ['SADD', 'set', ...numbers(10_000)],
  ];
  expect(() => database.transact((store) => commands.map((args) => execute(store, args)))).toThrow(TooMuch);
  expect([run('LLEN', 'list'), run('LINDEX', 'list', 0), run('GET', 'string'), keyCount()]).toEqual([
    1000,
    '0',
    'before',
    2,
  ]);
});

test('a failed command is undone, and the others of its transaction stay', async () => {
  database.options.valueBytesMax = 10;
  const commands = [
    ['RPUSH', 'list', ...numbers(8000)],
    ['MSET', 'list', 'short', 'other', 'much too long'],
    ['RPUSH', 'list', 'last'],
  ];
  const replies = database.transact((store) => commands.map((args) => execute(store, args)));
  expect(replies).toEqual([8000, expect.objectContaining({ kind: 'error' }), 8001]);
  expect((await costOf('LINDEX', 'list', 4000)).reply).toBe('4000');
});

test('a key that the engine could not store is refused before it is logged', async () => {
  expect(await costOf('SET', 'k'.repeat(200_000), 'v')).toMatchObject({
    reply: expect.stringContaining('exceeds'),
    bytes: 0,
  });
});

test('a leader that steps down loses exactly the batches that were not applied', async () => {
  for (const value of ['a', 'b', 'c']) {
    run('RPUSH', 'list', value);
    await database.commit(2);
  }
  expect(run('LRANGE', 'list', 0, -1)).toEqual(['a', 'b', 'c']);
  database.stepDown();
  expect(run('LRANGE', 'list', 0, -1)).toEqual(['a']);
});

test('SCAN and FLUSHDB see stored, unapplied and own changes', async () => {
  const keysOf = (store, from = 0) => {
    const [cursor, keys] = store.scan(from, 3);
    return [...keys.map(Number), ...(cursor === 0 ? [] : keysOf(store, cursor))].sort((a, b) => a - b);
  };
  await costOf('MSET', pairs(20));
  run('MSET', pairs(30).slice(30));
  run('DEL', 0);
  database.transact((store) => {
    execute(store, ['RENAME', 1, 30]);
    expect(keysOf(store)).toEqual(numbers(31).slice(2).map(Number));
    store.flush();
    execute(store, ['SET', 7, 'new']);
    expect([keysOf(store), store.keyCount]).toEqual([[7], 1]);
  });
  expect(await database.storedRecords()).toBe(2);
});

test('keys and fields are gone at their deadlines, also after a rename', () => {
  run('HSET', 'first', pairs(4));
  run('HPEXPIRE', 'first', 100, 'FIELDS', 3, 0, 1, 2);
  run('HSET', 'first', 0, 'has no TTL again');
  run('HINCRBY', 'first', 1, 5);
  run('PEXPIRE', 'first', 200);
  run('RENAME', 'first', 'h');
  const fieldsAfter = (ms) => {
    database.options.nowMs += ms;
    return run('HKEYS', 'h').join('');
  };
  expect([99, 1, 99, 1].map(fieldsAfter)).toEqual(['0123', '03', '03', '']);
  expect(keyCount()).toBe(0);
});

test('sweeps remove what has expired in bounded steps, and leave nothing of it', async () => {
  for (const key of numbers(100)) run('SET', key, 'v', 'PX', 10 + (key % 3));
  run('HSET', 'h', pairs(500));
  await database.commit();
  run('HPEXPIRE', 'h', 11, 'FIELDS', 500, numbers(500));
  run('PERSIST', 0);
  run('PEXPIRE', 1, 21);
  database.options.nowMs += 20;
  let steps = 0;
  for (let fromMs = 0; fromMs <= database.options.nowMs; steps++)
    fromMs = database.transact((store) => sweep(store, { fromMs, most: 50 }));
  // The header, two keys, and the index entry of one.
  expect([steps, keyCount(), await database.storedRecords()]).toEqual([12, 2, 4]);
});

test('a command that finds none of its keys gives signs of life', () => {
  let signs = 0;
  Object.assign(database.options, { keepAlive: () => signs++ });
  run('MGET', numbers(3000));
  expect(signs).toBeGreaterThan(10);
});
