import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { compareKeys } from '../../src/encoding/key-order.ts';
import { Block } from '../../src/sstable/block.ts';
import { BlockBuilder } from '../../src/sstable/block-builder.ts';
import { BlockIterator } from '../../src/sstable/block-iterator.ts';
import { keyDirectoryOf } from '../../src/sstable/key-directory.ts';
import { entry, sortEntries } from './table-fixtures.ts';

const bytes = fc.array(fc.constantFrom(0, 1, 127, 128, 255), { maxLength: 5 });
const keys = fc.uniqueArray(fc.tuple(bytes, fc.nat(2)), { minLength: 1, maxLength: 40, selector: JSON.stringify });

function blockOf(entries: readonly { key: Buffer; value: Buffer }[], restartInterval = 16): Block {
  const builder = new BlockBuilder(restartInterval);
  for (const { key, value } of entries) builder.add(key, value);
  return new Block(builder.finish());
}

test('a seek by the directory ends at the first entry at or after the key', async () => {
  await fc.assert(
    fc.property(keys, keys, fc.constantFrom(1, 3, 16), (stored, others, restartInterval) => {
      const entriesOf = (list: typeof stored) =>
        list.map(([key, sequence]) => entry(Buffer.from(key), sequence, 'v'.repeat(50)));
      const entries = sortEntries(entriesOf(stored));
      const block = blockOf(entries, restartInterval);
      block.directory = keyDirectoryOf(block);
      expect(block.directory).toBeDefined();
      const iterator = new BlockIterator();
      iterator.reset(block);
      for (const { key } of [...entries, ...entriesOf(others)]) {
        iterator.seek(key);
        const expected = entries.find((each) => compareKeys(each.key, key) >= 0)?.key;
        expect(iterator.valid() ? iterator.key().toString('hex') : undefined).toBe(expected?.toString('hex'));
      }
    }),
  );
});

test.each([
  ['a long key', [entry('k'.repeat(256), 1, 'v'.repeat(4000))]],
  ['an offset above 64 KiB', [entry('a', 1, 'v'.repeat(70_000)), entry('b', 1, 'v')]],
  ['small entries', [entry('a', 1, ''), entry('b', 1, '')]],
])('a block with %s gets no directory', (_, entries) => {
  expect(keyDirectoryOf(blockOf(entries))).toBeUndefined();
});
