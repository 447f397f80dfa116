import { LsmError } from '@kvd/lsm';
import { describe, expect, test } from 'vitest';
import { groupOf } from '../../consistent/replicas.ts';
import type { Machine } from '../../world/cluster.ts';
import { DatabaseScenario, errorLike, memberOf } from './database-scenario.ts';

const OK = { kind: 'simple', text: 'OK' };

describe.each([
  ['the leader', 0],
  ['a follower', 1],
])('%s', (_, place) => {
  test.each(['wiped', 'restored', 'corrupted'])('returns as a new member after its disk was %s', async (fault) => {
    const scenario = await DatabaseScenario.start({ engine: { memtableSizeBytes: 32 * 1024 } });
    const victim = scenario.voters[place];
    const [{ id }, image] = [memberOf(victim), victim.disk.image()];
    await scenario.fill(1000);
    await scenario.withoutErrors(scenario.voters.toSpliced(place, 1), async () => {
      if (fault === 'corrupted') {
        victim.disk.rot(10, 1);
        memberOf(victim)
          .log.engine.verify()
          .catch(() => {});
      } else {
        // The other nodes recognize an image from before this start.
        if (fault === 'restored' && place === 0) await scenario.restart(victim);
        await scenario.restart(victim, fault === 'wiped' ? 'empty' : image);
      }
      await scenario.eventually(() => (memberOf(victim)?.id ?? id) !== id);
    });
    await scenario.verify();
  });
});

test('nearly full disks refuse new data once they are a majority, and still serve reads and pops', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  // An engine looks at the free space when it writes.
  const fillDisk = async ({ disk }): Promise<void> => {
    disk.setFreeShare(0.08);
    await scenario.wait(1100);
    await scenario.append(c, 'y');
    await scenario.wait(2000);
  };
  await fillDisk(a);
  expect(await scenario.finish(scenario.client(a, (link) => scenario.workload.push(link)))).toBe(1);
  await fillDisk(b);
  expect(await scenario.append(c, 'x')).toEqual(errorLike(/^NOREPLICAS .* nearly full/));
  expect(await scenario.read(c, 'x')).toEqual([]);
  expect(await scenario.finish(scenario.client(c, (link) => scenario.workload.pop(link, 1)))).toHaveLength(2);
  for (const { disk } of [a, b]) disk.heal();
  await scenario.wait(3000);
  expect(await scenario.append(c, 'x')).toBe(1);
  await scenario.verify();
});

test('a scrub finds a corrupted table soon after the start', async () => {
  const scenario = await DatabaseScenario.start({ engine: { codec: 'none' } });
  const [, , c] = scenario.voters;
  const { id } = memberOf(c);
  await storeAndCorrupt(scenario, c);
  await scenario.restart(c);
  await scenario.wait(5000);
  expect(memberOf(c).id).not.toBe(id);
  await scenario.verify();
});

test('a read that meets a corrupted table at the leader is answered by its successor', async () => {
  const scenario = await DatabaseScenario.start({ engine: { codec: 'none' } });
  const [a, b] = scenario.voters;
  await scenario.wait(3000);
  await storeAndCorrupt(scenario, a);
  groupOf(a).replica.isStopping = true;
  // A new term starts with an empty cache.
  await scenario.eventually(() => memberOf(a).steering === undefined);
  groupOf(a).replica.isStopping = false;
  await scenario.untilLeads(a);
  await scenario.wait(1000);
  const startMs = scenario.nowMs;
  expect(await scenario.command(b, 'EVAL', "return #redis.call('get', 'large')", '0')).toBe(100_000);
  expect(scenario.nowMs - startMs).toBeLessThan(500);
  await scenario.verify();
});

/** Corrupts only the value of the key `large`. */
async function storeAndCorrupt(scenario: DatabaseScenario, machine: Machine): Promise<void> {
  await scenario.command(machine, 'SET', 'large', 'x'.repeat(100_000));
  await scenario.fill();
  await scenario.finish(memberOf(machine).log.engine.compactRange());
  await scenario.wait(300);
  const [path, bytes] = [...machine.disk.image()].find(
    ([path, { length }]) => /consistent.*blob$/.test(path) && length > 100_000,
  );
  const file = machine.disk.fileSystemOf({ alive: true }).open(path, 'read-write');
  file.write(Buffer.from('y'), bytes.indexOf('x'.repeat(100)) + 50_000);
  file.syncNow();
  file.close();
}

