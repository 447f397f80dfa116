/** A disk that another program fills within a moment: the nodes on it are still read, and go on by themselves once there is room. */
import { afterEach, expect, it } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { told } from '../../models/collection-model.ts';
import { Scenario } from '../scenario.ts';
import { isOk, textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

it('nodes whose logs meet a full disk are read, and take writes again, in the same process', async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy' });
  await scenario.boot();
  await scenario.wait(2000);
  const { machines } = scenario.cluster;
  const [first] = machines as [(typeof machines)[0]];
  expect(isOk(await scenario.send(first, 'SET', 'k0', 'before.'))).toBe(true);
  for (const { disk } of machines) disk.setFailing('full', true);
  expect(isOk(await scenario.send(first, 'SET', 'k1', 'refused.'))).toBe(false);
  await scenario.wait(3000);
  for (const at of machines) expect(textOf(await scenario.send(at, 'GET', 'k0'))).toBe('before.');
  for (const { disk } of machines) disk.setFailing('full', false);
  await scenario.wait(3000);
  expect(isOk(await scenario.send(first, 'SET', 'k2', 'after.'))).toBe(true);
  expect(machines.map(({ starts }) => starts)).toEqual([1, 1, 1]);
  await scenario.heal();
});

it('a node on a full disk can be started again and again while the others run', async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy' });
  await scenario.boot();
  await scenario.wait(2000);
  const [first, second] = scenario.cluster.machines as [Machine, Machine];
  expect(isOk(await scenario.send(first, 'SET', 'k0', 'before.'))).toBe(true);
  second.disk.setFailing('full', true);
  expect(isOk(await scenario.send(first, 'SET', 'k1', 'meanwhile.'))).toBe(true);
  for (let round = 0; round < 3; round++) {
    scenario.cluster.crash(second, 'keep-all', false);
    scenario.cluster.start(second);
    await scenario.until(() => second.isUp && second.node?.phase === 'ready');
    await scenario.wait(3000);
    expect(textOf(await scenario.send(second, 'GET', 'k0'))).toBe('before.');
  }
  second.disk.setFailing('full', false);
  await scenario.wait(5000);
  expect(isOk(await scenario.send(second, 'SET', 'k2', 'after.'))).toBe(true);
  await scenario.heal();
});

it('what others write to a collection whose first owner has a full disk can be read', async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy' });
  await scenario.boot();
  await scenario.wait(5000);
  const { machines } = scenario.cluster;
  const [asked] = machines as [Machine];
  const keys = Array.from({ length: 9 }, (_, i) => `us${i}`);
  for (const key of keys) await scenario.send(asked, 'SADD', key, 'before');
  machines[1]?.disk.setFailing('full', true);
  await scenario.wait(3000);
  for (const key of keys) expect(await scenario.send(asked, 'SADD', key, 'meanwhile')).toBe(1);
  for (const at of machines)
    for (const key of keys) {
      const reply = await scenario.send(at, 'SMEMBERS', key);
      expect(typeof reply === 'symbol' ? 'lost' : told(['SMEMBERS', key], reply)).toBe('before,meanwhile');
    }
  machines[1]?.disk.setFailing('full', false);
  await scenario.wait(5000);
  await scenario.heal();
});
