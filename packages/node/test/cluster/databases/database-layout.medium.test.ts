import { parseInitialMembers, Ring } from '@kvd/ring';
import { describe, expect, it } from 'vitest';
import { layoutOf, nextGeneration, onlySlotOf } from '../../../src/cluster/databases/database-layout.ts';
import { databasesOf } from '../../../src/settings/config.ts';
import { Client } from '../../client.ts';
import { DriverCluster } from '../../driver-cluster.ts';

describe('generations', () => {
  it('those of earlier releases are spread, and a flush raises them by one', () => {
    for (const generation of [0, 1, 2, 3, 1001]) {
      expect([layoutOf(generation).name, nextGeneration(generation)]).toEqual(['spread', generation + 1]);
    }
  });

  it('always rise, and keep their layout unless another is asked for', () => {
    let [generation, layout] = [0, 'spread'];
    for (const asked of ['single-slot', undefined, undefined, 'spread', undefined, 'single-slot', 'single-slot']) {
      const next = nextGeneration(generation, asked);
      layout = asked ?? layout;
      expect([next > generation, layoutOf(next).name]).toEqual([true, layout]);
      generation = next;
    }
  });

  it.each([2, 3, 5])('consecutive databases have different first owners among %i nodes', (nodes) => {
    const members = Array.from({ length: nodes }, (_, i) => `node${i}=10.0.0.${i}:7379`).join(',');
    const ring = Ring.initial(parseInitialMembers(members), { replicas: 3 });
    const firstOwner = (database) => ring.row(onlySlotOf(database, nextGeneration(0, 'single-slot')))[0];
    for (let from = 0; from + nodes <= 16; from++) {
      expect(new Set(Array.from({ length: nodes }, (_, i) => firstOwner(from + i))).size).toBe(nodes);
    }
  });
});

describe('KVD.DATABASE', () => {
  async function inDatabaseOne() {
    const cluster = await DriverCluster.start(5);
    // These nodes have no client port, which would serve their reports.
    const report = JSON.stringify({ keysByDatabase: {}, hintsPending: {}, longWrites: 0 });
    for (const { entry } of cluster.nodes.values()) entry.reports.own = () => report;
    const clients = ['n1', 'n2'].map((node) => new Client(cluster, node));
    for (const client of clients) client.run('SELECT', '1');
    return { cluster, one: clients[0], other: clients[1] };
  }
  const slotOf = (client, key) => JSON.parse(client.run('KVD.LOCATE', key)).slot;

  it('puts all keys in one slot at every node, also after a flush, and only in that database', async () => {
    const { one, other } = await inDatabaseOne();
    expect(one.run('KVD.DATABASE', 'SET', '1', 'single-slot')).toBe('OK');
    for (let round = 0; round < 2; round++) {
      expect([slotOf(other, 'a'), slotOf(other, 'b')]).toEqual([200, 200]);
      expect(one.run('SET', 'a', '1')).toBe('OK');
      expect([other.run('GET', 'a'), other.run('DBSIZE')]).toEqual(['1', 1]);
      expect(other.run('FLUSHALL')).toBe('OK');
    }
    expect(other.run('KVD.DATABASE', 'LIST').slice(0, 2)).toMatchObject([
      { database: 0, layout: 'spread', slot: null, owners: [] },
      { database: 1, layout: 'single-slot', slot: 200, owners: ['n3', expect.any(String), expect.any(String)] },
    ]);
    expect(one.run('KVD.DATABASE', 'SET', '1', 'spread')).toBe('OK');
    expect(slotOf(other, 'a')).toBe(15495);
  });

  it('leaves a database that has keys as it is', async () => {
    const { one, other } = await inDatabaseOne();
    one.run('SET', 'a', '1');
    expect(other.run('KVD.DATABASE', 'SET', '1', 'single-slot')).toMatch(/database 1 has 1 key, .* FLUSHDB/);
    expect(other.run('KVD.DATABASE', 'SET', '1', 'spread')).toBe('OK');
    expect(other.run('GET', 'a')).toBe('1');
  });

  it('needs all members', async () => {
    const { cluster, one } = await inDatabaseOne();
    cluster.cut('n5');
    expect(one.run('KVD.DATABASE', 'SET', '1', 'single-slot')).toMatch(/CLUSTERDOWN.*n5 did not answer/);
    expect(slotOf(one, 'a')).toBe(15495);
  });

  it('explains wrong arguments', async () => {
    const { one } = await inDatabaseOne();
    expect(one.run('KVD.DATABASE', 'SET', '16', 'spread')).toMatch(/out of range/);
    expect(one.run('KVD.DATABASE', 'SET', '1', 'single')).toMatch(/SINGLE-SLOT or SPREAD/);
  });
});

it('reads lists of databases', () => {
  expect([databasesOf(''), databasesOf('3, 1,1'), databasesOf('13-15,0')]).toEqual([[], [1, 3], [0, 13, 14, 15]]);
  for (const text of ['16', '3-1', 'one', '1,']) expect(() => databasesOf(text)).toThrow(/numbers from 0 to 15/);
});
