/**
 * `npm run bench -- throughput`: both kinds of database beside their peers, or the CPU time of kvd's commands.
 * All systems of a comparison run at once and take turns under load, so that the machine's drift affects them alike.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { choose } from '../../shared/choose.ts';
import { describeMachine, machineLine, noiseWarning } from '../../shared/machine.ts';
import { removeDataAtExit, withDirectory } from '../../shared/places.ts';
import type { Service } from '../../shared/processes.ts';
import { median } from '../../shared/results.ts';
import { freePort, isInstalled } from '../../shared/server-subjects.ts';
import { type Figures, type Load, respLoad } from '../../shared/load.ts';
import { type Cost, draw, type Results, type Throughput, tables } from './report.ts';
import { kvd, PORTS, type System } from '../../shared/systems.ts';
import { COUNTERPARTS, external, ROWS, type Row, type Running, SYSTEMS } from './rows.ts';
import { DOCUMENT_ROWS } from './documents.ts';
import { EVERYDAY_ROWS, EVERYDAY_SYSTEMS, everydaySummary } from './everyday.ts';
import { writeDocs, writeEverydayDocs } from './write-docs.ts';

const HELP = `npm run bench -- throughput [flags]

Compares a default and a consistent database on three nodes with Valkey (two replicas) and etcd, and one node with
Kvrocks and Redis. A system that is not on the PATH is skipped.

  --systems A,B  some of ${Object.keys(SYSTEMS).join(',')}
  --rows A,B     some of ${ROWS.map(({ name }) => name).join(',')}
  --also NAME=PORT  also measures a running server on this host, and writes to it
  --everyday     compares one node of each kind with Kvrocks instead, on the requests that applications send most
  --documents    the same on JSON documents of 1 KB
  --only cpu     compares the CPU time of kvd's commands instead
  --clients N    connections, each with one request in flight (default 64)
  --keys N       distinct keys (default 100000)
  --seconds N    about how long each measurement lasts (default 1)
  --warm-up N    requests before kvd's first SET and GET count; other rows get a share (default 60000)
  --rounds N     measurements of each kind; the median counts (default 3)
  --port N       the first of 42 ports (default: free ones)
  --json FILE    also write the results as JSON; with -, print them instead of the tables
  --plot FILE    draw the throughput as SVG
  --write-docs   replace the figures in README.md and docs/manual/performance.md; needs all systems`;

/** redis-benchmark's own tests, which use one collection each. RPOP takes what LPUSH has added. */
const COMMANDS = [
  ...['SET', 'HSET', 'SADD', 'ZADD', 'LPUSH', 'RPOP'].map((name) => command(name, 'SET')),
  command('GET', 'GET'),
  { ...command('HGET', 'GET'), workload: ['HGET', 'myhash', 'element:__rand_int__'] },
  { ...command('SET', 'SET'), name: 'SET, 5 nodes', cluster: 1 },
];
/** Flushes and compactions that follow a run within this time count towards it. */
const SETTLE_MS = 500;
/** Each run has at least this many requests per client. */
const REQUESTS_MIN = 5;
/** The peers need no compiler, so their warm-up only estimates their rate. */
const PEER_WARM_UP_SHARE = 1 / 4;
/** The rest between two systems' turns. */
const REST_MS = 100;
/** Reads are cheap. With too few of them, the nodes' idle work would hide the difference between two commands. */
const READS_PER_WRITE = 4;
const BAR_WIDTH = 30;

function command(name: string, relativeTo: string) {
  return { name, relativeTo, workload: ['-t', name.toLowerCase()], cluster: 0 };
}

