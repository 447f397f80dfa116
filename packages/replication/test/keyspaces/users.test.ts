import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { KeyspaceTable } from '../../src/keyspaces/table.ts';
import { USER_DEFINITIONS_BYTES_MAX } from '../../src/keyspaces/users.ts';

const change = fc.record({
  name: fc.constantFrom('a', 'b', 'ÿ'),
  definition: fc.constantFrom('', '{}', '{"x":1}'),
  hybridTime: fc.nat(3),
  actor: fc.constantFrom('n1', 'n2'),
});
const tables = fc
  .array(change, { maxLength: 5 })
  .map((all) => all.reduce((table, line) => table.withUser(line), KeyspaceTable.EMPTY));

test('tables with users merge to the same bytes in any order, and decode to themselves', async () => {
  const property = fc.property(tables, tables, tables, (a, b, c) => {
    const merged = a.merge(b).merge(c);
    expect(merged.encode()).toEqual(c.merge(b.merge(a)).encode());
    expect(merged.merge(a)).toBe(merged);
    expect(KeyspaceTable.decode(merged.encode()).users).toEqual(merged.users);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test('other changes keep the users, and a table without users keeps format 1', () => {
  const stamp = { hybridTime: 1, actor: 'n1' };
  const others = (table) =>
    table.withGeneration(1, 1).withSettings({ prefix: Buffer.from('p'), settings: { r: 1 }, ...stamp });
  const table = others(KeyspaceTable.EMPTY.withUser({ name: 'a', definition: '{}', ...stamp }));
  expect([[...table.users.keys()], table.encode()[0], others(KeyspaceTable.EMPTY).encode()[0]]).toEqual([['a'], 2, 1]);
});

test('at the limit a user can be deleted, but none added', () => {
  const stamp = { hybridTime: 1, actor: 'n1' };
  const full = KeyspaceTable.EMPTY.withUser({
    name: 'a',
    definition: 'x'.repeat(USER_DEFINITIONS_BYTES_MAX),
    ...stamp,
  });
  expect(() => full.withUser({ name: 'b', definition: '{}', ...stamp })).toThrow(/delete some/);
  expect(full.withUser({ name: 'a', definition: '', ...stamp }).users.get('a')).toMatchObject({
    version: 2,
    definition: '',
  });
});
