/** Scripts that take a second or more, on three nodes with the default limits. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';
import { RawClient } from './support/raw-resp.ts';

/** The test must also pass on a busy machine. */
const UNHURRIED = ['KVD.WITH', 'TIMEOUT', '30000'];
const MOVE = `local jobs = redis.call('zrangebyscore', KEYS[1], '-inf', '+inf')
  for _, job in ipairs(jobs) do redis.call('zrem', KEYS[1], job) redis.call('rpush', KEYS[2], job) end
  return #jobs`;

let cluster: DevCluster;
/** Connected to a node that does not coordinate the slot of `{q}`. */
let client: RawClient;

const say = async (...args: string[]): Promise<string> =>
  String(await client.pipeline([[...UNHURRIED, ...args]])).trim();

beforeAll(async () => {
  cluster = await DevCluster.start(3);
  const first = await RawClient.connect(cluster.port, 2);
  const located = String(await first.pipeline([['KVD.LOCATE', '{q}']]).finally(() => first.close()));
  const { row } = JSON.parse(located.slice(located.indexOf('{')));
  client = await RawClient.connect(cluster.port + Number(row[2].at(-1)) - 1, 2);
});
afterAll(async () => {
  client?.close();
  await cluster?.stop();
});

test('a script moves 12 000 jobs of 600 bytes from a sorted set to a list, one by one', async () => {
  const job = (i: number): string => `{"id":${100_000 + i},"data":"`.padEnd(600, 'x');
  for (let from = 0; from < 12_000; from += 500)
    await say('ZADD', '{q}due', ...Array.from({ length: 500 }, (_, i) => [`${from + i}`, job(from + i)]).flat());
  expect(await say('EVAL', MOVE, '2', '{q}due', '{q}ready')).toBe(':12000');
  expect([await say('ZCARD', '{q}due'), await say('LLEN', '{q}ready')]).toEqual([':0', ':12000']);
  expect(await say('LINDEX', '{q}ready', '7000')).toContain(job(7000));
});

const busyFor = (seconds: number): string =>
  `local from = os.clock() while os.clock() < from + ${seconds} do pcall(error) end`;

test('a script that outlasts the timeout of peer connections takes effect, and its client gets the reply', async () => {
  expect(await say('EVAL', `${busyFor(4)} return redis.call('incr', KEYS[1])`, '1', '{q}')).toBe(':1');
});

test('the client learns which limit has ended a script, although the next owner was asked meanwhile', async () => {
  const script = `${busyFor(2)} local s = 'x' while true do s = s .. s end`;
  expect(await say('EVAL', script, '1', '{q}')).toMatch(/raise script-max-.*; nothing was done/);
});
