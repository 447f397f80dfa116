import { expect, it } from 'vitest';
import { DriverCluster } from '../../driver-cluster.ts';
import { textOf } from '../replica/local-node.ts';

it('a peer on an old directory can neither store its records here nor answer a read, until it has noticed', async () => {
  const cluster = await DriverCluster.start(3);
  const [restored, current, third] = cluster.rowOf('a').map((id) => cluster.node(id));
  restored.local.coordinate('a', 'deleted');
  restored.local.settle();
  cluster.cut(third.local.self);
  const report = { ringEpoch: 1, steps: [], stable: 0 };
  current.stable.adopt(500);
  current.stable.heard(restored.local.self, { ...report, said: 400 });
  cluster.isLate = ({ message }) => message.kind.startsWith('gossip');

  // The restored node's own read repairs the other owner.
  restored.read('a');
  const refused = current.read('a', { timeoutMs: 200 });
  cluster.advance(300);
  expect(current.local.read('a')).toBeUndefined();
  expect(refused).toMatchObject([{ status: 'failed' }]);

  current.stable.heard(restored.local.self, { ...report, said: 500 });
  const [answered] = [current.read('a'), cluster.settle()];
  expect(answered.map((outcome) => outcome.status === 'ok' && textOf(outcome.record))).toEqual(['deleted']);
});
