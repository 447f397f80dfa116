/** All nodes are up and connected, but each stalls again and again. Clients of all nodes write the same keys. */
import { afterEach, expect, it } from 'vitest';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { sized } from '../../../size.ts';
import { isOk, textOf } from '../../workloads/kind.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { SeedRandom } from '../../world/random.ts';
import { Scenario } from '../scenario.ts';

const ROUNDS = 8;
const REPLACE_SET = "redis.call('del', KEYS[1]) return redis.call('sadd', KEYS[1], 'x', 'y')";

let scenario: Scenario;
afterEach(() => scenario.end());

function pause({ process }, durationMs) {
  process.pause();
  scenario.later(durationMs, () => process.resume());
}

function delayPackets({ host }, durationMs) {
  scenario.network.slowness.set(host, 200);
  scenario.later(durationMs, () => scenario.network.slowness.delete(host));
}

/**
 * In each round, one client for each node and command works for a moment, and the keys' coordinators stall meanwhile.
 * Returns the requests with their replies.
 */
async function compete(seed, nodes, commands) {
  scenario = new Scenario(seed, { nodes, n: 3, r: 2, w: 2, mode: 'sloppy', datacenters: undefined, timeoutMs: 5000 });
  await scenario.boot();
  await scenario.wait(5000);
  const { machines } = scenario.cluster;
  const random = new SeedRandom(seed).stream('stalls');
  const results = [];
  const clients = machines.flatMap(({ process, node }) => {
    process.costMs = 0.05;
    const open = () => new ClientSocket({ process, services: node.services, clients: new ClientRegistry() });
    return commands.map((command) => ({ socket: open(), command }));
  });
  for (let round = 0; round < ROUNDS; round++) {
    const { row } = JSON.parse(textOf(await scenario.send(machines[0], 'KVD.LOCATE', commands[0](round)[1])));
    const [primary, substitute] = row.map((id) => machines.find((machine) => machine.id === id));
    const untilMs = scenario.nowMs + 250;
    let working = clients.length;
    const send = (client) => {
      const words = client.command(round);
      client.socket.onValue = (reply) => {
        results.push({ words, reply });
        if (scenario.nowMs < untilMs) scenario.later(random.exponential(40), () => send(client));
        else working--;
      };
      client.socket.send(words);
    };
    for (const client of clients) scenario.later(random.exponential(10), () => send(client));
    scenario.later(random.exponential(10), () => random.pick([pause, delayPackets])(primary, random.between(60, 300)));
    if (random.chance(0.4)) scenario.later(random.between(50, 250), () => pause(substitute, random.between(60, 300)));
    await scenario.until(() => working === 0);
    await scenario.wait(random.between(300, 5000));
  }
  return results;
}

function errorsOf(results) {
  return results.flatMap(({ words, reply }) => (isOk(reply) ? [] : `${words[0]}: ${textOf(reply)}`));
}

/** The replies for each key must be 1, 2, 3 and so on, each once. */
function expectExactCounts(results, name) {
  const counted = results.filter(({ words }) => words[0] === name);
  expect(counted.length).toBeGreaterThan(40);
  for (const each of Map.groupBy(counted, ({ words }) => words[1]).values())
    expect(each.map(({ reply }) => Number(reply)).sort((a, b) => a - b)).toEqual(each.map((_, i) => i + 1));
}

const RUNS = Array.from({ length: sized({ short: 2, full: 20 }) }, (_, i) => [i + 1, i % 2 === 0 ? 3 : 5]);

it.each(RUNS)('writes of hot keys get no error (seed %i, %i nodes)', async (seed, nodes) => {
  let turn = 0;
  const results = await compete(seed, nodes, [
    () => ['INCR', 'o{hot}hits'],
    () => ['LPUSH', 'u{hot}events', 'e'],
    () => ['HINCRBY', 'u{hot}totals', 'hits', '1'],
    () => ['EVAL', REPLACE_SET, '1', 'u{hot}tags'],
    () => (turn++ % 3 === 0 ? ['DEL', 'u{hot}cached'] : ['SET', 'u{hot}cached', `${turn}`]),
  ]);
  expect(errorsOf(results)).toEqual([]);
  for (const name of ['INCR', 'LPUSH', 'HINCRBY']) expectExactCounts(results, name);
});

