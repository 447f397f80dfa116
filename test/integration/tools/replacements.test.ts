/** A key that is replaced has its old value or its new one, whatever its size and however the attempt ends. */
import { stagedKeyOf } from '@kvd/node/internal';
import { buildDumpPayload } from '@kvd/node/rdb';
import { expect, onTestFinished, test } from 'vitest';
import { Loader } from '../../../packages/cli/src/kvctl/transfer/writing/loader.ts';
import { sized } from '../../size.ts';
import { connectTo, contentsOf, range, startRedis } from '../support/migration.ts';
import { fromSources, Program } from '../support/program.ts';
import { KINDS, startSingleNode } from '../support/single-node.ts';
import { Site } from './site.ts';

const NOTHING = Buffer.alloc(0);
const items = (count, bytes = 1) =>
  range(count).map((i) => ({ name: NOTHING, value: Buffer.from(`${i}`.padEnd(bytes)) }));
/** More than an always-writable database writes atomically. */
const HUGE = items(34_000);

async function start(settings = {}) {
  const { port, stop } = await startSingleNode(settings);
  const channel = await connectTo(port);
  onTestFinished(() => Promise.all([channel.close(), stop()]));
  await expect.poll(() => channel.send(['SET', 'k', 'old'])).toBe('OK');
  return { port, channel, say: async (line) => String(await channel.send(line.split(' '))) };
}

async function replace(target, data) {
  const loader = await Loader.open({ host: '127.0.0.1', timeoutMs: 60_000, ...target }, { existing: 'replace' });
  try {
    await loader.add({ database: 0, key: Buffer.from('k'), type: 'list', ...data });
    return await loader.finish();
  } finally {
    loader.close();
  }
}

test.each(KINDS)('a failed replacement does not delete the key of a %s database', async (_, settings) => {
  const { port, say } = await start(settings);
  const large = items(100, 100_000);
  function* interrupted() {
    yield* large;
    throw new RangeError('interrupted');
  }
  await expect(replace({ port }, { elements: interrupted })).rejects.toThrow('interrupted');
  expect([await say('GET k'), await say('KEYS *')]).toEqual(['old', 'k']);
  await say('CONFIG SET maxmemory 1mb');
  for (const data of [{ elements: () => large }, { type: 'string', elements: () => items(1, 9e6) }]) {
    expect(await replace({ port }, data)).toMatchObject({ failed: 1 });
    expect([await say('GET k'), await say('KEYS *')]).toEqual(['old', 'k']);
  }
  await say('CONFIG SET maxmemory 0');
  await say('ACL SETUSER app on >secret ~k* +@all -@dangerous');
  expect(await replace({ port, user: 'app', password: 'secret' }, { elements: () => large })).toMatchObject({
    written: 1,
  });
  expect([await say('LLEN k'), await say('TTL k'), await say('KEYS *')]).toEqual(['100', '-1', 'k']);
});

test.each(['~k +@all -@dangerous', '%W~k +@all -@dangerous -rename -pexpire -persist -restore'])(
  'a user with the rules %s replaces the key as safely',
  async (rules) => {
    const { port, say } = await start();
    await say(`ACL SETUSER app on >secret ${rules}`);
    const target = { port, user: 'app', password: 'secret' };
    function* interrupted() {
      yield* items(20_000);
      throw new RangeError('interrupted');
    }
    await expect(replace(target, { elements: interrupted })).rejects.toThrow('interrupted');
    expect(await say('GET k')).toBe('old');
    await replace(target, { elements: () => items(600) });
    expect([await say('LLEN k'), await say('KEYS *')]).toEqual(['600', 'k']);
    const [own, foreign] = ['k', 'other'].map((key) => stagedKeyOf(Buffer.from(key), () => 0));
    for (const line of [
      `RENAME ${own} other`,
      `RENAME ${foreign} k`,
      `PERSIST ${foreign}`,
      'KVD.LOAD SIBLINGS other NX 0 v',
    ])
      expect(await say(`ACL DRYRUN app ${line}`)).toContain('no permissions');
    expect(await say('ACL DRYRUN app KVD.LOAD SIBLINGS k NX 0 v')).toBe('OK');
  },
);

