/** Goal: two new disks do not pass for a new cluster while a member has not answered. */
import { afterEach, expect, it } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

const logOf = ({ runtime }: Machine): string => runtime?.logged.join('\n') ?? '';

async function startTwo(clusterState: Machine['clusterState']): Promise<Machine> {
  const two = [scenario.machine(0), scenario.machine(1)];
  for (const machine of two) {
    if (machine.state !== 'down') scenario.cluster.crash(machine, 'keep-all', false);
    machine.clusterState = clusterState;
    scenario.cluster.start(machine);
  }
  await scenario.until(() => two.every(({ isUp }) => isUp));
  await scenario.wait(5000);
  return scenario.machine(0);
}

it.each([
  ['new', 'waits for n2;'],
  ['existing', 'has not heard from a member that has data; start n2,'],
] as const)('empty nodes with the state %s refuse requests, also after a restart', async (state, why) => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000 });
  await startTwo(state);
  const waiting = await startTwo(state);
  for (const command of ['GET k', 'SET k v NX', 'SADD us m', 'DBSIZE', 'SCAN 0', 'ACL SETUSER app'])
    expect(textOf(await scenario.send(waiting, ...command.split(' ')))).toContain(why);
  expect(waiting.node?.filling).toContain(why);
  expect(logOf(waiting)).toMatch(/waiting-for-cluster.*n2/);

  scenario.cluster.start(scenario.machine(2));
  await scenario.wait(3000);
  expect(textOf(await scenario.send(waiting, 'GET', 'k'))).toBe('null');
});

it('empty nodes that are told that the cluster exists do not found one, even if all have answered', async () => {
  scenario = new Scenario(1, { nodes: 2, n: 2, r: 1, w: 1, mode: 'sloppy', gossipIntervalMs: 1000 });
  const waiting = await startTwo('existing');
  expect(textOf(await scenario.send(waiting, 'GET', 'k'))).toContain('--cluster-state existing');
  expect(textOf(await scenario.send(await startTwo('new'), 'GET', 'k'))).toBe('null');
});
