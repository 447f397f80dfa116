/** Goal: of a damaged directory everything that can be read is saved, and everything that cannot is named. */
import { describe, expect, it } from 'vitest';
import type { Engine } from '../src/engine.ts';
import { fileError } from '../src/file-system/file-error.ts';
import { tableFileName } from '../src/file-system/file-names.ts';
import { recordedState } from '../src/checks/inspection.ts';
import { nodeTimers } from '../src/runtime/node-timers.ts';
import { salvage } from '../src/salvage/salvage.ts';
import { SeededRandom } from '../src/testing/seeded-random.ts';
import { InlineRunner } from '../src/task-runner/inline-runner.ts';
import { Machine } from './machine.ts';
import { readFile, writeFile } from './memory-disk.ts';

const OPTIONS = { memtableSizeBytes: 16384, tableSizeBytes: 8192, level1SizeBytes: 32768, blockSizeBytes: 512 };
const key = (i: number) => Buffer.from(`k${String(i).padStart(5, '0')}`);

async function made(): Promise<Machine> {
  const machine = new Machine();
  const engine = await machine.open({ ...OPTIONS, mergeOperatorName: 'uint32-add' });
  for (let i = 0; i < 2000; i++) await engine.put(key(i), Buffer.from(`old ${i}`), { durability: 'memory' });
  await engine.flush();
  await engine.settled();
  await engine.deleteRange(key(100), key(200));
  for (let i = 0; i < 2000; i += 10) await engine.put(key(i), Buffer.from(`new ${i}`), { durability: 'memory' });
  const one = Buffer.from([1, 0, 0, 0]);
  await engine.merge(Buffer.from('sum'), one);
  await engine.merge(Buffer.from('sum'), one, { durability: 'sync' });
  machine.crash('keep-all');
  return machine;
}

function expected(i: number): string | undefined {
  if (i % 10 === 0) return `new ${i}`;
  return i >= 100 && i < 200 ? undefined : `old ${i}`;
}

async function saved(machine: Machine) {
  const { disk } = machine;
  const runner = new InlineRunner({ fileSystem: disk, timers: nodeTimers });
  const dependencies = { fileSystem: disk, random: new SeededRandom(5), timers: nodeTimers, tasks: runner };
  const options = { engine: { ...OPTIONS, mergeOperatorName: 'uint32-add' } };
  const report = await salvage('/db', '/saved', options, dependencies);
  const engine = await machine.open({ ...OPTIONS, mergeOperatorName: 'uint32-add' }, '/saved');
  return { report, engine };
}

/** Keys whose value is not what it was. */
function wrong(engine: Engine): number[] {
  const found: number[] = [];
  for (let i = 0; i < 2000; i++) if (engine.getSync(key(i))?.toString() !== expected(i)) found.push(i);
  return found;
}

/** One that the MANIFEST lists: others may be there that are still to be removed. */
function liveTable({ disk }: Machine): string {
  const { state } = recordedState('/db', disk);
  return tableFileName(state.version.tables()[0]?.number as number);
}

