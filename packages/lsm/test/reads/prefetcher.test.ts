import { expect, test } from 'vitest';
import type { Engine } from '../../src/engine.ts';
import type { EngineOptions } from '../../src/options.ts';
import { LOADS_MAX } from '../../src/reads/prefetcher.ts';
import { KEYS_PER_TRIAL, ReadLatency } from '../../src/reads/read-latency.ts';
import { DIRECTORY, Machine, turns } from '../machine.ts';

const KEYS = Array.from({ length: 3000 }, (_, i) => `key${String(i).padStart(5, '0')}`);
const SOME = KEYS.filter((_, i) => i % 30 === 29);
const TEXT = { encoding: 'utf8' } as const;
const valueFor = (key: string): string => key.repeat(10);

/** A synchronous read takes 5 ms. An asynchronous one ends when the test says so. */
class SlowDisk extends Machine {
  readonly held: (() => void)[] = [];
  syncReads = 0;

  /** An engine with one block for each key, which has noticed that the disk is slow. */
  async filled(options: EngineOptions = {}): Promise<Engine> {
    const open = this.disk.open.bind(this.disk);
    this.disk.open = (path, mode) => {
      const file = open(path, mode);
      const [read, readAsync] = [file.read.bind(file), file.readAsync.bind(file)];
      file.read = (target, position) => {
        this.syncReads++;
        this.skippedMs += 5;
        return read(target, position);
      };
      file.readAsync = (target, position, done) =>
        readAsync(target, position, (error, count) => this.held.push(() => done(error, count)));
      return file;
    };
    const engine = await this.open({ blockSizeBytes: 64, codec: 'none', ...options });
    await Promise.all(KEYS.map((key) => engine.put(key, valueFor(key))));
    await engine.compactRange();
    await engine.settled();
    for (const key of KEYS.slice(-20, -1)) engine.getSync(key);
    expect(engine.isDiskSlow).toBe(true);
    this.syncReads = 0;
    return engine;
  }

  async release(): Promise<void> {
    for (await turns(1); this.held.length > 0; await turns(1)) for (const done of this.held.splice(0)) done();
  }

  get tables(): string[] {
    return this.disk.readdir(DIRECTORY).filter((name) => name.endsWith('.sst'));
  }
}

test('many reads wait for a slow disk at once, while writes and cached reads go on', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled();
  const reads = Promise.all([engine.getMany(SOME, TEXT), engine.get(KEYS[7], TEXT), engine.has(KEYS[8])]);
  await engine.put('new', 'value', { durability: 'sync' });
  expect(await engine.get('new', TEXT)).toBe('value');
  expect(machine.held).toHaveLength(LOADS_MAX);
  await machine.release();
  expect(await reads).toEqual([SOME.map(valueFor), valueFor(KEYS[7]), true]);
  expect(machine.syncReads).toBe(0);
  let calls = 0;
  engine.prefetch(SOME, () => calls++);
  expect(calls).toBe(1);
  engine.prefetch(new Array<string>(KEYS_PER_TRIAL).fill('new'), () => {});
  expect(engine.isDiskSlow).toBe(false);
});

test('values of blob files are loaded too, also after garbage collection has moved them', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled({ blobValueBytesMin: 1 });
  for (const key of [KEYS[5], KEYS[1500]]) {
    // This loads only the table's block.
    await Promise.all([engine.prefetch([{ gte: key, lt: `${key}!` }], () => {}), machine.release()]);
    machine.syncReads = 0;
    const read = engine.get(key, TEXT);
    await turns(2);
    expect([machine.held.length, machine.syncReads]).toEqual([1, 0]);
    await machine.release();
    expect(await read).toBe(valueFor(key));
    await engine.delete(KEYS[0]);
    await engine.compactRange();
  }
});

test('a small blob value is read once, without its neighbours', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled({ blobValueBytesMin: 1 });
  const read = engine.get(KEYS[5], TEXT);
  await machine.release();
  expect([await read, machine.syncReads]).toEqual([valueFor(KEYS[5]), 0]);
});

