import { LsmError } from '@kvd/lsm';
import { type ForwardBatchMessage, hybridTimeOf, type ReadOutcome } from '@kvd/replication';
import { beginChange, nextStep, type Ring, slotOf, stageMembers } from '@kvd/ring';
import { describe, expect, it } from 'vitest';
import { addressOf, DriverCluster } from '../../driver-cluster.ts';
import { textOf } from '../replica/local-node.ts';
import { written } from '../replica/records.ts';

const textsOf = (outcomes: ReadOutcome[]) =>
  outcomes.map((outcome) => (outcome.status === 'ok' ? textOf(outcome.record as Buffer) : outcome.status));

describe('a write', () => {
  it('is acknowledged once W nodes have synced it, and not before', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    const [first, second] = cluster.rowOf('a') as [string, string, string];
    const outcomes = cluster.node(first).write('a', '1');
    cluster.deliver();
    for (const { local } of cluster.nodes.values()) local.turn();
    while (cluster.deliver());
    expect(outcomes).toEqual([]);
    cluster.node(first).local.sync();
    while (cluster.deliver());
    expect(outcomes).toEqual([]);
    cluster.node(second).local.settle();
    cluster.deliver();
    expect(outcomes).toMatchObject([{ status: 'ok', acknowledged: 2, hinted: 0 }]);
  });

  it('at any node is read at any other', async () => {
    const cluster = await DriverCluster.start(5);
    for (const id of cluster.nodes.keys()) {
      const written = cluster.node(id).write('a', `by ${id}`);
      cluster.settle();
      expect(written).toMatchObject([{ status: 'ok' }]);
      for (const reader of cluster.nodes.values()) {
        const read = reader.read('a');
        cluster.settle();
        expect(textsOf(read)).toEqual([`by ${id}`]);
      }
    }
  });

  it('for a core that is away is kept by another one of its machine, and one machine never counts twice', async () => {
    const cluster = await DriverCluster.start(4, { replicas: 2, cores: 2 });
    const [owner, other] = cluster.rowOf('a') as [string, string];
    const besideOf = (id: string): string => cluster.node(id).local.ring.cores.get(id)?.[0] as string;
    cluster.cut(owner);
    const kept = cluster.node(other).write('a', '1');
    cluster.settle();
    expect(kept).toMatchObject([{ status: 'ok', acknowledged: 2, hinted: 1 }]);
    expect(cluster.node(besideOf(owner)).local.hintsFor(owner, { count: 9, bytes: 9999 })).toHaveLength(1);
    cluster.cut(besideOf(owner));
    const alone = cluster.node(other).write('a', '2');
    cluster.settle();
    expect(alone).toMatchObject([{ status: 'failed' }]);
  });

  it('for an owner that is away is kept as a hint and brought to it when it is back', async () => {
    const cluster = await DriverCluster.start(3);
    const [first, , third] = cluster.rowOf('a') as [string, string, string];
    cluster.cut(third);
    const outcomes = cluster.node(first).write('a', '1');
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'ok', acknowledged: 2 }]);
    expect(cluster.node(third).local.read('a')).toBeUndefined();
    cluster.join(third);
    cluster.advance(2000);
    expect(cluster.node(third).local.read('a')).toBe('1');
    expect(cluster.node(first).local.hintsFor(third, { count: 9, bytes: 9999 })).toEqual([]);
  });

  it('that an owner does not acknowledge, though it can be reached, is brought to it soon after', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    for (const { driver } of cluster.nodes.values()) driver.tick();
    cluster.advance(1000);
    const [first, , third] = cluster.rowOf('a') as [string, string, string];
    const outcomes = cluster.node(first).write('a', '1', { timeoutMs: 200 });
    cluster.time.advance(0);
    cluster.wire = cluster.wire.filter(({ to }) => to !== third);
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
    expect(cluster.node(third).local.read('a')).toBeUndefined();
    cluster.advance(2500);
    expect(cluster.node(third).local.read('a')).toBe('1');
  });

  it('to a part of a collection asks the others first once after this node was behind (it did each time, until somebody read all of it)', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    const node = cluster.node(cluster.rowOf('h')[0] as string);
    node.machines.collectionSync.foundBehind(addressOf('h'));
    const commands = [['HINCRBY', 'h', 'f', '1'].map((word) => Buffer.from(word))];
    const asked = [1, 2, 3].map(() => {
      const before = node.machines.writes.counters.preReads;
      const outcomes = node.run('h', { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] });
      cluster.settle();
      expect(outcomes).toMatchObject([{ status: 'ok' }]);
      return node.machines.writes.counters.preReads > before;
    });
    expect(asked).toEqual([true, false, false]);
  });

  it('ends as soon as too few can be reached, and not at its deadline', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    const [first, , third] = cluster.rowOf('a') as [string, string, string];
    const written = cluster.node(first).write('a', '1', { w: 3 });
    const read = cluster.node(first).read('a', { r: 3, mode: 'strict' });
    cluster.cut(third);
    expect(written).toMatchObject([{ status: 'indeterminate', reason: 'quorum' }]);
    expect(read).toMatchObject([{ status: 'failed' }]);
  });

  it('is coordinated by an owner whose copies are whole, where there is one', async () => {
    const cluster = await DriverCluster.start(4);
    cluster.agree();
    const [first, second, , other] = cluster.rowOf('a') as [string, string, string, string];
    cluster.node(first).cluster.membership.setHealth('FILLING 3%');
    cluster.tickAll();
    cluster.advance(5000);
    cluster.said.length = 0;
    const outcomes = cluster.node(other).write('a', '1');
    cluster.settle();
    expect(cluster.said.find(({ message }) => message.kind === 'forward-batch')?.to).toBe(second);
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
  });

  it('is not made in strict mode by an owner whose copy is being rebuilt, while another owner is away (it was made as if there were no key)', async () => {
    const cluster = await DriverCluster.start(3);
    const [first, second, third] = cluster.rowOf('a') as [string, string, string];
    cluster.node(first).local.copies.lost([slotOf(Buffer.from('a'))]);
    cluster.cut(second);
    const outcomes = [first, third].map((id) => cluster.node(id).write('a', '1', { mode: 'strict' }));
    // It is tried again until its timeout, in case the copy is about to be whole.
    for (let ms = 0; ms < 5000; ms += 20) {
      cluster.settle();
      cluster.advance(20);
    }
    expect(outcomes).toMatchObject([[{ status: 'failed' }], [{ status: 'failed' }]]);
    cluster.join(second);
    const whole = cluster.node(third).write('a', '1', { mode: 'strict' });
    cluster.settle();
    expect(whole).toMatchObject([{ status: 'ok' }]);
  });

  it('is not kept by a member on its way out for owners that are only slow', async () => {
    const cluster = await DriverCluster.start(5);
    cluster.agree();
    const { ring } = cluster.node('n1').local;
    const [first, second, third, staying, leaving] = cluster.rowOf('a') as [string, string, string, string, string];
    const members = ring.members.filter(({ id }) => id !== leaving);
    const moving = beginChange(stageMembers(ring, members));
    for (const { local } of cluster.nodes.values()) local.placement.adopt(moving);
    cluster.settle();
    cluster.said.length = 0;
    cluster.isLate = ({ message, to }) => message.kind === 'replicate' && [second, third].includes(to);
    const set = { type: 'put', value: Buffer.from('1'), supersedes: 'held', answer: 'presence' } as const;
    const outcomes = cluster.node(first).run('a', set);
    cluster.advance(1000);
    const standIns = cluster.said.filter(
      ({ message }) => message.kind === 'replicate' && message.hintFor !== undefined,
    );
    expect(new Set(standIns.map(({ to }) => to))).toEqual(new Set([staying]));
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
  });

  it('goes to the next coordinator when the first is lost, and ends once', async () => {
    const cluster = await DriverCluster.start(4);
    const row = cluster.rowOf('a') as [string, string, string, string];
    const outcomes = cluster.node(row[3]).write('a', '1');
    cluster.cut(row[0]);
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
  });

  it('with durability memory ends too', async () => {
    const cluster = await DriverCluster.start(3);
    const outcomes = cluster.node('n1').write('a', '1', { durability: 'memory' });
    cluster.settle();
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
    for (const { machines } of cluster.nodes.values()) expect(machines.inFlight).toBe(0);
  });

  it('that runs out of time here says why, not only that nobody answered', async () => {
    const cluster = await DriverCluster.start(3);
    const [first] = cluster.rowOf('a') as [string];
    // Before it has asked the others what they hold, certainly nothing has happened.
    const early = cluster.node(first).write('a', '1', { w: 3, mode: 'strict' });
    cluster.time.advance(6000);
    expect(early).toMatchObject([{ status: 'failed', reason: 'quorum' }]);
    cluster.agree();
    const late = cluster.node(first).write('a', '1', { w: 3 });
    cluster.time.advance(6000);
    expect(late).toMatchObject([{ status: 'indeterminate', reason: 'quorum' }]);
    expect(late[0]).not.toMatchObject({ detail: expect.stringContaining('no coordinator answered') });
    cluster.node(first).local.settle();
    expect(cluster.node(first).machines.inFlight).toBe(0);
  });
});

