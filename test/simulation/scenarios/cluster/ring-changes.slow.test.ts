/** A cluster gets other members while it serves: nothing is lost, and whoever leaves has nothing left. */
import { FAMILY, localKey } from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import { afterEach, expect, it, vi } from 'vitest';
import { RingChanges } from '../../../../packages/node/src/cluster/consensus/ring-changes.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

const KEYS = 40;

async function boot(nodes: number, spares: number, n = Math.min(nodes, 3)): Promise<void> {
  const quorum = Math.min(nodes, 2);
  scenario = new Scenario(1, { nodes, spares, n, r: quorum, w: quorum, mode: 'sloppy' });
  await scenario.boot();
}

async function change(at: Machine, ...words: string[]): Promise<void> {
  expect(textOf(await scenario.send(at, 'KVD.CLUSTER', ...words))).toContain('epoch');
}

/** A new machine that asks to join, and is known to do so. */
async function applicant(): Promise<Machine> {
  const machine = scenario.cluster.join() as Machine;
  await scenario.wait(3000);
  return machine;
}

async function write(round: string): Promise<void> {
  for (let i = 0; i < KEYS; i++) {
    const { up } = scenario.cluster;
    await scenario.send(up[i % up.length] as Machine, 'SET', `k${i}`, `${round}.${i}.`);
  }
}

async function allRead(round: string): Promise<void> {
  for (const at of scenario.cluster.up) {
    for (let i = 0; i < KEYS; i += 7) expect(textOf(await scenario.send(at, 'GET', `k${i}`))).toBe(`${round}.${i}.`);
  }
}

/** Until every machine is a member, and goes by the same ring without a change. */
async function settled(members: number): Promise<void> {
  await scenario.until(() => {
    const { machines } = scenario.cluster;
    if (machines.length !== members || !machines.every(({ isUp }) => isUp)) return false;
    const rings = machines.map(({ node }) => node?.services.ring());
    return rings.every((ring) => ring?.change === undefined && ring?.members.length === members);
  });
}

it('3 members become 5, and 3 again', async () => {
  await boot(3, 2);
  await write('a');
  const newcomers = [await applicant(), await applicant()];
  const [first, second] = scenario.cluster.machines as [Machine, Machine];
  for (const { id } of newcomers) await change(first, 'JOIN', id);
  await change(second, 'COMMIT');
  await write('b');
  await settled(5);
  await allRead('b');
  await change(second, 'LEAVE', first.id);
  await change(second, 'LEAVE', (newcomers[0] as Machine).id);
  await change(first, 'COMMIT');
  await write('c');
  await settled(3);
  await allRead('c');
  await scenario.heal();
});

it('a cluster of one becomes three', async () => {
  await boot(1, 2);
  await write('a');
  const newcomers = [await applicant(), await applicant()];
  const first = scenario.machine(0);
  for (const { id } of newcomers) await change(first, 'JOIN', id);
  await change(first, 'COMMIT');
  await write('b');
  await settled(3);
  await allRead('b');
  await scenario.heal();
});

it('a newcomer has the data of a slot from the moment at which it owns it', async () => {
  await boot(3, 1);
  await write('a');
  const newcomer = await applicant();
  await change(scenario.machine(0), 'JOIN', newcomer.id);
  await change(scenario.machine(0), 'COMMIT');
  const seen = new Set<number>();
  for (let isMoving = true; isMoving || seen.size === 0; await scenario.wait(20)) {
    const ring = newcomer.isUp ? newcomer.node?.services.ring() : undefined;
    isMoving = ring?.change !== undefined;
    for (let i = 0; i < KEYS; i++) {
      if (seen.has(i) || ring?.isOwner(slotOf(Buffer.from(`k${i}`)), newcomer.id) !== true) continue;
      seen.add(i);
      expect(textOf(await scenario.send(newcomer, 'KVD.LOCAL', 'GET', `k${i}`))).toBe(`a.${i}.`);
    }
  }
  expect(seen.size).toBeGreaterThan(KEYS / 2);
});

