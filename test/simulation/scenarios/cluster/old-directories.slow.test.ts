/** Goal: a directory from before brings back nothing that was deleted since: not by its hints, nor by copies of slots that are others' now. */
import { decodeRecord, endOf } from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import { afterEach, expect, it } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { hints, records } from '../../observers/store-tap.ts';
import { isOk, textOf } from '../../workloads/kind.ts';

const KEYS = 40;
const SETTINGS = { antiEntropyIntervalMs: 2000, gossipIntervalMs: 1000, deleteGraceMs: 5000 };

let scenario: Scenario;
afterEach(() => scenario.end());

const over = ({ engine }: Machine): number =>
  engine === undefined ? 0 : records(engine).filter(({ bytes }) => endOf(decodeRecord(bytes)) !== undefined).length;

/** All are members of a ring that does not change. */
const settled = (machines: readonly Machine[]): Promise<void> =>
  scenario.until(() =>
    machines.every(({ isUp, node }) => {
      const ring = node?.services.ring();
      return isUp && ring?.change === undefined && ring?.members.length === machines.length;
    }),
  );

async function deleteAll(at: Machine, machines: readonly Machine[]): Promise<void> {
  for (let i = 0; i < KEYS; i++) expect(textOf(await scenario.send(at, 'DEL', `k${i}`))).toBe('1');
  await scenario.until(() => machines.every((machine) => over(machine) === 0));
  await scenario.wait(5000);
}

async function expectNone(machines: readonly Machine[]): Promise<void> {
  const back: string[] = [];
  for (const at of machines) {
    for (let i = 0; i < KEYS; i++) {
      const value = textOf(await scenario.send(at, 'GET', `k${i}`));
      if (value !== 'null') back.push(`${at.id} k${i}=${value}`);
    }
  }
  expect(back).toEqual([]);
}

it('a member that was lost, and comes back after all, brings back nothing that was deleted since', async () => {
  const quorum = { nodes: 4, n: 3, r: 2, w: 2, mode: 'sloppy' } as const;
  scenario = new Scenario(1, { ...quorum, ...SETTINGS });
  await scenario.boot();
  const [a, b, d, c] = scenario.cluster.machines as unknown as [Machine, Machine, Machine, Machine];
  for (let i = 0; i < KEYS; i++) await scenario.send(a, 'SET', `k${i}`, `v${i}.`);
  await scenario.wait(3000);
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  await scenario.wait(3000);
  expect(textOf(await scenario.send(a, 'KVD.CLUSTER', 'LOST', c.id))).toContain('epoch');
  const all = [a, b, d];
  await settled(all);
  await deleteAll(a, all);
  scenario.cluster.start(c);
  await scenario.wait(20_000);
  await expectNone(all);
  await scenario.heal();
});

it('a directory from before the cluster grew brings back nothing that was deleted since', async () => {
  const quorum = { nodes: 3, spares: 1, n: 3, r: 2, w: 2, mode: 'sloppy' } as const;
  scenario = new Scenario(1, { ...quorum, ...SETTINGS });
  await scenario.boot();
  const [a, b, c] = scenario.cluster.machines as unknown as [Machine, Machine, Machine];
  for (let i = 0; i < KEYS; i++) await scenario.send(a, 'SET', `k${i}`, `v${i}.`);
  await scenario.wait(3000);
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  const backup = c.disk.image();
  scenario.cluster.start(c);
  await scenario.until(() => c.isUp);
  const newcomer = scenario.cluster.join() as Machine;
  await scenario.wait(3000);
  for (const words of [['JOIN', newcomer.id], ['COMMIT']])
    expect(textOf(await scenario.send(a, 'KVD.CLUSTER', ...words))).toContain('epoch');
  const all = [a, b, c, newcomer];
  await settled(all);
  await deleteAll(a, all);
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  scenario.cluster.replaceDisk(c, backup);
  scenario.cluster.start(c);
  await scenario.until(() => c.isUp);
  await scenario.wait(30_000);
  await expectNone(all);
  await scenario.heal();
});

it('a directory from a backup brings back nothing by the hints that it has', async () => {
  const quorum = { nodes: 4, n: 3, r: 2, w: 2, mode: 'sloppy' } as const;
  scenario = new Scenario(1, { ...quorum, ...SETTINGS });
  await scenario.boot();
  await scenario.wait(3000);
  const machines = scenario.cluster.machines;
  const ring = machines[0]!.node?.services.ring();
  const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find(
    (each) => ring?.row(slotOf(Buffer.from(each)))[0] === 'n0',
  ) as string;
  const row = ring?.row(slotOf(Buffer.from(key))) ?? [];
  const [first, , last] = row.map((id) => machines.find((machine) => machine.id === id)) as [Machine, Machine, Machine];
  const fallback = machines.find(({ id }) => !row.includes(id)) as Machine;
  // The last owner is away for a moment: the fallback keeps the write for it.
  scenario.cut(
    [last],
    machines.filter((machine) => machine !== last),
  );
  await scenario.wait(8000);
  expect(isOk(await scenario.send(first, 'SET', key, 'old.'))).toBe(true);
  await scenario.wait(2000);
  expect(hints(fallback.engine!)).toHaveLength(1);
  // A backup is made of it.
  scenario.cluster.stop(fallback);
  await scenario.until(() => fallback.state === 'down');
  const backup = fallback.disk.image();
  scenario.cluster.start(fallback);
  await scenario.until(() => fallback.isUp);
  scenario.network.mendAll();
  await scenario.until(() => hints(fallback.engine!).length === 0);
  // The key is deleted, and that is forgotten everywhere.
  expect(isOk(await scenario.send(first, 'DEL', key))).toBe(true);
  await scenario.until(() => machines.every((machine) => over(machine) === 0));
  await scenario.wait(5000);
  for (const at of machines) expect(textOf(await scenario.send(at, 'GET', key))).toBe('null');
  // The backup is put back.
  scenario.cluster.stop(fallback);
  await scenario.until(() => fallback.state === 'down');
  scenario.cluster.replaceDisk(fallback, backup);
  scenario.cluster.start(fallback);
  await scenario.until(() => fallback.isUp);
  await scenario.wait(20_000);
  expect(fallback.runtime?.logged.join('\n')).toContain('node-begins-again');
  for (const at of machines) expect(textOf(await scenario.send(at, 'GET', key)), at.id).toBe('null');
  await scenario.heal();
});
