import { expect, it } from 'vitest';
import { LsmError } from '../../src/errors.ts';
import { PatientWrites } from '../../src/writes/patient-writes.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { TableBuilder } from '../../src/sstable/table-builder.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { Machine, turns } from '../machine.ts';
import { flipBit, readFile, writeFile } from '../memory-disk.ts';

it('the writes that waited while tables were ingested are all made then', () => {
  let isFrozen = true;
  const commit = (_batch: unknown, _durability: unknown, done: (error?: Error) => void) =>
    done(isFrozen ? new LsmError('LSM_BUSY', 'tables are being ingested') : undefined);
  const path = { hasRoom: true, blocker: undefined, isFlushed: () => true, commit };
  const writes = new PatientWrites({ path, sealedMemtablesMax: 8, trouble: () => undefined } as never);
  const batch = new WriteBatch().put(Buffer.from('k'), Buffer.from('v'));
  let made = 0;
  for (let i = 0; i < 50_000; i++) writes.write(batch, 'os', () => void made++);
  isFrozen = false;
  writes.resume();
  expect(made).toBe(50_000);
});

const K = Buffer.from('k');

/** A table with the one key, to be ingested. */
function tableOf(machine: Machine, key: string): string {
  machine.disk.mkdir('/in');
  const builder = new TableBuilder(`/in/${key}`, {}, { fileSystem: machine.disk, random: new SeededRandom(9) });
  builder.put(Buffer.from(key), Buffer.from('ingested'));
  builder.finish();
  return `/in/${key}`;
}

async function outcome(later: number, writtenAfter: number): Promise<string | undefined> {
  const machine = new Machine();
  const engine = await machine.open();
  for (const key of ['a', 'k']) tableOf(machine, key);
  await engine.put(K, Buffer.from('old'));
  await Promise.all([
    engine.ingest(['/in/a']),
    turns(later).then(() => engine.ingest(['/in/k'])),
    turns(writtenAfter).then(() => engine.put(K, Buffer.from('new'))),
  ]);
  const read = engine.getSync(K)?.toString();
  const cursor = engine.cursor({ gte: K });
  cursor.next();
  const walked = cursor.value.toString();
  cursor.close();
  await engine.compactRange();
  const compacted = engine.getSync(K)?.toString();
  await engine.close();
  if (read === walked && read === compacted) return undefined;
  return `${later}, ${writtenAfter}: get '${read}', cursor '${walked}', get after a compaction '${compacted}'`;
}

it('a read, a walk and a compaction agree after two ingestions at once, with a write meanwhile', async () => {
  const wrong: string[] = [];
  for (let later = 0; later < 10; later++) {
    for (let writtenAfter = 0; writtenAfter < 24; writtenAfter += 2) {
      const problem = await outcome(later, writtenAfter);
      if (problem !== undefined) wrong.push(problem);
    }
  }
  expect(wrong).toEqual([]);
});

it('an open range delete removes an earlier write that an ingestion holds back', async () => {
  for (let later = 0; later < 24; later++) {
    const machine = new Machine();
    await using engine = await machine.open();
    const write = () => Promise.all([engine.put('z', 'v'), engine.deleteRange({ gte: 'm' })]);
    await Promise.all([engine.ingest([tableOf(machine, 'a')]), turns(later).then(write)]);
    expect(engine.getSync('z'), `after ${later} turns`).toBeUndefined();
  }
});

const key = (i: number) => Buffer.from(`k${String(i).padStart(4, '0')}`);

it('writes go on while an ingestion waits for the compaction that runs (they waited for it, too)', async () => {
  const machine = new Machine();
  const engine = await machine.open({ memtableSizeBytes: 16_384, level0CompactionTables: 2 });
  let compact: (() => void) | undefined;
  machine.onJob = (job, run) => {
    if (job.type === 'compact') compact = run;
    else run();
  };
  for (let i = 0; compact === undefined; i++) await engine.put(key(i), Buffer.alloc(100));
  const ingested = engine.ingest([tableOf(machine, 'a')]);
  await turns(20);
  await engine.put(K, K);
  machine.onJob = undefined;
  compact();
  await ingested;
  expect([engine.getSync(Buffer.from('a')), engine.getSync(K)]).toEqual([Buffer.from('ingested'), K]);
  await engine.close();
});

