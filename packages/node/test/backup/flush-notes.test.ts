import { expect, test } from 'vitest';
import { ofLeastValuableFolder, surplusOf } from '../../src/backup/flush-notes.ts';

/** Each has six shards in two checkpoints. */
const flushes = [900, 1, 50, 50, 50].map((keys, i) =>
  Array.from({ length: 6 }, (_, shard) => ({ id: `${i}`, shard, keys, isEmpty: false, folder: 2 * i + (shard % 2) })),
);

test('the shards of one flush count once, and are given up together', () => {
  expect(surplusOf(flushes.slice(1).flat())).toEqual([]);
  expect(surplusOf(flushes.flat())).toEqual(flushes[1]);
  expect(ofLeastValuableFolder(flushes.flat())).toEqual(flushes[1]);
});
