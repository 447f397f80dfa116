/** A node whose engine keeps the rest of its disk for itself (LSM_NO_SPACE): certainly nothing was written, and others write. */
import { LsmError } from '@kvd/lsm';
import { expect, it } from 'vitest';
import { commandsAtCoordinator } from '../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../src/database/executor/open-reads.ts';
import { ClusterClient } from './cluster-client.ts';
import { DriverCluster } from './driver-cluster.ts';

const FULL = new LsmError('LSM_NO_SPACE', 'the disk is nearly full: nothing was written');

it('a first owner without room leaves its writes to the next coordinator, and gets them once it has room', async () => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  cluster.tickAll();
  const [first, second] = cluster.rowOf('a') as [string, string, string];
  const restore = cluster.node(first).local.refuseCommits(FULL);
  const outcomes = cluster.node(first).write('a', '1');
  cluster.settle();
  expect(outcomes).toMatchObject([{ status: 'ok', acknowledged: 2 }]);
  expect(cluster.node(second).local.replica.counters.coordinated).toBe(1);
  restore();
  cluster.advance(5000);
  expect(cluster.node(first).local.read('a')).toBe('1');
});

it('a cluster without room takes what makes room: deletes and smaller values, which replicas take too', async () => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  cluster.tickAll();
  for (const key of ['a', 'b']) cluster.node('n1').write(key, 'x'.repeat(1000));
  cluster.settle();
  for (const { local } of cluster.nodes.values())
    local.refuseCommits(FULL, (batch) => !batch.isOnlyDeletes && !batch.isEssential);
  const outcomes = [
    cluster.node('n1').run('a', { type: 'delete', supersedes: 'held' }),
    cluster.node('n1').write('b', 'small'),
    cluster.node('n1').write('c', 'new'),
  ];
  cluster.settle();
  expect(outcomes).toMatchObject([[{ status: 'ok' }], [{ status: 'ok' }], [{ status: 'failed', reason: 'overload' }]]);
  for (const { local } of cluster.nodes.values()) expect(local.read('b')).toBe('small');
});

it('a cluster without room says that nothing was written', async () => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  for (const { local } of cluster.nodes.values()) local.refuseCommits(FULL);
  const outcomes = cluster.node('n1').run('a', { type: 'add', delta: 1n });
  cluster.settle();
  expect(outcomes).toMatchObject([
    { status: 'failed', reason: 'overload', detail: expect.stringContaining('nearly full') },
  ]);
});

it('a node that says that it has room again is given within seconds what it refused for minutes', async () => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  cluster.tickAll();
  const [first, , third] = cluster.rowOf('a') as [string, string, string];
  const {
    local,
    cluster: { membership },
  } = cluster.node(third);
  const waiting = () => cluster.node(first).local.hints.slotsOf(third);
  const restore = local.refuseCommits(FULL);
  membership.setHealth('READ_ONLY');
  cluster.node(first).write('a', '1');
  cluster.settle();
  cluster.advance(100_000);
  restore();
  expect(waiting()).toBe(1);
  membership.setHealth('OK');
  cluster.advance(4000);
  expect([waiting(), local.read('a')]).toEqual([0, '1']);
});

it.each(['DEL h', 'DEL h {h}s', 'HDEL h f', 'DEL {h}s'])(
  'a full node takes %s, whose tombstones are larger than the data',
  async (line) => {
    const cluster = await DriverCluster.start(1);
    const {
      local,
      executorServices,
      cluster: { membership },
    } = cluster.node('n1');
    local.commands = commandsAtCoordinator(
      executorServices,
      new OpenReads({ timers: cluster.time, clock: cluster.time }),
    );
    const client = new ClusterClient(cluster, 'n1');
    client.say('HSET', 'h', 'f', '', 'g', '');
    client.say('SET', '{h}s', '');
    local.refuseCommits(FULL, (batch) => !batch.isOnlyDeletes && !batch.isEssential);
    membership.setHealth('READ_ONLY');
    expect(client.say(...line.split(' '))).not.toMatch(/^-/);
    expect(client.say('HSET', 'h', 'new', 'value')).toMatch(/^-TRYAGAIN/);
  },
);
