import { expect, it } from 'vitest';
import { withRetries } from '../../src/retries/backoff.ts';
import { DriverCluster } from '../driver-cluster.ts';

/** The request fails for that reason during the first `failsMs`. */
function run(reason: string, { failsMs, timeoutMs }: { failsMs: number; timeoutMs: number }) {
  const { time } = new DriverCluster();
  const startMs = time.monotonicMs();
  const elapsedMs = () => time.monotonicMs() - startMs;
  const result = { status: '', atMs: 0, latestDeadlineMs: 0 };
  withRetries<{ status: string; reason?: string }>(
    { clock: time, timers: time },
    timeoutMs,
    (leftMs, done) => {
      result.latestDeadlineMs = Math.max(result.latestDeadlineMs, elapsedMs() + leftMs);
      done(elapsedMs() < failsMs ? { status: 'failed', reason } : { status: 'ok' });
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
  [undefined, 'ok'],
  [1000, 'failed'],
])('a read outlasts the long work of its owners, unless its timeout is short: %s', async (timeoutMs, status) => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  cluster.isLate = ({ message }) => message.kind === 'fetch-reply';
  const outcomes = cluster.node('n1').read('a', timeoutMs && { timeoutMs });
  for (let seconds = 0; seconds < 7; seconds++) {
    cluster.advance(500);
    cluster.node('n1').driver.busy('n2');
    cluster.advance(500);
  }
  cluster.isLate = () => false;
  cluster.advance(5000);
  expect(outcomes).toMatchObject([{ status }]);
});
