/** `kvctl backup` and `kvctl restore` on real processes. The tests run in order, and share one backup directory. */
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { randomBytes } from 'node:crypto';
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runAlone } from '../../packages/cli/test/kvctl/run-kvctl.ts';
import { DevCluster } from './support/dev-cluster.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { fromSources, Program, resultOf } from './support/program.ts';

const root = mkdtempSync(join(tmpdir(), 'kvd-backups-'));
const backups = join(root, 'backups');
const range = (count) => Array.from({ length: count }, (_, i) => i);
const filesIn = (directory) =>
  (existsSync(join(directory, 'files')) ? readdirSync(join(directory, 'files')) : []).filter((name) => name[0] !== '.');
const bytesIn = (directory) =>
  filesIn(directory).reduce((sum, name) => sum + statSync(join(directory, 'files', name)).size, 0);
const checkpointFiles = () =>
  readdirSync(join(cluster.folderOf(1), 'checkpoints'), { recursive: true }).filter((name) => name.includes('/'));
let cluster: ElasticCluster;
let client: Awaited<ReturnType<typeof connect>>;
/** What `contents` returned before the first backup. */
let before: object;

async function connect(port) {
  const made = await createClient({
    socket: { port, reconnectStrategy: false },
    RESP: 2,
    commandOptions: { timeout: 120_000 },
  })
    .on('error', () => {})
    .connect();
  return Object.assign((...words) => made.sendCommand(words.map(String)), {
    close: () => made.isOpen && made.destroy(),
  });
}

async function startCluster(nodes) {
  cluster = await ElasticCluster.start(nodes);
  await untilWell();
  client = await connect(cluster.portOf(1));
}

function untilWell() {
  return cluster.until(1, 'status');
}

async function json(code, ...words) {
  const ran = await cluster.kvctl(1, ...words, '--json');
  expect([ran.code, ran.output]).toEqual([code, expect.any(String)]);
  return resultOf(ran.output);
}

async function backUp(directory) {
  const held = bytesIn(directory);
  const made = await json(0, 'backup', directory);
  expect(made.copiedBytes).toBe(bytesIn(directory) - held);
  return made;
}

const READS = {
  string: ['GET'],
  hash: ['HGETALL'],
  set: ['SMEMBERS'],
  zset: ['ZRANGE', 0, -1, 'WITHSCORES'],
  list: ['LRANGE', 0, -1],
};

/** Every key of two databases but those of the load, with its type, expiry time and content. */
async function contents() {
  const found = {};
  for (const database of [3, 0]) {
    await client('SELECT', database);
    const read = async (key) => {
      const type = await client('TYPE', key);
      const [command, ...rest] = READS[type];
      found[`${database} ${key}`] = [type, await client('PEXPIRETIME', key), await client(command, key, ...rest)];
    };
    await Promise.all((await client('KEYS', '[^~]*')).map(read));
  }
  return {
    found,
    fields: await client('HPEXPIRETIME', 'hash', 'FIELDS', 2, 'a', 'b'),
    siblings: (await client('KVD.GET', 'siblings'))[1].sort(),
  };
}

async function writeEveryType() {
  const later = Date.now() + 3_600_000;
  const commands = [
    'SELECT 3|SET flushed v|FLUSHDB|SET other database|SELECT 0',
    `SET string v|SET expiring v PXAT ${later}|INCRBY counter 5|INCRBYFLOAT counter 0.5|SET deleted v|DEL deleted`,
    `HSET hash a 1 b 2 c 3|HDEL hash c|HINCRBY hash a 4|HPEXPIREAT hash ${later} FIELDS 1 b|PEXPIREAT hash ${later + 1}`,
    'SADD set a b c|SREM set b|SADD again old|DEL again|SADD again new|SADD emptied a|SREM emptied a|SADD retyped a|SET retyped v',
    'ZADD zset 1.5 a -inf b 3 c|RPUSH list b d|LPUSH list a|LINSERT list BEFORE d c|RPOP list|PFADD sketch a b|GEOADD geo 13 38 a|SETBIT bits 9 1',
    'KVD.PUT siblings first|KVD.PUT siblings second|KVD.PUT siblings third',
    'KVD.KEYSPACE SET PREFIX cache: R 1 RULE lww STRICT TIMEOUT 900|ACL SETUSER app on >pw ~app:* +@read (+set ~w)',
  ];
  for (const command of commands.flatMap((line) => line.split('|'))) await client(...command.split(' '));
  await client('RPUSH', 'large:list', ...range(5000));
  await client('ZADD', 'large:zset', ...range(3000).flatMap((i) => [i % 7, `m${i}`]));
  await Promise.all(range(1500).map((i) => client('SET', `user:${i}`, randomBytes(3000).toString('hex'))));
}

