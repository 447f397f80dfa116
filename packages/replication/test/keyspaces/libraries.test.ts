import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LIBRARIES_BYTES_MAX } from '../../src/keyspaces/libraries.ts';
import { KeyspaceTable } from '../../src/keyspaces/table.ts';

const change = fc.record({
  name: fc.constantFrom('a', 'b'),
  definition: fc.constantFrom('', 'x', 'y'),
  hybridTime: fc.nat(3),
  actor: fc.constantFrom('n1', 'n2'),
});
const apply = (table, [method, line]) =>
  table[method](method === 'withLibraries' ? [{ ...line, code: Buffer.from(line.definition) }] : line);
const tables = fc
  .array(fc.tuple(fc.constantFrom('withUser', 'withLibraries', 'withClusterSetting'), change), { maxLength: 5 })
  .map((all) => all.reduce(apply, KeyspaceTable.EMPTY));

test('tables with libraries, users and cluster settings merge to the same bytes in any order, and decode to themselves', async () => {
  const property = fc.property(tables, tables, tables, (a, b, c) => {
    const merged = a.merge(b).merge(c);
    expect(merged.encode()).toEqual(c.merge(b.merge(a)).encode());
    const { users, libraries, clusterSettings } = KeyspaceTable.decode(merged.withGeneration(1, 1).encode());
    expect([users, libraries, clusterSettings]).toEqual([merged.users, merged.libraries, merged.clusterSettings]);
  });
  await fc.assert(property);
});

test('a table that a merge has taken over the limit may shrink, but not grow', () => {
  const line = (name, share) => ({
    name,
    definition: 'x',
    code: Buffer.alloc(LIBRARIES_BYTES_MAX * share),
    hybridTime: 1,
    actor: 'n1',
  });
  const [one, other] = ['a', 'b'].map((name) => KeyspaceTable.EMPTY.withLibraries([line(name, 0.75)]));
  expect(() => one.merge(other).withLibraries([line('c', 0)])).toThrow('delete some');
  expect(one.merge(other).withLibraries([line('a', 0.5)]).libraries.size).toBe(2);
});