test('two empty voters elect nobody, and a recovery continues with the third', async () => {
  const scenario = await DatabaseScenario.start({ timeoutMs: 2000 });
  const [a, b, c] = scenario.voters;
  await scenario.fill();
  await scenario.wait(300);
  scenario.kill(a, b, c);
  for (const machine of [a, b]) await scenario.restart(machine, 'empty');
  await scenario.wait(5000);
  expect(await scenario.send(a, 'KVD.DATABASE', 'RECOVER', '1')).toEqual(errorLike(/needs every member/));
  expect(await scenario.read(a, 'filler0')).toEqual(errorLike(/^CLUSTERDOWN/));
  await scenario.restart(c);
  await scenario.wait(8000);
  expect(await scenario.append(b, 'x')).toEqual(errorLike(/^CLUSTERDOWN.* database recover 1/));
  expect(await scenario.send(b, 'KVD.DATABASE', 'RECOVER', '1')).toEqual(OK);
  await scenario.verify();
});

test.each(['wiped', 'restored'])('a %s voter does not help a lagging one to win', async (fault) => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  const image = b.disk.image();
  await scenario.restart(b);
  await scenario.wait(2000);
  scenario.drops = ({ to }) => to === c;
  expect(await scenario.append(a, 'x')).toBe(1);
  scenario.kill(a);
  await scenario.restart(b, fault === 'wiped' ? 'empty' : image);
  scenario.drops = () => false;
  await scenario.wait(4000);
  expect(await scenario.read(c, 'x')).toEqual(errorLike(/^CLUSTERDOWN/));
  await scenario.verify();
});

test('a voter remembers through a restart that another had more than its image', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  const image = b.disk.image();
  await scenario.withoutErrors([a], () => scenario.wait(1500));
  scenario.kill(c);
  expect(await scenario.append(a, 'x')).toBe(1);
  scenario.kill(a);
  await scenario.restart(b, image);
  await scenario.restart(c);
  await scenario.wait(4000);
  expect(await scenario.read(c, 'x')).toEqual(errorLike(/^CLUSTERDOWN/));
  await scenario.verify();
});

test('an image that one database recognizes gets no vote in another', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  expect(await scenario.command(a, 'KVD.DATABASE', 'SET', '2', 'CONSISTENT')).toEqual(OK);
  await scenario.wait(5000);
  const image = b.disk.image();
  for (const count of [1, 2, 3]) {
    const replies = scenario.client(a, (link) => link.send(['SELECT 2', 'INCR n'].map((line) => line.split(' '))));
    expect(await scenario.finish(replies)).toEqual([OK, count]);
    await scenario.wait(1000);
  }
  scenario.kill(c);
  expect(await scenario.append(a, 'x')).toBe(1);
  scenario.kill(a);
  // The other database holds its election first.
  scenario.drops = ({ to }) => to !== undefined;
  await scenario.restart(b, image);
  await scenario.restart(c);
  await scenario.wait(3000);
  scenario.drops = () => false;
  await scenario.wait(3000);
  expect(await scenario.read(c, 'x')).toEqual(errorLike(/^CLUSTERDOWN/));
  await scenario.verify();
});

// Seed 217 with three shards.
test.each([0, 300, 600])('a voter that was away elects the longer log, %i ms after an image returns', async (ms) => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  scenario.kill(c);
  const image = b.disk.image();
  expect(await scenario.append(a, 'x')).toBe(1);
  scenario.kill(a);
  scenario.drops = ({ from, to }) => from !== c && to !== c;
  await scenario.restart(b, image);
  await scenario.wait(ms);
  await scenario.restart(c);
  await scenario.wait(200);
  await scenario.restart(a);
  expect(await scenario.append(c, 'x')).toBe(2);
  await scenario.verify();
});

test('a voter with a longer log that cannot win only delays the election', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  scenario.kill(b, c);
  void scenario.beginAppend(a, 'uncommitted');
  scenario.drops = ({ from, type }) => from === a && type !== 'report';
  await scenario.boot();
  expect(await scenario.append(b, 'x')).toBe(1);
  await scenario.verify();
});

