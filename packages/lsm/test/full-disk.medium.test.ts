/**
 * Goal: an engine whose disk is full when it is opened reads all there is, refuses writes, and goes on by itself once there is
 * room; nothing is lost by it, whenever the disk became full and whatever happens meanwhile.
 */
import { describe, expect, it } from 'vitest';
import type { Engine } from '../src/engine.ts';
import type { FileCall } from '../src/testing/memory-file.ts';
import { fileError } from '../src/file-system/file-error.ts';
import { Machine, timerRounds, turns } from './machine.ts';

const TINY = { memtableSizeBytes: 16_384, tableSizeBytes: 4096, level1SizeBytes: 8192, level0CompactionTables: 2 };
const KEYS = 300;
const text = (value: string) => Buffer.from(value);
const key = (i: number) => text(`k${String(i).padStart(4, '0')}`);
const value = (i: number) => Buffer.alloc(100, `${i} `);
const noSpace = expect.objectContaining({ code: 'LSM_NO_SPACE' });
const NEEDS_ROOM: readonly string[] = ['write', 'sync', 'rename', 'link', 'mkdir', 'syncDirectory'];

function fill(machine: Machine, isFull: (call: FileCall) => boolean = () => true): void {
  machine.disk.onCall = (call) => {
    const needsRoom = NEEDS_ROOM.includes(call.operation) || (call.operation === 'open' && call.path.endsWith('.tmp'));
    return needsRoom && isFull(call) ? fileError('ENOSPC', call.operation, call.path) : undefined;
  };
}

/** Keys in tables, and in logs that are in no table; killed. */
async function killed(): Promise<Machine> {
  const machine = new Machine();
  const engine = await machine.open(TINY);
  for (let i = 0; i < KEYS / 2; i++) await engine.put(key(i), value(i));
  await engine.flush();
  await engine.settled();
  for (let i = KEYS / 2; i < KEYS; i++) await engine.put(key(i), value(i), { durability: 'sync' });
  machine.crash('keep-all');
  return machine;
}

function expectWhole(engine: Engine): void {
  using cursor = engine.cursor();
  for (let i = 0; i < KEYS; i++) {
    expect(cursor.next()).toBe(true);
    expect(cursor.key).toEqual(key(i));
    expect(cursor.value).toEqual(value(i));
    expect(engine.getSync(key(i))).toEqual(value(i));
  }
  expect(cursor.next()).toBe(false);
}

async function resumed(engine: Engine): Promise<void> {
  for (let i = 0; i < 2000 && engine.state === 'full'; i++) await turns(1);
  await expect.poll(() => engine.state, { interval: 1 }).toBe('open');
}

