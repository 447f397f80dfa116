/** A rolling upgrade from an earlier commit to these sources. It needs the git history. */
import { buildDumpPayload } from '@kvd/node/rdb';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import { checkOut } from './support/earlier-commit.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { connectTo } from './support/migration.ts';
import { fromSources } from './support/program.ts';
import { RollingRestart } from './support/rolling-restart.ts';
import { sized } from '../size.ts';
import { rootDirectory } from '../tidy/sources.ts';

const RELEASE_BEFORE = 'd2bfc313';
const hasHistory = spawnSync('git', ['cat-file', '-e', RELEASE_BEFORE], { cwd: rootDirectory }).status === 0;

function install(commit) {
  const root = mkdtempSync(join(tmpdir(), 'kvd-earlier-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  return checkOut(commit, root);
}

async function startCluster(commit, flags = []) {
  const cluster = await ElasticCluster.start(3, { installation: install(commit), flags });
  onTestFinished(() => cluster.stop());
  const say = async (number, line, ...more) => {
    const channel = await connectTo(cluster.portOf(number));
    return channel.send([...line.split(' '), ...more]).finally(() => channel.close());
  };
  return { cluster, say };
}

/** Each step goes through another node, so old and new ones serve each other's requests and data. */
async function useFeatures({ cluster, say }, tag, [first, second, third]) {
  const subscriber = await createClient({ socket: { port: cluster.portOf(third) } }).connect();
  const messages = [];
  await subscriber.subscribe(tag, (message) => messages.push(message));
  await say(first, `XGROUP CREATE ${tag} g 0 MKSTREAM`);
  const script = "redis.call('XADD', KEYS[1], '1-1', 'a', 'b'); redis.call('PUBLISH', KEYS[1], 'added')";
  await say(second, 'EVAL', script, '1', tag);
  expect(String(await say(third, `XREADGROUP GROUP g c STREAMS ${tag} >`))).toBe(`${tag},1-1,a,b`);
  await say(second, `RESTORE ${tag}:copy 0`, await say(first, `DUMP ${tag}`));
  expect(String(await say(third, `XINFO CONSUMERS ${tag}:copy g`))).toMatch(/^name,c,pending,1,/);
  await say(first, `ACL SETUSER ${tag} on nopass ~* +@read -strlen`);
  await expect.poll(() => say(second, `ACL DRYRUN ${tag} GET k`)).toBe('OK');
  expect(String(await say(second, `ACL DRYRUN ${tag} STRLEN k`))).toContain('no permissions');
  await expect.poll(() => messages).toEqual(['added']);
  const publisher = await createClient({ socket: { port: cluster.portOf(first) } }).connect();
  expect(await publisher.multi().set(`${tag}:k`, 'v').publish(tag, 'set').exec()).toEqual(['OK', 1]);
  await expect.poll(() => messages).toEqual(['added', 'set']);
  expect(String(await say(1, `XREAD STREAMS ${tag} +`))).toMatch(/,1-1,a,b$/);
  const library = "#!lua name=lib\nredis.register_function('f', function() return 1 end)";
  expect(String(await say(1, 'FUNCTION LOAD', library))).toBe('lib');
  expect(await say(third, `FCALL f 1 ${tag}`)).toBe(1);
  await publisher.select(1);
  const inConsistent = publisher
    .multi()
    .eval(script, { keys: [tag] })
    .xLen(tag);
  expect(await inConsistent.exec()).toEqual([null, 1]);
  await expect.poll(() => messages).toEqual(['added', 'set', 'added']);
  expect([await say(first, 'FUNCTION FLUSH'), await say(second, 'FUNCTION LIST')]).toEqual(['OK', []]);
  await subscriber.unsubscribe();
  for (const database of [1, 2]) await useSeveralKeys(database, tag, [publisher, subscriber]);
  publisher.destroy();
  subscriber.destroy();
}

/** Watches, scans and blocked clients use other messages once all members are upgraded. */
async function useSeveralKeys(database, tag, [producer, worker]) {
  const [a, b, c] = [...'abc'].map((name) => `${tag}:${name}`);
  await Promise.all([producer.select(database), worker.select(database)]);
  await producer.watch([a, b]);
  await worker.set(b, 'changed');
  await expect(producer.multi().set(c, 'v').exec()).rejects.toThrow(/watched/);
  const popped = worker.brPop([a, c], 0);
  expect(await producer.keys(`${tag}:*`)).toEqual([b]);
  // A change of leader fails a watch.
  const push = () => producer.watch(b).then(() => producer.multi().del(b).lPush(c, 'job').exec());
  await expect.poll(push).toEqual([1, 1]);
  expect(await popped).toEqual({ key: c, element: 'job' });
}

/** This release runs these requests in another way, with the messages that the release before knows. */
async function useChangedPaths(cluster, tag) {
  const fields = Array.from({ length: 70_000 }, (_, i) => ({ name: Buffer.from(`${i}`), value: Buffer.from('v') }));
  const tokens = Array.from({ length: 200 }, (_, i) => `${tag}:token:${i}`);
  const sum = "local sum = 0 for _, key in ipairs(ARGV) do sum = sum + redis.call('get', key) end return sum";
  for (const node of [1, 3]) {
    const channel = await connectTo(cluster.portOf(node));
    const key = `${tag}:${node}`;
    expect(await channel.send(['JSON.SET', `${key}:document`, '$', '1'])).toBe('OK');
    if (node === 1) {
      expect(await channel.send(['RESTORE', key, '0', buildDumpPayload('hash', fields)])).toBe('OK');
      expect([await channel.send(['HLEN', key]), await channel.send(['DEL', key])]).toEqual([fields.length, 1]);
    }
    await channel.send(['SELECT', '2']);
    await channel.send(['MSET', ...tokens.flatMap((token) => [token, '2'])]);
    expect(await channel.send(['EVAL', sum, '1', key, ...tokens])).toBe(400);
    channel.close();
  }
}

test.runIf(hasHistory)('three nodes are upgraded one by one under load, and no request fails', async () => {
  const started = await startCluster(RELEASE_BEFORE, ['--consistent-databases', '1']);
  const { cluster } = started;
  await cluster.until(1, 'database', 'set', '2', '--consistent', '--shards', '4');
  const rolling = await RollingRestart.start(cluster, [0, 1, 2]);
  const versions = [];
  cluster.installation = fromSources;
  await rolling.roll(async () => {
    await cluster.until(3, 'status');
    const { members } = JSON.parse((await cluster.kvctl(1, 'status', '--json')).output);
    versions.push(members.map(({ version }) => version).join(' '));
    if (versions.length === 1) await useChangedPaths(cluster, 'mixed');
    for (let i = 0; i < sized({ full: 9, short: 3 }); i++)
      await useFeatures(
        started,
        `tag-${versions.length}-${i}`,
        [0, 1, 2].map((n) => 1 + ((i + n) % 3)),
      );
  });
  await rolling.finish();
  expect(versions).toEqual(['0.7.0 0.6.0 0.6.0', '0.7.0 0.7.0 0.6.0', '0.7.0 0.7.0 0.7.0']);
  const backup = await cluster.kvctl(1, 'backup', join(cluster.folderOf(1), '..', 'backup'));
  expect(backup).toMatchObject({ code: 0, output: expect.not.stringContaining('without') });
});

test.runIf(hasHistory)('conflicts from the release before are found, in its directories and its tables', async () => {
  const { cluster, say } = await startCluster(RELEASE_BEFORE);
  await cluster.until(1, 'status');
  const channel = await connectTo(cluster.portOf(1));
  // Large values in one slot fill the pages of a rebuild, so that these are ingested as tables.
  const puts = Array.from({ length: 100 }, (_, i) => ['KVD.WITH', 'W', '3', 'KVD.PUT', `{cart}:${i}`]);
  for (const _ of [1, 2])
    await Promise.all(puts.map((put) => channel.send([...put, randomBytes(12_000).toString('base64')])));
  channel.close();
  cluster.installation = fromSources;
  for (const node of [1, 2, 3]) {
    await cluster.kill(node, 'SIGTERM');
    if (node === 1) cluster.loseDisk(node);
    await cluster.startNode(node);
    await cluster.until(node, 'status');
    await expect.poll(async () => String(await say(node, 'INFO kvd'))).toMatch(/^conflicts:100\r/m);
    for (const line of node === 1 ? ['SCAN 0 TYPE siblings', 'MOVE {cart}:1 3'] : [])
      expect(String(await say(node, line).catch(String))).toContain('runs an older release');
  }
  expect(String(await say(1, 'KVD.STATS CONFLICTS'))).toBe('{"0":100}');
  expect((await cluster.kvctl(2, 'conflicts', '{cart}:7')).output).toMatch(/^2 +the latest +\{cart\}:7$/m);
});
