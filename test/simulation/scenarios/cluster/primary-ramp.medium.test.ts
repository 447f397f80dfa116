/** A busy node cedes its slots in portions and takes them back, while all nodes count up the same keys. */
import { afterEach, expect, test } from 'vitest';
import { NODE_CONTEXTS } from '../../../../packages/node/src/lifecycle/node-context.ts';
import { PORTIONS } from '../../../../packages/node/src/peers/slow-members.ts';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { sized } from '../../../size.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { Scenario } from '../scenario.ts';

const KEYS = Array.from({ length: 24 }, (_, i) => `ocounter:${i}`);
const SLOTS = Array.from({ length: 16_384 }, (_, slot) => slot).filter((slot) => slot % 37 === 0);
const SEEDS = Array.from({ length: sized({ short: 2, full: 20 }) }, (_, i) => i + 1);

let scenario: Scenario;
afterEach(() => scenario.end());

const runningOf = ({ node }) => NODE_CONTEXTS.get(node).running;

async function boot(seed) {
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
  await scenario.wait(5000);
  return scenario.cluster.machines;
}

/** How many of SLOTS the entry node routes to the coordinator. */
function routedTo(coordinator, entry) {
  const { routes } = runningOf(entry).quorum.machines;
  return SLOTS.filter((slot) => routes.of(slot, 3).owners.coordinator === coordinator.id).length;
}

/** Each machine sends INCR for one key after another, until `end` is called. That returns the replies by key. */
function countUp(machines) {
  const replies = new Map(KEYS.map((key) => [key, []]));
  let [isOver, clients] = [false, machines.length];
  for (const { process, node } of machines) {
    const socket = new ClientSocket({ process, services: node.services, clients: new ClientRegistry() });
    const next = () => {
      const key = KEYS[Math.floor(scenario.nowMs / 40) % KEYS.length];
      socket.onValue = (reply) => {
        replies.get(key).push(reply);
        if (isOver) clients--;
        else scenario.later(10, next);
      };
      socket.send(['INCR', key]);
    };
    next();
  }
  return async () => {
    isOver = true;
    await scenario.until(() => clients === 0);
    return replies;
  };
}

/** The distinct counts of `routedTo`, in their order, until the ramp has ended. */
async function stepsOf(mover, entry) {
  const steps = new Set([routedTo(mover, entry)]);
  for (let restMs = 500; restMs > 0; restMs -= runningOf(mover).cluster.primaries.isMoving ? 0 : 20) {
    await scenario.wait(20);
    steps.add(routedTo(mover, entry));
  }
  return [...steps];
}

async function awayAndBack(mover, entry) {
  const { cluster } = runningOf(mover);
  cluster.driver.run(() => cluster.primaries.handOver());
  const away = await stepsOf(mover, entry);
  cluster.driver.run(() => cluster.primaries.takeOver());
  return [away, await stepsOf(mover, entry)];
}

test('a busy node cedes its slots in portions, and takes them back in portions', async () => {
  const machines = await boot(1);
  const [entry, , mover] = machines;
  const all = routedTo(mover, entry);
  // Real requests would make members count as slow now and then, which moves slots too.
  runningOf(mover).parts.scheduler.clients.isQuiet = () => false;
  const [away, back] = await awayAndBack(mover, entry);
  expect([away[0], away.at(-1), away.length]).toEqual([all, 0, PORTIONS + 1]);
  expect(back).toEqual(away.toReversed());
  expect(machines.map((each) => routedTo(mover, each))).toEqual([all, all, all]);
});

test.each(SEEDS)('no count is lost or given twice while slots move (seed %i)', async (seed) => {
  const machines = await boot(seed);
  const [entry, other, mover] = machines;
  const end = countUp(machines);
  await scenario.wait(500);
  // The members then hear of each portion at different times.
  scenario.network.slowness.set((seed % 2 === 0 ? other : mover).host, 5);
  await awayAndBack(mover, entry);
  for (const counts of (await end()).values())
    expect(counts.toSorted((a, b) => a - b)).toEqual(counts.map((_, i) => i + 1));
});

test('a node takes no slot back while hints keep arriving', async () => {
  const [entry, , mover] = await boot(1);
  const all = routedTo(mover, entry);
  const { cluster, parts, quorum } = runningOf(mover);
  const header = quorum.machines.ids.header(1000);
  const hints = { kind: 'replicate', stream: 1, header, purpose: 'handoff', durability: 'sync', items: [] };
  for (let second = 0; second < 10; second++) {
    runningOf(entry).parts.transport.send(mover.id, hints);
    await scenario.wait(1000);
    if (second === 0) cluster.driver.run(() => cluster.primaries.takeOver());
  }
  expect(parts.currentSlots.hintsCameMs).toBeGreaterThan(0);
  expect(routedTo(mover, entry)).toBe(0);
  expect((await stepsOf(mover, entry)).at(-1)).toBe(all);
});

test('a node without load hands nothing over', async () => {
  const [entry, , mover] = await boot(1);
  const all = routedTo(mover, entry);
  const { cluster } = runningOf(mover);
  cluster.driver.run(() => cluster.primaries.handOver());
  expect(await stepsOf(mover, entry)).toEqual([all]);
});

test('the portions of a node that is lost count no longer once it is back', async () => {
  const [entry, , mover] = await boot(1);
  const all = routedTo(mover, entry);
  const { cluster } = runningOf(mover);
  cluster.driver.run(() => cluster.status.slow.cede(PORTIONS));
  await scenario.until(() => routedTo(mover, entry) === 0);
  scenario.cluster.crash(mover, 'drop-all', false);
  scenario.cluster.start(mover);
  await scenario.wait(10_000);
  expect([routedTo(mover, entry), routedTo(mover, mover)]).toEqual([all, all]);
});
