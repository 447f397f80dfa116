import { RESP_TYPES } from '@redis/client';
import { expect, expectTypeOf, test } from 'vitest';
import { KvdError, kvdClient, type RetryOptions } from '../src/index.ts';
import { bulk, connect, resp3 } from './resp-server.ts';

const UNCERTAIN = '-UNCERTAIN kvd: 1 of W=2\r\n';
const NOREPLICAS = '-NOREPLICAS_NORESEND kvd: too few\r\n';
const NOID = '-NOID kvd: too large\r\n';
const ID = /[\da-f-]{36}/;

/** A server that gives these replies in turn, and then repeats the last one. `sent` shows each id as `id1`, `id2`… */
async function replying(replies: readonly (string | null)[], options?: RetryOptions) {
  let count = 0;
  const { client, asked } = await connect(() => replies[Math.min(count++, replies.length - 1)] as string | null);
  const ids = new Map<string, string>();
  const sent = () =>
    asked
      .filter((line) => !line.startsWith('HELLO'))
      .map((line) => line.replace(ID, (id) => ids.getOrInsert(id, `id${ids.size + 1}`)));
  return { client, kvd: kvdClient(client, options), sent };
}

test('an uncertain write is repeated with its id, also after a refusal and a lost connection', async () => {
  const { kvd, sent } = await replying([UNCERTAIN, NOREPLICAS, NOID, null, ':1\r\n']);
  expect(await kvd.with({ w: 3 }).rPush('k', 'a')).toBe(1);
  await kvd.with().incr('n');
  expect(sent()).toEqual([...Array(5).fill('KVD.WITH REQUEST id1 W 3 RPUSH k a'), 'KVD.WITH REQUEST id2 INCR n']);
});

test.each([NOID, NOREPLICAS, '-CLUSTERDOWN kvd: no deciders\r\n'])(
  'after %j a write goes without an id, and is then not repeated',
  async (refusal) => {
    const { kvd, sent } = await replying([refusal, UNCERTAIN]);
    await expect(kvd.with().incr('n')).rejects.toMatchObject({ code: 'UNCERTAIN', effect: 'unknown' });
    expect(sent()).toEqual(['KVD.WITH REQUEST id1 INCR n', 'INCR n']);
  },
);

test('a transaction is repeated with its id, and a failed command has an error in place of its reply', async () => {
  const begun = ['+OK\r\n', '+QUEUED\r\n', '+QUEUED\r\n'];
  const { kvd, sent } = await replying([...begun, UNCERTAIN, ...begun, '*2\r\n:5\r\n-WRONGTYPE no\r\n']);
  const replies = await kvd.multi({ w: 3 }).incrBy('n', 5).rPush('l', 'a').exec();
  expectTypeOf(replies).toEqualTypeOf<[number | KvdError, number | KvdError]>();
  expect(replies).toEqual([5, expect.objectContaining({ code: 'WRONGTYPE' })]);
  const attempt = ['KVD.WITH REQUEST id1 W 3 MULTI', 'INCRBY n 5', 'RPUSH l a', 'EXEC'];
  expect(sent()).toEqual([...attempt, ...attempt]);
  await kvd.multi().incr('n').execAsPipeline();
  expect(sent().slice(-2)).toEqual(['INCR n', 'EXEC']);
});

test('put takes only one lifetime', async () => {
  const { kvd } = await replying([bulk('c')]);
  await expect(kvd.put('k', 'v', { ex: 1, keepTtl: true })).rejects.toThrow('only one of ex, px and keepTtl');
});

test('put keeps its id after NOREPLICAS', async () => {
  const { kvd, sent } = await replying([NOREPLICAS, bulk('c')]);
  expect(await kvd.put('k', 'v', { keepTtl: true })).toBe('c');
  expect(sent()).toEqual(Array(2).fill('KVD.WITH REQUEST id1 KVD.PUT k v KEEPTTL'));
});

test("the caller's own id is repeated, and never dropped", async () => {
  const { kvd, sent } = await replying([UNCERTAIN, bulk('c'), NOID]);
  await kvd.put('k', 'v', { requestId: 'one' });
  await expect(kvd.with({ requestId: 'two' }).incr('n')).rejects.toMatchObject({ code: 'NOID', effect: 'none' });
  expect(sent()).toEqual([...Array(2).fill('KVD.WITH REQUEST one KVD.PUT k v'), 'KVD.WITH REQUEST two INCR n']);
});

