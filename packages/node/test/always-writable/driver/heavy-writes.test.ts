import { expect, it } from 'vitest';
import { DriverCluster } from '../../driver-cluster.ts';

it.each([
  [1000, false],
  [5e6, true],
])('a node that has stored %i bytes extends timeouts: %s', async (bytes, isBusy) => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  const node = cluster.node(cluster.rowOf('k')[0]);
  cluster.isLate = ({ message }) => message.kind === 'replicate-reply';
  const startMs = cluster.time.monotonicMs();
  node.write('k', 'v'.repeat(bytes));
  cluster.advance(1500);
  expect(node.quorum.busyMs(5000) >= startMs).toBe(isBusy);
});
