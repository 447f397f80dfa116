/** The test files among which CI chooses, by the name of their vitest project. */
import { globSync } from 'node:fs';
import { rootDirectory } from '../tidy/sources.ts';

/** The tests with real processes that `npm test` runs: the README's commands, on a real cluster. */
export const SMOKE = ['test/integration/readme.test.ts'];

export const LONG_TESTS = {
  integration: ['test/integration/**/*.test.ts'],
  'integration-long': ['{packages/*/test,test}/**/*.slow.test.ts'],
};

export function filesOf(project: keyof typeof LONG_TESTS): string[] {
  return globSync(LONG_TESTS[project], { cwd: rootDirectory, exclude: ['**/node_modules', ...SMOKE] });
}
