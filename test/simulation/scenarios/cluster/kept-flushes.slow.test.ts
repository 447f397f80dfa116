/** `--keep-flushed`: the checkpoints are read from the simulated disks, as a restore would read them. */
import { MemoryFileSystem } from '@kvd/lsm/testing';
import { describe, expect, it } from 'vitest';
import { BackupReader } from '../../../../packages/node/src/backup/readers/backup-reader.ts';
import type { FlushNote } from '../../../../packages/node/src/backup/flush-notes.ts';
import { readableNames } from '../../../../packages/node/src/runtime/files.ts';
import type { Settings } from '../../swarm.ts';
import { textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const KEEP_MS = 40_000;
const KEYS = Array.from({ length: 12 }, (_, i) => `key${i}`).sort();

let scenario: DatabaseScenario;

async function start(settings: Partial<Settings> = {}): Promise<readonly Machine[]> {
  scenario = await DatabaseScenario.start({ mode: 'sloppy', keepFlushedMs: KEEP_MS, ...settings });
  await scenario.wait(3000);
  return scenario.cluster.machines;
}

async function send(database: number, ...args: string[]): Promise<string> {
  const first = scenario.machine(0);
  return textOf(await (database === 0 ? scenario.send(first, ...args) : scenario.command(first, ...args)));
}

async function fill(database: number, keys = KEYS): Promise<void> {
  for (const key of keys) expect(await send(database, 'SET', key, `${key}.`)).toContain('OK');
}

const notesOf = (machine: Machine): readonly FlushNote[] => machine.node.services.checkpoints.flushes.notes;
const keptOn = (machine: Machine): readonly FlushNote[] =>
  notesOf(machine).filter(({ folder }) => folder !== undefined);
const diskOf = (machine: Machine) => machine.disk.fileSystemOf({ alive: true });
const filesOn = (machine: Machine): readonly string[] =>
  readableNames(diskOf(machine), '/data/flushed').flatMap((folder) =>
    diskOf(machine).readdir(`/data/flushed/${folder}`),
  );

async function keysIn(machine: Machine, note = keptOn(machine)[0]): Promise<readonly string[]> {
  const [path, copy] = [
    `/data/flushed/${note.folder}`,
    new MemoryFileSystem({ deferAsync: (done) => queueMicrotask(done) }),
  ];
  copy.mkdir(path);
  for (const name of diskOf(machine).readdir(path)) {
    const file = diskOf(machine).open(`${path}/${name}`, 'read');
    const bytes = Buffer.alloc(file.size());
    file.read(bytes, 0);
    file.close();
    copy.open(`${path}/${name}`, 'create').write(bytes, 0);
  }
  await using reader = await BackupReader.open(note.database === 0 ? [path] : [], note.timeMs, copy);
  if (note.database === 1) await reader.addDatabase(1, path, copy, note.shard === undefined ? undefined : [note]);
  reader.rewindTo(note);
  return Array.from(reader.keys({ prefixes: [], database: undefined }), ({ key }) => String(key)).sort();
}

describe.each([
  ['an always-writable database', 0],
  ['a consistent database', 1],
])('%s', (_, database) => {
  async function flushed(): Promise<readonly Machine[]> {
    const machines = await start();
    await fill(database);
    expect(await send(database, 'FLUSHDB')).toContain('OK');
    await fill(database, ['later']);
    await scenario.wait(1000);
    return machines;
  }

  it('keeps what was flushed through a restart, until it expires', async () => {
    const machines = await flushed();
    await scenario.restart(machines[0]);
    expect(await send(database, 'DBSIZE')).toBe('1');
    expect(await send(0, 'INFO', 'persistence')).toMatch(/kept_flushes:1\D+kept_flushes_bytes:[1-9]/);
    for (const machine of machines) {
      expect(keptOn(machine)).toMatchObject([{ id: keptOn(machines[0])[0].id, keys: KEYS.length, isFit: true }]);
      expect(await keysIn(machine)).toEqual(KEYS);
    }
    await scenario.wait(KEEP_MS);
    expect([...machines.flatMap(filesOn), ...machines.flatMap(notesOf)]).toEqual([]);
  });

  it('loses nothing when the power fails before, during or right after the checkpoint', async () => {
    const [first, , victim] = await start();
    const moments = [() => notesOf(victim), () => filesOn(victim), () => keptOn(victim)];
    for (const [round, observe] of moments.entries()) {
      await fill(database);
      await scenario.wait(500);
      const before = observe().length;
      if (database === 0) scenario.begin(first, 'FLUSHDB');
      else void scenario.client(first, (link) => link.send([['FLUSHDB']]));
      await scenario.eventually(() => observe().length > before);
      await scenario.restart(victim);
      await scenario.wait(6000);
      expect(await keysIn(victim, keptOn(victim)[round])).toEqual(KEYS);
      expect(keptOn(victim)).toHaveLength(round + 1);
    }
  });

  it('deletes nothing while the checkpoint has to be tried again', async () => {
    const [, , machine] = await start();
    await fill(database);
    const disk = diskOf(machine);
    disk.link = () => {
      throw Object.assign(new Error('EIO'), { code: 'EIO' });
    };
    await send(database, 'FLUSHDB');
    await scenario.wait(1500);
    expect(keptOn(machine)).toEqual([]);
    delete disk.link;
    await scenario.wait(1500);
    expect(await keysIn(machine)).toEqual(KEYS);
    expect(await send(0, 'INFO', 'kvd')).toContain('swept_databases_pending:0');
  });

  it('does not let repeated flushes push out the one that removed the data', async () => {
    const [first] = await flushed();
    for (let i = 0; i < 16; i++) {
      if (i < 8) await fill(database, [`stray${i}`]);
      await send(database, 'FLUSHDB');
      await scenario.wait(300);
    }
    expect(keptOn(first).map(({ keys }) => keys)).toEqual([KEYS.length, 1, 1, 1]);
    expect(await keysIn(first)).toEqual(KEYS);
    expect(await keysIn(first, keptOn(first)[3])).toEqual(['stray7']);
  });

  it('gives checkpoints up before the disk refuses writes, and still flushes', async () => {
    const machines = await flushed();
    for (const { disk } of machines) disk.setFreeShare(0.25);
    await scenario.wait(1500);
    await fill(database);
    await send(database, 'FLUSHDB');
    await scenario.wait(3000);
    expect(machines.flatMap(filesOn)).toEqual([]);
    expect(await send(0, 'INFO')).toMatch(/kept_flushes_dropped:2.*swept_databases_pending:0/s);
    await fill(database);
    await scenario.settle();
  });

  it('removes the checkpoints at a start without the setting', async () => {
    const [first] = await flushed();
    Object.assign(scenario.cluster.settings, { keepFlushedMs: 0 });
    await scenario.restart(first);
    await scenario.wait(1000);
    expect([...filesOn(first), ...notesOf(first)]).toEqual([]);
  });
});

it('a member that learns of the flush late keeps the writes and hints that it has acknowledged meanwhile', async () => {
  const [first, second, late] = await start({ n: 1, r: 1, w: 1 });
  scenario.begin(first, 'FLUSHDB');
  first.disk.duringNextSync(() => scenario.cut([late], [first, second]));
  await scenario.wait(8000);
  expect([notesOf(second).length, notesOf(late).length]).toEqual([1, 0]);
  for (const key of KEYS) expect(textOf(await scenario.send(late, 'SET', key, `${key}.`))).toContain('OK');
  expect(late.node.services.stats().hintsPending).not.toEqual({});
  scenario.network.mendAll();
  await scenario.eventually(() => keptOn(late).length > 0);
  expect(await keysIn(late)).toEqual(KEYS);
});

it('a member with a new disk does not claim that it held nothing', async () => {
  const [, , machine] = await start();
  await fill(0);
  await send(0, 'FLUSHDB');
  await scenario.restart(machine, 'empty');
  await scenario.wait(5000);
  expect(notesOf(machine).filter(({ isFit }) => isFit)).toEqual([]);
});

it('a change of the layout waits for the checkpoint of a flush', async () => {
  const machines = await start({ shards: 2 });
  await fill(1);
  expect([await send(1, 'FLUSHDB'), await send(1, 'KVD.DATABASE', 'SET', '1', 'SPREAD')].join()).toMatch(/OK.*OK/);
  await scenario.wait(1000);
  expect(new Set(machines.flatMap(keptOn).map(({ shard }) => shard))).toEqual(new Set([0, 1]));
});

it('a consistent database keeps the writes that share a log entry with its flushes', async () => {
  const [first] = await start();
  const commands = [['SET', 'a', '1'], ['FLUSHDB'], ['SET', 'b', '1'], ['FLUSHDB'], ['SET', 'c', '1']];
  await scenario.finish(scenario.client(first, (link) => link.send([['MULTI'], ...commands, ['EXEC']])));
  await scenario.wait(1000);
  expect(await Promise.all(keptOn(first).map((note) => keysIn(first, note)))).toEqual([['a'], ['b']]);
  expect(await send(1, 'DBSIZE')).toBe('1');
});

it('keeps all shards of a flush in one checkpoint, through more flushes and a restart', async () => {
  const machines = await start({ shards: 16 });
  await fill(1);
  for (let i = 0; i < 6; i++) expect(await send(1, 'FLUSHDB')).toContain('OK');
  await scenario.wait(1000);
  await scenario.restart(machines[0]);
  const kept = keptOn(machines[0]);
  expect(new Set(kept.map(({ id, folder }) => `${id} ${folder}`)).size).toBe(1);
  expect(notesOf(machines[0]).filter(({ id }) => id === kept[0].id)).toHaveLength(16);
  expect((await Promise.all(kept.map((note) => keysIn(machines[0], note)))).flat().sort()).toEqual(KEYS);
});
