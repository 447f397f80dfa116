/** A member with a new disk has forgotten every flush. It once acknowledged writes alone, and dropped them when it heard of one. */
import { afterEach, expect, it } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

const send = async (machine: Machine, ...words: string[]): Promise<string> =>
  textOf(await scenario.send(machine, ...words));

async function begin(n: number): Promise<[Machine, Machine[]]> {
  scenario = new Scenario(1, { nodes: 3, n, r: n, w: 1, mode: 'sloppy' });
  await scenario.boot();
  await scenario.heal();
  const [first, ...others] = scenario.cluster.machines as [Machine, ...Machine[]];
  expect(await send(first, 'FLUSHALL')).toContain('OK');
  return [first, others];
}

async function restart(machine: Machine, disk: 'same' | 'new'): Promise<void> {
  scenario.cluster.crash(machine, 'drop-all', false);
  if (disk === 'new') scenario.cluster.replaceDisk(machine);
  scenario.cluster.start(machine);
  await scenario.until(() => machine.isUp);
}

it.each([3, 1])('with N %i it refuses to write alone until it has heard from another member', async (n) => {
  const [first, others] = await begin(n);
  scenario.cut([first], others);
  await restart(first, 'new');
  expect(await send(first, 'SET', 'k', 'v1.')).toMatch(/TRYAGAIN .* has a new or corrupt directory/);
  await scenario.heal();
  expect(await send(first, 'SET', 'k', 'v2.')).toContain('OK');
  await scenario.wait(10_000);
  expect(await send(others[0] as Machine, 'GET', 'k')).toBe('v2.');
});

it.each([[['KVD.WITH', 'R', '1', 'GET', 'k']], [['KVD.WITH', 'R', '1', 'SCAN', '0']], [['DBSIZE']]])(
  'it does not say alone that there are no keys: %j',
  async (words) => {
    const [first, others] = await begin(3);
    expect(await send(first, 'KVD.WITH', 'W', '3', 'SET', 'k', 'v1.')).toContain('OK');
    scenario.cut([first], others);
    await restart(first, 'new');
    await scenario.wait(5000);
    expect(await send(first, ...words)).toMatch(/TRYAGAIN .* has a new or corrupt directory/);
    await scenario.heal();
    expect(await send(first, ...words)).not.toContain('error');
  },
);

it('a second start does not make it sure', async () => {
  const [first, others] = await begin(3);
  scenario.cut([first], others);
  await restart(first, 'new');
  await restart(first, 'same');
  expect(await send(first, 'SET', 'k', 'v1.')).toMatch(/TRYAGAIN .* has a new or corrupt directory/);
});

it('a change of its own to the keyspace table does not make it sure', async () => {
  const [first, others] = await begin(3);
  scenario.cut([first], others);
  await restart(first, 'new');
  expect(await send(first, 'KVD.KEYSPACE', 'SET', 'PREFIX', 'cart:', 'R', '2')).toContain('["version",1]');
  expect(await send(first, 'SET', 'k', 'v1.')).toMatch(/TRYAGAIN .* has a new or corrupt directory/);
});

it('it does not refuse a write that comes the moment it is ready, if it reaches the others', async () => {
  const [first, others] = await begin(3);
  await restart(first, 'new');
  expect(await send(first, 'SET', 'k', 'v1.')).toContain('OK');
  await scenario.heal();
  await scenario.wait(10_000);
  expect(await send(others[0] as Machine, 'GET', 'k')).toBe('v1.');
});

it('a member that has kept its disk writes alone', async () => {
  const [first, others] = await begin(3);
  scenario.cut([first], others);
  await restart(first, 'same');
  expect(await send(first, 'SET', 'k', 'v1.')).toContain('OK');
  await scenario.heal();
  await scenario.wait(10_000);
  expect(await send(others[0] as Machine, 'GET', 'k')).toBe('v1.');
});
