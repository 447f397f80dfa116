/**
 * npm run campaign -- limits: tries each documented limit just below and just above, on three real nodes.
 * It reads the nodes' peak memory from /proc, so it needs Linux.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { DevCluster } from '../integration/support/dev-cluster.ts';
import { rootDirectory } from '../tidy/sources.ts';
import { currentCommit } from '../tiers/history.ts';
import { Progress } from '../tiers/progress.ts';
import { encodeAll, exchange, type Words } from './exchange.ts';
import { type Kind, LIMITS, type Limit } from './limits.ts';

const MIB = 1024 ** 2;
const NODES = [1, 2, 3];
/** docs/manual/reference/configuration.md "Memory". */
const MARGIN = 1.2;
const COPIES = 5;
const SCRIPT_MEMORY_BYTES = 64 * MIB;
/** Eight of the longest pushes store 23 million records, which takes about ten minutes on two slow cores. */
const TIMEOUT_MS = 1_200_000;
/** The nodes sweep the records of a longer trial for many minutes. */
const LONG_TRIAL_MS = 40_000;
/** The clients of a consistent trial use these in turn, so that they meet both in one database and in one node. */
const CONSISTENT = [1, 2, 3, 4];

/** Running from the sources takes more memory than what is shipped. */
const [kvd, kvctl] = ['kvd', 'kvctl'].map((name) => [
  fileURLToPath(new URL(`../../packages/cli/bin/${name}.mjs`, import.meta.url)),
]);
const BUILT = { kvd, kvctl };

const HELP = `npm run campaign -- limits [flags]
  --all              every trial, which takes hours: --memory 384,4096 --clients 1,8
  --memory A,B       the nodes' memory in MiB (384)
  --kinds A,B        of database (default,consistent)
  --clients A,B      how many send the request at once (1)
  --factors A,B      the request's size as a multiple of the limit (0.9,1.1)
  --only PATTERN     the limits whose names match this regular expression
  --resume           skips the trials that have passed before
  --log              shows the nodes' logs

The limits:
${LIMITS.map(({ name }) => `  ${name}`).join('\n')}`;
const isAll = process.argv.includes('--all');
const { values: options } = parseArgs({
  options: {
    all: { type: 'boolean' },
    memory: { type: 'string', default: isAll ? '384,4096' : '384' },
    kinds: { type: 'string', default: 'default,consistent' },
    clients: { type: 'string', default: isAll ? '1,8' : '1' },
    factors: { type: 'string', default: '0.9,1.1' },
    only: { type: 'string', default: '' },
    resume: { type: 'boolean', default: false },
    log: { type: 'boolean' },
    help: { type: 'boolean' },
  },
});
if (options.help) {
  console.log(HELP);
  process.exit(0);
}
const numbers = (list: string): number[] => list.split(',').map(Number);

interface Trial {
  readonly limit: Limit;
  readonly kind: Kind;
  readonly memoryBytes: number;
  readonly factor: number;
  readonly clients: number;
}

function send(cluster: DevCluster, client: number, database: number, commands: (Words | Buffer)[]) {
  const encoded = encodeAll([['SELECT', database], ...commands]);
  return () => exchange(cluster.port + (client % NODES.length), encoded, TIMEOUT_MS);
}

async function start(memoryBytes: number): Promise<DevCluster> {
  const flags = [
    '--max-memory-bytes',
    `${memoryBytes}`,
    '--consistent-databases',
    `${CONSISTENT}`,
    '--restart-delay',
    '1h',
  ];
  const cluster = await DevCluster.start(NODES.length, flags, BUILT);
  for (const database of [0, ...CONSISTENT])
    while (await send(cluster, 0, database, [['SET', 'k', 'v']])()) await sleep(200);
  return cluster;
}

/** Undefined if the process has ended. */
function peakBytes(pid: number): number | undefined {
  try {
    return Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]) * 1024;
  } catch {
    return undefined;
  }
}

