/** Goal: what a node keeps for others is not lost when the slots get other owners. */
import { LsmError, WriteBatch } from '@kvd/lsm';
import { expect, it } from 'vitest';
import { decodeRecord, FAMILY, slotOfAddress, storageKey } from '@kvd/replication';
import { FormerSlots } from '../../../../src/always-writable/maintenance/bootstrap/former-slots.ts';
import type { Placement } from '../../../../src/cluster/placement.ts';
import { DriverCluster } from '../../../driver-cluster.ts';
import { addressOf, LocalNode, textOf } from '../../replica/local-node.ts';

it('what was kept for an owner is merged here once this node owns the slot in its place', async () => {
  const node = await LocalNode.start({ members: 4 });
  const { placement, replica, hints } = node;
  const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find(
    (each) => !placement.holds(slotOfAddress(addressOf(each))),
  ) as string;
  const [gone = ''] = placement.ring.row(slotOfAddress(addressOf(key)));
  node.coordinate(key, 'kept', { hintFor: [gone] });
  node.settle();
  expect(textOf(replica.read(addressOf(key)))).toBeUndefined();

  const ring = { row: () => ['n1'] };
  const after = { ring, near: ring, holds: () => true, isHolder: (_slot: number, id: string) => id !== gone };
  const copies = { leaving: 0, toDrop: () => [] } as unknown as LocalNode['copies'];
  const dependencies = { ...node, copies, placement: after as unknown as Placement, generations: node.keyspaces };
  const formerSlots = new FormerSlots({ ...dependencies, timers: node.time });
  formerSlots.wake();
  for (let i = 0; i < 4; i++) {
    node.time.advance(5);
    node.settle();
  }
  formerSlots.stop();
  expect(textOf(replica.read(addressOf(key)))).toBe('kept');
  expect([hints.targets(), node.hintsFor(gone, { count: 1, bytes: 1 })]).toEqual([[], []]);
});

it('what was kept for an owner is still brought to it after this node has become one as well (a later write took its place)', async () => {
  const node = await LocalNode.start({ members: 4 });
  const { placement } = node;
  const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find(
    (each) => !placement.holds(slotOfAddress(addressOf(each))),
  ) as string;
  const [owner = ''] = placement.ring.row(slotOfAddress(addressOf(key)));
  node.coordinate(key, 'kept', { hintFor: [owner] });
  node.settle();
  // As when a ring counts in which it owns the slot.
  placement.holds = () => true;
  const batch = new WriteBatch();
  node.dots.retire(slotOfAddress(addressOf(key)), 'drop', batch);
  node.engine.commit(batch, 'os', () => {});
  node.coordinate(key, 'later', {
    hintFor: [owner],
    operation: { type: 'put', value: Buffer.from('later'), supersedes: new Uint8Array(1) },
  });
  node.settle();
  const [hint] = node.hintsFor(owner, { count: 1, bytes: 1 });
  const values = decodeRecord(hint?.record as Uint8Array).values.map(({ bytes }) => String(bytes));
  expect(values.sort()).toEqual(['kept', 'later']);
});

it('a node whose disk is full drops what it has left to others, and so can leave the cluster', async () => {
  const node = await LocalNode.start({ members: 3 });
  node.coordinate('k', 'moved');
  node.settle();
  const address = addressOf('k');
  let [toDrop, dropped] = [[slotOfAddress(address)], 0];
  const copies = {
    leaving: 0,
    toDrop: () => toDrop,
    drop: (slots: readonly number[], batch: WriteBatch) => {
      // As it does: what state each copy is in.
      batch.put(Buffer.from([0xff, 0xff, 1]), Buffer.from('copies'));
      toDrop = [];
      return () => void (dropped += slots.length);
    },
  } as unknown as LocalNode['copies'];
  node.refuseCommits(new LsmError('LSM_NO_SPACE', 'full'), (batch) => !batch.isOnlyDeletes && !batch.isEssential);
  const formerSlots = new FormerSlots({ ...node, copies, generations: node.keyspaces, timers: node.time });
  formerSlots.wake();
  node.time.advance(5);
  node.settle();
  formerSlots.stop();
  expect([dropped, node.replica.read(address)]).toEqual([1, undefined]);
});

it('a slot is not dropped while a flush waits for its checkpoint', async () => {
  const node = await LocalNode.start({ members: 3 });
  node.coordinate('k', 'moved');
  node.settle();
  const slots = [slotOfAddress(addressOf('k'))];
  const copies = { leaving: 1, toDrop: () => slots.splice(0), drop: () => () => {} };
  let oldest = 0;
  const flushes = { oldestNeeded: () => oldest };
  const formerSlots = new FormerSlots({ ...node, copies, flushes, generations: node.keyspaces, timers: node.time });
  const readLater = () => {
    node.time.advance(1000);
    node.settle();
    return textOf(node.replica.read(addressOf('k')));
  };
  formerSlots.wake();
  expect(readLater()).toBe('moved');
  oldest = Infinity;
  expect(readLater()).toBeUndefined();
  formerSlots.stop();
});

