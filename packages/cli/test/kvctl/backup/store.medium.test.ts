import { hash, randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { RestoreHold } from '../../../src/kvctl/restore/restore-hold.ts';
import { filesOf } from '../../../src/kvctl/backup/manifest.ts';
import { BackupStore } from '../../../src/kvctl/backup/store.ts';
import { StoreWriter } from '../../../src/kvctl/backup/store-writer.ts';
import { fileProblems } from '../../../src/kvctl/backup/verification.ts';
import { runAlone } from '../run-kvctl.ts';
import { errorXml, S3Server } from './s3-server.ts';

const open = (key?) => BackupStore.open({ location: 's3://bucket', key });
let s3: S3Server;
let store: BackupStore;
let origins: number[];

beforeEach(async () => {
  s3 = await S3Server.start();
  store = await open();
  origins = [1];
});

async function backUp(...contents) {
  await using writer = await StoreWriter.open(store);
  const files = [];
  for (const bytes of contents.map((each) => Buffer.from(each)))
    files.push(await writer.add({ name: 'table', sizeBytes: bytes.length, sha256: hash('sha256', bytes) }, [bytes]));
  return await writer.commit({
    timeMs: 0,
    isComplete: true,
    absent: [],
    checkpoints: [{ member: 'secret', origins, format: 1, files }],
  });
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

const kvctl = (action, ...flags) => runAlone({}, 'backup', action, 's3://bucket', ...flags);
const objectOf = (manifest) => s3.objects.get(`files/${filesOf(manifest)[0].object}`);

describe('a corrupt object', () => {
  test.each(['verified', 'overwritten'])('is not reused but repaired once it was %s', async (how) => {
    const first = await backUp('a');
    objectOf(first).bytes[0] ^= 1;
    if (how === 'verified') expect(await problemsOf(first)).toHaveLength(1);
    else objectOf(first).timeMs += 1000;
    const second = await backUp('a');
    expect(s3.keys('files/')).toHaveLength(1);
    expect([await problemsOf(first), await problemsOf(second)]).toEqual([[], []]);
  });

  test('keeps its backup from pushing out an intact one', async () => {
    const [good, bad] = [await backUp('a'), await backUp('b')];
    objectOf(bad).bytes[0] ^= 1;
    s3.next(/PUT/, () => [403, errorXml('AccessDenied')]);
    expect(String(await problemsOf(bad))).toContain('delete it');
    await problemsOf(bad);
    await kvctl('prune', '--keep', '1');
    expect(await store.ids()).toContain(good.id);
    await kvctl('prune', '--id', bad.id);
    expect(s3.keys()).toHaveLength(2);
  });
});

describe('the files of other programs', () => {
  const [HEX, RUN] = ['a'.repeat(64), 'b'.repeat(16)];
  const OTHERS = ['backups/0-notes.json', 'backups/notes.json', 'backups/0.pin', 'files/disk.corrupt', 'changes/notes'];

  async function pruneBeside(paths) {
    const old = await backUp('a');
    for (const path of paths) await store.storage.write(path, [Buffer.from('mine')], 4);
    s3.nowMs += 30 * 86_400_000;
    const latest = await backUp('b');
    const { output } = await runAlone({}, 'backup', 'prune', store.options.location, '--keep', '1', '--json');
    expect([JSON.parse(output).removed, await store.ids()]).toEqual([[old.id], [latest.id]]);
    for (const path of paths) expect(String(await store.storage.read(path)), path).toBe('mine');
  }

  async function inDirectory() {
    const location = mkdtempSync(join(tmpdir(), 'kvd-store-'));
    onTestFinished(() => rmSync(location, { recursive: true }));
    store = await BackupStore.open({ location });
    return location;
  }

  test('stay in a bucket', () =>
    pruneBeside([...OTHERS, `files/${HEX}`, `runs/${RUN}`, `claims/${RUN}`, `removals/${RUN}`]));

  test('stay in a directory', async () => {
    await inDirectory();
    await pruneBeside(OTHERS);
  });

  test.each([[['files']], [['files', 'backups', 'src']]])(
    'keep the first backup out of a directory with %s',
    async (folders) => {
      const location = await inDirectory();
      for (const folder of folders) mkdirSync(join(location, folder));
      writeFileSync(join(location, 'files', HEX), 'mine');
      await expect(backUp('a')).rejects.toThrow('contains files other than backups');
    },
  );
});

test('an archived object is not reused', async () => {
  objectOf(await backUp('a')).StorageClass = 'DEEP_ARCHIVE';
  expect(objectOf(await backUp('a')).StorageClass).toBeUndefined();
});

test('retention follows a cluster through new disks, and leaves the backups of another alone', async () => {
  const ids = [];
  for (origins of [
    [1, 2],
    [2, 3],
    [3, 4],
    [5, 6],
    [5, 6],
  ])
    ids.push((await backUp()).id);
  await kvctl('prune', '--keep', '1');
  expect(await store.ids()).toEqual([ids[2], ids[4]]);
});

describe('a hold', () => {
  test('keeps a pinned backup until it is unpinned', async () => {
    const [{ id }, latest] = [await backUp('a'), await backUp('b')];
    await kvctl('pin', '--id', id);
    await kvctl('prune', '--keep', '1');
    expect((await kvctl('prune', '--id', id)).exitCode).toBe(1);
    expect(String((await kvctl('list')).output)).toContain('complete, pinned');
    await kvctl('unpin', '--id', id);
    await kvctl('prune', '--keep', '1');
    expect(await store.ids()).toEqual([latest.id]);
  });

  test('saves a backup that a prune has already chosen', async () => {
    const old = await backUp('a');
    const [paused, pruning] = [s3.pause(/DELETE.*backups/), prune(old)];
    const resume = await paused;
    await store.hold(old.id, 'pin').finally(resume);
    await pruning;
    expect(await problemsOf(old)).toEqual([]);
  });

  test('fails if a prune has come first', async () => {
    const old = await backUp('a');
    const [paused, holding] = [s3.pause(/PUT.*pin/), store.hold(old.id, 'pin').catch(String)];
    const resume = await paused;
    await prune(old).finally(resume);
    expect([await holding, s3.keys()]).toEqual([expect.stringContaining('just removed'), []]);
  });

  test('leads only the same request back to its backup, for a day, and until all parts are done', async () => {
    const run = ({ cluster = 'a', before, ...selection } = {}) =>
      RestoreHold.open({ command: async () => `cluster_id:${cluster}` }, store, {
        before,
        selection: { database: 1, keys: [], prefixes: [], patterns: [], ...selection },
      });
    const { id } = await backUp('a');
    const restore = async (from, state) => {
      const hold = await run({ before: '20m', slots: { from } });
      await hold.take(id);
      await Object.assign(hold, { state }).end();
    };
    await restore(0, 'begun');
    await expect(async () => (await run()).unfinished()).rejects.toThrow(`--id ${id}`);
    s3.nowMs = Date.now();
    await restore(0, 'checking');
    await restore(1, 'finished');
    const runs = await Promise.all(
      [{}, { before: '20m' }, { before: '1h' }, { cluster: 'b' }, { database: 2 }].map(run),
    );
    expect(runs.map((each) => each.unfinished())).toEqual([id, id, undefined, undefined, undefined]);
    await restore(0, 'finished');
    expect(await store.holds()).toEqual([]);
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
    s3.objects.set('backups/20270101T000000Z.json', s3.objects.get(`backups/${(await backUp('a')).id}.json`));
    await expect(store.manifest('20270101T000000Z')).rejects.toThrow('is corrupt');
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
