/** Members that have missed a flush go on acknowledging writes. When they learn of it, they drop only what came before it. */
import { afterEach, expect, it } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

const send = async (machine: Machine, command: string): Promise<string> =>
  textOf(await scenario.send(machine, ...command.split(' ')));

/** The simulator takes keys that begin with `u` for collections, and those with `n` for counters. */
const BEFORE = [
  'SET gone v1.',
  'SET string v2.',
  'INCRBY n-count 100',
  'HSET u-hash gone 1 field 1',
  'HINCRBY u-hash number 100',
  'SADD u-set gone',
  'SADD u-emptied a b',
  'ZADD u-zset 1 gone',
  'RPUSH u-list gone',
  'XADD u-stream 1-1 gone 1',
];
const AFTER = [
  'SET string v3.',
  'SET k-new v4. EX 100000',
  'SET deleted v5.',
  'DEL deleted',
  'INCRBY n-count 5',
  'HSET u-hash field 2',
  'HINCRBY u-hash number 5',
  'SADD u-set kept',
  'SREM u-emptied a',
  'ZADD u-zset 2 kept',
  'RPUSH u-list one two',
  'XADD u-stream 2-1 kept 1',
];
const KEPT = {
  'MGET gone deleted': 'null,null',
  'EXISTS u-emptied': '0',
  'MGET string k-new n-count': 'v3.,v4.,5',
  'HMGET u-hash field number': '2,5',
  'HLEN u-hash': '2',
  'SISMEMBER u-set kept': '1',
  'SCARD u-set': '1',
  'ZRANGE u-zset 0 -1': 'kept',
  'LRANGE u-list 0 -1': 'one,two',
  'XRANGE u-stream - +': '2-1,kept,1',
  'XLEN u-stream': '1',
};

async function run(machine: Machine, commands: readonly string[]): Promise<void> {
  for (const command of commands) expect(await send(machine, command), command).not.toContain('error');
}

async function expectEverywhere(replies: Record<string, unknown>): Promise<void> {
  for (const machine of scenario.cluster.machines) {
    const found: Record<string, string> = {};
    for (const command of Object.keys(replies)) found[command] = await send(machine, command);
    expect(found, machine.id).toEqual(replies);
  }
}

async function boot(nodes = 3, w = 2): Promise<[Machine, Machine, Machine, ...Machine[]]> {
  scenario = new Scenario(1, { nodes, n: 3, r: w, w, mode: 'sloppy', durability: 'sync' });
  await scenario.boot();
  await scenario.heal();
  return scenario.cluster.machines as [Machine, Machine, Machine];
}

async function stop(machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) scenario.cluster.stop(machine);
  await scenario.until(() => machines.every(({ state }) => state === 'down'));
}

async function start(machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) scenario.cluster.start(machine);
  await scenario.until(() => machines.every(({ isUp }) => isUp));
  await scenario.wait(5000);
}

/** Stops all members, and starts `restored` from snapshots of their disks that were taken before `change`. */
async function restoreToBefore(restored: readonly Machine[], change: () => Promise<void>): Promise<void> {
  await stop(restored);
  const images = restored.map(({ disk }) => disk.image());
  await start(restored);
  await change();
  await scenario.wait(15_000);
  await stop(scenario.cluster.machines);
  for (const [i, machine] of restored.entries()) scenario.cluster.replaceDisk(machine, images[i]);
  await start(restored);
}

const hasLogged = (machine: Machine, event: string): boolean =>
  machine.runtime?.logged.some((line) => line.includes(event)) === true;

it('two members that were put back to before a flush keep what they acknowledge while the third is down', async () => {
  const [a, b, c] = await boot();
  await run(a, BEFORE);
  await restoreToBefore([a, b], () => run(c, ['FLUSHALL', 'SET later v6.', 'FLUSHDB', 'SET later v7.']));
  await run(a, AFTER);
  await start([c]);
  await scenario.heal();
  await expectEverywhere({ ...KEPT, 'GET later': 'v7.' });
  expect(Number(await send(c, 'TTL k-new'))).toBeGreaterThan(90_000);
});

it.each([3, 5])('of %i members, none misses a late write once the flush has arrived', async (nodes) => {
  const [flusher, ...others] = await boot(nodes);
  const numbers = Array.from({ length: 40 }, (_, i) => i);
  scenario.call(flusher, ['FLUSHDB'], () => {});
  await scenario.until(() => scenario.generationOnDisk(flusher.index, 0) > 0);
  scenario.cut([flusher], others);
  await scenario.wait(15_000);
  expect(others.map(({ index }) => scenario.generationOnDisk(index, 0))).toEqual(others.map(() => 0));
  const writes = numbers.flatMap((i) => [
    `SET oa${i} 1`,
    `SET ob${i} 1`,
    `SET oc${i} 1`,
    `RPUSH ua${i} x y`,
    `RPUSH ub${i} x`,
  ]);
  // These members make the copy take long.
  const members = Array.from({ length: 200 }, (_, i) => i).join(' ');
  await run(others[0], [...writes, ...numbers.map((i) => `SADD uc${i} ${members}`)]);
  scenario.network.mendAll();
  const { machines } = scenario.cluster;
  await scenario.until(() => machines.every(({ node }) => machines.every(({ id }) => node.services.reachable(id))));
  await scenario.until(() => others.some(({ index }) => scenario.generationOnDisk(index, 0) > 0));
  const expected = { 'GET oa#': '1', 'SETNX ob# 2': '0', 'DEL oc#': '1', 'LLEN ua#': '2', 'LPOP ub#': 'x' };
  const wrong: string[] = [];
  let open = 0;
  for (const i of numbers) {
    for (const [pattern, reply] of Object.entries(expected)) {
      const command = pattern.replace('#', String(i));
      open++;
      scenario.call(machines[i % nodes], command.split(' '), (found) => {
        if (textOf(found) !== reply) wrong.push(`${command}: ${textOf(found)}`);
        open--;
      });
    }
    await scenario.wait(i);
  }
  await scenario.until(() => open === 0);
  expect(wrong).toEqual([]);
  await scenario.wait(30_000);
  await scenario.heal();
  await expectEverywhere({ DBSIZE: String(4 * numbers.length) });
});

