/**
 * Compaction around a damaged table. Goal: whatever is written after the damage, every read gives what was written last or
 * the damage, never anything else; and nothing grows with the number of writes, wherever the damaged table is.
 * Method: seeded operations against a map, over engines of which a table of a given level has one byte changed.
 */
import { describe, expect, it } from 'vitest';
import type { Engine } from '../src/engine.ts';
import type { EngineOptions } from '../src/options.ts';
import type { LostRange } from '../src/compaction/job.ts';
import { userKeyOf } from '../src/encoding/internal-key.ts';
import { fileError } from '../src/file-system/file-error.ts';
import { recordedState } from '../src/checks/inspection.ts';
import { SeededRandom } from '../src/testing/seeded-random.ts';
import type { TableMeta } from '../src/version/version.ts';
import { WriteBatch } from '../src/writes/write-batch.ts';
import { Machine, timerRounds } from './machine.ts';
import { readFile, writeFile } from './memory-disk.ts';

const KEYS = 400;
const OPTIONS: EngineOptions = {
  memtableSizeBytes: 16384,
  tableSizeBytes: 2048,
  level1SizeBytes: 8192,
  levelSizeRatio: 3,
  blockSizeBytes: 256,
  level0CompactionTables: 3,
  level0TablesMax: 12,
};
const key = (i: number) => Buffer.from(`k${String(i).padStart(4, '0')}`);

class Scenario {
  readonly machine: Machine;
  readonly model = new Map<number, string>();
  readonly random: SeededRandom;
  engine!: Engine;
  #writes = 0;

  constructor(seed: number) {
    this.machine = new Machine(seed);
    this.random = new SeededRandom(seed);
  }

  below(limit: number): number {
    return this.random.uint32() % limit;
  }

  async write(from = 0, to = KEYS): Promise<void> {
    const batch = new WriteBatch();
    for (let left = 5 + this.below(20); left > 0; left--) {
      const i = from + this.below(to - from);
      const kind = this.below(10);
      if (kind < 7) {
        const value = `${i}-${this.#writes++}-${'x'.repeat(this.below(30))}`;
        batch.put(key(i), Buffer.from(value));
        this.model.set(i, value);
      } else if (kind < 9) {
        batch.delete(key(i));
        this.model.delete(i);
      } else {
        const end = Math.min(to, i + 1 + this.below(8));
        batch.deleteRange(key(i), key(end));
        for (let at = i; at < end; at++) this.model.delete(at);
      }
    }
    await this.engine.write(batch, { durability: 'memory' });
  }

  /** Changes one byte of a table of the level, in a block of entries, and opens the directory again. */
  async damage(level: number, options: EngineOptions): Promise<number> {
    await this.engine.close();
    const names = this.machine.disk.readdir('/db');
    const { state } = recordedState('/db', this.machine.disk);
    const tables = state.version.level(level);
    expect(tables.length, `tables of level ${level}`).toBeGreaterThan(0);
    const { number } = tables[this.below(tables.length)] as TableMeta;
    const path = `/db/${names.find((name) => Number(name.slice(0, 6)) === number)}`;
    const bytes = readFile(this.machine.disk, path);
    bytes[12] = (bytes[12] as number) ^ 0x20;
    writeFile(this.machine.disk, path, bytes);
    this.engine = await this.machine.open(options);
    return number;
  }

  /** How many keys answer with the damage; all others answer as the model. */
  check(): number {
    let damaged = 0;
    for (let i = 0; i < KEYS; i++) {
      try {
        expect(this.engine.getSync(key(i))?.toString(), `key ${i}`).toBe(this.model.get(i));
      } catch (error) {
        if ((error as { code?: string }).code !== 'LSM_CORRUPTION') throw error;
        damaged++;
      }
    }
    return damaged;
  }
}

const total = (engine: Engine) => engine.stats().levels.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);

