/** `npm run bench -- NAME [flags]`: builds the packages, and runs `main.ts` in the folder of that name. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { rootDirectory } from './shared/places.ts';

const BENCHMARKS: Readonly<Record<string, string>> = {
  throughput: 'both kinds of database beside Redis, Valkey, etcd and Kvrocks',
  everyday: 'one node of each kind beside Kvrocks, on many small keys of every type',
  documents: 'the same on one path of JSON documents',
  work: 'the JavaScript calls and heap bytes of a request, counted in simulated time',
  commands: "all of redis-benchmark's tests, beside Redis",
  requests: 'SET and GET with pipelines and many clients',
  consistent: 'throughput --systems consistent,valkey,etcd',
  shards: 'a consistent database with shards: CPU time, balance, failover, and a join with gigabytes',
  machines: 'three and nine machines with a fixed share of a core each, beside Valkey Cluster',
  backlog: 'peak memory with a queue of 2 GiB, while a voter is replaced',
  jobs: 'BullMQ and Celery, beside Redis or under faults',
  cores: 'the CPU time of a request on a node with two cores',
  embedded: '@kvd/embedded: its start and memory beside startNode, and its first writes beside Redis',
  tls: 'the cost of TLS',
  'slow-node': 'latency while one node is slow, paused or gone',
  'killed-node': 'throughput and errors while a node is killed and restarted',
  bystanders: "the latency of small requests beside another client's large work, a backup, a rebuild or a join",
  overload: 'three nodes at twice their peak load',
  pauses: 'the longest turns of the event loop',
  'large-collections': 'writes and reads of a million elements',
  eviction: 'a database with a size limit: hit ratio beside Redis, size, disk use and throughput',
  'large-strings': 'small changes of a large string in a consistent database',
  'large-slot': 'peak memory with a large single-slot database',
  'big-data': 'speed and bytes written as the data grows, and one node beside Kvrocks',
  caches: 'reads of one node with larger memory budgets',
  rebuild: 'rebuilding a node that has lost its disk',
  elastic: 'nodes that join and leave under load',
  autoscale: 'the autoscaler under a load peak',
  datacenters: 'two data centres and a cut link',
  backup: 'the time and memory of a backup and a restore',
  history: 'the cost of a change log, the speed of a standby and a restore, and the delay of a reader',
  tombstones: 'the time until deleted keys leave the disk',
  engine: '@kvd/lsm beside LevelDB, LMDB, RocksDB and SQLite',
  'engine-blobs': 'values in tables and in blob files: speed, disk use and the work of an uncached read',
  'engine-limits': "the engine's memory limit, range deletes and disk use",
  'engine-regressions': 'the engine beside that of another checkout',
  ring: 'the balance of the ring, and what a change moves',
  suite: 'engine, requests and commands in one run; the default',
  profile: 'the shares of each layer in the profiles of --cpu-prof',
};
/** These run another benchmark with some of its flags set. */
const ALIASES: Readonly<Record<string, readonly string[]>> = {
  commands: ['suite', '--only', 'commands'],
  requests: ['suite', '--only', 'server'],
  everyday: ['throughput', '--everyday', '--clients', '48', '--keys', '10000'],
  documents: ['throughput', '--documents', '--clients', '48', '--keys', '10000'],
  consistent: ['throughput', '--systems', 'consistent,valkey,etcd'],
};

const HELP = [
  'npm run bench -- NAME [flags]\n',
  ...Object.entries(BENCHMARKS).map(([name, about]) => `  ${name.padEnd(20)}${about}`),
  '\ndocs/manual/performance.md and docs/manual/scaling.md have the flags, the method and the current figures.',
].join('\n');

const args = process.argv.slice(2);
const [name = '', ...flags] = args[0]?.startsWith('-') === false ? args : ['suite', ...args];
if (args[0] === '--help' || args[0] === '-h') console.log(HELP);
else if (!Object.hasOwn(BENCHMARKS, name)) {
  console.error(`There is no benchmark '${name}'.\n\n${HELP}`);
  process.exitCode = 2;
} else {
  // The build reports to stderr, because stdout is for the results.
  const build = spawnSync(process.execPath, [join(rootDirectory, 'scripts/run.mjs'), '--build'], { stdio: [0, 2, 2] });
  if (build.status !== 0) process.exit(1);
  const [folder, ...preset] = ALIASES[name] ?? [name];
  process.argv.splice(2, Infinity, ...preset, ...flags);
  await import(`./${folder}/main.ts`);
}
