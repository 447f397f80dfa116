/** Deletes end, and nothing comes back: whoever was away, however long, and whatever directory a node is given. */
import type { Engine } from '@kvd/lsm';
import { decodeRecord, endOf } from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import { afterEach, expect, it } from 'vitest';
import { NO_ARRAY } from '../../../../packages/redis/src/resp/value.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { hints, records } from '../../observers/store-tap.ts';
import { isOk, type Reply, textOf } from '../../workloads/kind.ts';

const DAY_MS = 86_400_000;
const KEYS = 20;

let scenario: Scenario;
afterEach(() => scenario.end());

async function boot(nodes = 3): Promise<readonly [Machine, Machine, Machine, ...Machine[]]> {
  const quorum = { nodes, n: 3, r: 2, w: 2, mode: 'sloppy' } as const;
  scenario = new Scenario(1, { ...quorum, antiEntropyIntervalMs: 2000, gossipIntervalMs: 1000, deleteGraceMs: 5000 });
  await scenario.boot();
  await scenario.wait(3000);
  return scenario.cluster.machines as unknown as readonly [Machine, Machine, Machine, ...Machine[]];
}

async function done(at: Machine, ...words: string[]): Promise<void> {
  const reply = await scenario.send(at, ...words);
  expect(isOk(reply), textOf(reply)).toBe(true);
}

const over = ({ engine }: Machine): number =>
  engine === undefined ? 0 : records(engine).filter(({ bytes }) => endOf(decodeRecord(bytes)) !== undefined).length;

async function deletedStayDeleted(): Promise<void> {
  for (const at of scenario.cluster.up) {
    for (let i = 0; i < KEYS; i++) {
      const reply = textOf(await scenario.send(at, 'GET', `k${i}`));
      expect(reply, `k${i} at ${at.id}`).toBe(i % 2 === 0 ? 'null' : `v${i}.`);
    }
  }
}

it('a member that was away for 30 days brings back nothing, and what only it has is there again', async () => {
  const [a, b, c] = await boot();
  for (let i = 0; i < KEYS; i++) await done(a, 'SET', `k${i}`, `v${i}.`);
  scenario.cut([c], [a, b]);
  await scenario.wait(8000);
  await done(c, 'KVD.WITH', 'W', '1', 'SET', 'k100', 'only here.');
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  for (let i = 0; i < KEYS; i += 2) await done(b, 'DEL', `k${i}`);
  for (const machine of [a, b, c]) machine.clockFault.skewMs = 30 * DAY_MS;
  scenario.cluster.clockSet();
  await scenario.wait(60_000);
  expect([over(a), over(b)], 'nobody forgets a delete that a member may not know').toEqual([KEYS / 2, KEYS / 2]);
  scenario.network.mendAll();
  scenario.cluster.start(c);
  await scenario.until(() => [a, b, c].every((machine) => machine.isUp && over(machine) === 0));
  await deletedStayDeleted();
  expect(textOf(await scenario.send(a, 'KVD.WITH', 'R', '3', 'GET', 'k100'))).toBe('only here.');
  await scenario.heal();
});

it.each([
  ['', false],
  [', also when all have only just started', true],
])('a directory from before the deletes, which all have forgotten, brings nothing back%s', async (_, startsAll) => {
  const [a, b, c] = await boot();
  for (let i = 0; i < KEYS; i++) await done(a, 'SET', `k${i}`, `v${i}.`);
  await scenario.wait(3000);
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  const old = c.disk.image();
  scenario.cluster.start(c);
  await scenario.until(() => c.isUp);
  for (let i = 0; i < KEYS; i += 2) await done(b, 'DEL', `k${i}`);
  await scenario.until(() => [a, b, c].every((machine) => over(machine) === 0));
  for (const machine of startsAll ? [a, b, c] : [c]) scenario.cluster.stop(machine);
  await scenario.until(() => c.state === 'down' && (!startsAll || (a.state === 'down' && b.state === 'down')));
  for (const machine of startsAll ? [a, b] : []) scenario.cluster.start(machine);
  scenario.cluster.replaceDisk(c, old);
  scenario.cluster.start(c);
  await scenario.until(() => c.isUp);
  await scenario.wait(20_000);
  await deletedStayDeleted();
  await scenario.heal();
});

