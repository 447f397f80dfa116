// npm run check: format and lint of all code, types and imports of the source, unused code, and the tidy test.
// Every step runs, so that one call shows all there is to repair.
import { join, relative } from 'node:path';
import { ensureInstalled, packageDirectories, rootDirectory, run } from './prepare.mjs';

ensureInstalled();

const bin = (name) => join(rootDirectory, 'node_modules/.bin', name);
const vitest = join(rootDirectory, 'node_modules/vitest/vitest.mjs');
const sources = packageDirectories().map((directory) => join(relative(rootDirectory, directory), 'src'));
const steps = [
  { name: 'format and lint', program: bin('biome'), args: ['check', '--error-on-warnings', '.'] },
  { name: 'types', program: bin('tsc'), args: ['-p', 'tsconfig.json', '--noEmit'] },
  { name: 'types of the console', program: bin('tsc'), args: ['-p', 'packages/cli/web'] },
  { name: 'imports', program: bin('depcruise'), args: ['--config', 'test/tidy/imports.config.mjs', ...sources] },
  { name: 'unused files, exports and dependencies', program: bin('knip'), args: ['--no-progress'] },
  { name: 'tidy', program: process.execPath, args: [vitest, 'run', 'test/tidy.test.ts'] },
];

const failed = [];
for (const step of steps) {
  console.log(`check: ${step.name}`);
  if (run(step.program, step.args) !== 0) failed.push(step.name);
}
console.log(failed.length === 0 ? 'check: all is well' : `check: failed: ${failed.join(', ')}`);
process.exitCode = failed.length === 0 ? 0 : 1;
