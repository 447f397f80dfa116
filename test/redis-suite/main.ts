/** `npm run campaign -- redis-suite`: Redis's own test suite against a kvd node, compared with what is expected of it. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { freeBasePort } from '../integration/support/free-ports.ts';
import { fromSources, Program } from '../integration/support/program.ts';
import { EXPECTED, UNITS } from './expected.ts';
import { type Judged, judge } from './judge.ts';
import { pageOf } from './page.ts';
import { loadOutcomes, runUnit, saveOutcomes, Workplace } from './run-unit.ts';

const HELP = `npm run campaign -- redis-suite --suite PATH [--only UNIT] [--results DIR] [--port N]

Runs Redis's own test suite against one kvd node. It needs tclsh (apt-get install tcl) and the sources of Redis 7.0:

  curl -L https://github.com/redis/redis/archive/7.0.15.tar.gz | tar -xz
  npm run campaign -- redis-suite --suite redis-7.0.15

  --suite PATH   the unpacked sources; they are not changed
  --only UNIT    one unit, such as unit/type/hash; may be given again. Without it all units are run, which takes
                 half an hour, and docs/internals/redis-suite.md is written
  --results DIR  saves the outcomes of each unit there, and replaces those of a unit that runs again. When DIR has
                 all units, the page is written from it, also after a run with --only
  --port N       port of the node, and the next one for its peers (default: free ones)
  --consistent   runs in a consistent database. More tests may pass there, and no page is written
  --shards N     with --consistent: that database has this many shards
  --verbose      tells of each test that does not pass, also where a reason is known

Ends with 1 when a test fails that is not in test/redis-suite/expected.ts, or one passes that is.`;

const PAGE = new URL('../../docs/internals/redis-suite.md', import.meta.url);

function stop(why: string): never {
  console.error(`${why}\n\n${HELP}`);
  process.exit(2);
}

function readFlags() {
  try {
    return parseArgs({
      options: {
        suite: { type: 'string' },
        only: { type: 'string', multiple: true, default: [] },
        results: { type: 'string' },
        port: { type: 'string' },
        consistent: { type: 'boolean', default: false },
        shards: { type: 'string', default: '1' },
        verbose: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    }).values;
  } catch (error) {
    return stop((error as Error).message);
  }
}

const { suite, only, results, port: givenPort, consistent, shards, verbose, help } = readFlags();
if (help) {
  console.log(HELP);
  process.exit(0);
}
if (suite === undefined) stop('--suite is missing: where are the sources of Redis?');
if (!existsSync(join(suite, 'runtest')) || !existsSync(join(suite, 'tests/test_helper.tcl')))
  stop(`${suite} has no runtest and no tests: it is not the source tree of Redis`);
if (spawnSync('tclsh', [], { input: 'exit' }).status !== 0) stop('tclsh cannot be run: apt-get install tcl');
const named = new Set(only.map((name) => (name.startsWith('unit/') ? name : `unit/${name}`)));
const units = named.size === 0 ? UNITS : [...named];
for (const unit of units) {
  if (!UNITS.includes(unit)) stop(`${unit} is none of the units that are run:\n  ${UNITS.join('\n  ')}`);
}
if (givenPort !== undefined && !(Number(givenPort) > 0 && Number(givenPort) < 65_535)) stop('--port is no port');

const port = givenPort === undefined ? await freeBasePort(2) : Number(givenPort);
const version = /REDIS_VERSION "(.*)"/.exec(readFileSync(join(suite, 'src/version.h'), 'utf8'))?.[1] ?? 'unknown';
const data = mkdtempSync(join(tmpdir(), 'kvd-redis-suite-data-'));
const workplace = new Workplace(suite);
const members = `n1=127.0.0.1:${port}@${port + 1}`;
const node = new Program([
  ...fromSources.kvd,
  ...['start', '--supervised', '--id', 'n1', '--port', `${port}`, '--peer-port', `${port + 1}`, '--admin-port', '0'],
  ...[
    '--initial-members',
    members,
    '--replicas',
    '1',
    // The suite works in database 9.
    ...(consistent
      ? ['--consistent-databases', '9', '--shards', shards, '--single-slot-databases', '0-8,10-15']
      : ['--single-slot-databases', '0-15']),
    '--data',
    data,
    '--log-level',
    'error',
  ],
]);

function judgeUnit(unit: string, outcomes: Parameters<typeof judge>[1]): Judged {
  const result = judge(unit, outcomes, EXPECTED);
  return { ...result, surprises: result.surprises.filter((line) => !(consistent && line.includes(': passes now;'))) };
}

const judged: Judged[] = [];
try {
  await node.line('n1 ready');
  for (const unit of units) {
    const begun = Date.now();
    const skipped = EXPECTED.flatMap((each) => (each.unit === unit && each.isSkipped ? each.tests : []));
    const outcomes = await runUnit({ workplace, port, unit, skipped });
    if (results !== undefined) saveOutcomes(results, unit, outcomes);
    const result = judgeUnit(unit, outcomes);
    judged.push(result);
    const seconds = Math.round((Date.now() - begun) / 1000);
    console.log(`${unit}: ${result.passed} passed, ${result.explained.length} not, with a reason (${seconds} s)`);
    const told = outcomes.filter(({ status }) => verbose && status !== 'passed');
    for (const { name, detail } of told) console.log(`  ${name}: ${detail}`);
    for (const line of result.surprises) console.log(`  UNEXPECTED ${line}`);
  }
} finally {
  node.child.kill();
  await node.ended;
  workplace.remove();
  rmSync(data, { recursive: true, force: true });
}
for (const unit of UNITS) {
  const outcomes = results === undefined || units.includes(unit) ? undefined : loadOutcomes(results, unit);
  if (outcomes === undefined) continue;
  const result = judgeUnit(unit, outcomes);
  judged.push(result);
  for (const line of result.surprises) console.log(`UNEXPECTED in the saved results: ${line}`);
}
judged.sort((a, b) => UNITS.indexOf(a.unit) - UNITS.indexOf(b.unit));
const surprises = judged.flatMap((each) => each.surprises);
const passed = judged.reduce((sum, each) => sum + each.passed, 0);
if (!consistent && judged.length === UNITS.length && surprises.length === 0)
  writeFileSync(PAGE, pageOf(version, judged));
console.log(`${passed} passed, ${surprises.length} unexpected`);
process.exit(surprises.length === 0 ? 0 : 1);