it('strict writes go on while a cluster of one becomes three', async () => {
  scenario = new Scenario(1, { nodes: 1, spares: 2, n: 3, r: 2, w: 2, mode: 'sloppy' });
  await scenario.boot();
  const first = scenario.machine(0);
  for (const { id } of [await applicant(), await applicant()]) await change(first, 'JOIN', id);
  await change(first, 'COMMIT');
  for (let i = 0; i < 100; i++) {
    const at = scenario.cluster.up[i % scenario.cluster.up.length] as Machine;
    expect(textOf(await scenario.send(at, 'KVD.WITH', 'STRICT', 'SET', `k${i % KEYS}`, `a${i}`))).toContain('OK');
  }
  await settled(3);
});

it('collections are read and written while a cluster of one becomes three, though a newcomer dies', async () => {
  scenario = new Scenario(1, { nodes: 1, spares: 2, n: 3, r: 2, w: 2, mode: 'sloppy' });
  await scenario.boot();
  const first = scenario.machine(0);
  const newcomers = [await applicant(), await applicant()] as const;
  for (const { id } of newcomers) await change(first, 'JOIN', id);
  await change(first, 'COMMIT');
  scenario.cluster.crash(newcomers[0], 'drop-all', false);
  for (let i = 0; i < 30; i++) {
    expect(textOf(await scenario.send(first, 'KVD.WITH', 'STRICT', 'HSET', `uh${i}`, 'f', 'v'))).toBe('1');
    expect(textOf(await scenario.send(first, 'HGETALL', `uh${i}`))).toBe('f,v');
    expect(textOf(await scenario.send(first, 'KVD.WITH', 'STRICT', 'HGETALL', `uh${i}`))).toBe('f,v');
    await scenario.wait(100);
  }
});

it('the first member comes back with a new disk, though it was alone in the beginning', async () => {
  await boot(1, 1, 2);
  const newcomer = await applicant();
  const first = scenario.machine(0);
  await change(first, 'JOIN', newcomer.id);
  await change(first, 'COMMIT');
  await settled(2);
  await write('a');
  scenario.cluster.crash(first, 'drop-all', false);
  scenario.cluster.replaceDisk(first);
  await scenario.wait(10_000);
  scenario.cluster.start(first);
  // Its first answer counts: by its list of initial members it is the whole cluster, which has no keys.
  await scenario.until(() => first.node?.phase === 'ready');
  await allRead('a');
  await settled(2);
  await write('b');
  await allRead('b');
  await scenario.heal();
});

it('the change goes on when the member that drives it dies', async () => {
  await boot(3, 1);
  await write('a');
  const newcomer = await applicant();
  const [first, second] = scenario.cluster.machines as [Machine, Machine];
  await change(second, 'JOIN', newcomer.id);
  await change(second, 'COMMIT');
  await scenario.wait(300);
  scenario.cluster.crash(first, 'drop-all', true);
  await write('b');
  await scenario.wait(5000);
  scenario.cluster.start(first);
  await settled(4);
  await allRead('b');
  await scenario.heal();
});

it('every member says for whom the change waits', async () => {
  await boot(3, 1);
  const newcomer = await applicant();
  const members = scenario.cluster.machines.slice(0, 3);
  await change(members[0] as Machine, 'JOIN', newcomer.id);
  scenario.cluster.crash(newcomer, 'drop-all', true);
  await change(members[0] as Machine, 'COMMIT');
  await scenario.wait(2000);
  for (const { node } of members) expect(node?.services.ringWaitsFor()).toEqual([newcomer.id]);
  scenario.cluster.start(newcomer);
  await settled(4);
  for (const { node } of members) expect(node?.services.ringWaitsFor()).toEqual([]);
});

it('what one member has staged, another knows as soon as the operator has the reply (it said that nothing was staged)', async () => {
  await boot(3, 0);
  await scenario.wait(3000);
  const [first, , slow] = scenario.cluster.machines as [Machine, Machine, Machine];
  scenario.network.slowness.set(slow.host, 100);
  await change(first, 'WEIGHT', first.id, '2');
  expect(slow.node?.services.ring().change?.state).toBe('staged');
});

it('nothing begins for a newcomer that has gone', async () => {
  await boot(3, 1);
  const newcomer = await applicant();
  const first = scenario.machine(0);
  await change(first, 'JOIN', newcomer.id);
  scenario.cluster.crash(newcomer, 'drop-all', true);
  await scenario.wait(11_000);
  const answer = textOf(await scenario.send(first, 'KVD.CLUSTER', 'COMMIT'));
  expect(answer).toContain(`'${newcomer.id}' no longer asks to join`);
  scenario.cluster.start(newcomer);
  await scenario.wait(3000);
  await change(first, 'COMMIT');
  await settled(4);
});

