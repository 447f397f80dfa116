/** A script's run may be discarded and repeated. Nobody can tell, except by the time that it takes. */
import { describe, expect, test, vi } from 'vitest';
import { startCluster } from '../benchmarks/requests/work/cluster.ts';
import { Overlay } from '../packages/node/src/consistent/transactions/overlay.ts';
import { Machine } from '../packages/redis/src/lua/machine.ts';
import { connectIn } from './inline-client.ts';

const world = await startCluster(1, { consistentDatabases: '1' });
const send = connectIn(world, 0);
await send('KVD.DATABASE SET 2 CONSISTENT SHARDS 16');
await world.wait(10_000);

const times = (length, make) => Array.from({ length }, (_, i) => make(i));
const load = (code) => send(['FUNCTION', 'LOAD', 'REPLACE', `#!lua name=lib\n${code}`]);

describe.each([
  ['an always-writable database', 0, '{t}'],
  ['one shard', 1, ''],
  ['16 shards', 2, ''],
])('the local variables of a function in %s', (_, database, tag) => {
  test('hold only what its keys have held', async () => {
    await send(`SELECT ${database}`, `SET ${tag}price 25`);
    await load(`local price
      redis.register_function('charge', function(keys)
        price = price or redis.call('get', '${tag}price') or 0
        return redis.call('incrby', keys[1], price)
      end)`);
    for (let i = 0; i < 12; i++) expect(await send(`FCALL charge 1 ${tag}bill${i}`)).toBe(':25');
  });

  test.each([0, 1])('do not remember a write that was undone, with %i declared keys', async (count) => {
    await load(`local isSet = false -- ${database} ${count}
      redis.register_function('use', function(_, args)
        if not isSet then isSet = true redis.call('set', args[1], 'set') end
        for i = 1, 8 do redis.call('incr', '${tag}uses' .. i) end
      end)`);
    const key = `${tag}first${count}`;
    await send(['FCALL', 'use', count, ...times(count + 1, () => key)]);
    expect(await send(`GET ${key}`)).toBe('set');
  });

  test('forget a transaction that a later command has undone', async () => {
    await load(`local calls = 0 -- ${database}
      redis.register_function('count', function(keys) calls = calls + 1 return redis.call('incrby', keys[1], calls) end)`);
    const tooLarge = ['EVAL', "return string.rep(string.rep('x', 2^20), 2^10)", 1, `${tag}sum`];
    expect(await send('MULTI', `FCALL count 1 ${tag}sum`, tooLarge, 'EXEC')).toMatch(/nothing was done/);
    expect(await send(`FCALL count 1 ${tag}sum`)).toBe(':1');
  });

  test('last while no run is discarded', async () => {
    expect([await send(`FCALL count 1 ${tag}sum`), await send(`FCALL count 1 ${tag}sum`)]).toEqual([':3', ':6']);
  });
});

describe('across shards', () => {
  test.each([
    ['a key', ':3', [0], "local i = 1 while redis.call('exists', 'slot:' .. i) == 0 do i = i + 1 end return i"],
    [
      'a field',
      ':102',
      [2, 'jobs', 'cursor'],
      "local i = 100 while redis.call('hexists', KEYS[1], i) == 0 do i = i + 1 end return i",
    ],
    [
      'a short list',
      ':10',
      [2, 'src', 'dst'],
      "while redis.call('llen', KEYS[1]) > 4990 do redis.pcall('lmove', KEYS[1], KEYS[2], 'LEFT', 'RIGHT') end return redis.call('llen', KEYS[2])",
    ],
    [
      'a value, without commands',
      '1',
      [1, 'cursor'],
      "local v = redis.call('get', 'slot:3') while not v do end return v",
    ],
  ])('a loop that waits for %s does little work on data that was not fetched', async (_, reply, keys, script) => {
    await send('SELECT 2', 'FLUSHDB', 'SET slot:3 1', ['RPUSH', 'src', ...times(5000, (i) => i)]);
    await send(['HSET', 'jobs', ...times(5000, (i) => [3 * i, 'job']).flat()]);
    const { limited } = Machine.prototype;
    let steps = 0;
    using _steps = vi.spyOn(Machine.prototype, 'limited').mockImplementation(function (work) {
      try {
        return limited.call(this, work);
      } finally {
        steps += this.stepsTaken;
      }
    });
    expect(await send(['EVAL', script, ...keys])).toBe(reply);
    expect(steps).toBeLessThan(2_000_000);
  });

  test('a script that needs a run for each of 1100 keys is not refused', async () => {
    await send(['MSET', ...times(1100, (i) => [`token:${i}`, i]).flat()]);
    const script =
      "for i = 0, 1099 do if redis.call('get', 'token:' .. i) ~= tostring(i) then return i end end return -1";
    expect(await send(['EVAL', script, 0])).toBe(':-1');
  });

  test('keys that only a discarded run has named count towards no limit', async () => {
    const [{ plan }, seen] = [Overlay.prototype, []];
    using _ = vi.spyOn(Overlay.prototype, 'plan').mockImplementation(function () {
      seen.push([this.certainBytes, this.bytes]);
      return plan.call(this);
    });
    await send(['MSET', 'done', 1, ...times(100, (i) => [`junk${i}`, 'x'.repeat(5000)]).flat()]);
    const script = "if redis.call('get', 'done') then return 0 end for i = 0, 99 do redis.call('get', 'junk' .. i) end";
    expect(await send(['EVAL', script, 2, 'a', 'b'])).toBe(':0');
    const [certainBytes, bytes] = seen.at(-1);
    expect([certainBytes < 2000, bytes > 400_000]).toEqual([true, true]);
  });
});