function parseSettings() {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: {
      ...{ only: text, clients: text, keys: text, seconds: text, rounds: text, port: text, json: text, plot: text },
      ...{ systems: text, rows: text, 'warm-up': text },
      also: { type: 'string', multiple: true, default: [] },
      'write-docs': { type: 'boolean' },
      everyday: { type: 'boolean' },
      documents: { type: 'boolean' },
      help: { type: 'boolean' },
    },
  });
  const number = (name: Exclude<keyof typeof values, 'help' | 'write-docs' | 'also'>, otherwise: number): number => {
    const isTime = name === 'seconds';
    const value = Number(values[name] ?? otherwise);
    if (values[name] === undefined || (value > 0 && (isTime || Number.isInteger(value)))) return value;
    throw new Error(`--${name} takes a positive ${isTime ? 'number' : 'integer'}, not '${values[name]}'`);
  };
  if (![undefined, 'throughput', 'cpu'].includes(values.only)) throw new Error('--only takes throughput or cpu');
  if (values.only === 'cpu' && values.plot !== undefined)
    throw new Error('--plot draws the throughput: drop --only cpu');
  const load = { clients: number('clients', 64), keys: number('keys', 100_000) };
  const times = { seconds: number('seconds', 1), warmUpRequests: number('warm-up', 60_000) };
  if (values['write-docs'] && (values.only ?? values.systems ?? values.rows ?? values.also[0]) !== undefined)
    throw new Error('--write-docs needs a complete run: drop --only, --systems, --rows and --also');
  if (values.documents && values['write-docs']) throw new Error('--documents writes no docs: drop --write-docs');
  const allRows = values.documents ? DOCUMENT_ROWS : values.everyday ? EVERYDAY_ROWS : ROWS;
  const everyday = allRows !== ROWS;
  if (everyday && (values.systems ?? values.only ?? values.plot) !== undefined)
    throw new Error('--everyday and --documents have their own systems and no plot: drop --systems, --only and --plot');
  const systems = everyday
    ? [...EVERYDAY_SYSTEMS]
    : choose(Object.keys(SYSTEMS) as (keyof typeof SYSTEMS)[], values.systems).map((name) => SYSTEMS[name]);
  for (const each of values.also) {
    const [, name, port] = /^(.+)=(\d+)$/.exec(each) ?? [];
    if (name === undefined) throw new Error(`--also takes NAME=PORT, not '${each}'`);
    systems.push(external(name, Number(port)));
  }
  const names = choose(
    allRows.map(({ name }) => name),
    values.rows,
  );
  const rows = allRows.filter(({ name }) => names.includes(name));
  return {
    ...values,
    ...load,
    ...times,
    everyday,
    systems,
    rows,
    rounds: number('rounds', 3),
    port: number('port', 0),
  };
}

type Settings = ReturnType<typeof parseSettings>;

/** Reports the start of a step: as a bar on a terminal, and as a line elsewhere. */
function progressOf(part: string, steps: number): (doing: string) => void {
  let done = 0;
  return (doing) => {
    const bar = '█'.repeat(Math.round((BAR_WIDTH * done) / steps)).padEnd(BAR_WIDTH, '░');
    const text = `${part} ${++done}/${steps}: ${doing}`;
    process.stderr.write(process.stderr.isTTY ? `\r\x1b[K${bar} ${text}` : `${text}\n`);
  };
}

/** Runs the systems while `use` runs. Their processes and data are gone afterwards. */
function withSystems<Result>(
  systems: readonly System[],
  settings: Settings,
  step: (doing: string) => void,
  use: (running: readonly Running[]) => Promise<Result>,
): Promise<Result> {
  return withDirectory(async (root) => {
    const first = settings.port || (await freePort(PORTS * systems.length));
    const started: Service[] = [];
    const running: Running[] = [];
    try {
      for (const [i, system] of systems.entries()) {
        step(`starting and filling ${system.name}`);
        const [port, directory] = [system.port ?? first + i * PORTS, join(root, `${i}`)];
        mkdirSync(directory);
        const place = { port, directory, services: system.serve(port, directory) as [Service] };
        started.push(...place.services);
        running.push({ ...place, system, measure: await system.prepare(place, { ...settings, requests: 0 }) });
      }
      return await use(running);
    } finally {
      if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
      await Promise.all(started.map((service) => service.stop()));
    }
  });
}

/**
 * Warms the server up, and returns a load that lasts `settings.seconds`. The warm-up counts requests, not seconds: V8
 * compiles the code that runs once per batch only after some forty thousand.
 */
async function calibrated(settings: Settings, measure: (load: Load) => Promise<Figures>): Promise<Load> {
  const of = (requests: number): Load => ({
    ...settings,
    requests: Math.max(settings.clients * REQUESTS_MIN, Math.round(requests)),
  });
  const { perSecond } = await measure(of(settings.warmUpRequests));
  return of(perSecond * settings.seconds);
}

function medianRatio(left: readonly number[], right: readonly number[]): number {
  return median(left.map((value, round) => value / (right[round] as number)));
}

function compareThroughput(systems: readonly System[], settings: Settings): Promise<Throughput[]> {
  const step = progressOf('throughput', systems.length + settings.rows.length);
  return withSystems(systems, settings, step, async (running) => {
    const results: Throughput[] = [];
    for (const row of settings.rows) {
      step(row.name);
      results.push(...(await measureRow(row, running, settings)));
    }
    return results;
  });
}

