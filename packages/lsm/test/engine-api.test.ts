/** The calls of the engine beside reading and writing: ranges, copies, tables from outside, checks, what it tells. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';
import { registerCompactionFilter } from '../src/compaction/compaction-filter.ts';
import { Engine } from '../src/engine.ts';
import type { EngineEvent } from '../src/event-hub.ts';
import { SeededRandom } from '../src/testing/seeded-random.ts';
import { TableBuilder } from '../src/sstable/table-builder.ts';
import { WriteBatch } from '../src/writes/write-batch.ts';
import { Machine, turns } from './machine.ts';
import { readFile, writeFile } from './memory-disk.ts';

const TINY = { memtableSizeBytes: 16384, tableSizeBytes: 4096, level1SizeBytes: 16384, levelSizeRatio: 4 };
const key = (i: number) => Buffer.from(`k${String(i).padStart(5, '0')}`);
const bytes = (text: string) => Buffer.from(text);

async function fill(engine: Engine, from: number, to: number, text = 'v'): Promise<void> {
  for (let i = from; i < to;) {
    const batch = new WriteBatch();
    for (const end = Math.min(to, i + 100); i < end; i++) batch.put(key(i), bytes(`${text}${i} `.repeat(5)));
    await engine.write(batch, { durability: 'memory' });
  }
}

function all(engine: Engine): string[] {
  using cursor = engine.cursor();
  return cursor.nextMany(1_000_000).map(([name, value]) => `${name}=${value.toString().split(' ')[0]}`);
}

describe('reads', () => {
  it('tell whether a key is there without its value', async () => {
    const engine = await new Machine().open({ mergeOperatorName: 'uint32-add' });
    await engine.put(key(1), Buffer.alloc(0));
    await engine.put(key(2), bytes('x'));
    await engine.delete(key(2));
    await engine.merge(key(3), Buffer.alloc(4));
    using snapshot = engine.snapshot();
    await engine.deleteRange(key(3), key(4));
    expect(await Promise.all([1, 2, 3, 4].map((i) => engine.has(key(i))))).toEqual([true, false, false, false]);
    expect(await engine.has(key(3), { snapshot })).toBe(true);
    await engine.close();
  });

  it('of many keys come in their order and from one state', async () => {
    const engine = await new Machine().open(TINY);
    await fill(engine, 0, 3000);
    const keys = Array.from({ length: 2500 }, (_, i) => key((i * 7) % 4000));
    const reading = engine.getMany(keys);
    await engine.deleteRange(key(0), key(4000));
    await engine.flush();
    const values = await reading;
    expect(values.map((value) => value !== undefined)).toEqual(keys.map((_, i) => (i * 7) % 4000 < 3000));
    expect(engine.stats().openSnapshots).toBe(0);
    expect(await engine.getMany([key(1)])).toEqual([undefined]);
    await engine.close();
  });

  it('of a cursor come in lists, bounded by number and bytes', async () => {
    const engine = await new Machine().open();
    await fill(engine, 0, 10);
    using cursor = engine.cursor({ gte: key(2) });
    expect(cursor.nextMany(3).map(([name]) => `${name}`)).toEqual(['k00002', 'k00003', 'k00004']);
    expect(cursor.nextMany(100, 1)).toHaveLength(1);
    expect(cursor.nextMany(100)).toHaveLength(4);
    expect(cursor.nextMany(100)).toEqual([]);
    expect(() => cursor.nextMany(0)).toThrow(RangeError);
    await engine.close();
  });

  it('through a row cache see every write at once', async () => {
    const engine = await new Machine().open({ ...TINY, rowCacheSizeBytes: 5000 });
    const read = (i: number) => engine.getSync(key(i))?.toString();
    await engine.put(key(1), bytes('a'));
    expect(read(1)).toBe('a');
    engine.getSync(key(1))?.fill(0);
    expect([read(1), read(2)]).toEqual(['a', undefined]);
    using snapshot = engine.snapshot();
    await engine.write(new WriteBatch().put(key(1), bytes('b')).put(key(2), bytes('c')));
    expect([read(1), read(2)]).toEqual(['b', 'c']);
    expect(engine.getSync(key(1), { snapshot })?.toString()).toBe('a');
    await engine.deleteRange(key(0), key(2));
    expect([read(1), read(2)]).toEqual([undefined, 'c']);
    for (let i = 0; i < 300; i++) read(i);
    expect(engine.stats().rowCacheBytes).toBeLessThanOrEqual(5000);
    await engine.close();
  });
});

describe('compactRange', () => {
  it('brings a range down to its deepest level, without deletes', async () => {
    const engine = await new Machine().open({ ...TINY, level0CompactionTables: 100, level0TablesMax: 300 });
    await fill(engine, 0, 2000);
    await engine.flush();
    await engine.write(new WriteBatch().delete(key(5)).delete(key(1500)));
    await engine.compactRange();
    const { levels } = engine.stats();
    expect(levels[0]?.tables).toBe(0);
    expect(levels.filter(({ tables }) => tables > 0)).toHaveLength(1);
    expect(all(engine)).toHaveLength(1998);
    const compactions = engine.stats().background.compactions;
    await engine.compactRange({ gte: key(100), lt: key(200) });
    expect(engine.stats().background.compactions).toBe(compactions);
    await engine.close();
  });

  it.each([
    [{ gt: 'c' }, 1],
    [{ lte: 'a' }, 1],
    [{ lte: 'b' }, 0],
  ])('with %o leaves %i tables with the key b in level 0', async (range, tables) => {
    await using engine = await new Machine().open();
    await engine.put('b', 'v');
    await engine.compactRange(range);
    expect(engine.stats().levels[0]?.tables).toBe(tables);
  });

  it.each([
    ['a', 'b', 1],
    [bytes('x'), bytes('z'), 3],
    [undefined, 'a', 4],
    ['', 'b', 1],
  ])('from %s to %s moves the tables that overlap, and leaves %i in level 0', async (gte, lt, tables) => {
    await using engine = await new Machine().open({ level0CompactionTables: 100, level0TablesMax: 300 });
    for (const keys of ['eg', 'xy', 'ce', 'ac']) {
      for (const each of keys) await engine.put(each, keys);
      await engine.flush();
    }
    await engine.compactRange(gte, lt);
    expect(engine.stats().levels[0]?.tables).toBe(tables);
    expect(await engine.getMany(['c', 'e'], { encoding: 'utf8' })).toEqual(['ac', 'ce']);
  });

  it.each([
    ['compactRange', [{ start: 'a', end: 'b' }]],
    ['compactRange', [7]],
    ['cursor', ['', 'b']],
    ['iterate', ['a', 'b']],
    ['verify', ['a', 'b']],
    ['has', ['a', { snapshots: [] }]],
  ])('like other calls, ignores no argument: %s of %j is refused', async (call, args) => {
    await using engine = await new Machine().open();
    await expect(async () => engine[call](...args)).rejects.toMatchObject({ code: 'LSM_OPTIONS' });
  });

  it('is refused by a closed engine', async () => {
    const engine = await new Machine().open();
    await engine.close();
    await expect(engine.compactRange()).rejects.toThrow(expect.objectContaining({ code: 'LSM_CLOSED' }));
  });
});

it('approximateSize tells how the bytes of tables are spread', async () => {
  const engine = await new Machine().open(TINY);
  await fill(engine, 0, 3000);
  await engine.flush();
  await engine.settled();
  const total = engine.stats().levels.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  expect(engine.approximateSize(key(0), key(9999))).toBe(total);
  const half = engine.approximateSize(key(0), key(1500));
  expect(half / total).toBeGreaterThan(0.4);
  expect(half / total).toBeLessThan(0.6);
  expect(engine.approximateSize(key(5000), key(6000))).toBe(0);
  expect(engine.approximateSize(key(9), key(1))).toBe(0);
  await engine.close();
});

describe('a checkpoint', () => {
  it('is an engine of its own with what was there, whatever becomes of the other', async () => {
    const machine = new Machine();
    const engine = await machine.open(TINY);
    await fill(engine, 0, 1000);
    await engine.deleteRange(key(10), key(20));
    const before = all(engine);
    await engine.checkpoint('/copy');
    await fill(engine, 0, 1000, 'w');
    await engine.compactRange();
    await engine.close();
    const copy = await machine.open(TINY, '/copy');
    expect(copy.recovery).toMatchObject({ isNew: false, cleanShutdown: true, tailDoubt: false });
    expect(all(copy)).toEqual(before);
    await copy.put(key(1), bytes('x'));
    await copy.compactRange();
    expect((await copy.verify()).problems).toEqual([]);
    await copy.close();
  });

  it('goes to an empty directory only', async () => {
    const engine = await new Machine().open();
    await engine.checkpoint('/copy');
    await expect(engine.checkpoint('/copy')).rejects.toThrow(expect.objectContaining({ code: 'LSM_OPTIONS' }));
    await engine.close();
  });

  it('that fails leaves no file, and can be made in the same directory later (its links kept room on a full disk)', async () => {
    const machine = new Machine();
    const engine = await machine.open(TINY);
    await fill(engine, 0, 200);
    machine.disk.onCall = ({ operation, path }) =>
      operation === 'write' && path.startsWith('/copy/MANIFEST')
        ? Object.assign(new Error('full'), { code: 'ENOSPC' })
        : undefined;
    await expect(engine.checkpoint('/copy')).rejects.toMatchObject({ code: 'LSM_NO_SPACE' });
    expect(machine.disk.readdir('/copy')).toEqual([]);
    machine.disk.onCall = undefined;
    await engine.checkpoint('/copy');
    await engine.close();
  });

  it('that a crash interrupted is whole or not there, and the engine is as it was', async () => {
    for (let call = 0; ; call++) {
      const machine = new Machine();
      const engine = await machine.open(TINY);
      await fill(engine, 0, 200);
      await engine.flush();
      const before = all(engine);
      machine.crashAtCall(call, 'random', call);
      const copying = engine.checkpoint('/copy').catch(() => undefined);
      for (let i = 0; i < 40 && !machine.processIsDead; i++) await turns(1);
      if (!machine.processIsDead) {
        await copying;
        expect(call).toBeGreaterThan(10);
        break;
      }
      const again = await machine.open(TINY);
      expect(all(again)).toEqual(before);
      await again.close();
      if (machine.disk.size('/copy/CURRENT') === undefined) continue;
      const copy = await machine.open(TINY, '/copy');
      expect(all(copy)).toEqual(before);
      await copy.close();
    }
  });
});

describe('ingested tables', () => {
  const build = (machine: Machine, path: string, from: number, to: number, text = 'i') => {
    const builder = new TableBuilder(path, {}, { fileSystem: machine.disk, random: new SeededRandom(from + 1) });
    for (let i = from; i < to; i++) builder.put(key(i), bytes(`${text}${i}`));
    builder.finish();
    return path;
  };

  it('count as written when they went in: over what was there, under what comes later', async () => {
    const machine = new Machine();
    const engine = await machine.open(TINY);
    await fill(engine, 0, 600);
    using snapshot = engine.snapshot();
    machine.disk.mkdir('/in');
    const paths = [build(machine, '/in/b', 500, 700), build(machine, '/in/a', 100, 200)];
    await engine.ingest(paths);
    await engine.put(key(150), bytes('later'));
    const expected = (i: number) => {
      if (i === 150) return 'later';
      return (i >= 100 && i < 200) || i >= 500 ? `i${i}` : `v${i}`;
    };
    const check = (one: Engine) =>
      expect(all(one)).toEqual(Array.from({ length: 700 }, (_, i) => `${key(i)}=${expected(i)}`));
    check(engine);
    expect(engine.getSync(key(120), { snapshot })?.toString()).toMatch(/^v120/);
    expect(engine.getSync(key(650), { snapshot })).toBeUndefined();
    using cursor = engine.cursor({ snapshot, gte: key(590) });
    expect(cursor.nextMany(1000)).toHaveLength(10);
    await engine.compactRange();
    check(engine);
    await engine.close();
    machine.disk.unlink('/in/a');
    const again = await machine.open(TINY);
    check(again);
    expect((await again.verify()).problems).toEqual([]);
    await again.close();
  });

  it('go to the deepest level that is free, and can delete', async () => {
    const machine = new Machine();
    const engine = await machine.open(TINY);
    const told: EngineEvent[] = [];
    engine.events.subscribe((event) => told.push(event));
    machine.disk.mkdir('/in');
    await engine.ingest([build(machine, '/in/a', 0, 50)]);
    const builder = new TableBuilder('/in/b', {}, { fileSystem: machine.disk, random: new SeededRandom(3) });
    builder.delete(key(7)).put(key(8), bytes('new')).finish();
    await engine.ingest(['/in/b']);
    expect(told.filter(({ type }) => type === 'ingestion')).toMatchObject([{ level: 6 }, { level: 5 }]);
    expect(engine.getSync(key(7))).toBeUndefined();
    expect(engine.getSync(key(8))?.toString()).toBe('new');
    await engine.close();
  });

  it('of any size are read a piece at a time, and a close meanwhile leaves all of them or none', async () => {
    for (let turnsBefore = 0; turnsBefore < 60; turnsBefore += 6) {
      const machine = new Machine();
      const engine = await machine.open({ ...TINY, memtableSizeBytes: 65_536 });
      await fill(engine, 0, 50);
      machine.disk.mkdir('/in');
      const paths = [build(machine, '/in/a', 0, 5000), build(machine, '/in/b', 5000, 5100)];
      const ingesting = engine.ingest(paths).then(
        () => 'in',
        (error: { code?: string }) => error.code,
      );
      await turns(turnsBefore);
      await engine.close();
      const outcome = await ingesting;
      const again = await machine.open(TINY);
      expect(['in', 'LSM_CLOSED']).toContain(outcome);
      expect(all(again)).toHaveLength(outcome === 'in' ? 5100 : 50);
      expect((await again.verify()).problems).toEqual([]);
      await again.close();
    }
  });

  it('that are not to be ingested are refused, and leave nothing', async () => {
    const machine = new Machine();
    const engine = await machine.open(TINY);
    await fill(engine, 0, 50);
    await engine.flush();
    machine.disk.mkdir('/in');
    const paths = [build(machine, '/in/a', 0, 50), build(machine, '/in/b', 40, 90)];
    await turns(2); // The log that was flushed goes off the main thread.
    const names = machine.disk.readdir('/db');
    await expect(engine.ingest(paths)).rejects.toThrow(expect.objectContaining({ code: 'LSM_OPTIONS' }));
    const own = `/db/${names.find((name) => name.endsWith('.sst'))}`;
    await expect(engine.ingest([own])).rejects.toThrow(expect.objectContaining({ code: 'LSM_OPTIONS' }));
    await expect(engine.ingest(['/in/none'])).rejects.toThrow(expect.objectContaining({ code: 'LSM_IO' }));
    const damaged = readFile(machine.disk, '/in/a');
    damaged[100] = (damaged[100] as number) ^ 1;
    writeFile(machine.disk, '/in/a', damaged);
    await expect(engine.ingest(['/in/a'])).rejects.toThrow(expect.objectContaining({ code: 'LSM_CORRUPTION' }));
    expect(machine.disk.readdir('/db')).toEqual(names);
    expect(() =>
      new TableBuilder('/in/c', {}, { fileSystem: machine.disk, random: new SeededRandom(1) }).finish(),
    ).toThrow(RangeError);
    await engine.put(key(1), bytes('still writable'));
    await engine.close();
  });
});

describe('a damaged table', () => {
  it('is found by verify, answers with the damage alone, and stops nothing else', async () => {
    const machine = new Machine();
    let engine = await machine.open(TINY);
    await fill(engine, 0, 1000);
    await engine.flush();
    await engine.settled();
    await engine.close();
    const name = machine.disk.readdir('/db').find((one) => one.endsWith('.sst')) as string;
    const table = readFile(machine.disk, `/db/${name}`);
    table[30] = (table[30] as number) ^ 4;
    writeFile(machine.disk, `/db/${name}`, table);
    engine = await machine.open(TINY);
    const told: EngineEvent[] = [];
    engine.events.subscribe((event) => told.push(event));
    const report = await engine.verify({ bytesPerSecond: 1e9 });
    expect(report.problems).toMatchObject([{ file: `/db/${name}`, error: { code: 'LSM_CORRUPTION' } }]);
    expect(told.map(({ type }) => type)).toContain('corruption');
    expect(engine.stats().damagedTables).toEqual([Number(name.slice(0, 6))]);
    await fill(engine, 0, 1000, 'w');
    await engine.flush();
    await engine.settled();
    let damaged = 0;
    for (let i = 0; i < 1000; i++) {
      try {
        expect(engine.getSync(key(i))?.toString()).toMatch(new RegExp(`^w${i} `));
      } catch (error) {
        expect(error).toMatchObject({ code: 'LSM_CORRUPTION' });
        damaged++;
      }
    }
    expect(damaged).toBe(0);
    expect(engine.stats().degraded).toBeUndefined();
    await engine.close();
  });

  it('met by a compaction is left where it is, and the rest is compacted', async () => {
    const machine = new Machine();
    let engine = await machine.open({ ...TINY, level0CompactionTables: 100, level0TablesMax: 300 });
    await fill(engine, 0, 500, 'old');
    await engine.compactRange();
    await engine.close();
    const names = machine.disk.readdir('/db').filter((one) => one.endsWith('.sst'));
    const table = readFile(machine.disk, `/db/${names[1]}`);
    table[30] = (table[30] as number) ^ 4;
    writeFile(machine.disk, `/db/${names[1]}`, table);
    engine = await machine.open({ ...TINY, level0CompactionTables: 1, level0TablesMax: 300 });
    for (let round = 0; round < 6; round++) {
      await engine.put(key(round), bytes('new'));
      await engine.put(key(499 - round), bytes('new'));
      await engine.flush();
      await engine.settled();
    }
    expect(engine.stats()).toMatchObject({ degraded: undefined, damagedTables: [Number(names[1]?.slice(0, 6))] });
    expect(engine.getSync(key(0))?.toString()).toBe('new');
    expect(engine.getSync(key(499))?.toString()).toBe('new');
    await engine.close();
  });
});

describe('the engine tells', () => {
  it('of flushes and compactions as they happen, to who listens', async () => {
    const engine = await new Machine().open({ ...TINY, level0CompactionTables: 2, level0TablesMax: 9 });
    const told: EngineEvent[] = [];
    const stop = engine.events.subscribe((event) => told.push(event));
    await fill(engine, 0, 1000);
    await engine.flush();
    await engine.settled();
    const types = new Set(told.map(({ type }) => type));
    expect(types).toContain('flush');
    expect(types).toContain('compaction');
    stop();
    const count = told.length;
    await fill(engine, 0, 100);
    await engine.flush();
    expect(told).toHaveLength(count);
    await engine.close();
  });

  it.each([
    [5000, 2],
    [0, 0],
  ])('of a snapshot after a leakWarningMs of %i', async (leakWarningMs, warnings) => {
    const machine = new Machine();
    const engine = await machine.open({ ...TINY, leakWarningMs });
    engine.snapshot();
    machine.skippedMs += 5001;
    await engine.put(key(0), bytes('v'));
    await engine.flush();
    await engine.settled();
    await expect.poll(() => machine.logged.length).toBe(warnings / 2);
    await engine.close();
    expect(machine.logged).toHaveLength(warnings);
  });

  it('of what is held for long, once, and of what is left open at close', async () => {
    const machine = new Machine();
    const engine = await machine.open(TINY);
    const snapshot = engine.snapshot();
    const cursor = engine.cursor();
    for (let round = 0; round < 3; round++) {
      machine.skippedMs += 3_600_001;
      await engine.put(key(round), bytes('v'));
      await engine.flush();
    }
    expect(machine.logged.filter((line) => /has been open for/.test(line))).toHaveLength(2);
    await engine.close();
    expect(machine.logged.at(-1)).toMatch(/closed with 1 cursors and 1 snapshots/);
    snapshot.release();
    cursor.close();
  });
});

describe('extensions', () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-extensions-'));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  const module = (name: string, text: string) => {
    const path = join(directory, `${name}.mjs`);
    writeFileSync(path, text);
    return pathToFileURL(path).href;
  };

  it('merge and filter in the worker thread, by the names that their modules give them', async () => {
    const url = module(
      'both',
      `export const mergeOperator = { name: 'append', merge: (base, operands) => Buffer.concat([base ?? Buffer.alloc(0), ...operands]) };
       export const compactionFilter = { name: 'no-x', keeps: (key, value) => value[0] !== 120 };`,
    );
    const options = { ...TINY, extensionModules: [url], mergeOperatorName: 'append', compactionFilterName: 'no-x' };
    const engine = await Engine.open(join(directory, 'db'), options);
    for (let i = 0; i < 100; i++) await engine.put(key(i), bytes(i % 2 === 0 ? 'x' : 'y'), { durability: 'memory' });
    for (let i = 0; i < 100; i += 10) await engine.merge(key(i + 1), bytes('z'), { durability: 'memory' });
    using snapshot = engine.snapshot();
    await engine.compactRange();
    expect(engine.getSync(key(2), { snapshot })?.toString()).toBe('x');
    snapshot.release();
    await engine.put(key(0), bytes('y'));
    await engine.compactRange();
    expect(engine.stats().background.lastThreadId).toBeGreaterThan(0);
    expect(all(engine)).toHaveLength(51);
    expect(engine.getSync(key(11))?.toString()).toBe('yz');
    await engine.close();
  });

  it('drop what has expired of keys that are written in order (each table moved down unread, and stayed)', async () => {
    let expired = 0;
    const keeps = (name: Uint8Array) => Buffer.compare(name, key(expired)) >= 0;
    registerCompactionFilter({ name: 'by age', keeps });
    const engine = await new Machine().open({ ...TINY, codec: 'none', compactionFilterName: 'by age' });
    for (let day = 0; day < 20; day++) {
      expired = (day - 1) * 500;
      await fill(engine, day * 500, (day + 1) * 500);
      await engine.settled();
    }
    expect(engine.approximateSize(key(0), key(5000))).toBe(0);
    await engine.close();
  });

  it('that cannot be used are refused by name', async () => {
    const refused = expect.objectContaining({ code: 'LSM_OPTIONS' });
    const open = (extensionModules: string[], more = {}) =>
      Engine.open(join(directory, 'no'), { extensionModules, ...more });
    await expect(open([join(directory, 'missing.mjs')])).rejects.toThrow(refused);
    await expect(open([module('nothing', 'export const other = 1;')])).rejects.toThrow(refused);
    await expect(open([module('bad', 'export const compactionFilter = { name: "bad" };')])).rejects.toThrow(refused);
    await expect(open([], { compactionFilterName: 'unknown' })).rejects.toThrow(refused);
  });
});
