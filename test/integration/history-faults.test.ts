/** A standby in another cluster and restores to a moment, beside large keys, failed nodes, prunes and a damaged archive. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';

/** The least memory. A transaction across shards may then move 36 MiB. */
const flags = ['--max-memory-bytes', '384MiB'];

let source: ElasticCluster;
let other: ElasticCluster;
beforeAll(async () => {
  [source, other] = [await ElasticCluster.start(3, { flags }), await ElasticCluster.start(1, { flags })];
});
afterAll(() => Promise.all([source?.stop(), other?.stop()]));

function connect(cluster: ElasticCluster, db: number, node = 1): Redis {
  const client = new Redis({ port: cluster.portOf(node), db });
  onTestFinished(() => client.disconnect());
  return client.on('error', () => {});
}

async function withLog(cluster: ElasticCluster, database: number, shards: number, keep = '1h'): Promise<Redis> {
  await cluster.until(
    1,
    'database',
    'set',
    `${database}`,
    '--consistent',
    '--shards',
    `${shards}`,
    '--keep-changes',
    keep,
  );
  return connect(cluster, database);
}

/** Starts kvctl at the other cluster. `output` has what it has printed so far. */
function startTool(...words: string[]) {
  const child = spawn(process.execPath, [...other.installation.kvctl, '-p', `${other.portOf(1)}`, ...words]);
  const tool = { child, output: '', ended: once(child, 'close') };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (part) => (tool.output += part));
  onTestFinished(() => void child.kill('SIGKILL'));
  return tool;
}

async function follow(database: number, url: string) {
  const tool = startTool('-n', `${database}`, 'standby', 'follow', url);
  await expect.poll(() => tool.output).toContain(' follows ');
  return tool;
}

function newLocation(): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-history-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

async function historyOf(client: Redis, database: number) {
  const reply = await client.call('KVD.DATABASE', 'HISTORY', database);
  return Object.fromEntries(reply.flatMap((name, i) => (i % 2 === 0 ? [[name, reply[i + 1]]] : [])));
}

test('a restore that cannot reach its moment writes nothing, and the next backup repairs the archive', async () => {
  const [client, location] = [await withLog(source, 1, 2), newLocation()];
  await source.until(1, 'backup', location);
  await client.mset('a', 'right', 'b', 'right');
  const atMs = Date.now();
  await sleep(5);
  await client.set('a', 'wrong');
  await source.until(1, 'backup', location);
  const future = (await client.call('KVD.CHANGES', '$'))[0].replace(/^\d+/, Date.now() + 3_600_000);
  const refused = await source.kvctl(1, 'restore', location, '-n', '1', '--into', '2', '--before', future);
  expect(refused.output).toMatch(/known only up to .* Nothing was written/);
  expect(await connect(source, 2).dbsize()).toBe(0);

  const chunks = readdirSync(join(location, 'changes')).map((name) => join(location, 'changes', name));
  truncateSync(chunks.sort((a, b) => statSync(b).size - statSync(a).size)[0], 40);
  const restore = () => other.kvctl(1, 'restore', location, '-n', '1', '--at', `${atMs}`);
  expect(await restore()).toMatchObject({ code: 7, output: expect.stringContaining('Nothing was written') });
  expect(await connect(other, 1).dbsize()).toBe(0);
  await source.until(1, 'backup', location);
  expect((await source.kvctl(1, 'backup', 'verify', location)).code).toBe(0);
  expect((await restore()).code).toBe(0);
  expect(await connect(other, 1).mget('a', 'b')).toEqual(['right', 'right']);
});

test('an archive of 0.6.0 is intact, and restores a moment between its backups', async () => {
  const location = newLocation();
  cpSync(join(import.meta.dirname, '../releases/fixtures/format-8/backups'), location, { recursive: true });
  expect((await other.kvctl(1, 'backup', 'verify', location)).code).toBe(0);
  const [, second] = JSON.parse(await other.until(1, 'backup', 'list', location, '--json'));
  const restored = await other.kvctl(1, 'restore', location, '-n', '9', '--at', `${second.cuts[0].timeMs - 1}`);
  expect(restored.code, restored.output).toBe(0);
  const client = connect(other, 9);
  expect([await client.mget('logged', 'logged-deleted'), await client.llen('logged-list')]).toEqual([['2', null], 3]);
});

