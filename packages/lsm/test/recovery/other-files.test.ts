import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Engine } from '../../src/index.ts';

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
  for (const name of [...early, ...later]) expect(readFileSync(join(path, name), 'utf8')).toBe(name);
});

test('an open removes its own leftovers', async () => {
  const path = directory();
  await use(path);
  plant(path, ['CURRENT.tmp', 'LOCK.123.tmp', '000100.sst', '000101.blob']);
  await use(path);
  const names = readdirSync(path, { recursive: true, encoding: 'utf8' });
  expect(names.filter((name) => /tmp|000100\.sst|000101\.blob/.test(name))).toEqual([]);
});

test("another program's LOCK file is neither replaced nor removed", async () => {
  const path = directory();
  plant(path, ['LOCK']);
  await expect(Engine.open(path)).rejects.toThrow(/another program made this file/);
  expect(readFileSync(join(path, 'LOCK'), 'utf8')).toBe('LOCK');
});
