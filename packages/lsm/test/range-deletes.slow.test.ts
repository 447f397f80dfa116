/** Range deletes through the whole engine, where the model test does not look: what is read, rewritten and given back. */
import { describe, expect, it } from 'vitest';
import type { Engine } from '../src/engine.ts';
import { SeededRandom } from '../src/testing/seeded-random.ts';
import { WriteBatch } from '../src/writes/write-batch.ts';
import { Machine } from './machine.ts';

const OPTIONS = { memtableSizeBytes: 65536, tableSizeBytes: 16384, level1SizeBytes: 65536, levelSizeRatio: 4 };
const key = (i: number) => Buffer.from(`key-${String(i).padStart(6, '0')}`);

async function filled(machine: Machine, count: number, valueBytes = 100): Promise<Engine> {
  const engine = await machine.open(OPTIONS);
  for (let i = 0; i < count;) {
    const batch = new WriteBatch();
    for (const end = Math.min(count, i + 100); i < end; i++) {
      const value = Buffer.alloc(valueBytes);
      for (let at = 0; at + 4 <= valueBytes; at += 8) value.writeUInt32LE(Math.imul(i + 1, at + 0x9e3779b1) >>> 0, at);
      batch.put(key(i), value);
    }
    await engine.write(batch, { durability: 'memory' });
  }
  await engine.flush();
  await engine.settled();
  return engine;
}

const tableBytes = (engine: Engine) => engine.stats().levels.reduce((sum, level) => sum + level.sizeBytes, 0);

function count(engine: Engine, reverse = false): number {
  using cursor = engine.cursor({ reverse });
  let entries = 0;
  while (cursor.next()) entries++;
  return entries;
}

describe('a deleted range', () => {
  it('gives its tables back unread once the delete is in a table', async () => {
    const machine = new Machine();
    const engine = await filled(machine, 10_000);
    const before = engine.stats();
    await engine.deleteRange(key(100), key(9_900));
    await engine.flush();
    await engine.settled();
    const { background } = engine.stats();
    expect(background.excisedTables).toBeGreaterThan(40);
    expect(background.bytesRead - before.background.bytesRead).toBeLessThan(tableBytes(engine) * 8 + 40_000);
    expect(count(engine)).toBe(200);
    expect(tableBytes(engine)).toBeLessThan(30_000);
    await engine.close();
  });

  it('stays readable for a snapshot, and goes when that is released', async () => {
    const machine = new Machine();
    const engine = await filled(machine, 5_000);
    const full = tableBytes(engine);
    const snapshot = engine.snapshot();
    await engine.deleteRange(key(0), key(5_000));
    await engine.flush();
    await engine.settled();
    expect(count(engine)).toBe(0);
    expect(engine.getSync(key(77), { snapshot })).toHaveLength(100);
    expect(tableBytes(engine)).toBeGreaterThanOrEqual(full);
    snapshot.release();
    await engine.settled();
    expect(tableBytes(engine)).toBe(0);
    await engine.close();
  });

  it('is walked over without reading what it hides, both ways', async () => {
    const machine = new Machine();
    const engine = await filled(machine, 10_000);
    await engine.deleteRange(key(10), key(9_990));
    const before = engine.stats().reads;
    expect(count(engine)).toBe(20);
    expect(count(engine, true)).toBe(20);
    const { blocksRead, cacheHits } = engine.stats().reads;
    expect(blocksRead + cacheHits - before.blocksRead - before.cacheHits).toBeLessThan(40);
    await engine.close();
  });

  it('costs a memtable room, so that endless ranges are flushed', async () => {
    const engine = await new Machine().open({ ...OPTIONS, level0CompactionTables: 2, level0TablesMax: 8 });
    await engine.put(key(0), Buffer.from('first'));
    for (let i = 1; i < 3_000; i++) await engine.deleteRange(key(i), key(6_000 - i), { durability: 'memory' });
    expect(engine.stats().background.flushes + engine.stats().sealedMemtables).toBeGreaterThan(2);
    await engine.put(key(3_000), Buffer.from('v'));
    await engine.flush();
    await engine.settled();
    expect(count(engine)).toBe(2);
    await engine.close();
  });

  it('of the first key of all takes the first key along', async () => {
    const engine = await new Machine().open(OPTIONS);
    await engine.write(
      new WriteBatch().put(Buffer.from([0]), Buffer.from('v')).put(Buffer.from('b'), Buffer.from('v')),
    );
    await engine.deleteRange(Buffer.alloc(0), Buffer.from('b'));
    expect(count(engine)).toBe(1);
    await expect(engine.deleteRange(Buffer.from('b'), Buffer.from('a'))).rejects.toThrow(RangeError);
    await engine.close();
  });

  it('in a batch deletes what the batch wrote before, and nothing that it writes after', async () => {
    const engine = await new Machine().open(OPTIONS);
    const [a, b] = [Buffer.from('a'), Buffer.from('b')];
    await engine.write(new WriteBatch().put(a, a).deleteRange(a, Buffer.from('z')).put(b, b));
    expect(engine.getSync(a)).toBeUndefined();
    expect(engine.getSync(b)).toEqual(b);
    await engine.close();
  });
});

