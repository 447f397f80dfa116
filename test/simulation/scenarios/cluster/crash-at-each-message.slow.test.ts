/**
 * A node joins, and the machine that receives one of the messages of that change loses its power, with all that it has not
 * synced. The change goes on once it is back, and nothing is lost.
 *
 * `npm run test:full` tries every 16th message. `KVD_CRASH_EVERY=1 npm test -- crash-at-each-message` tries each.
 */

import type { Message } from '@kvd/replication';
import { beforeAll, expect, test, vi } from 'vitest';
import { Driver } from '../../../../packages/node/src/cluster/driver/driver.ts';
import { NODE_CONTEXTS } from '../../../../packages/node/src/lifecycle/node-context.ts';
import { sized } from '../../../size.ts';
import { textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';

const EVERY = Number(process.env['KVD_CRASH_EVERY'] ?? sized({ full: 16, short: 64 }));
const KEYS = 60;
/** The messages are divided among so many tests, so that none takes too long. */
const PARTS = Math.ceil(64 / EVERY);

interface Arrival {
  readonly kind: Message['kind'];
  readonly at: Machine;
}

let scenario: Scenario;
/** Votes, rings, reports, comparisons and pages, in the order in which they arrived since the commit. */
let arrived: Arrival[] | undefined;

beforeAll(() => {
  const { receive } = Driver.prototype;
  const spy = vi.spyOn(Driver.prototype, 'receive').mockImplementation(function (this: Driver, from, message, sentAt) {
    const at = scenario.cluster.machines.find(({ node }) => NODE_CONTEXTS.get(node)?.running.cluster?.driver === this);
    if (at !== undefined && /^(?:ring|exchange)/.test(message.kind)) arrived?.push({ kind: message.kind, at });
    receive.call(this, from, message, sentAt);
  });
  return () => spy.mockRestore();
});

const isDone = (): boolean =>
  scenario.cluster.machines.every(({ isUp, node }) => {
    const ring = isUp ? node?.services.ring() : undefined;
    return ring?.members.length === 4 && ring.change === undefined;
  });

/** Runs the change with a crash after that many messages. Returns the kinds of all messages before the crash, or the end. */
async function join(crashAfter: number): Promise<readonly string[]> {
  arrived = undefined;
  scenario = new Scenario(1, { nodes: 3, spares: 1, n: 3, r: 2, w: 2, mode: 'sloppy' });
  try {
    const { cluster } = scenario;
    await scenario.boot();
    const first = scenario.machine(0);
    for (let i = 0; i < KEYS; i++) await scenario.send(first, 'SET', `k${i}`, `v${i}.`);
    const { id } = cluster.join() as Machine;
    await scenario.wait(3000);
    await scenario.send(first, 'KVD.CLUSTER', 'JOIN', id);
    // So few slots move in one step: start, switch, finish.
    await scenario.send(first, 'KVD.CLUSTER', 'WEIGHT', id, '0.1');
    const messages: Arrival[] = [];
    arrived = messages;
    scenario.begin(first, 'KVD.CLUSTER', 'COMMIT');
    await scenario.until(() => messages.length >= crashAfter || isDone());
    arrived = undefined;
    const victim = messages[crashAfter - 1]?.at;
    if (victim !== undefined) {
      cluster.crash(victim, 'drop-all', false);
      await scenario.wait(1000);
      cluster.start(victim);
      await scenario.wait(3000);
      // The operator's command may have died with the machine.
      if (first.node?.services.ring().change?.state === 'staged') await scenario.send(first, 'KVD.CLUSTER', 'COMMIT');
      await scenario.until(isDone);
    }
    await scenario.heal();
    for (let i = 0; i < KEYS; i++) {
      const reply = await scenario.send(scenario.machine(i % 4), 'GET', `k${i}`);
      expect(textOf(reply), `after a crash at message ${crashAfter}`).toBe(`v${i}.`);
    }
    return messages.map(({ kind }) => kind);
  } finally {
    scenario.end();
    // The spy keeps all its arguments.
    vi.clearAllMocks();
  }
}

let count = 0;

test('without a crash, the change has votes, rings and pages', async () => {
  const kinds = await join(Number.POSITIVE_INFINITY);
  expect(kinds).toEqual(expect.arrayContaining(['ring-vote', 'ring-vote-reply', 'ring', 'exchange-table-reply']));
  count = kinds.length;
  console.log(`${count} messages`);
});

test.for(Array.from({ length: PARTS }, (_, part) => part))(
  'a crash at a message loses nothing, part %i',
  async (part) => {
    expect(count).toBeGreaterThan(0);
    for (let message = 1 + part * EVERY; message <= count; message += PARTS * EVERY) await join(message);
  },
);