it('of hints from another data centre one that cannot be read is to blame alone (none behind it ever came over)', async () => {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  const [first = '', second = ''] = cluster.rowOf('a');
  const { driver, machines, local } = cluster.node(first);
  const items = [
    { address: addressOf('a'), record: written('1') },
    { address: addressOf('b'), record: Buffer.alloc(0) },
  ];
  const asked = {
    stream: 3,
    header: machines.ids.header(5000),
    hintFor: undefined,
    durability: 'sync',
    items,
  } as const;
  driver.receive(second, { kind: 'replicate', purpose: 'datacenter', ...asked }, local.dots.hybrid.now(local.wallMs));
  cluster.settle();
  const replies = cluster.said.filter(({ to, message }) => to === second && message.stream === 3);
  // By this reason the sender looks for the one to blame, and goes on with the others (replication handoff/hinted-handoff.ts).
  expect(replies).toMatchObject([{ message: { reason: 'failed', refused: [{ item: 1, reason: 'failed' }] } }]);
});

it('what a strict read has shown while the slot moves is there when it has moved (none of the later readers had it)', async () => {
  const cluster = await DriverCluster.start(4);
  cluster.tickAll();
  for (const { local, driver } of cluster.nodes.values()) {
    local.placement.onPrepare((change, batch) => local.copies.prepare(change.near, batch));
    local.placement.onChange((change) => {
      local.copies.ringChanged(change.near);
      driver.tell((participant, now) => participant.ringChanged?.(change, now));
    });
  }
  const adopt = (ring: Ring): Ring => {
    for (const { local } of cluster.nodes.values()) local.placement.adopt(ring);
    cluster.settle();
    cluster.agree();
    return ring;
  };
  const { ring } = cluster.node('n1').local;
  const progress = { hasRing: () => true, isFilled: () => false, isEmptied: () => false };
  const staged = stageMembers(
    ring,
    ring.members.filter(({ id }) => id !== 'n4'),
  );
  const moving = adopt(nextStep(beginChange(staged), progress, 2048).next ?? beginChange(staged));
  const runOf = (key: string) => moving.run(slotOf(Buffer.from(key)));
  const key = Array.from({ length: 999 }, (_, i) => `k${i}`).find((each) => {
    const { row, move } = runOf(each);
    return move?.phase === 'filling' && row.indexOf('n4') > 0;
  }) as string;
  const [first, other] = runOf(key).row.filter((id) => id !== 'n4') as [string, string];
  const strictly = (id: string) => {
    const outcomes = cluster.node(id).read(key, { mode: 'strict' });
    cluster.settle();
    return textsOf(outcomes);
  };
  cluster.node(first).write(key, 'old', { mode: 'strict' });
  cluster.settle();
  cluster.isLate = ({ message }) => message.kind === 'replicate' && message.purpose === 'write';
  cluster.node(first).write(key, 'new', { mode: 'strict' });
  cluster.settle();
  expect(strictly('n4')).toEqual(['new']);
  cluster.cut(first);
  adopt(nextStep(moving, { ...progress, isFilled: () => true }, 2048).next as Ring);
  expect(strictly(other)).toEqual(['new']);
});

