import { expect, test } from 'vitest';
import { firstSlotOfShard, placeShards, shardOfSlot } from '../../src/planning/shards.ts';

const membersOf = (count, more = (_i: number) => ({})) =>
  Array.from({ length: count }, (_, i) => ({
    id: `n${i}`,
    number: i + 1,
    host: `h${i}`,
    port: 1,
    peerPort: 2,
    weight: 1,
    ...more(i),
  }));
const place = (members, shards, seed = 1) => placeShards(members, { shards, replicas: 3, seed });
const countsOf = (members, seats) => members.map(({ id }) => seats.filter((seat) => seat === id).length);
const spanOf = (counts) => Math.max(...counts) - Math.min(...counts);

test.each([2, 3, 100, 256])('%i shards are adjacent ranges of slots', (shards) => {
  for (let shard = 1; shard <= shards; shard++) {
    const first = firstSlotOfShard(shard, shards);
    expect([shardOfSlot(first - 1, shards), shardOfSlot(first, shards)]).toEqual([shard - 1, shard]);
  }
  expect(firstSlotOfShard(shards, shards)).toBe(16_384);
});

test.each([3, 16, 32, 256])('equal members differ by at most one voter and one leader of %i shards', (shards) => {
  for (const count of [1, 2, 3, 4, 6, 9, 20]) {
    const members = membersOf(count);
    const rows = place(members, shards);
    expect(new Set(rows.map((row) => new Set(row).size))).toEqual(new Set([Math.min(3, count)]));
    expect(spanOf(countsOf(members, rows.flat()))).toBeLessThanOrEqual(1);
    expect(
      spanOf(
        countsOf(
          members,
          rows.map(([leader]) => leader),
        ),
      ),
    ).toBeLessThanOrEqual(1);
  }
});

test('shares follow the weights, and no zone has two voters of a shard', () => {
  const members = membersOf(6, (i) => ({ zone: `z${i % 3}`, weight: i < 3 ? 1 : 3 }));
  const rows = place(members, 48);
  expect(countsOf(members, rows.flat())).toEqual([12, 12, 12, 36, 36, 36]);
  expect(
    countsOf(
      members,
      rows.map(([leader]) => leader),
    ),
  ).toEqual([4, 4, 4, 12, 12, 12]);
  for (const row of rows) expect(row.map((id) => Number(id[1]) % 3).sort()).toEqual([0, 1, 2]);
});

test.each([32, 256])('a join or leave moves little more than it must of %i shards', (shards) => {
  let [moved, needed] = [0, 0];
  for (let count = 3; count < 10; count++) {
    const [before, after] = [count, count + 1].map((each) => place(membersOf(each), shards, count));
    moved += after.flatMap((row, shard) => row.filter((id) => !before[shard].includes(id))).length;
    needed += (3 * shards) / (count + 1);
  }
  expect(moved / needed).toBeLessThan(1.25);
});
