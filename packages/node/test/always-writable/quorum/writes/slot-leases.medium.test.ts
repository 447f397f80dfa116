import { slotOf } from '@kvd/ring';
import { expect, it } from 'vitest';
import { DriverCluster } from '../../../driver-cluster.ts';

const INCR = { type: 'add', delta: 1n };
const SET = { type: 'put', value: Buffer.from('7'), supersedes: 'held', answer: 'presence' };

async function scene(start = DriverCluster.start) {
  const cluster = await start(3);
  cluster.agree();
  const replies = [];
  /** Has that node coordinate the write, whichever owner is first. */
  const runAt = (id, operation, more = {}, key = 'a') => {
    const { entry } = cluster.node(id);
    const done = ({ status, result }) => replies.push(status === 'ok' ? `${id} ${result.value ?? ''}` : status);
    entry.write(Buffer.from(key), operation, entry.consistency(more), done, { at: id });
  };
  const held = [];
  /** The node's messages stay on their way, until the returned function is called. */
  const stall = (id) => {
    cluster.isLate = (sent) => (sent.from === id || sent.to === id) && held.push(sent) > 0;
    return () => {
      cluster.isLate = () => false;
      cluster.wire.push(...held.splice(0));
      cluster.advance(50);
    };
  };
  const claims = () => cluster.said.filter(({ message }) => message.kind === 'lease').length;
  return { cluster, row: cluster.rowOf('a'), replies, runAt, stall, claims };
}

it('owners that coordinate a key at the same time take turns', async () => {
  const { cluster, row, replies, runAt } = await scene();
  for (const id of [...row, ...row]) runAt(id, INCR);
  cluster.advance(300);
  expect(replies.map((reply) => reply.split(' ')[1])).toEqual(['1', '2', '3', '4', '5', '6']);
});

it('claims a slot once for all conditional writes of two seconds, and not for plain ones', async () => {
  const { cluster, row, runAt, claims } = await scene();
  const after = (operation) => {
    runAt(row[0], operation);
    cluster.advance(900);
    return claims();
  };
  expect([SET, INCR, INCR, INCR, INCR].map(after)).toEqual([0, 2, 2, 2, 4]);
});

it('a busy primary claims the rest of a block at once, except the slot of a rival', async () => {
  const { cluster, row, runAt, claims } = await scene();
  const bySlot = new Map(Array.from({ length: 40_000 }, (_, n) => [slotOf(Buffer.from(`k${n}`)), `k${n}`]));
  const [ofRival, ...keys] = [...bySlot]
    .filter(([slot, key]) => slot >> 6 === slotOf(Buffer.from('a')) >> 6 && `${cluster.rowOf(key)}` === `${row}`)
    .map(([, key]) => key);
  const claimsFor = (id, key) => {
    const before = claims();
    runAt(id, INCR, {}, key);
    cluster.advance(20);
    return claims() - before;
  };
  claimsFor(row[1], ofRival);
  // The primary has heard that it was bypassed, and must become current again.
  for (const peer of row.slice(1)) cluster.node(row[0]).currentSlots.reported(peer, [], 0);
  cluster.agree();
  expect(keys.slice(0, 15).map((key) => claimsFor(row[0], key))).toEqual([...Array(12).fill(2), 0, 0, 0]);
  expect(claimsFor(row[1], ofRival)).toBe(0);
});

it('does not wait for a silent owner that has no lease', async () => {
  const { cluster, row, replies, runAt, stall } = await scene();
  stall(row[0]);
  runAt(row[1], INCR);
  cluster.advance(200);
  expect(replies).toEqual([`${row[1]} 1`]);
});

it.each([
  ['conditional', INCR],
  ['plain', SET],
])('a %s write waits for a silent holder, whose own write then succeeds', async (_, operation) => {
  const { cluster, row, replies, runAt, stall } = await scene();
  const [first, second] = row;
  runAt(first, INCR);
  cluster.settle();
  const resume = stall(first);
  runAt(first, INCR);
  cluster.settle();
  runAt(second, operation);
  cluster.advance(2800);
  expect(replies).toEqual([`${first} 1`]);
  resume();
  expect(replies).toEqual([`${first} 1`, `${first} 2`, expect.stringMatching(`^${second}`)]);
  expect(cluster.node(second).local.read('a')).toBe(operation === INCR ? '3' : '7');
});

it.each([
  ['is lost', (cluster, holder) => cluster.cut(holder)],
  ['has used three quarters of the timeout', (cluster) => cluster.advance(900)],
])('a write goes on once a silent holder %s', async (_, end) => {
  const { cluster, row, replies, runAt, stall } = await scene();
  runAt(row[0], INCR);
  cluster.settle();
  stall(row[0]);
  runAt(row[1], INCR, { timeoutMs: 2000 });
  cluster.advance(700);
  expect(replies).toHaveLength(1);
  end(cluster, row[0]);
  cluster.advance(100);
  expect(replies[1]).toBe(`${row[1]} 2`);
});

it('claims nothing while a member runs an earlier release', async () => {
  const { cluster, row, replies, runAt, claims } = await scene(DriverCluster.startWithoutLeases);
  runAt(row[0], INCR);
  cluster.settle();
  expect([replies, claims()]).toEqual([[`${row[0]} 1`], 0]);
});
