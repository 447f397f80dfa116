/** Moments that few seeds reach. Most tests catch a planted bug of test/mutants/rare-mutants.ts. */
import { slotOf } from '@kvd/ring';
import { expect, onTestFinished, test } from 'vitest';
import { entryOf } from '../../../../packages/node/src/always-writable/commands/key-requests.ts';
import { textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

/** Anti-entropy runs too seldom to repair anything. The owners are those of keys with the tag {k}. */
async function start(settings = {}) {
  const usual = { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000, antiEntropyIntervalMs: 300_000 };
  const scenario = new Scenario(1, { ...usual, ...settings });
  onTestFinished(() => scenario.end());
  await scenario.boot();
  await scenario.wait(3000);
  const { cluster } = scenario;
  const row = cluster.up[0].node.services.ring().row(slotOf(Buffer.from('k')));
  const owners = row.map((owner) => cluster.machines.find(({ id }) => id === owner));
  const say = async (machine, line) => textOf(await scenario.send(machine, ...line.split(' ')));
  return { scenario, cluster, owners, say };
}

test('a consumer group gets a late entry with an ID below its position', async () => {
  const { scenario, owners, say } = await start();
  const [a, b, c] = owners;
  const read = async () =>
    String(await say(a, 'XREADGROUP GROUP g c STREAMS u{k} >'))
      .split(',')
      .at(-1);
  await say(a, 'XGROUP CREATE u{k} g $ MKSTREAM');
  scenario.cut([a, b], [c]);
  await scenario.wait(5000);
  await say(c, 'KVD.WITH R 1 W 1 XADD u{k} * from minority');
  await scenario.wait(10);
  await say(a, 'XADD u{k} * from majority');
  expect(await read()).toBe('majority');
  await scenario.heal();
  expect(await read()).toBe('minority');
});

test('a hint is merged with what its owner has written meanwhile', async () => {
  const { scenario, owners, say } = await start();
  const [a, b, c] = owners;
  scenario.cut([a, b], [c]);
  await scenario.wait(5000);
  await say(a, 'SET k{k} majority');
  await say(c, 'KVD.WITH R 1 W 1 SET k{k} minority');
  // The hints of the majority arrive first.
  for (const { host } of [a, b]) scenario.network.mend(host, c.host);
  await scenario.heal();
  expect((await say(c, 'KVD.LOCAL KVD.GET k{k}')).split(',').slice(-2).sort()).toEqual(['majority', 'minority']);
});

test('the leaves count overwritten records after a crash', async () => {
  const { scenario, cluster, owners, say } = await start();
  for (const value of ['first', 'second']) await say(owners[0], `KVD.WITH W 3 SET k{k} ${value}`);
  cluster.crash(owners[2], 'drop-all', false);
  await scenario.boot();
  await scenario.heal();
  expect(await say(owners[2], 'KVD.LOCAL GET k{k}')).toBe('second');
});

test('a timeout does not grow when the clock is set back', async () => {
  const { scenario, owners } = await start();
  const [a, b, c] = owners;
  for (const { process } of [b, c]) process.pause();
  const [socket, sentMs] = [scenario.open(a), scenario.nowMs];
  socket.send(['KVD.WITH', 'TIMEOUT', '500', 'GET', 'k{k}']);
  await scenario.wait(10);
  a.clockFault.skewMs = -30_000;
  await scenario.until(() => socket.received.length > 0);
  expect(scenario.nowMs - sentMs).toBeLessThan(1000);
});

test('a node replaces a corrupt table with the data of the other owners', async () => {
  const { scenario, cluster, owners, say } = await start({ engine: { memtableSizeBytes: 4096, codec: 'none' } });
  const keys = Array.from({ length: 40 }, (_, i) => `u${i}`);
  for (const key of keys) await say(owners[0], `KVD.WITH W 3 SET ${key} ${key.padEnd(500, 'v')}`);
  await scenario.wait(1000);
  scenario.corrupt(owners[2], 0.3);
  cluster.readTables();
  await scenario.wait(8000);
  expect(cluster.probes.get('engine-damage-found')).toBeGreaterThan(0);
  expect(owners[2].runtime.logged.join('\n')).toContain('fill-ended');
  for (const key of keys) expect(await say(owners[2], `KVD.LOCAL STRLEN ${key}`)).toBe('500');
});

test('a new member that is killed before it has stored its identity starts again', async () => {
  const { scenario, cluster, owners, say } = await start({ spares: 1 });
  const newcomer = cluster.join();
  await scenario.wait(2000);
  await say(owners[0], `KVD.CLUSTER JOIN ${newcomer.id}`);
  scenario.begin(owners[0], 'KVD.CLUSTER', 'COMMIT');
  await scenario.until(() => newcomer.runtime.fileSystem.size('/data/engine/CURRENT') !== undefined);
  cluster.crash(newcomer, 'keep-all', false);
  await scenario.boot();
  expect(cluster.probes.get('identity-asked-again')).toBe(1);
});

test('a restored node reads no key that was deleted and forgotten, even before it knows of its age', async () => {
  const { scenario, cluster, owners, say } = await start({ deleteGraceMs: 2000, antiEntropyIntervalMs: 2000 });
  const [restored, ...others] = owners;
  await say(restored, 'KVD.WITH W 3 SET u{k} old');
  const backup = restored.disk.image();
  await say(restored, 'KVD.WITH W 3 DEL u{k}');
  await scenario.wait(30_000);
  expect(cluster.probes.get('record-forgotten')).toBe(3);
  cluster.crash(restored, 'keep-all', false);
  scenario.expectCorruption(restored);
  cluster.replaceDisk(restored, backup);
  for (const { process } of others) process.pause();
  await scenario.boot();
  scenario.network.slowness.set(restored.host, 300);
  for (const { process } of others) process.resume();
  await scenario.until(() => restored.node.services.reachable(others[0].id));
  expect(await say(restored, 'GET u{k}')).not.toBe('old');
  await scenario.wait(30_000);
  expect(await say(others[0], 'GET u{k}')).toBe('null');
});

test('the checkers excuse a write whose only disk is lost while its reply is on its way', async () => {
  const { scenario, cluster, owners } = await start({ n: 1, r: 1, w: 1 });
  const [owner] = owners;
  const entry = cluster.machines.find((machine) => machine !== owner);
  scenario.begin(entry, 'SET', 'k{k}', 'v');
  await scenario.until(() => entryOf(owner.node.services).readLocal(Buffer.from('k{k}')) !== undefined);
  entry.process.pause();
  await scenario.wait(100);
  cluster.crash(owner, 'drop-all', true);
  scenario.expectCorruption(owner);
  cluster.replaceDisk(owner);
  entry.process.resume();
  await scenario.wait(1000);
  expect(cluster.probes.get('disk-lost-before-reply')).toBe(1);
});
