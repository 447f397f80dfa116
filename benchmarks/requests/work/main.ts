/** `npm run bench -- work`: counts the work of a request, which shows changes that are too small to time. */
import { execFile, execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { choose } from '../../shared/choose.ts';
import { resultsDirectory, rootDirectory } from '../../shared/places.ts';
import { costlyBacklogs, DEPTH_KINDS, DEPTH_RATIO_MAX, DEPTHS, depthTable, type DepthWork } from './depth.ts';
import type { Task } from './meter.ts';
import { COMMANDS, KINDS, RISE_PERCENT_MAX, regressions, topSites, type Work, workTable } from './report.ts';

const HELP = `npm run bench -- work [flags]

Counts the work of a request, summed over three nodes in simulated time: JavaScript calls, heap bytes, engine reads,
cursors, messages, syncs and logged bytes.

  --commands A,B  some of ${COMMANDS.join(',')}
                  Earlier commands warm up shared code, so compare only runs with the same list.
  --kinds A,B     the kinds of database: ${KINDS.join(',')}
  --outage        count only the last three rows: a SET with all nodes up, with one down, and catching up on it
  --backlog       count the calls for a GET or SET instead, with ${DEPTHS.join(', ')} commands waiting on each connection
  --top N         also list the N functions that are called most, and the N that allocate most
  --optimized     leave V8's optimizer on: heap bytes are as in production
  --json          print JSON; with --top, it has all functions
  --record        write benchmarks/results/work.json
  --check         fail if a count is more than ${RISE_PERCENT_MAX} % above the recorded one, or if a backlog does
                  not bring the calls for a command down to ${DEPTH_RATIO_MAX} of those without one`;

const RECORD = join(resultsDirectory, 'work.json');
/** The optimizer removes some allocations. Without it, the count includes all that the source makes. */
const NO_OPTIMIZER = ['--no-turbofan', '--no-maglev'];
/** These keep other threads and the machine's memory from deciding when V8 compiles and collects. */
const V8_FLAGS = [
  '--predictable',
  '--no-flush-bytecode',
  '--no-allocation-site-pretenuring',
  '--no-incremental-marking',
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--initial-old-space-size=1024',
  '--max-old-space-size=2048',
];

let pinnedPath: string | undefined;

/** The counts differ between releases of Node.js, so the meters run on a pinned one. The first call installs it. */
function pinnedNode(): string {
  const install = join(rootDirectory, 'scripts/pinned-node/install.mjs');
  pinnedPath ??= execFileSync(process.execPath, [install], { encoding: 'utf8', stdio: [0, 'pipe', 2] }).trim();
  return pinnedPath;
}

function engine(): string {
  const version = execFileSync(pinnedNode(), ['--print', 'process.versions.node'], { encoding: 'utf8' }).trim();
  return `Node.js ${version} on ${process.arch}`;
}

async function countBacklogs(isJson: boolean): Promise<DepthWork[]> {
  const work = await Promise.all(DEPTH_KINDS.map((kind) => runMeter<DepthWork>('depth-meter.ts', kind, [])));
  console.log(isJson ? JSON.stringify(work, undefined, 2) : depthTable(work));
  return work;
}

async function runMeter<Result>(file: string, argument: string, flags: readonly string[]): Promise<Result> {
  const args = ['--conditions=source', ...flags, join(import.meta.dirname, file), argument];
  const { stdout, stderr } = await promisify(execFile)(pinnedNode(), args, { maxBuffer: Infinity });
  process.stderr.write(stderr);
  return JSON.parse(stdout);
}

function check(work: readonly Work[]): void {
  const recorded = JSON.parse(readFileSync(RECORD, 'utf8')) as { engine: string; work: Work[] };
  const found = regressions(work, recorded.work);
  if (found.length === 0) {
    console.error('work: every count is within its limit');
    return;
  }
  const lines = [
    'requests take more work than is recorded.',
    ...found.map((line) => `  ${line}`),
    ...(recorded.engine === engine() ? [] : [`The record is from ${recorded.engine}, and this is ${engine()}.`]),
    'To find the cause, compare `npm run bench -- work --top 30` before and after the change.',
    'If the work is needed, run `npm run bench -- work --record`, and give the reason in the commit.',
  ];
  throw new Error(lines.join('\n'));
}

function checkBacklogs(work: readonly DepthWork[]): void {
  const found = costlyBacklogs(work);
  if (found.length > 0) throw new Error(['a backlog saves too little work.', ...found].join('\n  '));
}

async function main(): Promise<void> {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  const { values } = parseArgs({
    options: {
      commands: text,
      kinds: text,
      outage: flag,
      backlog: flag,
      top: text,
      optimized: flag,
      json: flag,
      record: flag,
      check: flag,
      help: flag,
    },
  });
  if (values.help) return console.log(HELP);
  if (values.backlog) return checkBacklogs(await countBacklogs(values.json === true));
  const [commands, kinds, top] = [
    choose(COMMANDS, values.commands),
    choose(KINDS, values.kinds),
    Number(values.top ?? 0),
  ];
  if (!Number.isInteger(top) || top < 0) throw new Error(`--top takes a number of functions, not '${values.top}'`);
  if (
    (values.record || values.check) &&
    (values.commands ?? values.kinds ?? values.outage ?? values.top ?? values.optimized) !== undefined
  )
    throw new Error('--record and --check need a plain run: drop --commands, --kinds, --outage, --top and --optimized');
  const isOptimized = values.optimized === true;
  if (!isOptimized) console.error("work: V8's optimizer is off; --optimized gives the heap bytes of production");
  const flags = [...V8_FLAGS, ...(isOptimized ? [] : NO_OPTIMIZER)];
  const tasks = values.outage ? [] : kinds.map((kind): Task => ({ kind, commands, withSites: top > 0, isOptimized }));
  const hasOutage = values.outage || (values.commands === undefined && kinds.includes('default'));
  const meters = [
    ...tasks.map((task) => runMeter<Work[]>('meter.ts', JSON.stringify(task), flags)),
    ...(hasOutage ? [runMeter<Work[]>('outage-meter.ts', top > 0 ? 'sites' : '', flags)] : []),
  ];
  const work = (await Promise.all(meters)).flat();
  const json = JSON.stringify({ engine: engine(), work }, undefined, 2);
  const sites = top > 0 ? work.map((each) => topSites(each, top)) : [];
  console.log(values.json ? json : [...sites, workTable(work)].join('\n'));
  if (values.check) check(work);
  if (values.check && !values.json) checkBacklogs(await countBacklogs(false));
  if (values.record) writeFileSync(RECORD, `${json}\n`);
}

await main().catch((error: Error) => {
  console.error(`work: ${error.message}`);
  process.exitCode = 1;
});
