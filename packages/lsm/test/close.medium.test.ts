/**
 * Goal: a close at any moment of any call leaves that call with its result or a documented error, never without an answer, and
 * loses nothing; and so do two engines whose files are links of each other. Method: each call, closed after so many turns.
 */
import { describe, expect, it } from 'vitest';
import type { Engine } from '../src/engine.ts';
import { SeededRandom } from '../src/testing/seeded-random.ts';
import { TableBuilder } from '../src/sstable/table-builder.ts';
import { Machine, turns } from './machine.ts';
import { sized } from '../../../test/size.ts';

const TINY = { memtableSizeBytes: 8192, tableSizeBytes: 2048, level1SizeBytes: 4096, level0CompactionTables: 2 };
const KEYS = 300;
const key = (i: number) => Buffer.from(`k${String(i).padStart(4, '0')}`);
const value = (i: number) => Buffer.alloc(60, `${i} `);
const TURNS = sized({ full: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 13, 21, 34, 55], short: [0, 1, 3, 8, 21] });
const OUTCOMES = ['done', 'LSM_CLOSED'];

const CALLS: Record<string, (engine: Engine, machine: Machine) => Promise<unknown>> = {
  put: (engine) => engine.put(key(1), value(1)),
  'put, synced': (engine) => engine.put(key(1), value(1), { durability: 'sync' }),
  'put, synced later': (engine) => engine.put(key(1), value(1), { durability: 'interval' }),
  'many puts': (engine) =>
    Promise.all(Array.from({ length: KEYS }, (_, i) => engine.put(key(i), value(i), { durability: 'sync' }))),
  getMany: (engine) => engine.getMany(Array.from({ length: 5000 }, (_, i) => key(i % KEYS))),
  iterate: async (engine) => {
    for (let round = 0; round < 5; round++) for await (const _ of engine.iterate()) await turns(0);
  },
  flush: (engine) => engine.flush(),
  settled: (engine) => engine.settled(),
  compactRange: (engine) => engine.compactRange(),
  verify: (engine) => engine.verify(),
  checkpoint: (engine) => engine.checkpoint('/copy'),
  ingest: (engine, { disk }) => {
    disk.mkdir('/in');
    const builder = new TableBuilder('/in/t', {}, { fileSystem: disk, random: new SeededRandom(9) });
    for (let i = 0; i < KEYS; i++) builder.put(key(i), value(i));
    builder.finish();
    return engine.ingest(['/in/t']);
  },
};

async function filled(): Promise<[Machine, Engine]> {
  const machine = new Machine();
  const engine = await machine.open(TINY);
  for (let i = 0; i < KEYS; i++) void engine.put(key(i), value(i), { durability: 'memory' });
  return [machine, engine];
}

async function expectWhole(machine: Machine, directory?: string): Promise<void> {
  const engine = await machine.open(TINY, directory);
  using cursor = engine.cursor();
  expect(cursor.nextMany(KEYS + 1)).toEqual(Array.from({ length: KEYS }, (_, i) => [key(i), value(i)]));
  expect((await engine.verify()).problems).toEqual([]);
  await engine.close();
}

describe('a close', () => {
  it.each(Object.keys(CALLS))('during %s', async (name) => {
    for (const turnsBefore of TURNS) {
      const [machine, engine] = await filled();
      let outcome = 'no answer';
      const call = (CALLS[name] as (typeof CALLS)[string])(engine, machine).then(
        () => void (outcome = 'done'),
        (error: { code?: string }) => void (outcome = error.code ?? String(error)),
      );
      await turns(turnsBefore);
      await engine.close();
      await Promise.race([call, turns(200)]);
      expect(OUTCOMES, `after ${turnsBefore} turns`).toContain(outcome);
      await expectWhole(machine);
      if (machine.disk.size('/copy/CURRENT') !== undefined) await expectWhole(machine, '/copy');
    }
  });
});

it.each(['verify', 'ingest'])('a close leaves no file open that %s read (one stayed open)', async (name) => {
  for (let turnsBefore = 0; turnsBefore < 20; turnsBefore++) {
    const [machine, engine] = await filled();
    await engine.put(key(0), value(0), { durability: 'sync' });
    const call = (CALLS[name] as (typeof CALLS)[string])(engine, machine).catch(() => undefined);
    await turns(turnsBefore);
    await engine.close();
    await call;
    expect(machine.disk.openFiles, `closed after ${turnsBefore} turns`).toBe(0);
  }
});

it('an engine and the one of its checkpoint share files and nothing else, and so does the checkpoint of that', async () => {
  const [machine, engine] = await filled();
  await engine.checkpoint('/copy');
  await engine.close();
  const copy = await machine.open(TINY, '/copy');
  await copy.checkpoint('/copy/of-the-copy');
  for (let i = 0; i < KEYS; i++) await copy.put(key(i), Buffer.from('another'));
  await copy.compactRange();
  await copy.deleteRange(key(0), key(KEYS));
  await copy.compactRange();
  await copy.close();
  await expectWhole(machine);
  await expectWhole(machine, '/copy/of-the-copy');
});

it('a write that is synced by the close is answered, however many memtables wait for their flush', async () => {
  for (const turnsBefore of [0, 1, 2, 3, 5, 8, 13]) {
    const machine = new Machine();
    const engine = await machine.open({ memtableSizeBytes: 4096, sealedMemtablesMax: 1 });
    let answered = 0;
    const count = 200;
    for (let i = 0; i < count; i++)
      void engine.put(Buffer.from(`k${i}`), Buffer.alloc(200), { durability: 'sync' }).then(
        () => answered++,
        () => answered++,
      );
    await turns(turnsBefore);
    await engine.close();
    await turns(300);
    expect(answered, `closed after ${turnsBefore} turns`).toBe(count);
  }
});
