import { expect, it } from 'vitest';
import { Engine } from '../../src/engine.ts';
import { fileError } from '../../src/file-system/file-error.ts';
import { nodeTimers } from '../../src/runtime/node-timers.ts';
import type { Timers } from '../../src/runtime/timers.ts';
import { InlineRunner } from '../../src/task-runner/inline-runner.ts';
import { MemoryFileSystem } from '../../src/testing/memory-file-system.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';

const NEEDS_ROOM: readonly string[] = ['write', 'sync', 'rename', 'link', 'mkdir', 'syncDirectory'];
const key = (i: number) => Buffer.from(`k${String(i).padStart(4, '0')}`);
const value = (i: number) => Buffer.alloc(100, `${i} `);
/** Fifty times as fast: a second is 20 ms, the ten seconds until a doubted table is looked at again are 200 ms. */
const timers: Timers = { ...nodeTimers, setTimer: (delayMs, callback) => nodeTimers.setTimer(delayMs / 50, callback) };

it('a table that could not be read for a moment while the disk was full costs no data once there is room', async () => {
  const disk = new MemoryFileSystem({ deferAsync: (completion: () => void) => void setImmediate(completion) });
  const open = () =>
    Engine.open(
      '/db',
      {},
      { fileSystem: disk, timers, random: new SeededRandom(1), tasks: new InlineRunner({ fileSystem: disk, timers }) },
    );
  const before = await open();
  for (let i = 0; i < 300; i++) await before.put(key(i), value(i));
  await before.flush();
  await before.close();
  const tables = () => disk.readdir('/db').filter((name) => name.endsWith('.sst'));
  const table = tables()[0] as string;

  let isUnreadable = false;
  disk.onCall = ({ operation, path }) => {
    if (isUnreadable && operation === 'read' && path.endsWith(table)) return fileError('EIO', operation, path);
    const needsRoom = NEEDS_ROOM.includes(operation) || (operation === 'open' && path.endsWith('.tmp'));
    return needsRoom ? fileError('ENOSPC', operation, path) : undefined;
  };
  const engine = await open();
  expect(engine.state).toBe('full');
  isUnreadable = true;
  expect((await engine.verify()).problems.length).toBe(1);
  disk.onCall = undefined;
  await expect.poll(() => engine.state, { interval: 2 }).toBe('open');
  expect(tables()).toEqual([table]);
  await new Promise<void>((resolve) => timers.setTimer(20_000, resolve));
  expect(tables(), 'tables of the engine, twenty seconds later on its clock').toEqual([table]);
  for (let i = 0; i < 300; i++) expect(engine.getSync(key(i))).toEqual(value(i));
  await engine.close();
});
