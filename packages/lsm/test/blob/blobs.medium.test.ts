import { describe, expect, test } from 'vitest';
import { verifyDirectory } from '../../src/checks/directory-verification.ts';
import { inspect } from '../../src/checks/inspection.ts';
import { referencesIn } from '../../src/blob/table-references.ts';
import { JobMaker } from '../../src/compaction/job-maker.ts';
import { DEFAULTS } from '../../src/options.ts';
import { partsOf } from '../../src/engine.ts';
import { tableFileName } from '../../src/file-system/file-names.ts';
import { nodeTimers } from '../../src/runtime/node-timers.ts';
import { salvage } from '../../src/salvage/salvage.ts';
import { InlineRunner } from '../../src/task-runner/inline-runner.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { DIRECTORY, Machine, turns } from '../machine.ts';

const KEYS = 400;
const VALUE_BYTES = 5000;
const LIVE_BYTES = KEYS * VALUE_BYTES;
const OPTIONS = {
  memtableSizeBytes: 128 * 1024,
  tableSizeBytes: 16 * 1024,
  codec: 'none',
  mergeOperatorName: 'uint32-add',
};
const keyOf = (i) => `key ${String(i).padStart(4, '0')}`;
const valueFor = (i, round = 0) => Buffer.alloc(VALUE_BYTES, `<value ${i} of round ${round}>`);
const all = Array.from({ length: KEYS }, (_, i) => (i * 151) % KEYS);

async function filled(options = {}) {
  const machine = new Machine();
  const engine = await machine.open({ ...OPTIONS, ...options });
  for (const i of all) await engine.put(keyOf(i), valueFor(i));
  await settle(engine);
  return { machine, engine, disk: machine.disk };
}

async function settle(engine) {
  await engine.flush();
  await engine.settled();
  await new Promise((resolve) => partsOf(engine).remover.whenIdle(resolve));
}

const blobFiles = (disk) => disk.readdir(DIRECTORY).filter((name) => name.endsWith('.blob'));
const blobBytes = (disk) => blobFiles(disk).reduce((sum, name) => sum + disk.size(`${DIRECTORY}/${name}`), 0);
const wrongKeys = (engine, expected = valueFor, options = undefined) =>
  all.filter((i) => engine.getSync(keyOf(i), options)?.toString() !== expected(i)?.toString());

/** Changes the byte that `place` finds in the file, if it finds one. */
function flip(disk, name, place) {
  const file = disk.open(`${DIRECTORY}/${name}`, 'read-write');
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  const at = place(bytes);
  if (at >= 0) file.write(Buffer.of(bytes[at] ^ 1), at);
  file.syncNow();
  file.close();
  return at >= 0;
}

const corruptValue = (disk, i) =>
  blobFiles(disk).find((name) => flip(disk, name, (bytes) => bytes.indexOf(valueFor(i))));

test('a value is written once, and keeps its file through compactions', async () => {
  const { engine, disk } = await filled();
  const names = blobFiles(disk);
  await engine.compactRange();
  const { compactions, bytesWritten } = engine.stats().background;
  expect(compactions).toBeGreaterThan(3);
  expect(bytesWritten / LIVE_BYTES).toBeLessThan(1.1);
  expect(blobFiles(disk)).toEqual(names);
  expect(wrongKeys(engine)).toEqual([]);
});

test.each([
  [8_000_000, 1 / 3],
  [0, 1.01],
])('scans in steps read blob files in order, with a cache of %i bytes', async (blockCacheSizeBytes, readsPerValue) => {
  const { engine, disk } = await filled({ memtableSizeBytes: 1024 * 1024, blockCacheSizeBytes });
  let reads = 0;
  disk.onCall = ({ operation, path }) => void (operation === 'read' && path.endsWith('.blob') && reads++);
  for (let step = 0; step < KEYS / 2; step++)
    for (const i of [step, step + KEYS / 2]) {
      using cursor = engine.cursor({ gte: keyOf(i), fillCache: false });
      expect(cursor.next() && cursor.value.equals(valueFor(i))).toBe(true);
    }
  expect(reads).toBeGreaterThan(0);
  expect(reads / KEYS).toBeLessThan(readsPerValue);
  expect(engine.stats().blockCacheBytes).toBeLessThan(LIVE_BYTES / 5);
});

