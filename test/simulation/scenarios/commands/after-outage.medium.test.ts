/**
 * A coordinator that has been away may know a collection's header, but none of its elements. It must not take the
 * collection for empty, and must still notice one that is.
 */
import { slotOf } from '@kvd/ring';
import { expect, onTestFinished, test } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

const DEADLINE = '1900000000000';

async function start() {
  const scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', antiEntropyIntervalMs: 600_000 });
  onTestFinished(() => scenario.end());
  await scenario.boot();
  await scenario.wait(3000);
  const { cluster } = scenario;
  const row = cluster.up[0].node.services.ring().row(slotOf(Buffer.from('k')));
  return { scenario, cluster, owners: row.map((owner) => cluster.machines.find(({ id }) => id === owner)) };
}

/** The second owner misses some writes. Then the first owner dies with their hints, and the second takes over. */
async function afterOutage(before, missed, waitMs = 0) {
  const { scenario, cluster, owners } = await start();
  const [first, second, third] = owners;
  const say = async (line) => textOf(await scenario.send(third, ...line.split(' ')));
  for (const line of before) await say(line);
  await scenario.wait(100);
  scenario.cut([first], [second]);
  scenario.network.resetAll(first.host);
  await scenario.wait(1000);
  for (const line of missed) await say(line);
  await scenario.wait(waitMs);
  cluster.crash(first, 'keep-all', false);
  await scenario.until(() => [second, third].every(({ node }) => !node.services.reachable(first.id)));
  return say;
}

test.each([
  ['ZADD u{k} 1 a', 'ZINCRBY u{k} 3 b'],
  ['ZADD u{k} 1 a', 'ZADD u{k} 3 b'],
  ['HSET u{k} a 1', 'HSET u{k} b 1'],
  ['SADD u{k} a', 'SADD u{k} b'],
])('a collection that it has missed keeps its deadline: %s, %s', async (create, add) => {
  const say = await afterOutage([], [create, `PEXPIREAT u{k} ${DEADLINE}`]);
  await say(add);
  expect(await say('PEXPIRETIME u{k}')).toBe(DEADLINE);
});

const EMPTIED = ['HSET u{k} a 1', `PEXPIREAT u{k} ${DEADLINE}`, 'HPEXPIRE u{k} 50 FIELDS 1 a'];

test.each([
  ['INCR u{k}', '1'],
  ['SETNX u{k} v', '1'],
  ['DEL u{k}', '0'],
  ['PERSIST u{k}', '0'],
  ['SADD u{k} a', '1'],
  ['PFADD u{k} a', '1'],
  ['MEMORY USAGE u{k}', 'null'],
  ['BITCOUNT u{k}', '0'],
])('a hash whose last field has expired meanwhile does not exist: %s', async (line, reply) => {
  for (const held of [0, 2]) {
    const say = await afterOutage(EMPTIED.slice(0, held), EMPTIED.slice(held), 60);
    expect(await say(line)).toBe(reply);
  }
});

test('a new field does not inherit the deadline of such a hash', async () => {
  const say = await afterOutage([], EMPTIED, 60);
  await say('HSET u{k} b 1');
  expect(await say('PEXPIRETIME u{k}')).toBe('-1');
});

test('a new field does not inherit it at a returned owner that gets the header before the expired field', async () => {
  const { scenario, cluster, owners } = await start();
  const [first, second, third] = owners;
  const say = async (machine, line) => textOf(await scenario.send(machine, ...line.split(' ')));
  for (const line of EMPTIED.slice(0, 2)) await say(second, line);
  await scenario.wait(1000);
  cluster.crash(first, 'keep-all', false);
  await scenario.until(() => !second.node.services.reachable(first.id));
  await say(second, EMPTIED[2]);
  await scenario.wait(60);
  // No hints arrive. Read repair delivers the header alone.
  scenario.cut([first], [second]);
  cluster.start(first);
  await scenario.until(() => first.isUp && third.node.services.reachable(first.id));
  for (let i = 0; i < 100; i++) await say(third, 'KVD.GET u{k}');
  await say(first, 'HSET u{k} b 1');
  expect(await say(first, 'PEXPIRETIME u{k}')).toBe('-1');
});
