/** The tests of `npm run test:deploy`. They need programs that `npm test` does not, so they are no project of it. */
import { defineConfig } from 'vitest/config';

const PRODUCTION = 'test/deploy/production.test.ts';

export default defineConfig({
  test: {
    // The simulated machines share this machine's /etc and /usr, so they start after the package is purged here.
    projects: [
      { extends: true, test: { name: 'deploy', include: ['test/deploy/*.test.ts'], exclude: [PRODUCTION] } },
      { extends: true, test: { name: 'production', include: [PRODUCTION], sequence: { groupOrder: 1 } } },
    ],
    execArgv: ['--conditions=source'],
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // The scaling scenario takes one worker for the whole run, and the other files share the second.
    maxWorkers: 2,
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 150_000, interval: 500 } },
  },
});
