/**
 * The tests by project. A file's name or folder gives its tier:
 *
 *   NAME.test.ts           `npm test` runs it. All of them take at most five minutes on two cores.
 *   NAME.medium.test.ts    It takes about three seconds or more. CI runs it for every commit.
 *   NAME.slow.test.ts      It takes much longer. CI chooses among these files (test/tiers/choice.ts).
 *   test/integration/      It starts real processes. CI chooses among these files too.
 */
import { configDefaults, defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { LONG_TESTS, SMOKE } from './test/tiers/long-tests.ts';

const MEDIUM = ['{packages/*/test,test}/**/*.medium.test.ts'];
const SLOW = LONG_TESTS['integration-long'];
/** It replaces a built-in module, which needs Vite's module runner and a process of its own. */
const MOCKING = ['packages/lsm/test/without-snappy.test.ts'];
/** Long files start first, so that no core is idle at the end. */
const LONG_FIRST = ['bystanders/', 'test/integration/', 'test/simulation/', 'test/mutants/', 'test/releases/'];

class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const place = LONG_FIRST.findIndex((folder) => moduleId.includes(`/${folder}`));
      return place === -1 ? LONG_FIRST.length : place;
    };
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

/** Node imports the sources itself. Vite's module runner would transform them and add a getter to every imported name. */
function project(name: string, include: string[], exclude: string[], isolate: boolean): TestProjectInlineConfiguration {
  const experimental = { viteModuleRunner: false, nodeLoader: false };
  return {
    extends: true,
    test: { name, include, exclude: [...configDefaults.exclude, ...exclude], isolate, experimental },
  };
}

export default defineConfig({
  resolve: { conditions: ['source'] },
  ssr: { resolve: { conditions: ['source'] } },
  test: {
    // CommonJS as Node itself imports it.
    deps: { interopDefault: false },
    projects: [
      // These files share their processes: loading and optimizing the modules again takes longer than most of them.
      project('unit', ['packages/*/test/**/*.test.ts'], [...MOCKING, ...MEDIUM, ...SLOW], false),
      project('system', ['test/**/*.test.ts'], ['test/integration/**', 'test/deploy/**', ...MEDIUM, ...SLOW], false),
      project('smoke', SMOKE, [], true),
      project('integration', LONG_TESTS.integration, SMOKE, true),
      project('integration-medium', MEDIUM, [], false),
      project('integration-long', SLOW, [], true),
      { extends: true, test: { name: 'mocking', include: MOCKING } },
    ],
    setupFiles: ['test/quick-buffers.ts', 'test/seeded-properties.ts'],
    // Most tests make short-lived garbage: a larger young generation is collected less often.
    execArgv: ['--conditions=source', '--min-semi-space-size=32', '--max-semi-space-size=64'],
    pool: 'forks',
    // vitest would leave one core idle.
    maxWorkers: '100%',
    sequence: { sequencer: LongFirst },
    // For what hangs: no test and no hook has a limit of its own, so that none fails because the machine is busy.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 120_000, interval: 50 } },
  },
});
