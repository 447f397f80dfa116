/** Commands that only read run at the coordinator after a pre-read, and never enter the write coordinator or the log. */
import { sequenceResults } from '@kvd/replication';
import { expect, it, vi } from 'vitest';
import { commandsAtCoordinator } from '../../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { DriverCluster } from '../../../driver-cluster.ts';
import { bareServices } from '../../../fakes/bare-services.ts';

const commands = (line, isReadOnly) => ({
  type: 'commands',
  commands: [line.split(' ').map((word) => Buffer.from(word))],
  protocol: 2,
  isReadOnly,
  watched: [],
});

/** Three nodes in sync, and a hash of two fields whose first owner is n1. */
async function start() {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  for (const id of ['n1', 'n2', 'n3']) cluster.node(id).local.commands = commandsAtCoordinator(bareServices);
  const key = Array.from({ length: 50 }, (_, i) => `k${i}`).find((each) => cluster.rowOf(each)[0] === 'n1');
  cluster.node('n1').run(key, commands(`HSET ${key} a 1 b 2`, false));
  cluster.settle();
  cluster.said.length = 0;
  const count = (id, consistency = {}) => cluster.node(id).run(key, commands(`HLEN ${key}`, true), consistency);
  const sent = () => [...new Set(cluster.said.map(({ message }) => message.kind))].sort();
  return { cluster, count, sent };
}

const replyOf = ([outcome]) => String(sequenceResults(outcome.result)[0].value);

it.each([
  ['n1', 2, ['fetch', 'fetch-reply']],
  ['n2', 2, ['forward-batch', 'forward-batch-reply']],
  ['n2', 3, ['fetch', 'fetch-reply', 'forward-batch', 'forward-batch-reply']],
])('a read through %s rests on %i replicas, and writes nothing', async (entry, r, messages) => {
  const { cluster, count, sent } = await start();
  const { machines, local } = cluster.node('n1');
  const before = { ...machines.writes.counters };
  const commit = vi.spyOn(local.engine, 'commit');
  const outcomes = count(entry, { r });
  cluster.settle();
  expect(replyOf(outcomes)).toBe(':2\r\n');
  expect(sent()).toEqual(messages);
  expect(machines.writes.counters).toEqual(before);
  expect(commit).not.toHaveBeenCalled();
});

it('with R=1 a current coordinator answers alone', async () => {
  const { cluster, count, sent } = await start();
  const outcomes = count('n1', { r: 1 });
  cluster.settle();
  expect([replyOf(outcomes), sent()]).toEqual([':2\r\n', []]);
});

it('a read fails when its replicas are lost while it waits', async () => {
  const { cluster, count } = await start();
  const outcomes = count('n1');
  cluster.cut('n1');
  cluster.settle();
  expect(outcomes).toMatchObject([{ status: 'failed', reason: 'unreachable' }]);
  expect(cluster.node('n1').machines.inFlight).toBe(0);
});

it('a read ends when its node stops', async () => {
  const { cluster, count } = await start();
  const outcomes = count('n1');
  cluster.node('n1').driver.stop();
  expect(outcomes).toMatchObject([{ status: 'failed', reason: 'stopping' }]);
});

it('a strict read still gives W owners what it has read', async () => {
  const { cluster, count } = await start();
  const { counters } = cluster.node('n1').machines.writes;
  const { ok } = counters;
  const outcomes = count('n1', { mode: 'strict' });
  cluster.settle();
  expect([replyOf(outcomes), counters.ok]).toEqual([':2\r\n', ok + 1]);
});
