/**
 * Writes that are acknowledged while the first owner of their key is cut off, and what it does to the key when the link is
 * back: before any hint has been delivered and before any exchange it must know of them.
 */
import { decodeRecord, type ReadOutcome, type WriteOperation, type WriteOutcome } from '@kvd/replication';
import { describe, expect, it } from 'vitest';
import { type LocalNodeOptions, textOf } from './always-writable/replica/local-node.ts';
import { addressOf, DriverCluster, type Sent } from './driver-cluster.ts';

const NX: WriteOperation = { type: 'put', value: Buffer.from('nx'), supersedes: 'held', condition: 'absent' };
const INCR: WriteOperation = { type: 'add', delta: 1n };
const APPEND: WriteOperation = { type: 'append', value: Buffer.from('+') };
const GETDEL: WriteOperation = { type: 'delete', supersedes: 'held' };

const isApplied = ([outcome]: WriteOutcome[]) => outcome?.status === 'ok' && outcome.result.applied;
const valuesOf = ([outcome]: ReadOutcome[]) =>
  outcome?.status === 'ok' && outcome.record !== undefined ? decodeRecord(outcome.record).values.length : 0;
const textIn = ([outcome]: ReadOutcome[]) =>
  outcome?.status === 'ok' ? textOf(outcome.record as Buffer | undefined) : outcome?.status;

interface Scene {
  readonly cluster: DriverCluster;
  readonly first: string;
  readonly run: (id: string, operation: WriteOperation, more?: object) => WriteOutcome[];
  readonly write: (id: string, value: string, more?: object) => WriteOutcome[];
  readonly read: () => ReadOutcome[];
}

/** All nodes have compared all slots, so that the first of the row writes by its own copy alone. */
async function scene(
  members: number,
  options: LocalNodeOptions = {},
): Promise<Scene & { readonly row: readonly string[] }> {
  const cluster = await DriverCluster.start(members, options);
  cluster.agree();
  const row = cluster.rowOf('a');
  const run = (id: string, operation: WriteOperation, more = {}) => {
    const outcomes = cluster.node(id).run('a', operation, more);
    cluster.settle();
    return outcomes;
  };
  const write = (id: string, value: string, more = {}) =>
    run(id, { type: 'put', value: Buffer.from(value), supersedes: 'held', answer: 'presence' }, more);
  const read = () => {
    const outcomes = cluster.node(row[0] as string).read('a', { r: 3 });
    cluster.settle();
    return outcomes;
  };
  return { cluster, row, first: row[0] as string, run, write, read };
}

/** One write that all have; then one that the first owner of three has missed, and the link is back. */
async function missed(operation: WriteOperation = NX): Promise<Scene> {
  const made = await scene(3);
  const { cluster, row, first, run } = made;
  cluster.split([first], row.slice(1));
  expect(run(row[1] as string, operation)).toMatchObject([{ status: 'ok' }]);
  cluster.heal();
  cluster.settle();
  return made;
}

const fetchesOf = (cluster: DriverCluster, run: () => void) => {
  cluster.said.length = 0;
  run();
  return cluster.said.filter(({ message }) => message.kind === 'fetch').length;
};

/** A write is held for a moment after a pause. No comparison ends meanwhile. */
const fetchesAfterPause = (cluster: DriverCluster, run: () => void) =>
  fetchesOf(cluster, () => {
    cluster.isLate = ({ message }) => message.kind.startsWith('exchange');
    run();
    cluster.advance(60);
    cluster.wire.push(...cluster.said.filter(cluster.isLate));
    cluster.isLate = () => false;
  });