it('two members of which one has a new disk take in a third', async () => {
  await boot(2, 1, 2);
  await write('a');
  await scenario.wait(2000);
  const second = scenario.machine(1);
  scenario.cluster.crash(second, 'drop-all', false);
  scenario.cluster.replaceDisk(second);
  scenario.cluster.start(second);
  await scenario.wait(15_000);
  const newcomer = await applicant();
  await change(scenario.machine(0), 'JOIN', newcomer.id);
  await change(scenario.machine(0), 'COMMIT');
  await write('b');
  await settled(3);
  await allRead('b');
  await scenario.heal();
});

it('a member that has lost its vote with its disk does not help to decide a second ring of that epoch', async () => {
  await boot(3, 0);
  await scenario.wait(3000);
  const [a, b, c] = scenario.cluster.machines as [Machine, Machine, Machine];
  scenario.cut([a], [b, c]);
  await scenario.wait(5000);
  await change(c, 'WEIGHT', c.id, '2');
  // Only c knows of that ring now.
  scenario.cluster.crash(b, 'drop-all', false);
  scenario.cluster.replaceDisk(b);
  scenario.network.mendAll();
  scenario.cut([c], [a, b]);
  scenario.cluster.start(b);
  await scenario.wait(30_000);
  const { epoch } = (c.node as NonNullable<Machine['node']>).services.ring();
  expect(textOf(await scenario.send(a, 'KVD.CLUSTER', 'WEIGHT', a.id, '3'))).toContain('error');
  for (const { node } of [a, b]) expect(node?.services.ring().epoch).toBeLessThan(epoch);
  await scenario.heal();
});

it('disks are replaced one after the other, as soon as all is well, and the cluster can still grow', async () => {
  await boot(3, 1);
  await write('a');
  await scenario.wait(2000);
  const machines = [...scenario.cluster.machines];
  const isWell = () =>
    machines.every(({ node }) => node?.services.members().every(({ health }) => health === 'OK') === true);
  for (const machine of machines) {
    scenario.cluster.crash(machine, 'drop-all', false);
    scenario.cluster.replaceDisk(machine);
    scenario.cluster.start(machine);
    await scenario.until(() => machine.isUp && isWell());
    expect(machine.node?.services.ring().member(machine.id)?.directory).toBeDefined();
  }
  const newcomer = await applicant();
  await change(scenario.machine(0), 'JOIN', newcomer.id);
  await change(scenario.machine(0), 'COMMIT');
  await settled(4);
  await allRead('a');
  await scenario.heal();
});

it('a member whose disk is gone for good is replaced', async () => {
  await boot(4, 1);
  await write('a');
  await scenario.wait(5000);
  const [first, second, third] = scenario.cluster.machines as [Machine, Machine, Machine];
  scenario.cluster.retire(first);
  await scenario.wait(1000);
  await change(second, 'LOST', first.id);
  await write('b');
  await settled(3);
  await allRead('b');
  // Three members keep three copies: the next loss has to wait for a newcomer.
  scenario.cluster.retire(third);
  const newcomer = await applicant();
  await change(second, 'LOST', third.id);
  await change(second, 'REPLACE', third.id, newcomer.id);
  await change(second, 'COMMIT');
  await write('c');
  await settled(3);
  await allRead('c');
  await scenario.heal();
});

it('the member that is being replaced stays when the newcomer is gone for good (two members were left)', async () => {
  await boot(3, 1);
  await write('a');
  const newcomer = await applicant();
  const [first, second] = scenario.cluster.machines as [Machine, Machine];
  await change(first, 'REPLACE', second.id, newcomer.id);
  await change(first, 'COMMIT');
  await scenario.until(() => newcomer.isUp);
  scenario.cluster.retire(newcomer);
  await write('b');
  await change(first, 'LOST', newcomer.id);
  await settled(3);
  await allRead('b');
  await scenario.heal();
});

