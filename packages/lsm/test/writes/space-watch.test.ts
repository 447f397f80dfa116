/** Goal: an engine never meets a full disk with its log; puts are refused before, deletes go on, and all comes back. */
import { describe, expect, it } from 'vitest';
import { Engine } from '../../src/engine.ts';
import type { EngineEvent } from '../../src/event-hub.ts';
import { fileError } from '../../src/file-system/file-error.ts';
import type { ManualTimers } from '../../src/testing/manual-timers.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { InlineRunner } from '../../src/task-runner/inline-runner.ts';
import type { TaskRunner } from '../../src/task-runner/task-runner.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { newBench } from '../memory-disk.ts';

const MIB = 1024 * 1024;
const key = (i: number) => Buffer.from(`k${i}`);
const noSpace = expect.objectContaining({ code: 'LSM_NO_SPACE' });

async function opened(freeBytes: number) {
  const { disk, timers } = newBench();
  disk.diskSpace = { freeBytes, totalBytes: 1000 * MIB };
  const dependencies = {
    fileSystem: disk,
    timers,
    random: new SeededRandom(1),
    tasks: new InlineRunner({ fileSystem: disk, timers }),
  };
  const engine = await settled(
    timers,
    Engine.open('/db', { spaceReserveBytes: 40 * MIB, durability: 'memory' }, dependencies),
  );
  const told: EngineEvent[] = [];
  engine.events.subscribe((event) => told.push(event));
  return { engine, disk, timers, told };
}

async function settled<T>(timers: ManualTimers, work: Promise<T>): Promise<T> {
  let isDone = false;
  work.finally(() => void (isDone = true)).catch(() => undefined);
  while (!isDone) {
    timers.drain();
    await new Promise((resolve) => setImmediate(resolve));
  }
  return work;
}

describe('with less than the reserve free', () => {
  it('puts are refused, deletes are taken, and reads, flushes and compactions go on', async () => {
    const { engine, disk, timers } = await opened(100 * MIB);
    await settled(timers, engine.put(key(1), Buffer.from('v')));
    disk.diskSpace = { freeBytes: 39 * MIB, totalBytes: 1000 * MIB };
    // Only a look finds out, and there is one after so many bytes.
    for (let i = 0; i < 10; i++) await settled(timers, engine.put(key(2), Buffer.alloc(MIB))).catch(() => undefined);
    const writes = disk.counters.writes;
    await expect(settled(timers, engine.put(key(3), Buffer.from('v')))).rejects.toThrow(noSpace);
    await expect(settled(timers, engine.write(new WriteBatch().delete(key(1)).put(key(4), key(4))))).rejects.toThrow(
      noSpace,
    );
    expect(disk.counters.writes).toBe(writes);
    expect(engine.state).toBe('open');
    expect(engine.stats().space).toMatchObject({ isLow: true, reserveBytes: 40 * MIB });
    await settled(timers, engine.delete(key(1)));
    await settled(timers, engine.deleteRange(key(2), key(3)));
    expect(engine.getSync(key(1))).toBeUndefined();
    await settled(timers, engine.compactRange());
    await settled(timers, engine.close());
  });

  it('not even deletes are taken when a quarter of the reserve is left', async () => {
    const { engine, timers } = await opened(9 * MIB);
    await expect(settled(timers, engine.delete(key(1)))).rejects.toThrow(noSpace);
    await settled(timers, engine.close());
  });

  it('it is told, and told again when there is room, and puts are taken again by themselves', async () => {
    const { engine, disk, timers, told } = await opened(30 * MIB);
    await expect(settled(timers, engine.put(key(1), key(1)))).rejects.toThrow(noSpace);
    timers.advance(1000);
    disk.diskSpace = { freeBytes: 50 * MIB, totalBytes: 1000 * MIB };
    timers.advance(1000);
    await settled(timers, engine.put(key(1), key(1)));
    expect(told.filter(({ type }) => type === 'space')).toMatchObject([
      { isLow: true, freeBytes: 30 * MIB },
      { isLow: false, freeBytes: 50 * MIB },
    ]);
    expect(timers.pendingTimers).toBeLessThanOrEqual(1);
    await settled(timers, engine.close());
  });
});

