/** Size limits on whole nodes. Keys begin with u: see key-names.ts. */
import { describe, expect, test } from 'vitest';
import { NODE_CONTEXTS } from '../../../../packages/node/src/lifecycle/node-context.ts';
import { PORTIONS } from '../../../../packages/node/src/peers/slow-members.ts';
import { textOf } from '../../workloads/kind.ts';
import { names, sets, start } from './cache-scenario.ts';

describe.each([
  ['spread', 2],
  ['consistent', 1],
])('in a %s database', (_, database) => {
  test.each(['allkeys-lru', 'allkeys-lfu'])('%s keeps what is read, also while a member is down', async (policy) => {
    const { scenario, machines, open, say, size, count, limit } = await start(database);
    const hot = ['uhot0', 'uhot1', 'uhash0', 'uhash1'];
    await limit(40_000, policy);
    await say(...sets(hot.slice(0, 2)), 'HSET uhash0 f v', 'HSET uhash1 f v');
    scenario.cluster.stop(machines[2]);
    await scenario.wait(3000);
    for (let round = 0; round < 10; round++) {
      await open(
        ['GET uhot0', "EVAL redis.call('get',KEYS[1]) 1 uhot1", 'HGET uhash0 f', 'HGETALL uhash1'],
        machines[1],
      );
      await scenario.wait(300);
      await say(...sets(names(`cold${round}-`, 10)));
      await scenario.wait(300);
    }
    expect(await size()).toSatisfy((bytes) => bytes > 35_000 && bytes <= 40_000);
    expect([await count(hot), await count(names('cold0-', 10)), await count(names('cold9-', 10))]).toEqual([4, 0, 10]);
    const evictions = 104 - Number(await say('DBSIZE'));
    expect(await say('INFO kvd')).toContain(`policy=${policy},hits=40,misses=0,evictions=${evictions}`);
  });

  test('a lower limit evicts the nearest deadline, announces it, and spares keys without one', async () => {
    const { scenario, machines, open, say, count, limit } = await start(database);
    await say('CONFIG SET notify-keyspace-events KA', ...sets(['ukept', 'ukept2']), ...sets(['ulate'], ' EX 900'));
    await say(...sets(['usoon'], ' EX 100'));
    const heard = await open([`PSUBSCRIBE __keyspace@${database}__:*`], machines[1]);
    // A node's first tracking client may be told to drop all keys while the other members learn of it.
    await open(['CLIENT TRACKING ON'], machines[2], 3);
    await scenario.wait(500);
    const tracked = await open(['CLIENT TRACKING ON', 'GET usoon'], machines[2], 3);
    await limit(3500, 'volatile-ttl');
    await scenario.wait(2000);
    expect(heard.slice(1).map((each) => textOf(each.slice(2)))).toEqual([`__keyspace@${database}__:usoon,evicted`]);
    expect(tracked.slice(2).map(({ items }) => textOf(items))).toEqual(['invalidate,usoon']);
    await limit(1500, 'volatile-lru');
    await scenario.wait(2000);
    expect([await count(['ukept', 'ukept2']), await count(['ulate'])]).toEqual([2, 0]);
    expect(await say('SET unew 1')).toMatch(/OOM .* no key with a time to live/);
  });

  test('a quota refuses what adds data, in its own database only', async () => {
    const { scenario, say, count, limit } = await start(database);
    await say(...sets(names('a', 3)), 'RPUSH ulist a b');
    await limit(2500, 'noeviction');
    await scenario.wait(1000);
    for (const line of ['SET ub 1', 'INCR ub', 'HSET ub f v', "EVAL redis.call('set',KEYS[1],1) 1 ub"])
      expect(await say(line)).toContain('OOM command not allowed');
    expect(await say('MULTI', 'DEL ua0', 'SET ua0 1', 'EXEC')).toContain('OOM');
    expect(await say("EVAL return(redis.call('rpush',KEYS[1],redis.call('lpop',KEYS[1]))) 1 ulist")).toBe('2');
    expect(await count([...names('a', 3), 'ub'])).toBe(3);
    expect(await say('CONFIG GET maxmemory')).toBe('maxmemory,2500');
    expect(await say('SELECT 3', 'CONFIG GET maxmemory*')).toBe('maxmemory,0,maxmemory-policy,noeviction');
    expect(await say('SELECT 3', 'INCR ub')).toBe('1');
    await say('DEL ua0');
    await scenario.wait(100);
    expect(await say('INCR ub')).toBe('1');
  });

  test('in a full database a script can catch the error, and its flags count', async () => {
    const { scenario, open, say, limit } = await start(database);
    const body = "return redis.pcall('set', KEYS[1], 1).err and 'full' or 'stored'";
    const run = (head) => ['EVAL', head + body, '1', 'ub'];
    const register = (name, flags) =>
      `redis.register_function{function_name='${name}', flags={${flags}}, callback=function(KEYS) ${body} end}`;
    await say(['FUNCTION', 'LOAD', `#!lua name=l\n${register('Allowed', "'allow-oom'")} ${register('plain', '')}`]);
    await say(...sets(['u{ub}a', 'u{ub}b']));
    await limit(1500, 'noeviction');
    await scenario.wait(1000);
    expect(await say(run(''))).toBe('full');
    expect(await say('MULTI', run("redis.call('del', KEYS[1]) "), run(''), 'EXEC')).toBe('stored,full');
    expect(await say(run('#!lua flags=allow-oom\n'))).toBe('stored');
    expect(await say(run('#!lua\n'))).toContain('OOM');
    expect(await say('FCALL allowed 1 ub')).toBe('stored');
    expect(await say('FCALL plain 1 ub')).toContain('OOM');
    expect(await say(['EVAL', "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])", '1', 'ub'])).toBe('1');
    expect(textOf(await open(['GET ub', 'DEL u{ub}a', run('')]))).toBe('1,1,stored');
  });

  test('a command that was accepted is not refused when the database becomes full', async () => {
    const { scenario, machines, say, limit } = await start(database);
    await limit(2000, 'noeviction');
    await scenario.wait(1000);
    const worker = scenario.open(machines[1]);
    worker.session.database = database;
    worker.send(['BRPOPLPUSH', 'u{q}jobs', 'u{q}taken', '0']);
    await scenario.wait(500);
    const push = `RPUSH u{q}jobs ${names('', 2500).join(' ')}`;
    expect(await say(push)).toMatch(/^(2500|2499)$/);
    await scenario.wait(500);
    expect(textOf(worker.received)).toMatch(/^u\d+$/);
    expect(await say(push)).toContain('OOM');
  });

  test('the running size equals a new count, and returns to zero', async () => {
    const { scenario, say, size, limit } = await start(database);
    const many = (count) => Array.from({ length: count }, (_, i) => `${i} ${i}${'m'.repeat(i % 90)}`).join(' ');
    await say(`RPUSH u{a}old ${many(100)}`);
    await limit('1gb', 'allkeys-lru');
    expect(await size()).toBeGreaterThan(4000);
    await say(
      `ZADD u{a}z ${many(120)}`,
      `HSET u{a}h ${many(120)}`,
      'LTRIM u{a}old 0 20',
      'ZREMRANGEBYRANK u{a}z 5 100',
    );
    await say('RENAME u{a}h u{a}g', 'COPY u{a}z u{a}y', 'XADD u{a}x * f v', 'SETRANGE u{a}s 20000 x');
    await say('INCR u{a}n', 'PEXPIRE u{a}n 100', 'HPEXPIRE u{a}g 100 FIELDS 1 7');
    const running = await size();
    await limit(0, 'noeviction');
    await scenario.wait(500);
    await limit('1gb', 'allkeys-lru');
    expect(await size()).toBe(running);
    await say('DEL u{a}old u{a}z u{a}y u{a}g u{a}x u{a}s');
    expect(await size()).toBe(0);
  });

  test('OBJECT knows the idle time or the frequency, and a look at a key is no use', async () => {
    const { scenario, say, limit } = await start(database);
    await limit(0, 'allkeys-lru');
    await say('SET ua 1');
    await scenario.wait(3100);
    await say('TTL ua', 'TYPE ua', 'EXISTS ua');
    await scenario.wait(200);
    expect(await say('OBJECT IDLETIME ua')).toBe('3');
    await say('GET ua');
    await scenario.wait(200);
    expect(await say('OBJECT IDLETIME ua')).toBe('0');
    await limit(0, 'allkeys-lfu');
    expect(await say('OBJECT FREQ ua')).toBe('6');
    await say('SET u{s}1 1', 'SADD u{s}ids 1', 'HSET u{s}new f v', 'SORT u{s}ids GET u{s}*');
    await scenario.wait(200);
    expect([await say('OBJECT FREQ u{s}1'), await say('OBJECT FREQ u{s}new')]).toEqual(['6', '5']);
  });
});

