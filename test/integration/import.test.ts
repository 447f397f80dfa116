/** `kvctl import` and `kvctl export` between real Redis servers and a three-node cluster. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { Channel } from '../../packages/cli/src/kvctl/transfer/channel.ts';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import { freeBasePort } from './support/free-ports.ts';
import {
  connectTo,
  contentsOf,
  fillWithEveryEncoding,
  range,
  SERVER_PROGRAMS,
  scratchDirectory,
  startRedis,
} from './support/migration.ts';
import { fromSources, Program, run } from './support/program.ts';

let cluster: DevCluster;
let kvd: Channel;

beforeAll(async () => {
  cluster = await DevCluster.start(3, PATIENT);
  kvd = await connectTo(cluster.port);
});
beforeEach(() => expect.poll(() => kvd.send(['FLUSHALL'])).toBe('OK'));
afterAll(async () => {
  kvd?.close();
  await cluster?.stop();
});

async function importJson(...args: readonly string[]) {
  const { code, output } = await cluster.kvctl(1, 'import', '--json', ...args);
  return { code, ...JSON.parse(output.split('\n').at(-1) as string) };
}

function exported(...args: readonly string[]): Buffer {
  const command = [...fromSources.kvctl, '-p', `${cluster.port}`, 'export', ...args];
  const { status, stdout } = spawnSync(process.execPath, command, { maxBuffer: 2 ** 28 });
  expect(status).toBe(0);
  return stdout;
}

for (const { program, isInstalled } of SERVER_PROGRAMS) {
  describe.skipIf(!isInstalled)(`from ${program}`, () => {
    test('an RDB file with every encoding imports equal', async () => {
      // The policy adds an access frequency to each key, and the depth compresses the inner nodes of lists.
      const redis = await startRedis(['--maxmemory-policy', 'allkeys-lfu', '--list-compress-depth', '1'], program);
      await fillWithEveryEncoding(redis);
      await redis.say('SAVE');
      const report = await importJson(join(redis.directory, 'dump.rdb'), '--verify');
      expect(report).toMatchObject({ code: 0, ok: true, failures: [], differences: [] });
      expect(await contentsOf(cluster.port + 1)).toEqual(await contentsOf(redis.port));
    });

    test('a running server imports equal, and the export makes a fresh one equal', async () => {
      const [redis, fresh] = [await startRedis([], program), await startRedis([], program)];
      await fillWithEveryEncoding(redis);
      const expected = await contentsOf(redis.port);
      const keys = Object.keys(expected).length;
      expect(await importJson('--from', redis.url, '--verify')).toMatchObject({
        code: 0,
        written: keys,
        compared: keys,
      });
      expect(await contentsOf(cluster.port + 1)).toEqual(expected);
      const piped = spawnSync('redis-cli', ['-p', `${fresh.port}`, '--pipe'], { input: exported(), encoding: 'utf8' });
      expect(piped.stdout).toContain('errors: 0');
      expect(await contentsOf(fresh.port)).toEqual(await contentsOf(cluster.port));
    });

    test('a server that refuses DUMP is read with ordinary commands', async () => {
      const redis = await startRedis(['--rename-command', 'DUMP', ''], program);
      await fillWithEveryEncoding(redis);
      expect(await importJson('--from', redis.url)).toMatchObject({ code: 0 });
      expect(await contentsOf(cluster.port)).toEqual(await contentsOf(redis.port));
    });

    test('released entries and idempotent producers are read, and arrays are named beforehand', async ({ skip }) => {
      const redis = await startRedis([], program);
      skip(!(await redis.say('ARSET array 0 short 5 1.5 a-longer-string').catch(() => false)), 'it needs Redis 8.8');
      await redis.say('ARINSERT ring a; XADD s 1-1 a 1; XADD s 2-1 a 2; XADD s IDMP p m * a 3; XGROUP CREATE s g 0');
      await redis.say('XREADGROUP GROUP g c STREAMS s >; XNACK s g FAIL IDS 1 1-1; XNACK s g FATAL IDS 1 2-1; SAVE');
      for (const source of [[join(redis.directory, 'dump.rdb')], ['--from', redis.url]]) {
        const problems = [expect.stringContaining('cannot store an array: 2 keys')];
        expect(await importJson(...source, '--dry-run')).toMatchObject({ code: 1, keys: 3, problems });
        expect(await kvd.send(['DBSIZE'])).toBe(0);
        expect(await importJson(...source, '--verify')).toMatchObject({ code: 1, written: 1, failed: 2, different: 2 });
        const [, claimed] = await kvd.send('XAUTOCLAIM s g other 3600000 0 JUSTID'.split(' '));
        expect(claimed.map(String)).toEqual(['1-1', '2-1']);
        await kvd.send(['DEL', 's']);
      }
    });

    test('what kvd cannot hold is named, the rest is imported, and the exit code is 1', async () => {
      const redis = await startRedis(['--databases', '20', '--maxmemory-policy', 'allkeys-lru'], program);
      await redis.say('SET plain 1; SETRANGE huge 9000000 x');
      await redis.channel.send(['RPUSH', 'late', ...range(600).map(String), 'x'.repeat(9_000_000)]);
      await redis.say('SELECT 17; SET far 1; SAVE');
      for (const source of [[join(redis.directory, 'dump.rdb')], ['--from', redis.url]]) {
        const { failures, ...report } = await importJson(...source);
        expect(report).toMatchObject({ code: 1, ok: false, written: 1, failed: 3, problems: [] });
        expect(Object.fromEntries(failures.map(({ key, reason }: Record<string, string>) => [key, reason]))).toEqual({
          huge: expect.stringContaining('exceeds max-value'),
          late: expect.stringContaining('exceeds max-value'),
          far: 'kvd has only the databases 0 to 15',
        });
        expect(Object.keys(await contentsOf(cluster.port))).toEqual(['0:plain']);
        await kvd.send(['DEL', 'plain']);
      }
    });
  });
}

test('what kvctl export wrote imports equal, in both formats', async () => {
  const channel = await connectTo(cluster.port);
  onTestFinished(() => channel.close());
  const say = (text: string) => channel.sendAll(text.split('; ').map((command) => command.split(' ')));
  await fillWithEveryEncoding({ channel, say, hasFieldExpiry: true });
  await kvd.send(['FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('one', function() return 1 end)"]);
  const [expected, file] = [await contentsOf(cluster.port), join(scratchDirectory(), 'keys')];
  for (const format of ['resp', 'ndjson']) {
    writeFileSync(file, exported('--format', format));
    await say('FLUSHALL; FUNCTION FLUSH');
    expect(await importJson(file, '--verify')).toMatchObject({ code: 0, written: Object.keys(expected).length });
    expect(await contentsOf(cluster.port)).toEqual(expected);
    expect(await kvd.send(['FUNCTION', 'LIST'])).toHaveLength(1);
  }
  await say('FUNCTION FLUSH');
});

test('a corrupted or truncated file is refused before anything is written', async () => {
  const redis = await startRedis();
  await redis.say('MSET a 1 b 2 c needle; SAVE');
  const good = join(redis.directory, 'dump.rdb');
  const bytes = readFileSync(good);
  const flipped = Buffer.from(bytes.toString('latin1').replace('needle', 'noodle'), 'latin1');
  const cases = [
    [flipped, 'its checksum is'],
    [bytes.subarray(0, -12), 'ends too early'],
    [Buffer.alloc(0), 'is empty'],
    [Buffer.from('something else'), 'does not begin'],
  ] as const;
  for (const [content, problem] of cases) {
    writeFileSync(join(redis.directory, 'bad.rdb'), content);
    const { code, error } = await importJson(good, join(redis.directory, 'bad.rdb'));
    expect([code, error.code, error.message]).toEqual([1, 'CLI_BAD_INPUT', expect.stringContaining(problem)]);
  }
  expect(await contentsOf(cluster.port)).toEqual({});
});

test('an append-only directory, and each of its files, is refused with the way out', async () => {
  const redis = await startRedis(['--appendonly', 'yes']);
  await redis.say('SET a 1');
  const directory = join(redis.directory, 'appendonlydir');
  const paths = [directory, ...readdirSync(directory).map((file) => join(directory, file))];
  expect(paths).toHaveLength(4);
  for (const path of paths) {
    expect(await importJson(path)).toMatchObject({
      code: 1,
      error: { message: expect.stringContaining('use --from') },
    });
  }
});

test('--verify-only finds each kind of difference in both directions, and writes nothing', async () => {
  const redis = await startRedis();
  await redis.say('MSET same 1 value 1 type 1 missing 1 expiry 1; RPUSH order a b; ZADD score 1 a; SADD count a; SAVE');
  await importJson('--from', redis.url);
  const edits =
    'SET value 2; DEL type missing; SADD type 1; EXPIRE expiry 999; LMOVE order order LEFT RIGHT; ZADD score 2 a; SADD count b; SET extra 1';
  await kvd.sendAll(edits.split('; ').map((command) => command.split(' ')));
  const before = await contentsOf(cluster.port);
  for (const source of [['--from', redis.url], [join(redis.directory, 'dump.rdb')]]) {
    const { code, differences } = await importJson(...source, '--verify-only');
    const keys = differences.map(({ key }: { key: string }) => key).sort();
    expect([code, keys]).toEqual([1, ['count', 'expiry', 'extra', 'missing', 'order', 'score', 'type', 'value']]);
  }
  expect(await importJson('--from', redis.url, '--existing', 'keep')).toMatchObject({ written: 1, kept: 7 });
  expect(await contentsOf(cluster.port)).toEqual({ ...before, '0:missing': expect.anything() });
});

test('the import advises a layout, and sets it only while the database is empty', async () => {
  const redis = await startRedis();
  await redis.say('SELECT 9; MSET a 1 b 2');
  expect((await cluster.kvctl(1, 'import', '--from', redis.url)).output).toMatch(
    /^warning: .*database 9.*--consistent/,
  );
  expect((await importJson('--from', redis.url, '--single-slot')).error.message).toContain(
    'FLUSHDB deletes its 2 keys',
  );
  await kvd.send(['FLUSHALL']);
  expect(await importJson('--from', redis.url, '--single-slot')).toMatchObject({ code: 0, written: 2 });
  expect(
    await kvd.sendAll([
      ['SELECT', '9'],
      ['RENAME', 'a', 'b'],
      ['SELECT', '0'],
    ]),
  ).toEqual(['OK', 'OK', 'OK']);
});

test.each([
  ['INCR counter', []],
  ['XGROUP SETID s g 0', []],
  ['INCR counter', ['--rename-command', 'COMMAND', '']],
])('without --follow, %s on a source with %j makes the exit code 1', async (write, settings) => {
  const redis = await startRedis(settings);
  await redis.say('XGROUP CREATE s g 0 MKSTREAM');
  await redis.channel.sendAll(range(500).map((i) => ['SET', `key:${i}`, 'v']));
  let isDone = false;
  const importing = importJson('--from', redis.url).finally(() => (isDone = true));
  while (!isDone) await redis.say(write);
  expect(await importing).toMatchObject({ code: 1, problems: [expect.stringContaining('use --follow')] });
});

test('a source with TLS and a restricted user', async () => {
  const folder = join(scratchDirectory(), 'certs');
  expect(await run([...fromSources.kvd, 'certs', folder])).toMatchObject({ code: 0 });
  const [ca, cert, key] = ['ca.crt', 'localhost.crt', 'localhost.key'].map((file) => join(folder, file)) as [
    string,
    string,
    string,
  ];
  const port = await freeBasePort(1);
  const redis = await startRedis([
    '--tls-port',
    `${port}`,
    '--tls-cert-file',
    cert,
    '--tls-key-file',
    key,
    '--tls-ca-cert-file',
    ca,
  ]);
  await redis.say('ACL SETUSER ada on >s@cret ~* +@read +@connection +@transaction +info; SET a 1');
  const tls = ['--from-cacert', ca, '--from-cert', cert, '--from-key', key];
  const url = (password: string) => `rediss://ada:${password}@127.0.0.1:${port}`;
  expect((await importJson('--from', url('s%40cret'))).error.message).toContain('--from-cacert names the authority');
  expect((await importJson('--from', url('wrong'), ...tls)).error.message).toContain('WRONGPASS');
  expect((await importJson('--from', url('s%40cret'), ...tls, '--follow')).error.message).toContain('+psync');
  expect(await importJson('--from', url('s%40cret'), ...tls, '--verify')).toMatchObject({ code: 0, written: 1 });

  await kvd.send(['FLUSHALL']);
  await redis.say('ACL SETUSER ada +role +psync +replconf; CONFIG SET repl-diskless-sync-delay 0');
  const follow = ['-p', `${cluster.port}`, 'import', '--from', url('s%40cret'), ...tls, '--follow'];
  const following = new Program([...fromSources.kvctl, ...follow]);
  onTestFinished(() => void following.child.kill('SIGKILL'));
  await following.line('following the source');
  await redis.say('SET b 2');
  following.child.kill('SIGINT');
  expect([(await following.ended).code, following.lines.at(-1)]).toEqual([0, 'kvd and the source are equal']);
});

test('NDJSON keeps any bytes, and splits a large collection over consecutive lines', async () => {
  const bytes = Buffer.of(0xff, 0);
  await kvd.sendAll([
    ['SET', bytes, bytes, 'PXAT', '4102444800000'],
    ['ZADD', 'zset', '-inf', bytes],
    ['RPUSH', 'list', ...range(600).map(String)],
  ]);
  const lines = String(exported('--format', 'ndjson'))
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(lines).toHaveLength(4);
  expect([lines[0].first, lines[3].last]).toEqual([true, true]);
  delete lines[0].first;
  delete lines[3].last;
  expect(lines).toContainEqual({
    database: 0,
    keyBase64: '/wA=',
    type: 'string',
    expiresAtMs: 4102444800000,
    valueBase64: '/wA=',
  });
  expect(lines).toContainEqual({
    database: 0,
    key: 'zset',
    type: 'zset',
    elements: [{ memberBase64: '/wA=', score: '-inf' }],
  });
  const list = lines.filter(({ key }) => key === 'list');
  expect(list.map(({ continued }) => continued)).toEqual([undefined, true]);
  expect(list.flatMap(({ elements }) => elements)).toEqual(range(600).map((i) => ({ value: String(i) })));
  expect(String(exported('-n', '1'))).toBe('');
});