test('three nodes replace a key that is too large for one write', async () => {
  const { port, channels } = await Site.start(3);
  await channels[0].send(['RPUSH', 'k', 'old']);
  expect(await replace({ port }, { elements: () => HUGE, expiresAtMs: 9e12 })).toMatchObject({ written: 1 });
  const replies = await channels[0].sendAll(
    ['LRANGE k 0 -1', 'PEXPIRETIME k', 'KEYS *'].map((line) => line.split(' ')),
  );
  expect(replies.map(String)).toEqual([range(HUGE.length).join(), `${9e12}`, 'k']);
});

const ADD = {
  stream: (i) => `XADD from 1-${i} f v`,
  zset: (i) => `ZADD from ${-i} m${i}`,
  hash: (i) => `HSET from f${i} v`,
};
const EXTRAS = {
  stream: ['XGROUP CREATE from g 0', 'XREADGROUP GROUP g c COUNT 3 STREAMS from >'],
  hash: ['HEXPIRE from 9000 FIELDS 1 f9999'],
};

test.each(sized({ full: Object.keys(ADD), short: ['stream'] }))(
  'a %s that is renamed in steps stays equal',
  async (type) => {
    const { port, channel, say } = await start();
    const staged = String(stagedKeyOf(Buffer.from('k'), () => 0));
    const lines = [...range(HUGE.length).map(ADD[type]), ...(EXTRAS[type] ?? [])];
    await channel.sendAll(lines.map((line) => line.replace('from', staged).split(' ')));
    const before = (await contentsOf(port, [0]))[`0:${staged}`];
    await say(`RENAME ${staged} k`);
    expect(await contentsOf(port, [0])).toEqual({ '0:k': before });
    expect(await say(`${{ stream: 'XLEN', zset: 'ZCARD', hash: 'HLEN' }[type]} k`)).toBe(`${HUGE.length}`);
  },
);

test('a large RESTORE REPLACE that does not fit leaves the key', async () => {
  const { channel, say } = await start();
  await say('CONFIG SET maxmemory 200kb');
  await expect(channel.send(['RESTORE', 'k', '0', buildDumpPayload('list', HUGE), 'REPLACE'])).rejects.toThrow('OOM');
  expect([await say('GET k'), await say('KEYS *')]).toEqual(['old', 'k']);
});

test('once the old value is gone, neither a quota nor a writer nor a lost client stops RESTORE REPLACE', async () => {
  const { port, say } = await start();
  const leaving = await connectTo(port);
  leaving.send(['RESTORE', 'k', '0', buildDumpPayload('list', HUGE), 'REPLACE']).catch(() => {});
  await expect.poll(() => say('TYPE k'), { interval: 1 }).toBe('list');
  await Promise.all([say('LPOP k'), say('CONFIG SET maxmemory 1kb')]);
  leaving.close();
  await expect.poll(() => say('KEYS *')).toBe('k');
  expect([await say('LLEN k'), await say('TTL k')]).toEqual([`${HUGE.length}`, '-1']);
});

test.each([[[]], [['REPLACE']]])('a new key is complete although the client of RESTORE %j leaves', async (flags) => {
  const { port, say } = await start();
  const leaving = await connectTo(port);
  await say('DEL k');
  leaving.send(['RESTORE', 'k', '0', buildDumpPayload('list', HUGE), ...flags]).catch(() => {});
  await expect.poll(() => say('TYPE k'), { interval: 1 }).toBe('list');
  await say('CLIENT KILL TYPE normal');
  leaving.close();
  await expect.poll(() => say('KEYS *')).toBe('k');
  expect([await say('LLEN k'), await say('TTL k')]).toEqual([`${HUGE.length}`, '-1']);
});

