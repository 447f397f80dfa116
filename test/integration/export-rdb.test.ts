/** `kvctl export --format rdb`: real servers load the files, and have the same keys. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, lstatSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import {
  connectTo,
  contentsOf,
  fillWithEveryEncoding,
  range,
  SERVER_PROGRAMS,
  scratchDirectory,
  startRedis,
} from './support/migration.ts';
import { fromSources, Program } from './support/program.ts';
import { redisServerVersion, referenceServer } from './support/redis-server.ts';

const PROGRAMS = [...new Set([...SERVER_PROGRAMS.map(({ program }) => program), referenceServer().program])].filter(
  (program) => redisServerVersion(program),
);
const SHARDED = 2;
let cluster: DevCluster;
let kvd: Awaited<ReturnType<typeof connectTo>>;
let directory: string;
let file: string;

const say = async (text) => (await kvd.sendAll(text.split('; ').map((command) => command.split(' ')))).at(-1);
const loaded = (program) => startRedis(['--dir', directory, '--sanitize-dump-payload', 'yes'], program);

async function succeeds(...args) {
  const { code, output } = await cluster.kvctl(1, ...args);
  expect(code, output).toBe(0);
}

beforeAll(async () => {
  cluster = await DevCluster.start(3, [...PATIENT, '--consistent-databases', `${SHARDED}`, '--shards', '16']);
  kvd = await connectTo(cluster.port);
});
afterAll(async () => {
  kvd.close();
  await cluster.stop();
});
beforeEach(async () => {
  await say('FLUSHALL; FUNCTION FLUSH; SELECT 0');
  directory = scratchDirectory();
  file = join(directory, 'dump.rdb');
});

test.each(PROGRAMS)('every type comes from %s and goes back', async (program) => {
  const source = await startRedis([], program);
  for (const database of [0, SHARDED]) {
    await source.say(`SELECT ${database}`);
    await source.channel.send(['RPUSH', 'long', ...range(6000).map(String)]);
    await fillWithEveryEncoding(source);
  }
  await source.channel.send([
    'FUNCTION',
    'LOAD',
    "#!lua name=l\nredis.register_function('f', function() return 7 end)",
  ]);
  await succeeds('import', '--from', source.url);
  await succeeds(
    'export',
    '--target',
    /^(\w+) server v=(\S+)/.exec(redisServerVersion(program)).slice(1).join('-'),
    '-o',
    file,
  );
  expect(String(execFileSync(program.replace(/server$/, 'check-rdb'), [file]))).toContain('RDB looks OK');
  const target = await loaded(program);
  expect(await contentsOf(target.port)).toEqual(await contentsOf(source.port));
  expect(await target.say('FCALL f 0')).toBe(7);
});

test.each([
  ['JSON.SET k $ {}', 'key k of database 0 is a JSON document; give --target redis-8.0'],
  ['HSETEX k EX 999 FIELDS 1 f v', 'has fields with a deadline; give --target redis-7.4'],
  [`XADD k * f ${'x'.repeat(16_378)}`, 'servers store differently'],
])('value %# stops an export for any server, and the old file stays', async (command, error) => {
  await say(command);
  writeFileSync(file, 'old');
  expect(await cluster.kvctl(1, 'export', '-o', file)).toMatchObject({
    code: expect.toSatisfy(Boolean),
    output: expect.stringContaining(error),
  });
  expect([readdirSync(directory), readFileSync(file, 'utf8')]).toEqual([['dump.rdb'], 'old']);
});

test.each(['rdb', 'resp'])('a pattern without a match leaves the old %s file', async (format) => {
  await say('SET k v');
  writeFileSync(file, 'old');
  const { code, output } = await cluster.kvctl(1, 'export', 'typo*', '--format', format, '-o', file);
  expect([code, output]).toEqual([1, expect.stringContaining("no key matches 'typo*'")]);
  expect([readdirSync(directory), readFileSync(file, 'utf8')]).toEqual([['dump.rdb'], 'old']);
});

test('an export follows a link, and keeps the permissions of the old file', async () => {
  const link = join(directory, 'latest.rdb');
  writeFileSync(file, 'old', { mode: 0o600 });
  symlinkSync(file, link);
  await succeeds('export', '-o', link);
  expect([lstatSync(link).isSymbolicLink(), statSync(file).mode & 0o777]).toEqual([true, 0o600]);
  expect(readFileSync(file, 'latin1')).toMatch(/^REDIS/);
});

test('other users cannot read an export, in a new file, an old one or a redirection', async () => {
  const [fresh, redirected] = [join(directory, 'new.resp'), join(directory, 'redirected.resp')];
  for (const path of [file, redirected]) {
    writeFileSync(path, '');
    chmodSync(path, 0o644);
  }
  await succeeds('export', '-o', file);
  await succeeds('export', '-o', fresh);
  await using output = await open(redirected, 'w');
  spawnSync(process.execPath, [...fromSources.kvctl, '-p', `${cluster.port}`, 'export'], {
    stdio: ['ignore', output.fd],
  });
  expect([file, fresh, redirected].map((path) => statSync(path).mode & 0o777)).toEqual([0o600, 0o600, 0o600]);
});

test('SIGTERM removes the partial file', async () => {
  const output = new URL('../../packages/cli/src/kvctl/transfer/export/output.ts', import.meta.url);
  const script = `const { writeExport } = await import(${JSON.stringify(output)});
    async function* endless() {
      console.log('writing');
      for (;;) yield Buffer.from('x');
    }
    await writeExport(endless(), ${JSON.stringify(file)});`;
  const program = new Program(['--conditions=source', '--input-type=module', '--eval', script]);
  await program.line('writing');
  program.child.kill('SIGTERM');
  await program.ended;
  expect([program.child.signalCode, readdirSync(directory)]).toEqual(['SIGTERM', []]);
});

test('documents and winning siblings come back from each format, of a cluster and of a backup', async () => {
  await say('SET s older; KVD.PUT s newer; SET hidden older; KVD.PUT hidden newer PX 1');
  for (const database of [0, SHARDED])
    await say(
      `SELECT ${database}; JSON.SET a $ {"2":1.0,"1":18446744073709551615}; EXPIRE a 9999; JSON.SET b $ "${'é'.repeat(50_000)}"`,
    );
  const [contents, backup] = [await contentsOf(cluster.port), join(directory, 'backup')];
  await succeeds('backup', backup);
  for (const format of [
    ['--target', 'redis-8', '--drop-siblings'],
    ['--target', 'redis-8.8', '--drop-siblings'],
    ['--format', 'resp'],
    ['--format', 'ndjson'],
  ])
    for (const from of [[], ['--backup', backup]]) {
      await succeeds('export', ...format, ...from, '-o', file);
      await say('FLUSHALL');
      await succeeds('import', file, '--verify');
      expect(await contentsOf(cluster.port)).toEqual(contents);
    }
});

test.each([
  ['redis-8.8', { isBinary: true, warns: false }],
  ['redis-8.0', { isBinary: false, warns: true }],
  ['valkey-9+json', { isBinary: false, warns: false }],
])('an export for %s keeps a long double, or warns', async (target, expected) => {
  await say('JSON.SET doc $ {"score":925689.8304663297}');
  const { code, output } = await cluster.kvctl(1, 'export', '--target', target, '-o', file);
  const isBinary = !readFileSync(file).includes('925689.83');
  expect({ code, isBinary, warns: /last digit .* key doc/.test(output) }).toEqual({ code: 0, ...expected });
});

test('the total of a bank is right while transfers go on', async () => {
  const accounts = range(200).map((i) => `account:${i}`);
  await say(`SET other 1; SELECT ${SHARDED}; MSET other 1 ${accounts.join(' 100 ')} 100`);
  let isExporting = true;
  const clients = range(8).map(async (client) => {
    const channel = await connectTo(cluster.port + (client % 3));
    await channel.send(['SELECT', `${SHARDED}`]);
    for (let i = 25 * client; isExporting; i++)
      await channel.transaction([
        ['DECRBY', accounts[i % 200], `${i}`],
        ['INCRBY', accounts[(7 * i + 1) % 200], `${i}`],
      ]);
    channel.close();
  });
  await succeeds('export', 'account:*', '-n', `${SHARDED}`, '-o', file).finally(() => (isExporting = false));
  await Promise.all(clients);
  const balances = Object.values(await contentsOf((await loaded()).port)).map(({ items }) => Number(items[0]));
  expect([balances.length, balances.reduce((sum, each) => sum + each), new Set(balances).size > 1]).toEqual([
    200,
    20_000,
    true,
  ]);
});
