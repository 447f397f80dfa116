/** Requests to a peer for which too much waits already: whoever sent them goes on at once, and not at a deadline. */
import { describe, expect, it } from 'vitest';
import { reportUndelivered } from '../../../src/always-writable/driver/outbox.ts';
import { DriverCluster } from '../../driver-cluster.ts';
import { textOf } from '../replica/local-node.ts';

/** No time passes in these tests: what happens, happens without a timer. */
describe('a request that its peer has no room for', () => {
  it('a write leaves a hint with the next fallback, which counts for W', async () => {
    const cluster = await DriverCluster.start(5);
    cluster.agree();
    const [first, second, third, fallback] = cluster.rowOf('a') as [string, string, string, string];
    cluster.full.add(`${first} ${second}`).add(`${first} ${third}`);
    const outcomes = cluster.node(first).write('a', '1', { w: 3 });
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'ok', acknowledged: 3, hinted: 2 }]);
    expect([...cluster.node(fallback).local.store.hintTargets()]).toEqual([second, third].sort().slice(0, 1));
  });

  it('a write that was answered before keeps the hint here at once, and the owner has it soon', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    cluster.tickAll();
    const [first, , third] = cluster.rowOf('a') as [string, string, string];
    cluster.full.add(`${first} ${third}`);
    expect(cluster.node(first).write('a', '1')).toEqual([]);
    cluster.settle();
    expect([...cluster.node(first).local.store.hintTargets()]).toEqual([third]);
    expect(cluster.node(first).machines.inFlight).toBe(0);
    cluster.full.clear();
    cluster.advance(1500);
    expect(cluster.node(third).local.read('a')).toBe('1');
  });

  it('a strict write ends when too few can be sent to', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    const [first, , third] = cluster.rowOf('a') as [string, string, string];
    cluster.full.add(`${first} ${third}`);
    const outcomes = cluster.node(first).write('a', '1', { w: 3, mode: 'strict' });
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'indeterminate', reason: 'quorum' }]);
  });

  it('the look at others before a write does without it', async () => {
    const cluster = await DriverCluster.start(3);
    const [first, second] = cluster.rowOf('a') as [string, string, string];
    cluster.full.add(`${first} ${second}`);
    const outcomes = cluster.node(first).write('a', '1');
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
  });

  it('a read asks another owner', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.node('n1').write('a', '1');
    cluster.settle();
    const [first, second] = cluster.rowOf('a') as [string, string, string];
    cluster.full.add(`${first} ${second}`);
    const outcomes = cluster.node(first).read('a');
    cluster.settle();
    expect(outcomes.map((outcome) => outcome.status === 'ok' && textOf(outcome.record as Buffer))).toEqual(['1']);
  });

  it('a forwarded write goes to the next coordinator: nothing had happened', async () => {
    const cluster = await DriverCluster.start(4);
    const [first, second, , outside] = cluster.rowOf('a') as [string, string, string, string];
    cluster.full.add(`${outside} ${first}`);
    const outcomes = cluster.node(outside).write('a', '1');
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
    expect(cluster.node(first).local.replica.counters.coordinated).toBe(0);
    expect(cluster.node(second).local.replica.counters.coordinated).toBe(1);
  });

  it('and says so when no other coordinator is left', async () => {
    const cluster = await DriverCluster.start(4);
    const row = cluster.rowOf('a') as [string, string, string, string];
    const outside = row[3];
    for (const owner of row.slice(0, 3)) cluster.full.add(`${outside} ${owner}`);
    const outcomes = cluster.node(outside).write('a', '1', { mode: 'strict' });
    cluster.settle();
    expect(outcomes).toMatchObject([
      { status: 'failed', reason: 'overload', detail: expect.stringContaining('the send queue for') },
    ]);
  });

  it('a scan asks another owner', async () => {
    const cluster = await DriverCluster.start(4);
    const entry = cluster.node('n1').entry;
    const settled: string[] = [];
    const others = cluster
      .node('n1')
      .local.ring.row(0)
      .filter((id) => id !== 'n1');
    cluster.full.add(`n1 ${others[0]}`);
    const place = { slot: 0, after: Buffer.alloc(0) };
    const consistency = entry.consistency({ r: 2 });
    if (typeof consistency === 'string') throw new Error(consistency);
    entry.scan({ place, limit: 10, consistency }, ({ status }) => settled.push(status));
    cluster.settle();
    expect(settled).toEqual(['ok']);
  });
});

it('what nobody waits for is told to nobody', () => {
  const told: string[] = [];
  const asker = (name: string) => ({ undelivered: () => void told.push(name), answer: () => void told.push(name) });
  const machines = { writes: asker('writes'), reads: asker('reads'), router: asker('router') };
  const askers = { ...machines, scans: asker('scans'), keys: asker('keys') };
  reportUndelivered(
    askers,
    'n2',
    { kind: 'gossip', stream: 7, members: [], keeping: [], keyspaces: '', ringEpoch: 1, steps: [], stable: 0 },
    0,
  );
  reportUndelivered(askers, 'n2', { kind: 'keyspaces', stream: 7, table: Buffer.alloc(0) }, 0);
  expect(told).toEqual([]);
});
