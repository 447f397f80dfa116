/** Many states in few batches must come to the same as one after the other, refusals and the sums of slots included. */
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { RefusedItem, ReplicaItem } from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { addressOf, LocalNode, replicateOf } from './local-node.ts';
import { written } from './records.ts';
import { sized } from '../../../../../test/size.ts';

const KEYS = ['a', 'b', '{a}c', '{a}d', 'e'];

interface Drawn {
  readonly key: string;
  readonly counter: number;
  readonly isCorrupt: boolean;
}

function itemOf({ key, counter, isCorrupt }: Drawn): ReplicaItem {
  const record = isCorrupt ? Buffer.from('no record') : written(`${key}${counter}`, { member: 3, counter });
  return { address: addressOf(key), record };
}

async function merged(items: readonly ReplicaItem[], perMessage: number) {
  const node = await LocalNode.start({ members: 3 });
  const refused: RefusedItem[] = [];
  for (let from = 0; from < items.length; from += perMessage) {
    const some = items.slice(from, from + perMessage);
    node.replica.merges.replicate('', replicateOf(addressOf('a'), Buffer.alloc(0), { items: some }), (_, these) => {
      refused.push(...these.map(({ item, reason }) => ({ item: from + item, reason })));
    });
    node.settle();
  }
  for (const key of KEYS) {
    const slot = slotOf(Buffer.from(key));
    expect(node.sums.leaf(slot)).toEqual(node.scannedLeaf(slot));
  }
  refused.sort((left, right) => left.item - right.item);
  return { records: KEYS.map((key) => node.replica.read(addressOf(key))?.toString('hex')), refused };
}

it('comes to the same records, sums and refusals as one state after the other', async () => {
  const drawn = fc.record({
    key: fc.constantFrom(...KEYS),
    counter: fc.integer({ min: 1, max: 9 }),
    isCorrupt: fc.nat(9).map((chance) => chance === 0),
  });
  await fc.assert(
    fc.property(fc.array(drawn, { maxLength: 40 }), async (draws) => {
      const items = draws.map(itemOf);
      expect(await merged(items, 40)).toEqual(await merged(items, 1));
    }),
    { numRuns: sized({ full: 30, short: 10 }) },
  );
});

it('a replica that is behind with its flushes refuses nothing, and answers once there is room (a bulk load ended in NOREPLICAS)', async () => {
  const node = await LocalNode.start({ engine: { memtableSizeBytes: 16_384, sealedMemtablesMax: 2 } });
  const told: string[] = [];
  let count = 0;
  while (node.engine.stats().sealedMemtables < 3 && count < 200) {
    const item = { address: addressOf(`k${count++}`), record: written('v'.repeat(1000)) };
    node.replica.merges.replicate('', replicateOf(item.address, item.record, { durability: 'memory' }), (reason) =>
      told.push(reason),
    );
  }
  expect(node.engine.stats().sealedMemtables).toBe(3);
  expect(told.length).toBeLessThan(count);
  node.settle();
  expect(told).toEqual(Array.from({ length: count }, () => ''));
});

it('so does a coordinator (200 clients that wrote 100 KB each were told TRYAGAIN after five seconds)', async () => {
  const node = await LocalNode.start({ engine: { memtableSizeBytes: 16_384, sealedMemtablesMax: 2 } });
  // Gets the node its first dots.
  const told = [node.coordinate('first', 'v')];
  node.settle();
  while (node.engine.stats().sealedMemtables < 3 && told.length < 200)
    told.push(node.coordinate(`k${told.length}`, 'v'.repeat(1000), { durability: 'memory' }));
  expect(node.engine.stats().sealedMemtables).toBe(3);
  expect(told.at(-1)?.events).toEqual(['merged']);
  node.settle();
  for (const { events } of told) expect(events).toEqual(['merged', 'stored']);
});

it('keeps no copy of a large message once it is stored', async () => {
  setFlagsFromString('--expose-gc');
  const node = await LocalNode.start({ members: 3 });
  const copies = [];
  const commit = node.engine.commit.bind(node.engine);
  node.engine.commit = (batch, ...rest) => {
    copies.push(new WeakRef(batch.payload().buffer));
    commit(batch, ...rest);
  };
  const receive = (): void => {
    const record = written('v'.repeat(5_000_000), { member: 3, counter: 1 });
    copies.push(new WeakRef(record.buffer));
    node.replica.merges.replicate('', replicateOf(addressOf('a'), record), () => {});
  };
  receive();
  node.settle();
  await setImmediate();
  runInNewContext('gc')();
  expect(copies.map((copy) => copy.deref()?.byteLength)).toEqual([undefined, undefined]);
  expect(node.replica.read(addressOf('a')).length).toBeGreaterThan(5_000_000);
});