it('what is kept late for who has left finds an owner (until a restart nobody forgot any delete)', async () => {
  const cluster = await DriverCluster.start(4);
  cluster.agree();
  const [first = '', , , other = ''] = cluster.rowOf('k');
  const { local } = cluster.node(first);
  local.coordinate('k', 'v');
  cluster.settle();
  // A member, a data centre, and an owner of other slots.
  for (const target of ['n9', '@gone', other]) {
    local.replica.merges.keepHint(target, addressOf('k'), local.replica.read(addressOf('k')) as Buffer, () => {});
    expect(local.hints.targets()).toEqual([target]);
    for (let i = 0; i < 30; i++) cluster.advance(100);
    expect(local.hints.targets()).toEqual([]);
  }
});

it('who leaves keeps nothing for a data centre that is away, and an owner has it (it could not leave before that was back)', async () => {
  const node = await LocalNode.start({ members: 4 });
  const { placement, hints, replica } = node;
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  const isHeld = (key: string): boolean => placement.holds(slotOfAddress(addressOf(key)));
  const [own, other] = [keys.find(isHeld) as string, keys.find((key) => !isHeld(key)) as string];
  node.coordinate(own, 'written', { hintFor: ['@us'] });
  node.settle();
  const record = replica.read(addressOf(own)) as Buffer;
  const keepAsStandIn = (): void => replica.merges.keepHint('@us', addressOf(other), record, () => {});
  keepAsStandIn();
  node.settle();

  const change = { state: 'moving', members: [{ id: 'n2' }] };
  const near = { row: () => ['n2'], change };
  const after = { self: 'n1', near, ring: near, holds: () => false, isHolder: () => true };
  let toDrop = [slotOfAddress(addressOf(own))];
  const copies = {
    get leaving() {
      return toDrop.length;
    },
    toDrop: () => toDrop,
    drop: () => () => {
      toDrop = [];
    },
  } as unknown as LocalNode['copies'];
  const dependencies = { ...node, copies, placement: after as unknown as Placement, generations: node.keyspaces };
  const formerSlots = new FormerSlots({ ...dependencies, timers: node.time });
  formerSlots.wake();
  const pass = (): void => {
    for (let i = 0; i < 100; i++) {
      node.time.advance(5);
      node.settle();
    }
  };
  pass();
  expect(hints.targets()).toEqual(['n2']);
  const delivered = node.hintsFor('n2', { count: 9, bytes: 999 });
  expect(delivered.map((hint) => textOf(hint.record))).toEqual(['written']);
  node.store.removeHints(delivered, () => {});
  expect(node.hintsFor('n2', { count: 9, bytes: 999 })).toEqual([]);
  expect(formerSlots.isEmptied).toBe(true);

  // It stands in for an owner once more.
  keepAsStandIn();
  pass();
  formerSlots.stop();
  expect(hints.targets()).toEqual(['n2']);
});

it('dropping a run of slots removes their tables unread, and keeps the hints', async () => {
  const node = await LocalNode.start({ members: 3 });
  const { engine, replica } = node;
  const slotOfKey = (key) => slotOfAddress(addressOf(key));
  const keys = Array.from({ length: 2000 }, (_, i) => `k${i}`).filter((key) => slotOfKey(key) < 200);
  const [first, ...others] = keys.sort((a, b) => slotOfKey(a) - slotOfKey(b));
  node.coordinate(first, 'v');
  node.settle();
  const record = replica.read(addressOf(first));
  const hint = new WriteBatch();
  node.hints.put(hint, 'n2', addressOf(first), record);
  engine.commit(hint, 'os', () => {});
  await node.run(engine.flush());
  for (const key of others)
    engine.commit(new WriteBatch().put(storageKey(addressOf(key), FAMILY.records), record), 'os', () => {});
  await node.run(engine.flush());
  const events = [];
  engine.events.subscribe(({ type }) => events.push(type));
  const slots = Array.from({ length: 200 }, (_, slot) => slot);
  const copies = { leaving: 0, toDrop: () => slots.splice(0), drop: () => () => {} };
  const formerSlots = new FormerSlots({ ...node, copies, generations: node.keyspaces, timers: node.time });
  formerSlots.wake();
  for (let i = 0; i < 4; i++) {
    node.time.advance(5);
    node.settle();
  }
  formerSlots.stop();
  await node.run(engine.settled());
  expect(events).toContain('excision');
  expect(keys.filter((key) => replica.read(addressOf(key)))).toEqual([]);
  expect(node.hintsFor('n2', { count: 9, bytes: 9999 }).map((each) => textOf(each.record))).toEqual(['v']);
});

it('corruption that stops a drop is reported, so that its repair does not wait for the scrub', async () => {
  const node = await LocalNode.start({ members: 3 });
  const error = new LsmError('LSM_CORRUPTION', 'bad block', { file: '000009.sst', kind: 'block' });
  const reported = [];
  node.engine.report = (each) => reported.push(each);
  node.engine.cursor = () => {
    throw error;
  };
  const copies = { leaving: 1, toDrop: () => [7] };
  const formerSlots = new FormerSlots({ ...node, copies, generations: node.keyspaces, timers: node.time });
  formerSlots.wake();
  node.time.advance(5);
  node.settle();
  formerSlots.stop();
  expect(reported).toContain(error);
});
