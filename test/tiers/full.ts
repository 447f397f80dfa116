/** npm run test:full: every check, test, planted bug, seed and campaign. A step that fails does not stop the others. */
import { spawnSync } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { rootDirectory } from '../tidy/sources.ts';
import { ENGINE_CAMPAIGNS, SIMULATIONS } from './work.ts';

const workers = ['--workers', `${availableParallelism()}`];
const STEPS: readonly (readonly string[])[] = [
  ['check'],
  ['sim:mutants'],
  ['test'],
  ['test:integration'],
  ['check:packages'],
  ['test:deploy'],
  ['bench:jobs', '--', '--faults'],
  ['lsm:mutants'],
  ...SIMULATIONS.map(({ script, flags, seeds }) => [script, '--', ...flags, '--seeds', `${seeds}`, ...workers]),
  // Without --seeds, a campaign also checks that it has explored enough.
  ...ENGINE_CAMPAIGNS.map(({ script }) => [script, '--', ...workers]),
];

const results = STEPS.map((step) => {
  const startedMs = performance.now();
  const options = { cwd: rootDirectory, stdio: 'inherit', env: { ...process.env, TEST_SIZE: 'full' } } as const;
  const { status, signal } = spawnSync('npm', ['run', ...step], options);
  if (signal === 'SIGINT') process.exit(130);
  return { step, isPassed: status === 0, seconds: Math.round((performance.now() - startedMs) / 1000) };
});
for (const { step, isPassed, seconds } of results) {
  console.log(`${isPassed ? 'passed' : 'FAILED'}${`${seconds} s`.padStart(8)}  npm run ${step.join(' ')}`);
}
const failed = results.filter(({ isPassed }) => !isPassed).length;
console.log(`test:full: ${results.length - failed} of ${results.length} steps passed`);
process.exitCode = failed === 0 ? 0 : 1;
