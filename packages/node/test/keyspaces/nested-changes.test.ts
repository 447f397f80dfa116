/** Goal: a change that is asked for within the answer to one that was refused, as the next command of a pipeline is, is not overwritten. */
import { expect, it } from 'vitest';
import { execute } from '../execute.ts';
import { ClusterClient } from '../cluster-client.ts';
import { DriverCluster } from '../driver-cluster.ts';
import { LocalNode } from '../always-writable/replica/local-node.ts';

it('a database that was emptied stays so', async () => {
  const node = await LocalNode.start();
  const { keyspaces } = node;
  const set = (prefix: string): void =>
    keyspaces.change(
      (table, stamp) => table.withSettings({ prefix: Buffer.from(prefix), settings: { rule: 'lww' }, ...stamp }),
      () => {},
    );
  const seen: number[] = [];
  keyspaces.onGeneration((_, generation) => seen.push(generation));
  let flushed: unknown = 'not yet';
  set('a');
  // While that is on its way to the disk: one that cannot be made, and another.
  keyspaces.change(
    () => {
      throw new Error('no such thing');
    },
    () =>
      keyspaces.change(
        (table) => table.withGeneration(0, 1),
        (error) => (flushed = error),
      ),
  );
  set('b');
  node.settle();
  expect(flushed).toBeUndefined();
  expect([keyspaces.generationOf(0), seen]).toEqual([1, [1]]);
});

it('what a pipeline has flushed behind a setting that is refused stays away', async () => {
  const cluster = await DriverCluster.start(1);
  cluster.agree();
  const client = new ClusterClient(cluster, 'n1');
  client.say('SET', 'k', 'before');
  const others = new ClusterClient(cluster, 'n1');
  others.begin('KVD.KEYSPACE', 'SET', 'PREFIX', 'a', 'RULE', 'lww');
  let flushed: unknown;
  // As clients/command-scheduler.ts does it: what is to run alone begins when all before it is answered.
  const next = (): void =>
    execute(cluster.node('n1').entry, client.session, [Buffer.from('FLUSHALL')], (value) => (flushed = value));
  const bad = ['KVD.KEYSPACE', 'SET', 'PREFIX', 'b', 'R', '3'].map((word) => Buffer.from(word));
  let refused: unknown;
  execute(cluster.node('n1').entry, client.session, bad, (value) => {
    refused = value;
    next();
  });
  others.begin('KVD.KEYSPACE', 'SET', 'PREFIX', 'c', 'RULE', 'lww');
  cluster.settle();
  expect(JSON.stringify(refused)).toContain('ERR kvd');
  expect(JSON.stringify(flushed)).toContain('OK');
  expect(client.say('GET', 'k')).toBe('(nil)');
});