beforeAll(() => startCluster(3));

afterAll(async () => {
  client?.close();
  await cluster?.stop();
  rmSync(root, { recursive: true, force: true });
});

test('later backups copy only the files that are new, and leave no checkpoint behind', async () => {
  await writeEveryType();
  const taken = [await backUp(backups)];
  expect(taken[0].copiedBytes).toBeGreaterThan(10e6);
  await client('SET', 'one', 'more');
  // A compaction may rewrite the tables between two backups, but not between all.
  do taken.push(await backUp(backups));
  while (taken.at(-1).copiedBytes > 1e6 && taken.length < 5);
  expect(taken.at(-1).copiedBytes).toBeLessThan(1e6);
  expect((await json(0, 'backup', 'list', backups)).map(({ id }) => id)).toEqual(taken.map(({ id }) => id));
  expect(checkpointFiles()).toEqual([]);
});

test('a backup that was killed cannot be restored, frees its checkpoints, and continues with the files that it has', async () => {
  const interrupted = join(root, 'interrupted');
  const kvctl = new Program([...fromSources.kvctl, '-p', `${cluster.portOf(1)}`, 'backup', interrupted]);
  await expect.poll(() => filesIn(interrupted).length, { interval: 1 }).toBeGreaterThan(0);
  kvctl.child.kill('SIGKILL');
  await expect.poll(checkpointFiles).toEqual([]);
  expect((await json(7, 'restore', interrupted)).error.message).toContain('was finished');
  await backUp(interrupted);
  await json(0, 'backup', 'verify', interrupted);
});

test('a restore undoes a delete, by prefix, and overwrites only on request', async () => {
  before = await contents();
  await client('DEL', 'user:1', 'user:10', 'user:2');
  await client('DEL', 'large:list');
  await client('SET', 'user:11', 'changed');
  expect(await json(0, 'restore', backups, '--prefix', 'user:1', '--prefix', 'large:', '--dry-run')).toMatchObject({
    keys: 613,
  });
  expect(await json(0, 'restore', backups, '--prefix', 'user:1', '--prefix', 'large:')).toMatchObject({
    written: 3,
    kept: 610,
  });
  expect([await client('GET', 'user:11'), await client('EXISTS', 'user:2')]).toEqual(['changed', 0]);
  await json(0, 'restore', backups, '--prefix', 'user:11', '--prefix', 'user:2', '--replace');
  expect(await contents()).toEqual(before);
});

test.each([
  ['-n 3', ['-n', '3'], {}, [3]],
  ['a URL with /3', ['-u', 'redis://127.0.0.1/3'], {}, [3]],
  ['a URL with /0', ['-u', 'redis://127.0.0.1/0'], {}, [0]],
  ['KVCTL_DATABASE=3', [], { KVCTL_DATABASE: '3' }, [3]],
  ['no database', [], {}, [0, 3]],
])('a restore with %s writes and names only its databases', async (_, flags, environment, databases) => {
  const keys = { 3: 'other', 0: 'string' };
  const inEach = async (command) => {
    const replies = [];
    for (const database of [3, 0]) {
      await client('SELECT', database);
      replies.push([database, await client(...command(keys[database]))]);
    }
    return replies;
  };
  const restore = (...more) => {
    const prefixes = Object.values(keys).flatMap((key) => ['--prefix', key]);
    return runAlone(environment, '-p', `${cluster.portOf(1)}`, 'restore', backups, ...prefixes, ...flags, ...more);
  };
  await inEach((key) => ['SET', key, 'new']);
  expect((await restore('--dry-run')).output.at(-1)).toMatch(new RegExp(`in databases? ${databases.join(', ')};`));
  expect(JSON.parse((await restore('--replace', '--json')).output[0]).databases).toEqual(databases);
  const restored = (await inEach((key) => ['GET', key])).filter(([, value]) => value !== 'new');
  expect(restored.map(([database]) => database).sort()).toEqual(databases);
});

