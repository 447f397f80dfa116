/** Goal: a node goes by the latest ring that it has heard of, whatever its disk says at first. */
import { WriteBatch } from '@kvd/lsm';
import { type Member, Ring, stageMembers } from '@kvd/ring';
import { expect, it } from 'vitest';
import { RING_KEY } from '../../src/cluster/placement.ts';
import { LocalNode, ringOf } from '../always-writable/replica/local-node.ts';

function nextRing(ring: Ring): Ring {
  return stageMembers(
    ring,
    ring.members.map((member): Member => ({ ...member, weight: member.weight + 1 })),
  );
}

it('a ring is taken when it is told again, after something could not be read the first time', async () => {
  const node = await LocalNode.start();
  const { placement } = node;
  const undone: string[] = [];
  let isCorrupt = true;
  placement.onPrepare(() => () => void undone.push('first'));
  placement.onPrepare(() => {
    if (isCorrupt) throw new Error('a read failed');
    return () => {};
  });
  const next = nextRing(ringOf(3, 3));
  placement.adopt(next);
  node.settle();
  expect([placement.ring.epoch, undone]).toEqual([1, ['first']]);
  isCorrupt = false;
  placement.adopt(next);
  node.settle();
  expect(placement.ring.epoch).toBe(next.epoch);
});

it('what is stored while a ring is being written does not bring the ring before back', async () => {
  const node = await LocalNode.start();
  const { placement, engine } = node;
  const next = nextRing(ringOf(3, 3));
  placement.adopt(next);
  const batch = new WriteBatch();
  placement.save(batch);
  engine.commit(batch, 'sync', () => {});
  node.settle();
  const stored = Ring.decode(engine.getSync(RING_KEY) as Buffer);
  expect([placement.ring.epoch, stored.epoch]).toEqual([next.epoch, next.epoch]);
});
