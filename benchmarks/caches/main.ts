/** Reads of one node with several memory budgets, and so several sizes of its caches. Linux only. */
import { parseArgs } from 'node:util';
import { drive } from '../big-data/client.ts';
import { evict, peakMiB, whenCompacted } from '../big-data/resources.ts';
import { scramble, zipfian } from '../engine/entries.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { removeDataAtExit, withDirectory } from '../shared/places.ts';
import type { Service } from '../shared/processes.ts';
import { table } from '../shared/report.ts';
import { median } from '../shared/results.ts';
import { freePort, whenReady } from '../shared/server-subjects.ts';
import { flags as toFlags, kvd } from '../shared/systems.ts';

const HELP = `npm run bench -- caches [flags]
  --megabytes N   of values of 1000 bytes (default 2000)
  --memory N      MiB for the node; may be given again (default 512, 2048 and 8192)
  --rounds N      in which the budgets take turns (default 3)
  --seconds N     of each workload; the warm-up takes three times as long (default 5)

The data is loaded once. The block cache is a sixteenth of the memory.`;

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '2000' },
    memory: { type: 'string', multiple: true, default: ['512', '2048', '8192'] },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '5' },
    help: { type: 'boolean', default: false },
  },
});
const [keys, rounds, seconds] = [1000 * Number(flags.megabytes), Number(flags.rounds), Number(flags.seconds)];
const budgets = flags.memory.map(Number);
if (flags.help || ![keys, rounds, seconds, ...budgets].every((number) => Number.isInteger(number) && number > 0)) {
  console.log(HELP);
  process.exit(flags.help ? 0 : 2);
}

const ROWS = ['YCSB C', 'YCSB C, evicted', 'uniform GET', 'peak MiB'];
const port = await freePort(1);
const clients = { ports: [port], clients: 50, valueBytes: 1000 };
const rank = zipfian(keys, Math.random);
const popularKey = (): number => scramble(rank(), keys);
const anyKey = (): number => Math.floor(Math.random() * keys);

async function withNode<Result>(
  directory: string,
  memoryMiB: number,
  work: (service: Service) => Promise<Result>,
): Promise<Result> {
  const service = kvd(1, toFlags({ 'max-memory-bytes': memoryMiB * 2 ** 20 })).serve(port, directory)[0] as Service;
  try {
    await whenReady(service, [port]);
    await whenCompacted(service);
    return await work(service);
  } finally {
    await service.stop();
  }
}

async function readsPerSecond(drawKey: () => number, durationMs: number = seconds * 1000): Promise<number> {
  const startMs = performance.now();
  const requests = await drive(clients, () =>
    performance.now() < startMs + durationMs ? { key: drawKey(), isWrite: false } : undefined,
  );
  return (1000 * requests) / (performance.now() - startMs);
}

/** One figure for each of `ROWS`. Uniform reads come last, which refills the page cache for the next turn. */
async function measure(directory: string, service: Service): Promise<readonly number[]> {
  await readsPerSecond(popularKey, 3 * seconds * 1000);
  const warm = await readsPerSecond(popularKey);
  evict(directory);
  const evicted = await readsPerSecond(popularKey);
  await readsPerSecond(anyKey);
  return [warm, evicted, await readsPerSecond(anyKey), peakMiB(service)];
}

removeDataAtExit();
console.log(`${machineLine(describeMachine())}\n`);
const results = budgets.map((memoryMiB) => ({ memoryMiB, turns: [] as (readonly number[])[] }));
await withDirectory(async (directory) => {
  await withNode(directory, Math.max(...budgets), async (service) => {
    let key = 0;
    await drive(clients, () => (key < keys ? { key: key++, isWrite: true } : undefined));
    await whenCompacted(service);
  });
  for (let round = 1; round <= rounds; round++) {
    for (const { memoryMiB, turns } of results) {
      const figures = await withNode(directory, memoryMiB, (service) => measure(directory, service));
      console.error(`round ${round}, ${memoryMiB} MiB: ${figures.map(Math.round).join(', ')}`);
      turns.push(figures);
    }
  }
});
const rows = ROWS.map((name, row) => [
  name,
  ...results.map(({ turns }) => {
    const figures = turns.map((turn) => Math.round(turn[row] as number));
    return `${median(figures)} (${Math.min(...figures)} to ${Math.max(...figures)})`;
  }),
]);
console.log(table(['median (range)', ...budgets.map((memoryMiB) => `${memoryMiB} MiB`)], rows));
