import { encodeAddress, elementAddress } from '@kvd/replication';
import { beforeEach, expect, test } from 'vitest';
import { nextGeneration } from '../../../src/cluster/databases/database-layout.ts';
import { Receipts } from '../../../src/always-writable/retries/receipts.ts';

const SLOT = 200;
const addressOf = (key, generation = nextGeneration(0, 'single-slot')) =>
  encodeAddress({ slot: SLOT, keyspace: 1, generation, key: Buffer.from(key), subkey: Buffer.alloc(0) });
const [QUEUE, OTHER] = [addressOf('queue'), addressOf('other')];

let now = 0;
let [coordinator, replica] = [];

/** The coordinator runs request `n`. */
const issue = (n, address = QUEUE) =>
  coordinator.issue(
    { slot: address.readUInt16BE(), address, origin: { id: { entry: 'e' } }, n },
    Buffer.from(`reply ${n}`),
  );

function deliver(n, bytes = 100) {
  now++;
  replica.received('a', SLOT, issue(n), Buffer.alloc(bytes, n), false);
}

beforeEach(() => {
  now = 10;
  [coordinator, replica] = [new Receipts(() => now), new Receipts(() => now)];
  deliver(1);
});

test('a spread database has no receipts', () => {
  expect(issue(2, addressOf('queue', 0))).toBeUndefined();
  expect(replica.isUnseen(addressOf('queue', 0), now + 1)).toBe(false);
});

test('a replica vouches only for requests sent after its first receipt', () => {
  deliver(2);
  expect([11, 12].map((since) => replica.isUnseen(QUEUE, since))).toEqual([false, true]);
  expect(coordinator.isUnseen(QUEUE, 12)).toBe(false);
});

test.each([
  ['a missed bundle', () => issue(2) && deliver(3)],
  ['a bundle that is too large to keep', () => deliver(2, 300_000)],
  ['a failed commit', () => ++now && replica.clear()],
  [
    'an element that came without a receipt',
    () => ++now && replica.changed(elementAddress(QUEUE, 1, Buffer.from('x'))),
  ],
])('after %s it vouches only for later requests', (_, event) => {
  event();
  expect([now, now + 1].map((since) => replica.isUnseen(QUEUE, since))).toEqual([false, true]);
});

test('a record without a receipt leaves the other keys alone', () => {
  now++;
  replica.changed(OTHER);
  expect(replica.isUnseen(QUEUE, now)).toBe(true);
});

test('old bundles are forgotten, and their requests are never taken for unseen', () => {
  const numbers = Array.from({ length: 100 }, (_, i) => i + 2);
  for (const n of numbers) deliver(n, 100_000);
  const [kept, forgotten] = [true, false].map((is) => numbers.filter((n) => is === !!replica.find({ entry: 'e', n })));
  expect(kept.length).toBeGreaterThan(20);
  expect(kept.length).toBeLessThan(43);
  // Request n was sent, at the latest, when it arrived.
  expect(forgotten.filter((n) => replica.isUnseen(QUEUE, 10 + n))).toEqual([]);
  expect(replica.isUnseen(QUEUE, 10 + kept[1])).toBe(true);
});

test('a request that two coordinators have run has no certain reply', () => {
  replica.received('b', SLOT, issue(1), Buffer.from('another run'), false);
  expect(replica.find({ entry: 'e', n: 1 }).isOvertaken).toBe(true);
});
