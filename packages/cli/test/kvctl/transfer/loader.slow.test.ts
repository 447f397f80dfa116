/** The loader against a node, through a proxy that can cut the connection. */
import { hash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { fromSources, run } from '../../../../../test/integration/support/program.ts';
import { startSingleNode } from '../../../../../test/integration/support/single-node.ts';
import { Channel } from '../../../src/kvctl/transfer/channel.ts';
import type { KeyData } from '../../../src/kvctl/transfer/key-data.ts';
import { Loader } from '../../../src/kvctl/transfer/writing/loader.ts';
import { markersOf } from '../../../src/kvctl/transfer/writing/loading-marker.ts';
import { runAlone } from '../run-kvctl.ts';

let node: Awaited<ReturnType<typeof startSingleNode>>;
let channel: Channel;

const at = (port: number) => ({ host: '127.0.0.1', port, timeoutMs: 10_000 });

beforeAll(async () => {
  node = await startSingleNode();
  channel = await Channel.open(at(node.port));
  // These tests interrupt ordinary commands, and a database with a size limit is not loaded in bulk.
  await channel.send(['CONFIG', 'SET', 'maxmemory', '100gb']);
});
beforeEach(() => channel.send(['FLUSHALL']));
afterAll(async () => {
  channel.close();
  await node.stop();
});

function list(count: number, onItem = (_index: number): void => {}): KeyData {
  return {
    ...{ database: 0, key: Buffer.from('list'), type: 'list', expiresAtMs: undefined },
    *elements() {
      for (let i = 0; i < count; i++) {
        onItem(i);
        yield { name: Buffer.alloc(0), value: Buffer.from(`item-${i}`) };
      }
    },
  };
}

async function load(keys: readonly KeyData[], existing: 'keep' | 'replace', port = node.port) {
  const loader = await Loader.open(at(port), { existing });
  try {
    for (const data of keys) await loader.add(data);
    return await loader.finish();
  } finally {
    loader.close();
  }
}

it('a large key that an interrupted run left half written is not kept, and a complete one is', async () => {
  const interrupted = list(1600, (i) => {
    if (i === 1599) throw new RangeError('interrupted');
  });
  await expect(load([interrupted], 'replace')).rejects.toThrow('interrupted');
  expect(await channel.send(['LLEN', 'list'])).toBe(1500);
  expect(await load([list(1600)], 'keep')).toMatchObject({ written: 1, kept: 0 });
  expect(await load([list(700)], 'keep')).toMatchObject({ written: 0, kept: 1 });
  expect(await channel.sendAll([['LLEN', 'list'], ['DBSIZE']])).toEqual([1600, 1]);
});

async function loadHalf(data: KeyData) {
  const elements = function* () {
    yield* [...data.elements()].slice(0, 1100);
    throw new RangeError('interrupted');
  };
  await expect(load([{ ...data, elements }], 'replace')).rejects.toThrow('interrupted');
}

const kvctl = (...words: string[]) => runAlone({}, '-p', `${node.port}`, ...words);
/** An export blocks its thread while it reads a snapshot, and the node runs on this one. */
const exported = (...words: string[]) => run([...fromSources.kvctl, '-p', `${node.port}`, 'export', ...words]);

it.each(['hash', 'set', 'zset'] as const)('a half-written %s is finished', async (type) => {
  const all = [...list(1600).elements()].map(({ value }, i) => ({
    ...{ name: value, value: type === 'hash' ? value : Buffer.alloc(0) },
    ...(type === 'zset' && { score: i / 3 }),
  }));
  const data = { ...list(0), type, elements: () => all };
  await loadHalf(data);
  expect(await load([data], 'keep')).toMatchObject({ written: 1, failed: 0 });
});

it.each(['SET list mine', 'RPUSH list mine', 'LSET list 7 mine'])(
  'a half-written key is kept and reported after %s',
  async (line) => {
    await loadHalf(list(1600));
    await channel.send(line.split(' '));
    const before = await channel.send(['DUMP', 'list']);
    expect(await load([list(1600)], 'keep')).toMatchObject({
      failures: [{ reason: expect.stringContaining('has changed since') }],
    });
    expect(await channel.send(['DUMP', 'list'])).toEqual(before);
  },
);

it('database copy names a half-written key, which stays marked', async () => {
  await loadHalf(list(1600));
  const { exitCode, output, errors } = await kvctl('database', 'copy', '0', '1');
  expect([exitCode, errors]).toEqual([1, [expect.stringContaining('key list of database 0 is incomplete')]]);
  expect(String(output)).toContain('copied 1 keys');
  expect(String((await kvctl('status')).output)).toContain('key list of database 1 is incomplete');
});

it.each(['spread', 'single-slot'])('every tool names a half-written key of a %s database', async (layout) => {
  await channel.sendAll([['KVD.DATABASE', 'SET', '0', layout]]);
  const directory = mkdtempSync(join(tmpdir(), 'kvd-half-written-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await loadHalf(list(1600));
  // The second user gets no snapshot.
  await channel.send('ACL SETUSER reader on >secret ~* +@read +@connection'.split(' '));
  for (const login of [[], ['--user', 'reader', '--password', 'secret']])
    expect(await exported('--output', join(directory, 'keys'), ...login)).toMatchObject({
      code: 1,
      output: expect.stringMatching(/key list of database 0 is incomplete.*exported 1 keys/s),
    });
  await channel.send(['ACL', 'DELUSER', 'reader']);
  rmSync(join(directory, 'keys'));
  // Nothing is left behind by a killed run if nothing temporary is made.
  vi.stubEnv('TMPDIR', join(directory, 'missing'));
  onTestFinished(() => vi.unstubAllEnvs());
  for (const words of [['status'], ['backup', directory], ['backup', 'verify', directory]]) {
    const { exitCode, output } = await kvctl(...words);
    expect([exitCode, String(output)]).toEqual([1, expect.stringContaining('key list of database 0 is incomplete')]);
  }
  for (const flags of [[], ['--prefix', 'li']]) {
    await channel.send(['FLUSHALL']);
    const { exitCode, output } = await kvctl('restore', directory, ...flags);
    expect([exitCode, String(output)]).toEqual([1, expect.stringMatching(/key list .* may be incomplete/)]);
    expect([await channel.send(['LLEN', 'list']), (await kvctl('status')).exitCode]).toEqual([1000, 1]);
  }
  expect(await load([list(1600)], 'keep')).toMatchObject({ written: 1 });
  expect((await kvctl('status')).exitCode).toBe(0);
  // The saved part does not replace the whole key.
  expect([(await kvctl('restore', directory, '--replace')).exitCode, await channel.send(['LLEN', 'list'])]).toEqual([
    1, 1600,
  ]);
});

it('no tool names a half-written key that has been deleted', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-half-written-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await loadHalf(list(1600));
  await channel.sendAll([
    ['DEL', 'list'],
    ['SET', 'other', '1'],
  ]);
  expect(await exported()).toMatchObject({ code: 0 });
  for (const words of [['status'], ['backup', directory], ['restore', directory], ['database', 'copy', '0', '1']])
    expect(await kvctl(...words), `${words}`).toMatchObject({ exitCode: 0 });
});

it('a run that was killed before its first chunk leaves no marker after a bulk load', async () => {
  await channel.sendAll([
    ['SELECT', '3'],
    ['SET', markersOf(Buffer.from('list'))[0], 'list'],
    ['SELECT', '0'],
  ]);
  expect(await load([{ ...list(600), database: 3 }], 'keep')).toMatchObject({ written: 1 });
  expect(String(await channel.send(['KVD.STATS', 'LOADING']))).toBe('[]');
});

it.each([
  ['expired', { ...list(1600), expiresAtMs: 1 }, ''],
  ['shrunk', list(1), 'list'],
])('a half-written key that has %s in the source leaves no marker', async (_, data, keys) => {
  await loadHalf(list(1600));
  await load([data], 'replace');
  expect(String(await channel.send(['KEYS', '*']))).toBe(keys);
});

it('a key that release 0.2.0 left half written is finished', async () => {
  await channel.sendAll([
    ['RPUSH', 'list', 'item-0'],
    ['SET', `kvd:loading:${hash('sha256', 'list')}`, 'list'],
  ]);
  expect((await exported()).code).toBe(1);
  expect(await load([list(600)], 'keep')).toMatchObject({ written: 1 });
  expect(await channel.send(['DBSIZE'])).toBe(1);
});

it('a selection that matches nothing is a failure, and a backup without its files is listed as damaged', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-selection-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await channel.send(['SET', 'user:1', 'Ada']);
  await kvctl('backup', directory);
  const selections = ['--prefix user:', '--prefix user:*', '--prefix user: --prefix x', '--prefix x --dry-run', '-n 3'];
  const codes = [];
  for (const flags of selections) codes.push((await kvctl('restore', directory, ...flags.split(' '))).exitCode);
  expect(codes).toEqual([0, 1, 1, 1, 1]);
  expect((await exported('user:')).code).toBe(1);
  rmSync(join(directory, 'files'), { recursive: true });
  expect(String((await kvctl('backup', 'list', directory)).output)).toContain('damaged');
});

it('a password is accepted by a cluster that has none', async () => {
  expect((await exported('--password', 'unused')).code).toBe(0);
});

it('two runs at once do not both append to a list', async () => {
  await Promise.all([load([list(3000)], 'keep'), load([list(3000)], 'keep')]);
  expect(await channel.send(['LLEN', 'list'])).toBe(3000);
});

it('a field that a client writes between two chunks stays, and the key is reported', async () => {
  const items = list(3000, (i) => i === 1600 && channel.send(['HSET', 'list', 'item-2999', 'mine']));
  const elements = () => items.elements().map(({ value }) => ({ name: value, value }));
  expect(await load([{ ...items, type: 'hash', elements }], 'keep')).toMatchObject({
    failures: [{ reason: expect.stringContaining('another client') }],
  });
  expect(String(await channel.send(['HGET', 'list', 'item-2999']))).toBe('mine');
});

it('a restore finds unchanged keys of each type equal', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-equal-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await channel.sendAll(
    ['RPUSH l a b', 'ZADD z 1 a', 'SADD s a', 'HSET h f v', 'XADD x * f v', 'INCR n'].map((line) => line.split(' ')),
  );
  await kvctl('backup', directory);
  expect(String((await kvctl('restore', directory, '--dry-run')).output).match(/\bequal\b/g)).toHaveLength(6);
});

