/**
 * npm run test:sample [-- --minutes M]: as much of the long work as fits. One lane checks planted bugs, first those whose
 * target file changed lately. The other gives each range of seeds an equal slice. Where both start depends on the commit.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ENGINE_BUGS, PLANTED_BUGS, type PlantedBug } from '../mutants/planted-bugs.ts';
import { rootDirectory } from '../tidy/sources.ts';
import { changedFiles, commitCount } from './history.ts';
import { inOrder, startOf } from './rotation.ts';
import { ENGINE_CAMPAIGNS, SIMULATIONS } from './work.ts';

const minutes = Number(parseArgs({ options: { minutes: { type: 'string', default: '4' } } }).values.minutes);
if (!(minutes > 0)) {
  console.error('npm run test:sample -- --minutes M: M must be a number above 0');
  process.exit(2);
}
const endMs = performance.now() + minutes * 60_000;
const [turn, changed] = [commitCount(), new Set(changedFiles())];
const scratch = mkdtempSync(join(tmpdir(), 'kvd-sample-'));
const running = new Set<number>();
const counts = { passed: 0, failed: 0, stopped: 0 };

const stopAll = (): void => {
  for (const group of running) process.kill(-group, 'SIGKILL');
};
process.once('SIGINT', () => process.exit(130));
process.once('exit', () => {
  stopAll();
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});
setTimeout(stopAll, minutes * 60_000).unref();

await Promise.all([checkPlantedBugs(), runSeeds()]);
console.log(`test:sample: ${counts.passed} jobs passed, ${counts.failed} failed, ${counts.stopped} ran out of time`);
process.exitCode = counts.failed === 0 && counts.passed > 0 ? 0 : 1;

async function checkPlantedBugs(): Promise<void> {
  const isChanged = ({ edits }: PlantedBug): boolean => edits.some(({ file }) => changed.has(file));
  for (const bug of inOrder(PLANTED_BUGS, isChanged, turn)) {
    await run('campaign', ['mutants', ENGINE_BUGS.includes(bug) ? 'engine' : 'cluster', bug.name]);
  }
}

async function runSeeds(): Promise<void> {
  const isEngineChanged = [...changed].some((file) => file.startsWith('packages/lsm/'));
  const all = [...SIMULATIONS, ...ENGINE_CAMPAIGNS];
  const ranges = inOrder(all, (range) => isEngineChanged && ENGINE_CAMPAIGNS.includes(range), turn);
  for (const [index, { script, flags, seeds }] of ranges.entries()) {
    // A program finishes the seed that it has begun, so one more slice is kept in reserve.
    const slice = Math.max(0.01, (endMs - performance.now()) / 60_000 / (ranges.length - index + 1));
    const skipped = startOf(turn, seeds);
    const range = ['--first-seed', `${skipped + 1}`, '--seeds', `${seeds - skipped}`];
    await run(script, [...flags, ...range, '--minutes', slice.toFixed(2), '--workers', '1']);
  }
}

/** Prints one line for a job that passes, and all output of one that fails. */
async function run(script: string, args: readonly string[]): Promise<void> {
  if (performance.now() >= endMs) return;
  const startedMs = performance.now();
  const child = spawn('npm', ['run', '--silent', script, '--', ...args], {
    cwd: rootDirectory,
    env: { ...process.env, TMPDIR: scratch },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
  running.add(child.pid as number);
  child.once('exit', () => running.delete(child.pid as number));
  const [code, signal] = await once(child, 'close');
  const outcome = code === 0 ? 'passed' : signal === 'SIGKILL' && performance.now() >= endMs ? 'stopped' : 'failed';
  // A job that is stopped may have found something before.
  const verdict = /^(FAILED seed|VIOLATED)/m.test(output) ? 'failed' : outcome;
  counts[verdict]++;
  const seconds = `${Math.round((performance.now() - startedMs) / 1000)} s`.padStart(6);
  console.log(`${verdict.padEnd(8)}${seconds}  npm run ${script} -- ${args.join(' ')}`);
  if (verdict === 'failed') console.log(output);
}
