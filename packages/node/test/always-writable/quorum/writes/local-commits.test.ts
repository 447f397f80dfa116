import { expect, it } from 'vitest';
import { DriverCluster } from '../../../driver-cluster.ts';

it('answers each write of a shared commit once, although some are refused and others have to wait', async () => {
  const cluster = await DriverCluster.start(6);
  cluster.agree();
  const keys = Array.from({ length: 180 }, (_, i) => `key${i}`).filter((key) => cluster.rowOf(key)[0] === 'n1');
  const large = { type: 'put', value: Buffer.alloc(20_000), supersedes: 'held' };
  const invalid = { type: 'add-float', delta: 'x' };
  const outcomes = keys.map((key, i) => cluster.node(`n${2 + (i % 5)}`).run(key, i % 3 === 0 ? invalid : large));
  cluster.advance(100);
  expect(outcomes.map((all) => all.map(({ status, reason }) => reason ?? status))).toEqual(
    keys.map((_, i) => [i % 3 === 0 ? 'rejected' : 'ok']),
  );
});

it('runs the writes of a turn together, with one message to each peer, whatever their entry nodes and replicas', async () => {
  const cluster = await DriverCluster.start(6);
  cluster.agree();
  const keys = Array.from({ length: 180 }, (_, i) => `key${i}`).filter((key) => cluster.rowOf(key)[0] === 'n1');
  expect(new Set(keys.map((key) => cluster.rowOf(key).slice(0, 3).sort().join())).size).toBeGreaterThan(3);
  const { writes } = cluster.node('n1').parts.replica;
  const coordinate = writes.coordinate.bind(writes);
  const runs = [];
  writes.coordinate = (batch, durability) => {
    runs.push(batch.length);
    coordinate(batch, durability);
  };
  cluster.said.length = 0;
  const put = { type: 'put', value: Buffer.from('v'), supersedes: 'held', answer: 'presence' };
  const outcomes = keys.map((key, i) => cluster.node(`n${2 + (i % 5)}`).run(key, put));
  cluster.settle();
  expect(outcomes.flat().map(({ status }) => status)).toEqual(keys.map(() => 'ok'));
  expect(runs).toEqual([keys.length]);
  for (const [kind, end] of [
    ['replicate', 'to'],
    ['replicate-reply', 'from'],
  ]) {
    const peers = cluster.said.filter(({ message }) => message.kind === kind).map((sent) => sent[end]);
    expect(peers.sort()).toEqual(['n2', 'n3', 'n4', 'n5', 'n6']);
  }
});
