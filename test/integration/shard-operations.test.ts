/** A sharded database 0 on real nodes, as clients and operators see it. The tests build on each other. */
import { execFileSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { slotOf } from '@kvd/ring';
import { Cluster, Redis } from 'ioredis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { fromSources, run } from './support/program.ts';

const SHARDS = 16;
const KEYS = Array.from({ length: 200 }, (_, i) => `key:${i}`);
/** Large enough to be written in chunks, under a loading marker. */
const ITEMS = Array.from({ length: 3000 }, (_, i) => `${i}`.padEnd(500));
const SOON = { timeout: 30_000, interval: 200 };
const root = mkdtempSync(join(tmpdir(), 'kvd-shards-'));
let cluster: ElasticCluster;

const shardOf = (key) => Math.floor((slotOf(Buffer.from(key)) * SHARDS) / 16_384);
const shardsIn = async (client, database = 0) => JSON.parse(await client.call('KVD.DATABASE', 'SHARDS', database));
const votersOf = ({ replicas }) => replicas.map(({ node }) => node).sort();

function connect(db = 0, node = 1) {
  const client = new Redis({ port: cluster.portOf(node), db, protocol: 2, retryStrategy: null });
  onTestFinished(() => client.disconnect());
  return client;
}

async function kvctl(...words) {
  const { code, output } = await cluster.kvctl(1, ...words);
  expect(code, output).toBe(0);
  return output;
}

async function refused(...words) {
  const { code, output } = await cluster.kvctl(1, ...words);
  expect(code, output).not.toBe(0);
  return output;
}

async function expectAllKeys(database, shards) {
  const client = connect(database);
  expect(await Promise.all(KEYS.map((key) => client.get(key)))).toEqual(KEYS);
  expect([await client.llen('list'), await client.dbsize()]).toEqual([ITEMS.length, KEYS.length + 1]);
  expect(await shardsIn(client, database)).toHaveLength(shards);
}

beforeAll(async () => {
  const flags = ['--consistent-databases', '0', '--shards', `${SHARDS}`, '--keep-flushed', '1h'];
  cluster = await ElasticCluster.start(3, { flags });
  await cluster.until(1, 'status');
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(root, { recursive: true });
});

test('a cluster client finds the leader of each key', async () => {
  const [client, routed] = [connect(), new Cluster([{ port: cluster.portOf(1) }])];
  onTestFinished(() => routed.disconnect());
  await Promise.all([...KEYS.map((key) => routed.set(key, key)), routed.rpush('list', ITEMS)]);
  const misrouted = async () => {
    const [shards, ranges] = [await shardsIn(client), await client.cluster('SLOTS')];
    const portOf = (slot) => ranges.find(([from, to]) => from <= slot && slot <= to)[2][1];
    return KEYS.filter(
      (key) => portOf(slotOf(Buffer.from(key))) !== cluster.portOf(Number(shards[shardOf(key)].leader?.at(-1))),
    );
  };
  await expect.poll(misrouted, SOON).toEqual([]);
  expect(await client.cluster('GETKEYSINSLOT', slotOf(Buffer.from('key:7')), 10)).toEqual(['key:7']);
  for (const words of [['locate'], ['explain', 'GET']])
    expect(await kvctl(...words, 'key:7')).toMatch(new RegExp(`^shard +${shardOf('key:7')}$`, 'm'));
});

test('both cores of a joining node have their shards when the watch ends', async () => {
  cluster.flags = ['--keep-flushed', '1h', '--cores', '2'];
  await cluster.apply(1, 4);
  const applicants = async () =>
    JSON.parse(await connect().call('KVD.CLUSTER', 'STATUS')).applicants.map(({ id }) => id);
  await expect.poll(applicants, SOON).toHaveLength(2);
  const cores = await applicants();
  await kvctl('cluster', 'join', ...cores);
  expect((await kvctl('cluster', 'plan')).match(/^consistent.*/gm)).toEqual([
    expect.stringMatching(/of its shards.* \+\d/),
  ]);
  await kvctl('cluster', 'commit');
  expect(await kvctl('cluster', 'watch')).toMatch(/shards? (is|are) still to move/);
  const shards = await shardsIn(connect());
  expect(shards.map(votersOf)).toEqual(shards.map(({ wanted }) => wanted.toSorted()));
  expect(shards.flatMap(votersOf)).toEqual(expect.arrayContaining(cores));
  expect(await cluster.until(1, 'status')).toContain('consistent database 0: 16 of 16 shards available');
  expect(await kvctl('database', 'list')).toMatch(/^0 +consistent +16 shards +5 members/m);
  expect(await connect().info('kvd')).toContain('shards_db0:count=16,');
  expect(JSON.parse(await kvctl('ring', '--json')).runs.some(({ from }) => from % 1024 !== 0)).toBe(true);
}, 120_000);

test('a lighter member gives up shards and leaderships, and gets them back', async () => {
  const client = connect();
  const shareAt = async (weight) => {
    await kvctl('cluster', 'weight', 'node-1', weight);
    await kvctl('cluster', 'commit');
    await kvctl('cluster', 'watch');
    const misled = async () => (await shardsIn(client)).filter(({ leader, wanted }) => leader !== wanted[0]);
    await expect.poll(misled).toEqual([]);
    await expectAllKeys(0, SHARDS);
    const shards = await shardsIn(client);
    return [shards.flatMap(votersOf), shards.map(({ leader }) => leader)].map(
      (all) => all.filter((id) => id === 'node-1').length,
    );
  };
  const [light, normal] = [await shareAt('0.3'), await shareAt('1')];
  expect(
    light.map((count, i) => count < normal[i] && count > 0),
    `${light} and ${normal}`,
  ).toEqual([true, true]);
});

test('notifications and invalidations come from all shards', async () => {
  const [writer, reader, listener] = [connect(), connect(0, 2), connect(0, 2)];
  const heard = { '__keyevent@0__:set': [], '__redis__:invalidate': [] };
  await writer.config('SET', 'notify-keyspace-events', 'E$');
  await reader.client('TRACKING', 'ON', 'REDIRECT', await listener.client('ID'));
  await listener.on('message', (channel, key) => heard[channel].push(key)).subscribe(...Object.keys(heard));
  await Promise.all(KEYS.map((key) => reader.get(key)));
  await Promise.all(KEYS.map((key) => writer.set(key, key)));
  for (const [channel, keys] of Object.entries(heard))
    await expect.poll(() => keys.join().split(',').sort(), { ...SOON, message: channel }).toEqual(KEYS.toSorted());
  await writer.config('SET', 'notify-keyspace-events', '');
});

test('kvctl hot names the shard of a busy hash tag', async () => {
  const client = connect();
  await kvctl('bench', 'get', '--requests', '400', '--clients', '2', '--pipeline', '20');
  await Promise.all(Array.from({ length: 5000 }, (_, i) => client.get(`{busy}${i}`)));
  expect((await kvctl('hot')).match(/^shard \d+ of database 0 is hot/gm)).toEqual([
    `shard ${shardOf('busy')} of database 0 is hot`,
  ]);
});

test('an import and a copy change the number of shards', async () => {
  const file = join(root, 'keys.resp');
  const words = [...fromSources.kvctl, '-p', `${cluster.portOf(1)}`, 'export'];
  writeFileSync(file, execFileSync(process.execPath, words, { maxBuffer: 2 ** 24, stdio: 'pipe' }));
  expect(await refused('import', file, '--consistent', '--shards', '4')).toContain(
    'cannot become consistent with 4 shards',
  );
  expect(await refused('database', 'set', '1', '--spread', '--shards', '3')).toContain('add --consistent');
  expect(await kvctl('database', 'set', '1', '--consistent', '--shards', '3')).toContain('with 3 shards');
  await kvctl('database', 'copy', '0', '1');
  await expectAllKeys(1, 3);
  writeFileSync(file, `*2\r\n$6\r\nSELECT\r\n$1\r\n2\r\n${readFileSync(file)}`);
  await kvctl('import', file, '--consistent', '--shards', '2');
  await expectAllKeys(2, 2);
});

test('a backup has each shard once, and a restore brings back their number', async () => {
  const location = join(root, 'plain');
  await expect(connect().call('KVD.BACKUP', 'DATABASE', 0)).rejects.toThrow('has 16 shards');
  await kvctl('backup', location);
  const { format, backup } = JSON.parse(readFileSync(globSync(`${location}/**/*.json`)[0]));
  expect(format).toBe(3);
  expect(backup.checkpoints.flatMap(({ database, shards }) => (database === 0 ? shards : []))).toHaveLength(SHARDS);
  expect(await kvctl('restore', location, '-n', '1', '--into', '3', '--part', '1/2')).toContain(
    'consistent with 3 shards',
  );
  expect(await kvctl('restore', location, '-n', '1', '--into', '3', '--part', '2/2')).not.toContain('skipped');
  await connect(3).del('list');
  await kvctl('restore', location, '-n', '0', '--into', '3', '--key', 'list');
  await expectAllKeys(3, 3);
});

test('a FLUSHDB is kept and undone as one flush, also with empty shards', async () => {
  const client = connect();
  await client.flushdb();
  await client.set('only', 'one');
  await client.flushdb();
  await client.flushdb();
  const flushes = JSON.parse(await kvctl('restore', '--flushed', '--list', '--json'));
  expect(flushes).toMatchObject([KEYS.length + 1, 1].map((keys) => ({ keys, isComplete: true })));
  expect(globSync(`${cluster.folderOf(1)}/flushed/*/CURRENT`).length).toBeLessThan(5);
  await kvctl('restore', '--flushed', '--id', flushes[0].id);
  await expectAllKeys(0, SHARDS);
});

test('with a node down, a compact backup is complete, and no other node may stop', async () => {
  const client = connect();
  await cluster.until(1, 'cluster', 'safe-to-stop', 'node-2');
  const shared = (await shardsIn(client)).filter((each) => votersOf(each).join().includes('node-2,node-3'));
  await cluster.kill(2);
  await expect
    .poll(() => refused('cluster', 'safe-to-stop', 'node-3'), SOON)
    .toMatch(new RegExp(`database 0 \\(shards ${shared[0].shard}, ${shared[1].shard}.* only 1 of 3 voters`));
  expect((await refused('status')).match(/database 0 \(shards.* is not in sync on node-2/g)).toHaveLength(1);
  expect(await client.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'db0')).not.toContain(`${cluster.portOf(2)}`);
  await kvctl('backup', join(root, 'compact'), '--compact');
  await client.flushdb();
  await kvctl('restore', join(root, 'compact'), '-n', '0');
  await expectAllKeys(0, SHARDS);
  expect(await run([...fromSources.kvd, 'db', 'verify', cluster.folderOf(2)])).toMatchObject({
    code: 0,
    output: expect.stringContaining('consistent/0/a'),
  });
});
