// npm test: the fast tests (vitest.config.ts). With files or vitest flags after `--`, it chooses among all tests.
//
// The last line is plain, for people and machines alike: `N passed, N failed`; how many were skipped stands before it. The
// exit code is 1 when a test failed, when a file could not even be loaded, when vitest itself broke, or when no test ran.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { ensureBuilt, ensureInstalled, rootDirectory, run } from './prepare.mjs';

/** Counts from vitest's JSON report; undefined when it wrote none. */
function readCounts(path) {
  try {
    const report = JSON.parse(readFileSync(path, 'utf8'));
    const broken = report.testResults.filter(
      (file) => file.status === 'failed' && !file.assertionResults.some(isFailed),
    );
    return {
      slowest: report.testResults
        .map(({ name, startTime, endTime }) => ({ name, seconds: (endTime - startTime) / 1000 }))
        .sort((a, b) => b.seconds - a.seconds)
        .slice(0, 10),
      passed: report.numPassedTests,
      // A file that could not be loaded holds no failed test and is a failure all the same.
      failed: report.numFailedTests + broken.length,
      skipped: report.numPendingTests + (report.numTodoTests ?? 0),
    };
  } catch {
    return undefined;
  }
}

const isFailed = (result) => result.status === 'failed';

ensureInstalled();
ensureBuilt();

const directory = mkdtempSync(join(tmpdir(), 'kvd-test-'));
const reportPath = join(directory, 'report.json');
const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${reportPath}`];
const vitest = join(rootDirectory, 'node_modules/vitest/vitest.mjs');
// Hundreds of processes are started from the same sources: compiled once, they cost half as much.
const env = { NODE_COMPILE_CACHE: join(directory, 'compiled') };
// One more worker than cores uses the time in which a test waits for a disk or a process.
const fast = ['--project=!integration*', `--maxWorkers=${availableParallelism() + 1}`];
const chosen = process.argv.length > 2 ? process.argv.slice(2) : fast;
const status = run(process.execPath, [vitest, 'run', ...reporters, ...chosen], { env });
const counts = readCounts(reportPath) ?? { slowest: [], passed: 0, failed: 1, skipped: 0 };
rmSync(directory, { recursive: true, force: true });

if (counts.slowest.length === 10) {
  console.log('slowest files:');
  for (const { name, seconds } of counts.slowest) {
    console.log(`${seconds.toFixed(1).padStart(7)} s  ${relative(rootDirectory, name)}`);
  }
}

// An error outside any test (an unhandled rejection) fails the run though every test passed.
if (status !== 0 && counts.failed === 0) counts.failed = counts.passed === 0 ? 0 : 1;
const ranNothing = counts.passed + counts.failed === 0;
if (ranNothing) console.log('no test ran');
if (counts.skipped > 0) console.log(`${counts.skipped} skipped`);
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exitCode = status !== 0 || counts.failed > 0 || ranNothing ? 1 : 0;
