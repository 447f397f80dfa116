/** Requests of a few words that took gigabytes or minutes at their coordinator, and then at the next one. */
import { connect } from 'node:net';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { RawClient } from '../../../../test/integration/support/raw-resp.ts';
import { startSingleNode } from '../../../../test/integration/support/single-node.ts';

type Words = readonly (string | number)[];

const LARGE = 'a'.repeat(1_000_000);
const MEMORY = /^-ERR kvd: a command or transaction can use at most 128 MB/;
/** The lower limit applies on a machine that is short of memory. */
const WRITTEN = /^-ERR kvd: a command or transaction can (use at most 128|write at most 33) MB/;
const WORK = /^-ERR kvd: this command or transaction would keep other clients waiting/;
const COLLECTED = /-ERR kvd: a command that combines sets or reads inside MULTI can load at most 64 MB/;

let node: Awaited<ReturnType<typeof startSingleNode>>;
let client: RawClient;

const times = <Item>(count: number, make: (i: number) => Item): Item[] =>
  Array.from({ length: count }, (_, i) => make(i));
const multi = (count: number, make: (i: number) => Words): Words[] => [['MULTI'], ...times(count, make), ['EXEC']];

/** The reply to the last command. */
async function say(...commands: readonly Words[]): Promise<string> {
  const replies = await client.pipeline(commands.map((words) => words.map((word) => Buffer.from(String(word)))));
  return String(replies.at(-1));
}

beforeAll(async () => {
  node = await startSingleNode();
  client = await RawClient.connect(node.port, 2);
  await say(
    ['SET', '{a}w1', LARGE],
    ['SET', '{a}short', 'a'.repeat(2000)],
    ['HSET', '{a}h', 'f', LARGE],
    ['RPUSH', '{a}ones', ...times(1000, () => 1)],
    ['RPUSH', '{a}large', LARGE, LARGE],
    ['SADD', '{a}s', 'a'.repeat(60_000)],
    ['PFADD', '{a}p', 1],
  );
});

afterAll(async () => {
  client.close();
  await node.stop();
});

test.for<readonly [string, readonly Words[], RegExp]>([
  ['SORT with many GET', [['SORT', '{a}ones', ...times(2000, () => ['GET', '#']).flat()]], MEMORY],
  ['SORT that gets a large value for each element', [['SORT', '{a}ones', 'GET', '{a}w*']], MEMORY],
  ['SORT that stores it', [['SORT', '{a}ones', 'GET', '{a}w*', 'STORE', '{a}new']], WRITTEN],
  ['SORT by large values', [['SORT', '{a}ones', 'BY', '{a}w*', 'ALPHA']], WORK],
  ['HMGET of one field again and again', [['HMGET', '{a}h', ...times(1000, () => 'f')]], MEMORY],
  ['SMISMEMBER of very many', [['SMISMEMBER', '{a}s', ...times(150_000, (i) => i)]], MEMORY],
  ['SUNION of one set again and again', [['SUNION', ...times(2000, () => '{a}s')]], COLLECTED],
  ['BITOP of one string again and again', [['BITOP', 'XOR', '{a}new', ...times(2000, () => '{a}w1')]], WORK],
  ['PFMERGE of one sketch again and again', [['PFMERGE', '{a}new', ...times(20_000, () => '{a}p')]], WORK],
  ['many GET of a large value', multi(1000, () => ['GET', '{a}w1']), MEMORY],
  ['many LRANGE of large values', multi(500, () => ['LRANGE', '{a}large', 0, -1]), MEMORY],
  ['many LPOS that pass a large value', multi(2000, () => ['LPOS', '{a}large', 'none']), WORK],
  ['one long HRANDFIELD', multi(1, () => ['HRANDFIELD', '{a}h', -2000, 'WITHVALUES']), COLLECTED],
  ['many SETBIT that make large strings', multi(100, (i) => ['SETBIT', `{a}new${i || ''}`, 6e7, 1]), WRITTEN],
  [
    'many SETRANGE that make a large string',
    multi(4000, (i) => (i % 2 ? ['DEL', '{a}new'] : ['SETRANGE', '{a}new', 1e6, i])),
    WORK,
  ],
  ['many BITCOUNT', multi(2000, () => ['BITCOUNT', '{a}w1']), WORK],
  ['many LCS', multi(200, () => ['LCS', '{a}short', '{a}short', 'LEN']), WORK],
  ['many SSCAN with a long pattern', multi(200, () => ['SSCAN', '{a}s', 0, 'MATCH', `${'?'.repeat(1000)}b`]), WORK],
])('%s: refused, and nothing is written', async ([, commands, refusal]) => {
  expect((await say(...commands)).slice(0, 300)).toMatch(refusal);
  expect(await say(['EXISTS', '{a}new'])).toBe(':0\r\n');
});

