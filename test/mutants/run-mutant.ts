/**
 * Runs the simulator over a copy of the tree with one bug planted. The copy lives in a temporary folder and is removed afterwards;
 * the tree itself is never touched.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { plant } from './edit.ts';
import type { Mutant } from './mutants.ts';
import type { TestMutant } from './ring-mutants.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** The packages whose code the simulator runs: those of nodes, and kvctl, which its operator uses. */
const PACKAGES = ['lsm', 'ring', 'redis', 'replication', 'node', 'client', 'cli'];

export interface Verdict {
  readonly caught: boolean;
  /** The first seed that failed, and the invariant that it broke. */
  readonly seed: number | undefined;
  readonly invariant: string | undefined;
  readonly output: string;
}

/** A bug that none of these seeds catches is too rare for a search, and needs a scripted test. */
export const SEEDS_SEARCHED = 30;

/** Runs the pinned seed. If that does not catch the bug, it tries the seeds from 1 to `lastSeed`. */
export function runMutant(mutant: Mutant, lastSeed = SEEDS_SEARCHED): Promise<Verdict> {
  return withBug(mutant, async (directory) => {
    let verdict = await run(directory, mutant, ['--seed', `${mutant.seed}`]);
    for (let first = 1; !verdict.caught && first <= lastSeed; first = (verdict.seed ?? lastSeed) + 1) {
      const range = ['--first-seed', `${first}`, '--seeds', `${lastSeed - first + 1}`];
      verdict = await run(directory, mutant, [...range, '--rerun', '0', '--stop-at-failure']);
    }
    return verdict;
  });
}

async function withBug<T>({ name, edits }: Mutant | TestMutant, use: (directory: string) => Promise<T>): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), `kvd-mutant-${name}-`));
  try {
    copyTree(directory);
    for (const edit of edits) plant(directory, edit);
    return await use(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Runs one file of tests over the tree with the bug. Answers the names of those that failed an expectation. */
export function runTestMutant(mutant: TestMutant): Promise<readonly string[]> {
  const { test, only } = mutant;
  return withBug(mutant, async (directory) => {
    const besides = [
      'vitest.config.ts',
      'test/quick-buffers.ts',
      'test/seeded-properties.ts',
      'test/size.ts',
      'test/tiers/long-tests.ts',
      'test/tidy/sources.ts',
      'test/inline-client.ts',
      'benchmarks/requests/work',
      'packages/node/test',
      'packages/replication/test',
    ];
    // `test` may also be a prefix of several files in the folders above.
    if (existsSync(join(ROOT, test))) besides.push(test);
    for (const path of besides) cpSync(join(ROOT, path), join(directory, path), { recursive: true });
    const report = join(directory, 'report.json');
    const some = only === undefined ? [] : ['-t', only];
    const args = ['run', test, ...some, '--reporter=json', `--outputFile=${report}`];
    const child = spawn(process.execPath, [join(ROOT, 'node_modules/vitest/vitest.mjs'), ...args], {
      cwd: directory,
      stdio: 'ignore',
    });
    await once(child, 'close');
    return failuresOf(JSON.parse(readFileSync(report, 'utf8')) as TestReport);
  });
}

interface TestReport {
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly title: string; readonly failureMessages: readonly string[] }[];
  }[];
}

/** What throws by itself may be a bug that was planted badly: only what was expected otherwise counts. */
function failuresOf({ testResults }: TestReport): readonly string[] {
  return testResults
    .flatMap(({ assertionResults }) => assertionResults)
    .filter(({ failureMessages }) =>
      failureMessages.some((text) => /^(?:AssertionError|InvariantViolation|Error: Property failed)/.test(text)),
    )
    .map(({ title }) => title);
}

function copyTree(directory: string): void {
  cpSync(join(ROOT, 'package.json'), join(directory, 'package.json'));
  cpSync(join(ROOT, 'test/simulation'), join(directory, 'test/simulation'), { recursive: true });
  for (const name of PACKAGES) {
    const [from, to] = [join(ROOT, 'packages', name), join(directory, 'packages', name)];
    cpSync(join(from, 'src'), join(to, 'src'), { recursive: true });
    cpSync(join(from, 'package.json'), join(to, 'package.json'));
  }
  linkModules(directory);
}

/** Third-party packages are those of the tree; ours are the copies. */
function linkModules(directory: string): void {
  const modules = join(directory, 'node_modules');
  mkdirSync(join(modules, '@kvd'), { recursive: true });
  for (const name of readdirSync(join(ROOT, 'node_modules'))) {
    if (name !== '@kvd' && !name.startsWith('.')) symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
  }
  for (const name of PACKAGES) symlinkSync(join(directory, 'packages', name), join(modules, '@kvd', name));
}

function run(
  directory: string,
  { foundBy, flags = [], changesRing = false }: Mutant,
  seeds: readonly string[],
): Promise<Verdict> {
  const main = join(directory, 'test/simulation/main.ts');
  const child = spawn(
    process.execPath,
    ['--conditions=source', main, ...seeds, ...flags, ...(changesRing ? [] : ['--same-members'])],
    { cwd: directory },
  );
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString();
  });
  child.stderr.on('data', (chunk: Buffer) => {
    output += chunk.toString();
  });
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', () => resolve(verdictOf(output, foundBy)));
  });
}

/** Caught is only what an invariant has caught: a mutant that does not even start proves nothing. */
function verdictOf(output: string, foundBy: readonly string[]): Verdict {
  const seed = /^FAILED seed (\d+)/m.exec(output)?.[1];
  const invariant = /^broken\s+(.+)$/m.exec(output)?.[1];
  const caught = invariant !== undefined && foundBy.includes(invariant.split(' ')[0] ?? '');
  return { caught, seed: seed === undefined ? undefined : Number(seed), invariant, output };
}