test('a cursor over a prefetched range does not wait for the disk', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled();
  const range = { gte: KEYS[100], lt: KEYS[106] };
  const loaded = new Promise((resolve) => engine.prefetch([range], resolve));
  await machine.release();
  await loaded;
  using cursor = engine.cursor(range);
  expect(cursor.nextMany(10)).toHaveLength(6);
  expect(machine.syncReads).toBe(0);
});

test('a waiting read keeps its state through a delete, a compaction and the release of its snapshot', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled();
  const [key, snapshot] = [Buffer.from(KEYS[7]), engine.snapshot()];
  const reads = Promise.all([engine.get(key, TEXT), engine.has(KEYS[8], { snapshot })]);
  key.fill(0);
  snapshot.release();
  await engine.deleteRange('a', 'z');
  await engine.compactRange();
  await machine.release();
  expect(await reads).toEqual([valueFor(KEYS[7]), true]);
  expect(engine.getSync(KEYS[7])).toBeUndefined();
  await expect.poll(() => machine.tables).toEqual([]);
});

const SMALL_TABLES = { memtableSizeBytes: 32_768, openTablesMax: 2 };

test.each([{}, SMALL_TABLES])('close answers the waiting reads, and no file stays open: %o', async (options) => {
  const machine = new SlowDisk();
  const engine = await machine.filled(options);
  const read = engine.getMany(SOME, TEXT);
  await engine.close();
  expect(await read).toEqual(SOME.map(valueFor));
  await machine.release();
  expect(machine.disk.openFiles).toBe(0);
  await expect(engine.get('a')).rejects.toMatchObject({ code: 'LSM_CLOSED' });
});

test.each([{ blockCacheSizeBytes: 0 }, { blockCacheSizeBytes: 6000 }, SMALL_TABLES])(
  'reads end with small caches: %o',
  async (options) => {
    const machine = new SlowDisk();
    await using engine = await machine.filled(options);
    const read = engine.getMany(SOME, TEXT);
    expect(machine.syncReads).toBe(0);
    await machine.release();
    expect(await read).toEqual(SOME.map(valueFor));
  },
);

test('a block that is corrupted during its read is an error', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled();
  const read = engine.get(KEYS[7]).catch((error: unknown) => error);
  const file = machine.disk.open(`${DIRECTORY}/${machine.tables[0]}`, 'read-write');
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  file.write(Buffer.from('!'), bytes.indexOf(valueFor(KEYS[7])) + 20);
  file.close();
  await machine.release();
  expect(await read).toMatchObject({ code: 'LSM_CORRUPTION' });
});

test('a read that the disk fails is an error', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled();
  machine.disk.onCall = ({ operation }) =>
    operation === 'read' ? Object.assign(new Error('EIO'), { code: 'EIO' }) : undefined;
  const read = engine.has(KEYS[7]).catch((error: unknown) => error);
  await machine.release();
  expect(await read).toMatchObject({ code: 'LSM_IO' });
});

test('rare pauses do not make the disk slow, and a slow disk is tried again', () => {
  const latency = new ReadLatency({ monotonicMs: () => 0 });
  for (let i = 0; i < 1000; i++) latency.noteSyncRead(i % 100 === 0 ? -50 : -0.003, 4096);
  expect(latency.isSlow).toBe(false);
  for (let i = 0; i < 30; i++) latency.noteSyncRead(-0.5, 4096);
  expect(latency.isSlow).toBe(true);
  latency.notePrefetch(KEYS_PER_TRIAL);
  expect(latency.isSlow).toBe(false);
  latency.noteSyncRead(-0.5, 4096);
  expect(latency.isSlow).toBe(true);
});

test('under a CPU limit, reads during which the process was stopped do not make the disk slow', () => {
  const isSlowAfter = (cores, stoppedOneIn) => {
    const latency = new ReadLatency({ monotonicMs: () => 0 });
    latency.cores = () => cores;
    for (let i = 0; i < 1000; i++) latency.noteSyncRead(i % stoppedOneIn === 0 ? -7 : -0.07, 4096);
    return latency.isSlow;
  };
  expect([isSlowAfter(1, 4), isSlowAfter(0.35, 4), isSlowAfter(0.1, 4)]).toEqual([true, false, false]);
  expect([isSlowAfter(0.35, 1), isSlowAfter(0.1, 1)]).toEqual([true, true]);
});