test('with two of three nodes absent a backup is refused; if it is forced, a restore refuses it', async () => {
  const partial = join(root, 'partial');
  await Promise.all([cluster.kill(2), cluster.kill(3)]);
  expect((await json(1, 'backup', partial)).error.message).toMatch(/with W=2, .*node-2.*node-3/);
  expect(await json(1, 'backup', partial, '--allow-incomplete')).toMatchObject({ isComplete: false });
  expect((await json(7, 'restore', partial)).error.message).toMatch(/lacks node-2, node-3.*Nothing was written/);
  await Promise.all([cluster.startNode(2), cluster.startNode(3)]);
  await untilWell();
});

test('under load, with a node killed halfway and all disks wiped, five new nodes get every acknowledged key', async () => {
  const final = join(root, 'final');
  const acknowledged = [];
  let isLoading = true;
  const writer = await connect(cluster.portOf(2));
  const load = range(4).map(async (n) => {
    for (let i = 0; isLoading; i++) {
      const key = `~${n}:${i}`;
      const words = [
        ['SET', key, 'v'],
        ['HSET', key, 'f', 'v'],
        ['RPUSH', key, 'v'],
        ['SADD', key, 'v'],
        ['ZADD', key, 1, 'v'],
        ['INCR', key],
      ][i % 6];
      await writer(...words).then(
        () => acknowledged.push(key),
        () => {},
      );
    }
  });
  await expect.poll(() => acknowledged.length).toBeGreaterThan(300);
  const [token] = await client('KVD.GET', 'string');
  const earlier = [...acknowledged];
  const backup = json(0, 'backup', final);
  await expect.poll(() => filesIn(final).length, { interval: 1 }).toBeGreaterThan(0);
  await cluster.kill(3);
  const { absent, isComplete } = await backup;
  expect([absent.map(({ member }) => member), isComplete]).toEqual([['node-3'], true]);
  isLoading = false;
  await Promise.all(load);
  for (const each of [writer, client]) each.close();
  await cluster.stop();

  await startCluster(5);
  expect(await json(0, 'backup', 'verify', final)).toMatchObject({ isIntact: true });
  expect(await json(0, 'restore', final, '--users')).toMatchObject({ kept: 0, failed: 0, keyspaces: 1, users: 1 });
  expect(await contents()).toEqual(before);
  expect(await client('EXISTS', ...earlier)).toBe(earlier.length);
  expect((await client('KVD.KEYSPACE', 'SHOW', 'cache:1')).join(' ')).toMatch(/ r 1 .*strict.*900.*lww/);
  expect(await client('ACL', 'LIST')).toContainEqual(
    expect.stringMatching(/^user app on sanitize-payload #\w+ ~app:\* .*\+@read \(~w .*\+set\)$/),
  );
  // It is another cluster, which has issued dots of its own.
  await expect(client('KVD.PUT', 'string', 'v', 'CONTEXT', token)).rejects.toThrow(/context/);
});

test('a write that the reachable nodes hold only as hints is in the backup', async () => {
  const hinted = join(root, 'hinted');
  await client('FLUSHALL');
  const located = await Promise.all(range(50).map(async (i) => JSON.parse(await client('KVD.LOCATE', `k${i}`))));
  const { key, row } = located.find((each) => !each.row.includes('node-1'));
  const [a, b, c] = row.map((id) => Number(id.slice(-1)));
  await Promise.all([cluster.kill(a), cluster.kill(b)]);
  await expect.poll(() => client('SET', key, 'hinted').catch(String)).toBe('OK');
  await cluster.kill(c);
  await json(1, 'backup', hinted, '--allow-incomplete');
  await Promise.all([a, b, c].map((number) => cluster.startNode(number)));
  await untilWell();
  await client('DEL', key);
  expect(await json(0, 'restore', hinted, '--allow-incomplete')).toMatchObject({ written: 1 });
  expect(await client('GET', key)).toBe('hinted');
  await client('DEL', key);
});

test.each([
  ['a changed byte', (file) => writeFileSync(file, readFileSync(file).fill(7, 100, 101)), 'wrong checksum'],
  ['a short file', (file) => writeFileSync(file, readFileSync(file).subarray(0, 100)), 'has 100 bytes'],
  ['a missing file', (file) => rmSync(file), 'is missing'],
  [
    'an edited manifest',
    (_, manifest) => writeFileSync(manifest, readFileSync(manifest, 'utf8').replace('node-2', 'node-9')),
    'manifest',
  ],
])('%s is found by verify, and refused by restore before anything is written', async (name, damage, words) => {
  const damaged = join(root, name);
  cpSync(join(root, 'final'), damaged, { recursive: true });
  const [manifest] = readdirSync(join(damaged, 'backups')).map((each) => join(damaged, 'backups', each));
  const { sha256 } = JSON.parse(readFileSync(manifest, 'utf8'))
    .backup.checkpoints.at(-1)
    .files.findLast((file) => file.name.endsWith('.sst'));
  damage(join(damaged, 'files', sha256), manifest);
  for (const command of [['backup', 'verify'], ['restore']]) {
    expect(await cluster.kvctl(1, ...command, damaged)).toMatchObject({
      code: 7,
      output: expect.stringContaining(words),
    });
  }
  expect(await client('DBSIZE')).toBe(0);
});

test('prune keeps the latest backups whole, and removes the files that only older ones need', async () => {
  const latest = await json(0, 'backup', backups);
  const { removed } = await json(0, 'backup', 'prune', backups, '--keep', '1');
  // The last backup of the cluster whose disks were wiped goes only on request.
  const [ofLostCluster] = await json(0, 'backup', 'list', backups);
  const { freedBytes } = await json(0, 'backup', 'prune', backups, '--id', ofLostCluster.id);
  expect([removed.length > 0, freedBytes > 10e6]).toEqual([true, true]);
  expect(bytesIn(backups)).toBe(latest.sizeBytes);
  expect(await json(0, 'backup', 'verify', backups)).toMatchObject({ id: latest.id, isIntact: true });
});

test('a directory with other files is not used', async () => {
  expect(await cluster.kvctl(1, 'backup', root)).toMatchObject({
    code: 2,
    output: expect.stringContaining('files other than backups'),
  });
});

test('every core of a node is backed up', async () => {
  const cores = await DevCluster.start(1, ['--cores', '2']);
  try {
    await expect.poll(async () => (await cores.kvctl(1, 'status')).code).toBe(0);
    const { output } = await cores.kvctl(1, 'backup', join(root, 'cores'), '--json');
    expect(JSON.parse(output).members.sort()).toEqual(['node-1', 'node-1.2']);
  } finally {
    await cores.stop();
  }
});

test('a restore into a new cluster brings back the layout of a single-slot database', async () => {
  const directory = join(root, 'single-slot');
  const onNewNode = async (flags, body) => {
    const single = await ElasticCluster.start(1, { flags: ['--replicas', '1', ...flags] });
    const own = await connect(single.portOf(1));
    try {
      await single.until(1, 'status');
      await own('SELECT', 1);
      await body(single, own);
    } finally {
      own.close();
      await single.stop();
    }
  };
  await onNewNode(['--single-slot-databases', '1'], async (single, own) => {
    await own('RPUSH', 'waiting', 'a', 'b');
    await own('SET', 'count', 1);
    expect(await single.kvctl(1, 'backup', directory)).toMatchObject({ code: 0 });
  });
  await onNewNode([], async (single, own) => {
    const transaction = async () => {
      for (const words of ['MULTI', 'LPOP waiting', 'INCR count']) await own(...words.split(' '));
      return own('EXEC');
    };
    expect(await single.kvctl(1, 'restore', directory)).toMatchObject({ code: 0 });
    expect(await transaction()).toEqual(['a', 2]);
    await own('SELECT', 0);
    await expect(transaction()).rejects.toThrow(/CROSSSLOT/);
  });
});
