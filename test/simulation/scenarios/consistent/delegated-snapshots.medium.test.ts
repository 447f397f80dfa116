/** A busy leader lets a follower send the snapshot that a new replica needs. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { HandOverRamp } from '../../../../packages/node/src/resources/hand-over-ramp.ts';
import { groupOf } from '../../consistent/replicas.ts';
import { textOf } from '../../workloads/kind.ts';
import { DatabaseScenario } from './database-scenario.ts';

/** `chunks` has the sender of each chunk that has arrived. `drops` chooses further messages to lose. */
async function start({ isBusy = true, drops = (_delivery, _chunks) => false } = {}) {
  const scenario = await DatabaseScenario.start({ engine: { tableSizeBytes: 16 * 1024 } });
  await scenario.fill(4000);
  const busy = vi.spyOn(HandOverRamp.prototype, 'isBusy', 'get').mockReturnValue(isBusy);
  onTestFinished(() => busy.mockRestore());
  const chunks = [];
  scenario.drops = (delivery) => {
    if (drops(delivery, chunks)) return true;
    if (delivery.type === 'chunk') chunks.push(delivery.from.id);
    return false;
  };
  const [leader, follower, empty] = scenario.voters;
  const refill = async (meanwhile = async () => {}) => {
    await scenario.restart(empty, 'empty');
    await meanwhile();
    await scenario.eventually(() => chunks.length > 3 && groupOf(empty).status.replica === 'ok');
    await scenario.settle();
    return [...new Set(chunks)];
  };
  return { scenario, leader, follower, empty, chunks, refill };
}

test.each([
  { isBusy: true, sender: 'follower' },
  { isBusy: false, sender: 'leader' },
])('the $sender sends the snapshot (busy leader: $isBusy)', async ({ isBusy, sender }) => {
  const { scenario, refill, ...machines } = await start({ isBusy });
  await scenario.withoutErrors([machines.leader], async () => expect(await refill()).toEqual([machines[sender].id]));
  await scenario.verify();
});

test('the leader sends it if the follower has not heard the request', async () => {
  const { scenario, leader, refill } = await start({ drops: ({ type }) => type === 'send-snapshot' });
  expect(await refill()).toEqual([leader.id]);
  await scenario.verify();
});

test.each(['follower', 'leader'])('the new replica is whole after the %s has crashed half way', async (victim) => {
  let isHeld = true;
  const drops = ({ type }, chunks) => isHeld && type === 'chunk' && chunks.length >= 2;
  const { scenario, chunks, refill, ...machines } = await start({ drops });
  await refill(async () => {
    await scenario.eventually(() => chunks.length === 2);
    await scenario.restart(machines[victim]);
    isHeld = false;
  });
  expect(chunks.slice(0, 2)).toEqual([machines.follower.id, machines.follower.id]);
  await scenario.verify();
});

test('the new replica leads with the same change log, size and deadlines', async () => {
  const { scenario, leader, follower, empty, refill } = await start();
  const say = (machine, line) => scenario.command(machine, ...line.split(' '));
  await say(leader, 'KVD.DATABASE HISTORY 1 KEEP 3600000');
  await say(leader, 'CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru');
  await say(leader, `SET large ${'v'.repeat(100_000)} PXAT 9000000000000`);
  await say(leader, 'HSET hash field value');
  await say(leader, 'HPEXPIREAT hash 9000000000001 FIELDS 1 field');
  await scenario.fill();
  expect(await refill()).toEqual([follower.id]);

  const stateAt = async (machine) => ({
    changes: await say(machine, 'KVD.CHANGES 0 COUNT 1000'),
    size: Number(/used_memory_dataset:(\d+)/.exec(textOf(await say(machine, 'INFO memory')))[1]),
    deadlines: [await say(machine, 'PEXPIRETIME large'), await say(machine, 'HPEXPIRETIME hash FIELDS 1 field')],
  });
  // The follower misses a write, so only the new replica can win the election.
  scenario.isolate(follower);
  await scenario.append(leader, 'last');
  await scenario.wait(1500);
  const before = await stateAt(leader);
  expect([before.changes[1].length > 40, before.size > 100_000]).toEqual([true, true]);
  scenario.kill(leader);
  scenario.network.mendAll();
  await scenario.untilLeads(empty);
  await scenario.wait(1500);
  expect(await stateAt(empty)).toEqual({ ...before, deadlines: [9_000_000_000_000, [9_000_000_000_001]] });
  await scenario.verify();
});