it('a key that is added twice is not written by both at once', async () => {
  await load([list(1100), list(1100)], 'replace');
  expect(await channel.send(['LLEN', 'list'])).toBe(1100);
});

/** Returns the port of a proxy that runs `meanwhile` in place of the first matching reply, and then sends or drops it. */
async function intercept(pattern: RegExp, then: 'send' | 'drop', meanwhile = async (): Promise<unknown> => 0) {
  let matches = 0;
  const proxy = createServer((client) => {
    const server = connect(node.port, '127.0.0.1');
    client.on('error', () => {}).pipe(server);
    server.on('data', async (reply) => {
      if (pattern.test(String(reply)) && matches++ === 0) {
        server.pause();
        await meanwhile();
        if (then === 'drop') for (const socket of [client, server]) socket.destroy();
        server.resume();
      }
      client.write(reply);
    });
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void proxy.close());
  return (proxy.address() as { port: number }).port;
}

it.each(['RPUSH list mine', 'LSET list 7 mine'])('a retry keeps the effect of %s', async (line) => {
  const port = await intercept(/:1000\r/, 'drop', () => channel.send(line.split(' ')));
  expect(await load([list(1100)], 'keep', port)).toMatchObject({ written: 0, failed: 1 });
  expect(await channel.send(['LPOS', 'list', 'mine'])).toBeGreaterThan(0);
});

it('a write just after a half-written key was compared is kept', async () => {
  await channel.sendAll([
    ['RPUSH', 'list', 'item-0'],
    ['SET', markersOf(Buffer.from('list'))[0], 'list'],
  ]);
  const port = await intercept(/item-0\r/, 'send', () => channel.send(['LSET', 'list', '0', 'mine']));
  expect(await load([list(1600)], 'keep', port)).toMatchObject({ written: 0, failed: 1 });
  expect(await channel.send(['LPOS', 'list', 'mine'])).toBe(0);
});

it.each([
  ['SET list mine', 0, 0],
  ['SETRANGE list 60000000 mine', 60_000_000, 0],
  ['SETRANGE list 5 mine', 5, 1],
])('a string that is written in parts keeps the effect of %s', async (line, offset, written) => {
  await kvctl('database', 'set', '2', '--consistent');
  const other = await Channel.open(at(node.port));
  onTestFinished(() => other.close());
  await other.send(['SELECT', '2']);
  const value = Buffer.alloc(70_000_000).fill('a', 0, 3_000_000).fill('b', 60_000_000, 60_001_000);
  const data: KeyData = { ...list(0), database: 2, type: 'string', elements: () => [{ name: Buffer.alloc(0), value }] };
  const port = await intercept(/:\d{7,}\r\n$/, 'send', () => other.send(line.split(' ')));
  expect(await load([data], 'keep', port)).toMatchObject({ written, failed: 1 - written });
  expect(String(await other.send(['GETRANGE', 'list', `${offset}`, `${offset + 3}`]))).toBe('mine');
});

it('a list whose reply is lost is written again from its start, and named as uncertain', async () => {
  const report = await load([list(1100)], 'keep', await intercept(/:1000\r/, 'drop'));
  expect(report).toMatchObject({ written: 1, uncertain: [{ key: Buffer.from('list') }] });
  expect(await channel.send(['LLEN', 'list'])).toBe(1100);
});

it('expired keys, and members that are too long for kvd, are counted and not retried', async () => {
  const long: KeyData = {
    ...list(0),
    type: 'set',
    elements: () => [{ name: Buffer.alloc(200_000), value: Buffer.alloc(0) }],
  };
  expect(await load([{ ...list(1), expiresAtMs: 1 }, long], 'replace')).toMatchObject({
    written: 0,
    expired: 1,
    failed: 1,
  });
});

it.each([
  ['', 'name either files or --from'],
  ['dump.rdb --follow', '--follow needs --from'],
  ['redis://:secret@127.0.0.1', 'a URL goes after --from'],
  ['--from http://:secret@127.0.0.1', '(from the flag --from) must be redis'],
  ['--from redis://127.0.0.1/3', 'copies all databases'],
  ['dump.rdb -n 3', 'copies all databases'],
])('kvctl import %s is wrong usage', async (line, problem) => {
  const { exitCode, errors } = await runAlone({}, 'import', ...line.split(' ').filter(Boolean));
  expect([exitCode, errors]).toEqual([2, [expect.stringContaining(problem)]]);
  expect(errors.join()).not.toContain('secret');
});
