/** Imports, exports and copies lose nothing that exists already, or that clients write meanwhile. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { DevCluster, PATIENT } from '../../../../../test/integration/support/dev-cluster.ts';
import { Channel } from '../../../src/kvctl/transfer/channel.ts';
import { runAlone } from '../run-kvctl.ts';

let node: DevCluster;
let channel: Channel;
let directory: string;
let file: string;

const connect = (): Promise<Channel> => Channel.open({ host: '127.0.0.1', port: node.port, timeoutMs: 10_000 });
const kvctl = (...words: string[]) => runAlone({}, '-p', `${node.port}`, ...words);
const say = (text: string): Promise<unknown[]> => channel.sendAll(text.split('; ').map((line) => line.split(' ')));
const fill = (): Promise<unknown> => channel.sendAll(Array.from({ length: 1000 }, (_, i) => ['SET', `key:${i}`, 'v']));

beforeAll(async () => {
  node = await DevCluster.start(1, PATIENT);
  channel = await connect();
  directory = mkdtempSync(join(tmpdir(), 'kvd-transfer-'));
  file = join(directory, 'keys');
});
beforeEach(() => say('SELECT 0; FLUSHALL'));
afterAll(async () => {
  channel.close();
  await node.stop();
  rmSync(directory, { recursive: true });
});

/** Sends one command after the other until kvctl has ended. */
async function kvctlBeside(commandOf: (count: number) => string, ...words: string[]) {
  let isDone = false;
  const result = kvctl(...words).finally(() => (isDone = true));
  for (let count = 0; !isDone; count++) await say(commandOf(count));
  return result;
}

it.each(['resp', 'ndjson', 'rdb'])('an import of %s keeps and names a newer key', async (format) => {
  await say('MSET same 1 newer 1 gone 1; RPUSH list a');
  await kvctl('export', '--format', format, '--output', file);
  expect(await kvctl('import', file)).toMatchObject({ exitCode: 0 });
  await say('SET newer 2; RPUSH list b; DEL gone');
  const { exitCode, output } = await kvctl('import', file, '--json');
  const { failures, ...report } = JSON.parse(output.join(''));
  expect({ exitCode, ...report }).toMatchObject({ exitCode: 1, written: 1, kept: 1, failed: 2 });
  expect(failures.map(({ key }: { key: string }) => key).sort()).toEqual(['list', 'newer']);
  expect(await kvctl('import', file, '--existing', 'keep')).toMatchObject({ exitCode: 0 });
  expect(String(await say('MGET newer gone; LLEN list'))).toBe('2,1,2');
  expect(await kvctl('import', file, '--existing', 'replace')).toMatchObject({ exitCode: 0 });
  expect(String(await say('GET newer; LLEN list'))).toBe('1,1');
});

it.each(['resp', 'ndjson', 'rdb'])('an export as %s is refused wherever it is cut', async (format) => {
  await say('MSET a 1 b 2; EXPIRE a 999');
  await kvctl('export', '--format', format, '--output', file);
  await say('FLUSHALL');
  const whole = readFileSync(file);
  // The last line of JSON is complete without its line feed.
  for (let length = 0; length < whole.length - Number(format === 'ndjson'); length++) {
    writeFileSync(file, whole.subarray(0, length));
    expect(await kvctl('import', file), `${length} bytes`).toMatchObject({ exitCode: 1 });
  }
  expect(await say('DBSIZE')).toEqual([0]);
});

it.each(['*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n', '{"database":0,"key":"k","type":"string","value":"v"}\n'])(
  'export %# of release 0.6.0 imports, with a warning',
  async (text) => {
    writeFileSync(file, text);
    const { exitCode, errors } = await kvctl('import', file);
    expect([exitCode, String(await say('GET k')), errors[0]]).toEqual([0, 'v', expect.stringContaining('no end mark')]);
  },
);

it('an import into an empty database keeps what a client writes meanwhile', async () => {
  await fill();
  await kvctl('export', '--output', file);
  await say('FLUSHALL');
  let written = 0;
  const writeNext = (count: number): string => (count < 1000 ? `SET key:${written++} mine` : 'PING');
  await kvctlBeside(writeNext, 'import', file);
  const values = await channel.send(['MGET', ...Array.from({ length: written }, (_, i) => `key:${i}`)]);
  expect(new Set((values as Buffer[]).map(String))).toEqual(new Set(['mine']));
});

it.each(['resp', 'ndjson'])('an export as %s has each key that is being renamed exactly once', async (format) => {
  await say('KVD.DATABASE SET 5 CONSISTENT; SELECT 5; MSET 0:0 moving 1:0 moving 2:0 moving');
  await fill();
  const renames = (count: number): string =>
    [0, 1, 2].map((key) => `RENAME ${key}:${count} ${key}:${count + 1}`).join('; ');
  expect(await kvctlBeside(renames, 'export', '--format', format, '--output', file)).toMatchObject({ exitCode: 0 });
  expect(readFileSync(file, 'utf8').match(/moving/g)).toHaveLength(3);
});

it('a user who may only read exports key by key, with a warning', async () => {
  await say('SET k v; ACL SETUSER reader on >secret ~* +@read +@connection');
  onTestFinished(async () => void (await say('ACL DELUSER reader')));
  const { exitCode, errors } = await kvctl('--user', 'reader', '--password', 'secret', 'export', '--output', file);
  expect([exitCode, errors[0], errors.at(-1)]).toEqual([0, expect.stringContaining('one by one'), 'exported 1 keys']);
});

it.each([
  ['a new key in the source', 'SELECT 0; SET new:COUNT v'],
  ['a change in the source', 'SELECT 0; SET key:7 COUNT'],
])('database copy fails after %s', async (_, line) => {
  await fill();
  const writes = (count: number): string => line.replace('COUNT', `${count}`);
  const { exitCode, errors } = await kvctlBeside(writes, 'database', 'copy', '0', '1');
  expect([exitCode, errors]).toEqual([1, [expect.stringContaining('the copy is not equal')]]);
});
