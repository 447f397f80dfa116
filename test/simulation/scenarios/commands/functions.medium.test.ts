/** Function libraries in a cluster of three, while nodes are away. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;
let [a, b, c] = [] as unknown as [Machine, Machine, Machine];

const say = async (machine: Machine, ...words: string[]) => textOf(await scenario.send(machine, ...words));
const codeOf = (result: string) => `#!lua name=lib\nredis.register_function('f', function() return '${result}' end)`;
const load = (machine: Machine, result: string) => say(machine, 'FUNCTION', 'LOAD', 'REPLACE', codeOf(result));
const call = (machine: Machine) => say(machine, 'FCALL', 'f', '0');
const crash = (machine: Machine) => scenario.cluster.crash(machine, 'drop-all', false);

async function start(...machines: Machine[]): Promise<void> {
  for (const machine of machines) scenario.cluster.start(machine);
  await scenario.until(() => machines.every((machine) => machine.isUp));
}

beforeEach(async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000 });
  await scenario.boot();
  await scenario.wait(3000);
  [a, b, c] = scenario.cluster.machines;
  expect(await load(a, 'one')).toBe('lib');
});
afterEach(() => scenario.end());

test('a library outlives a power failure of all nodes', async () => {
  for (const machine of [a, b, c]) crash(machine);
  await start(b, c);
  await scenario.wait(3000);
  for (const machine of [b, c]) expect(await say(machine, 'FCALL', 'f', '1', 'uk')).toBe('one');
});

test.each(['old', 'new'])(
  'a node that returns with its %s disk never answers from outdated libraries',
  async (disk) => {
    crash(c);
    if (disk === 'new') scenario.cluster.replaceDisk(c);
    expect(await load(a, 'two')).toBe('lib');
    scenario.cut([c], [a, b]);
    await start(c);
    expect(await call(c)).toContain('TRYAGAIN');
    await scenario.heal();
    expect(await call(c)).toBe('two');
  },
);

test('a node that missed a flush does not bring the library back', async () => {
  crash(c);
  expect(await say(a, 'FUNCTION', 'FLUSH')).toContain('OK');
  await start(c);
  await scenario.heal();
  for (const machine of [a, b, c]) expect(await call(machine)).toContain('Function not found');
});

test('a lone survivor runs functions, and cannot change them', async () => {
  for (const machine of [a, b]) crash(machine);
  expect(await load(c, 'two')).toContain('CLUSTERDOWN');
  expect(await call(c)).toBe('one');
});

test('a cluster client may send the same change to every node', async () => {
  for (const machine of [b, c]) expect(await say(machine, 'FUNCTION', 'LOAD', codeOf('one'))).toBe('lib');
  expect(await say(b, 'FUNCTION', 'LOAD', codeOf('two'))).toContain('already exists');
  for (const machine of [a, b, c]) expect(await say(machine, 'FUNCTION', 'DELETE', 'lib')).toContain('OK');
  expect(await say(a, 'FUNCTION', 'DELETE', 'lib')).toContain('Library not found');
});