it('a delete is remembered while somebody keeps an older value for an owner that it cannot reach', async () => {
  const machines = await boot(4);
  const ring = machines[0].node?.services.ring();
  const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find(
    (each) => ring?.row(slotOf(Buffer.from(each)))[0] === 'n0',
  );
  const row = ring?.row(slotOf(Buffer.from(key as string))) ?? [];
  const [first, , last] = row.map((id) => machines.find((machine) => machine.id === id)) as Machine[];
  const fallback = machines.find(({ id }) => !row.includes(id)) as Machine;
  scenario.cut(
    [last as Machine],
    machines.filter((machine) => machine !== last),
  );
  await scenario.wait(8000);
  await done(first as Machine, 'SET', key as string, 'old.');
  await scenario.wait(2000);
  scenario.network.mendAll();
  scenario.cut([last as Machine], [fallback]);
  await scenario.wait(6000);
  await done(first as Machine, 'DEL', key as string);
  await scenario.wait(60_000);
  expect(hints(fallback.engine as NonNullable<Machine['engine']>)).toHaveLength(1);
  expect(over(first as Machine)).toBe(1);
  scenario.network.mendAll();
  await scenario.until(() => machines.every((machine) => over(machine) === 0));
  for (const at of machines) expect(textOf(await scenario.send(at, 'GET', key as string))).toBe('null');
  await scenario.heal();
});

it('a context loses the names of those that have written nothing of what is left', async () => {
  const machines = await boot();
  const names = (): readonly number[] =>
    machines.map(({ engine }) =>
      Math.max(...records(engine as Engine).map(({ bytes }) => decodeRecord(bytes).context.size)),
    );
  for (let round = 0; round < 6; round++) {
    for (let i = 0; i < KEYS; i++) await done(machines[0], 'SET', `k${i}`, `v${round}.${i}.`);
    // After a power cut a node writes under another name.
    for (const machine of machines) {
      scenario.cluster.crash(machine, 'drop-all', false);
      scenario.cluster.start(machine);
      await scenario.until(() => machine.isUp);
      await scenario.wait(2000);
    }
    await scenario.wait(60_000);
  }
  expect(Math.max(...names())).toBeLessThanOrEqual(2);
  await scenario.heal();
});

it('a directory from before values were replaced, by writers whose names have gone since, brings none of them back', async () => {
  const [a, b, c] = await boot();
  for (let i = 0; i < KEYS; i++) await done(a, 'SET', `k${i}`, `old${i}.`);
  await scenario.wait(3000);
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  const old = c.disk.image();
  scenario.cluster.start(c);
  await scenario.until(() => c.isUp);
  for (const round of ['first', 'second', 'third']) {
    scenario.cluster.crash(a, 'drop-all', false);
    scenario.cluster.crash(b, 'drop-all', false);
    for (const each of [a, b]) scenario.cluster.start(each);
    await scenario.until(() => a.isUp && b.isUp);
    await scenario.wait(3000);
    for (let i = 0; i < KEYS; i++) await done(b, 'SET', `k${i}`, `${round}${i}.`);
    await scenario.wait(60_000);
  }
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  scenario.cluster.replaceDisk(c, old);
  scenario.cluster.start(c);
  await scenario.until(() => c.isUp);
  await scenario.wait(20_000);
  for (const at of scenario.cluster.up) {
    for (let i = 0; i < KEYS; i++) {
      const [, values] = (await scenario.send(at, 'KVD.GET', `k${i}`)) as [unknown, readonly unknown[]];
      expect(values.map((value) => textOf(value as Reply))).toEqual([`third${i}.`]);
    }
  }
  await scenario.heal();
});

it('a restored node may keep deleted values until it is rebuilt', async () => {
  const [a, b, c] = await boot();
  await done(a, 'KVD.WITH', 'W', '3', 'SET', 'k0', 'v0.');
  const backup = c.disk.image();
  await done(a, 'KVD.WITH', 'W', '3', 'DEL', 'k0');
  await scenario.until(() => [a, b, c].every((machine) => over(machine) === 0));
  scenario.cluster.stop(c);
  await scenario.until(() => c.state === 'down');
  scenario.cluster.replaceDisk(c, backup);
  scenario.network.slowness.set(c.host, 300);
  scenario.cluster.start(c);
  await scenario.heal();
  expect(records(c.engine as Engine)).toEqual([]);
});

it.each([
  ['existed', true],
  ['did not exist', false],
])('EXEC fails after a delete whose tombstone is gone, if the watched key %s', async (_, exists) => {
  const [a, b, c] = await boot();
  const watcher = scenario.connect(a);
  const increment = async () => {
    await watcher(['MULTI']);
    await watcher(['INCR', 'o{q}b']);
    return watcher(['EXEC']);
  };
  if (exists) await done(b, 'SET', 'o{q}a', 'v0.');
  await watcher(['WATCH', 'o{q}a']);
  await done(b, 'SET', 'o{q}a', 'v1.');
  await done(b, 'KVD.WITH', 'W', '3', 'DEL', 'o{q}a');
  await scenario.until(() => [a, b, c].every((machine) => over(machine) === 0));
  expect(await increment()).toEqual(NO_ARRAY);
  await watcher(['WATCH', 'o{q}a']);
  await scenario.wait(4000);
  expect(await increment()).toEqual([1]);
});