test('a key is not evicted between the steps of one command', async () => {
  const { say, size, limit } = await start(2);
  await limit(100_000, 'allkeys-random');
  expect(await say(`RPUSH ulist ${names('', 2500).join(' ')}`)).toBe('2500');
  expect(await size()).toBe(0);
});

test('a member that has missed the removal of a limit evicts nothing', async () => {
  const { scenario, machines, open, count, limit } = await start(2);
  await limit(5000, 'allkeys-lru');
  expect(textOf(await open(['KVD.KEYSPACE SET PREFIX u W 1 R 1']))).toContain('holders,n0,n1,n2');
  scenario.cut([machines[2]], machines.slice(0, 2));
  await scenario.wait(20_000);
  await limit(0, 'noeviction');
  expect(textOf(await open(sets(names('a', 10)), machines[2]))).not.toContain('error');
  await scenario.wait(3000);
  scenario.network.mendAll();
  await scenario.wait(20_000);
  expect(await count(names('a', 10))).toBe(10);
});

test('a spread database keeps its limit and what is read while a member cedes more and more of its slots', async () => {
  const { scenario, machines, say, size, count, limit } = await start(2);
  const { cluster } = NODE_CONTEXTS.get(machines[2].node).running;
  const hot = names('hot', 12);
  await limit(50_000, 'allkeys-lru');
  await say(...sets(hot));
  for (let round = 0; round <= 10; round++) {
    cluster.driver.run(() => cluster.status.slow.cede(Math.round((round * PORTIONS) / 10)));
    await say(...hot.map((key) => `GET ${key}`));
    await scenario.wait(300);
    await say(...sets(names(`cold${round}-`, 10)));
    await scenario.wait(300);
  }
  expect(await size()).toSatisfy((bytes) => bytes > 45_000 && bytes <= 50_000);
  expect([await count(hot), await count(names('cold0-', 10)), await count(names('cold10-', 10))]).toEqual([12, 0, 10]);
});
