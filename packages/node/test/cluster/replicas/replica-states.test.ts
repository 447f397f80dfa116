/** Goal: a copy waits only for those who may hold more than it does. */
import { WriteBatch } from '@kvd/lsm';
import type { Ring } from '@kvd/ring';
import { expect, it } from 'vitest';
import { ReplicaStates, noteTakenOver } from '../../../src/cluster/replicas/replica-states.ts';
import type { Placement, RingChanged } from '../../../src/cluster/placement.ts';
import { LocalNode } from '../../always-writable/replica/local-node.ts';

const SLOTS = 16_384;

/** All slots have the same owners. */
function ringOf(...owners: string[]): Ring {
  const ring = {
    runs: () => [{ from: 0, to: SLOTS - 1, row: owners }],
    row: () => owners,
    holders: () => owners,
    isOwner: (_slot: number, id: string) => owners.includes(id),
    member: () => undefined,
    datacenters: new Map(),
  };
  return ring as unknown as Ring;
}

/** The copies of n1, which owns all slots with n2, and how the owners change. */
async function copiesOf(loss: 'nothing' | 'doubtful') {
  const node = await LocalNode.start();
  const { engine } = node;
  const placement = { self: 'n1', ring: ringOf(), near: ringOf('n1', 'n2') };
  const never = (): boolean => false;
  const start = (lost: typeof loss): ReplicaStates =>
    new ReplicaStates({
      ...{ engine, placement: placement as Placement, loss: lost },
      ...{ isUncounted: never, isGone: never, isKnown: never, isRebuilding: never },
      remote: { mayHold: never, isRebuilding: never },
    });
  const copies = start(loss);
  /** What is done `meanwhile` happens while the ring is being written. */
  const change = (owners: readonly string[], meanwhile = (): void => {}): void => {
    const [before, after] = [placement.near, ringOf(...owners)];
    const runs = [{ from: 0, to: SLOTS - 1 }] as unknown as RingChanged['runs'];
    const batch = new WriteBatch();
    copies.prepare({ before, after, runs }, batch);
    engine.commit(batch, 'sync', () => {});
    meanwhile();
    node.settle();
    placement.near = after;
    copies.ringChanged({ before, after, runs });
  };
  return { copies, change, engine, startAgain: () => start('nothing') };
}

it('what is stored while a ring is being written does not undo what follows from that ring', async () => {
  const { copies, change, engine, startAgain } = await copiesOf('nothing');
  change(['n2', 'n3'], () => {
    const batch = new WriteBatch();
    copies.save(batch);
    engine.commit(batch, 'os', () => {});
  });
  expect(startAgain().leaving).toBe(SLOTS);
});

it('data that are lost while a ring is being written are missing by that ring, too', async () => {
  const { copies, change } = await copiesOf('nothing');
  copies.agreed('n2', 0, SLOTS - 1);
  change(['n1', 'n3'], () => copies.lost([7]));
  expect(copies.isMissing(6)).toBe(false);
  expect(copies.isMissing(7)).toBe(true);
});

it('data that were taken over are missing where the node owns the slot, and dropped once others have them where it does not', async () => {
  const takenOver = async (...owners: string[]): Promise<ReplicaStates> => {
    const { change, engine, startAgain } = await copiesOf('nothing');
    change(owners);
    engine.commit(noteTakenOver(new WriteBatch()), 'os', () => {});
    return startAgain();
  };
  expect((await takenOver('n2', 'n3')).leaving).toBe(SLOTS);
  expect((await takenOver('n1', 'n2')).progress.missing).toBe(SLOTS);
  const alone = await takenOver('n1');
  expect([alone.leaving, alone.areInSync(0, SLOTS - 1)]).toEqual([0, true]);
});

it('a copy in doubt is whole once nobody else owns the slot: there is nobody to compare with', async () => {
  const { copies, change } = await copiesOf('doubtful');
  expect(copies.areInSync(0, SLOTS - 1)).toBe(false);
  change(['n1']);
  expect(copies.areInSync(0, SLOTS - 1)).toBe(true);
  expect(copies.progress.left).toBe(0);
});

it('what was held of a slot is dropped only once an owner of today is known to have it', async () => {
  const { copies, change } = await copiesOf('nothing');
  change(['n2', 'n3']);
  expect(copies.leaving).toBe(SLOTS);
  expect(copies.toDrop(3)).toEqual([]);
  copies.agreed('n4', 0, 1);
  expect(copies.toDrop(3)).toEqual([]);
  copies.agreed('n3', 0, 1);
  expect(copies.toDrop(3)).toEqual([0, 1]);
});

it('what was held of a slot is not dropped for an owner that has gone, and may come back with another disk', async () => {
  const { copies, change } = await copiesOf('nothing');
  change(['n2', 'n3']);
  copies.agreed('n3', 0, 1);
  copies.lostTouch('n3');
  expect(copies.toDrop(3)).toEqual([]);
  expect([...copies.leftRuns()]).toEqual([[0, SLOTS - 1]]);
});

it('a peer that was merged while it lacked data is fetched again once it is whole', async () => {
  const { engine } = await LocalNode.start();
  const ring = ringOf('n1', 'n2', 'n3');
  const never = (): boolean => false;
  let isRebuilding = true;
  const copies = new ReplicaStates({
    ...{ engine, placement: { self: 'n1', ring, near: ring } as Placement, loss: 'missing' },
    ...{ isUncounted: never, isGone: never, isKnown: () => true, isRebuilding: () => isRebuilding },
    remote: { mayHold: never, isRebuilding: never },
  });
  const seen = () => [copies.lacks('n2', 0), copies.isUnconfirmed(0)];
  copies.agreed('n2', 0, 0);
  expect(seen()).toEqual([false, true]);
  isRebuilding = false;
  expect(seen()).toEqual([true, true]);
  copies.agreed('n2', 0, 0);
  expect(seen()).toEqual([false, false]);
});
