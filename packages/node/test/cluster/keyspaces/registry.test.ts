import { WriteBatch } from '@kvd/lsm';
import { FAMILY, KeyspaceTable, localKey } from '@kvd/replication';
import { describe, expect, it } from 'vitest';
import { KeyspaceRegistry } from '../../../src/cluster/keyspaces/registry.ts';
import { addressOf, LocalNode } from '../../always-writable/replica/local-node.ts';

const set = (prefix: string) => (table: KeyspaceTable, stamp: { hybridTime: number; actor: string }) =>
  table.withSettings({ prefix: Buffer.from(prefix), settings: { rule: 'lww' }, ...stamp });

const prefixes = (table: KeyspaceTable): string[] => table.entries.map(({ prefix }) => Buffer.from(prefix).toString());

describe('the keyspace table of a node', () => {
  it('is what was durable, after a crash at any moment', async () => {
    const node = await LocalNode.start();
    const told: string[] = [];
    node.keyspaces.change(set('a'), () => told.push('a'));
    node.settle();
    node.keyspaces.change(set('b'), () => told.push('b'));
    node.turn();
    expect(prefixes(node.keyspaces.table)).toEqual(['a']);
    expect(node.keyspaces.ruleOf(addressOf('b'))).toBe('siblings');
    expect(told).toEqual(['a']);
    node.crash();
    await node.open();
    expect(prefixes(node.keyspaces.table)).toEqual(['a']);
  });

  it('takes in, in one commit, all that comes while another is under way, each over the one before', async () => {
    const node = await LocalNode.start();
    const told: string[] = [];
    const tables = new Set<KeyspaceTable>();
    const note = (what: string, table: KeyspaceTable): void => {
      told.push(what);
      tables.add(table);
    };
    for (const prefix of ['a', 'b', 'b']) node.keyspaces.change(set(prefix), (_, table) => note(prefix, table));
    node.keyspaces.merge(KeyspaceTable.EMPTY.withGeneration(3, 2), (_, table) =>
      note(`generation ${table.generationOf(3)}`, table),
    );
    node.settle();
    expect(told).toEqual(['a', 'b', 'b', 'generation 2']);
    expect(tables.size).toBe(2);
    expect(node.keyspaces.table.entries.map(({ version }) => version)).toEqual([1, 2]);
  });

  it('tells of generations that have risen before it answers who has asked for it', async () => {
    const node = await LocalNode.start();
    const told: string[] = [];
    node.keyspaces.onGeneration((database, generation) => told.push(`${database}: ${generation}`));
    node.keyspaces.change(
      (table) => table.withGeneration(2, 1),
      () => told.push('done'),
    );
    node.settle();
    expect(told).toEqual(['2: 1', 'done']);
  });

  it('answers at once when there is nothing to change, and tells nobody', async () => {
    const node = await LocalNode.start();
    const told: string[] = [];
    node.keyspaces.onGeneration(() => told.push('generation'));
    node.keyspaces.merge(KeyspaceTable.EMPTY, () => told.push('done'));
    expect(told).toEqual(['done']);
  });

  it('leaves out a change that cannot be made, and makes the others', async () => {
    const node = await LocalNode.start();
    const errors: (string | undefined)[] = [];
    const note = (error: Error | undefined): void => void errors.push(error?.message);
    node.keyspaces.change(set('a'), note);
    node.keyspaces.change(() => {
      throw new Error('no such thing');
    }, note);
    node.keyspaces.change(set('b'), note);
    node.settle();
    expect(errors.sort()).toEqual(['no such thing', undefined, undefined]);
    expect(prefixes(node.keyspaces.table)).toEqual(['a', 'b']);
  });

  it('that cannot be read lets no node start', async () => {
    const node = await LocalNode.start();
    const batch = new WriteBatch().put(localKey(FAMILY.nodeState, Buffer.from('keyspaces')), Buffer.of(1, 9));
    await node.run(node.engine.write(batch, { durability: 'sync' }));
    const again = () => new KeyspaceRegistry({ engine: node.engine, self: 'n1', hybridNow: () => 1 });
    expect(again).toThrow(expect.objectContaining({ code: 'NODE_BAD_STATE' }));
  });
});
