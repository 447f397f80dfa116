/** The records that a command reads depend on what it is asked, not on history or on its largest input. */
import { beforeAll, expect, test } from 'vitest';
import { addressOf } from '../../always-writable/replica/local-node.ts';
import { LocalEntry, series } from '../local-entry.ts';

const LARGE = 2500;
let entry: LocalEntry;

beforeAll(async () => {
  entry = await LocalEntry.start();
  entry.say(`SADD {t}few ${series(10, (i) => `m${i * 400}`)}`);
  entry.say(`SADD {t}many ${series(LARGE, (i) => `m${i}`)}`);
  entry.say(`ZADD {t}scored ${series(LARGE, (i) => `${i} m${i}`)}`);
  entry.say('HSET hash field value');
});

const COMMON = ['m0', 'm1200', 'm1600', 'm2000', 'm2400', 'm400', 'm800'];
const ONLY_FEW = ['m2800', 'm3200', 'm3600'];

test.each([
  ['SINTER {t}many {t}few', COMMON],
  ['SINTERCARD 2 {t}many {t}few', 7],
  ['SDIFF {t}few {t}many', ONLY_FEW],
  ['SINTERSTORE {t}to {t}many {t}few', 7],
  ['SDIFFSTORE {t}to {t}few {t}many', 3],
  ['ZINTER 2 {t}scored {t}few', ['m0', 'm400', 'm800', 'm1200', 'm1600', 'm2000', 'm2400']],
  ['ZINTERCARD 3 {t}scored {t}many {t}few', 7],
  ['ZINTERCARD 2 {t}scored {t}many LIMIT 5', 5],
  ['ZDIFF 2 {t}few {t}scored', ONLY_FEW],
  ['ZINTERSTORE {t}to 2 {t}scored {t}few', 7],
  ['ZDIFFSTORE {t}to 2 {t}few {t}scored', 3],
  ['SINTER {t}many {t}none', []],
])('%s reads no more for a large set, also in a transaction', (command, reply) => {
  const before = entry.reads;
  expect(entry.say(command)).toEqual(reply);
  expect(entry.pipeline('MULTI', 'PING', command, 'EXISTS {t}few', 'EXEC').at(-1)).toEqual(['PONG', reply, 1]);
  expect(entry.reads - before).toBeLessThan(200);
});

test('sets that take several pages are combined completely, and LIMIT ends the scan', () => {
  entry.say(`SADD even ${series(1500, (i) => `m${2 * i}`)}`);
  expect(entry.say('SINTERCARD 2 {t}many even')).toBe(LARGE / 2);
  expect(new Set(entry.say('SDIFF {t}many even {t}few') as string[]).size).toBe(LARGE / 2);
  expect(entry.cost('SINTERCARD 2 {t}many even LIMIT 3')).toBeLessThan(0.8 * entry.cost('SINTERCARD 2 {t}many even'));
});

test('a leaderboard is read without the deleted entries of its score index, also after a restart', async () => {
  const board = await LocalEntry.start();
  const scores = new Map<string, number>();
  const play = (rounds: number): void => {
    for (let round = 0; round < rounds; round++) {
      for (let i = 0; i < 100; i++) scores.set(`p${i}`, ((scores.get(`p${i}`) ?? i) * 31 + 7) % 1009);
      board.say(`ZADD k ${[...scores].map(([player, score]) => `${score} ${player}`).join(' ')}`);
    }
  };
  const check = (): void => {
    board.say('ZRANGE k 0 0');
    const walks = board.scoreIndexWalks;
    play(1);
    const players = [...scores].sort(([, left], [, right]) => left - right).map(([player]) => player);
    expect(board.pipeline('ZRANGE k 0 9', 'ZREVRANGE k 0 1', 'ZREVRANK k p7', 'ZCOUNT k 100 (500')).toEqual([
      players.slice(0, 10),
      players.slice(-2).reverse(),
      99 - players.indexOf('p7'),
      [...scores.values()].filter((score) => score >= 100 && score < 500).length,
    ]);
    expect(board.scoreIndexWalks).toBe(walks);
  };
  play(4);
  check();
  await board.restart();
  check();
});

test('ranks stay cheap when many large sorted sets are used in turn', async () => {
  const many = await LocalEntry.start();
  const keys = Array.from({ length: 66 }, (_, i) => `k${i}`);
  for (const key of keys) many.pipeline(`ZADD ${key} ${series(256, (i) => `${i} m${i}`)}`, `ZRANK ${key} m200`);
  for (const key of keys) expect(many.cost(`ZRANK ${key} m200`)).toBeLessThan(100);
});

test('the head of a queue is remembered, however many other collections are used in between', () => {
  for (const line of [`RPUSH queue ${series(400)}`, 'LPOP queue 300', 'LPOP queue']) entry.say(line);
  for (let i = 0; i < 17_000; i++) entry.node.summaries.of(addressOf(`other${i}`));
  expect(entry.cost('LPOP queue')).toBeLessThan(20);
});

test.each(['SRANDMEMBER {t}few -100000000', 'HRANDFIELD hash -9000000 WITHVALUES'])(
  '%s in a transaction is refused after its first piece',
  (command) => {
    let requests = 0;
    entry.intercept = () => void requests++;
    expect(entry.pipeline('MULTI', command, 'EXEC').at(-1)).toEqual([expect.stringMatching(/nothing was done$/)]);
    expect(requests).toBe(2);
  },
);

test('the reply of a transaction is not collected for a client that has gone', () => {
  const leaving = new LocalEntry(entry.node);
  let requests = 0;
  leaving.intercept = () => {
    leaving.session.isClientGone = ++requests >= 1;
    return undefined;
  };
  leaving.pipeline('MULTI', 'SRANDMEMBER {t}few -1000000', 'EXEC');
  expect(requests).toBe(2);
});

test('a queue is pushed to and popped from with few scans', async () => {
  const queue = await LocalEntry.start();
  const { engine } = queue.node;
  const open = engine.cursor.bind(engine);
  let scans = 0;
  queue.say(`LPUSH q ${series(100)}`);
  engine.cursor = (...args) => {
    scans++;
    return open(...args);
  };
  for (let i = 0; i < 200; i++) expect([queue.say(`LPUSH q ${100 + i}`), queue.say('RPOP q')]).toEqual([101, `${i}`]);
  expect(scans).toBeLessThan(20);
});

test.each([
  ['RPOP', 'RPUSH', 'AFTER'],
  ['LPOP', 'LPUSH', 'BEFORE'],
])('%s sees what has changed among the elements that it has read ahead', async (pop, push, side) => {
  const list = await LocalEntry.start();
  const pops = (count: number): string => Array.from({ length: count }, () => list.say(`${pop} l`)).join(' ');
  list.say(`${push} l ${series(40)}`);
  expect(pops(4)).toBe('39 38 37 36');
  list.say(`${push} l pushed`);
  expect(pops(4)).toBe('pushed 35 34 33');
  list.say(`LINSERT l ${side} 31 inserted`);
  expect(pops(4)).toBe('32 inserted 31 30');
  list.say('LREM l 1 28');
  expect(pops(4)).toBe('29 27 26 25');
  list.pipeline('DEL l', `${push} l new`);
  expect([pops(1), list.say('EXISTS l')]).toEqual(['new', 0]);
});