test('a large RESTORE without REPLACE keeps a key that a client creates meanwhile', async () => {
  const { port, say } = await start();
  const other = await connectTo(port);
  onTestFinished(() => other.close());
  await say('DEL k');
  const restored = other.send(['RESTORE', 'k', '0', buildDumpPayload('list', HUGE)]).catch(String);
  await expect.poll(() => say('KEYS *'), { interval: 1 }).toContain(':kvd:staged:');
  await say('RPUSH k mine');
  expect([await restored, await say('LRANGE k 0 -1'), await say('KEYS *')]).toEqual([
    expect.stringContaining('BUSYKEY'),
    'mine',
    'k',
  ]);
});

test.each([...KINDS, ['confined', {}]])(
  'an expired sibling does not take the live ones along: %s',
  async (kind, settings) => {
    const { port, say } = await start(settings);
    await say(`ACL SETUSER app on >secret +@all ${kind === 'confined' ? '~k' : '~*'}`);
    await Promise.all([say('DEL k'), say('RPUSH k old')]);
    const [oldest, ...laterSiblings] = items(3);
    const data = { type: 'string', expiresAtMs: 1, elements: () => [oldest], laterSiblings };
    const target = { port, user: 'app', password: 'secret' };
    if (settings.consistentDatabases) {
      const { failures } = await replace(target, data);
      expect([failures[0].reason, await say('TYPE k')]).toEqual([expect.stringContaining('has siblings'), 'list']);
      return;
    }
    expect([(await replace(target, data)).written, await say('GET k'), await say('TTL k')]).toEqual([1, '2', '-1']);
    await replace(target, { ...data, laterSiblings: [...laterSiblings, { ...oldest, expiresAtMs: 1 }] });
    await expect.poll(async () => `${await say('GET k')} ${await say('KVD.GET k')}`).toMatch(/^null [^,]+,1,2$/);
  },
);

test('siblings replace a key at once or not at all', async () => {
  const { port, say } = await start();
  const [oldest, ...laterSiblings] = items(3);
  const data = { type: 'string', elements: () => [oldest], laterSiblings };
  const target = { port, user: 'app', password: 'secret' };
  await say('ACL SETUSER app on >secret ~k +@all -kvd.load -kvd.put');
  expect([(await replace(target, data)).failed, await say('GET k')]).toEqual([1, 'old']);
  await say('ACL SETUSER app +kvd.put');
  expect([(await replace(target, data)).written, await say('GET k')]).toEqual([1, '2']);
});

test('--follow keeps a key whose new value is refused, and copies it again at its next change', async () => {
  const [{ port, say }, redis] = [await start(), await startRedis(['--repl-diskless-sync-delay', '0'])];
  await Promise.all([say('DEL k'), redis.say('RPUSH k old; SET first 1; SET second 2')]);
  const kvctl = new Program([...fromSources.kvctl, '-p', `${port}`, 'import', '--from', redis.url, '--follow']);
  onTestFinished(() => void kvctl.child.kill('SIGKILL'));
  await expect.poll(() => say('DBSIZE')).toBe('3');
  await say('CONFIG SET maxmemory 1');
  await expect.poll(() => say('SET first 1').catch(String)).toContain('OOM');
  await redis.say('RPUSH next new; RENAME next k');
  // The second delete is applied in a later round than the rename.
  for (const key of ['first', 'second']) {
    await redis.say(`DEL ${key}`);
    await expect.poll(() => say(`EXISTS ${key}`)).toBe('0');
  }
  expect(await say('LRANGE k 0 -1')).toBe('old');
  await say('CONFIG SET maxmemory 0');
  await redis.say('RPUSH k more');
  await expect.poll(() => say('LRANGE k 0 -1')).toBe('new,more');
});
