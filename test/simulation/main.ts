/**
 * npm run sim -- --seeds 200 [--first-seed 1]     many seeds and a summary, sim-report.json
 * npm run sim -- --seed 42 [--trace]              one seed, in full
 * npm run sim -- --seed 42 --shrink FILE          the least of a failing seed that still fails
 *
 * Exit code 1 when an invariant is broken, a seed does not replay, or a checker has examined nothing in many seeds.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { idleCheckers } from './checker-scopes.ts';
import { DRILLS } from './drills/index.ts';
import { FAULT_KINDS } from './faults/index.ts';
import { readSchedule, writeRegression } from './runner/regression.ts';
import { failureText, seedText, summaryText } from './runner/report.ts';
import { runPool } from './runner/seed-pool.ts';
import type { SeedResult } from './runner/seed-runner.ts';
import { shrink } from './runner/shrink.ts';
import { timelineText } from './runner/timeline.ts';
import { timelineHtml } from './runner/timeline-html.ts';
import { addReport, emptyTotals, type Totals } from './runner/totals.ts';
import { drawSchedule, type Schedule } from './schedule.ts';
import { simulate, type Violation } from './simulator.ts';
import { WORKLOADS } from './workloads/index.ts';

const HELP = `npm run sim -- [flags]
  --seeds N            seeds to run (20)
  --first-seed S       the first of them (1)
  --minutes M          as many seeds as fit into so many minutes; with --seeds, at most those
  --workers W          threads (1)
  --seed N             one seed, told in full
  --trace              with --seed: what happened, by virtual time and node
  --messages           with --trace: the messages as well
  --html FILE          with --seed or --schedule: the same as a page to look at
  --schedule FILE      runs a schedule that was written down, or a regression, instead of a seed's own
  --write-schedule F   with --seed: writes the seed's schedule into a file
  --shrink FILE        with --seed or --schedule: takes out of a failing one what is not needed, and writes the rest into a file
  --shrink-runs N      runs that this may take (400)
  --nodes N            nodes of the cluster (drawn)
  --operations N       client operations of a seed, about (drawn)
  --workloads A,B      kinds of work, by the names in workloads/index.ts (drawn)
  --faults A,B         kinds of faults, by their names (drawn)
  --drills A,B         what an operator does at the end: restore, new-disks (drawn)
  --replace-disks      at the end of each seed an operator replaces disks, one after the other
  --forget-deletes     deletes are forgotten while the faults go on, as in some of the seeds
  --cold-reads         caches are small, and half of all reads would wait for the disk
  --tiny-steps         writes of a few elements run in steps, as long ones do
  --changes            with --consistent or --replay: a reader follows the change log, which must give the same data
  --blobs              nearly all values go to blob files
  --local-decisions    each coordinator decides alone, and owners report conflicts
  --evicts             another database is a small cache that clients overfill
  --small-tables       tables are so small that every bootstrap ingests them
  --same-members       nobody joins or leaves
  --datacenters N      the nodes are in so many data centres, 40 ms apart
  --consistent         the clients use a consistent database, which must be strictly serializable
  --shards N           with --consistent or --replay: the database has this many shards
  --replay             clients send all kinds of commands to 16 shards, which must answer as a single store does
  --decisions          the clients use locks, a bank, queues, streams and ids, whose decisions must be linearizable
  --request-ids        like --decisions, and the clients repeat each uncertain write with its request id
  --always-writable    with --replay: each client has keys of its own in an always-writable database, and nodes fail in turn
  --rerun P            percent of passing seeds that are run twice to compare the hashes (10)
  --report FILE        where the report of many seeds goes (sim-report.json)
  --stop-at-failure    do not go on after a broken invariant`;

const PROGRESS_WIDTH = 24;
const { values } = readFlags();
const commit = currentCommit();
const world = {
  ...(values.nodes === undefined ? {} : { nodes: whole('nodes', 1, 9) }),
  ...(values.operations === undefined ? {} : { operations: whole('operations', 1, 1e6) }),
  ...(values.workloads === undefined ? {} : { workloads: names('workloads', Object.keys(WORKLOADS)) }),
  ...(values.faults === undefined
    ? {}
    : {
        faults: names(
          'faults',
          FAULT_KINDS.map(({ name }) => name),
        ),
      }),
  ...(values.drills === undefined ? {} : { drills: names('drills', Object.keys(DRILLS)) }),
  ...(values['replace-disks'] ? { replacesDisks: true } : {}),
  ...(values['forget-deletes'] ? { forgetsDeletes: true } : {}),
  ...(values['cold-reads'] ? { coldReads: true } : {}),
  ...(values['local-decisions'] ? { localDecisions: true } : {}),
  ...(values.evicts ? { evicts: true } : {}),
  ...(values['tiny-steps'] ? { tinySteps: true } : {}),
  ...(values.changes ? { keepsChanges: true } : {}),
  ...(values.blobs ? { blobs: true } : {}),
  ...(values['small-tables'] ? { smallTables: true } : {}),
  ...(values.consistent ? { consistent: true } : {}),
  ...(values.replay ? { replay: true } : {}),
  ...(values.decisions ? { decisions: true } : {}),
  ...(values['request-ids'] ? { requestIds: true } : {}),
  ...(values['always-writable'] ? { alwaysWritable: true } : {}),
  ...(values.shards === undefined ? {} : { shards: Number(values.shards) }),
  ...(values['same-members'] ? { changesRing: false } : {}),
  ...(values.datacenters === undefined ? {} : { datacenters: whole('datacenters', 1, 4) }),
};
process.exitCode = values.seed === undefined && values.schedule === undefined ? await runMany() : await runOne();

async function runOne(): Promise<number> {
  const { schedule: file, trace } = values;
  const schedule = file === undefined ? drawSchedule(whole('seed', 0, 2 ** 48), world) : readSchedule(file);
  if (values['write-schedule'] !== undefined)
    writeFileSync(values['write-schedule'], JSON.stringify(schedule, null, 1));
  const report = await simulate({ seed: schedule.seed, schedule, trace: trace || values.html !== undefined });
  if (trace) console.log(timelineText(report.timeline, values.messages));
  if (values.html !== undefined) writeFileSync(values.html, timelineHtml(report, commit));
  console.log(seedText(report, commit));
  if (report.violation === undefined) return 0;
  const replay = file === undefined ? replayArguments(schedule.seed) : `--schedule ${file}`;
  console.log(failureText(report, commit, replay));
  if (values.shrink !== undefined) await shrinkInto(values.shrink, schedule, report.violation);
  return 1;
}

async function shrinkInto(file: string, failing: Schedule, { invariant, message }: Violation): Promise<void> {
  const sizes = ({ operations, faults, settings }: Schedule): string =>
    `${settings.nodes} nodes, ${faults.length} faults, ${operations.length} operations`;
  const { schedule, runs, isMinimal } = await shrink(failing, {
    run: async (smaller) => (await simulate({ seed: smaller.seed, schedule: smaller })).violation?.invariant,
    invariant,
    runsMax: whole('shrink-runs', 1, 1e6),
    onSmaller: (smaller, run) => console.log(`run ${run}: ${sizes(smaller)}`),
  });
  writeRegression(file, { found: { seed: failing.seed, commit, invariant, message }, schedule });
  console.log(
    `shrunk      from ${sizes(failing)}\n            to ${sizes(schedule)} in ${runs} runs${isMinimal ? '' : ', which were all it was given'}`,
  );
  console.log(`replay      npm run sim -- --schedule ${file}`);
}

async function runMany(): Promise<number> {
  const first = whole('first-seed', 0, 2 ** 48);
  const endMs = values.minutes === undefined ? undefined : performance.now() + minutes() * 60_000;
  const countByDefault = endMs === undefined ? 20 : Number.POSITIVE_INFINITY;
  const count = values.seeds === undefined ? countByDefault : whole('seeds', 1, 1e7);
  const totals = emptyTotals();
  const startedMs = performance.now();
  let seed = first;
  let isStopped = false;
  const next = () => {
    if (isStopped || seed >= first + count || (endMs !== undefined && performance.now() >= endMs)) return undefined;
    return { seed: seed++, world, rerunPercent: whole('rerun', 0, 100) };
  };
  const onResult = (result: SeedResult): void => {
    take(totals, result);
    progress(
      totals,
      endMs === undefined ? totals.seeds / count : 1 - (endMs - performance.now()) / (endMs - startedMs),
    );
    if (result.report.violation !== undefined && values['stop-at-failure']) isStopped = true;
  };
  await runPool({ workers: whole('workers', 1, 64), next, onResult });
  clearProgress();
  const facts = { commit, first, last: seed - 1, realMs: performance.now() - startedMs };
  console.log(summaryText(totals, facts));
  const idle = idleCheckers(totals);
  writeFileSync(values.report, `${JSON.stringify({ ...facts, node: process.version, ...totals, idle }, null, 2)}\n`);
  for (const message of idle) console.log(`FAILED: ${message}`);
  return totals.failures + totals.unequal + idle.length === 0 ? 0 : 1;
}

function take(totals: Totals, { report, againHash }: SeedResult): void {
  addReport(totals, report);
  if (report.violation !== undefined) say(failureText(report, commit, replayArguments(report.seed)));
  if (againHash === undefined) return;
  totals.reruns++;
  if (againHash === report.traceHash) return;
  totals.unequal++;
  say(`seed ${report.seed} does not replay: ${report.traceHash}, then ${againHash}`);
}

function replayArguments(seed: number): string {
  const {
    changesRing = true,
    replacesDisks = false,
    forgetsDeletes = false,
    consistent = false,
    replay,
    alwaysWritable,
    decisions,
    requestIds,
    coldReads,
    smallTables,
    blobs,
    tinySteps,
    keepsChanges,
    evicts,
    localDecisions,
    ...named
  } = world;
  const flags = Object.entries(named).map(([name, value]) => `--${name} ${String(value) || "''"}`);
  if (!changesRing) flags.push('--same-members');
  if (coldReads) flags.push('--cold-reads');
  if (localDecisions) flags.push('--local-decisions');
  if (evicts) flags.push('--evicts');
  if (tinySteps) flags.push('--tiny-steps');
  if (keepsChanges) flags.push('--changes');
  if (blobs) flags.push('--blobs');
  if (smallTables) flags.push('--small-tables');
  if (consistent) flags.push('--consistent');
  if (replay) flags.push('--replay');
  if (decisions) flags.push('--decisions');
  if (requestIds) flags.push('--request-ids');
  if (alwaysWritable) flags.push('--always-writable');
  if (replacesDisks) flags.push('--replace-disks');
  if (forgetsDeletes) flags.push('--forget-deletes');
  return [`--seed ${seed}`, ...flags].join(' ');
}

function progress(totals: Totals, part: number): void {
  if (!process.stdout.isTTY) return;
  const done = Math.min(PROGRESS_WIDTH, Math.floor(part * PROGRESS_WIDTH));
  const bar = '█'.repeat(done) + '░'.repeat(PROGRESS_WIDTH - done);
  const hours = (totals.simulatedMs / 3_600_000).toFixed(2);
  const kinds = Object.values(totals.faults).filter((count) => count > 0).length;
  const { seeds, operations, faultCount, failures } = totals;
  const failed = failures === 0 ? '' : `, ${failures} FAILED`;
  const text = `${bar} ${seeds} seeds, ${hours} h, ${operations} operations, ${faultCount} faults of ${kinds} kinds${failed}`;
  process.stdout.write(`\r\x1b[K${text.slice(0, (process.stdout.columns ?? 120) - 1)}`);
}

function clearProgress(): void {
  if (process.stdout.isTTY) process.stdout.write('\r\x1b[K');
}

function say(text: string): void {
  clearProgress();
  console.log(text);
}

function whole(name: keyof typeof values, least: number, most: number): number {
  const value = Number(values[name]);
  if (Number.isSafeInteger(value) && value >= least && value <= most) return value;
  console.error(`--${name} is '${values[name]}': it must be a whole number from ${least} to ${most}`);
  process.exit(2);
}

function minutes(): number {
  const value = Number(values.minutes);
  if (value > 0) return value;
  console.error(`--minutes is '${values.minutes}': it must be a number above 0`);
  process.exit(2);
}

function names(flag: 'workloads' | 'faults' | 'drills', known: readonly string[]): readonly string[] {
  const wanted = String(values[flag]).split(',').filter(Boolean);
  const unknown = wanted.filter((name) => !known.includes(name));
  if (unknown.length === 0) return wanted;
  console.error(`--${flag}: there is no ${unknown.join(', ')}; there are ${known.join(', ')}`);
  process.exit(2);
}

function currentCommit(): string {
  try {
    const status = execFileSync('git', ['status', '--porcelain', '--', 'packages', 'test/simulation'], {
      encoding: 'utf8',
    });
    const head = execFileSync('git', ['rev-parse', '--short=12', 'HEAD'], { encoding: 'utf8' }).trim();
    return `${head}${status === '' ? '' : ' (with changes)'}`;
  } catch {
    return 'unknown';
  }
}

function readFlags() {
  try {
    const flags = parseArgs({
      options: {
        seed: { type: 'string' },
        seeds: { type: 'string' },
        'first-seed': { type: 'string', default: '1' },
        minutes: { type: 'string' },
        workers: { type: 'string', default: '1' },
        trace: { type: 'boolean', default: false },
        messages: { type: 'boolean', default: false },
        html: { type: 'string' },
        schedule: { type: 'string' },
        'write-schedule': { type: 'string' },
        shrink: { type: 'string' },
        'shrink-runs': { type: 'string', default: '400' },
        nodes: { type: 'string' },
        operations: { type: 'string' },
        workloads: { type: 'string' },
        faults: { type: 'string' },
        drills: { type: 'string' },
        'replace-disks': { type: 'boolean', default: false },
        'forget-deletes': { type: 'boolean', default: false },
        'cold-reads': { type: 'boolean', default: false },
        'local-decisions': { type: 'boolean', default: false },
        evicts: { type: 'boolean', default: false },
        'tiny-steps': { type: 'boolean', default: false },
        changes: { type: 'boolean', default: false },
        blobs: { type: 'boolean', default: false },
        'small-tables': { type: 'boolean', default: false },
        'same-members': { type: 'boolean', default: false },
        datacenters: { type: 'string' },
        consistent: { type: 'boolean', default: false },
        replay: { type: 'boolean', default: false },
        decisions: { type: 'boolean', default: false },
        'request-ids': { type: 'boolean', default: false },
        'always-writable': { type: 'boolean', default: false },
        shards: { type: 'string' },
        rerun: { type: 'string', default: '10' },
        report: { type: 'string', default: 'sim-report.json' },
        'stop-at-failure': { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    });
    if (!flags.values.help) return flags;
    console.log(HELP);
    process.exit(0);
  } catch (error) {
    console.error(`sim: ${(error as Error).message}\n${HELP}`);
    process.exit(2);
  }
}