async function measureRow(row: Row, running: readonly Running[], settings: Settings): Promise<Throughput[]> {
  const columns: { on: Running; load: Load; runs: Figures[] }[] = [];
  for (const on of running.filter(({ system }) => row.runsOn(system))) {
    const warmUpRequests =
      settings.warmUpRequests * row.warmUpShare * (COUNTERPARTS.has(on.system) ? PEER_WARM_UP_SHARE : 1);
    columns.push({
      on,
      load: await calibrated({ ...settings, warmUpRequests }, (load) => row.measure(on, load)),
      runs: [],
    });
  }
  for (let round = 0; round < settings.rounds; round++) {
    for (const { on, load, runs } of columns) {
      await sleep(REST_MS);
      runs.push(await row.measure(on, load));
    }
  }
  const all = (runs: readonly Figures[], figure: keyof Figures = 'perSecond'): number[] =>
    runs.map((run) => run[figure]);
  return columns.map(({ on: { system }, runs }) => {
    const ours = columns.find(({ on }) => on.system === COUNTERPARTS.get(system));
    return {
      ...{ system: system.name, workload: row.name, perSecond: median(all(runs)) },
      ...{ p50Ms: median(all(runs, 'p50Ms')), p99Ms: median(all(runs, 'p99Ms')) },
      ...(ours && { kvd: { system: ours.on.system.name, ratio: medianRatio(all(ours.runs), all(runs)) } }),
    };
  });
}

function compareCosts(settings: Settings): Promise<Cost[]> {
  const step = progressOf('cpu', 2 + COMMANDS.length * (1 + settings.rounds));
  return withSystems([kvd(3), kvd(5)], settings, step, async (clusters) => {
    const [three, five] = clusters as readonly [Running, Running];
    await calibrated(settings, (load) => five.measure('write', load));
    // All writes get the same number of requests, so that RPOP never finds the list empty.
    const writes = await calibrated(settings, (load) => three.measure('write', load));
    const costs = new Map(COMMANDS.map(({ name }) => [name, [] as number[]]));
    // Round 0 only warms the code of each command up.
    for (let round = 0; round <= settings.rounds; round++) {
      for (const { name, relativeTo, workload, cluster } of COMMANDS) {
        const load = relativeTo === 'GET' ? { ...writes, requests: READS_PER_WRITE * writes.requests } : writes;
        step(round === 0 ? `warming up ${name}` : name);
        const { port, services } = clusters[cluster] as Running;
        const before = services[0].processorUs();
        await respLoad('redis-benchmark', port, load, workload);
        await sleep(SETTLE_MS);
        if (round > 0) costs.get(name)?.push((services[0].processorUs() - before) / load.requests);
      }
    }
    return COMMANDS.map(({ name, relativeTo }) => {
      const [own, base] = [costs.get(name) ?? [], costs.get(relativeTo) ?? []];
      return { name, microseconds: median(own), relativeTo, ratio: medianRatio(own, base) };
    });
  });
}

function save(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

async function main(): Promise<void> {
  const settings = parseSettings();
  if (settings.help) return console.log(HELP);
  if (!isInstalled('redis-benchmark')) throw new Error('it needs redis-benchmark on the PATH (Debian: redis-tools)');
  removeDataAtExit();
  const machine = describeMachine();
  const skipped: string[] = [];
  const systems = (settings.only === 'cpu' ? [] : settings.systems).filter(({ name, missing }) => {
    const reason = missing();
    if (reason !== undefined) skipped.push(`Skipped ${name}: ${reason}.`);
    return reason === undefined;
  });
  const hasCosts = settings.only === 'cpu';
  if (hasCosts && process.platform !== 'linux') throw new Error('the CPU times need Linux');
  if (settings['write-docs'] && skipped.length > 0)
    throw new Error(['--write-docs needs all systems.', ...skipped].join('\n'));
  const versions: Record<string, string> = {};
  for (const { program } of systems) {
    if (program === undefined) continue;
    versions[program] = /\d+\.\d+\.\d+/.exec(spawnSync(program, ['--version']).stdout.toString())?.[0] ?? 'unknown';
  }
  const programs = Object.entries(versions).map((entry) => entry.join(' '));
  for (const line of [machineLine(machine), programs.join(', '), noiseWarning(machine), ...skipped])
    if (line) console.error(line);
  const throughput = systems.length === 0 ? [] : await compareThroughput(systems, settings);
  const costs = hasCosts ? await compareCosts(settings) : [];
  const { clients, keys, rounds, json, plot } = settings;
  const results: Results = { machine, clients, keys, rounds, versions, skipped, throughput, costs };
  console.log(json === '-' ? JSON.stringify(results, undefined, 2) : `\n${tables(results)}`);
  if (json !== undefined && json !== '-') save(json, `${JSON.stringify(results, undefined, 2)}\n`);
  if (plot !== undefined) save(plot, await draw(results));
  if (settings.everyday && skipped.length === 0 && json !== '-') console.log(`\n${everydaySummary(results)}`);
  if (settings['write-docs']) await (settings.everyday ? writeEverydayDocs : writeDocs)(results);
}

await main().catch((error: Error) => {
  console.error(`throughput: ${error.message}`);
  process.exitCode = 1;
});
// A BullMQ worker that was closed by force may keep a connection.
process.stdout.write('', () => process.exit());
