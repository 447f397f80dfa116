/** JSON documents that kvd cannot hold exactly, in an import. No test server has a JSON module, so stubs stand for one. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Channel } from '../../packages/cli/src/kvctl/transfer/channel.ts';
import { ClusterClient } from '../../packages/cli/src/kvctl/transfer/cluster-client.ts';
import { Follower } from '../../packages/cli/src/kvctl/transfer/import/follow/follower.ts';
import { SourceKeyReader } from '../../packages/cli/src/kvctl/transfer/import/redis/source-key-reader.ts';
import { runAlone } from '../../packages/cli/test/kvctl/run-kvctl.ts';
import { RdbWriter } from '../../packages/redis/src/rdb/writing/rdb-writer.ts';
import { rdbTargetOf } from '../../packages/redis/src/rdb/writing/rdb-targets.ts';
import { connectTo, scratchDirectory } from './support/migration.ts';
import { startSingleNode } from './support/single-node.ts';

const LONG = '12345678901234567.89';
let node: Awaited<ReturnType<typeof startSingleNode>>;
let channel: Channel;
let file: string;

beforeAll(async () => {
  node = await startSingleNode();
  channel = await connectTo(node.port);
});
beforeEach(async () => {
  file = join(scratchDirectory(), 'dump.rdb');
  await channel.send(['FLUSHALL']);
});
afterAll(async () => {
  channel.close();
  await node.stop();
});

async function kvctl(...words: string[]): Promise<{ code: number; text: string }> {
  const { exitCode: code, output, errors } = await runAlone({}, '-p', `${node.port}`, ...words);
  return { code, text: [output, errors].flat().join('\n') };
}

/** Writes a file as Valkey would. Each character of a text is one byte. */
function writeDocuments(texts: Readonly<Record<string, string>>): void {
  const writer = new RdbWriter(rdbTargetOf('valkey-9+json'), []);
  const chunks = Object.entries(texts).flatMap(([key, text]) => {
    const elements = () => [{ name: Buffer.alloc(0), value: Buffer.from(text, 'latin1') }];
    return [...writer.add({ database: 0, key: Buffer.from(key), type: 'json', expiresAtMs: undefined, elements })];
  });
  writeFileSync(file, Buffer.concat([...chunks, writer.finish()]));
}

test('a document with a rounded number is imported and named, and never counts as equal', async () => {
  writeDocuments({ long: `[${LONG}]`, short: '[1.10]' });
  const named = expect.stringContaining(`long  kvd rounds the number ${LONG}`);
  expect(await kvctl('import', file)).toEqual({ code: 1, text: named });
  expect(String(await channel.send(['JSON.GET', 'long']))).toBe('[1.2345678901234568e16]');
  const { code, text } = await kvctl('import', file, '--verify-only', '--json');
  expect([code, JSON.parse(text)]).toMatchObject([1, { different: 1, differences: [{ key: 'long' }] }]);
});

test('--follow names a document for as long as the source has the long number', async () => {
  let text = `[${LONG}]`;
  const transaction = async () => ({ replies: [Buffer.from(text), -1] });
  const reader = new SourceKeyReader({ info: { redis_version: '7.2.4' }, transaction });
  const name = { database: 0, key: Buffer.from('long') };
  const source = {
    servers: { primaries: [] },
    copy: async (_, visit) => visit(await reader.read(name, 'ReJSON-RL', false)),
  };
  const client = await ClusterClient.open({ host: '127.0.0.1', port: node.port, timeoutMs: 10_000 });
  onTestFinished(() => client.close());
  const follower = new Follower(source, { client, layouts: { apply() {} } }, new AbortController().signal);
  await follower.copy([name]);
  expect([...follower.rounded.values()]).toEqual([{ ...name, reason: `kvd rounds the number ${LONG}` }]);
  text = '[1]';
  await follower.copy([name]);
  expect(follower.rounded.size).toBe(0);
});

test('a document that kvd cannot store is skipped and named, and the rest of the file is imported', async () => {
  writeDocuments({ latin: '"caf\xe9"', deep: '['.repeat(128) + ']'.repeat(128), huge: '1e999', good: '{}' });
  const { code, text } = await kvctl('import', file);
  expect([code, String(await channel.send(['KEYS', '*']))]).toEqual([1, 'good']);
  for (const line of [/latin .*UTF-8/, /deep .*127 levels/, /huge .*out of range/]) expect(text).toMatch(line);
});

test('a comparison leaves out the databases that the source does not use, and names them', async () => {
  await channel.sendAll([
    ['SELECT', '3'],
    ['SET', 'other', '1'],
    ['SELECT', '0'],
  ]);
  writeDocuments({ good: '{}' });
  expect(await kvctl('import', file, '--verify')).toEqual({
    code: 0,
    text: expect.stringContaining('database 3 was not compared'),
  });
  writeDocuments({});
  expect(await kvctl('import', file, '--verify-only')).toEqual({
    code: 1,
    text: expect.stringMatching(/other +only in kvd/),
  });
});