describe('salvage', () => {
  it('of a whole directory loses nothing, its log included, and leaves it as it is', async () => {
    const machine = await made();
    const names = machine.disk.readdir('/db');
    const { report, engine } = await saved(machine);
    expect(report).toMatchObject({ manifestRead: true, losses: [], logRecordsLost: 0, entries: 1911 });
    expect(wrong(engine)).toEqual([]);
    expect(engine.getSync(Buffer.from('sum'))?.readUInt32LE(0)).toBe(2);
    expect(machine.disk.readdir('/db').filter((name) => name !== 'LOCK')).toEqual(
      names.filter((name) => name !== 'LOCK'),
    );
    await engine.close();
  });

  it('goes round a damaged block and names the keys that were in it', async () => {
    const machine = await made();
    const name = liveTable(machine);
    const bytes = readFile(machine.disk, `/db/${name}`);
    bytes[1000] = (bytes[1000] as number) ^ 1;
    writeFile(machine.disk, `/db/${name}`, bytes);
    const { report, engine } = await saved(machine);
    expect(report.losses).toMatchObject([{ file: name, error: { code: 'LSM_CORRUPTION' } }]);
    const { after, upTo } = report.losses[0]!;
    const lost = wrong(engine);
    expect(lost.length).toBeGreaterThan(0);
    for (const i of lost) {
      if (after !== undefined) expect(key(i).compare(after)).toBeGreaterThan(0);
      if (upTo !== undefined) expect(key(i).compare(upTo)).toBeLessThan(0);
    }
    await engine.close();
  });

  it('goes on without a table that is gone', async () => {
    const machine = await made();
    const name = liveTable(machine);
    machine.disk.unlink(`/db/${name}`);
    const { report, engine } = await saved(machine);
    expect(report.losses).toMatchObject([{ file: name, error: { code: 'LSM_IO' } }]);
    for (const i of wrong(engine)) {
      expect(key(i).compare(report.losses[0]!.after!)).toBeGreaterThanOrEqual(0);
      expect(key(i).compare(report.losses[0]!.upTo!)).toBeLessThanOrEqual(0);
    }
    await engine.close();
  });

  it('fails while the process may open no more files, and does not take that for damage (a sound table was left out)', async () => {
    const machine = await made();
    const { disk } = machine;
    const name = liveTable(machine);
    disk.onCall = ({ operation, path }) =>
      operation === 'open' && path === `/db/${name}` ? fileError('EMFILE', operation, path) : undefined;
    await expect(saved(machine)).rejects.toMatchObject({ code: 'LSM_IO', cause: { code: 'EMFILE' } });
    disk.onCall = undefined;
    const { report, engine } = await saved(machine);
    expect(report).toMatchObject({ losses: [], entries: 1911 });
    await engine.close();
  });

  it('takes all tables and logs that are there when the MANIFEST is lost', async () => {
    const machine = await made();
    const manifest = machine.disk.readdir('/db').find((name) => name.startsWith('MANIFEST')) as string;
    const bytes = readFile(machine.disk, `/db/${manifest}`);
    bytes[40] = (bytes[40] as number) ^ 1;
    writeFile(machine.disk, `/db/${manifest}`, bytes);
    const { report, engine } = await saved(machine);
    expect(report).toMatchObject({ manifestRead: false, losses: [{ file: manifest }] });
    expect(wrong(engine)).toEqual([]);
    expect(engine.getSync(Buffer.from('sum'))?.readUInt32LE(0)).toBe(2);
    await engine.close();
  });

  it('saves every key, wherever the MANIFEST is cut off', async () => {
    const written = async () => {
      const machine = new Machine();
      const engine = await machine.open({ mergeOperatorName: 'uint32-add' });
      for (let i = 0; i < 4; i++) {
        await engine.put(key(i), 'value');
        if (i < 3) await engine.flush();
      }
      await engine.compactRange();
      await engine.put(key(4), 'value');
      await engine.close();
      const path = `/db/${machine.disk.readdir('/db').find((name) => name.startsWith('MANIFEST'))}`;
      return { machine, path, bytes: readFile(machine.disk, path) };
    };
    for (let length = (await written()).bytes.length; length > 0; length -= 17) {
      const { machine, path, bytes } = await written();
      writeFile(machine.disk, path, bytes.subarray(0, length));
      const { report, engine } = await saved(machine);
      expect(report.entries, `cut at ${length}`).toBe(5);
      expect(report.losses.map(({ file }) => `/db/${file}`)).toEqual(report.manifestRead ? [] : [path]);
      await engine.close();
    }
  });

  it('is refused while the directory is open, and into one that is not empty', async () => {
    const machine = new Machine();
    const engine = await machine.open();
    const { disk } = machine;
    const dependencies = { fileSystem: disk, random: new SeededRandom(5) };
    await expect(salvage('/db', '/to', {}, dependencies)).rejects.toThrow(
      expect.objectContaining({ code: 'LSM_LOCKED' }),
    );
    await engine.close();
    await expect(salvage('/db', '/db', {}, dependencies)).rejects.toThrow(
      expect.objectContaining({ code: 'LSM_OPTIONS' }),
    );
  });

  it('names a log that is missing, and one that ends before what was durable', async () => {
    for (const harm of ['missing', 'cut'] as const) {
      const machine = new Machine();
      const made = await machine.open({ ...OPTIONS, mergeOperatorName: 'uint32-add' });
      await made.put(key(1), Buffer.from('1'));
      await made.put(key(2), Buffer.from('2'));
      await made.close();
      const name = machine.disk.readdir('/db').find((found) => found.endsWith('.log')) as string;
      const bytes = readFile(machine.disk, `/db/${name}`);
      machine.disk.unlink(`/db/${name}`);
      // Behind the first batch.
      if (harm === 'cut') writeFile(machine.disk, `/db/${name}`, bytes.subarray(0, 130));
      const { report, engine } = await saved(machine);
      expect(report.losses.map(({ file }) => file)).toEqual([name]);
      expect(report.entries).toBe(harm === 'cut' ? 1 : 0);
      await engine.close();
    }
  });
});
