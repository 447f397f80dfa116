/**
 * Point reads while 10 000 dropped ranges are outstanding, against the same data without any: `getSync` of keys between the
 * ranges. The ranges are in the memtable first, then in a table; rounds of both engines take turns, the medians count.
 * Time is that of the thread.
 */
import { Engine } from '@kvd/lsm';
import { withDirectory } from '../shared/places.ts';
import { median } from '../shared/results.ts';
import { Draw, inBatches, keyOf } from './entries.ts';
import type { ShowResult } from './show.ts';

const ENTRIES = 300_000;
const RANGES = 10_000;
const STEP = ENTRIES / RANGES;
const READS = 60_000;
const ROUNDS = 11;
/** Large enough that nothing is flushed or compacted while it is measured. */
const OPTIONS = { memtableSizeBytes: 64 * 2 ** 20, level0CompactionTables: 100, level0TablesMax: 1000 };

export function showRangeDeletes(): Promise<ShowResult> {
  return withDirectory(async (directory) => {
    const plain = await filled(`${directory}/plain`);
    const dropped = await filled(`${directory}/dropped`);
    try {
      for (let i = 0; i < RANGES; i++) await dropped.deleteRange(keyOf(i * STEP + 5), keyOf(i * STEP + 8));
      const inMemtable = compare(plain, dropped);
      await dropped.flush();
      const inTable = compare(plain, dropped);
      const ratios = { memtable: inMemtable.ratio, table: inTable.ratio };
      return {
        name: 'range-deletes',
        what: `getSync of ${ENTRIES} entries, ${RANGES} ranges of three keys dropped and not compacted away`,
        wanted: 'at least 0.8 of the reads per second without dropped ranges',
        isMet: Math.min(ratios.memtable, ratios.table) >= 0.8,
        figures: {
          withoutPerSecond: inMemtable.plain,
          inMemtablePerSecond: inMemtable.dropped,
          inMemtableRatio: ratios.memtable,
          inTablePerSecond: inTable.dropped,
          inTableRatio: ratios.table,
        },
      };
    } finally {
      await plain.close();
      await dropped.close();
    }
  });
}

async function filled(path: string): Promise<Engine> {
  const engine = await Engine.open(path, { durability: 'os', ...OPTIONS });
  const value = new Draw().bytes(100, 0.5);
  await inBatches(engine, ENTRIES, (batch, i) => void batch.put(keyOf(i), value));
  await engine.flush();
  await engine.settled();
  return engine;
}

function compare(plain: Engine, dropped: Engine): { plain: number; dropped: number; ratio: number } {
  const rates: [number, number][] = [];
  readSome(plain);
  readSome(dropped);
  for (let round = 0; round < ROUNDS; round++) {
    // In turn, so that a noise of the machine meets both.
    const first = round % 2 === 0 ? readSome(plain) : 0;
    const second = readSome(dropped);
    rates.push([first || readSome(plain), second]);
  }
  const ratios = rates.map(([without, within]) => within / without);
  return {
    plain: Math.round(median(rates.map(([rate]) => rate))),
    dropped: Math.round(median(rates.map(([, rate]) => rate))),
    ratio: Math.round(median(ratios) * 100) / 100,
  };
}

/** Reads per second of keys that are in no range. */
function readSome(engine: Engine): number {
  const draw = new Draw();
  const keys = Array.from({ length: READS }, () => keyOf(draw.below(RANGES) * STEP + 8 + draw.below(STEP - 8)));
  // The time of this thread, not of the clock: what else runs on the machine does not count.
  const start = process.threadCpuUsage();
  for (const key of keys) if (engine.getSync(key) === undefined) throw new Error(`${key} is not there`);
  const { user, system } = process.threadCpuUsage(start);
  return (READS * 1e6) / (user + system);
}