it('the put that finds room again is not lost when a listener who is told of it writes, too (it was acknowledged, and gone)', async () => {
  const { engine, disk, timers } = await opened(30 * MIB);
  engine.events.subscribe((event) => {
    if (event.type === 'space' && !event.isLow) void engine.put(key(2), key(2));
  });
  disk.diskSpace = { freeBytes: 50 * MIB, totalBytes: 1000 * MIB };
  await settled(timers, engine.put(key(1), key(1)));
  timers.drain();
  expect([1, 2].map((i) => engine.getSync(key(i)))).toEqual([key(1), key(2)]);
  await settled(timers, engine.close());
});

it('a disk that somebody else fills is noticed before the log meets its end', async () => {
  const { engine, disk, timers } = await opened(100 * MIB);
  await settled(timers, engine.put(key(1), key(1)));
  disk.diskSpace = { freeBytes: 1 * MIB, totalBytes: 1000 * MIB };
  timers.advance(1000);
  await expect(settled(timers, engine.put(key(2), key(2)))).rejects.toThrow(noSpace);
  await settled(timers, engine.close());
});

it('a flush that found no room for an hour is done within seconds of there being some', async () => {
  const { engine, disk, timers } = await opened(100 * MIB);
  await settled(timers, engine.put(key(1), Buffer.alloc(1000)));
  let tries = 0;
  disk.onCall = ({ operation, path }) =>
    operation === 'open' && path.endsWith('.sst') && ++tries > 0 ? fileError('ENOSPC', operation, path) : undefined;
  disk.diskSpace = { freeBytes: 100, totalBytes: 1000 * MIB };
  const flushed = engine.flush().catch((error: { code: string }) => error.code);
  timers.drain();
  timers.advance(3_600_000);
  expect(await flushed).toBe('LSM_NO_SPACE');
  expect(engine.stats()).toMatchObject({ sealedMemtables: 1, degraded: expect.stringContaining('failed') });
  expect(tries, 'without room not even a file is made').toBe(0);
  disk.onCall = undefined;
  disk.diskSpace = { freeBytes: 100 * MIB, totalBytes: 1000 * MIB };
  timers.advance(2000);
  expect(engine.stats()).toMatchObject({ sealedMemtables: 0, degraded: undefined });
  await settled(timers, engine.close());
});

const tablesOf = (engine: Engine) => engine.stats().levels.reduce((sum, { tables }) => sum + tables, 0);

it('deletes that were taken are flushed, and give their room back (the flush waited for ever)', async () => {
  const { engine, disk, timers } = await opened(100 * MIB);
  await settled(timers, engine.put(key(1), Buffer.alloc(MIB)));
  await settled(timers, engine.flush());
  disk.diskSpace = { freeBytes: 15 * MIB, totalBytes: 1000 * MIB };
  timers.advance(1000);
  await settled(timers, engine.deleteRange(key(0), key(9)));
  await settled(timers, engine.delete(key(2)));
  const flushed = engine.flush().then(
    () => 'flushed',
    (error: { code: string }) => error.code,
  );
  timers.drain();
  timers.advance(60_000);
  expect(await flushed).toBe('flushed');
  expect(tablesOf(engine)).toBe(0);
  await settled(timers, engine.close());
});

