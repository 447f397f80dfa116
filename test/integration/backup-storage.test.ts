/** Backups in S3, and compact and repeated ones. The tests share a cluster, whose database 1 is consistent. */
import { randomBytes } from 'node:crypto';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { S3Server } from '../../packages/cli/test/kvctl/backup/s3-server.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { connectTo, contentsOf, range, scratchDirectory } from './support/migration.ts';
import { fromSources, Program, run, resultOf } from './support/program.ts';
import { hasSeaweedFs, startSeaweedFs } from './support/seaweedfs.ts';
import { startSingleNode } from './support/single-node.ts';

const LOCATION = 's3://bucket/kvd';
const KEYS = [9000, 1000];
const DATA_BYTES = 1000 * (KEYS[0] + KEYS[1]);
let cluster: ElasticCluster;

async function json(port, ...words) {
  const { code, output } = await run([...fromSources.kvctl, '-p', `${port}`, ...words, '--json']);
  expect(code, output).toBe(0);
  return resultOf(output);
}

function startBackup(node, ...words) {
  const program = new Program([...fromSources.kvctl, '-p', `${cluster.portOf(node)}`, 'backup', ...words]);
  onTestFinished(() => void program.child.kill('SIGKILL'));
  return program;
}

async function restoredContents(...words) {
  const node = await startSingleNode();
  onTestFinished(() => node.stop());
  await json(node.port, 'restore', ...words);
  return contentsOf(node.port, [0, 1]);
}

beforeAll(async () => {
  cluster = await ElasticCluster.start(3, { flags: ['--consistent-databases', '1'] });
  await cluster.until(1, 'status');
  const channel = await connectTo(cluster.portOf(1));
  for (const database of [0, 1]) {
    const commands = `SELECT ${database}|HSET h a 1 b 2|HDEL h a|RPUSH l a b|ZADD z 1 a|INCR n|SET gone v|DEL gone`;
    await channel.sendAll(commands.split('|').map((command) => command.split(' ')));
    await channel.sendAll(range(KEYS[database]).map((i) => ['SET', `key:${i}`, randomBytes(1000)]));
  }
  channel.close();
});

afterAll(() => cluster?.stop());

test('a later backup neither uploads nor downloads what is stored', async () => {
  const s3 = await S3Server.start();
  await json(cluster.portOf(1), 'backup', LOCATION);
  s3.downloadedBytes = 0;
  const { copiedBytes, sizeBytes } = await json(cluster.portOf(1), 'backup', LOCATION);
  expect(copiedBytes + s3.downloadedBytes).toBeLessThan(sizeBytes / 5);
});

test.skipIf(!hasSeaweedFs)(
  'under load, a backup continues after kvctl and SeaweedFS were killed, and restores',
  async () => {
    const server = await startSeaweedFs();
    const key = ['--key-file', join(scratchDirectory(), 'key')];
    writeFileSync(key[1], randomBytes(32));
    const acknowledged = [];
    let isLoading = true;
    const load = [0, 1].map(async (database) => {
      const channel = await connectTo(cluster.portOf(2));
      await channel.send(['SELECT', `${database}`]);
      for (let i = 0; isLoading; i++) {
        await channel.send(['SET', `~${i}`, `${i}`]).then(
          () => acknowledged.push(`${database}:~${i}`),
          () => {},
        );
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
      channel.close();
    });
    const interrupt = async (kill) => {
      const count = async () => (await server.list('kvd/files/')).length;
      const before = await count();
      const kvctl = startBackup(1, LOCATION, ...key);
      await expect.poll(count, { interval: 5 }).toBeGreaterThan(before);
      await kill(kvctl);
      return { ...(await kvctl.ended), output: kvctl.lines.join() };
    };
    await interrupt(({ child }) => child.kill('SIGKILL'));
    vi.stubEnv('AWS_MAX_ATTEMPTS', '3');
    expect(await interrupt(server.kill)).toMatchObject({
      code: 1,
      output: expect.stringContaining('check the server'),
    });
    vi.stubEnv('AWS_MAX_ATTEMPTS', undefined);
    await server.start();
    expect(await server.list('kvd/backups/')).toEqual([]);

    const earlier = new Set(acknowledged);
    const made = await json(cluster.portOf(1), 'backup', LOCATION, ...key, '--keep', '1');
    isLoading = false;
    await Promise.all(load);
    expect(made.copiedBytes).toBeLessThan(made.sizeBytes);
    expect(await json(cluster.portOf(1), 'backup', 'verify', LOCATION, ...key)).toMatchObject({ isIntact: true });
    const promised = (contents) =>
      Object.fromEntries(Object.entries(contents).filter(([name]) => !name.includes('~') || earlier.has(name)));
    expect(promised(await restoredContents(LOCATION, ...key))).toEqual(
      promised(await contentsOf(cluster.portOf(1), [0, 1])),
    );
  },
);

test('a compact backup is about one copy and has every key, also if a member dies during the merge', async () => {
  const s3 = await S3Server.start();
  const expected = await contentsOf(cluster.portOf(1), [0, 1]);
  s3.next(/PUT.*files/, (apply) => cluster.kill(3).then(apply));
  const made = await json(cluster.portOf(1), 'backup', LOCATION, '--compact');
  expect(made).toMatchObject({ isCompact: true, isComplete: true });
  expect(made.sizeBytes).toBeLessThan(1.3 * DATA_BYTES);
  expect(await json(cluster.portOf(1), 'backup', 'verify', LOCATION)).toMatchObject({ isIntact: true });
  expect(await restoredContents(LOCATION)).toEqual(expected);
});

test('--every goes on after a failure and without the node that was named, prunes, and ends on SIGTERM', async () => {
  const directory = scratchDirectory();
  await cluster.kill(3);
  const kvctl = startBackup(3, directory, '--every', '1s', '--keep', '2', '--keep-monthly', '1');
  await kvctl.line('connection refused');
  await cluster.startNode(3);
  await kvctl.line('is complete');
  await cluster.kill(3);
  for (const _ of range(2)) await kvctl.line('removed 1 of 3', kvctl.lines.length);
  kvctl.child.kill('SIGTERM');
  expect(await kvctl.ended).toEqual({ code: 0, signal: null });
  expect(readdirSync(join(directory, 'backups'))).toHaveLength(2);
});