it('fewer members than copies are refused, two changes at once, and the loss of a member that lives', async () => {
  await boot(3, 1);
  const [first, second] = scenario.cluster.machines as [Machine, Machine];
  for (const { id } of [first, second])
    expect(textOf(await scenario.send(first, 'KVD.CLUSTER', 'LOST', id))).toContain(
      'remove it with kvctl cluster leave',
    );
  expect(textOf(await scenario.send(first, 'KVD.CLUSTER', 'LEAVE', second.id))).toContain('cannot keep 3 copies');
  const newcomer = await applicant();
  await change(first, 'JOIN', newcomer.id);
  await change(first, 'COMMIT');
  expect(textOf(await scenario.send(second, 'KVD.CLUSTER', 'WEIGHT', first.id, '2'))).toContain('under way');
  await change(second, 'ABORT');
  await scenario.until(() => scenario.machine(0).node?.services.ring().change === undefined);
  expect(scenario.machine(0).node?.services.ring().members).toHaveLength(3);
});

it('two of three that an earlier release has founded go on without one that was never started', async () => {
  scenario = new Scenario(1, { nodes: 3, spares: 1, n: 3, r: 2, w: 2, mode: 'sloppy' });
  const [first, second, third] = scenario.cluster.machines as [Machine, Machine, Machine];
  for (const machine of [first, second]) scenario.cluster.start(machine);
  await scenario.until(() => scenario.cluster.up.length === 2);
  // The directories of earlier releases do not wait for all initial members.
  for (const machine of [first, second]) {
    machine.process.enter(() => void machine.engine.delete(localKey(FAMILY.nodeState, Buffer.from('awaits-cluster'))));
    await scenario.wait(500);
    scenario.cluster.stop(machine);
    await scenario.until(() => machine.state === 'down');
    scenario.cluster.start(machine);
    await scenario.until(() => machine.isUp);
  }
  await scenario.wait(2000);
  await write('a');
  await scenario.wait(20_000);
  expect(textOf(await scenario.send(second, 'KVD.CLUSTER', 'LOST', third.id))).toContain('2 of 3 members must agree');
  expect(textOf(await scenario.send(second, 'KVD.CLUSTER', 'FORCE', 'YES'))).toContain('"isForced":true');
  scenario.cluster.retire(third);
  await settled(2);
  // Their connections are made anew.
  await scenario.wait(2000);
  await allRead('a');
  // From now on they agree again.
  const newcomer = await applicant();
  await change(second, 'JOIN', newcomer.id);
  await change(second, 'COMMIT');
  await write('b');
  await settled(3);
  await allRead('b');
  await scenario.heal();
});

it('one of three goes on alone when the others are gone for good', async () => {
  await boot(3, 2);
  await write('a');
  await scenario.wait(2000);
  const [first, ...others] = scenario.cluster.machines as [Machine, Machine, Machine];
  for (const machine of others) scenario.cluster.crash(machine, 'drop-all', true);
  await scenario.wait(20_000);
  expect(textOf(await scenario.send(first, 'KVD.CLUSTER', 'FORCE', 'YES'))).toContain('"isForced":true');
  for (const machine of others) scenario.cluster.retire(machine);
  await settled(1);
  await allRead('a');
  await write('b');
  // It grows again.
  for (const { id } of [await applicant(), await applicant()]) await change(first, 'JOIN', id);
  await change(first, 'COMMIT');
  await settled(3);
  await allRead('b');
  await scenario.heal();
});

it.each([
  [8, 10],
  [1, 10],
  [0.2, 2],
])('with %f cores, a member is asked for its progress %i times a second', async (cores, perSecond) => {
  await boot(3, 1);
  const [first, newcomer] = [scenario.machine(0), await applicant()];
  for (const { runtime } of scenario.cluster.machines)
    runtime.cpu = { limitCores: () => cores, periodMs: () => 10, usedMs: () => 0 };
  await change(first, 'JOIN', newcomer.id);
  await change(first, 'COMMIT');
  // The change cannot end without the newcomer.
  scenario.cluster.crash(newcomer, 'drop-all', false);
  await scenario.wait(3000);
  using receive = vi.spyOn(RingChanges.prototype, 'receive');
  await scenario.wait(10_000);
  const questions = receive.mock.calls.filter(([, message]) => message.kind === 'ring');
  const [members, seconds] = [2, 10];
  expect(questions.length / members / seconds).toBeCloseTo(perSecond, 0);
});
