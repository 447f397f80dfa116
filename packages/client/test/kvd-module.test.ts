import { RESP_TYPES } from '@redis/client';
import { expect, test } from 'vitest';
import { changes, kvdModule } from '../src/index.ts';
import { bulk, connect, resp3 } from './resp-server.ts';

test('get answers the context and every sibling', async () => {
  const { client } = await connect({ 'KVD.GET k': resp3(['ctx', ['a', 'b']]), 'KVD.GET gone': resp3(['c0', []]) });
  const { context, values } = await client.kvd.get('k');
  const typed: string = values.join();
  expect([context, typed]).toEqual(['ctx', 'a,b']);
  expect(await client.kvd.get('gone')).toEqual({ context: 'c0', values: [] });
});

test('values are bytes, and the context is text, where the caller asks for bytes', async () => {
  const { client } = await connect({ 'KVD.GET k': resp3(['ctx', ['a']]) });
  const bytes = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
  const { context, values } = await bytes.kvd.get('k');
  const typed: Buffer | undefined = values[0];
  expect([context, typed]).toEqual(['ctx', Buffer.from('a')]);
});

test('put, del and siblings say context, lifetime and consistency in the words of the grammar', async () => {
  const list = {
    context: 'c',
    vector: '{a:1}',
    siblings: [{ dot: 'a:1', node: null, 'time-ms': 5, bytes: 3, kind: 'tombstone' }],
  };
  const { client, asked } = await connect({
    'KVD.PUT k v': bulk('c1'),
    'KVD.WITH W 3 STRICT KVD.PUT k v CONTEXT c1 PX 500': bulk('c2'),
    'KVD.DEL k CONTEXT c2': bulk('c3'),
    'KVD.SIBLINGS k': resp3(list),
  });
  expect(await client.kvd.put('k', 'v')).toBe('c1');
  expect(await client.kvd.put('k', 'v', { context: 'c1', px: 500, w: 3, mode: 'strict' })).toBe('c2');
  expect(await client.kvd.del('k', { context: 'c2' })).toBe('c3');
  const { siblings } = await client.kvd.siblings('k');
  expect(siblings).toEqual([
    { dot: 'a:1', node: null, timeMs: 5, bytes: 3, kind: 'tombstone', deleted: true, expiresMs: null },
  ]);
  expect(asked).toHaveLength(5);
});

test('with runs any command of one key under other numbers, and under a name of the caller', async () => {
  const { client } = await connect({
    'KVD.WITH R 1 GET k': bulk('v'),
    'KVD.WITH TIMEOUT 100 REQUEST r1 INCRBY n 2': ':7\r\n',
  });
  expect(await client.kvd.with({ r: 1 }, 'GET', 'k')).toBe('v');
  expect(await client.kvd.with({ timeoutMs: 100, requestId: 'r1' }, 'INCRBY', 'n', '2')).toBe(7);
});

test('keyspaces are listed, shown, set and unset', async () => {
  const cache = {
    prefix: 'cache:',
    version: 2,
    n: 3,
    r: 1,
    w: 1,
    pr: 0,
    pw: 0,
    dw: 0,
    mode: 'sloppy',
    durability: 'os',
  };
  const reply = resp3({ ...cache, timeout: 250, rule: 'lww', set: ['r', 'w', 'rule'] });
  const changed = resp3({ version: 2, members: 3, holders: ['n1', 'n2'], missing: ['n3'] });
  const { client } = await connect({
    'KVD.KEYSPACE LIST': `*1\r\n${reply}`,
    'KVD.KEYSPACE SHOW cache:1': reply,
    'KVD.KEYSPACE SET PREFIX cache: R 1 W 1 DURABILITY os RULE lww': changed,
    'KVD.KEYSPACE SET DEFAULT STRICT PRESET quorum': changed,
    'KVD.KEYSPACE UNSET PREFIX cache:': changed,
  });
  const shown = { ...cache, timeoutMs: 250, rule: 'lww', set: ['r', 'w', 'rule'] };
  expect(await client.kvd.keyspaces()).toEqual([shown]);
  const { prefix } = await client.kvd.keyspaceOf('cache:1');
  const typed: string = prefix;
  expect(typed).toBe('cache:');
  const target = { prefix: 'cache:' };
  const told = { version: 2, members: 3, holders: ['n1', 'n2'], missing: ['n3'] };
  expect(await client.kvd.setKeyspace(target, { r: 1, w: 1, durability: 'os', rule: 'lww' })).toEqual(told);
  expect(await client.kvd.setKeyspace('default', { mode: 'strict', preset: 'quorum' })).toEqual(told);
  expect(await client.kvd.unsetKeyspace(target)).toEqual(told);
});

