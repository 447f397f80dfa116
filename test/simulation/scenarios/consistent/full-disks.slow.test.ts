/** Small disks that the files really use up. */
import { expect, test } from 'vitest';
import type { Reply } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { DatabaseScenario, errorLike, memberOf } from './database-scenario.ts';

const DISK_BYTES = 6e6;
/** What one push adds: 20 KB. */
const JOBS: readonly string[] = Array(10).fill('x'.repeat(2000));
const REFUSED = errorLike(/^NOREPLICAS.* nearly full/);

async function start(seed = 1): Promise<DatabaseScenario> {
  const scenario = new DatabaseScenario({ engine: { codec: 'none' } }, seed);
  for (const { disk } of scenario.cluster.machines) disk.setCapacity(DISK_BYTES);
  await scenario.boot();
  await scenario.settle();
  await scenario.fill();
  return scenario;
}

/** Returns the first error, or the last reply. */
async function push(scenario: DatabaseScenario, count: number, pauseMs = 20): Promise<Reply> {
  let reply: Reply = 0;
  for (let i = 0; i < count && typeof reply === 'number'; i++) {
    reply = await scenario.command(scenario.voters[0], 'RPUSH', 'jobs', ...JOBS);
    await scenario.wait(pauseMs);
  }
  return reply;
}

async function expectFreed(scenario: DatabaseScenario, machines: readonly Machine[], share: number): Promise<void> {
  await scenario.wait(6000);
  for (const { disk } of machines) expect(disk.usedBytes).toBeLessThan(share * DISK_BYTES);
}

test.each(['DEL jobs', 'LPOP jobs 30'])('a queue is refused in time, and %s frees every disk', async (command) => {
  // With seed 1, one replica is replaced during the pops.
  const scenario = await start(2);
  const { voters } = scenario;
  const ids = voters.map((voter) => memberOf(voter).id);
  // A burst is refused early, while the Raft log still has a copy of it.
  for (const pauseMs of [0, 20]) {
    expect(await push(scenario, 1000, pauseMs)).toEqual(REFUSED);
    await scenario.wait(1500);
  }
  expect(await scenario.command(voters[0], 'LLEN', 'jobs')).toBeGreaterThan(DISK_BYTES / 2 / JOBS[0].length);
  while ((await scenario.command(voters[0], 'LLEN', 'jobs')) !== 0)
    expect(await scenario.command(voters[0], ...command.split(' '))).not.toHaveProperty('text');
  // The last pops stay in the memtable once there is plenty of space.
  await expectFreed(scenario, voters, 0.3);
  expect(await push(scenario, 1)).toBe(10);
  expect(voters.map((voter) => memberOf(voter).id)).toEqual(ids);
});

test('a value that is too large for the disks is refused', async () => {
  const scenario = await start();
  expect(await scenario.command(scenario.voters[0], 'RPUSH', 'jobs', ...Array(250).fill(JOBS).flat())).toEqual(REFUSED);
  expect(await push(scenario, 1)).toBe(10);
});

test.each(['runs', 'cannot be opened'])('a full replica that %s is replaced once the data fits', async (state) => {
  const scenario = await start();
  const [a, , c] = scenario.voters;
  const { id } = memberOf(c);
  await push(scenario, 75);
  // A flush or compaction that met the full disk would stop the replica.
  void memberOf(c).log.engine.flush();
  await scenario.wait(2000);
  c.disk.setCapacity(DISK_BYTES, DISK_BYTES - c.disk.usedBytes - 190_000);
  await scenario.wait(1100);
  expect(await push(scenario, 25)).toBe(1000);
  if (state !== 'runs') {
    await scenario.restart(c);
    c.disk.setCapacity(DISK_BYTES, DISK_BYTES - c.disk.usedBytes + 100_000);
  }
  await scenario.wait(3000);
  expect(memberOf(c) !== undefined).toBe(state === 'runs');
  expect(memberOf(a).log.lastChange.membership.voters).toContain(id);
  expect(await scenario.command(a, 'DEL', 'jobs')).toBe(1);
  await expectFreed(scenario, [c], 0.1);
  await scenario.settle();
  await scenario.verify();
});

test('the log for an absent voter leaves space for the data, and its snapshot need not fit beside its old replica', async () => {
  const scenario = await start();
  const [a, , c] = scenario.voters;
  expect(await push(scenario, 122)).toBe(1220);
  scenario.kill(c);
  for (let round = 0; round < 12; round++) {
    expect(await push(scenario, 10)).toBe(1320);
    await scenario.command(a, 'LTRIM', 'jobs', '100', '-1');
    await scenario.wait(200);
  }
  await scenario.restart(c);
  await scenario.settle();
  await scenario.verify();
});

test('reads and deletes go on when other files leave most voters very little space', async () => {
  const scenario = await start();
  const [a, b, c] = scenario.voters;
  await push(scenario, 1);
  for (const { disk } of [b, c]) disk.setCapacity(DISK_BYTES, 0.97 * DISK_BYTES - disk.usedBytes);
  await scenario.wait(1100);
  expect(await push(scenario, 1)).toEqual(REFUSED);
  expect(await scenario.command(a, 'DEL', 'jobs')).toBe(1);
  expect(await scenario.command(a, 'LLEN', 'jobs')).toBe(0);
  await scenario.verify();
});

test('errors name the disks when other files leave most voters no space', async () => {
  const scenario = await start();
  const [a, b, c] = scenario.voters;
  for (const { disk } of [a, b]) disk.setCapacity(DISK_BYTES, DISK_BYTES);
  const named = errorLike(/the disk of \S+ is full; the disk of \S+ is full/);
  expect(await scenario.append(c, 'x')).toEqual(named);
  await scenario.wait(2000);
  const startMs = scenario.nowMs;
  expect(await scenario.read(c, 'x')).toEqual(named);
  expect(scenario.nowMs - startMs).toBeLessThan(200);
  await scenario.verify();
});

test('an idle database returns the space of deleted data, though its disk is not full', async () => {
  const scenario = await DatabaseScenario.start({ engine: { codec: 'none' }, nodes: 1, n: 1, r: 1, w: 1 });
  const machine = scenario.machine(0);
  for (let i = 0; i < 20; i++) await scenario.command(machine, 'APPEND', 'log', 'x'.repeat(1e6));
  await scenario.finish(memberOf(machine).log.engine.flush());
  await scenario.command(machine, 'DEL', 'log');
  await scenario.wait(35_000);
  expect(memberOf(machine).log.dataBytes).toBeLessThan(1e6);
});
