/** The rows of `npm run bench -- engine`, for this checkout ÷ another one. The help text explains the method. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { errorsOf, runJobs } from '../comparison/compare.ts';
import { KVD, type Subject } from '../comparison/engines.ts';
import { METRICS, RATE_UNIT, select, type Settings } from '../comparison/options.ts';
import { clearStep, showStep } from '../comparison/progress.ts';
import { rowsOf } from '../comparison/report.ts';
import { TURN_MS } from '../comparison/turns.ts';
import { describeMachine, machineLine, noiseWarning } from '../../shared/machine.ts';
import { removeDataAtExit, withDirectory } from '../../shared/places.ts';
import { table } from '../../shared/report.ts';
import { rotated } from '../../shared/results.ts';
import { LOSS_MAX, ROUNDS_MIN, type Verdict, verdictOf } from './verdict.ts';

const HELP = `npm run bench -- engine-regressions CHECKOUT [flags]

Checks that no row of the engine's benchmark is more than ${100 * LOSS_MAX}% worse than in CHECKOUT, a clone of
another commit in which npm run build has run. The exit code is 1 unless every row holds.

  --rounds N        at most (default 30)
  --seconds N       time limit of a workload (default 1)
  --workload LIST   only these rows; npm run bench -- engine --help lists them
  --json            print the rows with the ratio of each round, instead of the table

Each round loads new databases of a million entries and runs each workload once on both engines.
Their processes take turns of ${TURN_MS} ms, so that the machine's changes in speed affect them alike.
Writes go on reaching the disk between a process's turns, so only the ratios mean something.

A row's ratio is the geometric mean of its rounds, and its interval spans two standard errors on
either side. From round ${ROUNDS_MIN} on, a row is finished once its interval lies on one side of the limit.`;

const ENTRIES = 1_000_000;
/** Long enough to write all entries, so that the rate includes compaction. */
const FILL_SECONDS = 10;

interface Tally {
  readonly workload: string;
  readonly unit: string;
  readonly ratios: number[];
}

const judge = ({ ratios, unit }: Tally): Verdict => verdictOf(ratios, unit === RATE_UNIT);

function baselineIn(checkout: string): Subject {
  const missing = ['packages/lsm/src/index.ts', 'node_modules'].find((path) => !existsSync(resolve(checkout, path)));
  if (missing !== undefined) throw new Error(`${checkout} has no ${missing}. Clone kvd there and run npm run build.`);
  return { ...KVD, name: 'baseline', packageName: pathToFileURL(resolve(checkout, 'packages/lsm/src/index.ts')).href };
}

function tableOf(tallies: readonly Tally[]): string {
  const rows = tallies.map((tally) => {
    const { ratio, low, high, result } = judge(tally);
    const name = tally.unit === RATE_UNIT ? tally.workload : `${tally.workload} (less is better)`;
    return [name, ratio.toFixed(2), `${low.toFixed(2)} to ${high.toFixed(2)}`, String(tally.ratios.length), result];
  });
  return table(['', '÷ baseline', 'interval', 'rounds', 'result'], rows);
}

async function runRound(
  root: string,
  subjects: readonly Subject[],
  tallies: readonly Tally[],
  seconds: number,
): Promise<void> {
  const settings: Settings = {
    ...{ sizes: [ENTRIES], runs: 1, seconds, fillSeconds: FILL_SECONDS, isProfiled: false, isInterleaved: true },
    workloads: tallies.map(({ workload }) => workload),
    subjects: subjects.map(({ name }) => name),
  };
  const series = await runJobs(root, subjects, settings, { step: showStep });
  clearStep();
  const errors = errorsOf({ series });
  if (errors.length > 0) throw new Error(errors.join('\n'));
  for (const { workload, ratios } of rowsOf({ series }, settings)) {
    const ratio = ratios['baseline'];
    if (ratio === undefined) throw new Error(`this system cannot measure ${workload}; leave it out with --workload`);
    tallies.find((tally) => tally.workload === workload)?.ratios.push(ratio);
  }
}

async function main(): Promise<void> {
  const { values: flags, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      rounds: { type: 'string', default: '30' },
      seconds: { type: 'string', default: '1' },
      workload: { type: 'string' },
      json: { type: 'boolean' },
      help: { type: 'boolean' },
    },
  });
  if (flags.help) return console.log(HELP);
  const [checkout, rounds, seconds] = [positionals[0], Number(flags.rounds), Number(flags.seconds)];
  if (checkout === undefined || positionals.length > 1) throw new Error(`name one checkout\n\n${HELP}`);
  if (!Number.isInteger(rounds) || rounds < 1)
    throw new Error(`--rounds takes a positive integer, not '${flags.rounds}'`);
  if (!(seconds > 0)) throw new Error(`--seconds takes a positive number, not '${flags.seconds}'`);
  const subjects = [KVD, baselineIn(checkout)];
  const chosen = select('workload', METRICS, flags.workload);
  const tallies = METRICS.filter(({ name }) => chosen.includes(name)).map(
    ({ name, unit }): Tally => ({ workload: name, unit, ratios: [] }),
  );
  removeDataAtExit();
  const machine = describeMachine();
  for (const line of [machineLine(machine), noiseWarning(machine)]) if (line) console.error(line);
  await withDirectory(async (root) => {
    for (let round = 1, open = tallies; round <= rounds && open.length > 0; round++) {
      await runRound(root, rotated(subjects, round), open, seconds);
      console.error(`Round ${round}:\n${tableOf(open)}\n`);
      open = open.filter((tally) => judge(tally).result === 'unclear');
    }
  });
  console.log(flags.json ? JSON.stringify(tallies.map((tally) => ({ ...tally, ...judge(tally) }))) : tableOf(tallies));
  if (tallies.some((tally) => judge(tally).result !== 'holds')) process.exitCode = 1;
}

await main().catch((error: Error) => {
  console.error(`engine-regressions: ${error.message}`);
  process.exitCode = 2;
});
