/** Transactions on keys of several slots, where `transactions` is `per-slot`. */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { RawClient } from '../../../../../test/integration/support/raw-resp.ts';
import { startSingleNode } from '../../../../../test/integration/support/single-node.ts';

let node: Awaited<ReturnType<typeof startSingleNode>>;
let client: RawClient;

beforeAll(async () => {
  node = await startSingleNode({ transactions: 'per-slot' });
  client = await RawClient.connect(node.port, 2);
});
beforeEach(() => say('FLUSHALL'));
afterAll(async () => {
  client.close();
  await node.stop();
});

/** The reply to the last line, each line end as a blank. */
async function say(...lines: readonly string[]): Promise<string> {
  const replies = await client.pipeline(lines.map((line) => line.split(' ').map((word) => Buffer.from(word))));
  return String(replies.at(-1)).replaceAll('\r\n', ' ').trim();
}

it('the replies come in the order of the commands, whatever their slots', async () => {
  const replies = await say('MULTI', 'SET a 1', 'SET b 2', 'INCR a', 'PING', 'GET b', 'LPUSH c x', 'GET a', 'EXEC');
  expect(replies).toBe('*7 +OK +OK :2 +PONG $1 2 :1 $1 2');
});

it('a command that fails leaves the others as they are', async () => {
  expect(await say('MULTI', 'SET a x', 'SET b 1', 'INCR a', 'INCR b', 'EXEC')).toMatch(/^\*4 \+OK \+OK -ERR .+ :2$/);
});

it('one command has keys of one slot all the same, and nothing is done', async () => {
  expect(await say('MULTI', 'SET a 1', 'RENAME a b', 'EXEC')).toMatch(/^-CROSSSLOT/);
  expect(await say('EXISTS a b')).toBe(':0');
});

it('behind WATCH all keys are of one slot', async () => {
  expect(await say('WATCH a', 'MULTI', 'SET a 1', 'SET b 2', 'EXEC')).toMatch(/^-CROSSSLOT/);
  expect(await say('EXISTS a b')).toBe(':0');
  expect(await say('WATCH a', 'MULTI', 'SET b 2', 'EXEC')).toMatch(/^-CROSSSLOT.* a is watched/);
});

it('a string command on a hash has the wrong type, and finds nothing once the last field has expired', async () => {
  await say('HSET a f 1', 'HSET b f 1', 'HPEXPIRE b 1 FIELDS 1 f');
  while ((await say('HEXISTS b f')) !== ':0');
  const wrong = '-WRONGTYPE Operation against a key holding the wrong kind of value';
  const asked = ['GET a', 'STRLEN a', 'TTL a', 'GET b', 'TTL b', 'SET b 2 NX', 'GET b'];
  expect(await say('MULTI', ...asked, 'EXEC')).toBe(`*7 ${wrong} ${wrong} :-1 $-1 :-2 +OK $1 2`);
});

it('options before MULTI hold for that transaction only', async () => {
  const refusal = await say('KVD.WITH W 3 SET a 1');
  expect(refusal).toMatch(/^-/);
  expect(await say('KVD.WITH W 3 MULTI', 'SET a 1', 'EXEC')).toBe(refusal);
  expect(await say('KVD.WITH W 3 MULTI', 'INCR a', 'INCR b', 'EXEC')).toBe(`*2 ${refusal} ${refusal}`);
  expect(await say('KVD.WITH W 1 MULTI', 'INCR a', 'EXEC')).toBe('*1 :1');
  expect(await say('KVD.WITH W 3 MULTI', 'DISCARD', 'MULTI', 'INCR a', 'EXEC')).toBe('*1 :2');
});

it.each(['OFF', 'ON'])('UNWATCH does not forget a WATCH later in its pipeline, with ORDERED %s', async (ordered) => {
  await say(`KVD.SESSION ORDERED ${ordered}`);
  for (const before of [
    ['SET b 1', 'UNWATCH'],
    ['MULTI', 'SET b 1', 'UNWATCH', 'EXEC'],
    ['SET b 1', 'MULTI', 'DISCARD'],
  ]) {
    await say(...before, 'WATCH a');
    expect(await say('SET a 1', 'MULTI', 'GET a', 'EXEC'), before.join()).toBe('*-1');
  }
  await say('KVD.SESSION ORDERED OFF');
});

it('MSET, MGET, DEL and their like are split by slot, and answer as one command', async () => {
  const commands = ['MSET a 1 b 2 c 3', 'INCR b', 'MGET c nothing b', 'EXISTS a a b nothing', 'DEL a b nothing'];
  expect(await say('MULTI', ...commands, 'EXEC')).toBe('*5 +OK :3 *3 $1 3 $-1 $1 3 :3 :2');
  expect(await say('MULTI', 'MSET a 1 b 2 d', 'EXEC')).toMatch(/^\*1 -ERR wrong number of arguments/);
  expect(await say('MGET a b c')).toBe('*3 $-1 $-1 $1 3');
});

it('in a single-slot database any keys work together', async () => {
  await say('KVD.DATABASE SET 1 SINGLE-SLOT', 'SELECT 1');
  const commands = ['SET a 1', 'RENAME a b', 'RPUSH list b', 'SORT list BY nosort GET *'];
  expect(await say('WATCH c', 'MULTI', ...commands, 'EXEC')).toBe('*4 +OK +OK :1 *1 $1 1');
  await say('SELECT 0');
});