/** Prints the outcome, and returns whether the trial has passed. */
async function run(cluster: DevCluster, { limit, kind, memoryBytes, factor, clients }: Trial): Promise<boolean> {
  const size = Math.round(limit.size(memoryBytes, kind) * factor);
  const pids = NODES.map((number) => cluster.pid(number));
  const problems = new Set<string>();
  const requests = [];
  for (let client = 0; client < clients; client++) {
    const [key, database] = [`{${client}}`, kind === 'default' ? 0 : CONSISTENT[client % CONSISTENT.length]];
    const error = await send(cluster, client, database, [['DEL', key], ...(limit.prepare?.(size, key) ?? [])])();
    if (error !== undefined) problems.add(`while preparing: ${error}`);
    requests.push(send(cluster, client, database, limit.request(size, key, kind)));
  }
  const startedMs = performance.now();
  const errors = await Promise.all(requests.map((request) => request()));
  const seconds = (performance.now() - startedMs) / 1000;
  const mayFail = factor > 1 && limit.error !== undefined;
  for (const error of errors)
    if (clients > 1 && limit.sharedError?.test(error)) continue;
    else if (error !== undefined && !(mayFail && limit.error.test(error))) problems.add(error.slice(0, 150));
    else if (error === undefined && mayFail && !limit.isRound) problems.add('it was not refused');
  await sleep(500);
  const peaks = pids.map(peakBytes);
  const [peak, hasScript] = [Math.max(...peaks.map(Number)), limit.request(1, '', kind)[0]?.[0] === 'EVAL'];
  const freeBytes = COPIES * (limit.unbudgetedBytes?.(size, kind) ?? 0);
  if (peaks.includes(undefined))
    problems.add(`a node has ended: ${cluster.program.lines.find((line) => /FATAL|Error/.test(line))}`);
  else if (peak > MARGIN * memoryBytes + (hasScript ? SCRIPT_MEMORY_BYTES : 0) + freeBytes)
    problems.add('too much memory');
  else for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, '5');
  const what = `${memoryBytes / MIB} MiB, ${kind}, ${clients} × ${size} ${limit.name}`;
  const figures = `${seconds.toFixed(1).padStart(6)} s ${Math.round(peak / MIB)
    .toString()
    .padStart(5)} MiB`;
  console.log(`${problems.size === 0 ? 'passed' : 'FAILED'} ${figures}  ${[what, ...problems].join('; ')}`);
  if (options.log) console.log(cluster.program.lines.splice(0).join('\n'));
  return problems.size === 0;
}

const trials: Trial[] = [];
for (const memoryBytes of numbers(options.memory).map((each) => each * MIB))
  for (const kind of options.kinds.split(',') as Kind[])
    for (const limit of LIMITS.filter(({ name, only = kind }) => only === kind && new RegExp(options.only).test(name)))
      for (const clients of numbers(options.clients))
        for (const factor of numbers(options.factors)) trials.push({ limit, kind, memoryBytes, factor, clients });

const nameOf = ({ limit, kind, memoryBytes, factor, clients }: Trial): string =>
  `${memoryBytes / MIB} MiB, ${kind}, ${clients} × ${factor} of the ${limit.name}`;
const progress = new Progress(join(rootDirectory, '.test-progress/limits'), {
  commit: currentCommit(),
  steps: trials.map(nameOf),
  resumes: options.resume,
});
const isOpen = (trial: Trial): boolean => progress.passedOn(nameOf(trial)) === undefined;

for (const group of Map.groupBy(trials.filter(isOpen), ({ memoryBytes, kind }) => `${memoryBytes} ${kind}`).values()) {
  let cluster: DevCluster | undefined;
  for (const trial of group) {
    cluster ??= await start(trial.memoryBytes);
    const startedMs = performance.now();
    if (await run(cluster, trial)) progress.pass(nameOf(trial));
    if (!isOpen(trial) && performance.now() - startedMs < LONG_TRIAL_MS) continue;
    // What a failed or long trial has left behind must not fail or delay the next one.
    await cluster.stop();
    cluster = undefined;
  }
  await cluster?.stop();
}
const failed = trials.filter(isOpen).length;
console.log(`limits: ${trials.length - failed} of ${trials.length} trials passed`);
process.exitCode = failed === 0 && trials.length > 0 ? 0 : 1;