it('a pop that is being decided when the flush arrives stays done', async () => {
  const [flusher, ...others] = await boot();
  scenario.call(flusher, ['FLUSHDB'], () => {});
  await scenario.until(() => scenario.generationOnDisk(flusher.index, 0) > 0);
  scenario.cut([flusher], others);
  await scenario.wait(15_000);
  const jobs = Array.from({ length: 50 }, (_, i) => i).join(' ');
  const queues = Array.from({ length: 12 }, (_, i) => ({ key: `u${i}`, popped: [] as string[], isEmpty: false }));
  await run(
    others[0],
    queues.map(({ key }) => `RPUSH ${key} ${jobs}`),
  );
  const pop = (queue: (typeof queues)[number]): void =>
    scenario.call(others[0], ['LPOP', queue.key], (reply) => {
      queue.isEmpty = reply === null;
      if (/^\d+$/.test(textOf(reply))) queue.popped.push(textOf(reply));
      if (!queue.isEmpty) scenario.later(0, () => pop(queue));
    });
  scenario.network.mendAll();
  await scenario.until(() => others.some(({ node }) => node.services.reachable(flusher.id)));
  for (const queue of queues) pop(queue);
  await scenario.until(() => queues.every(({ isEmpty }) => isEmpty));
  for (const { popped } of queues) {
    expect(popped.filter((job, i) => popped.indexOf(job) < i)).toEqual([]);
    expect(popped.at(-1)).toBe('49');
  }
});

it('a crash right after they have learned of the flush loses nothing', async () => {
  const [a, b, c] = await boot();
  await run(a, BEFORE);
  await restoreToBefore([a, b], () => run(c, ['FLUSHALL']));
  await run(a, AFTER);
  scenario.cluster.start(c);
  const left = new Set([a, b]);
  const knows = ({ index }: Machine): boolean => scenario.generationOnDisk(index, 0) > 0;
  while (left.size > 0) {
    await scenario.until(() => [...left].some(knows));
    for (const machine of [...left].filter(knows)) {
      expect(hasLogged(machine, 'late-writes-kept')).toBe(false);
      scenario.cluster.crash(machine, 'drop-all', false);
      left.delete(machine);
    }
  }
  await start([a, b]);
  await scenario.heal();
  await expectEverywhere(KEPT);
});

it('a flush that follows drops those writes too', async () => {
  const [a, b, c] = await boot();
  await restoreToBefore([a, b], () => run(c, ['FLUSHALL']));
  await run(a, AFTER);
  scenario.cluster.start(c);
  await scenario.until(() => c.isUp);
  while (!(await send(c, 'FLUSHALL')).includes('OK')) await scenario.wait(10);
  await scenario.heal();
  await expectEverywhere({ DBSIZE: '0' });
});

it('the writes move to their new slots and owners if the layout has changed', async () => {
  const machines = await boot(5);
  const [restored, rest] = [machines.slice(0, 2), machines.slice(2)];
  const [a, , c] = machines;
  await restoreToBefore(restored, () => run(c, ['KVD.DATABASE SET 0 SINGLE-SLOT']));
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  await run(
    a,
    keys.map((key) => `SET ${key} ${key}.`),
  );
  await start(rest);
  await scenario.wait(30_000);
  await expectEverywhere({ [`MGET ${keys.join(' ')}`]: keys.map((key) => `${key}.`).join() });
});

it('a member that is cut off in the middle of a flush keeps what it acknowledges alone', async () => {
  const [a, b, c] = await boot(3, 1);
  await run(a, BEFORE);
  await scenario.heal();
  const replies: string[] = [];
  scenario.call(a, ['FLUSHALL'], (reply) => replies.push(textOf(reply)));
  await scenario.until(() => scenario.generationOnDisk(a.index, 0) > 0);
  scenario.cut([c], [a, b]);
  await scenario.wait(10_000);
  expect(replies).toEqual([expect.stringContaining('UNCERTAIN')]);
  const counters = Array.from({ length: 30 }, (_, i) => `n${i}`);
  const increments = (amount: number): string[] => counters.map((key) => `INCRBY ${key} ${amount}`);
  await run(c, ['SET string v3.', 'HSET u-hash field 2', ...increments(5)]);
  await run(a, increments(20));
  scenario.network.mendAll();
  await scenario.until(() => scenario.generationOnDisk(c.index, 0) > 0);
  // These increments reach the new generation before the earlier ones, and must not replace them.
  for (const command of increments(1)) scenario.call(c, command.split(' '), (reply) => replies.push(textOf(reply)));
  await scenario.until(() => replies.length > counters.length);
  await scenario.heal();
  await expectEverywhere({
    [`MGET ${counters.join(' ')}`]: counters.map(() => 26).join(),
    'MGET string gone n-count': 'v3.,null,null',
    'HVALS u-hash': '2',
    'LLEN u-list': '0',
  });
});