describe('an acknowledged write that the first owner has missed in a partition', () => {
  it('makes SET NX fail there', async () => {
    const { first, run, read } = await missed();
    expect(isApplied(run(first, { ...NX, value: Buffer.from('second') }))).toBe(false);
    expect(textIn(read())).toBe('nx');
  });

  it('is superseded by a plain SET there, not left beside it', async () => {
    const { first, write, read } = await missed();
    write(first, 'new');
    expect([textIn(read()), valuesOf(read())]).toEqual(['new', 1]);
  });

  it('is what APPEND adds to', async () => {
    const { first, run, read } = await missed();
    run(first, APPEND);
    expect([textIn(read()), valuesOf(read())]).toEqual(['nx+', 1]);
  });

  it('is counted in what INCR answers', async () => {
    const { first, run } = await missed(INCR);
    expect(run(first, INCR)).toMatchObject([{ result: { value: Buffer.from('2') } }]);
  });

  it('is found by GETDEL and EXPIRE', async () => {
    const expiring = await missed();
    expect(isApplied(expiring.run(expiring.first, { type: 'expire', atMs: 1_900_000_000_000 }))).toBe(true);
    const { first, run, read } = await missed();
    expect(isApplied(run(first, GETDEL))).toBe(true);
    expect(textIn(read())).toBe(undefined);
  });

  it('is seen although the record there bears a dot of the present tenure', async () => {
    const { cluster, row, first, write, read } = await scene(3);
    write(first, 'old');
    cluster.split([first], row.slice(1));
    write(row[1] as string, 'newer');
    cluster.heal();
    cluster.settle();
    write(first, 'newest');
    expect([textIn(read()), valuesOf(read())]).toEqual(['newest', 1]);
  });
});

describe('with five nodes', () => {
  it('a write that an owner keeps on the other side is seen, though R is met without that owner', async () => {
    const { cluster, row, first, write, read } = await scene(5);
    cluster.split(row.slice(0, 2), row.slice(2));
    expect(write(row[2] as string, 'there')).toMatchObject([{ status: 'ok' }]);
    cluster.heal();
    cluster.settle();
    write(first, 'new');
    expect([textIn(read()), valuesOf(read())]).toEqual(['new', 1]);
  });

  it('a write that fallbacks alone keep as hints is seen', async () => {
    const { cluster, row, first, run, write, read } = await scene(5);
    cluster.split(row.slice(0, 3), row.slice(3));
    expect(write(row[4] as string, 'there')).toMatchObject([{ status: 'ok', hinted: 2 }]);
    cluster.heal();
    cluster.settle();
    expect(isApplied(run(first, NX))).toBe(false);
    cluster.advance(1000);
    expect(textIn(read())).toBe('there');
  });
});

describe('what made SET NX fail', () => {
  /** Only a hint of a fallback has the value; the first owner has asked it. Nothing has been handed off. */
  async function refused(): Promise<Scene & { readonly row: readonly string[] }> {
    const made = await scene(5);
    const { cluster, row, first, run, write } = made;
    cluster.split(row.slice(0, 3), row.slice(3));
    write(row[4] as string, 'there');
    cluster.heal();
    cluster.settle();
    expect(run(first, NX)).toMatchObject([{ status: 'ok', result: { applied: false } }]);
    return made;
  }

  it('is there for whoever reads next, at any node, before any hint is delivered', async () => {
    const { cluster, row } = await refused();
    const shown = row.map((id) => {
      const outcomes = cluster.node(id).read('a', { r: 2 });
      cluster.settle();
      return textIn(outcomes);
    });
    expect(shown).toEqual(row.map(() => 'there'));
    expect(cluster.node(row[0] as string).local.read('a')).toBe('there');
  });

  it('is written once: the next one that fails costs no write', async () => {
    const { cluster, first, run } = await refused();
    const { coordinated } = cluster.node(first).local.replica.counters;
    expect(isApplied(run(first, NX))).toBe(false);
    expect(cluster.node(first).local.replica.counters.coordinated).toBe(coordinated);
  });

  it('is no new write: no dot is issued for it', async () => {
    const { cluster, row } = await refused();
    cluster.tickAll();
    cluster.advance(3000);
    const held = row.slice(0, 3).map((id) => cluster.node(id).local.replica.read(addressOf('a')) as Buffer);
    expect(held[1]?.equals(held[0] as Buffer) && held[2]?.equals(held[0] as Buffer)).toBe(true);
    expect(decodeRecord(held[0] as Buffer).values).toHaveLength(1);
    expect(decodeRecord(held[0] as Buffer).context.size).toBe(1);
  });
});

