/** Faults of the engine that the explorers have met, each as small as it can be. */
import { expect, test } from 'vitest';
import { LsmError } from '../../src/errors.ts';
import type { EngineOptions } from '../../src/options.ts';
import { TableBuilder } from '../../src/sstable/table-builder.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { fileError } from '../../src/file-system/file-error.ts';
import { DIRECTORY, SimulatedProcess } from './process.ts';
import { stateOf } from './workload.ts';

const TINY = { memtableSizeBytes: 4096, level0CompactionTables: 2, level0TablesMax: 6 };
const VALUE = Buffer.alloc(500);

async function opened(options: EngineOptions = {}) {
  const process = new SimulatedProcess(1);
  return { process, engine: await process.open({ ...TINY, ...options }) };
}

test('close ends when the MANIFEST fails while it waits for the last job', async () => {
  const { process, engine } = await opened();
  for (let i = 0; i < 12; i++) await process.drive(engine.put(Buffer.from(`k${i}`), VALUE));
  process.disk.onCall = ({ operation, path }) =>
    operation === 'write' && path.includes('MANIFEST') ? fileError('ENOSPC', operation, path) : undefined;
  engine.flush().catch(() => undefined);
  await expect(process.drive(engine.close())).rejects.toMatchObject({ code: 'LSM_DURABILITY_LOST' });
});

test('a disk that fails when a table is opened or closed gives a read an error of the engine, or none', async () => {
  const { process, engine } = await opened();
  await process.drive(engine.put(Buffer.from('k'), VALUE));
  await process.drive(engine.close());
  const again = await process.open({ ...TINY, openTablesMax: 1, blockCacheSizeBytes: 0 });
  for (const broken of ['size', 'close']) {
    await process.drive(again.put(Buffer.from('other'), VALUE));
    await process.drive(again.flush());
    process.disk.onCall = ({ operation, path }) =>
      operation === broken ? fileError('EIO', operation, path) : undefined;
    const found = answerOf(() => again.getSync(Buffer.from('k')));
    expect(found).toSatisfy((value) => value === 'LSM_IO' || VALUE.equals(value as Buffer));
    process.disk.onCall = undefined;
  }
});

function answerOf(read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    return (error as LsmError).code;
  }
}

test.each(['close', 'open'] as const)('an error of the disk in %s is an error of the engine', async (what) => {
  const { process, engine } = await opened();
  if (what === 'open') await process.drive(engine.close());
  process.disk.onCall = ({ operation, path }) =>
    operation === 'close' ? fileError('EIO', operation, path) : undefined;
  const failed = what === 'open' ? process.open(TINY) : process.drive(engine.close());
  await expect(failed).rejects.toSatisfy((error) => error instanceof LsmError && error.code === 'LSM_IO');
});

const DURABLE = { durability: 'sync' } as const;

/** Another process finds the file changed. */
async function openedWith(process: SimulatedProcess, name: string, change: (bytes: Buffer) => Buffer) {
  const next = new SimulatedProcess(2, process.disk);
  const path = `${DIRECTORY}/${name}`;
  const file = next.disk.open(path, 'read');
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  next.disk.unlink(path);
  next.disk.open(path, 'create').write(change(bytes), 0);
  next.disk.crash({ mode: 'keep-all', random: () => 0 });
  return next.open(TINY);
}

test('a log that was closed and then changed or cut anywhere is damaged, never shorter', async () => {
  const { process, engine } = await opened();
  await process.drive(engine.put(Buffer.from('k'), Buffer.from('v'), { durability: 'os' }));
  await process.drive(engine.close());
  const log = process.disk.readdir(DIRECTORY).find((name) => name.endsWith('.log')) as string;
  const size = process.disk.size(`${DIRECTORY}/${log}`) as number;
  for (let at = 0; at < size; at++) {
    const cut = openedWith(process, log, (bytes) => bytes.subarray(0, at));
    await expect(cut).rejects.toMatchObject({ code: 'LSM_CORRUPTION', kind: 'wal-middle' });
    const flipped = openedWith(process, log, (bytes) => bytes.fill((bytes[at] as number) ^ 1, at, at + 1));
    await expect(flipped).rejects.toMatchObject({ code: 'LSM_CORRUPTION' });
  }
});

