/**
 * A directory of version 0.1 has a leaf beside the records of each slot, no counts and no expiry index. It opens with the same leaves, and
 * is counted in the background while records are written, through crashes.
 */
import { WriteBatch } from '@kvd/lsm';
import {
  leafBytes,
  prefixEnd,
  SLOT_MAX,
  slotHashKey,
  slotOfAddress,
  localKey,
  FAMILY,
  storageKey,
} from '@kvd/replication';
import { expect, it } from 'vitest';
import { addressOf, LocalNode } from '../../replica/local-node.ts';

const KEYS = Array.from({ length: 900 }, (_, i) => `key ${i}`);
const START_MS = 1_700_000_000_000;
const ALL = [{ from: 0, to: SLOT_MAX }];

/** Takes away what 0.1 did not have, and puts back what it had. */
async function asVersion01(node: LocalNode): Promise<void> {
  const batch = new WriteBatch();
  for (const slot of new Set(KEYS.map((key) => slotOfAddress(addressOf(key))))) {
    const leaf = leafBytes(node.sums.leaf(slot));
    batch.put(slotHashKey({ slot, keyspace: 0, generation: 0 }, node.ring.replicas), leaf);
  }
  for (const name of ['sums/', 'due/', 'counted']) {
    const prefix = localKey(FAMILY.nodeState, Buffer.from(name));
    batch.deleteRange(prefix, prefixEnd(prefix) as Buffer);
  }
  node.engine.commit(batch, 'sync', () => {});
  node.settle();
  await node.restart();
}

it('a directory of version 0.1 keeps its leaves, and is counted beside writes and through crashes', async () => {
  const node = await LocalNode.start();
  for (const [i, key] of KEYS.entries()) {
    const lasting = { type: 'put', value: Buffer.from('v'), supersedes: 'held' } as const;
    node.coordinate(key, undefined, { operation: i % 3 === 0 ? { ...lasting, deadline: START_MS + 1000 } : lasting });
  }
  node.settle();
  const leaf = node.sums.sum(0, SLOT_MAX);
  expect(leaf).not.toEqual([0, 0, 0, 0]);
  await asVersion01(node);
  expect(node.sums.sum(0, SLOT_MAX)).toEqual(leaf);
  expect(node.keeper.progress).toBe(0);
  const progress: number[] = [];
  for (let step = 0; node.keeper.progress < 1; step++) {
    // Some of these are behind the frontier, some before it.
    for (const key of KEYS.slice(step * 20, step * 20 + 10)) node.coordinate(key, undefined);
    node.coordinate(`new ${step}`, 'v');
    node.time.advance(4);
    node.settle();
    progress.push(node.keeper.progress);
    if (step !== 1) continue;
    expect(node.keeper.keys(0, ALL, node.wallMs).keys).toBeGreaterThan(KEYS.length / 2);
    node.crash('random');
    await node.open();
  }
  expect(progress.length).toBeGreaterThan(3);
  const live = [...KEYS, ...progress.map((_, i) => `new ${i}`)].filter((key) => node.read(key) !== undefined);
  expect(node.keeper.keys(0, ALL, node.wallMs).keys).toBe(live.length);
  node.wallMs += 1000;
  const lasting = live.filter((key) => key.startsWith('new') || Number(key.slice(4)) % 3 !== 0);
  expect(node.keeper.keys(0, ALL, node.wallMs)).toEqual({ keys: lasting.length, expiring: 0 });
  node.expire();
  expect(node.keeper.keys(0, ALL, node.wallMs)).toEqual({ keys: lasting.length, expiring: 0 });
});

it('slots in which records were lost are counted anew, also when the node stops meanwhile', async () => {
  const node = await LocalNode.start();
  for (const key of KEYS) node.coordinate(key, 'v');
  node.settle();
  const lost = KEYS.filter((_, i) => i % 4 === 0).map((key) => addressOf(key));
  const batch = new WriteBatch();
  for (const address of lost) batch.delete(storageKey(address, FAMILY.records));
  node.engine.commit(batch, 'sync', () => {});
  node.counting.recount(new Set(lost.map((address) => slotOfAddress(address))));
  node.time.advance(4);
  node.settle();
  expect(node.keeper.keys(0, ALL, node.wallMs).keys).toBeGreaterThan(KEYS.length - lost.length);
  await node.restart();
  for (let step = 0; step < 20; step++) {
    node.coordinate(KEYS[0] as string, `${step}`);
    node.time.advance(4);
    node.settle();
  }
  expect(node.keeper.keys(0, ALL, node.wallMs).keys).toBe(KEYS.length - lost.length + 1);
  for (const address of lost) {
    const slot = slotOfAddress(address);
    expect(node.sums.leaf(slot)).toEqual(node.scannedLeaf(slot));
  }
});
