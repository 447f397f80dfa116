/** `kvctl bench`: load from this machine on one node. A tool for comparing, not a measurement of a cluster's limits. */
import { Argument, type Flags, Option, typedFlags, withChoices } from '../../command-line.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable } from '../../output.ts';
import { KEY_PREFIX, type LoadOptions, type LoadResult, runLoad, WORKLOADS, type Workload } from '../bench/load.ts';
import { NO_PROGRESS, type Progress, startProgress } from '../bench/progress.ts';
import { allowReordering, type ConnectionTarget, explain, openWire } from '../connection.ts';
import { durationFlag, type KvctlBuilder, numberFlag, type Output, print, targetOf } from '../context.ts';

const MEBIBYTE = 1024 * 1024;
const REQUESTS = 100_000;

interface BenchOptions extends LoadOptions {
  readonly clients: number;
}

export function addBench({ add, terminal, environment }: KvctlBuilder): void {
  const bench = add('bench', 'load one node, and report throughput and latencies', [
    'kvctl bench set',
    'kvctl bench mixed --clients 50 --pipeline 16 --requests 500000',
    'kvctl bench get --duration 30s --json',
    '',
    `It writes keys that begin with ${KEY_PREFIX} and leaves them there.`,
  ])
    .addArgument(withChoices(new Argument('[workload]', 'the workload (default: mixed)'), WORKLOADS))
    .option('--clients <number>', 'connections (default: 20)')
    .option('--requests <number>', `total number of requests (default: ${REQUESTS})`)
    .addOption(
      new Option('--duration <duration>', 'run for this time instead of a number of requests').conflicts('requests'),
    )
    .option('--pipeline <number>', 'commands in flight for each client (default: 1)')
    .option('--value-bytes <number>', 'size of a value (default: 100)')
    .option('--keys <number>', 'how many different keys (default: 10000)');
  bench.action(async (workload: Workload | undefined) => {
    const flags = typedFlags(bench);
    const options = optionsOf(workload ?? 'mixed', flags);
    await runBench(options, targetOf(flags, environment), { terminal, json: flags['json'] === true });
  });
}

/** The first Ctrl-C ends the load but not the program, which prints what it has measured so far. */
async function runBench(options: BenchOptions, target: ConnectionTarget, { terminal, json }: Output): Promise<void> {
  let isCancelled = false;
  const putBack = terminal.onInterrupt?.(() => {
    isCancelled = true;
  });
  const result = await measure(options, target, terminal.isWatched === true && !json, () => isCancelled);
  putBack?.();
  const why = result.firstError === undefined ? undefined : explain(result.firstError, target).message;
  const extra = { ...(isCancelled ? { cancelled: true } : {}), ...(why !== undefined && { firstError: why }) };
  print({ json, terminal }, { ...jsonOf(options, result), ...extra }, lines(options, result));
  terminal.exitCode = exitCodeOf(result, isCancelled);
  if (json) return;
  if (isCancelled) terminal.err('kvctl: stopped by Ctrl-C; the figures cover the requests sent so far');
  if (why !== undefined) terminal.err(`kvctl: ${result.errors} of ${result.requests} requests failed, first: ${why}`);
}

function jsonOf({ workload, clients, pipeline, valueBytes }: BenchOptions, result: LoadResult) {
  const { firstError: _, ...numbers } = result;
  return { workload, clients, pipeline, valueBytes, ...numbers };
}

function exitCodeOf({ errors }: LoadResult, isCancelled: boolean): number {
  if (errors > 0) return EXIT_CODES.failed;
  return isCancelled ? EXIT_CODES.interrupted : EXIT_CODES.ok;
}

function optionsOf(workload: Workload, flags: Flags): BenchOptions {
  const byTime = flags['duration'] !== undefined;
  return {
    workload,
    clients: numberFlag(flags, 'clients', 20, 1000),
    requests: byTime ? Infinity : numberFlag(flags, 'requests', REQUESTS, 1e9),
    durationMs: byTime ? durationFlag(flags, 'duration', '') : Infinity,
    pipeline: numberFlag(flags, 'pipeline', 1, 1000),
    valueBytes: numberFlag(flags, 'value-bytes', 100, 64 * MEBIBYTE),
    keys: numberFlag(flags, 'keys', 10_000, 1e9),
  };
}

async function measure(
  options: BenchOptions,
  target: ConnectionTarget,
  isWatched: boolean,
  isCancelled: () => boolean,
): Promise<LoadResult> {
  // Connect one client first: if it is refused, all would be.
  const first = await openWire(target);
  const opened = await Promise.allSettled(Array.from({ length: options.clients - 1 }, () => openWire(target)));
  const clients = [first, ...opened.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))];
  try {
    for (const result of opened) if (result.status === 'rejected') throw result.reason;
    if (options.pipeline > 1) clients.forEach(allowReordering);
    const progress = isWatched ? progressOf(options) : NO_PROGRESS;
    return await runLoad(options, { clients, nowMs: () => performance.now(), isCancelled, progress });
  } finally {
    for (const client of clients) client.close();
  }
}

function progressOf({ requests, durationMs }: LoadOptions): Progress {
  return requests === Infinity ? startProgress(Math.ceil(durationMs / 1000), 's') : startProgress(requests, 'requests');
}

function lines({ workload, clients, pipeline, valueBytes }: BenchOptions, result: LoadResult): readonly string[] {
  const { requests, seconds, perSecond, misses, latencyMs } = result;
  const missed = misses === 0 ? [] : [['found nothing', `${misses} GETs: "kvctl bench set" writes the keys`] as const];
  const ms = (value: number) => `${value.toFixed(2)} ms`;
  return formatTable([
    ['workload', `${workload}, ${clients} clients, pipeline ${pipeline}, values of ${valueBytes} bytes`],
    ['requests', `${requests} in ${seconds.toFixed(2)} s`],
    ['throughput', `${perSecond}/s`],
    ...missed,
    ...Object.entries(latencyMs).map(([name, value]) => [name === 'p999' ? 'p99.9' : name, ms(value)] as const),
  ]);
}