test('a session is shown and changed', async () => {
  const settings = { n: 3, r: 2, w: 2, pr: 0, pw: 0, dw: 0, mode: 'sloppy', durability: 'sync', timeout: 5000 };
  const { client, asked } = await connect({
    'KVD.SESSION': resp3({ ...settings, causal: 'on', ordered: 'on', set: ['r'] }),
    'KVD.SESSION PRESET fast-read': '+OK\r\n',
    'KVD.SESSION CAUSAL ON': '+OK\r\n',
    'KVD.SESSION R 3 SLOPPY': '+OK\r\n',
    'KVD.SESSION PRESET each-quorum TIMEOUT 100': '-ERR syntax error\r\n',
    'KVD.SESSION RESET': '+OK\r\n',
  });
  const { timeout, ...same } = settings;
  expect(await client.kvd.session()).toEqual({ ...same, timeoutMs: timeout, causal: true, ordered: true, set: ['r'] });
  await client.kvd.setSession({ preset: 'fast-read' });
  await client.kvd.setSession({ causal: true });
  await client.kvd.setSession({ r: 3, mode: 'sloppy' });
  expect(await client.kvd.setSession('reset')).toBe('OK');
  // What the node does not take together is refused, and no part of it is dropped in silence.
  await expect(client.kvd.setSession({ preset: 'each-quorum', timeoutMs: 100 })).rejects.toThrow('syntax error');
  expect(asked).toHaveLength(7);
});

const replica = { node: 'node-1', role: 'owner', state: 'answered', context: null, values: 1, us: 90, note: '' };
const step = { us: 10, by: 'node-1', step: 'asked', node: 'node-2', context: null, values: 0, note: '' };
const request = {
  ...{
    kind: 'read',
    key: 'k',
    keyspace: '',
    rule: 'siblings',
    slot: 7629,
    entry: 'node-1',
    coordinator: 'node-1',
    row: ['node-1'],
    fallbacks: [],
  },
  ...{ mode: 'sloppy', n: 3, r: 2, w: 2, us: 100, outcome: 'ok', need: 2, met: 2, why: null },
  ...{ replicas: [replica, { ...replica, values: null }], steps: [step] },
};

test('explain gives the answer and what was done for it, in RESP3 and as flat lists', async () => {
  const explanation = { reply: 'v', error: null, us: 120, requests: [request] };
  const { client } = await connect({ 'KVD.EXPLAIN GET k': resp3(explanation) });
  expect(await client.kvd.explain('GET', 'k')).toEqual(explanation);
  const flat = (map: object): unknown[] => Object.entries(map).flat();
  const inner = { ...request, replicas: request.replicas.map(flat), steps: [flat(step)] };
  expect(kvdModule.explain.transformReply(flat({ ...explanation, requests: [flat(inner)] }))).toEqual(explanation);
});

test('members, locate and stats are read from the JSON of the node', async () => {
  const { client } = await connect({
    'KVD.MEMBERS': bulk('[{"id":"node-1"}]'),
    'KVD.LOCATE k': bulk('{"slot":7629}'),
    'KVD.STATS': bulk('{"hintsPending":{"node-2":3}}'),
  });
  expect((await client.kvd.members())[0]?.id).toBe('node-1');
  expect((await client.kvd.locate('k')).slot).toBe(7629);
  expect((await client.kvd.stats()).hintsPending).toEqual({ 'node-2': 3 });
});

test('an error of the node rejects with its own words', async () => {
  const { client } = await connect({ 'KVD.GET k': '-NOREPLICAS kvd: read 1 of R=2\r\n' });
  await expect(client.kvd.get('k')).rejects.toThrow('NOREPLICAS kvd: read 1 of R=2');
});

test('the key prefix reaches every key behind with and explain, and the key of keyspaceOf', async () => {
  const { client, asked } = await connect({}, { keyPrefix: 'p:' });
  await Promise.allSettled([
    client.kvd.with({ w: 3 }, 'del', 'a', 'b'),
    client.kvd.with({}, 'SORT', 'a', 'BY', 'w*', 'GET', '#', 'GET', 'o*', 'STORE', 'b'),
    client.kvd.explain('KVD.WITH', 'R', '1', 'STRICT', 'MSET', 'a', '1', 'b', '2'),
    client.kvd.keyspaceOf('a'),
  ]);
  expect(asked.slice(1)).toEqual([
    'KVD.WITH W 3 del p:a p:b',
    'SORT p:a BY p:w* GET # GET p:o* STORE p:b',
    'KVD.EXPLAIN KVD.WITH R 1 STRICT MSET p:a 1 p:b 2',
    'KVD.KEYSPACE SHOW p:a',
  ]);
});

test('wrong options are refused before anything is sent', async () => {
  const { client, asked } = await connect({});
  const wrong = (options: unknown) => options as never;
  const { kvd } = client;
  await expect(kvd.put('k', 'v', wrong({ EX: 100 }))).rejects.toThrow('the option EX is unknown; write it as ex');
  const calls = [
    kvd.del('k', wrong('a context')),
    kvd.del('k', wrong({ context: undefined })),
    kvd.del('k', wrong({ ex: 1 })),
    kvd.put('k', 'v', wrong({ keepTtl: 'yes' })),
    kvd.get('k', wrong({ context: 'c' })),
    kvd.siblings('k', wrong(null)),
    kvd.with(wrong({ mode: 'del' }), 'GET', 'k'),
    kvd.setSession(wrong({ causal: 'off' })),
    kvd.setSession(wrong({ requestId: 'id' })),
    kvd.setSession({}),
    kvd.setKeyspace(wrong('cache:'), { r: 1 }),
    kvd.setKeyspace('default', wrong({ R: 1 })),
    changes(client, wrong({ pattern: 'a*' })).next(),
  ];
  for (const result of await Promise.allSettled(calls)) expect(result).toMatchObject({ reason: expect.any(TypeError) });
  expect(asked).toHaveLength(1);
});
