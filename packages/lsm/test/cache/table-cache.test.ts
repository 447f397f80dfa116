import { describe, expect, test } from 'vitest';
import { MemoryFileSystem } from '../../src/testing/memory-file-system.ts';
import { InlineRunner } from '../../src/task-runner/inline-runner.ts';
import { nodeTimers } from '../../src/runtime/node-timers.ts';
import { Engine } from '../../src/engine.ts';
import { BlockCache } from '../../src/cache/block-cache.ts';
import { openTablesOf, TableCache } from '../../src/cache/table-cache.ts';
import { tableFileName } from '../../src/file-system/file-names.ts';
import { createReadCounters } from '../../src/sstable/read-counters.ts';
import { entry, lookupOf, memoryDisk, readForward, SALT, writeTable } from '../sstable/table-fixtures.ts';

function tables(count: number, openTablesMax: number, bytesMax?: number) {
  const disk = memoryDisk();
  const list = Array.from({ length: count }, (_, i) => {
    const entries = Array.from({ length: 100 }, (_, j) =>
      entry(`key-${String(j).padStart(3, '0')}`, i * 1000 + j + 1, `of table ${i}`),
    );
    const { sizeBytes } = writeTable(disk, entries, { blockSizeBytes: 128 }, `/db/${tableFileName(i + 1)}`);
    return { number: i + 1, sizeBytes, salt: SALT };
  });
  const dependencies = { fileSystem: disk, directory: '/db', counters: createReadCounters() };
  const cache = new TableCache(dependencies, openTablesOf(openTablesMax, bytesMax));
  return { disk, list, cache };
}

describe('the table cache', () => {
  test('never holds more files open than it may', () => {
    const { disk, list, cache } = tables(6, 3);
    for (const table of [...list, ...list]) {
      const lookup = lookupOf(Buffer.from('key-050'), 1e6);
      expect(cache.get(table).find(lookup)).toBe(true);
      expect(lookup.value?.toString()).toBe(`of table ${table.number - 1}`);
      expect(disk.openFiles).toBeLessThanOrEqual(3);
    }
    cache.close();
    expect(disk.openFiles).toBe(0);
  });

  test('keeps as many open as there is memory for their indexes and filters (small ones were closed and opened again for each read)', () => {
    const { list, cache } = tables(6, 100);
    const [first] = list;
    const bytes = cache.get(first!).memoryBytes;
    for (const enough of [1, 3, 5]) {
      const { list: others, cache: bounded } = tables(6, 100, enough * bytes + 200);
      for (const table of others) bounded.get(table);
      expect(bounded.openCount).toBe(enough);
    }
  });

  test('gives the same reader while a table stays open', () => {
    const { list, cache } = tables(2, 2);
    const reader = cache.get(list[0]!);
    cache.get(list[1]!);
    expect(cache.get(list[0]!)).toBe(reader);
  });

  test('lets an iterator go on over a table that was driven out, within the bound', () => {
    const { disk, list, cache } = tables(4, 2);
    const iterator = cache.get(list[0]!).iterator();
    iterator.seekToFirst();
    let entries = 0;
    for (; iterator.valid(); iterator.next()) {
      cache.get(list[1 + (entries++ % 3)]!);
      expect(disk.openFiles).toBeLessThanOrEqual(2);
      expect(cache.openCount).toBe(disk.openFiles);
    }
    expect(entries).toBe(100);
    cache.close();
    expect(disk.openFiles).toBe(0);
  });

  test('closes and forgets a table that was opened twice, since an iterator read on after it was driven out', () => {
    const { disk, list, cache } = tables(2, 2);
    const iterator = cache.get(list[0]!).iterator();
    iterator.seekToFirst();
    cache.remove(1);
    cache.get(list[0]!);
    while (iterator.valid()) iterator.next();
    expect(disk.openFiles).toBe(1);
    cache.remove(1);
    expect(disk.openFiles).toBe(0);
  });

  test('keeps nothing of a table that could not be opened', () => {
    const { disk, list, cache } = tables(1, 2);
    const wrong = { ...list[0]!, salt: [9, 9] as const };
    expect(() => cache.get(wrong)).toThrow(expect.objectContaining({ code: 'LSM_CORRUPTION', kind: 'salt' }));
    expect(disk.openFiles).toBe(0);
    expect(readForward(cache.get(list[0]!).iterator())).toHaveLength(100);
  });

  test('closes a table that is removed', () => {
    const { disk, list, cache } = tables(1, 2);
    cache.get(list[0]!);
    cache.remove(1);
    cache.remove(1);
    expect(disk.openFiles).toBe(0);
  });
});

test('engines that share their caches keep to one limit, and each reads its own values', async () => {
  const caches = { blocks: new BlockCache(2 ** 20), openTables: openTablesOf(3) };
  const fileSystem = new MemoryFileSystem({ deferAsync: (completion) => void setImmediate(completion) });
  const dependencies = { fileSystem, caches, tasks: new InlineRunner({ fileSystem, timers: nodeTimers }) };
  const engines = await Promise.all(['/a', '/b'].map((path) => Engine.open(path, {}, dependencies)));
  const textFor = (at) => `${at}`.repeat(2000);
  for (const [at, engine] of engines.entries()) await engine.put('key', textFor(at)).then(() => engine.flush());
  for (let round = 0; round < 4; round++)
    for (const [at, engine] of engines.entries()) expect(String(engine.getSync('key'))).toBe(textFor(at));
  expect(caches.openTables.count).toBe(3);
  for (const engine of engines) await engine.close();
  expect([caches.openTables.count, caches.blocks.weight]).toEqual([0, 0]);
});
