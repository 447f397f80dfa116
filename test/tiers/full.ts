/**
 * npm run test:full: every check, test, planted bug, seed and campaign. A step that fails does not stop the others.
 *
 * The steps with real processes often wait, and depend on real time. So the simulations, which do not, run beside them at
 * the lowest priority.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism, constants, setPriority } from 'node:os';
import { rootDirectory } from '../tidy/sources.ts';
import { ENGINE_CAMPAIGNS, SIMULATIONS } from './work.ts';

type Step = readonly string[];

const workers = ['--workers', `${availableParallelism()}`];
const REAL_STEPS: readonly Step[] = [
  ['check'],
  ['test:integration'],
  ['test'],
  ['check:packages'],
  ['test:deploy'],
  ['test:limits'],
  ['bench:jobs', '--', '--faults'],
  ['sim:mutants'],
  ['lsm:mutants'],
  // Without --seeds, a campaign also checks that it has explored enough.
  ...ENGINE_CAMPAIGNS.map(({ script }) => [script, '--', ...workers]),
];
const SIMULATED_STEPS: readonly Step[] = SIMULATIONS.map(({ script, flags, seeds }) => {
  return [script, '--', ...flags, '--seeds', `${seeds}`, ...workers];
});

const results: { readonly isPassed: boolean; readonly line: string }[] = [];

/** The output of a step in the background is printed when it ends. */
async function run(step: Step, isInBackground: boolean): Promise<void> {
  const startedMs = performance.now();
  const env = { ...process.env, TEST_SIZE: 'full' };
  const child = spawn('npm', ['run', ...step], { cwd: rootDirectory, env, stdio: isInBackground ? 'pipe' : 'inherit' });
  if (isInBackground && child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  const output: Buffer[] = [];
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => output.push(chunk));
  const [status, signal] = await once(child, 'close');
  if (signal === 'SIGINT') process.exit(130);
  const seconds = `${Math.round((performance.now() - startedMs) / 1000)} s`;
  const line = `${status === 0 ? 'passed' : 'FAILED'}${seconds.padStart(8)}  npm run ${step.join(' ')}`;
  results.push({ isPassed: status === 0, line });
  console.log(`${Buffer.concat(output)}test:full: ${line}`);
}

async function runInTurn(steps: readonly Step[], isInBackground: boolean): Promise<void> {
  for (const step of steps) await run(step, isInBackground);
}

await Promise.all([runInTurn(REAL_STEPS, false), runInTurn(SIMULATED_STEPS, true)]);
for (const { line } of results) console.log(line);
const failed = results.filter(({ isPassed }) => !isPassed).length;
console.log(`test:full: ${results.length - failed} of ${results.length} steps passed`);
process.exitCode = failed === 0 ? 0 : 1;
