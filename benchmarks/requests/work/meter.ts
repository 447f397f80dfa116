/** The process that counts for one kind of database. It takes a `Task` as its argument, and prints `Work[]`, both as JSON. */
import { startCounting } from './calls.ts';
import { CLIENTS, Clients, type Exchange, NODES, type Round, startCluster } from './cluster.ts';
import { allocationSites, callsAndIo, heapBytes, type Instrument, inspector, nothing } from './instruments.ts';
import { type Command, type Kind, type Site, sumOf, type Work } from './report.ts';
import { workloadOf } from './workloads.ts';

export interface Task {
  readonly kind: Kind;
  readonly commands: readonly Command[];
  readonly withSites: boolean;
  readonly isOptimized: boolean;
}

const { kind, commands, withSites, isOptimized } = JSON.parse(process.argv[2] as string) as Task;

/** The samples of each stage. The lowest counts, because the compiler and periodic jobs add to some. */
const SAMPLES = { ...(isOptimized ? { warmUp: 6, heap: 6 } : { warmUp: 4, heap: 2 }), sites: 1, calls: 3 };
/** The background work that a command has caused ends within this time. */
const REST_MS = 3000;

// As in startNode.
Buffer.poolSize = 8 * 1024;
const world = await startCluster(NODES, {
  // A flush would run on this thread, and count towards whichever command filled the memtable. Without blob files, an
  // idle engine does not flush its large values either, so every command finds its keys in memory.
  engine: { memtableSizeBytes: 128 << 20, blobValueBytesMin: 0 },
  ...(kind === 'consistent' && { consistentDatabases: '0' }),
});
const clients = new Clients(world);

function roundsOf(exchangesOf: (client: number) => Exchange[]): Round[] {
  const byClient = Array.from({ length: CLIENTS }, (_, client) => exchangesOf(client));
  return (byClient[0] ?? []).map((_, step) => byClient.map((exchanges) => exchanges[step] as Exchange));
}

/** Sets the command's data up. Returns a function that takes its next samples. */
async function samplerOf(command: Command) {
  const { repeats, setUp, operation } = workloadOf(command);
  const operations = repeats * Object.values(SAMPLES).reduce((sum, count) => sum + count);
  const first = roundsOf((client) => setUp?.(client, operations) ?? []);
  await clients.run(first);
  clients.check(first);
  let next = 0;
  return async <Result>(count: number, instrument: Instrument<Result>): Promise<Result[]> => {
    const results: Result[] = [];
    while (results.length < count) {
      const rounds = Array.from({ length: repeats }, () => roundsOf(() => operation(next++))).flat();
      results.push(await instrument(() => clients.run(rounds), repeats * CLIENTS));
      clients.check(rounds);
    }
    return results;
  };
}

const measured = [];
for (const command of commands) {
  const sample = await samplerOf(command);
  await sample(SAMPLES.warmUp, nothing);
  const bytes = Math.min(...(await sample(SAMPLES.heap, heapBytes)));
  // These requests run also without the profiler, so that the later ones find the same data.
  const allocations = await sample(SAMPLES.sites, withSites ? allocationSites : (run) => run().then((): Site[] => []));
  measured.push({ command, sample, bytes, allocations: allocations.flat() });
  await world.wait(REST_MS);
}

// Counting calls turns the optimizer off, so it comes last.
await startCounting(inspector);
const results: Work[] = [];
for (const { command, sample, bytes, allocations } of measured) {
  const samples = await sample(SAMPLES.calls, callsAndIo);
  const { calls, io } = samples.reduce((a, b) => (sumOf(b.calls) < sumOf(a.calls) ? b : a));
  // Each sample logs other pages whole, so the mean counts, not the sample with the fewest calls.
  const loggedBytes = Math.round(samples.reduce((sum, each) => sum + each.io.loggedBytes, 0) / samples.length);
  const counts = { calls: Math.round(sumOf(calls)), heapBytes: Math.round(bytes), ...io, loggedBytes };
  results.push({ kind, command, ...counts, ...(withSites && { sites: { calls, heapBytes: allocations } }) });
  await world.wait(REST_MS);
}
console.log(JSON.stringify(results));
