/** Searches and edits through the console's API, in a spread and in a consistent database. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { type Connection, connect } from '../../../packages/cli/src/kvctl/connection.ts';
import { DevCluster } from '../support/dev-cluster.ts';

let cluster: DevCluster;
let client: Connection;
let database = 0;

const send = (line: string) => client.command(...line.split(' '));

async function ask(name: string, input: object = {}, token?: string) {
  const response = await fetch(`http://127.0.0.1:${cluster.port + 20_000}/console/api/${name}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) },
    body: JSON.stringify({ database, ...input }),
  });
  const body = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${body}`);
  return JSON.parse(body);
}

/** What the editor holds once it has opened. */
async function open(key: string, element?: string) {
  const target = { key, element, type: String(await client.command('TYPE', key)) };
  return { ...target, ...(await ask('editable', target)) };
}

async function select(number: number): Promise<void> {
  database = number;
  await send(`SELECT ${number}`);
}

beforeAll(async () => {
  cluster = await DevCluster.start(1, ['--consistent-databases', '1']);
  client = await connect({ host: '127.0.0.1', port: cluster.port, timeoutMs: 30_000 });
});

afterAll(async () => {
  client?.close();
  await cluster?.stop();
});

describe.each([0, 1])('in database %i', (number) => {
  beforeAll(() => select(number));

  test('an exact name is found without a scan, even if it looks like a pattern', async () => {
    await send('MSET a[1] x a1 x a12 x');
    expect((await ask('search', { pattern: 'a[1]' })).keys).toEqual(['a[1]']);
    const { keys, next } = await ask('search', { pattern: 'a1' });
    expect([keys, (await ask('search', { pattern: 'a1', cursor: next })).keys]).toEqual([['a1'], ['a1', 'a12']]);
  });

  test('an edit keeps the deadline, and the bytes that no page shows', async () => {
    const bytes = Buffer.alloc(90_000, '\xff\x00\r\n\\x41', 'latin1');
    await client.command('SET', 'binary', bytes, 'EX', '1000');
    const [deadline, { text, ...target }] = [await send('PEXPIRETIME binary'), await open('binary')];
    await ask('edit', { ...target, value: `${text}!` });
    expect(await send('GET binary')).toEqual(Buffer.concat([bytes, Buffer.from('!')]));
    expect(await send('PEXPIRETIME binary')).toBe(deadline);
    await client.command('APPEND', 'binary', bytes);
    await expect(open('binary')).rejects.toThrow('change it with a client');
  });

  test('a document keeps its numbers and its deadline, and invalid JSON changes nothing', async () => {
    await send('JSON.SET document $ {"2":1.0,"1":9007199254740993}');
    await send('EXPIRE document 1000');
    const [deadline, { text, ...target }] = [await send('PEXPIRETIME document'), await open('document')];
    await expect(ask('edit', { ...target, value: '{' })).rejects.toThrow('key must be a string');
    await ask('edit', { ...target, value: `[${text}]` });
    expect(String(await send('JSON.GET document'))).toBe('[{"2":1.0,"1":9007199254740993}]');
    expect(await send('PEXPIRETIME document')).toBe(deadline);
  });

  test('a value that has changed or is gone is not overwritten', async () => {
    await send('SET raced old');
    const target = await open('raced');
    const outcomes = await Promise.allSettled([...'abcd'].map((value) => ask('edit', { ...target, value })));
    expect([...'abcd'].filter((_, i) => outcomes[i]?.status === 'fulfilled')).toEqual([
      String(await send('GET raced')),
    ]);
    await expect(ask('edit', { ...target, value: 'late' })).rejects.toThrow('has changed');
    await ask('deleteKey', target);
    await expect(ask('edit', { ...target, value: 'late' })).rejects.toThrow('has been deleted');
  });

  test.each([
    ['HSET k f 1', 'f', ['f', '2']],
    ['RPUSH k 1', '0', ['0', '2']],
    ['SADD k 1', '1', ['2']],
    ['ZADD k 0.1 m', 'm', ['2', 'm']],
  ])('the element of %s is edited and deleted', async (line, element, cells) => {
    for (const each of ['DEL k', line, 'EXPIRE k 1000']) await send(each);
    await ask('edit', { ...(await open('k', element)), value: '2' });
    const { type, rows, ttlMs } = await ask('value', { key: 'k' });
    expect([rows, ttlMs > 0]).toMatchObject([[{ cells }], true]);
    await ask('deleteElement', { key: 'k', type, ...rows[0] });
    expect(await send('EXISTS k')).toBe(0);
  });

  test('a field keeps its deadline', async () => {
    for (const line of ['HSET h f 1', 'HPEXPIREAT h 9000000000000 FIELDS 1 f']) await send(line);
    await ask('edit', { ...(await open('h', 'f')), value: '2' });
    expect(await send('HPEXPIRETIME h FIELDS 1 f')).toEqual([9e12]);
  });

  test('a list loses only the chosen element, and none after it has shifted', async () => {
    await send('RPUSH list a b a c');
    const third = await open('list', '2');
    await ask('deleteElement', third);
    await expect(ask('deleteElement', third)).rejects.toThrow('has changed');
    expect(String(await send('LRANGE list 0 -1'))).toBe('a,b,c');
  });

  test('a bad score or time to live changes nothing', async () => {
    await send('ZADD z 1 m');
    await expect(ask('edit', { ...(await open('z', 'm')), value: 'high' })).rejects.toThrow('not a valid float');
    for (const ttl of ['0', '-1', 'soon']) await expect(ask('expire', { key: 'z', ttl })).rejects.toThrow('above 0');
    await ask('expire', { key: 'z', ttl: '90d' });
    expect(await send('TTL z')).toBeGreaterThan(89 * 86_400);
    await ask('expire', { key: 'z', ttl: '' });
    expect(await ask('describe', { keys: ['z'] })).toEqual([{ type: 'zset', size: 1, ttlMs: -1 }]);
  });

  test('a reader can change nothing', async () => {
    for (const line of ['ACL SETUSER reader on >secret ~* +@all -@write', 'SET kept 1']) await send(line);
    const input = { ...(await open('kept')), value: '2', ttl: '1' };
    const { token } = await ask('login', { user: 'reader', password: 'secret' });
    for (const name of ['edit', 'expire', 'deleteKey', 'deleteElement'])
      await expect(ask(name, input, token)).rejects.toThrow('403 NOPERM');
    expect(String(await send('GET kept'))).toBe('1');
  });

  test('writes count as disk use before they are flushed', async () => {
    const diskBytes = async () => (await ask('cluster')).members[0].diskBytes;
    const before = await diskBytes();
    await client.command('SET', 'unflushed', Buffer.alloc(10_000, 'x'));
    expect(await diskBytes()).toBeGreaterThan(before + 10_000);
  });
});

test('an edit does not replace siblings', async () => {
  await select(0);
  for (const value of ['a', 'b']) await client.kvd.put('cart', value);
  await expect(open('cart')).rejects.toThrow('resolve the siblings');
});

test('with the console off, metrics and health are still served', async () => {
  const other = await DevCluster.start(1, ['--console', 'no']);
  onTestFinished(() => other.stop());
  const status = async (path: string) => (await fetch(`http://127.0.0.1:${other.port + 20_000}${path}`)).status;
  expect(await Promise.all(['/', '/console/api/session', '/metrics', '/healthz'].map(status))).toEqual([
    404, 404, 200, 200,
  ]);
});