it('a flush with some deletes rewrites no more than it has to (each rewrote the whole database)', async () => {
  const options = { ...OPTIONS, memtableSizeBytes: 2 ** 20, tableSizeBytes: 65536, level1SizeBytes: 131_072 };
  const engine = await new Machine().open({ ...options, codec: 'none' });
  const random = new SeededRandom(1);
  for (let i = 0; i < 20_000; i++) await engine.put(key(i), Buffer.alloc(200), { durability: 'memory' });
  await engine.settled();
  await engine.compactRange();
  const before = engine.stats().background.bytesWritten;
  for (let round = 0; round < 5; round++) {
    for (let i = 0; i < 90; i++) {
      const any = key(random.uint32() % 20_000);
      await (i % 3 === 0 ? engine.delete(any) : engine.put(any, Buffer.alloc(200)));
    }
    await engine.flush();
    await engine.settled();
  }
  expect(engine.stats().background.bytesWritten - before).toBeLessThan(tableBytes(engine) / 4);
  await engine.close();
});

describe('space comes back', () => {
  it('after a few large values were deleted among many small ones, once the disk is nearly full (it stayed full)', async () => {
    const machine = new Machine();
    const totalBytes = 2 ** 32;
    machine.disk.diskSpace = { freeBytes: totalBytes, totalBytes };
    const engine = await machine.open({
      ...OPTIONS,
      level1SizeBytes: 2 ** 24,
      codec: 'none',
      spaceReserveBytes: 2 ** 22,
    });
    const isLarge = (i: number): boolean => i % 1000 === 0;
    for (let i = 0; i < 20_000; i++)
      await engine.put(key(i), Buffer.alloc(isLarge(i) ? 50_000 : 20), { durability: 'memory' });
    await engine.settled();
    await engine.compactRange();
    for (let i = 0; i < 20_000; i++) if (isLarge(i)) await engine.delete(key(i));
    await engine.flush();
    await engine.settled();
    // Less than the reserve, and more than the half of it that a compaction leaves free.
    machine.disk.diskSpace = { freeBytes: 3 * 2 ** 20, totalBytes };
    // Only a look finds out, and there is one after so many bytes.
    for (let i = 0; i < 10; i++) await engine.put(key(1), Buffer.alloc(2 ** 20)).catch(() => undefined);
    await engine.delete(key(1));
    await engine.flush();
    await engine.settled();
    expect(engine.stats().space.isLow).toBe(true);
    expect(tableBytes(engine)).toBeLessThan(1_000_000);
    await engine.close();
  });

  it.each(['by itself', 'by compactRange'])(
    '%s after a snapshot kept overwritten values (they stayed for ever)',
    async (how) => {
      const engine = await filled(new Machine(), 1000, 1000);
      const full = tableBytes(engine);
      const snapshot = engine.snapshot();
      for (let i = 0; i < 1000; i++) await engine.put(key(i), engine.getSync(key(999 - i), { snapshot }) as Buffer);
      await engine.compactRange();
      expect(tableBytes(engine)).toBeGreaterThan(full * 1.5);
      snapshot.release();
      await (how === 'by itself' ? engine.settled() : engine.compactRange());
      expect(tableBytes(engine)).toBeLessThan(full * 1.2);
      await engine.close();
    },
  );

  it('after nine of ten entries were deleted one by one', async () => {
    const engine = await filled(new Machine(), 20_000);
    for (let i = 0; i < 20_000;) {
      const batch = new WriteBatch();
      for (const end = i + 1000; i < end; i++) if (i % 10 !== 0) batch.delete(key(i));
      await engine.write(batch, { durability: 'memory' });
    }
    await engine.flush();
    await engine.settled();
    const rest = await filled(new Machine(), 0);
    for (let i = 0; i < 20_000; i += 10)
      await rest.put(key(i), engine.getSync(key(i)) as Buffer, { durability: 'memory' });
    await rest.flush();
    await rest.settled();
    expect(count(engine)).toBe(2_000);
    expect(tableBytes(engine)).toBeLessThan(tableBytes(rest) * 1.3);
    await engine.close();
    await rest.close();
  });
});
