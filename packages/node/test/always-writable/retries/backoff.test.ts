import { expect, it } from 'vitest';
import { PASSED_OVER } from '../../../src/always-writable/requests/refusals.ts';
import { withRetries } from '../../../src/always-writable/retries/backoff.ts';
import { DriverCluster } from '../../driver-cluster.ts';

/** The request fails for that reason during the first `failsMs`. */
function run(reason: string, { failsMs, timeoutMs }: { failsMs: number; timeoutMs: number }, cause?) {
  const { time } = new DriverCluster();
  const startMs = time.monotonicMs();
  const elapsedMs = () => time.monotonicMs() - startMs;
  const result = { status: '', atMs: 0, latestDeadlineMs: 0 };
  withRetries<{ status: string; reason?: string }>(
    { clock: time, timers: time },
    timeoutMs,
    (leftMs, done) => {
      result.latestDeadlineMs = Math.max(result.latestDeadlineMs, elapsedMs() + leftMs);
      done(elapsedMs() < failsMs ? { status: 'failed', reason, cause } : { status: 'ok' });
    },
    ({ status }) => Object.assign(result, { status, atMs: elapsedMs() }),
    { resumedMs: -Infinity, busyMs: () => -Infinity, isShortageBrief: false },
  );
  for (let ms = 0; ms < 10_000; ms += 5) time.advance(5);
  return result;
}

it('a request waits for a replica that is being compared, within its timeout', () => {
  expect(run('filling', { failsMs: 3000, timeoutMs: 4000 })).toMatchObject({ status: 'ok', latestDeadlineMs: 4000 });
});

it.each(['filling', 'outdated'])('a short timeout holds while the failure is %s', (reason) => {
  const { status, atMs } = run(reason, { failsMs: Infinity, timeoutMs: 100 });
  expect(status).toBe('failed');
  expect(atMs).toBeLessThanOrEqual(100);
});

it('a write waits until its entry node and the owners agree on a coordinator', () => {
  expect(run('outdated', { failsMs: 2000, timeoutMs: 4000 }, PASSED_OVER.cause).status).toBe('ok');
});

it('other failures are final', () => {
  expect(run('unreachable', { failsMs: 10, timeoutMs: 4000 })).toMatchObject({ status: 'failed', atMs: 0 });
});

it('owners that are too busy for a pre-read delay the request', async () => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  cluster.isLate = ({ message }) => message.kind === 'fetch-reply';
  const outcomes = cluster.node(cluster.rowOf('a')[0]).write('a', 'v', { mode: 'strict', timeoutMs: 10_000 });
  cluster.advance(2500);
  cluster.isLate = () => false;
  cluster.advance(3000);
  expect(outcomes).toMatchObject([{ status: 'ok' }]);
});

it.each([
  ['a read', (node, more) => node.read('a', more), 1, 'failed'],
  ['a forwarded write', (node, more) => node.write('a', 'v', more), 1, 'indeterminate'],
  ['a replicated write', (node, more) => node.write('a', 'v', more), 0, 'indeterminate'],
])('%s outlasts the long work of other members, unless its timeout is short', async (_, send, owner, otherwise) => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  const id = cluster.rowOf('a')[owner];
  const held = [];
  cluster.isLate = (sent) => sent.to === id && held.push(sent) > 0;
  for (const other of cluster.nodes.keys()) if (other !== id) cluster.node(id).cluster.busy(other);
  const outcomes = [{}, { timeoutMs: 1000 }].map((more) => send(cluster.node(id), more));
  cluster.advance(8000);
  cluster.isLate = () => false;
  cluster.wire.push(...held);
  cluster.advance(1000);
  expect(outcomes).toMatchObject([[{ status: 'ok' }], [{ status: otherwise }]]);
});