it.each(RUNS)('writes of new keys get no error (seed %i, %i nodes)', async (seed, nodes) => {
  const results = await compete(seed, nodes, [
    (round) => ['INCR', `o{${round}}rate`],
    (round) => ['RPUSH', `u{${round}}log`, 'e'],
  ]);
  expect(errorsOf(results)).toEqual([]);
  for (const name of ['INCR', 'RPUSH']) expectExactCounts(results, name);
});

it.each([
  [12_000, /^$/],
  [200_000, /UNCERTAIN/],
])('writes wait for flushes that take %i ms, but not without end', async (delayMs, error) => {
  const engine = { memtableSizeBytes: 32 * 1024, sealedMemtablesMax: 2 };
  scenario = new Scenario(1, {
    nodes: 3,
    n: 3,
    r: 2,
    w: 2,
    mode: 'sloppy',
    datacenters: undefined,
    timeoutMs: 5000,
    engine,
  });
  await scenario.boot();
  await scenario.wait(5000);
  const { machines } = scenario.cluster;
  for (const { runtime } of machines) runtime.jobFaults.delayMs = delayMs;
  const { process, node } = machines[0];
  const socket = new ClientSocket({ process, services: node.services, clients: new ClientRegistry() });
  const startMs = scenario.nowMs;
  for (let i = 0; i < 100 && scenario.nowMs < startMs + 5000; i++) {
    socket.send(['SET', `u${i}`, 'v'.repeat(4000)]);
    await scenario.until(() => socket.received.length > i);
  }
  expect(
    socket.received
      .filter((reply) => !isOk(reply))
      .map(textOf)
      .join(),
  ).toMatch(error);
  expect(scenario.nowMs - startMs).toBeGreaterThan(10_000);
  expect(scenario.nowMs - startMs).toBeLessThan(40_000);
});

it.each([1, 9])('writes of a hot key get no error while all nodes stall in turn (seed %i)', async (seed) => {
  scenario = new Scenario(seed, {
    nodes: 3,
    n: 3,
    r: 2,
    w: 2,
    mode: 'sloppy',
    datacenters: undefined,
    timeoutMs: 5000,
  });
  await scenario.boot();
  await scenario.wait(1000);
  const { machines } = scenario.cluster;
  const random = new SeedRandom(seed).stream('stalls');
  const untilMs = scenario.nowMs + 30_000;
  const stall = (machine) => {
    const turn = machines.indexOf(machine) + Math.floor(scenario.nowMs / (1000 * (1 + (seed % 5))));
    const durationMs = Math.min(1500, random.exponential([400, 150, 60][turn % 3]));
    pause(machine, durationMs);
    if (scenario.nowMs < untilMs) scenario.later(durationMs + 1 + random.exponential(60), () => stall(machine));
  };
  const results = [];
  let working = 0;
  for (const machine of machines) {
    const { process, node } = machine;
    process.costMs = [0.3, 0.6, 1][seed % 3];
    for (const words of [
      ['INCR', 'o{hot}hits'],
      ['LPUSH', 'u{hot}events', 'e'],
      ['HINCRBY', 'u{hot}totals', 'hits', '1'],
    ].flatMap((each) => [each, each, each])) {
      const socket = new ClientSocket({ process, services: node.services, clients: new ClientRegistry() });
      socket.onValue = (reply) => {
        results.push({ words, reply });
        if (scenario.nowMs < untilMs) scenario.later(random.exponential(40), () => socket.send(words));
        else working--;
      };
      working++;
      socket.send(words);
    }
    stall(machine);
  }
  await scenario.until(() => working === 0);
  expect(errorsOf(results)).toEqual([]);
  for (const name of ['INCR', 'LPUSH', 'HINCRBY']) expectExactCounts(results, name);
});
