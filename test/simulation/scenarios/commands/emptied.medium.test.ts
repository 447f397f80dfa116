import { slotOf } from '@kvd/ring';
import { afterEach, expect, it } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { records } from '../../observers/store-tap.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

const headerAt = ({ engine }: Machine): Buffer => records(engine).find(({ key }) => key === 'uh').bytes;

it('a header whose elements are on an absent owner is not deleted as an emptied collection', async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000 });
  await scenario.boot();
  await scenario.wait(3000);
  const { cluster, network } = scenario;
  const owners =
    scenario
      .machine(0)
      .node?.services.ring()
      .row(slotOf(Buffer.from('uh'))) ?? [];
  const [first, second, writer] = owners.map((id) => cluster.machines.find((each) => each.id === id) as Machine);
  await scenario.send(first, 'KVD.WITH', 'W', '3', 'HSET', 'uh', 'passing', 'v');
  await scenario.send(first, 'KVD.WITH', 'W', '3', 'HPEXPIRE', 'uh', '8000', 'FIELDS', '1', 'passing');
  scenario.cut([writer], [first, second]);
  await scenario.wait(4000);
  expect(await scenario.send(writer, 'KVD.WITH', 'W', '1', 'HSET', 'uh', 'kept', 'v')).toBe(1);
  // Read repair brings the header alone, and the writer dies before it has delivered its hints.
  const before = headerAt(first);
  network.mendAll();
  await scenario.until(() => first.node?.services.reachable(writer.id) === true);
  scenario.begin(first, 'KVD.GET', 'uh');
  scenario.begin(first, 'KVD.WITH', 'R', '3', 'KVD.GET', 'uh');
  await scenario.until(() => !headerAt(first).equals(before));
  cluster.crash(writer, 'keep-all', false);
  // With about half of all seeds the hints arrive first. If this fails, take another seed.
  expect(records(first.engine)).toHaveLength(2);
  await scenario.wait(8000);
  cluster.start(writer);
  await scenario.until(() => writer.isUp);
  await scenario.wait(4000);
  expect(textOf(await scenario.send(second, 'HKEYS', 'uh'))).toContain('kept');
});

it('DBSIZE leaves out a collection that was made and emptied while its first owner was down', async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 1, w: 1, mode: 'sloppy', gossipIntervalMs: 1000 });
  await scenario.boot();
  await scenario.wait(3000);
  const { cluster } = scenario;
  const { row } = JSON.parse(textOf(await scenario.send(scenario.machine(0), 'KVD.LOCATE', 'us')));
  const [survivor, ...others] = row.reverse().map((id) => cluster.machines.find((each) => each.id === id));
  for (const machine of others) cluster.crash(machine, 'keep-all', false);
  await scenario.wait(3000);
  for (const command of ['SADD', 'SREM']) expect(await scenario.send(survivor, command, 'us', 'a')).toBe(1);
  await scenario.wait(3000);
  for (const machine of others) cluster.start(machine);
  const sizes = [];
  for (let second = 0; second < 12; second++) {
    await scenario.wait(1000);
    sizes.push(await scenario.send(survivor, 'DBSIZE'));
  }
  expect(sizes).toEqual(Array(12).fill(0));
});

it('DBSIZE leaves out emptied collections while their other owners are down', async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 1, w: 1, mode: 'sloppy', gossipIntervalMs: 1000 });
  await scenario.boot();
  await scenario.wait(3000);
  const [survivor, ...others] = scenario.cluster.machines;
  const send = (line) => scenario.send(survivor, ...line.split(' '));
  for (const line of ['SADD us a', 'HSET uh f v', 'HPEXPIRE uh 5000 FIELDS 1 f', 'SADD ukept a b'])
    await send(`KVD.WITH W 3 ${line}`);
  for (const machine of others) scenario.cluster.crash(machine, 'keep-all', false);
  await scenario.wait(8000);
  for (const line of ['SREM us a', 'SREM ukept a']) expect(await send(line)).toBe(1);
  expect(await send('EXISTS us uh ukept')).toBe(1);
  expect(await send('DBSIZE')).toBe(1);
  await scenario.wait(5000);
  await send('SADD us b');
  expect(await send('DBSIZE')).toBe(2);
  await send('SREM us b');
  expect(await send('DBSIZE')).toBe(1);
});
