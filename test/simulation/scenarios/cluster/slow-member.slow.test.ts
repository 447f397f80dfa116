/** Latency in simulated time while one node, its disk or its link is slow, and the replies around each handover. */
import { afterEach, describe, expect, it } from 'vitest';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { sized } from '../../../size.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { Scenario } from '../scenario.ts';
import { isOk, textOf } from '../../workloads/kind.ts';

const FAULT_MS = 5000;
/** A request that is sent this long after the fault began must not wait for the slow node. */
const DETECTED_MS = 100;
const QUICK_MS = 50;

let scenario: Scenario;
afterEach(() => scenario.end());

async function boot(seed, nodes = 3) {
  scenario = new Scenario(seed, { nodes, n: 3, r: 2, w: 2, mode: 'sloppy', datacenters: undefined, timeoutMs: 5000 });
  await scenario.boot();
  await scenario.wait(5000);
  return scenario.cluster.machines;
}

/** Sends a command on a new connection, and calls back with its reply while time goes on. */
function request({ process, node }, words, done) {
  const socket = new ClientSocket({ process, services: node.services, clients: new ClientRegistry() });
  socket.onValue = done;
  socket.send(words);
}

async function ownersOf(key) {
  const { row } = JSON.parse(textOf(await scenario.send(scenario.machine(0), 'KVD.LOCATE', key)));
  return row.map((id) => scenario.cluster.machines.find((machine) => machine.id === id));
}

function pause({ process }, durationMs) {
  process.pause();
  scenario.later(durationMs, () => process.resume());
}

/** Each fault lasts FAULT_MS. */
const FAULTS = {
  'is paused': (machine) => pause(machine, FAULT_MS),
  'runs for 50 ms in every 300': (machine) => {
    for (let atMs = 0; atMs < FAULT_MS; atMs += 300) scenario.later(atMs, () => pause(machine, 250));
  },
  'has a slow disk': ({ disk }) => {
    disk.slowness = 400;
    scenario.later(FAULT_MS, () => (disk.slowness = 1));
  },
  'has a slow link': ({ host }) => {
    scenario.network.slowness.set(host, 200);
    scenario.later(FAULT_MS, () => scenario.network.slowness.delete(host));
  },
  'loses all packets': (machine) => {
    const others = scenario.cluster.machines.filter((other) => other !== machine);
    scenario.cut([machine], others);
    scenario.later(FAULT_MS, () => scenario.network.mendAll());
  },
};

const COMMANDS = [
  (i) => ['SET', `ostring:${i}`, 'v'],
  (i) => ['GET', `ostring:${i - 1}`],
  (i) => ['HSET', `uhash:${i}`, 'f', 'v'],
  (i) => ['INCR', `ocounter:${i}`],
  (i) => ['LPUSH', `ulist:${i}`, 'v'],
  (i) => ['LRANGE', `ulist:${i - 1}`, '0', '-1'],
  (i) => ['LPOP', `uabsent:${i}`],
];

/** Sends a request every 10 ms, whether or not earlier ones are answered. */
async function load(entry, durationMs, commands = COMMANDS) {
  const results = [];
  const count = durationMs / 10;
  for (let i = 0; i < count; i++) {
    const words = commands[i % commands.length](i);
    scenario.later(i * 10, () => {
      const sentMs = scenario.nowMs;
      request(entry, words, (reply) => results.push({ words, atMs: i * 10, tookMs: scenario.nowMs - sentMs, reply }));
    });
  }
  await scenario.until(() => results.length === count);
  return results;
}

async function slowAt(machine) {
  const members = JSON.parse(textOf(await scenario.send(machine, 'KVD.MEMBERS')));
  return members.flatMap(({ id, slowMs }) => (slowMs === null ? [] : id)).join();
}

const SEEDS = Array.from({ length: sized({ short: 1, full: 10 }) }, (_, i) => i + 1);

