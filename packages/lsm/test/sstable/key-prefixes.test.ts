import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Block, restartsBefore } from '../../src/sstable/block.ts';
import { BlockBuilder } from '../../src/sstable/block-builder.ts';
import { KeyPrefixes } from '../../src/sstable/key-prefixes.ts';
import { entry, sortEntries } from './table-fixtures.ts';

const bytes = (maxLength: number) => fc.array(fc.constantFrom(0, 1, 127, 128, 255), { maxLength });
const keys = fc.uniqueArray(fc.tuple(bytes(6), fc.nat(2)), { minLength: 1, maxLength: 40, selector: JSON.stringify });

test('a search by prefixes finds the same entry as a search by keys', async () => {
  await fc.assert(
    fc.property(bytes(3), keys, keys, (shared, stored, others) => {
      const withPrefix = (prefix: number[], list: typeof stored) =>
        list.map(([key, sequence]) => entry(Buffer.from([...prefix, ...key]), sequence));
      const entries = sortEntries(withPrefix(shared, stored));
      const builder = new BlockBuilder(1);
      for (const { key, value } of entries) builder.add(key, value);
      const block = new Block(builder.finish());
      const prefixes = new KeyPrefixes(block);
      for (const { key } of [...entries, ...withPrefix(shared, others), ...withPrefix([], others)]) {
        expect(prefixes.restartsBefore(key)).toBe(restartsBefore(block, key));
      }
    }),
  );
});
