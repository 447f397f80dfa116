import { expect, test } from 'vitest';
import { type Engine, partsOf } from '../../src/engine.ts';
import { TABLES_OPENED_MAX } from '../../src/recovery/recovery.ts';
import { CARRIED_BYTES_MIN } from '../../src/recovery/replay.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { DIRECTORY, Machine, turns } from '../machine.ts';

const OPTIONS = { memtableSizeBytes: CARRIED_BYTES_MIN, mergeOperatorName: 'uint32-add' } as const;
const BATCHES = 12;
const VALUE = Buffer.alloc(CARRIED_BYTES_MIN / 8, 'v');

/** A killed process has left two logs. Each batch counts itself, so one that is replayed twice shows. */
async function killed(): Promise<Machine> {
  const machine = new Machine();
  const engine = await machine.open(OPTIONS);
  await engine.put('in a table', VALUE);
  await engine.flush();
  machine.onJob = () => {};
  for (let i = 0; i < BATCHES; i++) {
    const batch = new WriteBatch().put(`key${i}`, VALUE).merge('count', Buffer.of(1, 0, 0, 0));
    await engine.write(batch, { durability: 'sync' });
  }
  machine.crash('keep-all');
  return machine;
}

function expectAllBatches(engine: Engine): void {
  expect(engine.getSync('count')?.readUInt32LE()).toBe(BATCHES);
  for (let i = 0; i < BATCHES; i++) expect(engine.getSync(`key${i}`)?.equals(VALUE)).toBe(true);
}

test('long logs are served before they are flushed, and survive a power failure then', async () => {
  const machine = await killed();
  expectAllBatches(await machine.open(OPTIONS));
  machine.crash('drop-all');
  machine.onJob = undefined;
  await using engine = await machine.open(OPTIONS);
  await engine.settled();
  expectAllBatches(engine);
  // An empty log that the power failure has left may stay.
  const isUsedLog = (name: string) => name.endsWith('.log') && machine.disk.size(`${DIRECTORY}/${name}`) !== 0;
  await expect.poll(() => machine.disk.readdir(DIRECTORY).filter(isUsedLog)).toHaveLength(1);
});

test.each(['drop-all', 'keep-all', 'random'] as const)(
  'a crash at any call of that open loses nothing: %s',
  async (mode) => {
    const { disk } = await killed();
    for (let call = 0, isSettled = false; !isSettled; call++) {
      const machine = new Machine(call, disk);
      const settled = machine.open(OPTIONS).then((engine) => engine.settled());
      machine.crashAtCall(call, mode, call);
      settled.then(
        () => (isSettled = true),
        () => {},
      );
      while (!isSettled && !machine.processIsDead) await turns(1);
      if (!machine.processIsDead) machine.crash(mode);
      await using engine = await machine.open(OPTIONS);
      expectAllBatches(engine);
    }
  },
);

test('an open that refuses a batch of those logs leaves the directory as it was', async () => {
  const machine = new Machine();
  const engine = await machine.open();
  const batch = new WriteBatch().put('key', Buffer.alloc(CARRIED_BYTES_MIN));
  const { promise, resolve } = Promise.withResolvers<unknown>();
  // The kind of the entry, as a later release might write it.
  batch.payload()[0] = 99;
  partsOf(engine).logs.append(batch.payload(), 1, 1);
  partsOf(engine).logs.wait('sync', resolve);
  await promise;
  machine.crash('keep-all');
  const names = () => machine.disk.readdir(DIRECTORY).filter((name) => name !== 'LOCK');
  const before = names();
  await expect(machine.open()).rejects.toMatchObject({ code: 'LSM_INCOMPATIBLE_FORMAT' });
  expect(names()).toEqual(before);
});

test('the logs are served, whichever write of that open finds the disk full', async () => {
  const { disk } = await killed();
  for (let writes = 0, isFull = true; isFull; writes++) {
    const machine = new Machine(1, disk);
    let left = writes;
    machine.disk.onCall = ({ operation }) =>
      operation === 'write' && left-- <= 0 ? Object.assign(new Error('full'), { code: 'ENOSPC' }) : undefined;
    const engine = await machine.open(OPTIONS);
    expectAllBatches(engine);
    isFull = engine.state === 'full';
    machine.crash('keep-all');
  }
});

test('an open reads only the newest tables, and a bad footer of another fails its reads and can be mended', async () => {
  const machine = new Machine();
  const options = { level0CompactionTables: 100, level0TablesMax: 300 };
  const first = await machine.open(options);
  for (let i = 0; i <= TABLES_OPENED_MAX; i++) {
    await first.put(`key${i}`, 'value');
    await first.flush();
  }
  await first.close();
  const oldest = machine.disk.readdir(DIRECTORY).find((name) => name.endsWith('.sst'));
  const file = machine.disk.open(`${DIRECTORY}/${oldest}`, 'read-write');
  file.write(Buffer.from('corrupt'), file.size() - 30);
  file.close();
  await using engine = await machine.open(options);
  expect(String(engine.getSync('key1'))).toBe('value');
  await expect(engine.get('key0')).rejects.toMatchObject({ code: 'LSM_CORRUPTION' });
  await engine.verify();
  const lost: string[] = [];
  await engine.mend(async (ranges) => void lost.push(...ranges.map(({ gte }) => Buffer.from(gte).toString())));
  expect([lost, engine.stats().damagedTables]).toEqual([['key0'], []]);
});