describe.each([0, 1, 2])('around a damaged table of level %i', (level) => {
  it.each([1, 2])('reads stay right and nothing grows (seed %i)', async (seed) => {
    const one = new Scenario(seed * 10 + level);
    one.engine = await one.machine.open({
      ...OPTIONS,
      ...(level === 0 ? { level0CompactionTables: 20, level0TablesMax: 60 } : {}),
      ...(level === 2 ? { level1SizeBytes: 4096, tableSizeBytes: 1024 } : {}),
    });
    // Keeps range deletes from being compacted out of level 0; it goes with the engine.
    if (level === 0) one.engine.snapshot();
    for (let round = 0; round < 15 || (round < 60 && (one.engine.stats().levels[level]?.tables ?? 0) === 0); round++) {
      for (let batches = 0; batches < 4; batches++) await one.write();
      await one.engine.flush();
      await one.engine.settled();
    }
    expect(one.check()).toBe(0);
    const number = await one.damage(level, OPTIONS);
    if (seed % 2 === 0) expect((await one.engine.verify()).problems).toHaveLength(1);
    one.check();
    const tables: number[] = [];
    const sizes: number[] = [];
    for (let round = 0; round < 80; round++) {
      await one.write();
      await one.engine.flush();
      await one.engine.settled();
      if (round % 20 === 0) one.check();
      tables.push(one.engine.stats().levels[0]?.tables ?? 0);
      sizes.push(total(one.engine));
    }
    const stats = one.engine.stats();
    expect(stats).toMatchObject({ degraded: undefined, writeDelayMs: 0 });
    expect([[], [number]]).toContainEqual(stats.damagedTables);
    expect(Math.max(...tables)).toBeLessThanOrEqual(14);
    expect(Math.max(...sizes.slice(40))).toBeLessThan(Math.max(...sizes.slice(0, 40)) * 1.5);
    one.check();
    await one.engine.close();
  });
});

/** Nothing is flushed while a table is mended: what is noted then found no room where memtables are small, and the damage stayed. */
async function noteInFullMemtables(engine: Engine): Promise<void> {
  const commit = (batch: WriteBatch) =>
    new Promise<unknown>((resolve) => engine.commit(batch.put(Buffer.from('note'), Buffer.alloc(9000)), 'os', resolve));
  while ((await commit(new WriteBatch())) === undefined);
  expect(await commit(new WriteBatch().useReserve())).toBeUndefined();
}

describe.each([0, 1, 2])('mending a damaged table of level %i', (level) => {
  it.each([1, 2])('leaves out what cannot be read, says so first, and keeps all else (seed %i)', async (seed) => {
    const one = new Scenario(seed * 100 + level);
    const options = {
      ...OPTIONS,
      ...(level === 0 ? { level0CompactionTables: 20, level0TablesMax: 60 } : {}),
      ...(level === 2 ? { level1SizeBytes: 4096, tableSizeBytes: 1024 } : {}),
    };
    one.engine = await one.machine.open(options);
    if (level === 0) one.engine.snapshot();
    for (let round = 0; round < 60 && (round < 6 || (one.engine.stats().levels[level]?.tables ?? 0) === 0); round++) {
      for (let batches = 0; batches < 4; batches++) await one.write();
      await one.engine.flush();
      await one.engine.settled();
    }
    const number = await one.damage(level, options);
    await one.engine.verify();
    expect(one.engine.stats().damagedTables).toEqual([number]);
    await expect(one.engine.mend(() => Promise.reject(new Error('not noted')))).rejects.toThrow();
    expect(one.engine.stats().damagedTables).toEqual([number]);
    const told = await one.engine.lostRanges();
    const lost: LostRange[] = [];
    await one.engine.mend(async (ranges) => {
      expect(one.engine.stats().damagedTables).toEqual([number]);
      lost.push(...ranges);
      await noteInFullMemtables(one.engine);
    });
    expect(one.engine.stats().damagedTables).toEqual([]);
    expect((await one.engine.verify()).problems).toEqual([]);
    const isLost = (i: number): boolean =>
      lost.some(({ gte, lte }) => Buffer.compare(gte, key(i)) <= 0 && Buffer.compare(key(i), lte) <= 0);
    let kept = 0;
    for (let i = 0; i < KEYS; i++) {
      const value = one.engine.getSync(key(i))?.toString();
      if (isLost(i)) continue;
      expect(value, `key ${i}`).toBe(one.model.get(i));
      kept++;
    }
    expect(lost).toHaveLength(1);
    expect(told).toEqual(lost.map(({ gte, lte }) => ({ gte: Buffer.from(gte), lte: Buffer.from(lte) })));
    expect(kept).toBeGreaterThan(KEYS / 2);
    await one.engine.close();
  });
});

