/** kvd as a server beside redis-server and a bare Node server, by redis-benchmark; each subject in turn, started anew. */
import type { BenchmarkOptions } from './options.ts';
import { withDirectory } from '../../shared/places.ts';
import { run } from '../../shared/processes.ts';
import { rotated, type RunResult, type Section, SectionBuilder } from '../../shared/results.ts';
import {
  freePort,
  isInstalled,
  SERVER_SUBJECTS,
  type ServerSubject,
  setUp,
  whenReady,
} from '../../shared/server-subjects.ts';

export const CLIENTS = 50;
const MANY_CLIENTS = 500;
const VALUE_BYTES = 100;
/** Keys are drawn from this many, so that no single key is hot. */
export const KEYS = 100_000;
const PIPELINE = 16;
const PIPELINED_SHARE = 4;
const WARM_UP_SHARE = 2;
export const TIMEOUT_MS = 300_000;
export const INSTALL = 'Debian: apt-get install redis-server redis-tools';

interface ServerWorkload {
  readonly name: string;
  readonly test: 'set' | 'get';
  readonly pipeline: number;
  readonly clients: number;
}

/** In this order on one server: GET finds what SET wrote. */
const SERVER_WORKLOADS: readonly ServerWorkload[] = (['set', 'get'] as const).flatMap((test) =>
  [CLIENTS, MANY_CLIENTS].flatMap((clients) =>
    [1, PIPELINE].map((pipeline) => ({ name: nameOf(test, pipeline, clients), test, pipeline, clients })),
  ),
);

function nameOf(test: string, pipeline: number, clients: number): string {
  const depth = pipeline === 1 ? '' : ` -P ${pipeline}`;
  return `${test.toUpperCase()}${depth}${clients === CLIENTS ? '' : `, ${clients} clients`}`;
}

export async function benchmarkServers(options: BenchmarkOptions, report: (line: string) => void): Promise<Section> {
  const about = `redis-benchmark -c ${CLIENTS} (or ${MANY_CLIENTS}) -d ${VALUE_BYTES} -r ${KEYS}, through one port, after a warm-up. kvd answers a SET after fdatasync on W nodes (one; two of three); redis, always, after its own fsync; redis, everysec, and the bare Node server (a Map) before any.`;
  const section = new SectionBuilder('Server', about);
  if (!isInstalled('redis-benchmark')) {
    section.miss(`everything: there is no redis-benchmark on the path (${INSTALL})`);
    return section.build(isOurs);
  }
  const subjects = SERVER_SUBJECTS.filter(({ name }) => name.includes(options.subject)).filter((subject) => {
    const isThere = subject.needs === undefined || isInstalled(subject.needs);
    if (!isThere) section.miss(`${subject.name}: there is no ${subject.needs} on the path (${INSTALL})`);
    return isThere;
  });
  for (let round = 0; round < options.runs; round++) {
    for (const subject of rotated(subjects, round)) {
      await measure(subject, options, section);
      report(`server: ${subject.name}, run ${round + 1} of ${options.runs} done`);
    }
  }
  return section.build(isOurs);
}

export function isOurs(subject: string): boolean {
  return SERVER_SUBJECTS.some(({ name, isOurs: ours }) => name === subject && ours);
}

async function measure(subject: ServerSubject, options: BenchmarkOptions, section: SectionBuilder): Promise<void> {
  try {
    await withDirectory((directory) => measureIn(directory, subject, options, section));
  } catch (error) {
    section.miss(`${subject.name}: ${(error as Error).message}`);
  }
}

async function measureIn(
  directory: string,
  subject: ServerSubject,
  { requests, workload: filter, isProfiled }: BenchmarkOptions,
  section: SectionBuilder,
): Promise<void> {
  const port = await freePort(subject.ports);
  const service = subject.start({ port, directory, isProfiled });
  try {
    await whenReady(
      service,
      Array.from({ length: subject.ports }, (_, i) => port + i),
    );
    await setUp(subject, port);
    for (const test of ['set', 'get'] as const) {
      await load(port, { name: '', test, pipeline: PIPELINE, clients: CLIENTS }, requests * WARM_UP_SHARE);
    }
    for (const workload of SERVER_WORKLOADS.filter(({ name }) => name.includes(filter))) {
      const count = workload.pipeline === 1 ? requests : requests * PIPELINED_SHARE;
      const beganUs = service.processorUs();
      const { operationsPerSecond, details } = await load(port, workload, count);
      const processorUs = (service.processorUs() - beganUs) / count;
      section.add(workload.name, subject.name, { operationsPerSecond, details: { processorUs, ...details } });
    }
  } finally {
    await service.stop();
  }
}

async function load(port: number, { test, pipeline, clients }: ServerWorkload, requests: number): Promise<RunResult> {
  const flags = { '-h': '127.0.0.1', '-p': port, '-t': test, '-c': clients, '-d': VALUE_BYTES, '-r': KEYS };
  const args = Object.entries({ ...flags, '-n': requests, '-P': pipeline }).flatMap(([flag, value]) => [
    flag,
    `${value}`,
  ]);
  // -e: an error reply is printed, not counted as an answer.
  const output = await run('redis-benchmark', [...args, '-e', '--csv'], { timeoutMs: TIMEOUT_MS });
  return (parsed(output)[0] as Parsed).result;
}

interface Parsed {
  readonly test: string;
  readonly result: RunResult;
}

/**
 * "test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms". Throws when a
 * server has answered with an error, or nothing was measured.
 */
export function parsed(output: string): readonly Parsed[] {
  const problem = output.split('\n').find((line) => line.includes('Error from server'));
  if (problem !== undefined) throw new Error(problem);
  const rows = output.split('\n').filter((line) => line.startsWith('"'));
  const [header = [], ...tests] = rows.map((line) => line.split('","').map((cell) => cell.replaceAll('"', '')));
  if (tests.length === 0) throw new Error(`redis-benchmark said: ${output}`);
  return tests.map((values) => {
    const field = (name: string): number => Number(values[header.indexOf(name)]);
    const details = { p50Ms: field('p50_latency_ms'), p99Ms: field('p99_latency_ms') };
    return { test: values[0] as string, result: { operationsPerSecond: field('rps'), details } };
  });
}
