import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, extname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fileError } from '../../src/file-system/file-error.ts';
import { logFileName } from '../../src/file-system/file-names.ts';
import { Engine } from '../../src/index.ts';
import { Machine } from '../machine.ts';
import { readFile, writeFile } from '../memory-disk.ts';

function directory(): string {
  const path = mkdtempSync(join(tmpdir(), 'kvd-other-files-'));
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}

function plant(path: string, names: readonly string[]): void {
  for (const name of names) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), name);
  }
}

/** Opens the directory three times, because a file stays in the trash for one more open. */
async function use(path: string): Promise<void> {
  for (let i = 0; i < 3; i++) {
    await using engine = await Engine.open(path);
    await engine.put(`key ${i}`, 'value');
    expect(engine.getSync('key 0', { encoding: 'utf8' })).toBe('value');
  }
}

test("an open leaves other programs' files alone, also those that are named like its own", async () => {
  const path = directory();
  const early = [
    'upload.tmp',
    'draft.docx.tmp',
    'trash/photo.jpg',
    'trash/album/1.jpg',
    'trash/20260101.sst',
    '20261231.log',
  ];
  const later = ['20270108.log', '270108.blob', '19991231.sst', 'MANIFEST-20270108'];
  plant(path, early);
  await use(path);
  plant(path, later);
  await use(path);
  expectPlanted(path, [...early, ...later]);
});

const LOOKALIKES = [
  '000001.log',
  '000002.sst',
  '000098.log',
  '000099.blob',
  'MANIFEST-000001',
  'INGESTED-000001',
  'CURRENT.tmp',
  `LOCK.${process.pid}.tmp`,
  'trash/000003.sst',
];

function expectPlanted(path: string, names: readonly string[]): void {
  for (const name of names) expect(readFileSync(join(path, name), 'utf8')).toBe(name);
}

test("an open leaves files alone that have exactly the engine's names", async () => {
  const path = directory();
  await use(path);
  plant(path, LOOKALIKES);
  // The lock that a killed process has left is replaced through a temporary file.
  writeFileSync(join(path, 'LOCK'), '');
  await use(path);
  expectPlanted(path, LOOKALIKES);
});

test.each(LOOKALIKES)('a first open refuses the directory or leaves %s alone', async (name) => {
  const path = directory();
  plant(path, [name]);
  if (/^\d/.test(name)) await expect(use(path)).rejects.toThrow(/choose an empty directory/);
  else await use(path);
  expectPlanted(path, [name]);
});

test('a directory of LevelDB is refused, and keeps its empty LOCK', async () => {
  const path = directory();
  const files = { '000003.log': 'records', CURRENT: 'MANIFEST-000002\n', LOCK: '', 'MANIFEST-000002': 'edits' };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(path, name), text);
  await expect(Engine.open(path)).rejects.toThrow(/LevelDB or RocksDB database; choose an empty directory/);
  const found = readdirSync(path).map((name) => [name, readFileSync(join(path, name), 'utf8')]);
  expect(Object.fromEntries(found)).toEqual(files);
});

test.each(['sst', 'blob'])('a flush leaves a .%s file alone that has taken the name of its output', async (ending) => {
  const machine = new Machine();
  const engine = await machine.open();
  const value = Buffer.alloc(1024 * 1024, 'v');
  await engine.put('key', value);
  let taken: string | undefined;
  machine.disk.onCall = ({ operation, path }) => {
    if (operation !== 'open' || !path.endsWith(ending) || taken !== undefined) return undefined;
    taken = path.replace('kvd-unfinished-', '');
    writeFile(machine.disk, taken, Buffer.from('of another program'));
    return undefined;
  };
  await engine.flush();
  await engine.close();
  expect(readFile(machine.disk, taken as string).toString()).toBe('of another program');
  expect(machine.disk.readdir('/db').filter((name) => name.includes('unfinished'))).toEqual([]);
  await using next = await machine.open();
  expect(value.equals(next.getSync('key') as Buffer)).toBe(true);
});

test("another program's file between two live logs does not break their chain", async () => {
  const machine = new Machine();
  const engine = await machine.open();
  await engine.put('a', '1');
  await engine.flush();
  await engine.put('b', '2');
  const logs = machine.disk.readdir('/db').filter((name) => name.endsWith('.log'));
  const name = `/db/${logFileName(Number.parseInt(logs.at(-1) as string, 10) + 1)}`;
  machine.disk.onCall = ({ operation, path }) =>
    operation === 'open' && path.endsWith('.sst') ? fileError('EIO', operation, path) : undefined;
  await engine.flush().catch(() => {});
  await engine.put('c', '3');
  await engine.close();
  machine.disk.onCall = undefined;
  expect(machine.disk.size(name)).toBeUndefined();
  writeFile(machine.disk, name, Buffer.from('of another program'));
  await using next = await machine.open();
  expect(next.getSync('c', { encoding: 'utf8' })).toBe('3');
  expect(readFile(machine.disk, name).toString()).toBe('of another program');
});

test('an open removes its own leftovers, whole or torn', async () => {
  const path = directory();
  {
    await using engine = await Engine.open(path);
    await engine.put('large', Buffer.alloc(1024 * 1024));
    await engine.flush();
  }
  for (const whole of ['000100.sst', '000101.blob']) {
    const source = readdirSync(path).find((name) => extname(name) === extname(whole)) as string;
    copyFileSync(join(path, source), join(path, whole));
  }
  const torn = ['CURRENT.tmp', 'LOCK.123.tmp', '000102.sst', '000103.blob'];
  plant(
    path,
    torn.map((name) => `kvd-unfinished-${name}`),
  );
  await use(path);
  const names = readdirSync(path, { recursive: true, encoding: 'utf8' });
  expect(names.filter((name) => /unfinished|000100\.sst|000101\.blob/.test(name))).toEqual([]);
  expect(names.filter((name) => /log$|^MANIFEST/.test(name))).toHaveLength(2);
});

test("another program's LOCK file is neither replaced nor removed", async () => {
  const path = directory();
  plant(path, ['LOCK']);
  await expect(Engine.open(path)).rejects.toThrow(/another program made this file/);
  expect(readFileSync(join(path, 'LOCK'), 'utf8')).toBe('LOCK');
});
