import { expect, test } from 'vitest';
import { partsOf } from '../../src/engine.ts';
import { ingestBehind, TableImage, TableImageBuilder } from '../../src/internal.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { DIRECTORY, Machine } from '../machine.ts';
import { readFile, writeFile } from '../memory-disk.ts';

const SMALL = { memtableSizeBytes: 4096, tableSizeBytes: 1024, level1SizeBytes: 2048, blockSizeBytes: 128 };

function bytesOf(engine, keys) {
  const builder = new TableImageBuilder(engine);
  for (const key of keys) builder.put(Buffer.from(key), Buffer.from('ingested'));
  return builder.finish();
}

function ingest(engine, keys, hooks = {}) {
  const ranges = [{ gte: Buffer.from(keys[0]), lt: Buffer.from(`${keys.at(-1)}\0`) }];
  return ingestBehind(engine, { image: new TableImage(bytesOf(engine, keys)), ranges, ...hooks });
}

const contentOf = (engine, reverse = false) => Array.fromAsync(engine.iterate({ encoding: 'utf8', reverse }));

test('stored entries mask the table and are reported, also those written during the ingestion', async () => {
  await using engine = await new Machine().open();
  await engine.put('a', 'own');
  await engine.flush();
  let masks = [];
  const ingested = ingest(engine, ['a', 'b', 'c'], { installed: (read) => void (masks = read()) });
  await engine.delete('b');
  expect(await ingested).toBe(true);
  expect(masks.map(({ key, isDelete }) => `${key} ${isDelete}`)).toEqual(['a false', 'b true']);
  expect(Object.fromEntries(await contentOf(engine))).toEqual({ a: 'own', c: 'ingested' });
});

test.each([
  ['a range delete', (engine) => engine.deleteRange('b', 'bb')],
  ['ingested entries', (engine) => ingest(engine, ['b'])],
  ['many entries', (engine) => Promise.all(Array.from({ length: 1100 }, (_, i) => engine.put(`b${i}`, '')))],
])('a table is declined over %s', async (_, prepare) => {
  await using engine = await new Machine().open();
  await prepare(engine);
  expect(await ingest(engine, ['a', 'c'])).toBe(false);
  expect(engine.getSync('a')).toBeUndefined();
});

test.each(['mark', 'sweep'])('an ingestion does not wait for the %s of a garbage collection', async (type) => {
  const machine = new Machine();
  let engine = await machine.open();
  const keys = Array.from({ length: 40 }, (_, i) => `k${i + 10}`);
  for (const key of keys) await engine.put(key, key.repeat(400));
  await engine.flush();
  const held = new Promise((resolve) => {
    machine.onJob = (job, run) => (job.type === type ? resolve(run) : run());
  });
  for (const key of keys.splice(0, 20)) await engine.delete(key);
  await engine.flush();
  const run = await held;
  machine.onJob = undefined;

  expect(await ingest(engine, ['a', 'k49', 'z'])).toBe(true);
  run();
  await expect.poll(() => engine.stats().blobs.garbageBytes).toBe(0);
  machine.crash('drop-all');
  engine = await machine.open();
  const kept = keys.map((key) => [key, key.repeat(400)]);
  expect(await contentOf(engine)).toEqual([['a', 'ingested'], ...kept, ['z', 'ingested']]);
  await engine.close();
});

test('an ingestion does not wait for a flush, whose entries still mask it', async () => {
  const machine = new Machine();
  let engine = await machine.open();
  await engine.put('a', 'own');
  await engine.delete('b');
  const held = new Promise((resolve) => {
    machine.onJob = (_, run) => resolve(run);
  });
  const flushed = engine.flush();
  const run = await held;
  machine.onJob = undefined;

  let masks = [];
  expect(await ingest(engine, ['a', 'b', 'c'], { installed: (read) => void (masks = read()) })).toBe(true);
  expect(masks.map(({ key }) => String(key))).toEqual(['a', 'b']);
  run();
  await flushed;
  machine.crash('drop-all');
  engine = await machine.open();
  expect(Object.fromEntries(await contentOf(engine))).toEqual({ a: 'own', c: 'ingested' });
  await engine.close();
});

test('overwrites during a series of ingestions leave the last level free, and their space is reclaimed afterwards', async () => {
  const machine = new Machine();
  await using engine = await machine.open({ tableSizeBytes: 16_384 });
  const random = new SeededRandom(1);
  const value = () => Buffer.from(Array.from({ length: 2000 }, () => random.uint32()));
  const overwriteAll = async () => {
    for (let page = 10; page < 30; page++) await engine.put(`${page}`, value());
    await engine.flush();
    await engine.settled();
  };
  await overwriteAll();
  for (let page = 10; page < 30; page++) {
    expect(await ingest(engine, [`${page}a`, `${page}b`])).toBe(true);
    if (page % 2 === 0) await overwriteAll();
  }
  const levelsInUse = () => partsOf(engine).versions.current.levels.filter((tables) => tables.length > 0).length;
  expect(levelsInUse()).toBeGreaterThan(1);
  machine.skippedMs += 30_000;
  for (const ring of machine.idleTimers.splice(0)) ring();
  await expect.poll(levelsInUse).toBe(1);
});

test('an image with any changed byte is refused', async () => {
  await using engine = await new Machine().open();
  const bytes = bytesOf(engine, ['a']);
  for (const at of bytes.keys())
    expect(() => new TableImage(Buffer.from(bytes.with(at, bytes[at] ^ 1)))).toThrow('does not match its checksum');
});

test('a MANIFEST that has lost the ingestion is refused', async () => {
  const machine = new Machine();
  const engine = await machine.open();
  const path = `${DIRECTORY}/${machine.disk.readdir(DIRECTORY).find((name) => name.startsWith('MANIFEST'))}`;
  const before = readFile(machine.disk, path);
  await ingest(engine, ['a']);
  machine.crash('drop-all');
  machine.disk.unlink(path);
  writeFile(machine.disk, path, before);
  await expect(machine.open()).rejects.toThrow('has lost its end');
});

test.each([1, 2, 3])('seed %i: ingestions among writes, compactions and crashes agree with a map', async (seed) => {
  const [machine, random, model] = [new Machine(seed), new SeededRandom(seed), new Map()];
  const keyOf = (i) => `${i}`.padStart(4, '0');
  let engine = await machine.open(SMALL);
  for (let page = 0; page < 20; page++) {
    const keys = Array.from({ length: 20 }, (_, i) => keyOf(((page * 7) % 20) * 20 + i));
    const ingested = ingest(engine, keys, {
      installed: (masks) => {
        const masked = masks().map(({ key }) => String(key));
        for (const key of keys) if (!masked.includes(key)) model.set(key, 'ingested');
      },
    });
    for (let i = 0; i < 30; i++) {
      const [key, value] = [keyOf(random.uint32() % 400), `${random.uint32()}`.repeat(5)];
      if (i % 4 === 0) model.delete(key);
      else model.set(key, value);
      await (i % 4 === 0 ? engine.delete(key, { durability: 'sync' }) : engine.put(key, value, { durability: 'sync' }));
    }
    expect(await ingested).toBe(true);
    if (page % 6 === 5) {
      machine.crash('random', page);
      engine = await machine.open(SMALL);
    }
    expect(await contentOf(engine)).toEqual([...model].sort());
    expect(await contentOf(engine, true)).toEqual([...model].sort().reverse());
    expect(await engine.getMany(keys, { encoding: 'utf8' })).toEqual(keys.map((key) => model.get(key)));
  }
  await engine.close();
});