test('a value takes one read and no copy, and its key takes none', async () => {
  const { engine } = await filled({ blockCacheSizeBytes: 19_000 });
  engine.getSync(keyOf(6));
  const before = engine.stats().reads;
  engine.getSync(keyOf(7));
  expect(await engine.has(keyOf(8))).toBe(true);
  expect(engine.stats().reads).toMatchObject({
    blobsRead: before.blobsRead + 1,
    bytesRead: before.bytesRead + VALUE_BYTES + 5,
    bytesCopied: before.bytesCopied,
  });
  expect(await Array.fromAsync(engine.iterate({ values: false }))).toHaveLength(KEYS);
  expect(engine.stats().reads.blobsRead).toBe(before.blobsRead + 1);
});

test('a value that is read again comes from the cache, as a copy', async () => {
  const { engine } = await filled();
  for (let i = 0; i < 3; i++) engine.getSync(keyOf(7)).fill(0);
  expect([String(engine.getSync(keyOf(7))), engine.stats().reads.blobsRead]).toEqual([String(valueFor(7)), 2]);
});

test.each([
  [VALUE_BYTES, true],
  [VALUE_BYTES + 1, false],
  [0, false],
])('blobValueBytesMin %i', async (blobValueBytesMin, hasBlobs) => {
  const { engine, disk } = await filled({ blobValueBytesMin });
  expect(blobFiles(disk).length > 0).toBe(hasBlobs);
  expect(engine.approximateSize(keyOf(100), keyOf(130)) / (30 * VALUE_BYTES)).toBeCloseTo(1, 0.5);
});

describe('garbage', () => {
  test('stays within its bound under random overwrites', async () => {
    const { engine, disk } = await filled();
    const [random, rounds] = [new SeededRandom(1), new Map()];
    for (let round = 1; round <= 4 * KEYS; round++) {
      const i = random.uint32() % KEYS;
      rounds.set(i, round);
      await engine.put(keyOf(i), valueFor(i, round));
      if (round % 40 !== 0) continue;
      await settle(engine);
      expect(blobBytes(disk) / LIVE_BYTES).toBeLessThan(1.45);
    }
    expect(wrongKeys(engine, (i) => valueFor(i, rounds.get(i)))).toEqual([]);
    await engine.compactRange();
    expect(engine.stats().blobs.garbageBytes).toBe(0);
  });

  test.each([
    ['a range delete', (engine) => engine.deleteRange(keyOf(100), 'z')],
    ['deletes', (engine) => Promise.all(all.map((i) => i >= 100 && engine.delete(keyOf(i))))],
    ['small values', (engine) => Promise.all(all.map((i) => i >= 100 && engine.put(keyOf(i), 'x')))],
  ])('goes after %s, once no snapshot or cursor needs it', async (_, remove) => {
    const { engine, disk } = await filled();
    const [snapshot, cursor] = [engine.snapshot(), engine.cursor()];
    await remove(engine);
    await settle(engine);
    expect(wrongKeys(engine, valueFor, { snapshot })).toEqual([]);
    snapshot.release();
    await settle(engine);
    expect(cursor.nextMany(KEYS).filter(([, value], i) => value.equals(valueFor(i)))).toHaveLength(KEYS);
    cursor.close();
    await settle(engine);
    expect(blobBytes(disk) / (100 * VALUE_BYTES)).toBeLessThan(1.3);
    expect(wrongKeys(engine).filter((i) => i < 100)).toEqual([]);
  });

  test('goes from a full disk, although each file has little of it', async () => {
    const machine = new Machine();
    const { disk } = machine;
    const totalBytes = 8 * 2 ** 20;
    const usedBytes = () =>
      disk.readdir(DIRECTORY).reduce((sum, name) => sum + (disk.size(`${DIRECTORY}/${name}`) ?? 0), 0);
    disk.space = () => ({ totalBytes, freeBytes: totalBytes - usedBytes() });
    const engine = await machine.open({ codec: 'none' });
    let count = 0;
    await expect(
      (async () => {
        for (; count < 2000; count++) await engine.put(keyOf(count), valueFor(count));
      })(),
    ).rejects.toMatchObject({ code: 'LSM_NO_SPACE' });
    await settle(engine);
    const before = blobBytes(machine.disk);
    for (let i = 0; i < count; i += 7) await engine.delete(keyOf(i));
    await settle(engine);
    expect(blobBytes(machine.disk) / before).toBeLessThan(0.88);
    expect(wrongKeys(engine, (i) => (i % 7 === 0 ? undefined : valueFor(i)))).toEqual([]);
    await engine.close();
  });

  test('is not collected where a corrupt reference block may refer to it, until its table is rewritten', async () => {
    const { engine, disk } = await filled({ tableSizeBytes: 4096 });
    await engine.compactRange();
    const [table] = partsOf(engine).versions.current.tables();
    flip(disk, tableFileName(table.number), () => referencesIn(table.properties).offset + 1);
    await engine.deleteRange(keyOf(250), 'z');
    await settle(engine);
    expect(wrongKeys(engine, (i) => (i < 250 ? valueFor(i) : undefined))).toEqual([]);
    expect((await engine.verify()).problems).toEqual([]);
    expect(blobBytes(disk) / (250 * VALUE_BYTES)).toBeLessThan(1.3);
  });
});