test('a MANIFEST that lost all but its first edit is damaged, never that of a new directory', async () => {
  const { process, engine } = await opened();
  await process.drive(engine.put(Buffer.from('k'), Buffer.from('v'), DURABLE));
  const manifest = process.disk.readdir(DIRECTORY).find((name) => name.startsWith('MANIFEST')) as string;
  const firstEdit = (bytes: Buffer) => bytes.subarray(0, 36 + 28 + bytes.readUInt32LE(40));
  const damaged = openedWith(process, manifest, firstEdit);
  await expect(damaged).rejects.toMatchObject({ code: 'LSM_CORRUPTION', kind: 'manifest' });
});

test('a MANIFEST that lost all but its first edit is damaged, also when the only log is empty', async () => {
  const { process, engine } = await opened();
  await process.drive(engine.put(Buffer.from('k'), VALUE, DURABLE));
  await process.drive(engine.flush());
  const manifest = process.disk.readdir(DIRECTORY).find((name) => name.startsWith('MANIFEST')) as string;
  const firstEdit = (bytes: Buffer) => bytes.subarray(0, 36 + 28 + bytes.readUInt32LE(40));
  const damaged = openedWith(process, manifest, firstEdit);
  await expect(damaged).rejects.toMatchObject({ code: 'LSM_CORRUPTION', kind: 'manifest' });
});

test('ingestion ends when the MANIFEST fails right after the flush that it waits for', async () => {
  const { process, engine } = await withTable({ level0CompactionTables: 1 });
  await process.drive(engine.put(Buffer.from('k'), VALUE));
  let edits = 0;
  process.disk.onCall = ({ operation, path }) =>
    operation === 'write' && path.includes('MANIFEST') && ++edits === 2 ? fileError('EIO', operation, path) : undefined;
  await expect(process.drive(engine.ingest(['/in.sst']))).rejects.toMatchObject({ code: 'LSM_DURABILITY_LOST' });
});

test('a CURRENT that is read in part alone is a fault of the disk, not damage', async () => {
  const { process, engine } = await opened();
  await process.drive(engine.close());
  process.disk.onCall = ({ operation, path }) =>
    operation === 'read' && path.endsWith('CURRENT')
      ? Object.assign(fileError('EIO', operation, path), { completedBytes: 4 })
      : undefined;
  await expect(process.open(TINY)).rejects.toMatchObject({ code: 'LSM_IO', file: 'CURRENT' });
});

test('ingested tables are not forgotten with the end of the MANIFEST, nor durable before what was written earlier', async () => {
  const { process, engine } = await opened();
  await process.drive(engine.put(Buffer.from('before'), Buffer.from('v'), { durability: 'os' }));
  const builder = new TableBuilder('/in.sst', {}, { fileSystem: process.disk, random: new SeededRandom(1) });
  builder.put(Buffer.from('k'), Buffer.from('ingested'));
  builder.finish();
  await process.drive(engine.ingest(['/in.sst']));
  const powerless = new SimulatedProcess(3, process.disk);
  powerless.disk.crash({ mode: 'drop-all', random: () => 0 });
  expect(stateOf(await powerless.open(TINY))).toEqual(
    new Map([
      ['before', 'v'],
      ['k', 'ingested'],
    ]),
  );
  const manifest = process.disk.readdir(DIRECTORY).findLast((name) => name.startsWith('MANIFEST')) as string;
  const size = process.disk.size(`${DIRECTORY}/${manifest}`) as number;
  for (let at = 0; at < size; at++) {
    const found = await openedWith(process, manifest, (bytes) => bytes.subarray(0, at)).then(
      (cut) => cut.getSync(Buffer.from('k'))?.toString(),
      (error: LsmError) => error.code,
    );
    expect(found).toBe('LSM_CORRUPTION');
  }
});

test('bytes behind the seal of a log do not end the history', async () => {
  const { process, engine } = await opened();
  process.disk.onCall = ({ operation, path }) =>
    operation === 'open' && path.endsWith('.sst') ? fileError('EIO', operation, path) : undefined;
  for (let i = 0; i < 12; i++) await process.drive(engine.put(Buffer.from(`k${i}`), VALUE));
  await process.drive(engine.close());
  process.disk.onCall = undefined;
  const [first, ...more] = process.disk.readdir(DIRECTORY).filter((name) => name.endsWith('.log'));
  expect(more.length).toBeGreaterThan(0);
  const grown = await openedWith(process, first as string, (bytes) => Buffer.concat([bytes, Buffer.alloc(9)]));
  expect(stateOf(grown).size).toBe(12);
});