describe('what a healthy cluster pays', () => {
  it('is nothing: the first owner asks nobody, again so soon after a cut was healed', async () => {
    const { cluster, row, first, write } = await scene(3);
    expect(fetchesOf(cluster, () => write(first, '1'))).toBe(0);
    cluster.split([first], row.slice(1));
    write(row[1] as string, 'newer');
    cluster.heal();
    cluster.settle();
    expect(fetchesOf(cluster, () => write(first, '2'))).toBe(2);
    cluster.tickAll();
    cluster.advance(10_000);
    expect(fetchesOf(cluster, () => write(first, '3'))).toBe(0);
  });

  it('is one question more while a member keeps a hint for this node, though no link was lost', async () => {
    const { cluster, row, first, write } = await scene(5);
    const [, second, , fallback] = row as [string, string, string, string];
    write(second, '1', { timeoutMs: 200 });
    cluster.node(fallback).local.replicate('a', cluster.node(second).local.replica.read(addressOf('a')) as Buffer, {
      hintFor: first,
    });
    cluster.settle();
    cluster.node(fallback).driver.tick();
    cluster.node(fallback).cluster.membership.keepsFor(first);
    cluster.settle();
    expect(fetchesOf(cluster, () => write(first, '2'))).toBeGreaterThan(0);
    cluster.tickAll();
    cluster.advance(12_000);
    expect(fetchesOf(cluster, () => write(first, '3'))).toBe(0);
  });
});

describe('a node that stood still', () => {
  it('asks the others before each write until it was compared with them: they may have acted without it', async () => {
    const { cluster, first, write } = await scene(3);
    cluster.tickAll();
    cluster.advance(5000);
    expect(fetchesOf(cluster, () => write(first, '1'))).toBe(0);
    cluster.time.standStill(2000);
    expect(fetchesAfterPause(cluster, () => write(first, '2'))).toBe(2);
    cluster.advance(5000);
    expect(fetchesOf(cluster, () => write(first, '3'))).toBe(0);
  });

  it('takes nobody for gone for good whom it could not have heard', async () => {
    const { cluster, row, first } = await scene(3);
    const plan = () => {
      const told: unknown[] = [];
      cluster.node(first).cluster.ringAdmin.force(false, (each) => told.push(each));
      cluster.advance(500);
      return told;
    };
    cluster.tickAll();
    cluster.advance(5000);
    cluster.time.standStill(60_000);
    cluster.split([first], row.slice(1));
    cluster.advance(20);
    expect(plan()).toMatchObject([{ message: expect.stringContaining('heard of within the last 15 s') }]);
    cluster.advance(16_000);
    expect(plan()).toMatchObject([{ staying: [first], slotsLost: 0 }]);
  });

  it('does so too when its timers have run before the write comes', async () => {
    const { cluster, first, write } = await scene(3);
    cluster.tickAll();
    cluster.advance(5000);
    cluster.time.standStill(1100);
    cluster.advance(20);
    expect(fetchesAfterPause(cluster, () => write(first, '1'))).toBe(2);
  });
});

describe('while an owner is away', () => {
  it('a write that it makes with one whom both reach is seen', async () => {
    const { cluster, row, first, run, write } = await scene(3);
    const [, second, third] = row as [string, string, string];
    cluster.cutLink(first, second);
    expect(write(second, 'there')).toMatchObject([{ status: 'ok' }]);
    expect(cluster.node(third).local.read('a')).toBe('there');
    expect(isApplied(run(first, NX))).toBe(false);
  });

  it('the one that is left takes writes', async () => {
    const { cluster, row, first, write } = await scene(3);
    cluster.split([first], row.slice(1));
    expect(write(first, '1', { w: 1 })).toMatchObject([{ status: 'ok', acknowledged: 1 }]);
  });
});

