/** The tests of `npm run test:deploy`. They need programs that `npm test` does not, so they are no project of it. */
import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    include: ['test/deploy/*.test.ts'],
    execArgv: ['--conditions=source'],
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // The scaling scenario takes one worker for the whole run, and the other files share the second.
    maxWorkers: 2,
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 150_000, interval: 500 } },
  },
});