describe('an idle engine', () => {
  async function idle({ machine, engine }) {
    for (let checks = 0; checks < 4; checks++) {
      await engine.put('last seen', String(checks));
      machine.idleTimers.pop()();
      while (machine.idleTimers.length === 0) await turns(1);
      await engine.settled();
    }
    await new Promise((resolve) => partsOf(engine).remover.whenIdle(resolve));
    return machine.disk
      .readdir(DIRECTORY)
      .reduce((sum, name) => sum + (machine.disk.size(`${DIRECTORY}/${name}`) ?? 0), 0);
  }
  const deleteAll = (engine) => Promise.all(all.map((i) => engine.delete(keyOf(i))));

  test.each([
    ['deleted', deleteAll],
    ['overwritten', (engine) => Promise.all(all.map((i) => engine.put(keyOf(i), 'small')))],
    ['deleted as a range', (engine) => engine.deleteRange('key', 'kez')],
  ])('frees values that were %s, once no snapshot needs them', async (_, remove) => {
    const store = await filled();
    const [snapshot, { flushes }] = [store.engine.snapshot(), store.engine.stats().background];
    await remove(store.engine);
    await idle(store);
    expect(store.engine.stats().background.flushes).toBe(flushes);
    expect(wrongKeys(store.engine, valueFor, { snapshot })).toEqual([]);
    snapshot[Symbol.dispose]();
    await idle(store);
    expect(blobBytes(store.disk)).toBe(0);
  });

  test('does not flush many small values for the sake of one large one', async () => {
    const machine = new Machine();
    const engine = await machine.open();
    await engine.put('large', Buffer.alloc(5000));
    await Promise.all(Array.from({ length: 5000 }, (_, i) => engine.put(`small${i}`, Buffer.alloc(300))));
    await idle({ machine, engine });
    expect(engine.stats().background.flushes).toBe(0);
  });

  test('frees one huge value among many, after its delete was flushed', async () => {
    const store = await filled({ tableSizeBytes: 4 * 1024 * 1024 });
    await store.engine.put('key 0200 huge', Buffer.alloc(2 * LIVE_BYTES));
    await store.engine.compactRange();
    await store.engine.delete('key 0200 huge');
    await settle(store.engine);
    await idle(store);
    expect(blobBytes(store.disk)).toBeLessThan(1.1 * LIVE_BYTES);
    expect(wrongKeys(store.engine)).toEqual([]);
  });

  test('frees values that are only in the log', async () => {
    const machine = new Machine();
    const engine = await machine.open({ memtableSizeBytes: 4 * LIVE_BYTES });
    for (const i of all) await engine.put(keyOf(i), valueFor(i));
    await deleteAll(engine);
    expect(await idle({ machine, engine })).toBeLessThan(0.6 * LIVE_BYTES);
  });
});

test('a compaction moves large values out of older tables', async () => {
  const { engine: before, machine, disk } = await filled({ blobValueBytesMin: 0 });
  await before.close();
  const engine = await machine.open(OPTIONS);
  for (const i of all) await engine.put(`${keyOf(i)}!`, 'small');
  await engine.compactRange();
  expect(blobBytes(disk) / LIVE_BYTES).toBeGreaterThan(0.9);
  expect(wrongKeys(engine)).toEqual([]);
});

test('files are not joined around the ids of a running flush', () => {
  const maker = new JobMaker({
    options: DEFAULTS,
    random: new SeededRandom(1),
    newFileNumber: () => 1,
    currentVersion: () => ({ nextBlobId: 11 }),
  });
  const { separation } = maker.flush({ largestValueBytes: 5000, bytesUsed: 9000 }, []);
  const [before, after] = [
    { firstId: 1, lastId: 10 },
    { firstId: 20, lastId: 30 },
  ];
  expect([maker.mayJoin([before, after]), maker.mayJoin([before, separation, after])]).toEqual([false, true]);
});

