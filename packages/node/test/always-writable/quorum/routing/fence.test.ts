/** A primary was passed over, and gets a request before it hears of that. */
import { expect, it } from 'vitest';
import { DriverCluster } from '../../../driver-cluster.ts';

const put = (condition) => ({ type: 'put', value: Buffer.from('v'), supersedes: 'held', condition });

const otherKeyOf = (cluster, primary, prefix) =>
  Array.from({ length: 50 }, (_, i) => `${prefix}${i}`).find((key) => cluster.rowOf(key)[0] === primary);

/** The second owner has written `{k}new` as the primary's substitute. The primary gets nothing but replies. */
async function afterTakeover(start = DriverCluster.startWithoutLeases) {
  const cluster = await start(3);
  cluster.agree();
  const [first, second] = cluster.rowOf('k');
  cluster.isLate = ({ to, message }) => to === first && !message.kind.endsWith('-reply') && message.kind !== 'decide';
  cluster.node(second).write(otherKeyOf(cluster, first, 'unanswered'), '1');
  cluster.advance(200);
  const written = cluster.node(second).write('{k}new', '1');
  cluster.settle();
  expect(written).toMatchObject([{ status: 'ok' }]);
  expect(cluster.node(first).local.read('{k}new')).toBeUndefined();
  return { cluster, primary: cluster.node(first) };
}

it('does not say that a key is absent which its substitute has written', async () => {
  const { cluster, primary } = await afterTakeover();
  const outcomes = primary.run('{k}new', put('present'));
  cluster.advance(300);
  expect(outcomes).toEqual([]);
  cluster.isLate = () => false;
  cluster.advance(2000);
  expect(outcomes).toMatchObject([{ status: 'ok', result: { applied: true } }]);
});

it('does not decide a conditional write of the slot, which may have read the missing key', async () => {
  const { cluster, primary } = await afterTakeover();
  const outcomes = primary.run('{k}new', put('absent'));
  cluster.advance(300);
  expect(outcomes).toEqual([]);
  cluster.isLate = () => false;
  cluster.advance(2000);
  expect(outcomes).toMatchObject([{ status: 'ok', result: { applied: false } }]);
});

it('does not acknowledge such a write without exact decisions', async () => {
  const { cluster, primary } = await afterTakeover();
  cluster.isExact = false;
  const outcomes = primary.run('{k}other', put('absent'));
  cluster.settle();
  expect(outcomes).toMatchObject([{ status: 'indeterminate' }]);
});

it('learns of the takeover when it claims the slot, and reads before it writes', async () => {
  const { cluster, primary } = await afterTakeover(DriverCluster.start);
  const outcomes = primary.run('{k}new', put('present'));
  cluster.advance(2000);
  expect(outcomes).toMatchObject([{ status: 'ok', result: { applied: true } }]);
});

it('acknowledges writes of a slot that nobody has taken over', async () => {
  const { cluster, primary } = await afterTakeover();
  const key = otherKeyOf(cluster, primary.local.self, 'x');
  const outcomes = [primary.run(key, put('present')), primary.run(key, put('absent'))];
  cluster.settle();
  expect(outcomes.flat().map(({ result }) => result.applied)).toEqual([false, true]);
});