describe('a disk that is full when the engine is opened', () => {
  it('is read, refuses writes, keeps its logs, and is written to once there is room', async () => {
    const machine = await killed();
    fill(machine);
    const before = machine.disk.readdir('/db').filter((name) => name !== 'LOCK');
    const engine = await machine.open(TINY);
    expect(engine.state).toBe('full');
    expect(engine.recovery.tailDoubt).toBe(true);
    expectWhole(engine);
    await expect(engine.put(key(1), text('v'))).rejects.toThrow(noSpace);
    await expect(engine.delete(key(1), { durability: 'memory' })).rejects.toThrow(noSpace);
    for (const call of [() => engine.flush(), () => engine.compactRange(), () => engine.checkpoint('/copy')])
      await expect(call()).rejects.toThrow(noSpace);
    expect((await engine.verify()).problems).toEqual([]);
    expect(machine.disk.readdir('/db').filter((name) => name !== 'LOCK')).toEqual(before);
    const told: string[] = [];
    engine.events.subscribe(({ type }) => void told.push(type));
    machine.disk.onCall = undefined;
    await resumed(engine);
    expect(told).toContain('resumption');
    await engine.put(text('new'), text('v'), { durability: 'sync' });
    machine.crash('drop-all');
    const next = await machine.open(TINY);
    expect(next.getSync(text('new'))).toEqual(text('v'));
    await next.delete(text('new'));
    expectWhole(next);
    await next.close();
  });

  it('a snapshot and a cursor from before there was room show their state while all tables are replaced', async () => {
    const machine = await killed();
    fill(machine);
    const engine = await machine.open({ ...TINY, openTablesMax: 2, blockCacheSizeBytes: 0 });
    using snapshot = engine.snapshot();
    const cursor = engine.cursor();
    for (let i = 0; i < 10; i++) expect(cursor.next()).toBe(true);
    machine.disk.onCall = undefined;
    await resumed(engine);
    for (let i = 0; i < KEYS; i++) await engine.put(key(i), text('newer'));
    await engine.compactRange();
    await engine.settled();
    for (let i = 10; i < KEYS; i++) {
      expect(cursor.next()).toBe(true);
      expect(cursor.value).toEqual(value(i));
      expect(engine.getSync(key(i), { snapshot })).toEqual(value(i));
      expect(engine.getSync(key(i))).toEqual(text('newer'));
    }
    expect(engine.stats().versionsHeld).toBeGreaterThan(1);
    cursor.close();
    expect(engine.stats().versionsHeld).toBe(1);
    await engine.close();
  });

  it('whichever call of the open is the first without room, nothing is lost, then or later', async () => {
    const whole = await killed();
    let full = 0;
    for (let at = 0; ; at += 1 + (at >> 3)) {
      const machine = new Machine(2, whole.disk);
      let call = 0;
      fill(machine, () => call++ >= at);
      const engine = await machine.open(TINY);
      if (engine.state !== 'full') {
        machine.crash('keep-all');
        break;
      }
      full++;
      expectWhole(engine);
      machine.disk.onCall = undefined;
      await resumed(engine);
      machine.crash('drop-all');
      const next = await machine.open(TINY);
      expectWhole(next);
      machine.crash('keep-all');
    }
    expect(full).toBeGreaterThan(10);
  });

  it('what a try has made goes again, so that many tries take no more room than one', async () => {
    const machine = await killed();
    fill(machine, ({ path }) => path.includes('MANIFEST'));
    const before = machine.disk.readdir('/db').filter((name) => name !== 'LOCK');
    const engine = await machine.open(TINY);
    await timerRounds(30);
    await engine.close();
    expect(machine.disk.readdir('/db').filter((name) => name !== 'LOCK')).toEqual(before);
  });

  it('tries that find no room leave no file open (each left its log)', async () => {
    const machine = await killed();
    let tries = 0;
    fill(machine, ({ operation, path }) => operation === 'write' && path.endsWith('.log') && tries++ >= 0);
    const engine = await machine.open(TINY);
    expect(engine.state).toBe('full');
    await turns(5);
    const [openBefore, triesBefore] = [machine.disk.openFiles, tries];
    while (tries < triesBefore + 10) await turns(1);
    await turns(5);
    expect(machine.disk.openFiles - openBefore).toBeLessThan(3);
    await engine.close();
    expect(machine.disk.openFiles).toBe(0);
  });

  it('a try that may open no more files is not the last (the engine had failed)', async () => {
    const machine = await killed();
    fill(machine);
    const engine = await machine.open(TINY);
    let hits = 0;
    machine.disk.onCall = ({ operation, path }) =>
      operation === 'open' && hits++ < 3 ? fileError('EMFILE', operation, path) : undefined;
    await resumed(engine);
    expect(hits).toBeGreaterThan(3);
    expectWhole(engine);
    await engine.close();
  });

  it('what a try has made goes again, if later, where no file can be opened to look for it (each try left its tables)', async () => {
    const machine = await killed();
    fill(machine);
    const engine = await machine.open(TINY);
    const tables = () => machine.disk.readdir('/db').filter((name) => name.endsWith('.sst')).length;
    const before = tables();
    let tries = 0;
    let refused = 0;
    machine.disk.onCall = ({ operation, path }) => {
      if (operation === 'write' && path.endsWith('.sst') && refused === 0) {
        tries++;
        // The table is read again, and then CURRENT.
        refused = 2;
      }
      if (operation !== 'open' || refused === 0) return undefined;
      refused--;
      return fileError('EMFILE', operation, path);
    };
    while (tries < 10) await turns(1);
    machine.disk.onCall = undefined;
    expect(tables()).toBeLessThan(before + 3);
    await resumed(engine);
    await engine.close();
  });

  it('it is closed while it waits, and while it is being opened again', async () => {
    for (let turnsBefore = 0; turnsBefore < 40; turnsBefore += 3) {
      const machine = await killed();
      fill(machine);
      const engine = await machine.open(TINY);
      machine.disk.onCall = undefined;
      await timerRounds(1);
      await turns(turnsBefore);
      const wasFull = engine.state === 'full';
      await engine.close();
      expect(() => engine.getSync(key(1))).toThrow(expect.objectContaining({ code: 'LSM_CLOSED' }));
      const next = await machine.open(TINY);
      expect(next.recovery.tailDoubt, 'who was told could not write it down').toBe(wasFull);
      expectWhole(next);
      await next.close();
    }
  });

  it('a new directory is refused', async () => {
    const machine = new Machine();
    machine.disk.mkdir('/db');
    fill(machine);
    await expect(machine.open(TINY)).rejects.toThrow(noSpace);
    machine.disk.onCall = undefined;
    await (await machine.open(TINY)).close();
  });
});
