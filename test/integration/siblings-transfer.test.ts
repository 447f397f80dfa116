/** No tool drops a sibling silently: exports, imports, copies and restores keep them, or stop and name the keys. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { runAlone } from '../../packages/cli/test/kvctl/run-kvctl.ts';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import { scratchDirectory } from './support/migration.ts';
import { fromSources } from './support/program.ts';

const CONSISTENT = 2;
const KEYS = ['cart', 'hidden', 'dated', 'plain'];
const READER = ['--user', 'reader', '--password', 'secret'];
let cluster: DevCluster;
let redis: Redis;
let file: string;

async function kvctl(...args: string[]) {
  const { exitCode, output, errors } = await runAlone({}, '-p', `${cluster.port}`, ...args);
  return { exitCode, output: output.join('\n'), errors: errors.join('\n') };
}

async function succeeds(...args: string[]): Promise<void> {
  const { exitCode, output, errors } = await kvctl(...args);
  expect(exitCode, `${output}\n${errors}`).toBe(0);
}

/** What GET and KVD.GET return for each key, and the deadline of each sibling. */
async function stateOf(database: number) {
  await redis.select(database);
  const state = KEYS.map(async (key) => {
    const value = await redis.get(key);
    if (database === CONSISTENT) return { key, value };
    const [, values] = await redis.callBuffer('KVD.GET', key);
    const listed = JSON.stringify(await redis.call('KVD.SIBLINGS', key));
    const deadlines = listed.match(/(?<=expires-ms"[,:])\d{13}/g) ?? [];
    return { key, value, values: values.map((each) => each.toString('latin1')).sort(), deadlines: deadlines.sort() };
  });
  return Promise.all(state).finally(() => redis.select(0));
}

beforeAll(async () => {
  cluster = await DevCluster.start(3, [...PATIENT, '--consistent-databases', `${CONSISTENT}`]);
  redis = new Redis(cluster.port);
  await redis.call('ACL', ...'SETUSER reader on >secret ~* +@read +@connection +select'.split(' '));
});
afterAll(async () => {
  redis.disconnect();
  await cluster.stop();
});
beforeEach(async () => {
  file = join(scratchDirectory(), 'keys');
  await redis.flushall();
  await redis.set('plain', 'one');
  await redis.call('KVD.PUT', 'cart', Buffer.of(0xff, 0));
  await redis.call('KVD.PUT', 'cart', 'tea');
  await redis.call('KVD.PUT', 'dated', 'soon', 'EX', 1000);
  await redis.call('KVD.PUT', 'dated', 'never');
  await redis.call('KVD.PUT', 'dated', 'later', 'EX', 2000);
  const context = await redis.call('KVD.PUT', 'hidden', 'seen');
  await redis.call('KVD.PUT', 'hidden', 'unseen', 'EX', 3000);
  await redis.call('KVD.DEL', 'hidden', 'CONTEXT', context);
});

test.each([
  ['resp from a snapshot', []],
  ['ndjson from a snapshot', ['--format', 'ndjson']],
  ['resp from a scan', READER],
  ['ndjson from a scan', ['--format', 'ndjson', ...READER]],
])('an export keeps siblings, deadlines and a value behind a delete: %s', async (_, flags) => {
  const before = await stateOf(0);
  expect(before[1]).toMatchObject({ value: null, values: ['unseen'], deadlines: [expect.any(String)] });
  await succeeds('export', ...flags, '-o', file);
  await redis.flushall();
  await succeeds('import', file, '--verify');
  expect(await stateOf(0)).toEqual(before);
  await succeeds('import', file);
  await redis.set('cart', 'tea');
  const { exitCode, output, errors } = await kvctl('import', file, '--verify-only');
  expect([exitCode, output + errors]).toEqual([1, expect.stringContaining('the siblings differ')]);
});

test('a compressed export goes through a pipe', async () => {
  const before = await stateOf(0);
  await succeeds('export', '-o', `${file}.gz`);
  expect(String(gunzipSync(readFileSync(`${file}.gz`)))).toContain('end of kvctl export');
  const program = [process.execPath, ...fromSources.kvctl, '-p', cluster.port].join(' ');
  const shell = (line: string) => promisify(execFile)('bash', ['-o', 'pipefail', '-c', line]);
  await shell(`${program} export | ${program} import - --verify-only`);
  await redis.flushall();
  await shell(`${program} import <(cat ${file}.gz)`);
  expect(await stateOf(0)).toEqual(before);
});

test('database copy keeps siblings', async () => {
  await succeeds('database', 'copy', '0', '1');
  expect(await stateOf(1)).toEqual(await stateOf(0));
});

test('a copy keeps a deadline that EXPIRE has given to all siblings', async () => {
  await redis.pexpire('cart', 5_000_000);
  await redis.persist('dated');
  await succeeds('export', '-o', file);
  await succeeds('database', 'copy', '0', '1');
  await redis.flushdb();
  await succeeds('import', file, '--existing', 'keep');
  const copied = await stateOf(1);
  expect(copied[0].deadlines).toHaveLength(2);
  expect(copied).toEqual(await stateOf(0));
});

const namesAll = (errors: string): boolean =>
  ['3 keys have siblings', '"cart"', '"hidden"', '"dated"', '--drop-siblings'].every((part) => errors.includes(part));

test('an RDB export stops at siblings, unless they may be dropped', async () => {
  const { exitCode, errors } = await kvctl('export', '--format', 'rdb', '-o', `${file}.gz`);
  expect([exitCode, namesAll(errors), existsSync(`${file}.gz`)], errors).toEqual([1, true, false]);
  await succeeds('export', '--format', 'rdb', '-o', `${file}.gz`, '--drop-siblings');
  await redis.flushall();
  await succeeds('import', `${file}.gz`);
  expect((await stateOf(0)).map(({ values }) => values)).toEqual([['tea'], [], ['later'], ['one']]);
});

test.each([
  ['database copy', async () => ['database', 'copy', '0', `${CONSISTENT}`]],
  ['restore', () => succeeds('backup', file).then(() => ['restore', file, '-n', '0', '--into', `${CONSISTENT}`])],
  [
    'import',
    async () => {
      await succeeds('export', '--format', 'ndjson', '-o', file);
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll('"database":0', `"database":${CONSISTENT}`));
      return ['import', file];
    },
  ],
])('%s into a consistent database stops at siblings, unless they may be dropped', async (_, prepare) => {
  const args = await prepare();
  const { exitCode, errors } = await kvctl(...args);
  expect([exitCode, namesAll(errors)], errors).toEqual([1, true]);
  expect((await stateOf(CONSISTENT)).map(({ value }) => value)).toEqual([null, null, null, null]);
  await succeeds(...args, '--drop-siblings');
  expect((await stateOf(CONSISTENT)).map(({ value }) => value)).toEqual(['tea', null, 'later', 'one']);
});

test('get says on stderr that a key has siblings', async () => {
  expect(await kvctl('get', 'cart')).toEqual({
    exitCode: 0,
    output: 'tea',
    errors: expect.stringContaining('2 siblings'),
  });
  expect(await kvctl('get', 'hidden')).toMatchObject({ exitCode: 3, errors: expect.stringContaining('--siblings') });
  expect(await kvctl('get', 'plain')).toEqual({ exitCode: 0, output: 'one', errors: '' });
});
