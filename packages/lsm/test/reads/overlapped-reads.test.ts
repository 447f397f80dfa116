import { expect, test } from 'vitest';
import type { Engine } from '../../src/engine.ts';
import type { EngineOptions } from '../../src/options.ts';
import { partsOf } from '../../src/engine.ts';
import { DIRECTORY, Machine, turns } from '../machine.ts';
import { emptyPageCache } from '../page-cache.ts';

const KEYS = Array.from({ length: 3000 }, (_, i) => `key${String(i).padStart(5, '0')}`);
const SOME = KEYS.filter((_, i) => i % 30 === 29);
const TEXT = { encoding: 'utf8' } as const;
const valueFor = (key: string): string => key.repeat(10);

/** A read from the disk ends when the test says so. */
class SlowDisk extends Machine {
  readonly held: (() => void)[] = [];
  reads = { blocking: [], drop: () => {} };

  /** An engine with one block for each key, and no page in the cache. */
  async filled(options: EngineOptions = {}): Promise<Engine> {
    const engine = await this.open({ blockSizeBytes: 64, codec: 'none', ...options });
    await Promise.all(KEYS.map((key) => engine.put(key, valueFor(key))));
    await engine.compactRange();
    await engine.settled();
    partsOf(engine).tables.close();
    this.reads = emptyPageCache(this.disk, { delay: (done) => this.held.push(done) });
    return engine;
  }

  get syncReads(): number {
    return this.reads.blocking.length;
  }

  async release(): Promise<void> {
    for (await turns(30); this.held.length > 0; await turns(30)) for (const done of this.held.splice(0)) done();
  }

  get tables(): string[] {
    return this.disk.readdir(DIRECTORY).filter((name) => name.endsWith('.sst'));
  }
}

test('many reads wait for a slow disk at once, while writes and cached reads go on', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled();
  await Promise.all([engine.get(KEYS[0]), machine.release()]);
  const reads = Promise.all([engine.getMany(SOME, TEXT), engine.get(KEYS[7], TEXT), engine.has(KEYS[8])]);
  await engine.put('new', 'value', { durability: 'sync' });
  expect(await engine.get('new', TEXT)).toBe('value');
  expect(await engine.get(KEYS[0], TEXT)).toBe(valueFor(KEYS[0]));
  expect(machine.held.length).toBeGreaterThan(SOME.length / 2);
  await machine.release();
  expect(await reads).toEqual([SOME.map(valueFor), valueFor(KEYS[7]), true]);
  expect(machine.syncReads).toBe(0);
  let calls = 0;
  engine.prefetch(SOME, () => calls++);
  expect(calls).toBe(1);
});

test('values of blob files are loaded too, also after garbage collection has moved them', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled({ blobValueBytesMin: 1 });
  for (const key of [KEYS[5], KEYS[1500]]) {
    partsOf(engine).tables.close();
    machine.reads = emptyPageCache(machine.disk);
    await new Promise((resolve) => {
      engine.prefetch([key], resolve);
      machine.release();
    });
    expect([engine.getSync(key, TEXT), machine.syncReads]).toEqual([valueFor(key), 0]);
    await engine.delete(KEYS[0]);
    await engine.compactRange();
  }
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

test('a read ends although its pages are evicted as soon as they arrive', async () => {
  const machine = new SlowDisk();
  await using engine = await machine.filled();
  const read = engine.get(KEYS[7], TEXT);
  for (await turns(30); machine.held.length > 0; await turns(30))
    for (const done of machine.held.splice(0)) {
      done();
      machine.reads.drop();
    }
  expect(await read).toBe(valueFor(KEYS[7]));
});
