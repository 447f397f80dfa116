/**
 * npm run test:full: every check, test, planted bug, seed and campaign. A step that fails does not stop the others.
 *
 * The steps with real processes often wait, and depend on real time. So the simulations, which do not, run beside them at
 * the lowest priority.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism, constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { rootDirectory } from '../tidy/sources.ts';
import { currentCommit } from './history.ts';
import { Progress } from './progress.ts';
import { ENGINE_CAMPAIGNS, SIMULATIONS } from './work.ts';

const HELP = `npm run test:full -- [--resume] [--list] [PATTERN …]
  PATTERN    runs only the steps that match this regular expression, such as "mutants" or "sim .*--replay"
  --resume   skips the steps that have passed before
  --list     shows the steps, and the commit on which each has passed`;
/** An interruption loses at most so many seeds of a range. */
const SEEDS_PER_STEP = 50;
const INTEGRATION_STEPS = 8;

interface Step {
  /** The script and its arguments. */
  readonly words: readonly string[];
  /** Further arguments, which are no part of its name. */
  readonly extras?: readonly string[];
  readonly isInBackground?: boolean;
}

const { values: flags, positionals: patterns } = parseArgs({
  allowPositionals: true,
  options: { resume: { type: 'boolean', default: false }, list: { type: 'boolean' }, help: { type: 'boolean' } },
});
const workers = ['--workers', `${availableParallelism()}`];
const STEPS: readonly Step[] = [
  { words: ['check'] },
  ...Array.from({ length: INTEGRATION_STEPS }, (_, i) => ({
    words: ['test:integration', `--shard=${i + 1}/${INTEGRATION_STEPS}`],
  })),
  ...['test', 'check:packages', 'test:deploy'].map((script) => ({ words: [script] })),
  { words: ['campaign', 'limits', '--all'], extras: flags.resume ? ['--resume'] : [] },
  { words: ['bench', 'jobs', '--faults'] },
  { words: ['campaign', 'mutants', 'cluster'] },
  { words: ['campaign', 'mutants', 'engine'] },
  // Without --seeds, a campaign also checks that it has explored enough.
  ...ENGINE_CAMPAIGNS.map(({ script, flags: own }) => ({ words: [script, ...own], extras: workers })),
  ...SIMULATIONS.flatMap(({ script, flags: own, seeds }) =>
    Array.from({ length: Math.ceil(seeds / SEEDS_PER_STEP) }, (_, i) => {
      const [first, count] = [i * SEEDS_PER_STEP + 1, Math.min(SEEDS_PER_STEP, seeds - i * SEEDS_PER_STEP)];
      const words = [script, ...own, '--first-seed', `${first}`, '--seeds', `${count}`];
      return { words, extras: workers, isInBackground: true };
    }),
  ),
];

const nameOf = ({ words }: Step): string => words.join(' ');
const isWanted = (step: Step): boolean => patterns.some((pattern) => new RegExp(pattern).test(nameOf(step)));
const steps = patterns.length === 0 ? STEPS : STEPS.filter(isWanted);
if (flags.help || steps.length === 0) {
  console.log(`${steps.length === 0 ? `no step matches ${patterns.join(' or ')}\n` : ''}${HELP}`);
  process.exit(flags.help ? 0 : 2);
}
const progress = new Progress(join(rootDirectory, '.test-progress/full'), {
  commit: currentCommit(),
  steps: steps.map(nameOf),
  resumes: flags.resume || flags.list === true,
});

/** The output of a step in the background is printed when it ends. */
async function run(step: Step): Promise<void> {
  const { words, extras = [], isInBackground = false } = step;
  const startedMs = performance.now();
  const env = { ...process.env, TEST_SIZE: 'full' };
  const args = ['run', words[0], '--', ...words.slice(1), ...extras];
  const child = spawn('npm', args, { cwd: rootDirectory, env, stdio: isInBackground ? 'pipe' : 'inherit' });
  if (isInBackground && child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  const output: Buffer[] = [];
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => output.push(chunk));
  const [status, signal] = await once(child, 'close');
  if (signal === 'SIGINT') process.exit(130);
  if (status === 0) progress.pass(nameOf(step));
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  console.log(
    `${Buffer.concat(output)}test:full: ${status === 0 ? 'passed' : 'FAILED'} in ${seconds} s: ${nameOf(step)}`,
  );
}

const isOpen = (step: Step): boolean => progress.passedOn(nameOf(step)) === undefined;
const runLane = async (isInBackground: boolean): Promise<void> => {
  for (const step of steps.filter(isOpen)) if (isInBackground === (step.isInBackground ?? false)) await run(step);
};
if (!flags.list) await Promise.all([runLane(false), runLane(true)]);
for (const name of steps.map(nameOf)) {
  const commit = progress.passedOn(name);
  console.log(`${(commit === undefined ? (flags.list ? 'open' : 'FAILED') : `passed on ${commit}`).padEnd(26)}${name}`);
}
const open = steps.filter(isOpen).length;
console.log(
  `test:full: ${steps.length - open} of ${steps.length} steps passed${open > 0 ? '; --resume runs the others' : ''}`,
);
process.exitCode = open === 0 || flags.list ? 0 : 1;