describe('a write that another node coordinates though the first owner can be reached', () => {
  it('is known to the first owner before it is acknowledged, while its record is on the way', async () => {
    const { cluster, first, row, run } = await scene(3);
    cluster.isExact = false;
    const said = (kind: string): Sent[] =>
      cluster.said.filter(({ to, message }) => to === first && message.kind === kind);
    cluster.isLate = ({ to, message: { kind } }) =>
      to === first && ['forward-batch', 'replicate', 'health'].includes(kind);
    const outcomes = cluster.node(row[1] as string).run('a', NX);
    while (said('replicate').length === 0) {
      expect(outcomes).toEqual([]);
      cluster.time.advance(10);
      cluster.settle();
    }
    // The first owner refuses what has come too late, and the client has its answer.
    cluster.ageMs = 5000;
    cluster.wire.push(...said('forward-batch'));
    cluster.deliver();
    cluster.ageMs = 0;
    cluster.settle();
    // For so long it waits for the first owner to say that nobody else has written.
    cluster.time.advance(500);
    cluster.settle();
    expect(isApplied(outcomes)).toBe(true);
    expect(isApplied(run(first, { ...NX, value: Buffer.from('second') }))).toBe(false);
  });
});

describe('a write that waited at the first owner, while another owner coordinated,', () => {
  it('for another data centre builds on what was written meanwhile (an acknowledged SET was gone)', async () => {
    const { cluster, row, first, run, write, read } = await scene(3);
    write(first, 'old');
    const { across } = cluster.node(first).machines;
    const { crosses, prepare } = across;
    let answer = (): void => {};
    across.crosses = () => true;
    across.prepare = (_, go) => void (answer = () => go([]));
    const appended = run(first, APPEND);
    cluster.split([first], row.slice(1));
    expect(write(row[1] as string, 'new')).toMatchObject([{ status: 'ok' }]);
    cluster.heal();
    Object.assign(across, { crosses, prepare });
    answer();
    cluster.settle();
    expect(appended).toMatchObject([{ status: 'ok' }]);
    expect(textIn(read())).toBe('new+');
  });

  it('for another data centre is not made once its client has given it up (it took the place of what the client wrote next)', async () => {
    const { cluster, first, write, read } = await scene(3);
    const { across } = cluster.node(first).machines;
    const { crosses, prepare } = across;
    let answer = (): void => {};
    across.crosses = () => true;
    across.prepare = (_, go) => void (answer = () => go([]));
    const givenUp = write(first, 'given up', { mode: 'strict', timeoutMs: 1000 });
    cluster.advance(900);
    Object.assign(across, { crosses, prepare });
    cluster.isLate = ({ message }) => message.kind === 'fetch';
    answer();
    cluster.advance(200);
    expect(givenUp).toMatchObject([{ status: expect.not.stringMatching('ok') }]);
    expect(write(first, 'next')).toMatchObject([{ status: 'ok' }]);
    cluster.wire.push(...cluster.said.filter(({ message }) => message.kind === 'fetch'));
    cluster.isLate = () => false;
    cluster.settle();
    expect(textIn(read())).toBe('next');
  });

  it('for dots is not made once its client has given it up (it took the place of what the client wrote next)', async () => {
    const { cluster, row, first, write, read } = await scene(3, { leaseCounters: 1 });
    write(first, 'old');
    const givenUp = cluster.node(first).write('a', 'given up', { timeoutMs: 1000 });
    for (let ms = 0; ms < 1000; ms += 10) {
      cluster.time.advance(10);
      for (const id of row.slice(1)) cluster.node(id).local.settle();
      cluster.deliver();
    }
    expect(givenUp).toMatchObject([{ status: 'indeterminate' }]);
    cluster.advance(1000);
    expect(textIn(read())).toBe('old');
  });

  it('for dots builds on what was written meanwhile (an acknowledged SET was gone)', async () => {
    const { cluster, row, first, write } = await scene(3, { leaseCounters: 1 });
    const [, second, third] = row as [string, string, string];
    write(first, 'old');
    const settleOthers = (): void => {
      do for (const id of [second, third]) cluster.node(id).local.settle();
      while (cluster.deliver());
    };
    const appended = cluster.node(first).run('a', APPEND);
    settleOthers();
    cluster.cutLink(first, second);
    const written = cluster.node(second).write('a', 'new');
    settleOthers();
    expect(written).toMatchObject([{ status: 'ok' }]);
    cluster.advance(1000);
    expect(appended).toMatchObject([{ status: 'ok' }]);
    const read = cluster.node(third).read('a');
    cluster.settle();
    expect(textIn(read)).toBe('new+');
  });
});
