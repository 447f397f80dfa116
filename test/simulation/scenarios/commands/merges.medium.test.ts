import { slotOf } from '@kvd/ring';
import { afterEach, expect, it } from 'vitest';
import { entryOf } from '../../../../packages/node/src/always-writable/commands/key-requests.ts';
import { records } from '../../observers/store-tap.ts';
import { type Reply, textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

/** Boots the nodes. Returns the owners of the keys with the tag `{t}`, and then the other nodes. */
async function boot(nodes: number): Promise<Machine[]> {
  scenario = new Scenario(1, {
    nodes,
    n: 3,
    r: 2,
    w: 2,
    mode: 'sloppy',
    gossipIntervalMs: 1000,
    antiEntropyIntervalMs: 3000,
  });
  await scenario.boot();
  await scenario.wait(3000);
  const { machines } = scenario.cluster;
  const row = machines[0].node.services.ring().row(slotOf(Buffer.from('t')));
  return [
    ...row.map((id) => machines.find((each) => each.id === id)),
    ...machines.filter(({ id }) => !row.includes(id)),
  ];
}

function shown(reply: Reply): unknown {
  return Array.isArray(reply) ? reply.map(shown) : typeof reply === 'number' || reply === null ? reply : textOf(reply);
}

const send = async (machine: Machine, line: string) => shown(await scenario.send(machine, ...line.split(' ')));

async function sendAll(machine: Machine, lines: readonly string[]): Promise<unknown[]> {
  const replies = [];
  for (const line of lines) replies.push(await send(machine, line));
  return replies;
}

async function cut(one: Machine[], other: Machine[]): Promise<void> {
  scenario.cut(one, other);
  await scenario.wait(5000);
}

async function mend(): Promise<void> {
  scenario.network.mendAll();
  await scenario.wait(10_000);
}

it('a deadline survives a concurrent change of an element, but not a delete or a write after it', async () => {
  const [a, b, c, d, e] = await boot(5);
  const keys = ['kept', 'persisted', 'deleted', 'replaced', 'passed', 'late'];
  await sendAll(a, [
    ...keys.map((key) => `KVD.WITH W 3 HSET u{t}${key} old 1`),
    'KVD.WITH W 3 EXPIRE u{t}persisted 900',
  ]);
  await cut([a, b, d], [c, e]);
  await sendAll(c, ['DEL u{t}deleted', 'SET u{t}replaced text']);
  await sendAll(
    a,
    ['kept', 'deleted', 'replaced'].map((key) => `EXPIRE u{t}${key} 600`),
  );
  await sendAll(a, ['PERSIST u{t}persisted', 'EXPIRE u{t}passed 2', 'EXPIRE u{t}late 2']);
  await sendAll(
    c,
    ['kept', 'persisted', 'deleted', 'passed'].map((key) => `HSET u{t}${key} new 1`),
  );
  await scenario.wait(4000);
  await send(c, 'HSET u{t}late new 1');
  await mend();
  for (const machine of [a, c]) {
    expect(await send(machine, 'TTL u{t}kept')).toBeGreaterThan(500);
    expect(
      await sendAll(
        machine,
        keys.slice(1).map((key) => `TTL u{t}${key}`),
      ),
    ).toEqual([-1, -1, -1, -2, -1]);
    const reads = ['HLEN u{t}kept', 'HKEYS u{t}deleted', 'GET u{t}replaced', 'HGET u{t}late new', 'DBSIZE'];
    expect(await sendAll(machine, reads)).toEqual([2, ['new'], 'text', '1', 5]);
  }
  await send(a, 'HSET u{t}kept more 1');
  expect(await send(a, 'TTL u{t}kept')).toBeGreaterThan(500);
});

it('the elements of a push stay together, across a partition and across steps', async () => {
  const [a, b, c, d, e] = await boot(5);
  const runs = async (key: string) => ((await send(a, `LRANGE ${key} 0 -1`)) as string[]).join('');
  await cut([a, b, d], [c, e]);
  await sendAll(a, ['RPUSH u{t}r a b c', 'LPUSH u{t}l c b a']);
  await sendAll(c, ['RPUSH u{t}r x y z', 'LPUSH u{t}l z y x']);
  await mend();
  for (const key of ['u{t}r', 'u{t}l']) expect(await runs(key)).toMatch(/^(abcxyz|xyzabc)$/);
  const numbered = (letter: string) => Array.from({ length: 2100 }, (_, i) => `${letter}${i}`);
  const [ps, qs, lengths] = [numbered('p'), numbered('q'), []];
  scenario.call(a, ['RPUSH', 'u{t}long', ...ps], (reply) => lengths.push(reply));
  scenario.call(b, ['RPUSH', 'u{t}long', ...qs], (reply) => lengths.push(reply));
  await scenario.until(() => lengths.length === 2);
  expect(Math.max(...lengths)).toBe(4200);
  expect([[...ps, ...qs].join(''), [...qs, ...ps].join('')].includes(await runs('u{t}long'))).toBe(true);
  expect(await send(a, `LPUSHX u{t}none ${ps.join(' ')}`)).toBe(0);
});

it('fallbacks take the commands that merge, and call no key absent', async () => {
  const [a, b, c, d, e] = await boot(5);
  await sendAll(a, [
    'HSET u{t}h old 1',
    'EXPIRE u{t}h 600',
    'RPUSH u{t}l a',
    'RPUSH u{t}l b',
    'RPUSH u{t}l c',
    'SET o{t}cart tea',
  ]);
  await cut([a, b, c], [d, e]);
  expect(await sendAll(d, ['HSET u{t}h x 1 y 2', 'HSET u{t}h x 3', 'HDEL u{t}h y'])).toEqual([2, 0, 1]);
  expect(await sendAll(e, ['RPUSH u{t}l d e', 'RPUSH u{t}l f', 'LPUSH u{t}l 2 1'])).toEqual([2, 3, 5]);
  const others = [
    'ZADD u{t}z 1 a 2 b 3 c',
    'ZREMRANGEBYSCORE u{t}z 1 2',
    'SADD u{t}s a',
    'PFADD o{t}p a',
    'DEL o{t}1 o{t}2',
  ];
  expect(await sendAll(d, others)).toEqual([3, 2, 1, 1, 0]);
  const reads = [
    'GET o{t}cart',
    'GETEX o{t}cart EX 9',
    'MGET o{t}cart o{t}1',
    'EXISTS o{t}cart',
    'HGET u{t}h old',
    'HLEN u{t}h',
    'EXPIRE o{t}cart 9',
    'HGETEX u{t}h EX 9 FIELDS 1 old',
  ];
  for (const reply of await sendAll(d, reads)) expect(reply).toMatch(/CLUSTERDOWN/);
  expect(await send(d, 'HSETEX u{t}h KEEPTTL FIELDS 1 old 2')).toMatch(/nothing was done/);
  expect(await send(d, 'KVD.GET o{t}cart')).toEqual(['incomplete', []]);
  expect(await send(d, 'KVD.DEL o{t}cart CONTEXT incomplete')).toBe('incomplete');
  expect(await send(d, 'KVD.DEL o{t}1')).not.toMatch(/error/);
  expect(await send(d, 'MSET o{t}1 a o{t}2 b')).toMatch(/OK/);
  await send(d, 'KVD.PUT o{t}cart milk CONTEXT incomplete');
  await mend();
  expect(
    await sendAll(b, ['HGETALL u{t}h', 'LRANGE u{t}l 0 -1', 'ZRANGE u{t}z 0 -1', 'SCARD u{t}s', 'PFCOUNT o{t}p']),
  ).toEqual([['old', '1', 'x', '3'], [...'12abcdef'], ['c'], 1, 1]);
  expect(await send(b, 'TTL u{t}h')).toBeGreaterThan(500);
  expect((await send(b, 'KVD.GET o{t}cart'))[1].sort()).toEqual(['milk', 'tea']);
});

it('an emptied collection is not deleted while a node that has written to it is away', async () => {
  const [a, b, c] = await boot(3);
  await send(a, 'KVD.WITH W 3 RPUSH u{t}l old');
  await cut([a, b], [c]);
  await send(c, 'KVD.WITH W 1 RPUSH u{t}l kept');
  // The header arrives alone, as by read repair, and the writer dies before it has delivered its hints.
  const [{ bytes }] = records(c.engine);
  scenario.cluster.crash(c, 'keep-all', false);
  const { services } = a.node;
  let outcome: { status: string } | undefined;
  entryOf(services).write(
    Buffer.from('u{t}l'),
    { type: 'merge', record: bytes },
    services.consistency({}),
    (done) => (outcome = done),
  );
  await scenario.until(() => outcome !== undefined);
  expect(outcome.status).toBe('ok');
  expect(await sendAll(a, ['LPOP u{t}l', 'EXISTS u{t}l', 'EXPIRE u{t}l 1', 'LPOP u{t}l'])).toEqual(['old', 0, 0, null]);
  scenario.cluster.start(c);
  await mend();
  expect(await send(b, 'LRANGE u{t}l 0 -1')).toEqual(['kept']);
});

it('commands that merge succeed although another coordinator has written at the same time', async () => {
  const [a, b] = await boot(3);
  await cut([a], [b]);
  const replies = [];
  for (let i = 0; i < 20; i++)
    for (const machine of [a, b])
      for (const words of [
        ['HSET', 'u{t}h', 'f', `${i}`],
        ['RPUSH', 'u{t}l', `${i}`],
      ])
        scenario.call(machine, words, (reply) => replies.push(shown(reply)));
  await scenario.until(() => replies.length === 80);
  expect(replies.filter((reply) => typeof reply !== 'number')).toEqual([]);
  await mend();
  expect(await send(a, 'LLEN u{t}l')).toBe(40);
});

it('a deadline survives a concurrent change of a string, a counter, a sketch or a document', async () => {
  const [a, b, c, d, e] = await boot(5);
  const changes = {
    text: ['SET o{t}text a', 'APPEND o{t}text b'],
    bits: ['SETBIT o{t}bits 1 1', 'SETBIT o{t}bits 2 1'],
    counter: ['INCR o{t}counter', 'INCR o{t}counter'],
    number: ['SET o{t}number 1', 'INCR o{t}number'],
    sketch: ['PFADD o{t}sketch a', 'PFADD o{t}sketch b'],
    json: ['JSON.SET o{t}json $ {"n":1}', 'JSON.NUMINCRBY o{t}json $.n 1'],
  };
  const keys = Object.keys(changes).map((name) => `o{t}${name}`);
  await sendAll(a, [
    ...Object.values(changes).map(([first]) => `KVD.WITH W 3 ${first}`),
    'KVD.WITH W 3 SET o{t}persisted a EX 900',
  ]);
  await cut([a, d], [b, c, e]);
  const deadlines = await sendAll(a, [...keys.map((key) => `EXPIRE ${key} 25`), 'PERSIST o{t}persisted']);
  expect(deadlines).toEqual([1, 1, 1, 1, 1, 1, 1]);
  await sendAll(b, [...Object.values(changes).map(([, change]) => change), 'APPEND o{t}persisted b']);
  await mend();
  for (const key of keys) expect(await send(c, `TTL ${key}`), key).toBeGreaterThan(0);
  const reads = ['TTL o{t}persisted', 'GET o{t}text', 'BITCOUNT o{t}bits', 'PFCOUNT o{t}sketch', 'JSON.GET o{t}json'];
  expect(await sendAll(c, reads)).toEqual([-1, 'ab', 2, 2, '{"n":2}']);
  await scenario.wait(20_000);
  expect(await send(c, `EXISTS ${keys.join(' ')}`)).toBe(0);
});

it('a write that keeps the deadline takes it from a value that it could not see', async () => {
  const [a, b, c, d, e] = await boot(5);
  const keys = ['sketch', 'text', 'json', 'late', 'lasting'].map((name) => `o{t}${name}`);
  await sendAll(a, ['PFADD o{t}sketch a', 'EXPIRE o{t}sketch 40', 'SET o{t}text a EX 40']);
  await sendAll(a, ['JSON.SET o{t}json $ 1', 'EXPIRE o{t}json 40', 'SET o{t}late a EX 2', 'PFADD o{t}lasting a']);
  await cut([a, b, c], [d, e]);
  await sendAll(d, ['PFADD o{t}sketch b', 'PFADD o{t}sketch c', 'SET o{t}text b KEEPTTL', 'JSON.SET o{t}json $ 2']);
  await sendAll(d, ['SET o{t}late b KEEPTTL', 'PFADD o{t}lasting b']);
  await mend();
  const reads = ['PFCOUNT o{t}sketch', 'GET o{t}text', 'JSON.GET o{t}json', 'GET o{t}late', 'PFCOUNT o{t}lasting'];
  expect(await sendAll(b, reads)).toEqual([3, 'b', '2', 'b', 2]);
  await send(b, 'PFADD o{t}sketch d');
  const lifetimes = keys.map((key) => `TTL ${key}`);
  expect((await sendAll(b, lifetimes)).map(Math.sign)).toEqual([1, 1, 1, -1, -1]);
  await scenario.wait(30_000);
  expect(await sendAll(b, [...lifetimes, 'DBSIZE'])).toEqual([-2, -2, -2, -1, -1, 2]);
  expect((await send(b, 'KVD.GET o{t}text'))[1]).toEqual([]);
});

it('a deadline holds for a sketch that both sides have created, unless one has deleted it first', async () => {
  const [a, b, c, d, e] = await boot(5);
  await send(a, 'KVD.WITH W 3 PFADD o{t}deleted old');
  await cut([a, b, d], [c, e]);
  await sendAll(a, ['PFADD o{t}new a', 'EXPIRE o{t}new 600', 'EXPIRE o{t}deleted 600']);
  await sendAll(c, ['PFADD o{t}new b', 'DEL o{t}deleted', 'PFADD o{t}deleted b']);
  await mend();
  expect(await sendAll(b, ['PFCOUNT o{t}new', 'PFCOUNT o{t}deleted', 'TTL o{t}deleted'])).toEqual([2, 1, -1]);
  expect(await send(b, 'TTL o{t}new')).toBeGreaterThan(500);
  expect(await sendAll(b, ['PERSIST o{t}new', 'TTL o{t}new'])).toEqual([1, -1]);
});

it('a retried increment is acknowledged only when W nodes have it', async () => {
  const [a, b, c] = await boot(3);
  const increment = 'KVD.WITH W 3 TIMEOUT 300 REQUEST first INCR o{t}n';
  await send(a, 'KVD.WITH W 3 INCR o{t}n');
  scenario.cut([a, b], [c]);
  for (const reply of await sendAll(a, [increment, increment])) expect(String(reply)).toMatch(/UNCERTAIN/);
  await mend();
  expect(await send(a, increment)).toBe(2);
});