test('a backup that finds trimmed changes fails', async () => {
  const [client, location] = [await withLog(other, 2, 1, '1s'), newLocation()];
  await other.until(1, 'backup', location);
  await client.set('k', 'v');
  await expect.poll(async () => (await historyOf(client, 2)).bytes).toBe(0);
  expect(await other.kvctl(1, 'backup', location)).toMatchObject({
    code: 1,
    output: expect.stringContaining('has trimmed changes'),
  });
  await other.until(1, 'database', 'set', '2', '--keep-changes', 'off');
});

test('an interrupted restore keeps its backup from a prune, and goes on to the same moment', async () => {
  const [client, location] = [await withLog(other, 3, 1), newLocation()];
  for (let i = 0; i < 10; i++) await client.rpush('list', 'x'.repeat(1_000_000));
  await other.until(1, 'backup', location);
  await client.set('k', 'right');
  const words = ['restore', location, '-n', '3', '--into', '4', '--at', 'now'];
  const [first, admin] = [startTool(...words), connect(other, 0)];
  while ((await historyOf(admin, 4).catch(() => ({}))).role !== 'loading') await sleep(2);
  first.child.kill('SIGKILL');
  await first.ended;
  await client.flushdb();
  expect(await other.until(1, 'backup', location, '--keep', '1')).toContain('being restored');
  expect(await other.until(1, ...words)).toContain('continuing the restore');
  expect([await connect(other, 4).get('k'), await connect(other, 4).llen('list')]).toEqual(['right', 10]);
  expect(await other.until(1, 'backup', 'list', location)).not.toContain('being restored');
});

test('a standby in another cluster leaves a node without a majority, hides its password, and frees the workers at a switch', async () => {
  const client = await withLog(source, 5, 1);
  await client.acl('SETUSER', 'standby', 'on', '>open-sesame', '~*', '+@all');
  const url = `redis://standby:open-sesame@127.0.0.1:${source.portOf(2)}/5`;
  await client.set('k', 'first');
  const [tool, standby] = [await follow(5, url), connect(other, 5)];
  expect(await standby.get('k')).toBe('first');
  if (process.platform === 'linux')
    expect(readFileSync(`/proc/${tool.child.pid}/cmdline`, 'utf8')).not.toContain('open-sesame');

  const signal = (name: string, ...nodes: number[]) => nodes.map((node) => process.kill(source.pidOf(node), name));
  onTestFinished(() => void signal('SIGCONT', 1, 2, 3));
  signal('SIGSTOP', 1, 3);
  await expect.poll(() => tool.output).toMatch(/warning: waiting for the source: (CLUSTERDOWN|UNCERTAIN)/);
  signal('SIGSTOP', 2);
  signal('SIGCONT', 1, 3);
  await source.until(1, '-n', '5', 'put', 'k', 'second');
  await expect.poll(() => standby.get('k')).toBe('second');
  signal('SIGCONT', 2);

  const worker = connect(source, 5, 3).blpop('jobs', 0).catch(String);
  await other.until(1, '-n', '5', 'standby', 'switch', url);
  expect(await worker).toContain('UNBLOCKED');
  expect([await tool.ended, await standby.set('k', 'third')]).toEqual([[0, null], 'OK']);
});

test('a command that fits only within its shard reaches the standby once, although the tool is killed', async () => {
  const client = await withLog(other, 6, 4);
  for (let i = 0; i < 40; i++) await client.rpush('{a}list', 'x'.repeat(1_000_000));
  const url = `redis://127.0.0.1:${other.portOf(1)}/6`;
  const [first, standby] = [await follow(7, url), connect(other, 7)];
  await client.multi().copy('{a}list', '{a}copy').rpop('{a}copy', 1).rpush('{a}list', 'end').exec();
  while (!(await historyOf(client, 7)).position.includes('?')) await sleep(2);
  first.child.kill('SIGKILL');
  await first.ended;
  await client.copy('{a}copy', '{a}second');
  await follow(7, url);
  const lengths = () => Promise.all(['list', 'copy', 'second'].map((name) => standby.llen(`{a}${name}`))).catch(String);
  await expect.poll(lengths).toEqual([41, 39, 39]);
});
