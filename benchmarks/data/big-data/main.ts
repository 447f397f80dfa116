/** Speed and bytes written as the data outgrows the memory, for kvd and for Kvrocks. Linux only. */
import { parseArgs } from 'node:util';
import { scramble, zipfian } from '../../shared/entries.ts';
import { describeMachine, machineLine } from '../../shared/machine.ts';
import { removeDataAtExit, withDirectory } from '../../shared/places.ts';
import type { Service } from '../../shared/processes.ts';
import { table } from '../../shared/report.ts';
import { freePort, whenReady } from '../../shared/server-subjects.ts';
import { flags as toFlags, kvd, kvrocks, type System } from '../../shared/systems.ts';
import { drive, VALUE_BYTES_MAX, type Workload } from './client.ts';
import { evict, peakMiB, storedBytes, whenCompacted, writtenBytes } from './resources.ts';

const HELP = `npm run bench -- big-data [flags]
  --megabytes N   of values at which to measure; may be given again (default 100 and 1000)
  --bytes N       of each value, at most 1 MiB (default 1000)
  --nodes N       (default 3)
  --memory N      MiB for each process (default 512)
  --clients N     (default 50)
  --seconds N     of each workload other than the load (default 10)
  --port N        the first port (default: a free one)
  --ycsb          also run YCSB C and A at the last size, then again after evicting the page cache
  --kvrocks       also measure Kvrocks; use it with --nodes 1

Values do not compress, every write is synced, and every reply is checked.`;

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: 'string', multiple: true, default: ['100', '1000'] },
    bytes: { type: 'string', default: '1000' },
    nodes: { type: 'string', default: '3' },
    memory: { type: 'string', default: '512' },
    clients: { type: 'string', default: '50' },
    seconds: { type: 'string', default: '10' },
    port: { type: 'string' },
    ycsb: { type: 'boolean', default: false },
    kvrocks: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});
const sizes = [...new Set(flags.megabytes.map(Number))].sort((a, b) => a - b);
const [valueBytes, nodes, memoryMiB] = [Number(flags.bytes), Number(flags.nodes), Number(flags.memory)];
const [clients, seconds] = [Number(flags.clients), Number(flags.seconds)];
const numbers = [...sizes, valueBytes, nodes, memoryMiB, clients, seconds, Number(flags.port ?? 1)];
if (flags.help || valueBytes > VALUE_BYTES_MAX || !numbers.every((number) => Number.isInteger(number) && number > 0)) {
  console.log(HELP);
  process.exit(flags.help ? 0 : 2);
}

/** The figures of one system, by the name of their row. */
type Column = Map<string, number>;

function load({ from, to }: { from: number; to: number }): Workload {
  let key = from;
  return () => (key < to ? { key: key++, isWrite: true } : undefined);
}

function mix(drawKey: () => number, writeShare: number): Workload {
  const endMs = performance.now() + seconds * 1000;
  return () => (performance.now() < endMs ? { key: drawKey(), isWrite: Math.random() < writeShare } : undefined);
}

async function measure(service: Service, ports: readonly number[], directory: string): Promise<Column> {
  const column: Column = new Map();
  const record = (name: string, figure: number): void => {
    console.error(`${name}: ${format(figure)}`);
    column.set(name, figure);
  };
  const phase = async (name: string, workload: Workload): Promise<void> => {
    const [startMs, startUs] = [performance.now(), service.processorUs()];
    const requests = await drive({ ports, clients, valueBytes }, workload);
    record(`${name}: requests a second`, (1000 * requests) / (performance.now() - startMs));
    await whenCompacted(service);
    record(`${name}: µs of CPU each`, (service.processorUs() - startUs) / requests);
  };
  let keys = 0;
  for (const megabytes of sizes) {
    const from = keys;
    keys = Math.ceil((megabytes * 1e6) / valueBytes);
    // Only the second half is timed: by then the server is warm, and compacts as it does at this size.
    const half = Math.max(from, Math.floor(keys / 2));
    await drive({ ports, clients, valueBytes }, load({ from, to: half }));
    await phase(`SET at ${megabytes} MB`, load({ from: half, to: keys }));
    record(`bytes written ÷ stored at ${megabytes} MB`, writtenBytes(service) / storedBytes(directory));
    const anyKey = (): number => Math.floor(Math.random() * keys);
    await phase(`GET at ${megabytes} MB`, mix(anyKey, 0));
  }
  const rank = zipfian(keys, Math.random);
  const popularKey = (): number => scramble(rank(), keys);
  for (const isEvicted of flags.ycsb ? [false, true] : []) {
    for (const [name, writeShare] of Object.entries({ 'YCSB C': 0, 'YCSB A': 0.5 })) {
      if (isEvicted) evict(directory);
      await phase(isEvicted ? `${name}, evicted` : name, mix(popularKey, writeShare));
    }
  }
  record('peak MiB of a process', peakMiB(service));
  return column;
}

async function run(system: System, processes: number): Promise<Column> {
  const port = flags.port === undefined ? await freePort(processes) : Number(flags.port);
  const ports = Array.from({ length: processes }, (_, i) => port + i);
  return withDirectory(async (directory) => {
    const service = system.serve(port, directory)[0] as Service;
    try {
      await whenReady(service, ports);
      await whenCompacted(service);
      return await measure(service, ports, directory);
    } finally {
      await service.stop();
    }
  });
}

function format(figure: number): string {
  return figure.toFixed(figure < 20 ? 2 : 0);
}

const ours = kvd(nodes, toFlags({ 'max-memory-bytes': memoryMiB * 2 ** 20 }));
// Half of the memory is for its block cache, and up to half for its four memtables.
const theirs = kvrocks({
  'rocksdb.block_cache_size': Math.floor(memoryMiB / 2),
  'rocksdb.write_buffer_size': Math.floor(memoryMiB / 8),
});
const missing = flags.kvrocks ? theirs.missing() : undefined;
if (missing !== undefined) {
  console.error(`Cannot measure Kvrocks: ${missing}`);
  process.exit(2);
}
removeDataAtExit();
console.log(`${machineLine(describeMachine())}\n`);
const ourColumn = await run(ours, nodes);
const theirColumn = flags.kvrocks ? await run(theirs, 1) : undefined;
const rows = [...ourColumn].map(([name, figure]) => {
  const other = theirColumn?.get(name);
  return [name, ...(other === undefined ? [figure] : [figure, other, figure / other]).map(format)];
});
console.log(
  table([`values of ${valueBytes} bytes`, ours.name, ...(flags.kvrocks ? [theirs.name, 'ratio'] : [])], rows),
);