describe.each([
  ['EIO', 'counts as damaged after ten seconds'],
  ['EMFILE', 'is not damaged'],
])('a table that cannot be read for %s', (code, what) => {
  it(what, async () => {
    const one = new Scenario(11);
    one.engine = await one.machine.open({ ...OPTIONS, blockCacheSizeBytes: 0 });
    for (let round = 0; round < 20; round++) await one.write();
    await one.engine.flush();
    await one.engine.compactRange();
    const [{ number, smallest }] = recordedState('/db', one.machine.disk).state.version.level(deepest(one.engine)) as [
      TableMeta,
    ];
    one.machine.disk.onCall = ({ operation, path }) =>
      operation === 'read' && path.endsWith(`${number}.sst`) ? fileError(code, operation, path) : undefined;
    const failed = await one.engine.get(userKeyOf(smallest)).catch((error: unknown) => error);
    expect(failed).toMatchObject({ code: 'LSM_IO' });
    one.engine.report(failed);
    expect(one.engine.stats().damagedTables).toEqual([]);
    await timerRounds(50);
    expect(one.engine.stats().damagedTables).toEqual(code === 'EIO' ? [number] : []);
    await one.engine.close();
  });
});

describe('a damaged large value', () => {
  it('is told of by each step of a cursor that stands at it (the second threw a TypeError)', async () => {
    const machine = new Machine(3);
    let engine = await machine.open({ ...OPTIONS, blobValueBytesMin: 0 });
    await engine.put(key(1), Buffer.alloc(20_000, 'v'));
    await engine.flush();
    await engine.close();
    const path = `/db/${machine.disk.readdir('/db').find((name) => name.endsWith('.sst'))}`;
    const bytes = readFile(machine.disk, path);
    bytes[100] = (bytes[100] as number) ^ 0x20;
    writeFile(machine.disk, path, bytes);
    engine = await machine.open(OPTIONS);
    using cursor = engine.cursor();
    for (let i = 0; i < 3; i++)
      expect(() => cursor.next()).toThrow(expect.objectContaining({ code: 'LSM_CORRUPTION' }));
    cursor.close();
    await engine.close();
  });
});

describe('a damaged table', () => {
  it('is given up unread once a range delete hides all of it, and what it held up goes down', async () => {
    const one = new Scenario(7);
    one.engine = await one.machine.open(OPTIONS);
    for (let round = 0; round < 20; round++) await one.write();
    await one.engine.flush();
    await one.engine.compactRange();
    const number = await one.damage(deepest(one.engine), OPTIONS);
    await one.engine.verify();
    expect(one.engine.stats().damagedTables).toEqual([number]);
    for (let round = 0; round < 10; round++) {
      await one.write();
      await one.engine.flush();
    }
    await one.engine.deleteRange(key(0), key(KEYS));
    one.model.clear();
    await one.engine.flush();
    await one.engine.settled();
    expect(one.engine.stats().damagedTables).toEqual([]);
    expect(one.check()).toBe(0);
    expect((await one.engine.verify()).problems).toEqual([]);
    await one.engine.close();
  });

  it('is known to later opens, until it can be read again', async () => {
    const one = new Scenario(8);
    one.engine = await one.machine.open(OPTIONS);
    for (let round = 0; round < 20; round++) await one.write();
    await one.engine.compactRange();
    const number = await one.damage(deepest(one.engine), OPTIONS);
    const { problems } = await one.engine.verify();
    await one.engine.close();
    one.engine = await one.machine.open(OPTIONS);
    expect(one.engine.stats().damagedTables).toEqual([number]);
    one.machine.crash('drop-all');
    one.engine = await one.machine.open(OPTIONS);
    expect(one.engine.stats().damagedTables).toEqual([number]);
    await one.write();
    await one.engine.compactRange();
    expect(one.engine.stats()).toMatchObject({ damagedTables: [number], degraded: undefined });
    expect(one.engine.stats().background.failures).toBe(0);
    expect((await one.engine.verify()).problems).toEqual(problems);
    one.check();
    await one.engine.close();
    // Somebody puts back the byte.
    const path = `/db/${one.machine.disk.readdir('/db').find((name) => Number(name.slice(0, 6)) === number)}`;
    const bytes = readFile(one.machine.disk, path);
    bytes[12] = (bytes[12] as number) ^ 0x20;
    writeFile(one.machine.disk, path, bytes);
    one.engine = await one.machine.open(OPTIONS);
    expect((await one.engine.verify()).problems).toEqual([]);
    expect(one.engine.stats().damagedTables).toEqual([]);
    expect(one.check()).toBe(0);
    await one.engine.close();
    one.engine = await one.machine.open(OPTIONS);
    expect(one.engine.stats().damagedTables).toEqual([]);
    await one.engine.close();
  });
});

function deepest(engine: Engine): number {
  return engine.stats().levels.findLastIndex(({ tables }) => tables > 0);
}