describe('a forwarded write', () => {
  async function forwarded(): Promise<{
    cluster: DriverCluster;
    forward: ForwardBatchMessage;
    from: string;
    to: string;
  }> {
    const cluster = await DriverCluster.start(4);
    const row = cluster.rowOf('a') as [string, string, string, string];
    cluster.node(row[3]).write('a', '1');
    const sent = cluster.said.find(({ message }) => message.kind === 'forward-batch');
    return { cluster, forward: sent?.message as ForwardBatchMessage, from: row[3], to: row[0] };
  }

  const repliesIn = (cluster: DriverCluster) =>
    cluster.said.filter(({ message }) => message.kind === 'forward-batch-reply');

  it('is run once, however often it comes', async () => {
    const { cluster, forward, from, to } = await forwarded();
    cluster.post(from, to, forward);
    cluster.deliver();
    cluster.post(from, to, forward);
    cluster.settle();
    expect(cluster.node(to).local.replica.counters.coordinated).toBe(1);
    expect(repliesIn(cluster)).toHaveLength(1);
  });

  it('that comes again after its end is not run again', async () => {
    const { cluster, forward, from, to } = await forwarded();
    cluster.settle();
    cluster.node(to).write('a', '2');
    cluster.settle();
    cluster.post(from, to, forward);
    cluster.settle();
    expect(repliesIn(cluster)).toHaveLength(1);
    expect(cluster.node(to).local.read('a')).toBe('2');
  });

  it('is refused, certainly undone, by a node whose engine has failed; another one does it', async () => {
    const cluster = await DriverCluster.start(4);
    const row = cluster.rowOf('a') as [string, string, string, string];
    cluster.node(row[0]).isFailed = true;
    const outcomes = cluster.node(row[3]).write('a', '1');
    cluster.settle();
    expect(repliesIn(cluster)[0]?.message).toMatchObject({
      outcomes: [{ outcome: { status: 'failed', reason: 'engine' } }],
    });
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
    expect(cluster.node(row[0]).local.replica.counters.coordinated).toBe(0);
  });

  it('that met an engine without room is run there once there is some (it was answered with the refusal again and again)', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    const [first, second] = cluster.rowOf('a') as [string, string];
    const busy = new LsmError('LSM_BUSY', 'too many memtables');
    const restore = cluster.node(first).local.refuseCommits(busy);
    const outcomes = cluster.node(second).run('a', { type: 'append', value: Buffer.from('1') });
    cluster.settle();
    restore();
    cluster.advance(200);
    expect(outcomes).toMatchObject([{ status: 'ok' }]);
  });

  it('that a paused coordinator finds in its socket when it wakes is refused: it may have been run elsewhere', async () => {
    const { cluster, forward, from, to } = await forwarded();
    cluster.wire = [];
    cluster.ageMs = 2500;
    cluster.post(from, to, forward);
    cluster.deliver();
    cluster.ageMs = 0;
    cluster.settle();
    expect(repliesIn(cluster)[0]?.message).toMatchObject({
      outcomes: [{ outcome: { status: 'failed', reason: 'refused' } }],
    });
    expect(cluster.node(to).local.replica.counters.coordinated).toBe(0);
  });

  it.each([
    { isAnnounced: true, status: 'ok' },
    { isAnnounced: false, status: 'failed' },
  ])('that takes three seconds is $status if peers are told: $isAnnounced', async ({ isAnnounced, status }) => {
    const { cluster, forward, from, to } = await forwarded();
    const { driver, local } = cluster.node(to);
    const issue = local.dots.issue.bind(local.dots);
    driver.tick();
    local.dots.issue = (...args) => {
      local.dots.issue = issue;
      for (let step = 0; step < 30; step++) {
        cluster.time.standStill(100);
        driver.working(isAnnounced);
      }
      return issue(...args);
    };
    cluster.wire = [];
    cluster.post(from, to, { ...forward, header: { ...forward.header, remainingMs: 10_000 } });
    cluster.settle();
    expect(repliesIn(cluster)[0]?.message).toMatchObject({ outcomes: [{ outcome: { status } }] });
  });

  it('is run while the clocks are behind what is stable (for as long, none was)', async () => {
    const { cluster, forward, from, to } = await forwarded();
    const aheadMs = 3_600_000;
    const stable = hybridTimeOf(cluster.node(to).local.wallMs + aheadMs);
    cluster.node(to).stable.heard(from, { ringEpoch: 1, steps: [], stable });
    cluster.wire = [];
    cluster.ageMs = -aheadMs;
    cluster.post(from, to, forward);
    cluster.deliver();
    cluster.ageMs = 0;
    cluster.settle();
    expect(repliesIn(cluster)[0]?.message).toMatchObject({ outcomes: [{ outcome: { status: 'ok' } }] });
  });

  it('that makes no sense is refused and harms nobody', async () => {
    const { cluster, forward, from, to } = await forwarded();
    cluster.wire = [];
    const wrong: Partial<ForwardBatchMessage>[] = [
      { writes: [{ ...forward.writes[0], address: Buffer.from('?') }] },
      { writes: [{ ...forward.writes[0], address: Buffer.alloc(20, 0xff) }] },
      { consistency: { ...forward.consistency, n: 0 } },
      { consistency: { ...forward.consistency, w: 9 } },
    ];
    for (const [i, part] of wrong.entries()) {
      cluster.post(from, to, {
        ...forward,
        ...part,
        header: cluster.node(from).machines.ids.header(5000),
        stream: 1002 + 4 * i,
      });
      cluster.settle();
      expect(repliesIn(cluster)[i]?.message).toMatchObject({
        outcomes: [{ outcome: { status: 'failed', reason: 'refused' } }],
      });
    }
  });
});

