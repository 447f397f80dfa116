/** What it costs to keep values of each size in tables, and in blob files. */
import { parseArgs } from 'node:util';
import { Engine, type EngineStats } from '@kvd/lsm';
import { storedBytes } from '../data/big-data/resources.ts';
import { seededRandom, shuffledIds, uniformIds } from '../shared/entries.ts';
import { clearStep, showStep } from './comparison/progress.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { removeDataAtExit, withDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';

const HELP = `npm run bench -- engine-blobs [flags]
  --bytes LIST     sizes of values (default 500,1000,2000,10000)
  --megabytes N    of values (default 500)
  --overwrites N   how often all values are overwritten at the end (default 3)

Keys are written in random order, and values do not compress. The engine has 192 MiB. Writes are timed until its
background work has ended.`;

const { values: flags } = parseArgs({
  options: {
    bytes: { type: 'string', default: '500,1000,2000,10000' },
    megabytes: { type: 'string', default: '500' },
    overwrites: { type: 'string', default: '3' },
    help: { type: 'boolean', default: false },
  },
});
const sizes = flags.bytes.split(',').map(Number);
const [dataBytes, overwrites] = [Number(flags.megabytes) * 1e6, Number(flags.overwrites)];
if (flags.help || ![...sizes, dataBytes, overwrites].every((number) => Number.isInteger(number) && number > 0)) {
  console.log(HELP);
  process.exit(flags.help ? 0 : 2);
}

const READS = 100_000;
const WORK: Readonly<Record<string, keyof EngineStats['reads']>> = {
  'filters probed': 'filterProbes',
  'index steps': 'indexSteps',
  'bytes read': 'bytesRead',
  'bytes decompressed': 'bytesDecompressed',
  'bytes copied': 'bytesCopied',
};
const random = seededRandom(1);
const NOISE = Buffer.alloc(2 ** 24 + Math.max(...sizes)).map(() => random() * 256) as Buffer;
const keyOf = (id: number): string => String(id).padStart(16, '0');

async function rateOf(count: number, work: () => unknown): Promise<number> {
  const startMs = performance.now();
  await work();
  return (1000 * count) / (performance.now() - startMs);
}

async function measure(directory: string, bytes: number, blobValueBytesMin: number): Promise<Record<string, number>> {
  await using engine = await Engine.open(directory, {
    durability: 'os',
    memoryBytes: 192 * 2 ** 20,
    blobValueBytesMin,
  });
  const keys = Math.ceil(dataBytes / bytes);
  const startOf = (id: number): number => Math.imul(id, 0x9e3779b1) >>> 8;
  const write = async (rounds: number, seed: number): Promise<void> => {
    for (let round = 0; round < rounds; round++)
      for (const id of shuffledIds(keys, keys, seed + round))
        await engine.put(keyOf(id), NOISE.subarray(startOf(id), startOf(id) + bytes));
    await engine.flush();
    await engine.settled();
  };
  const check = (id: number, value: Buffer | undefined): void => {
    if (value?.length !== bytes || value[0] !== NOISE[startOf(id)]) throw new Error(`entry ${id} has a wrong value`);
  };
  const ids = uniformIds(2 * READS, keys);
  const read = (from: number): void => {
    for (const id of ids.subarray(from, from + READS)) check(id, engine.getSync(keyOf(id)));
  };
  const figures: Record<string, number> = { 'puts a second': await rateOf(keys, () => write(1, 1)) };
  read(0);
  const { log, background, reads } = engine.stats();
  figures['bytes written ÷ stored'] = (log.bytesWritten + background.bytesWritten) / storedBytes(directory);
  figures['gets a second'] = await rateOf(READS, () => read(READS));
  for (const [name, counter] of Object.entries(WORK))
    figures[`a get: ${name}`] = (engine.stats().reads[counter] - reads[counter]) / READS;
  figures['scanned a second'] = await rateOf(keys, () => {
    using cursor = engine.cursor({ fillCache: false });
    for (let id = 0; cursor.next(); id++) check(id, cursor.value);
  });
  figures['overwrites a second'] = await rateOf(overwrites * keys, () => write(overwrites, 2));
  await engine.close();
  figures['then disk ÷ live data'] = storedBytes(directory) / (keys * (bytes + keyOf(0).length));
  return figures;
}

removeDataAtExit();
console.log(`${machineLine(describeMachine())}\n`);
const columns = new Map<string, Record<string, number>>();
for (const bytes of sizes) {
  for (const [place, threshold] of Object.entries({ tables: 0, blobs: 1 })) {
    showStep(`${bytes} bytes in ${place}`, columns.size, 2 * sizes.length);
    columns.set(`${bytes}, ${place}`, await withDirectory((directory) => measure(directory, bytes, threshold)));
  }
}
clearStep();
const all = [...columns.values()];
const format = (figure = 0): string => figure.toFixed(figure < 20 ? 2 : 0);
const rows = Object.keys(all[0] ?? {}).map((name) => [name, ...all.map((column) => format(column[name]))]);
console.log(table(['bytes of a value, place', ...columns.keys()], rows));