test('a write that is refused after an uncertain attempt is still uncertain when the window ends', async () => {
  const { kvd } = await replying([UNCERTAIN, '-ERR kvd: the key has 64 siblings\r\n'], { retryWindowMs: 200 });
  await expect(kvd.put('k', 'v')).rejects.toMatchObject({ code: 'UNCERTAIN', effect: 'unknown' });
});

test("the command's own error ends the retries", async () => {
  const { kvd } = await replying([UNCERTAIN, '-WRONGTYPE Operation against a key\r\n']);
  await expect(kvd.with().incr('k')).rejects.toMatchObject({ code: 'WRONGTYPE', effect: 'none' });
});

test('closing the client ends the retries of an uncertain write', async () => {
  const { client, kvd, sent } = await replying([UNCERTAIN]);
  const writing = kvd.put('k', 'v').catch((error: unknown) => error);
  await expect.poll(() => sent().length).toBeGreaterThan(1);
  client.destroy();
  expect(await writing).toMatchObject({ code: 'UNCERTAIN' });
  await expect(kvd.put('k', 'v')).rejects.toMatchObject({ code: 'CLOSED', effect: 'none' });
});

test('a temporary refusal that lasts becomes a typed error', async () => {
  const { kvd } = await replying([NOREPLICAS], { refusalRetryMs: 50 });
  const error = await kvd.get('k').catch((error: unknown) => error);
  expect(error).toBeInstanceOf(KvdError);
  expect(error).toMatchObject({ code: 'NOREPLICAS', effect: 'none' });
});

test('a read is repeated after a lost connection without an id, and a message or an explained write is not', async () => {
  const { kvd, sent } = await replying([null, bulk('v'), null]);
  expect(await kvd.with().get('k')).toBe('v');
  await expect(kvd.with().publish('news', 'a')).rejects.toMatchObject({ code: 'UNCERTAIN' });
  await expect(kvd.explain('INCR', 'n')).rejects.toMatchObject({ code: 'UNCERTAIN' });
  expect(sent()).toEqual(['GET k', 'GET k', 'PUBLISH news a', 'KVD.EXPLAIN INCR n']);
});

test("with has node-redis's arguments, replies and types, and prefixes every key", async () => {
  const answers = {
    'KVD.WITH R 3 ZRANGE p:z 0 -1 WITHSCORES': '*1\r\n*2\r\n$1\r\na\r\n,1.5\r\n',
    'MGET p:a p:b': resp3(['1', null]),
    'KVD.GET p:a': resp3(['c', ['1']]),
  };
  const { client } = await connect(answers, { keyPrefix: 'p:' });
  const ranked = await kvdClient(client).with({ r: 3 }).zRangeWithScores('z', 0, -1);
  expectTypeOf(ranked).toEqualTypeOf<{ value: string; score: number }[]>();
  expect(ranked).toEqual([{ value: 'a', score: 1.5 }]);
  expectTypeOf((await kvdClient(client).get('a')).values).toEqualTypeOf<string[]>();
  const bytes = kvdClient(client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer }));
  expect(await bytes.with().mGet(['a', 'b'])).toEqual([Buffer.from('1'), null]);
  const { values } = await bytes.get('a');
  expectTypeOf(values).toExtend<Buffer[]>();
  expect(values).toEqual([Buffer.from('1')]);
});

test('a session is restored before the commands that waited for the new connection', async () => {
  const { client, kvd, sent } = await replying([
    ...Array(6).fill('+OK\r\n'),
    '-ERR kvd: too high\r\n',
    null,
    '+OK\r\n',
  ]);
  for (const change of [{ r: 1 }, { causal: true }, { r: 3 }]) await kvd.setSession(change);
  await expect(kvd.setSession({ w: 9 })).rejects.toMatchObject({ code: 'ERR' });
  await client.ping().catch(() => client.get('k'));
  expect(sent().slice(7)).toEqual(['PING', 'KVD.SESSION CAUSAL ON', 'KVD.SESSION R 3', 'GET k']);
});
