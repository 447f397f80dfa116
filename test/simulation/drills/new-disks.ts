/**
 * All replicas but one are lost, and the new disks start while every other node is down.
 * A request may fail, but must not take a key for absent (I36).
 */
import type { Machine } from '../world/cluster.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { isOk, type Reply, textOf } from '../workloads/kind.ts';
import { type Drill, insist, sendAll, stop, wait } from './drill.ts';

const KEYS = Array.from({ length: 12 }, (_, i) => `oe${i}`);
const READS = KEYS.map((key) => ['GET', key]);

export const newDisks: Drill = async (world) => {
  const { cluster, random, acknowledgements } = world;
  const { n, nodes, datacenters } = cluster.settings;
  // A member that has joined later does not start before it has reached the cluster.
  const founders = random.shuffled(cluster.machines.filter(({ index }) => index < nodes));
  const emptied = founders.slice(0, Math.min(n, cluster.machines.length) - 1);
  const [entry] = emptied;
  if (entry === undefined || datacenters !== undefined) return;
  await insist(
    world,
    entry,
    KEYS.map((key) => ['SET', key, 'first']),
  );
  await world.quiesce('before disks are lost');
  await stop(world, cluster.machines);
  for (const machine of emptied) {
    acknowledgements.diskLost(machine.index);
    cluster.replaceDisk(machine);
    cluster.start(machine);
  }
  await world.until('the nodes with new disks start', () => emptied.every(({ isUp }) => isUp));
  await wait(world, random.between(1000, 12_000));
  check(entry, await sendAll(world, entry, READS));
  await sendAll(
    world,
    entry,
    KEYS.map((key) => ['SET', key, 'second', 'NX']),
  );
  cluster.startAll();
  await world.quiesce('after the new disks were filled');
  check(entry, await insist(world, entry, READS));
};

function check({ id }: Machine, replies: readonly Reply[]): void {
  examined('I36 reads from new disks', replies.length);
  const wrong = replies.findIndex((reply) => isOk(reply) && textOf(reply) !== 'first');
  if (wrong < 0) return;
  const message = `${id} has a new disk, and read ${textOf(replies[wrong] as Reply)} for a key that another member holds`;
  throw new InvariantViolation('I36 new disks', message, KEYS[wrong]);
}
