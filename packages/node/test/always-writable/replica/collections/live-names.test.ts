import { FAMILY, storageKey, VersionVector } from '@kvd/replication';
import { expect, test } from 'vitest';
import { findNames } from '../../../../src/always-writable/replica/collections/live-names.ts';
import { addressOf } from '../local-node.ts';
import { written } from '../records.ts';

test('a search for names that a read has interrupted skips no element', () => {
  const address = addressOf('key');
  const keys = ['a', 'b'].map((name) => storageKey(address, FAMILY.records, Buffer.from(name)));
  let reads = 0;
  const cursor = ({ gt }) => {
    const left = keys.filter((key) => key.compare(gt) > 0);
    return {
      next() {
        this.key = left.shift();
        return this.key !== undefined;
      },
      isValueLoaded: true,
      get valueView() {
        if (++reads === 2) throw new Error('interrupted');
        return written('value');
      },
      [Symbol.dispose]() {},
    };
  };
  const known = { live: 2, stored: 1000, removed: VersionVector.EMPTY };
  expect(() => findNames({ cursor }, address, known)).toThrow('interrupted');
  findNames({ cursor }, address, known);
  expect(known.names).toEqual({ sorted: ['a', 'b'], lookedUpTo: undefined });
});