test('a voter sets its replica aside if a disk that nobody could recognize has undone its writes', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  scenario.kill(c);
  const image = b.disk.image();
  for (const count of [1, 2]) expect(await scenario.command(a, 'INCR', 'undone')).toBe(count);
  const { id } = memberOf(a);
  scenario.kill(a);
  await scenario.restart(b, image);
  await scenario.restart(c);
  expect(await scenario.append(c, 'x')).toBe(1);
  await scenario.verify();
  expect(memberOf(a).id).not.toBe(id);
  await scenario.restart(a);
  await scenario.settle();
  expect([b, c].map((machine) => groupOf(machine).status.setAside)).toEqual([undefined, undefined]);
  const [path] = groupOf(a).status.setAside;
  const files = [...a.disk.image()].filter(([name]) => name.startsWith(`${path}/`));
  expect(files.some(([name]) => name.endsWith('/CURRENT'))).toBe(true);
  expect(files.some(([, bytes]) => Buffer.from(bytes).includes('undone'))).toBe(true);
  for (const [name] of files) a.runtime.fileSystem.unlink(name);
  await scenario.wait(1000);
  expect(groupOf(a).status.setAside).toBeUndefined();
});

test('a replica survives power losses while it installs a snapshot', async () => {
  const scenario = await DatabaseScenario.start();
  const [, , c] = scenario.voters;
  await scenario.fill();
  let chunks = 0;
  scenario.drops = ({ type }) => {
    if (type === 'chunk') chunks++;
    return false;
  };
  await scenario.restart(c, 'empty');
  // Each attempt gets two events further, until one has installed it.
  for (let events = 0; ; events += 2) {
    const before = chunks;
    await scenario.eventually(() => chunks > before || memberOf(c)?.log.base.index > 0);
    if (chunks === before) break;
    let left = events;
    await scenario.until(() => left-- === 0);
    scenario.cluster.crash(c, 'random', false);
    scenario.cluster.start(c);
  }
  expect(chunks).toBeGreaterThan(2);
  expect(groupOf(c).status.replica).toBe('ok');
  await scenario.verify();
});

test('a recovery is possible if only a restored disk knows of the last promotion', async () => {
  const scenario = await DatabaseScenario.start();
  const [a, b, c] = scenario.voters;
  await scenario.fill();
  const isPromotion = (entry): boolean => entry.membership?.voters.length === 3;
  scenario.drops = ({ type, body }) => type === 'append' && body.message.body.entries.some(isPromotion);
  await scenario.restart(c, 'empty');
  await scenario.eventually(() => memberOf(a).log.lastChange.membership.voters.includes(memberOf(c)?.id));
  await scenario.wait(300);
  const image = a.disk.image();
  await scenario.restart(a);
  await scenario.restart(a, image);
  await scenario.wait(4000);
  scenario.drops = () => false;
  expect(await scenario.send(b, 'KVD.DATABASE', 'RECOVER', '1')).toEqual(OK);
  await scenario.verify();
});

test('a corrupted replica is replaced although it restarts before the leader hears of it', async () => {
  const scenario = await DatabaseScenario.start();
  const [, , c] = scenario.voters;
  const { id, log } = memberOf(c);
  await scenario.fill();
  await scenario.wait(300);
  scenario.drops = ({ from, type }) => from === c && type === 'report';
  await scenario.finish(log.engine.flush());
  const file = [...c.disk.image().keys()].find((path) => /consistent.*sst$/.test(path));
  log.engine.report(new LsmError('LSM_CORRUPTION', 'a block has a wrong checksum', { file, offset: 0 }));
  await scenario.wait(1000);
  await scenario.restart(c);
  await scenario.verify();
  expect(memberOf(c).id).not.toBe(id);
});

test('a replica opens again after the worker thread has died during its recovery', async () => {
  const scenario = await DatabaseScenario.start();
  const [, , c] = scenario.voters;
  await scenario.fill();
  scenario.kill(c);
  scenario.cluster.start(c);
  await scenario.eventually(() => c.engine !== undefined);
  c.runtime.jobFaults.crashes = 5;
  await scenario.eventually(() => groupOf(c)?.status.replica.includes('worker thread has died'));
  c.runtime.heal();
  await scenario.verify();
});
