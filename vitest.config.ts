/**
 * The tests by project. `npm test` runs all projects but `integration*`, within five minutes on two cores. A new test
 * file belongs to `npm test` unless it is in test/integration or listed in MEDIUM or SLOW.
 */
import { configDefaults, defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** The tests with real processes that `npm test` runs: the README's commands, on a real cluster. */
const SMOKE = ['test/integration/readme.test.ts'];
/** Files that take about three seconds or more, except the basic tests of a package. CI runs them for every commit. */
const MEDIUM = [
  'packages/cli/test/certain-exit.test.ts',
  'packages/cli/test/kvctl/backup/s3-settings.test.ts',
  'packages/cli/test/kvctl/backup/s3-storage.test.ts',
  'packages/cli/test/kvctl/backup/store.test.ts',
  'packages/cli/test/kvctl/transfer/cluster-reader.test.ts',
  'packages/cli/test/kvd/db/slow-reader.test.ts',
  'packages/cli/test/scaling/autoscale.test.ts',
  'packages/level/test/readme.test.ts',
  'packages/lsm/test/bad-input.test.ts',
  'packages/lsm/test/blob/blobs.test.ts',
  'packages/lsm/test/blob/head-patches.test.ts',
  'packages/lsm/test/close.test.ts',
  'packages/lsm/test/faults/found.test.ts',
  'packages/lsm/test/file-system/node-file-system.test.ts',
  'packages/lsm/test/full-disk.test.ts',
  'packages/lsm/test/queue.test.ts',
  'packages/lsm/test/range-deletes-model.test.ts',
  'packages/lsm/test/reads/cursor.test.ts',
  'packages/lsm/test/recovery/quick-open.test.ts',
  'packages/lsm/test/salvage.test.ts',
  'packages/lsm/test/task-runner/worker-runner.test.ts',
  'packages/lsm/test/writes/ingestion.test.ts',
  'packages/node/test/always-writable/driver/driver.test.ts',
  'packages/node/test/always-writable/quorum/reads/key-count.test.ts',
  'packages/node/test/always-writable/quorum/reads/version-checks.test.ts',
  'packages/node/test/always-writable/quorum/writes/slot-leases.test.ts',
  'packages/node/test/always-writable/replica/mass-expiry.test.ts',
  'packages/node/test/always-writable/replica/partial-collections.test.ts',
  'packages/node/test/clients/server.test.ts',
  'packages/node/test/commands/access.test.ts',
  'packages/node/test/commands/cluster/explain.test.ts',
  'packages/node/test/commands/collections/collection-costs.test.ts',
  'packages/node/test/commands/collections/element-scan.test.ts',
  'packages/node/test/commands/execution/large-removals.test.ts',
  'packages/node/test/commands/keys/payloads.test.ts',
  'packages/node/test/commands/keys/versions.test.ts',
  'packages/node/test/consistent/paged-store.test.ts',
  'packages/node/test/consistent/paged-strings.test.ts',
  'packages/node/test/consistent/tree.test.ts',
  'packages/node/test/counter-cluster.test.ts',
  'packages/node/test/disk-nearly-full.test.ts',
  'packages/node/test/flush-race.test.ts',
  'packages/node/test/keyspaces/database-layout.test.ts',
  'packages/node/test/keyspaces/keyspaces.test.ts',
  'packages/node/test/missed-writes.test.ts',
  'packages/node/test/runtime/real/node-tls.test.ts',
  'packages/replication/test/anti-entropy/exchange.test.ts',
  'packages/replication/test/crdt/counter.test.ts',
  'packages/ring/test/consistent-hashing/consistent-hash.test.ts',
  'packages/ring/test/datacenters.test.ts',
  'test/bulk-changes.test.ts',
  'test/idle-node.test.ts',
  'test/json-documents.test.ts',
  'test/releases/directories.test.ts',
  'test/releases/surface.test.ts',
  'test/simulation/scaling/requests.test.ts',
  'test/simulation/scenarios/cluster/cold-reads.test.ts',
  'test/simulation/scenarios/cluster/corrupt-node-state.test.ts',
  'test/simulation/scenarios/cluster/first-start.test.ts',
  'test/simulation/scenarios/cluster/full-disk.test.ts',
  'test/simulation/scenarios/cluster/partition.test.ts',
  'test/simulation/scenarios/cluster/wrong-clock.test.ts',
  'test/simulation/scenarios/commands/bulk-load.test.ts',
  'test/simulation/scenarios/commands/consistent.test.ts',
  'test/simulation/scenarios/commands/emptied.test.ts',
  'test/simulation/scenarios/commands/eviction.test.ts',
  'test/simulation/scenarios/commands/functions.test.ts',
  'test/simulation/scenarios/commands/long-writes.test.ts',
  'test/simulation/scenarios/commands/notifications.test.ts',
  'test/simulation/scenarios/commands/outlines.test.ts',
  'test/simulation/scenarios/commands/sentinel-port.test.ts',
  'test/simulation/scenarios/consistent/long-work.test.ts',
  'test/simulation/scenarios/consistent/safety.test.ts',
  'test/simulation/scenarios/consistent/shards.test.ts',
  'test/simulation/scenarios/consistent/shortcuts.test.ts',
  'test/simulation/simulation.test.ts',
  'test/value-free-commands.test.ts',
];
/** Long files outside test/integration. CI runs a quarter of them for each commit. */
const SLOW = [
  'packages/cli/test/kvctl/transfer/loader.test.ts',
  'packages/cli/test/kvd/db/commands.test.ts',
  'packages/level/test/abstract-level.test.ts',
  'packages/lsm/test/crash.test.ts',
  'packages/lsm/test/faults/samples.test.ts',
  'packages/lsm/test/full-tmpfs.test.ts',
  'packages/lsm/test/large-values.test.ts',
  'packages/lsm/test/quarantine.test.ts',
  'packages/lsm/test/range-deletes.test.ts',
  'packages/lsm/test/version/features.test.ts',
  'packages/node/test/always-writable/maintenance/expiry/deleted-collections.test.ts',
  'packages/node/test/commands/collections/collections.test.ts',
  'packages/node/test/commands/collections/large-collections.test.ts',
  'packages/node/test/commands/greedy-requests.test.ts',
  'packages/node/test/flush.test.ts',
  'packages/node/test/node.test.ts',
  'packages/node/test/always-writable/quorum/reads/scan-reader.test.ts',
  'packages/node/test/always-writable/replica/collection-copies.test.ts',
  'packages/ring/test/planner.test.ts',
  'test/commands-across-shards.test.ts',
  'test/mutants/caught.test.ts',
  'test/simulation/checkers.test.ts',
  'test/simulation/scenarios/bystanders/counted-waits-*.test.ts',
  'test/simulation/scenarios/commands/collections.test.ts',
  'test/simulation/scenarios/cluster/bootstrap-by-tables.test.ts',
  'test/simulation/scenarios/cluster/busy-machines.test.ts',
  'test/simulation/scenarios/cluster/cold-ranges.test.ts',
  'test/simulation/scenarios/cluster/throttle.test.ts',
  'test/simulation/scenarios/cluster/crash-at-each-message.test.ts',
  'test/simulation/scenarios/cluster/datacenters.test.ts',
  'test/simulation/scenarios/commands/deletes.test.ts',
  'test/simulation/scenarios/cluster/kept-flushes.test.ts',
  'test/simulation/scenarios/cluster/lost-coordinator.test.ts',
  'test/simulation/scenarios/cluster/many-members.test.ts',
  'test/simulation/scenarios/commands/messaging.test.ts',
  'test/simulation/scenarios/cluster/new-disk-and-flush.test.ts',
  'test/simulation/scenarios/cluster/old-directories.test.ts',
  'test/simulation/scenarios/cluster/one-becomes-three.test.ts',
  'test/simulation/scenarios/commands/move.test.ts',
  'test/simulation/scenarios/commands/queues.test.ts',
  'test/simulation/runner/regressions.test.ts',
  'test/simulation/scenarios/cluster/ring-changes.test.ts',
  'test/simulation/schedule.test.ts',
  'test/simulation/scenarios/commands/scripts.test.ts',
  'test/simulation/scenarios/cluster/slow-member.test.ts',
  'test/simulation/scenarios/commands/staged-renames.test.ts',
  'test/simulation/scenarios/commands/streams.test.ts',
  'test/simulation/scenarios/commands/tracking.test.ts',
  'test/simulation/scenarios/commands/uneven-caches.test.ts',
  'test/simulation/scenarios/consistent/disks.test.ts',
  'test/simulation/scenarios/consistent/failover.test.ts',
  'test/simulation/scenarios/consistent/full-disks.test.ts',
  'test/simulation/scenarios/consistent/large-requests.test.ts',
  'test/simulation/scenarios/consistent/members.test.ts',
  'test/simulation/scenarios/consistent/across-shards.test.ts',
  'test/simulation/scenarios/consistent/one-moment.test.ts',
  'test/simulation/scenarios/consistent/two-phase-commit.test.ts',
];
/** It replaces a built-in module, which needs Vite's module runner and a process of its own. */
const MOCKING = ['packages/lsm/test/without-snappy.test.ts'];
/** Long files start first, so that no core is idle at the end. */
const LONG_FIRST = ['bystanders/', 'test/integration/', 'test/simulation/', 'test/mutants/', 'test/releases/'];

class LongFirst extends BaseSequencer {
  /** Files with similar names take similar times, so dealing them out in order gives even shards. */
  override async shard(files: TestSpecification[]): Promise<TestSpecification[]> {
    const { index = 1, count = 1 } = this.ctx.config.shard ?? {};
    return files.toSorted((a, b) => (a.moduleId < b.moduleId ? -1 : 1)).filter((_, i) => i % count === index - 1);
  }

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
      project('integration', ['test/integration/**/*.test.ts'], SMOKE, true),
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