test('BITFIELD makes its string longer once, not for each field', async () => {
  const fields = times(20_000, (i) => ['SET', 'u8', 6e7 + 8 * i, 1]).flat();
  expect(await say(['BITFIELD', 'bits', ...fields])).toBe(`*20000\r\n${':0\r\n'.repeat(20_000)}`);
  expect(await say(['BITCOUNT', 'bits'])).toBe(':20000\r\n');
});

test('few parts that are large are answered in pieces, beyond the memory of a request', async () => {
  const socket = connect(node.port, '127.0.0.1');
  socket.write('HRANDFIELD {a}h -200 WITHVALUES\r\nQUIT\r\n');
  let bytes = 0;
  for await (const chunk of socket) bytes += chunk.length;
  expect(bytes).toBe('*400\r\n+OK\r\n'.length + 200 * `$1\r\nf\r\n$1000000\r\n${LARGE}\r\n`.length);
});

test('a scan of few large parts takes several pages, and returns each part', async () => {
  for (let i = 0; i < 20; i++) await say(['HSET', 'pages', `field${i}`, LARGE]);
  const pages: string[][] = [];
  let cursor = '0';
  do {
    const reply = await say(['HSCAN', 'pages', cursor, 'COUNT', 1000]);
    cursor = reply.split('\r\n', 3)[2] as string;
    pages.push(reply.match(/field\d+/g) ?? []);
  } while (cursor !== '0');
  expect(pages.map((page) => page.length)).toEqual([17, 3]);
  expect(new Set(pages.flat()).size).toBe(20);
});

test('commands of a pipeline that are too much together are run one by one', async () => {
  await say(...times(100, (i) => ['SETBIT', 'piped', 8e6 + i, 1]));
  expect(await say(['BITCOUNT', 'piped'])).toBe(':100\r\n');
});

test('a transaction may change a large string thousands of times', async () => {
  const changes = times(3000, (i): Words[] => [
    ['SETBIT', 'filter', 6e7 - 8 * i, 1],
    ['APPEND', 'filter', '@'],
    ['SETRANGE', 'filter', i, '@'],
    ['BITFIELD', 'filter', 'SET', 'u1', 1e6 + i, 1, 'SET', 'u1', 2e6 + i, 1],
    ['GETBIT', 'filter', 1e6 + i],
    ['EXPIRE', 'filter', 1000],
  ]);
  expect((await say(['MULTI'], ...changes.flat(), ['EXEC'])).slice(0, 80)).toMatch(/^\*18000\r/);
  expect(await say(['BITCOUNT', 'filter'])).toBe(':15000\r\n');
  expect(await say(['TTL', 'filter'])).toMatch(/^:(1000|9\d\d)\r/);
});

test('changes of a string give the same replies in a transaction as one by one', async () => {
  const [a, b, list] = ['{a}d1', '{a}d2', '{a}dl'];
  const edits: Words[] = [
    ['APPEND', a, 1],
    ['SETRANGE', a, 1, 7],
    ['SETBIT', a, 7, 0],
    ['SETRANGE', a, 9, 'x'],
  ];
  const others: Words[] = [
    ...[
      ['GET', a],
      ['GETBIT', a, 7],
      ['INCR', a],
      ['DEL', a],
      ['PEXPIREAT', a, 1],
      ['PEXPIREAT', a, 4e12],
    ],
    ...[
      ['GETEX', a],
      ['COPY', a, b, 'REPLACE'],
      ['RENAME', b, a],
      ['LPUSH', a, 1],
      ['SETRANGE', a, 0, ''],
    ],
    ...[
      ['BITOP', 'OR', b, a],
      ['SORT', '{a}ones', 'LIMIT', 0, 1, 'GET', '{a}d*', 'STORE', list],
    ],
  ];
  const reads: Words[] = [
    ['GET', a],
    ['GET', b],
    ['PEXPIRETIME', a],
    ['LRANGE', list, 0, -1],
    ['DEL', a, b, list],
  ];
  const oneByOne = async (commands: readonly Words[]): Promise<string> => {
    let replies = '';
    for (const command of commands) replies += await say(command);
    return replies;
  };
  const command = fc.constantFrom(...edits, ...edits, ...edits, ...edits, ...others);
  for (const commands of await fc.sample(fc.array(command, { minLength: 12 }), { seed: 1, numRuns: 40 })) {
    const expected = `*${commands.length}\r\n${await oneByOne([...commands, ...reads])}`;
    expect((await say(['MULTI'], ...commands, ['EXEC'])) + (await oneByOne(reads))).toBe(expected);
  }
});