describe('stop', () => {
  it('ends every request once and leaves no timer behind, also for what the disk answers later', async () => {
    const cluster = await DriverCluster.start(3);
    const [first] = cluster.rowOf('a') as [string];
    const { machines, local } = cluster.node(first);
    for (const node of cluster.nodes.values()) node.driver.tick();
    const writes = cluster.node(first).write('a', '1');
    const reads = cluster.node(first).read('a', { r: 3 });
    for (const node of cluster.nodes.values()) node.driver.stop();
    // The write was still asking the other owners, so it is certain that nothing happened.
    expect(writes).toMatchObject([{ status: 'failed', reason: 'stopping' }]);
    expect(reads).toHaveLength(1);
    local.settle();
    cluster.settle();
    expect(local.replica.counters.coordinated).toBe(0);
    expect(cluster.time.pending).toBe(0);
    expect(machines.inFlight).toBe(0);
    expect([writes.length, reads.length]).toEqual([1, 1]);
    expect(cluster.node(first).write('a', '2')).toMatchObject([{ status: 'failed', reason: 'stopping' }]);
    expect(cluster.node(first).read('a')).toMatchObject([{ status: 'failed', reason: 'stopping' }]);
  });

  it('keeps hints for owners that have not acknowledged', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    const [first, second, third] = cluster.rowOf('a') as [string, string, string];
    cluster.node(first).write('a', '1');
    cluster.node(first).driver.stop();
    cluster.node(first).local.settle();
    expect([...cluster.node(first).local.store.hintTargets()]).toEqual([second, third].sort());
  });
});

