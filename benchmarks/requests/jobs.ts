/** npm run bench -- jobs: BullMQ and Celery on three kvd nodes, beside Redis, or under faults. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { isInstalled, Programs } from '../../test/integration/applications/application.ts';
import { BULLMQ, CELERY, type LedgerQueue } from '../../test/integration/applications/job-queues.ts';
import { ElasticCluster, nameOf } from '../../test/integration/support/elastic-cluster.ts';
import { RedisServer } from '../../test/integration/support/redis-server.ts';

const HELP = `npm run bench -- jobs [--jobs N] [--rounds N] [--only bullmq|celery] [--faults] [--single-slot]

One producer and two workers run jobs that do nothing but record themselves. The figure is the jobs a second from the
first finished job to the last, as the median of the rounds. Redis runs with appendfsync always.

  --faults        kvd only: pauses the leader of the database, kills it, starts it again, and adds a fourth node.
                  Ends with 1 if a job is lost, or if a consistent database repeats one or gives an error.
  --single-slot   uses a single-slot database instead of a consistent one.

It needs redis-server and Debian's python3-celery.`;

const { values } = parseArgs({
  options: {
    jobs: { type: 'string', default: '5000' },
    rounds: { type: 'string', default: '3' },
    only: { type: 'string' },
    faults: { type: 'boolean', default: false },
    'single-slot': { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});
const [JOBS, ROUNDS] = [Number(values.jobs), Number(values.rounds)];
const queues = [BULLMQ, CELERY].filter(({ name }) => (values.only ?? name).toLowerCase() === name.toLowerCase());
const isUsable = Number.isInteger(JOBS) && JOBS > 1 && Number.isInteger(ROUNDS) && ROUNDS > 0;
if (values.help || !isUsable || queues.length === 0 || !queues.every(isInstalled)) {
  console.log(HELP);
  process.exit(values.help ? 0 : 2);
}

/** The fourth node becomes its coordinator. */
const DATABASE = 4;
/** Celery looks for unacknowledged jobs every 100 seconds. */
const TIMEOUT_MS = 240_000;
const PAUSE_MS = 4000;
/** Under faults, the producers take this long, so that jobs run during every fault. */
const FAULTS_MS = 70_000;
if (values.faults) process.env['JOB_INTERVAL_MS'] = String(FAULTS_MS / JOBS);

interface Run {
  readonly jobsPerSecond: number;
  readonly lost: number;
  readonly repeated: number;
  /** Jobs that came back without their data, from the disk of the killed node. */
  readonly empty: number;
  /** The error replies that the programs have printed. */
  readonly errors: readonly string[];
}

/** `urls`: those of the producer and of the two workers. `disturb` runs once a tenth of the jobs have finished. */
async function runJobs(
  queue: LedgerQueue,
  urls: readonly string[],
  disturb?: (finished: () => number) => Promise<void>,
): Promise<Run> {
  await using programs = new Programs();
  const [producer = '', ...workers] = urls;
  await Promise.all(workers.map((url, i) => queue.startWorker(programs, url, `worker-${i}`)));
  const distinct = (): number => new Set(programs.finished.filter(Number.isInteger)).size;
  const watch = async (): Promise<number> => {
    await programs.until('a job has run', () => distinct() > 0);
    const startMs = performance.now();
    await programs.until('a tenth has run', () => distinct() >= JOBS / 10, TIMEOUT_MS);
    await disturb?.(distinct);
    await programs.until('all jobs have run', () => distinct() === JOBS, TIMEOUT_MS).catch(() => {});
    return (performance.now() - startMs) / 1000;
  };
  const [seconds] = await Promise.all([watch(), queue.submit(programs, producer, JOBS)]);
  const printed = programs.output.match(/[A-Z]{3,} kvd: [^'"\n]*/g) ?? [];
  const errors = Array.from(
    Map.groupBy(printed, (text) => text),
    ([text, { length }]) => `${length} × ${text}`,
  );
  const empty = programs.finished.filter(Number.isNaN).length;
  const repeated = programs.finished.length - distinct() - empty;
  return { jobsPerSecond: JOBS / seconds, lost: JOBS - distinct(), repeated, empty, errors };
}

async function onKvd(queue: LedgerQueue, withFaults: boolean): Promise<Run> {
  const cluster = await ElasticCluster.start(3, {
    flags: [`--${values['single-slot'] ? 'single-slot' : 'consistent'}-databases`, `${DATABASE}`],
  });
  try {
    const owners = async (): Promise<string[]> =>
      JSON.parse(await cluster.until(1, 'database', 'list', '--json'))[DATABASE].owners;
    await cluster.until(1, 'status');
    const [first = 0, second = 0, third = 0] = (await owners()).map((id) => [1, 2, 3].find((n) => nameOf(n) === id));
    const urls = [second, third, second].map((node) => `redis://127.0.0.1:${cluster.portOf(node)}/${DATABASE}`);
    const disturb = async (finished: () => number): Promise<void> => {
      const report = (what: string): void => console.log(`  after ${finished()} jobs: ${what}`);
      const pid = cluster.pidOf(first) as number;
      process.kill(pid, 'SIGSTOP');
      await sleep(PAUSE_MS);
      process.kill(pid, 'SIGCONT');
      report(`${nameOf(first)} was paused`);
      while ((await owners())[0] !== nameOf(first)) await sleep(500);
      await cluster.kill(first);
      report(`${nameOf(first)} is killed`);
      await cluster.startNode(first);
      report(`${nameOf(first)} is back`);
      await cluster.until(second, 'cluster', 'commit');
      report(`${nameOf(4)} begins to join`);
      await cluster.until(second, 'cluster', 'watch');
      report(`it has joined, and the owners are ${(await owners()).join(', ')}`);
    };
    if (withFaults) {
      await cluster.apply(second, 4);
      await cluster.until(second, 'cluster', 'join', nameOf(4));
    }
    return await runJobs(queue, urls, withFaults ? disturb : undefined);
  } finally {
    await cluster.stop();
  }
}

async function onRedis(queue: LedgerQueue): Promise<Run> {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-jobs-'));
  const redis = await RedisServer.start(['--dir', directory, '--appendonly', 'yes', '--appendfsync', 'always']);
  try {
    return await runJobs(queue, Array(3).fill(`redis://127.0.0.1:${redis.port}/1`));
  } finally {
    await redis.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

function median(runs: readonly Run[]): number {
  return runs.map(({ jobsPerSecond }) => jobsPerSecond).sort((a, b) => a - b)[runs.length >> 1] as number;
}

for (const queue of queues) {
  if (values.faults) {
    const { lost, repeated, empty, errors } = await onKvd(queue, true);
    for (const error of errors) console.log(`  ${error}`);
    console.log(
      `${queue.name}: ${JOBS - lost} of ${JOBS} jobs ran, ${lost} were lost, ${repeated} ran again, ${empty} without data`,
    );
    if (lost + (values['single-slot'] ? 0 : repeated + empty + errors.length) > 0) process.exitCode = 1;
    continue;
  }
  const [kvd, redis]: [Run[], Run[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    kvd.push(await onKvd(queue, false));
    redis.push(await onRedis(queue));
  }
  const [ours, theirs] = [median(kvd), median(redis)];
  console.log(
    `${queue.name}: kvd ${ours.toFixed(0)}, Redis ${theirs.toFixed(0)} jobs/s, ratio ${(ours / theirs).toFixed(2)}`,
  );
  if ([...kvd, ...redis].some(({ lost }) => lost > 0)) process.exitCode = 1;
}
