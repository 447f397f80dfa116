/** Size limits when keys, or their uses, are spread unevenly over nodes, shards, deadlines and names. */
import { describe, expect, test } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import { names, sets, start } from './cache-scenario.ts';

describe.each([
  ['six nodes', 2, { nodes: 6 }],
  ['eight shards', 1, { shards: 8 }],
])('with %s', (_, database, settings) => {
  test.each(['noeviction', 'allkeys-lru'])(
    'one slot may use all of the limit under %s, also through restarts',
    async (policy) => {
      const { scenario, machines, say, size, count, limit } = await start(database, settings);
      const keys = names('{a}', 90);
      await limit(100_000, policy);
      for (const line of sets(keys)) await say(line);
      expect(await size()).toSatisfy((bytes) => bytes > 85_000 && bytes < 100_000);
      for (const machine of machines) {
        scenario.kill(machine);
        await scenario.wait(4000);
        await scenario.restart(machine);
        await scenario.settle();
      }
      expect(await count(keys)).toBe(90);
    },
  );

  test('a quota that one slot has filled holds everywhere, and a delete lifts it at once', async () => {
    const { scenario, open, say, limit } = await start(database, settings);
    const write = async () => (await open(names('b', 20).map((key) => `INCR ${key}`))).map(textOf);
    await say(...sets(names('{a}', 30)));
    await limit(20_000, 'noeviction');
    await scenario.wait(2000);
    expect(await write()).toEqual(Array(20).fill(expect.stringContaining('OOM')));
    await say(`DEL ${names('{a}', 30).join(' ')}`);
    expect(await write()).toEqual(Array(20).fill('1'));
  });

  test.each(['allkeys-lru', 'volatile-lru', 'volatile-ttl'])(
    '%s evicts old keys of one slot for new keys elsewhere',
    async (policy) => {
      const { scenario, say, size, count, limit } = await start(database, settings);
      await limit(200_000, policy);
      await say(...sets(names('{a}', 190), ' EX 1000'));
      await scenario.wait(5000);
      for (const line of sets(names('b', 80), ' EX 9000')) await say(line);
      await scenario.wait(2000);
      expect(await size()).toSatisfy((bytes) => bytes > 180_000 && bytes <= 200_000);
      expect(await count(names('b', 80))).toBe(80);
    },
  );

  test('a lower limit is not undercut by all nodes evicting at once', async () => {
    const { scenario, say, size, limit } = await start(database, settings, 2);
    await say(...sets(names('a', 600)));
    await limit(300_000, 'allkeys-random');
    await scenario.wait(3000);
    expect(await size()).toSatisfy((bytes) => bytes > 280_000 && bytes <= 300_000);
  });
});

test.each(['volatile-lru', 'volatile-lfu', 'volatile-ttl'])(
  '%s keeps hot keys that expire together, among many lasting keys',
  async (policy) => {
    const { scenario, say, size, count, limit } = await start(1);
    const sessions = names('session', 200);
    await say(`MSET ${names('lasting', 2400).join(' 1 ')} 1`);
    await limit(450_000, policy);
    await say(...sessions.map((key) => `SET ${key} 1 EX 9000`));
    for (let round = 0; round < 25; round++) {
      await say(`MGET ${sessions.join(' ')}`, ...sets(names(`page${round}-`, 20), ' EX 900'));
      await scenario.wait(200);
    }
    expect(await size()).toBeLessThanOrEqual(450_000);
    expect(await count(sessions)).toBe(200);
  },
);

test('hot keys whose names come first in a crowded slot stay', async () => {
  const { scenario, say, size, count, limit } = await start(2);
  const [hot, cold] = [names('{a}hot', 4000), names('{a}old', 4000)];
  const inParts = (keys, line) => Array.from({ length: 8 }, (_, i) => line(keys.slice(500 * i, 500 * i + 500)));
  await limit(0, 'allkeys-lru');
  for (const keys of [cold, hot]) {
    await say(...inParts(keys, (part) => `MSET ${part.join(' 1 ')} 1`));
    await scenario.wait(2000);
  }
  const bytes = Math.round(0.95 * (await size()));
  await limit(bytes, 'allkeys-lru');
  await scenario.wait(5000);
  expect(await size()).toBeLessThanOrEqual(bytes);
  expect(await count(hot)).toBe(4000);
});