it('compactions are done between ingestions that are always under way', async () => {
  const machine = new Machine();
  const engine = await machine.open({ level0CompactionTables: 2 });
  const path = tableOf(machine, 'a');
  let isCompacted = false;
  engine.events.subscribe(({ type }) => {
    if (type === 'compaction') isCompacted = true;
  });
  const ingestOnAndOn = async () => {
    for (let i = 0; i < 30 && !isCompacted; i++) await engine.ingest([path]);
  };
  await Promise.all([ingestOnAndOn(), ingestOnAndOn(), ingestOnAndOn()]);
  expect(isCompacted).toBe(true);
  await engine.close();
});

it('a table is mended while another is ingested (each waited for the other)', async () => {
  const machine = new Machine();
  const options = { blockSizeBytes: 256, codec: 'none' } as const;
  const first = await machine.open(options);
  for (let i = 0; i < 100; i++) await first.put(key(i), Buffer.alloc(100, 'x'));
  await first.flush();
  await first.close();
  const path = `/db/${machine.disk.readdir('/db').find((name) => name.endsWith('.sst'))}`;
  writeFile(machine.disk, path, flipBit(readFile(machine.disk, path), 3000 * 8));
  const engine = await machine.open(options);
  expect((await engine.verify()).problems).toHaveLength(1);
  let ingested: Promise<void> | undefined;
  await engine.mend(async (ranges) => {
    ingested = engine.ingest([tableOf(machine, 'a')]);
    await turns(50);
    for (const { gte } of ranges) await engine.put(Buffer.concat([Buffer.from('lost:'), gte]), K);
  });
  await ingested;
  expect(engine.getSync(Buffer.from('a'))?.toString()).toBe('ingested');
  await engine.close();
});

it('writes that waited for an ingestion are made in their order when the disk has room again (the older value came last)', async () => {
  const machine = new Machine();
  const totalBytes = 2 ** 40;
  machine.disk.diskSpace = { freeBytes: totalBytes, totalBytes };
  const engine = await machine.open();
  machine.disk.diskSpace = { freeBytes: 0, totalBytes };
  // It looks at the disk once a second.
  machine.skippedMs += 1000;
  await expect(engine.put(K, K)).rejects.toMatchObject({ code: 'LSM_NO_SPACE' });
  const written: Promise<void>[] = [];
  engine.events.subscribe(({ type }) => {
    if (type !== 'ingestion') return;
    for (const value of ['1', '2', '3']) written.push(engine.put(K, Buffer.from(value)));
    machine.disk.diskSpace = { freeBytes: totalBytes, totalBytes };
  });
  await engine.ingest([tableOf(machine, 'a')]);
  await Promise.all(written);
  expect(engine.getSync(K)?.toString()).toBe('3');
  await engine.close();
});

it('many tables that are ingested above older ones keep no writer waiting (each counted as a table of level 0)', async () => {
  const machine = new Machine();
  const engine = await machine.open({ writeDelayMaxMs: 50 });
  for (const edge of ['a', 'z']) await engine.put(Buffer.from(edge), K);
  await engine.flush();
  let compact: (() => void) | undefined;
  machine.onJob = (job, run) => {
    if (job.type === 'compact') compact = run;
    else run();
  };
  await engine.ingest(Array.from({ length: 130 }, (_, i) => tableOf(machine, `k${i}`)));
  while (compact === undefined) await turns(1);
  expect(engine.stats().levels[0]?.tables).toBe(131);
  expect(engine.stats().writeDelayMs).toBe(0);
  await engine.put(K, K);
  await engine.flush();
  machine.onJob = undefined;
  compact();
  await engine.settled();
  expect(engine.getSync(Buffer.from('k129'))?.toString()).toBe('ingested');
  await engine.close();
});
