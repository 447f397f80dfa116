import { hash, randomBytes } from 'node:crypto';
import { beforeEach, describe, expect, test } from 'vitest';
import { filesOf } from '../../../src/kvctl/backup/manifest.ts';
import { BackupStore } from '../../../src/kvctl/backup/store.ts';
import { StoreWriter } from '../../../src/kvctl/backup/store-writer.ts';
import { fileProblems } from '../../../src/kvctl/backup/verification.ts';
import { S3Server } from './s3-server.ts';

const open = (key?) => BackupStore.open({ location: 's3://bucket', key });
let s3: S3Server;
let store: BackupStore;

beforeEach(async () => {
  s3 = await S3Server.start();
  store = await open();
});

async function backUp(...contents) {
  await using writer = await StoreWriter.open(store);
  const files = [];
  for (const bytes of contents.map((each) => Buffer.from(each)))
    files.push(await writer.add({ name: 'table', sizeBytes: bytes.length, sha256: hash('sha256', bytes) }, [bytes]));
  return await writer.commit({ timeMs: 0, checkpoints: [{ member: 'secret', format: 1, files }] });
}

async function prune(...manifests) {
  await using writer = await StoreWriter.open(store);
  return await writer.remove(manifests.map(({ id }) => id));
}

const problemsOf = async ({ id }) => fileProblems(store, await store.manifest(id), () => {});

describe('in a bucket', () => {
  test.each([/PUT.*removals/, /DELETE.*files/])(
    'a prune that pauses for a month at %s damages no later backup',
    async (step) => {
      const old = await backUp('a');
      const paused = s3.pause(step);
      const pruning = prune(old);
      const resume = await paused;
      s3.nowMs += 30 * 86_400_000;
      const later = await backUp('a');
      resume();
      await pruning;
      expect(await problemsOf(later)).toEqual([]);
    },
  );

  test.each([
    [/PUT.*claims/, 0, true],
    [/PUT.*claims/, 3_600_000, false],
    [/PUT.*backups/, 3_600_000, true],
  ])('beside a prune, a backup that pauses at %s for %d ms is whole or absent', async (step, pauseMs, isStored) => {
    const paused = s3.pause(step);
    const backup = backUp('a').catch(String);
    const resume = await paused;
    s3.nowMs += pauseMs;
    await prune();
    resume();
    if (isStored) expect(await problemsOf(await backup)).toEqual([]);
    else expect([await backup, s3.keys()]).toEqual([expect.stringContaining('run it again'), []]);
  });

  test('a file that three members have is uploaded once, from the first that delivers it', async () => {
    await using writer = await StoreWriter.open(store);
    const file = { name: 'table', sizeBytes: 1, sha256: hash('sha256', 'a') };
    const added = await Promise.allSettled([...'xaa'].map((content) => writer.add(file, [Buffer.from(content)])));
    expect([...added.map(({ status }) => status), writer.copiedBytes]).toEqual([
      'rejected',
      'fulfilled',
      'fulfilled',
      1,
    ]);
  });

  test('two backups in the same second are both stored', async () => {
    const paused = s3.pause(/PUT.*backups/);
    const first = backUp('a');
    const resume = await paused;
    const second = await backUp('b');
    resume();
    for (const made of [await first, second]) expect(await store.manifest(made.id)).toEqual(made);
  });
});

describe('with a key', () => {
  const CONTENT = 'secret'.repeat(10_000);
  const CHUNK = 16 * 1024 + 28;

  test('neither content nor checksums show, and any range can be read', async () => {
    store = await open(randomBytes(32));
    const [file] = filesOf(await backUp(CONTENT));
    for (const [key, { bytes }] of s3.objects)
      expect(`${key}${bytes}`).not.toMatch(new RegExp(`secret|${file.sha256}`));
    for (const [offset, length] of [
      [0, 60_000],
      [16_383, 2],
      [16_384, 16_384],
      [59_999, 1],
    ])
      expect(String(await store.readRange(file, { offset, length }))).toBe(CONTENT.slice(offset, offset + length));
  });

  test.each([
    ['a changed byte', (bytes) => bytes.fill(bytes[50] ^ 1, 50, 51)],
    ['a chunk in the place of another', (bytes) => bytes.copyWithin(0, CHUNK, 2 * CHUNK)],
    ['a truncation', (bytes) => bytes.subarray(0, CHUNK)],
    ['another file', (_, other) => other],
  ])('a read notices %s', async (_, change) => {
    store = await open(randomBytes(32));
    const files = filesOf(await backUp(CONTENT, CONTENT.toUpperCase()));
    const [first, other] = files.map(({ object }) => s3.objects.get(`files/${object}`));
    first.bytes = change(first.bytes, other.bytes);
    expect(await store.readRange(files[0], { offset: 0, length: 20_000 })).toBeUndefined();
  });

  test('a manifest is refused under another id', async () => {
    store = await open(randomBytes(32));
    s3.objects.set('backups/2.json', s3.objects.get(`backups/${(await backUp('a')).id}.json`));
    await expect(store.manifest('2')).rejects.toThrow('is corrupt');
  });

  test.each([
    ['is encrypted with another key', randomBytes(32), randomBytes(32)],
    ['is encrypted; name its key', randomBytes(32), undefined],
    ['is not encrypted', undefined, randomBytes(32)],
  ])('nothing is read or written if the backup %s', async (words, used, given) => {
    store = await open(used);
    await backUp('a');
    const before = s3.keys();
    store = await open(given);
    for (const work of [() => backUp('b'), prune, () => store.manifest(undefined)])
      await expect(work()).rejects.toThrow(words);
    expect(s3.keys()).toEqual(before);
  });
});
