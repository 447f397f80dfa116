/**
 * Copies that are not whole, with real processes: an operator who replaces one disk after the other as soon as `kvctl status` allows it, and
 * tables in which bits have turned over. Nothing that was acknowledged may be missing, and nothing wrong may be read.
 */
import { closeSync, openSync, readdirSync, readSync, rmSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { DevCluster, processGone } from './support/dev-cluster.ts';
import { missingLocally } from './support/ledger.ts';

async function clusterWith(keys: number, bytes: number): Promise<{ cluster: DevCluster; ledger: Map<string, string> }> {
  const cluster = await DevCluster.start(3, ['--restart-delay', '1s']);
  onTestFinished(() => cluster.stop());
  const client = connect(cluster, 1);
  const ledger = new Map<string, string>();
  for (let i = 0; i < keys; i += 500) {
    const pipeline = client.pipeline();
    for (let j = i; j < i + 500; j++) {
      const value = `${j}:`.padEnd(bytes, String(j * 7919));
      ledger.set(`key:${j}`, value);
      pipeline.set(`key:${j}`, value);
    }
    for (const [error] of (await pipeline.exec()) ?? []) expect(error).toBeNull();
  }
  return { cluster, ledger };
}

function connect(cluster: DevCluster, number: number): Redis {
  const client = new Redis({ host: '127.0.0.1', port: cluster.port + number - 1, retryStrategy: () => 100 });
  client.on('error', () => {});
  onTestFinished(() => client.disconnect());
  return client;
}

async function isWell(cluster: DevCluster): Promise<boolean> {
  for (const number of [1, 2, 3]) if ((await cluster.kvctl(number, 'status')).code !== 0) return false;
  return true;
}

test('three disks are replaced, each as soon as status says that all is well, and no key is lost', async () => {
  const { cluster, ledger } = await clusterWith(6000, 500);
  for (const number of [1, 2, 3]) {
    await expect.poll(() => isWell(cluster)).toBe(true);
    const pid = cluster.pid(number);
    process.kill(pid, 'SIGKILL');
    await processGone(pid);
    rmSync(join(cluster.data, `node-${number}`), { recursive: true, force: true });
  }
  await expect.poll(() => isWell(cluster)).toBe(true);
  for (const number of [1, 2, 3]) expect(await missingLocally(connect(cluster, number), ledger)).toEqual([]);
});

test('a table in which a bit has turned over is never read wrongly, and is healed from the others', async () => {
  const { cluster, ledger } = await clusterWith(6000, 4000);
  const pid = cluster.pid(2);
  process.kill(pid, 'SIGTERM');
  await processGone(pid);
  const directory = join(cluster.data, 'node-2/engine');
  const tables = readdirSync(directory).filter((name) => name.endsWith('.sst'));
  for (const name of tables) turnABit(join(directory, name));
  expect(tables.length).toBeGreaterThan(0);
  const client = connect(cluster, 2);
  const wrong = async (): Promise<number> => {
    let count = 0;
    for (const [key, value] of [...ledger].slice(0, 1000)) {
      const answer = await client.call('KVD.LOCAL', 'GET', key).catch(() => value);
      if (answer !== value && answer !== null) count++;
    }
    return count;
  };
  expect(await wrong()).toBe(0);
  await expect.poll(() => missingLocally(client, ledger).catch(() => ['unreadable'])).toEqual([]);
  await expect.poll(() => isWell(cluster)).toBe(true);
});

test('a node whose MANIFEST, and then whose tables, cannot be opened any more starts at the first try, with all data', async () => {
  const { cluster, ledger } = await clusterWith(6000, 400);
  const home = join(cluster.data, 'node-2');
  // The end of a table is its footer. What is damaged at the end of a MANIFEST was never acknowledged.
  for (const [kind, share] of [
    [/^MANIFEST-/, 0.2],
    [/\.sst$/, 0.9999],
  ] as const) {
    await expect.poll(() => isWell(cluster)).toBe(true);
    const pid = cluster.pid(2);
    process.kill(pid, 'SIGKILL');
    await processGone(pid);
    const files = readdirSync(join(home, 'engine')).filter((name) => kind.test(name));
    expect(files.length).toBeGreaterThan(0);
    for (const name of files) turnABit(join(home, 'engine', name), share);
  }
  await expect.poll(() => isWell(cluster)).toBe(true);
  expect(readdirSync(home).filter((name) => name.startsWith('engine.refused-'))).toHaveLength(2);
  expect(await missingLocally(connect(cluster, 2), ledger)).toEqual([]);
  expect(cluster.program.lines.join('\n')).not.toMatch(/cannot start/);
});

function turnABit(path: string, share = 0.4): void {
  const file = openSync(path, 'r+');
  const at = Math.floor(statSync(path).size * share);
  const byte = Buffer.alloc(1);
  readSync(file, byte, 0, 1, at);
  byte[0] = (byte[0] as number) ^ 4;
  writeSync(file, byte, 0, 1, at);
  closeSync(file);
}