test('small files are joined', async () => {
  const machine = new Machine();
  const engine = await machine.open();
  for (let i = 0; i < 40; i++) {
    await engine.put(keyOf(i), valueFor(i));
    await settle(engine);
  }
  expect(blobFiles(machine.disk).length).toBeLessThan(8);
  expect(wrongKeys(engine, (i) => (i < 40 ? valueFor(i) : undefined))).toEqual([]);
});

test('a checkpoint has the blob files, and a table with references cannot be ingested', async () => {
  const { engine, disk, machine } = await filled();
  await engine.checkpoint('/copy');
  await engine.deleteRange('a', 'z');
  await settle(engine);
  expect(blobFiles(disk)).toEqual([]);
  const { blobs, tables, otherFiles } = await inspect('/copy', { fileSystem: disk });
  expect([blobs.reduce((sum, { values }) => sum + values, 0), otherFiles]).toEqual([KEYS, []]);
  await expect(engine.ingest([`/copy/${tables[0].file}`])).rejects.toMatchObject({ code: 'LSM_OPTIONS' });
  expect(wrongKeys(await machine.open(OPTIONS, '/copy'))).toEqual([]);
});

describe('a corrupt value', () => {
  const corruption = expect.objectContaining({ code: 'LSM_CORRUPTION' });
  const without7 = (i) => (i === 7 ? undefined : valueFor(i));
  const keysIn = (ranges) => ranges.map(({ gte, lte }) => `${Buffer.from(gte)} to ${Buffer.from(lte)}`);

  test('is found, remembered and mended, and costs only its key', async () => {
    const { engine: first, disk, machine } = await filled();
    const file = `${DIRECTORY}/${corruptValue(disk, 7)}`;
    expect((await first.verify()).problems).toMatchObject([{ file }]);
    await first.close();
    expect((await verifyDirectory(DIRECTORY, {}, { fileSystem: disk })).problems).toMatchObject([{ file }]);
    const engine = await machine.open(OPTIONS);
    expect(keysIn(await engine.lostRanges())).toEqual(['key 0007 to key 0007']);
    const lost = [];
    await expect(engine.mend()).rejects.toThrow(TypeError);
    await engine.mend((ranges) => lost.push(...keysIn(ranges)));
    expect(lost).toEqual(['key 0007 to key 0007']);
    expect(wrongKeys(engine, without7)).toEqual([]);
    expect([engine.stats().damagedTables, (await engine.verify()).problems]).toEqual([[], []]);
  });

  test('stays an error through a merge, compactions and garbage collection', async () => {
    const { engine, disk } = await filled();
    corruptValue(disk, 7);
    await engine.merge(keyOf(7), Buffer.alloc(VALUE_BYTES));
    await engine.deleteRange(keyOf(100), 'z');
    await engine.compactRange();
    expect(() => engine.getSync(keyOf(7))).toThrow(corruption);
    expect(engine.stats()).toMatchObject({ degraded: undefined, damagedTables: [expect.any(Number)] });
    expect(engine.stats().blobs.garbageBytes).toBeLessThan(OPTIONS.memtableSizeBytes);
  });

  test('in the index costs the keys of its file', async () => {
    const { engine, disk } = await filled();
    const { values } = partsOf(engine).versions.current.blobs[0];
    flip(disk, blobFiles(disk)[0], ({ length }) => length - 50);
    await engine.verify();
    const lost = [];
    await engine.mend(async (ranges) => void lost.push(...ranges.map(({ gte }) => String(Buffer.from(gte)))));
    expect(lost).toHaveLength(values);
    expect(wrongKeys(engine, (i) => (lost.includes(keyOf(i)) ? undefined : valueFor(i)))).toEqual([]);
    expect(engine.stats().damagedTables).toEqual([]);
  });

  test.each([true, false])('is left out by a salvage (MANIFEST: %s)', async (hasManifest) => {
    const { engine, disk, machine } = await filled();
    await engine.close();
    const file = corruptValue(disk, 7);
    if (!hasManifest) disk.unlink(`${DIRECTORY}/CURRENT`);
    const tasks = new InlineRunner({ fileSystem: disk, timers: nodeTimers });
    const { losses } = await salvage(DIRECTORY, '/saved', {}, { fileSystem: disk, tasks });
    expect(losses.at(-1)).toMatchObject({ file, after: Buffer.from(keyOf(7)), upTo: Buffer.from(keyOf(7)) });
    expect(wrongKeys(await machine.open(OPTIONS, '/saved'), without7)).toEqual([]);
  });
});