describe.each(SEEDS)('seed %i', (seed) => {
  it.each([...Object.keys(FAULTS).map((fault) => [3, fault]), [5, 'is paused']])(
    'requests stay quick while one node of %i %s',
    async (nodes, fault) => {
      const [entry, , slow] = await boot(seed, nodes);
      FAULTS[fault](slow);
      const results = await load(entry, FAULT_MS);
      expect(results.filter(({ reply }) => !isOk(reply))).toEqual([]);
      // The simulated disks of the healthy nodes stall now and then too.
      const late = results.filter(({ atMs, tookMs }) => atMs > DETECTED_MS && tookMs > QUICK_MS);
      expect(late.length, JSON.stringify(late.slice(0, 9))).toBeLessThanOrEqual(results.length / 20);
    },
  );

  it.each(['runs for 50 ms in every 300', 'has a slow disk', 'has a slow link'])(
    'clients of all nodes get distinct counts, before, while and after the primary %s',
    async (fault) => {
      const machines = await boot(seed);
      const [primary] = await ownersOf('ohot');
      const untilMs = scenario.nowMs + FAULT_MS + 5000;
      const replies = [];
      let clients = machines.length;
      const count = (machine) =>
        request(machine, ['INCR', 'ohot'], (reply) => {
          replies.push(reply);
          if (scenario.nowMs < untilMs) scenario.later(20, () => count(machine));
          else clients--;
        });
      for (const machine of machines) count(machine);
      scenario.later(200, () => FAULTS[fault](primary));
      await scenario.until(() => clients === 0);
      expect(replies.toSorted((a, b) => a - b)).toEqual(replies.map((_, i) => i + 1));
    },
  );

  it('only one SET IFEQ succeeds for each value while the primary pauses and dies', async () => {
    const machines = await boot(seed);
    await scenario.send(machines[0], 'SET', 'ucas', '0');
    const [primary, ...others] = await ownersOf('ucas');
    const untilMs = scenario.nowMs + 3000;
    const replaced = [];
    let [clients, next] = [others.length, 1];
    const swap = (machine, expected) => {
      const value = `${next++}`;
      request(machine, ['SET', 'ucas', value, 'IFEQ', expected, 'GET'], (reply) => {
        const hasWon = textOf(reply) === expected;
        if (hasWon) replaced.push(expected);
        if (scenario.nowMs >= untilMs) clients--;
        else scenario.later(20, () => swap(machine, hasWon ? value : textOf(reply)));
      });
    };
    for (const machine of others) swap(machine, '0');
    scenario.later(200, () => pause(primary, 400));
    scenario.later(2000, () => scenario.cluster.crash(primary, 'drop-all', false));
    await scenario.until(() => clients === 0);
    expect(replaced.length).toBeGreaterThan(10);
    expect(replaced).toEqual([...new Set(replaced)]);
  });

  it('clients that compete for a lock get no error from short pauses of any node', async () => {
    const machines = await boot(seed);
    const pauses = [80, 150, 400, 100, 250, 60];
    const untilMs = scenario.nowMs + 4000 * pauses.length;
    const unlock = ['EVAL', "return redis.call('del', KEYS[1])", '1', 'ulock'];
    const errors = [];
    let [clients, holders] = [machines.length, 0];
    const compete = (machine, words = ['SET', 'ulock', 'x', 'NX']) =>
      request(machine, words, (reply) => {
        const hasLock = words !== unlock && textOf(reply).includes('OK');
        if (!isOk(reply)) errors.push([words[0], reply]);
        if (hasLock && ++holders > 1) errors.push('two holders');
        if (scenario.nowMs >= untilMs) return void clients--;
        scenario.later(hasLock ? 5 : 40, () => {
          if (hasLock) holders--;
          compete(machine, hasLock ? unlock : undefined);
        });
      });
    for (const machine of machines) compete(machine);
    const [primary, second] = await ownersOf('ulock');
    pauses.forEach((ms, i) => void scenario.later(200 + 4000 * i, () => pause(i === 3 ? second : primary, ms)));
    await scenario.until(() => clients === 0);
    expect(errors).toEqual([]);
  });
});

it('one stall of all disks does not hide a stuttering node afterwards', async () => {
  const machines = await boot(1);
  const [entry, , slow] = machines;
  for (let atMs = 0; atMs < 9000; atMs += 300) scenario.later(atMs, () => pause(slow, 250));
  scenario.later(1000, () => {
    for (const { disk } of machines) disk.slowness = 1000;
    scenario.later(100, () => machines.forEach(({ disk }) => void (disk.slowness = 1)));
  });
  const results = await load(entry, 9000, COMMANDS.slice(0, 2));
  const late = results.filter(({ atMs, tookMs }) => atMs > 3500 && tookMs > 2 * QUICK_MS);
  expect(late.map(({ words, atMs, tookMs }) => `${words[0]} at ${atMs}: ${Math.round(tookMs)} ms`)).toEqual([]);
});

it('every node names a slow member, until it has been steady for some seconds', async () => {
  const [entry, other, slow] = await boot(1);
  FAULTS['has a slow disk'](slow);
  await load(entry, FAULT_MS);
  for (const machine of [entry, other, slow]) expect(await slowAt(machine)).toBe(slow.id);
  await scenario.wait(1000);
  expect(await slowAt(other)).toBe(slow.id);
  await scenario.wait(4000);
  for (const machine of [entry, other, slow]) expect(await slowAt(machine)).toBe('');
});

it('a restarted member is passed over until it has been steady', async () => {
  const [entry, , restarted] = await boot(1);
  scenario.cluster.crash(restarted, 'keep-all', false);
  scenario.cluster.startLater(restarted, 500);
  await scenario.wait(2000);
  expect(await slowAt(entry)).toBe(restarted.id);
  await scenario.wait(5000);
  expect(await slowAt(entry)).toBe('');
});

it('nobody is passed over when all are slow', async () => {
  const machines = await boot(1);
  for (const { host } of machines) scenario.network.slowness.set(host, 10);
  await load(machines[0], 4000);
  expect(await slowAt(machines[0])).toBe('');
});

it.each([0, 1, 2])('a pause %i ms into requests does not use up their timeout', async (afterMs) => {
  const [paused] = await boot(1);
  const replies = [];
  for (let i = 0; i < 70; i++)
    scenario.later(i / 35, () => request(paused, COMMANDS[i % 7](i), (reply) => replies.push(reply)));
  scenario.later(afterMs + 0.1, () => pause(paused, 6000));
  await scenario.until(() => replies.length === 70);
  // Writes that were sent before the connections closed have an unknown outcome.
  expect(replies.filter((reply) => !isOk(reply) && !textOf(reply).includes('UNCERTAIN'))).toEqual([]);
});

it('a node that resumes after a long pause delays its clients, and gives them no error', async () => {
  const [paused] = await boot(1);
  pause(paused, 6000);
  const replies = [];
  for (let i = 0; i < 70; i++)
    scenario.later(5990 + i, () => request(paused, COMMANDS[i % 7](i), (reply) => replies.push(reply)));
  await scenario.until(() => replies.length === 70);
  expect(replies.filter((reply) => !isOk(reply))).toEqual([]);
});