async function withTable(options: EngineOptions = {}) {
  const { process, engine } = await opened(options);
  const builder = new TableBuilder('/in.sst', {}, { fileSystem: process.disk, random: new SeededRandom(1) });
  builder.put(Buffer.from('k'), Buffer.from('ingested')).finish();
  return { process, engine };
}

test.each(['rename', 'syncDirectory', 'sync', 'write'] as const)(
  'tables stay when the edit that brings them in fails at its %s: it may be in force',
  async (what) => {
    const { process, engine } = await withTable();
    let isLinked = false;
    process.disk.onCall = ({ operation, path }) => {
      isLinked ||= operation === 'lock' || path.includes('MANIFEST');
      return isLinked && operation === what ? fileError('EIO', operation, path) : undefined;
    };
    await expect(process.drive(engine.ingest(['/in.sst']))).rejects.toBeInstanceOf(LsmError);
    const next = new SimulatedProcess(2, process.disk);
    next.disk.crash({ mode: 'keep-all', random: () => 0 });
    const again = await next.open(TINY);
    expect(['ingested', undefined]).toContain(again.getSync(Buffer.from('k'))?.toString());
  },
);

test('an ingest ends when the log fails while it waits for a flush', async () => {
  const { process, engine } = await opened();
  await process.drive(engine.put(Buffer.from('k'), VALUE, { durability: 'os' }));
  new TableBuilder('/in.sst', {}, { fileSystem: process.disk, random: new SeededRandom(2) })
    .put(Buffer.from('k'), Buffer.from('ingested'))
    .finish();
  process.disk.onCall = ({ operation, path }) =>
    operation === 'sync' && path.endsWith('.log') ? fileError('EIO', operation, path) : undefined;
  await expect(process.drive(engine.ingest(['/in.sst']))).rejects.toMatchObject({ code: 'LSM_DURABILITY_LOST' });
  await process.drive(engine.close());
});

test('a table to ingest that is read in part, or cannot be closed, is no damaged one', async () => {
  const { process, engine } = await withTable();
  const partly = Object.assign(fileError('EIO', 'read', '/in.sst'), { completedBytes: 4 });
  process.disk.onCall = ({ operation, path }) => (operation === 'read' && path === '/in.sst' ? partly : undefined);
  await expect(process.drive(engine.ingest(['/in.sst']))).rejects.toMatchObject({ code: 'LSM_IO' });
  process.disk.onCall = ({ operation, path }) =>
    operation === 'close' && path === '/in.sst' ? fileError('EIO', operation, path) : undefined;
  await process.drive(engine.ingest(['/in.sst']));
  expect(engine.getSync(Buffer.from('k'))?.toString()).toBe('ingested');
});

test('a flush is tried again within a second of there being room, also where a compaction beside it found none', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const process = new SimulatedProcess(seed);
    const engine = await process.open({ ...TINY, sealedMemtablesMax: 4 });
    const put = (i: number): void => engine.commit(new WriteBatch().put(Buffer.from(`k${i}`), VALUE), 'os', () => {});
    for (let i = 0; i < 40 + seed; i++) {
      put(i);
      process.timers.turn();
    }
    process.disk.onCall = ({ operation, path }) =>
      operation === 'write' && path.endsWith('.sst') ? fileError('ENOSPC', operation, path) : undefined;
    for (let i = 0; i < 6000; i++) {
      if (i < 40) put(i);
      process.timers.turn();
      process.timers.advance(10);
    }
    process.disk.onCall = undefined;
    const before = process.timers.monotonicMs();
    while (engine.stats().sealedMemtables > 0 && process.timers.monotonicMs() - before < 60_000) {
      process.timers.turn();
      process.timers.advance(10);
    }
    expect(process.timers.monotonicMs() - before, `seed ${seed}`).toBeLessThan(1500);
    await process.drive(engine.close());
  }
});