it('hidden tables go while a flush waits for room (it waited for the room that they took)', async () => {
  const { engine, disk, timers } = await opened(100 * MIB);
  await settled(timers, engine.put(key(1), Buffer.alloc(MIB)));
  await settled(timers, engine.flush());
  const snapshot = engine.snapshot();
  await settled(timers, engine.deleteRange(key(0), key(9)));
  await settled(timers, engine.flush());
  await settled(timers, engine.put(key(1), key(1)));
  disk.diskSpace = { freeBytes: 5 * MIB, totalBytes: 1000 * MIB };
  const flushed = engine.flush().catch((error: { code: string }) => error.code);
  timers.drain();
  snapshot.release();
  timers.advance(60_000);
  expect(await flushed).toBe('LSM_NO_SPACE');
  expect(engine.stats().background.excisedTables).toBe(1);
  await settled(timers, engine.close());
});

it('a compaction that is too large for the disk goes on with fewer tables, and deletes give room back (it was tried for ever)', async () => {
  const { disk, timers } = newBench();
  const totalBytes = 1000 * MIB;
  const usedBytes = () => disk.readdir('/db').reduce((sum, name) => sum + (disk.size(`/db/${name}`) ?? 0), 0);
  let capacityBytes = totalBytes;
  const diskSpace = { get: () => ({ freeBytes: capacityBytes - usedBytes(), totalBytes }) };
  Object.defineProperty(disk, 'diskSpace', diskSpace);
  const runner = new InlineRunner({ fileSystem: disk, timers });
  let held: (() => void)[] | undefined = [];
  const tasks: TaskRunner = {
    run: (job, done) => {
      const run = () => runner.run(job, done);
      if (job.type === 'compact' && held !== undefined) held.push(run);
      else run();
    },
    close: () => runner.close(),
  };
  const random = new SeededRandom(1);
  const options = { memtableSizeBytes: 16_384, tableSizeBytes: 16_384, level1SizeBytes: 65_536, writeDelayMaxMs: 0 };
  const engine = await settled(timers, Engine.open('/db', options, { fileSystem: disk, timers, random, tasks }));
  // Below the size for blob files, so that compactions need space for the values.
  const value = Buffer.alloc(996);
  let keys = 0;
  const put = () => {
    for (let at = 0; at < value.length; at += 4) value.writeUInt32LE(random.uint32(), at);
    // Each memtable has keys from all over the range.
    return settled(timers, engine.put(key((keys * 7919) % 10_007), value));
  };
  const level0 = () => engine.stats().levels[0]?.tables;
  for (; (level0() ?? 0) < 50; keys++) await put();
  capacityBytes = usedBytes() + engine.stats().space.reserveBytes;
  const [first] = held;
  held = undefined;
  first?.();
  timers.drain();
  timers.advance(60_000);
  expect(level0()).toBeLessThan(4);
  await expect(put()).rejects.toThrow(noSpace);
  const deletes = new WriteBatch();
  for (let i = 0; i < keys; i += 3) deletes.delete(key((i * 7919) % 10_007));
  await settled(timers, engine.write(deletes));
  timers.advance(60_000);
  await put();
  await settled(timers, engine.close());
});

it('the reserve is at most a tenth of the disk, and follows from the options when none is given', async () => {
  const { disk, timers } = newBench();
  disk.diskSpace = { freeBytes: 50 * MIB, totalBytes: 100 * MIB };
  const dependencies = {
    fileSystem: disk,
    timers,
    random: new SeededRandom(1),
    tasks: new InlineRunner({ fileSystem: disk, timers }),
  };
  const engine = await settled(timers, Engine.open('/db', {}, dependencies));
  expect(engine.stats().space.reserveBytes).toBe(10 * MIB);
  await settled(timers, engine.close());
});

it('flushes deletes while a little more than the reserve is free, and puts are still refused', async () => {
  const { engine, disk, timers } = await opened(39 * MIB);
  disk.diskSpace = { freeBytes: 41.5 * MIB, totalBytes: 1000 * MIB };
  timers.advance(1000);
  await settled(timers, engine.delete(key(1)));
  timers.advance(2000);
  await settled(timers, engine.settled());
  expect(engine.stats().space.isLow).toBe(true);
  expect(engine.stats().background.flushes).toBe(1);
});
