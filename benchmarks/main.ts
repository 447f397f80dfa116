/** `npm run bench -- NAME [flags]`: builds the packages, and runs the benchmark of that name. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { rootDirectory } from './shared/places.ts';

/** The program's path within its subject's folder, what it measures, and the flags that the name sets. */
type Benchmark = readonly [program: string, about: string, flags?: readonly string[]];

const SMALL_KEYS = ['--clients', '48', '--keys', '10000'];

/** By subject, which is also the folder, and then by name. */
const SUBJECTS: Readonly<Record<string, Readonly<Record<string, Benchmark>>>> = {
  requests: {
    throughput: ['throughput/main.ts', 'both kinds of database beside Redis, Valkey, etcd and Kvrocks'],
    everyday: [
      'throughput/main.ts',
      'one node beside Kvrocks, on small keys of every type',
      ['--everyday', ...SMALL_KEYS],
    ],
    documents: ['throughput/main.ts', 'one node beside Kvrocks, on JSON documents', ['--documents', ...SMALL_KEYS]],
    work: ['work/main.ts', 'the JavaScript calls and heap bytes of a request, counted in simulated time'],
    jobs: ['jobs.ts', 'BullMQ and Celery, beside Redis or under faults'],
    cores: ['cores/main.ts', 'the CPU time of a request on a node with two cores'],
    embedded: ['embedded/main.ts', 'the start, memory and first writes of @kvd/embedded'],
    tls: ['tls.ts', 'the cost of TLS'],
    suite: ['suite/main.ts', "the engine, pipelines and redis-benchmark's tests in one run; the default"],
    profile: ['profile.ts', 'the share of each layer in the profiles that --cpu-prof wrote'],
  },
  data: {
    'big-data': ['big-data/main.ts', 'speed and bytes written as the data grows, and one node beside Kvrocks'],
    'large-collections': ['large-collections.ts', 'writes and reads of a million elements'],
    'large-strings': ['large-strings.ts', 'small changes of a large string in a consistent database'],
    eviction: ['eviction/main.ts', 'a database with a size limit: hit ratio beside Redis, disk use and throughput'],
    backup: ['backup.ts', 'the time and memory of a backup and a restore'],
    history: [
      'history/main.ts',
      "the cost of a change log, the speed of a standby and a restore, and a reader's delay",
    ],
  },
  faults: {
    'slow-node': ['slow-node/main.ts', 'latency while one node is slow, paused or gone'],
    'killed-node': ['killed-node/main.ts', 'throughput and errors while a node is killed and restarted'],
    rebuild: ['rebuild.ts', 'rebuilding a node that has lost its disk'],
    datacenters: ['datacenters.ts', 'two data centres and a cut link'],
    overload: ['overload/main.ts', 'three nodes at twice their peak load'],
    bystanders: [
      'bystanders/main.ts',
      'the latency of small requests beside large ones, a backup, a rebuild or a join',
    ],
  },
  growth: {
    machines: ['machines/main.ts', 'three and nine machines with a fixed share of a core each, beside Valkey Cluster'],
    shards: ['shards/main.ts', 'a consistent database with shards: CPU time, balance, failover and a large join'],
    elastic: ['elastic.ts', 'nodes that join and leave under load'],
    autoscale: ['autoscale.ts', 'the autoscaler under a load peak'],
    'elastic-simulated': ['simulated/main.ts', 'a burst, a join, a leave and a restart, in simulated time', ['events']],
    'autoscale-simulated': ['simulated/main.ts', 'the autoscaler, in simulated time', ['autoscale']],
    ring: ['ring/main.ts', 'the balance of the ring, and what a change moves'],
  },
  engine: {
    engine: ['comparison/main.ts', '@kvd/lsm beside LevelDB, LMDB, RocksDB and SQLite'],
    'engine-blobs': ['blobs.ts', 'values in tables and in blob files: speed, disk use and uncached reads'],
    'engine-regressions': ['regressions/main.ts', 'the engine beside that of another checkout'],
  },
};

const HELP = [
  'npm run bench -- NAME [flags]',
  ...Object.entries(SUBJECTS).flatMap(([subject, benchmarks]) => [
    `\n${subject}`,
    ...Object.entries(benchmarks).map(([name, [, about]]) => `  ${name.padEnd(20)}${about}`),
  ]),
  '\nNAME --help shows the flags. docs/manual/performance.md has the method and the current figures.',
].join('\n');

const args = process.argv.slice(2);
const [name = '', ...flags] = args[0]?.startsWith('-') === false ? args : ['suite', ...args];
const subject = Object.entries(SUBJECTS).find(([, benchmarks]) => Object.hasOwn(benchmarks, name));
if (args[0] === '--help' || args[0] === '-h') console.log(HELP);
else if (subject === undefined) {
  console.error(`There is no benchmark '${name}'.\n\n${HELP}`);
  process.exitCode = 2;
} else {
  if (!flags.includes('--help')) build();
  const [folder, benchmarks] = subject;
  const [program, , preset = []] = benchmarks[name] as Benchmark;
  process.argv.splice(2, Infinity, ...preset, ...flags);
  await import(`./${folder}/${program}`);
}

function build(): void {
  const { status } = spawnSync(process.execPath, [join(rootDirectory, 'scripts/run.mjs'), '--build'], {
    stdio: 'inherit',
  });
  if (status !== 0) process.exit(1);
}
