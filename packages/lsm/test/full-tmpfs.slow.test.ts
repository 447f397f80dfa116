/** The same as full-disk.medium.test.ts on a real file system, a tmpfs of its own: the LOCK file cannot be written there at first either. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { sized } from '../../../test/size.ts';

const MEMTABLE_SIZES = sized({ full: [1 << 20, 1 << 22, 1 << 26], short: [1 << 22] });
const IN_NAMESPACE = ['--user', '--map-root-user', '--mount', 'sh', '-c'];
const mount = (bytes: number) => `mount -t tmpfs -o size=${bytes} tmpfs "$0" && exec "$@"`;
const canMount = spawnSync('unshare', [...IN_NAMESPACE, mount(4_000_000), tmpdir(), 'true']).status === 0;

const SCRIPT = `
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
const { Engine } = await import(process.argv[1]);
const [path, ballast] = [process.argv[2] + '/db', process.argv[2] + '/ballast'];
const key = Buffer.from('k');
const told = [];
const before = await Engine.open(path);
await before.put(key, Buffer.from('v'), { durability: 'sync' });
await before.close();
try { writeFileSync(ballast, Buffer.alloc(8_000_000)); } catch (error) { told.push(error.code); }
const engine = await Engine.open(path);
told.push(engine.state, String(engine.getSync(key)), existsSync(path + '/LOCK'));
await engine.put(key, key).catch((error) => told.push(error.code));
await Engine.open(path).catch((error) => told.push(error.code));
rmSync(ballast);
while (engine.state === 'full') await setTimeout(20);
await engine.put(key, Buffer.from('w'), { durability: 'sync' });
told.push(engine.state, String(engine.getSync(key)), existsSync(path + '/LOCK'));
await engine.close();
console.log(JSON.stringify(told));
`;

/** Writes faster than anybody looks at the disk, until it is refused again and again; then reads all that was taken. */
const FILLING = `
import { randomBytes } from 'node:crypto';
const { Engine } = await import(process.argv[1]);
const engine = await Engine.open(process.argv[2] + '/db', { memtableSizeBytes: Number(process.argv[3]) });
const taken = [];
const codes = new Set();
for (let round = 0, refused = 0; refused < 200; round++) {
  const keys = Array.from({ length: 8 }, (_, i) => Buffer.from('k' + round + ':' + i));
  await Promise.all(keys.map(async (key) => {
    try { await engine.put(key, randomBytes(60_000)); taken.push(key); } catch (error) { codes.add(error.code); refused++; }
  }));
}
await engine.settled().catch((error) => { if (error.code !== 'LSM_NO_SPACE') throw error; });
await engine.delete(taken.pop());
const lost = taken.filter((key) => engine.getSync(key)?.length !== 60_000).length;
console.log(JSON.stringify({ state: engine.state, codes: [...codes], lost, taken: taken.length }));
await engine.close();
`;

/** Fills the disk, deletes all keys, and waits until there is room again. */
const EMPTYING = `
import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
const { Engine } = await import(process.argv[1]);
const engine = await Engine.open(process.argv[2] + '/db', { memtableSizeBytes: Number(process.argv[3]) });
const keys = [];
const put = (i) => engine.put(Buffer.from('k' + i), randomBytes(10_000)).then(() => true, () => false);
for (let i = 0; await put(i); i++) keys.push(i);
await Promise.all(keys.map((i) => engine.delete(Buffer.from('k' + i))));
let tries = 0;
while (!(await put(0)) && tries++ < 200) await setTimeout(100);
console.log(JSON.stringify({ state: engine.state, isWritable: tries < 200 }));
await engine.close();
`;

/** Fills the disk with tables that all overlap, shrinks every fourth value, and compacts. */
const SHRINKING = `
import { randomBytes } from 'node:crypto';
import { statfsSync } from 'node:fs';
const { Engine, WriteBatch } = await import(process.argv[1]);
const sizes = { memtableSizeBytes: 200_000, tableSizeBytes: 50_000, level0CompactionTables: 100, level0TablesMax: 300 };
const engine = await Engine.open(process.argv[2] + '/db', { ...sizes, spaceReserveBytes: 2_000_000, writeDelayMaxMs: 0 });
const keys = [];
const put = (key) => engine.put(key, randomBytes(10_000)).then(() => keys.push(key), () => 0);
for (let i = 0; i < 300; i++) await put(randomBytes(8));
await engine.flush();
const free = () => { const { bavail, bsize } = statfsSync(process.argv[2]); return bavail * bsize; };
(await import('node:fs')).writeFileSync(process.argv[2] + '/ballast', Buffer.alloc(free() - 1_900_000));
for (const key of keys.filter((_, i) => i % 4 === 0)) {
  const batch = new WriteBatch().put(key, 'x');
  batch.countAsDeletes();
  await engine.write(batch);
}
await engine.compactRange();
await engine.close();
console.log(JSON.stringify({ isFreed: free() > 2_200_000 }));
`;

function runOn(bytes: number, script: string, ...args: string[]): unknown {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-full-'));
  try {
    const index = new URL('../src/index.ts', import.meta.url).href;
    const node = [process.execPath, '--conditions=source', '--input-type=module', '-e', script, index, directory];
    const command = [...IN_NAMESPACE, mount(bytes), directory, ...node, ...args];
    const { stdout, stderr } = spawnSync('unshare', command, { encoding: 'utf8', timeout: 60_000 });
    expect(stderr).toBe('');
    return JSON.parse(stdout);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

describe.skipIf(!canMount)('on a small tmpfs', () => {
  it('an engine that was closed opens though it is full, is locked, and goes on', () => {
    expect(runOn(4_000_000, SCRIPT)).toEqual([
      ...['ENOSPC', 'full', 'v', false, 'LSM_NO_SPACE', 'LSM_LOCKED'],
      ...['open', 'w', true],
    ]);
  });

  it('a compaction of everything frees space, although no whole level fits beside itself', () => {
    expect(runOn(20_000_000, SHRINKING)).toEqual({ isFreed: true });
  });

  it.each(MEMTABLE_SIZES)('that is filled at full speed the log never meets its end: memtable %i', (size) => {
    const result = runOn(50_000_000, FILLING, String(size)) as { taken: number };
    expect(result).toMatchObject({ state: 'open', codes: ['LSM_NO_SPACE'], lost: 0 });
    // A compaction that is under way just then takes up to half of the room.
    expect(result.taken * 60_000).toBeGreaterThan(20_000_000);
  });

  it.each(MEMTABLE_SIZES)('that was filled deletes make room, memtable %i', (size) => {
    expect(runOn(60_000_000, EMPTYING, String(size))).toEqual({ state: 'open', isWritable: true });
  });
});
