import { describe, expect, test } from 'vitest';
import { errorLike, opened } from './support.ts';

const HOUR_MS = 3_600_000;

describe.each([
  ['a consistent database', {}],
  ['an always-writable database', { alwaysWritable: [0] }],
  ['four shards', { settings: { shards: 4 } }],
])('in %s', (_, options) => {
  test('reset empties everything, and keeps the connections', async () => {
    const { kvd, redis, connect } = await opened(options);
    const [subscriber, blocked, other] = [await connect(), await connect(), await connect(0, { db: 5 })];
    const id = await redis.client('ID');
    await Promise.all([redis.set('a', '1'), other.hset('b', 'f', '1'), subscriber.subscribe('news')]);
    await subscriber.psubscribe('n*');
    const sha = await redis.script('LOAD', 'return 1');
    await redis.function('LOAD', "#!lua name=lib\nredis.register_function('f', function() return 1 end)");
    await redis.acl('SETUSER', 'ada', 'on', '>secret', '+@all');
    const popped = blocked.blpop('list', 0);

    await kvd.reset();

    expect(await popped).toBe(null);
    expect([await redis.dbsize(), await other.dbsize(), await redis.publish('news', 'x')]).toEqual([0, 0, 0]);
    expect(await redis.script('EXISTS', sha)).toEqual([0]);
    expect(await redis.function('LIST')).toEqual([]);
    expect(await redis.acl('USERS')).toEqual(['default']);
    expect(await redis.client('ID')).toBe(id);
  });

  test('advance moves one clock, and what was due has happened when it returns', async () => {
    const { kvd, redis, connect } = await opened({
      ...options,
      settings: { ...options.settings, notifyKeyspaceEvents: 'Exh' },
    });
    const [subscriber, short, long] = [await connect(), await connect(), await connect()];
    const events = [];
    await subscriber
      .on('pmessage', (_pattern, channel, key) => events.push(`${channel.split(':')[1]} ${key}`))
      .psubscribe('__keyevent*expired');
    await Promise.all([redis.set('soon', '1', 'PX', HOUR_MS), redis.set('later', '1', 'PX', 3 * HOUR_MS)]);
    await redis.hset('hash', 'soon', '1', 'later', '1');
    await redis.call('HPEXPIRE', 'hash', HOUR_MS, 'FIELDS', 1, 'soon');
    const [timesOut, waits] = [short.blpop('list', 3600), long.blpop('list', 7200)];
    const beforeMs = Date.now();

    await kvd.advance(HOUR_MS);

    await subscriber.ping();
    expect(events).toContain('expired soon');
    expect(await redis.info('clients')).toContain('blocked_clients:1');
    expect(await timesOut).toBe(null);
    expect([await redis.get('soon'), await redis.hkeys('hash')]).toEqual([null, ['later']]);
    expect(await redis.pttl('later')).toBeLessThanOrEqual(2 * HOUR_MS);
    const [seconds] = await redis.time();
    const streamMs = Number.parseInt(await redis.xadd('stream', '*', 'f', '1'), 10);
    for (const ms of [1000 * seconds + 999, streamMs]) {
      expect(ms).toBeGreaterThanOrEqual(beforeMs + HOUR_MS - 5);
      expect(ms).toBeLessThan(Date.now() + HOUR_MS + 1005);
    }
    await redis.rpush('list', 'x');
    expect(await waits).toEqual(['list', 'x']);
  });

  test('restart keeps the address, the data and the clock', async () => {
    const { kvd, redis } = await opened(options);
    await redis.set('a', '1', 'PX', 3 * HOUR_MS);
    await kvd.advance(2 * HOUR_MS);
    await redis.client('SETNAME', 'before');
    await kvd.restart();
    expect([await redis.get('a'), await redis.client('GETNAME')]).toEqual(['1', null]);
    await kvd.advance(HOUR_MS);
    expect(await redis.get('a')).toBe(null);
  });
});

test('reset empties a change log, which stays on, and promotes a standby', async () => {
  const { kvd, redis, connect } = await opened();
  await redis.call('KVD.DATABASE', 'HISTORY', 0, 'KEEP', 60_000);
  await redis.call('KVD.DATABASE', 'ROLE', 1, 'STANDBY');
  await redis.set('earlier', '1');

  await kvd.reset();

  await redis.set('later', '1');
  const [, entries] = await redis.call('KVD.CHANGES', '0');
  expect(entries.map((entry) => entry[3])).toEqual([[['write', 'SET', 'later', '1']]]);
  expect(await (await connect(0, { db: 1 })).set('k', 'v')).toBe('OK');
});

test('wrong arguments are refused', async () => {
  const { kvd } = await opened({ alwaysWritable: [1] });
  for (const [call, message] of [
    [() => kvd.advance(-1), /at least 0/],
    [() => kvd.advance(Date.now()), /milliseconds to add/],
    [() => kvd.kill(1), /index in urls/],
    [() => kvd.partition([0]), /nodes: 3/],
    [() => kvd.leader(1), /always writable/],
  ])
    await expect(call()).rejects.toMatchObject(errorLike('EMBEDDED_BAD_OPTION', message));
});
