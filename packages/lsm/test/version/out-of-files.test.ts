import { expect, it } from 'vitest';
import type { Engine } from '../../src/engine.ts';
import { fileError } from '../../src/file-system/file-error.ts';
import type { DirectoryLock } from '../../src/file-system/file-system.ts';
import { TableBuilder } from '../../src/sstable/table-builder.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { Machine } from '../machine.ts';

it('an engine whose process may open no more files for a moment, while a flush is installed, takes writes again later', async () => {
  const machine = new Machine();
  // NodeDirectoryLock.check reads the LOCK file, so it opens it.
  let isOutOfFiles = false;
  const take = machine.disk.lock.bind(machine.disk);
  machine.disk.lock = async (path: string, token: string): Promise<DirectoryLock> => {
    const lock = await take(path, token);
    return {
      check: () => {
        if (isOutOfFiles) throw fileError('EMFILE', 'open', `${path}/LOCK`);
        lock.check();
      },
      release: () => lock.release(),
    };
  };
  const engine = await machine.open();
  await engine.put(Buffer.from('a'), Buffer.from('1'));
  isOutOfFiles = true;
  await engine.flush().catch(() => undefined);
  isOutOfFiles = false;
  expect(engine.state).toBe('open');
  await engine.put(Buffer.from('b'), Buffer.from('2'));
  await engine.close();
});

/** An engine, and a table for it whose ingestion begins a new MANIFEST. */
async function ingesting() {
  const machine = new Machine();
  const engine = await machine.open();
  machine.disk.mkdir('/in');
  const builder = new TableBuilder('/in/a', {}, { fileSystem: machine.disk, random: new SeededRandom(9) });
  builder.put(Buffer.from('a'), Buffer.from('1'));
  builder.finish();
  return { machine, engine };
}

it.each([
  ['EMFILE', 'LSM_IO', 'MANIFEST'],
  ['ENOSPC', 'LSM_NO_SPACE', 'MANIFEST'],
  ['EMFILE', 'LSM_IO', 'CURRENT.tmp'],
])(
  'an ingestion that meets %s fails alone, with %s, when %s cannot be made (the engine took no more writes)',
  async (code, expected, file) => {
    const { machine, engine } = await ingesting();
    const files = () => machine.disk.readdir('/db').filter((name) => !name.endsWith('CURRENT.tmp'));
    const [before, openBefore] = [files(), machine.disk.openFiles];
    machine.disk.onCall = ({ operation, path }) =>
      operation === 'open' && path.includes(file) ? fileError(code, operation, path) : undefined;
    await expect(engine.ingest(['/in/a'])).rejects.toMatchObject({ code: expected });
    machine.disk.onCall = undefined;
    await engine.put(Buffer.from('b'), Buffer.from('2'));
    expect(engine.getSync(Buffer.from('a'))).toBeUndefined();
    expect([files(), machine.disk.openFiles]).toEqual([before, openBefore]);
    await engine.ingest(['/in/a']);
    machine.crash('drop-all');
    const next = await machine.open();
    expect(next.getSync(Buffer.from('a'))).toEqual(Buffer.from('1'));
    await next.close();
  },
);

it.each(['rename', 'syncDirectory'])('a MANIFEST that may be in force is not given up: %s of CURRENT', async (last) => {
  const { machine, engine } = await ingesting();
  let isReady = false;
  machine.disk.onCall = ({ operation, path }) => {
    const isHit = isReady && operation === last;
    isReady ||= operation === 'open' && path.endsWith('CURRENT.tmp');
    return isHit ? fileError('ENOSPC', operation, path) : undefined;
  };
  await expect(engine.ingest(['/in/a'])).rejects.toThrow(/ENOSPC|no more writes/);
  expect(engine.state).toBe('failed');
  machine.crash('keep-all');
  await (await machine.open()).close();
});

it('a MANIFEST that has grown is written on while CURRENT cannot be replaced (the engine took no more writes)', async () => {
  const machine = new Machine();
  const engine = await machine.open({ level0CompactionTables: 1000, level0TablesMax: 10_000 });
  let hits = 0;
  machine.disk.onCall = ({ operation, path }) => {
    if (operation !== 'open' || !path.endsWith('CURRENT.tmp')) return undefined;
    hits++;
    return fileError('EMFILE', operation, path);
  };
  // Large keys make large edits.
  const key = (i: number) => Buffer.concat([Buffer.from([i]), Buffer.alloc(30_000, 'x')]);
  let written = 0;
  for (; written < 40 && hits < 2; written++) {
    await engine.put(key(written), Buffer.from('1'));
    await engine.flush();
  }
  expect(hits).toBe(2);
  machine.crash('drop-all');
  const next = await machine.open();
  for (let i = 0; i < written; i++) expect(next.getSync(key(i))).toEqual(Buffer.from('1'));
  await next.close();
});

it('a new MANIFEST that fills the disk gives its room back before the old one is written on (the engine took no more writes)', async () => {
  const machine = new Machine();
  const engine = await machine.open({ level0CompactionTables: 1000, level0TablesMax: 10_000 });
  let full: string | undefined;
  let hits = 0;
  machine.disk.onCall = ({ operation, path, bytes = 0 }) => {
    if (operation === 'unlink' && path === full) full = undefined;
    if (operation !== 'write') return undefined;
    if (path.includes('MANIFEST') && bytes > 200_000) {
      full = path;
      hits++;
    }
    return full === undefined ? undefined : fileError('ENOSPC', operation, path);
  };
  // Large keys make large edits.
  const key = (i: number) => Buffer.concat([Buffer.from([i]), Buffer.alloc(30_000, 'x')]);
  for (let i = 0; i < 40 && hits < 2; i++) {
    await engine.put(key(i), Buffer.from('1'));
    await engine.flush();
  }
  expect(hits).toBe(2);
  expect(engine.state).toBe('open');
  await engine.close();
});

it('an engine with more tables than the process may open files reopens, reads and compacts', async () => {
  const machine = new Machine();
  const options = { tableSizeBytes: 1024, blockSizeBytes: 256, codec: 'none' } as const;
  const keys = Array.from({ length: 100 }, (_, i) => Buffer.from(`key ${1000 + i}`));
  const writeAll = async (engine: Engine, byte: number): Promise<void> => {
    for (const key of keys) await engine.put(key, Buffer.alloc(1024, byte));
    await engine.flush();
    await engine.compactRange();
  };
  const first = await machine.open(options);
  await writeAll(first, 1);
  await first.close();

  let descriptors = 32;
  const open = machine.disk.open.bind(machine.disk);
  Object.assign(machine.disk, { openFilesMax: () => 64 });
  machine.disk.open = (path, mode) => {
    if (descriptors === 64) throw fileError('EMFILE', 'open', path);
    const file = open(path, mode);
    const close = file.close.bind(file);
    descriptors++;
    file.close = () => {
      descriptors--;
      file.close = close;
      close();
    };
    return file;
  };
  const second = await machine.open(options);
  await writeAll(second, 2);
  expect(keys.map((key) => second.getSync(key)?.[0])).toEqual(keys.map(() => 2));
  await second.close();
});
