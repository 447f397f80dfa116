import { copyFileSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { BackupStore } from '../../../src/kvctl/backup/store.ts';
import { StoreWriter } from '../../../src/kvctl/backup/store-writer.ts';
import { chunksIn, coverageOf, entriesIn, pruneArchive, writeChunk } from '../../../src/kvctl/history/archive.ts';
import { runAlone } from '../run-kvctl.ts';

let location: string;
let store: BackupStore;

beforeEach(async () => {
  location = mkdtempSync(join(tmpdir(), 'kvd-archive-'));
  store = await BackupStore.open({ location });
  return () => rmSync(location, { recursive: true });
});

const at = (second: number, log = '00000001'): string => `${1000 * second}-0@${log}`;

async function backUp(second: number) {
  await using writer = await StoreWriter.open(store);
  const [timeMs, position] = [1000 * second, at(second)];
  const cuts = [{ database: 1, position, timeMs }];
  return await writer.commit({ timeMs, keys: 0, isComplete: true, absent: [], checkpoints: [], cuts });
}

/** Writes a chunk between two seconds, with one change at its end. Returns its path. */
async function archive(from: number, to: number, log?: string): Promise<string> {
  const span = { database: 1, from: at(from, log), to: at(to, log), fromMs: 1000 * from, toMs: 1000 * to };
  const changes = [['write', 'DEL', 'k'].map((word) => Buffer.from(word))];
  const name = await writeChunk(store, span, [{ position: span.to, timeMs: span.toMs, isLast: true, changes }]);
  return join(location, 'changes', name);
}

async function kvctl(action: string, ...flags: string[]) {
  const { exitCode, output } = await runAlone({}, 'backup', action, location, ...flags);
  return { exitCode, output: output.join('\n') };
}

const covered = async () =>
  coverageOf(await chunksIn(store), await store.manifests()).map((each) => [each.fromMs, each.toMs]);

test('a chunk that is cut short covers no times, which list shows without reading it', async () => {
  await backUp(10);
  await archive(10, 20);
  truncateSync(await archive(20, 30), 40);
  expect(await covered()).toEqual([[10_000, 20_000]]);
  expect((await kvctl('list')).output).toMatch(/changes\/1\S+ has 40 bytes instead of/);
  expect((await kvctl('verify')).exitCode).toBe(7);
});

test.each([
  ['another log', 10, 20, '00000002'],
  ['another part of the log', 20, 30, undefined],
])('verify finds a chunk that is a copy of one of %s, and marks it', async (_, from, to, log) => {
  await backUp(10);
  const [own, other] = [await archive(10, 20), await archive(from, to, log)];
  expect((await kvctl('verify')).exitCode).toBe(0);
  copyFileSync(other, own);
  expect(await kvctl('verify')).toMatchObject({
    exitCode: 7,
    output: expect.stringContaining('is missing or corrupt'),
  });
  expect(await covered()).toEqual([]);
});

test('verify fails for changes that are missing between two backups, unless --id names the later one', async () => {
  const [, later] = [await backUp(10), await backUp(30)];
  await archive(10, 20);
  await archive(25, 40);
  expect(await kvctl('verify')).toMatchObject({
    exitCode: 1,
    output: expect.stringContaining('lacks changes of database 1'),
  });
  expect((await kvctl('verify', '--id', later.id)).exitCode).toBe(0);
});

test('the overlapping chunks of two runs form one chain', async () => {
  await backUp(10);
  for (const [from, to] of [
    [10, 20],
    [10, 21],
    [21, 30],
  ])
    await archive(from, to);
  expect(await covered()).toEqual([[10_000, 30_000]]);
});

test('a chunk whose name has no size, as in 0.6.0, can be read', async () => {
  const path = await archive(10, 20);
  renameSync(path, path.replace(/\.\d+$/, ''));
  const [chunk] = await chunksIn(store);
  expect([chunk.toMs, chunk.problem, (await entriesIn(store, chunk)).length]).toEqual([20_000, undefined, 1]);
});

test('a prune keeps the changes after a backup whose time is later than theirs', async () => {
  await using writer = await StoreWriter.open(store);
  const cuts = [{ database: 1, position: at(25), timeMs: 99_000 }];
  await writer.commit({ timeMs: 99_000, isComplete: true, absent: [], checkpoints: [], cuts });
  await archive(10, 20);
  await archive(20, 30);
  await pruneArchive(store);
  expect((await chunksIn(store)).map(({ toMs }) => toMs)).toEqual([30_000]);
});

test('other users can read neither the archive nor its names', async () => {
  await archive(10, 20);
  const folder = join(location, 'changes');
  expect([folder, join(folder, readdirSync(folder)[0])].map((path) => statSync(path).mode & 0o77)).toEqual([0, 0]);
});
