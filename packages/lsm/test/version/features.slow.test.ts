import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { recordedState } from '../../src/checks/inspection.ts';
import type { EngineDependencies } from '../../src/engine-parts.ts';
import { Engine } from '../../src/engine.ts';
import { manifestFileName } from '../../src/file-system/file-names.ts';
import type { EngineOptions } from '../../src/options.ts';
import { nodeTimers } from '../../src/runtime/node-timers.ts';
import { salvage } from '../../src/salvage/salvage.ts';
import { InlineRunner, MemoryFileSystem, SeededRandom } from '../../src/testing/index.ts';
import { FEATURE_NODE_FORMAT_3, withFeatures } from '../../src/version/features.ts';

const MARKED = withFeatures({}, FEATURE_NODE_FORMAT_3);
const KEY = Buffer.from('key');
const DISK = { deferAsync: (completion: () => void) => void setImmediate(completion) };

function dependenciesOf(fileSystem: MemoryFileSystem): EngineDependencies {
  const tasks = new InlineRunner({ fileSystem, timers: nodeTimers });
  return { fileSystem, tasks, timers: nodeTimers, random: new SeededRandom(1) };
}

async function write(disk: MemoryFileSystem, options: EngineOptions, value: string): Promise<void> {
  const engine = await Engine.open('/db', options, dependenciesOf(disk));
  await engine.put(KEY, Buffer.from(value), { durability: 'sync' });
  await engine.close();
}

const featuresIn = (disk: MemoryFileSystem, path = '/db'): number => recordedState(path, disk).state.features;

test('a database gets no feature bit unless its opener asks for one and may write', async () => {
  const disk = new MemoryFileSystem(DISK);
  await write(disk, {}, 'plain');
  await (await Engine.open('/db', { ...MARKED, readOnly: true }, dependenciesOf(disk))).close();
  expect(featuresIn(disk)).toBe(0);
  await write(disk, MARKED, 'marked');
  expect(featuresIn(disk)).toBe(FEATURE_NODE_FORMAT_3);
});

test('a new MANIFEST, a checkpoint and a salvaged copy inherit the bit', async () => {
  const disk = new MemoryFileSystem(DISK);
  await write(disk, MARKED, 'marked');
  const before = recordedState('/db', disk).manifestNumber;
  const engine = await Engine.open('/db', {}, dependenciesOf(disk));
  await engine.compactRange();
  await engine.checkpoint('/checkpoint');
  await engine.close();
  await salvage('/db', '/salvaged', {}, dependenciesOf(disk));
  expect(recordedState('/db', disk).manifestNumber).toBeGreaterThan(before);
  for (const path of ['/db', '/checkpoint', '/salvaged']) expect(featuresIn(disk, path)).toBe(FEATURE_NODE_FORMAT_3);
});

test('after a crash at any call, a directory without the bit holds no write of the opener that sets it', async () => {
  const disk = new MemoryFileSystem(DISK);
  await write(disk, {}, 'plain');
  const images: MemoryFileSystem[] = [];
  const random = new SeededRandom(2);
  disk.onCall = () => {
    for (const mode of ['drop-all', 'keep-all', 'random'] as const) {
      const image = disk.fork(DISK);
      image.crash({ mode, random: () => random.uint32() / 2 ** 32 });
      images.push(image);
    }
    return undefined;
  };
  await write(disk, MARKED, 'marked');
  const states = new Set<string>();
  for (const image of images) {
    const engine = await Engine.open('/db', { readOnly: true }, dependenciesOf(image));
    states.add(`${engine.getSync(KEY)} with features ${featuresIn(image)}`);
    await engine.close();
  }
  expect([...states].sort()).toEqual(['marked with features 1', 'plain with features 0', 'plain with features 1']);
});

test('open and salvage refuse an unknown bit and create nothing', async () => {
  const disk = new MemoryFileSystem(DISK);
  await write(disk, {}, 'plain');
  const file = disk.open(`/db/${manifestFileName(recordedState('/db', disk).manifestNumber)}`, 'read-write');
  const header = Buffer.alloc(36);
  file.read(header, 0);
  header.writeUInt32LE(0x8000, 16);
  header.writeUInt32LE(crc32(header.subarray(0, 32)), 32);
  file.write(header, 0);
  file.close();
  const names = disk.readdir('/db');
  const refusal = { code: 'LSM_INCOMPATIBLE_FORMAT' };
  await expect(Engine.open('/db', {}, dependenciesOf(disk))).rejects.toMatchObject(refusal);
  await expect(salvage('/db', '/salvaged', {}, dependenciesOf(disk))).rejects.toMatchObject(refusal);
  expect([disk.readdir('/'), disk.readdir('/db')]).toEqual([['db'], names]);
});
