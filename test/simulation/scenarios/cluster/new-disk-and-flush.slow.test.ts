/** A member with a new or corrupt directory may have forgotten a flush, so it would drop the writes that it acknowledges alone. */
import { afterEach, expect, it } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

const REFUSAL = { new: /has an empty directory and waits for n1, n2/, corrupt: /TRYAGAIN .* new or corrupt directory/ };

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

async function restart(machine: Machine, disk: 'same' | 'new' | 'corrupt'): Promise<void> {
  if (disk === 'corrupt') {
    // What salvage recovers from the tables includes the node's identity.
    machine.process.enter(() => void machine.engine.flush());
    await scenario.wait(1000);
  }
  scenario.cluster.crash(machine, 'drop-all', false);
  if (disk === 'corrupt') {
    const files = machine.disk.fileSystemOf({ alive: true });
    for (const name of files.readdir('/data/engine')) if (name.endsWith('.log')) files.unlink(`/data/engine/${name}`);
    scenario.expectCorruption(machine);
  }
  if (disk === 'new') scenario.cluster.replaceDisk(machine);
  scenario.cluster.start(machine);
  await scenario.until(() => machine.isUp);
}

it.each([
  [3, 'new'],
  [1, 'new'],
  [3, 'corrupt'],
])('with N %i and a %s directory it writes only once it has heard from another member', async (n, disk) => {
  const [first, others] = await begin(n);
  scenario.cut([first], others);
  await restart(first, disk);
  expect(await send(first, 'SET', 'k', 'v1.')).toMatch(REFUSAL[disk]);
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
    await restart(first, 'corrupt');
    await scenario.wait(5000);
    expect(await send(first, ...words)).toMatch(REFUSAL.corrupt);
    await scenario.heal();
    await scenario.wait(10_000);
    expect(await send(first, ...words)).not.toContain('error');
  },
);

it.each(['new', 'corrupt'])('a second start with a %s directory does not make it sure', async (disk) => {
  const [first, others] = await begin(3);
  scenario.cut([first], others);
  await restart(first, disk);
  await restart(first, 'same');
  expect(await send(first, 'SET', 'k', 'v1.')).toMatch(REFUSAL[disk]);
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