describe('wake-ups', () => {
  it('a deadline is kept although an earlier wake-up of another machine was due', async () => {
    const cluster = await DriverCluster.start(3);
    const [first, second, third] = cluster.rowOf('a') as [string, string, string];
    const { driver } = cluster.node(first);
    driver.tick();
    cluster.settle();
    const outcomes = cluster.node(first).read('a', { r: 3, mode: 'strict', timeoutMs: 130 });
    cluster.wire = cluster.wire.filter(({ to }) => to !== second && to !== third);
    cluster.time.advance(135);
    expect(outcomes).toMatchObject([{ status: 'failed' }]);
  });
});

describe('the entry', () => {
  it('never asks for more copies than the ring keeps', async () => {
    const cluster = await DriverCluster.start(2, { replicas: 2 });
    const { entry } = cluster.node('n1');
    expect(entry.consistency({})).toMatchObject({ n: 2, r: 2, w: 2 });
    expect(entry.consistency({ n: 1 })).toMatchObject({ n: 1, r: 1, w: 1 });
    expect(entry.consistency({ n: 3 })).toContain('N 3');
    expect(entry.consistency({ w: 3 })).toContain('W=3');
    expect(entry.consistency({ n: 1, pw: 2 })).toContain('PW=2');
    expect(entry.consistency({ timeoutMs: 60_000 })).toContain('TIMEOUT');
  });

  it('reads its own store alone when asked to', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.node('n1').local.replicate('a', cluster.node('n2').local.coordinate('a', '1').state as Buffer);
    expect(textOf(cluster.node('n1').entry.readLocal(Buffer.from('a')) ?? undefined)).toBe('1');
    expect(cluster.node('n3').entry.readLocal(Buffer.from('a'))).toBeUndefined();
    expect(cluster.node('n1').local.replica.read(addressOf('a'))).toBeDefined();
  });
});

it('what a data centre has refused is brought to it as soon as it is well (that took up to a minute)', async () => {
  const cluster = await DriverCluster.start(4, { datacenters: ['eu', 'eu', 'us', 'us'], replicas: 2 });
  cluster.agree();
  const away = ['n3', 'n4'].map((id) => cluster.node(id));
  const tell = (health: string): void => {
    for (const node of away) {
      node.isFailed = health !== '';
      node.cluster.membership.setHealth(health);
    }
  };
  tell('FAILED');
  cluster.advance(2000);
  const { driver, machines } = cluster.node('n1');
  cluster.node('n1').write('a', '1');
  const waitMs = (): number =>
    (machines.repair.handoff.progress().find(({ target }) => target === '@us')?.nextTryMs ?? 0) - driver.now();
  for (let i = 0; i < 400 && !(waitMs() > 6000); i++) {
    cluster.time.advance(100);
    cluster.settle();
  }
  expect(waitMs()).toBeGreaterThan(6000);
  expect(away.map(({ local }) => local.read('a'))).toEqual([undefined, undefined]);
  tell('');
  cluster.advance(3000);
  expect(away.map(({ local }) => local.read('a'))).toEqual(['1', '1']);
});
