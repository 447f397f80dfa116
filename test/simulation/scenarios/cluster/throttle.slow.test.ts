import { expect, test, vi } from 'vitest';
import { BackgroundGroup } from '../../../../packages/node/src/resources/background.ts';
import { textOf } from '../../workloads/kind.ts';
import { DatabaseScenario, memberOf } from '../consistent/database-scenario.ts';

const MIB = 2 ** 20;
const VALUE = 'v'.repeat(MIB / 64);

/** Three nodes with so many MiB in each database. */
async function start(mebibytes, spares = 0) {
  const scenario = await DatabaseScenario.start({ spares, engine: { tableSizeBytes: MIB, codec: 'none' } });
  const send = (machine, ...commands) => scenario.finish(scenario.client(machine, (link) => link.send(commands)));
  for (const [database, size] of mebibytes.entries())
    for (let i = 0; i < size * 64; i++)
      await send(scenario.machine(0), ['SELECT', `${database}`], ['SET', `u${i}`, VALUE]);
  const cluster = async (machine, ...args) => {
    const text = textOf(await scenario.send(machine, 'KVD.CLUSTER', ...args));
    return text.startsWith('{"epoch') ? JSON.parse(text) : text;
  };
  return { scenario, send, cluster };
}

async function secondsToRebuild(scenario) {
  const wiped = scenario.voters[2];
  await scenario.restart(wiped, 'empty');
  const startMs = scenario.nowMs;
  await scenario.eventually(
    () => wiped.node.services.stats().copies.left === 0 && memberOf(wiped)?.log.appliedIndex > 0,
  );
  return (scenario.nowMs - startMs) / 1000;
}

test.each([
  ['a wiped disk', [8, 0]],
  ['a snapshot', [0, 8]],
  ['both together', [4, 4]],
])('the throttle limits the rebuild of %s, until it is lifted', async (_, mebibytes) => {
  const { scenario, cluster } = await start(mebibytes);
  expect(await cluster(scenario.machine(0), 'THROTTLE', '1')).toMatchObject({ mibPerSecond: 1 });
  const throttled = await secondsToRebuild(scenario);
  expect(throttled).toBeGreaterThan(6.5);
  expect(throttled).toBeLessThan(14);
  await scenario.settle();
  expect(await cluster(scenario.machine(1), 'THROTTLE', '0')).not.toHaveProperty('mibPerSecond');
  expect(await secondsToRebuild(scenario)).toBeLessThan(4);
});

test('the throttle limits what a backup reads', async () => {
  const { scenario, cluster } = await start([4]);
  await cluster(scenario.machine(1), 'THROTTLE', '1');
  const startMs = scenario.nowMs;
  await scenario.finish(
    scenario.client(scenario.machine(0), async (link) => {
      const { number, files } = JSON.parse(textOf((await link.send([['KVD.BACKUP', 'BEGIN']]))[0]));
      for (const { name, sizeBytes } of files)
        for (let at = 0; at < sizeBytes; at += MIB)
          await link.send([['KVD.BACKUP', 'READ', `${number}`, name, `${at}`]]);
    }),
  );
  expect(scenario.nowMs - startMs).toBeGreaterThan(3800);
  expect(scenario.nowMs - startMs).toBeLessThan(5000);
});

test("the throttle survives restarts, and a change's own limit replaces it only for that change", async () => {
  const { scenario, cluster } = await start([]);
  const machine = scenario.machine(0);
  await cluster(machine, 'THROTTLE', '30');
  scenario.kill(...scenario.cluster.machines);
  await scenario.boot();
  await scenario.settle();
  expect(await cluster(machine, 'WEIGHT', machine.id, '2')).toMatchObject({ change: { mibPerSecond: 30 } });
  expect(await cluster(machine, 'THROTTLE', '5')).toMatchObject({ mibPerSecond: 30, change: { mibPerSecond: 5 } });
  expect(await cluster(machine, 'ABORT')).toMatchObject({ mibPerSecond: 30 });
  await cluster(machine, 'WEIGHT', machine.id, '2');
  await cluster(machine, 'THROTTLE', '5');
  const lifted = await cluster(machine, 'THROTTLE', '0');
  expect([lifted.mibPerSecond, lifted.change.mibPerSecond]).toEqual([undefined, 0]);
  expect(await cluster(machine, 'THROTTLE', '65536')).toMatch(/from 1 to 65535/);
});

test('without a majority the throttle is not changed', async () => {
  const { scenario, cluster } = await start([]);
  scenario.kill(scenario.machine(1), scenario.machine(2));
  await scenario.wait(5000);
  expect(await cluster(scenario.machine(0), 'THROTTLE', '5')).toMatch(/CLUSTERDOWN kvd: changing the throttle needs/);
  expect(await cluster(scenario.machine(0), 'STATUS')).not.toHaveProperty('mibPerSecond');
});

test('a rebuild is a repair, a move is planned, and the fast pace makes both urgent until it is undone', async () => {
  const { scenario, cluster } = await start([2, 2], 1);
  const backlogsDuring = async (work) => {
    using spy = vi.spyOn(BackgroundGroup.prototype, 'noteBacklog');
    await work();
    await scenario.settle();
    return [...new Set(spy.mock.calls.flat())];
  };
  expect(await backlogsDuring(() => secondsToRebuild(scenario))).toEqual(['repair']);
  expect(await cluster(scenario.machine(0), 'PACE', 'Fast')).toMatchObject({ pace: 'fast' });
  expect(await backlogsDuring(() => secondsToRebuild(scenario))).toContain('blocking');
  expect(await cluster(scenario.machine(1), 'PACE', 'gentle')).not.toHaveProperty('pace');
  expect(await cluster(scenario.machine(1), 'PACE', 'quick')).toMatch(/PACE takes GENTLE, .* or FAST/);
  const { id } = scenario.cluster.join();
  await scenario.wait(2000);
  const join = async () => {
    await cluster(scenario.machine(0), 'JOIN', id);
    await cluster(scenario.machine(0), 'COMMIT');
    await scenario.eventually(() => scenario.machine(0).node.services.ring().change === undefined);
  };
  // The consistent database has one shard, so it moves at the pace of a repair.
  expect(await backlogsDuring(join)).toEqual(['planned', 'repair']);
});
