/** The campaigns by name. Sizes are such that each fits its part of CI on two cores. */
import { CorruptionSweep } from '../corruption-sweep.ts';
import { CI_SETTINGS, CrashExplorer, CrashViolation, DEEP_SETTINGS } from '../crash-explorer.ts';
import { FaultExplorer } from '../fault-explorer.ts';
import { exploreKills } from '../kill/kill-loop.ts';
import { exploreOptions, OPERATIONS } from '../metamorphic/metamorphic.ts';
import type { Campaign, Counts } from './campaign.ts';

/** Of the directories of the sweep; 3 codecs take turns. */
const LARGE_TABLE_EVERY = 4;

const crash: Campaign = {
  name: 'crash',
  title: 'power failures and deaths of the process at each call to the disk',
  seeds: { ci: 63, long: 1200 },
  targets: { workloads: 60, points: 12_000, images: 100_000, depth2: 10_000, depth3: 1000 },
  async explore(seed, deep) {
    const explorer = new CrashExplorer(deep ? DEEP_SETTINGS : CI_SETTINGS);
    const violations = await explorer.explore(seed).then(
      () => [],
      (error: Error) => [error instanceof CrashViolation ? error.message : `seed ${seed}: ${error.stack}`],
    );
    return { counts: countsOf(explorer.counts), violations };
  },
};

const faults: Campaign = {
  name: 'faults',
  title: 'each call to the disk fails, in each way that fits it, once and from then on',
  seeds: { ci: 26, long: 400 },
  targets: { workloads: 25, runs: 10_000 },
  async explore(seed, deep) {
    const explorer = new FaultExplorer(deep ? 14 : 6);
    const violations = await explorer.explore(seed);
    return { counts: countsOf(explorer.counts), violations: messages(violations) };
  },
};

const corrupt: Campaign = {
  name: 'corrupt',
  title: 'each byte of each file changed, and the files themselves',
  seeds: { ci: 12, long: 300 },
  targets: { directories: 12, mutations: 40_000 },
  async explore(seed, deep) {
    const isLarge = seed % LARGE_TABLE_EVERY === 0;
    const sweep = new CorruptionSweep({ stride: isLarge ? (deep ? 29 : 97) : 1, allBits: deep });
    const violations = await (isLarge ? sweep.sweepLargeTable(seed) : sweep.sweep(seed));
    return { counts: countsOf(sweep.counts), violations: messages(violations) };
  },
};

const kill: Campaign = {
  name: 'kill',
  title: 'real processes on a real disk, killed while they write; some of them on a disk that is full',
  seeds: { ci: 6, long: 400 },
  targets: { cycles: 60 },
  explore: (seed) => exploreKills(seed),
};

const metamorphic: Campaign = {
  name: 'metamorphic',
  title: 'the same operations under other options, and on a sorted map: equal answers',
  seeds: { ci: 28, long: 1500 },
  targets: { operations: 2_000_000 },
  explore: (seed, deep) => exploreOptions(seed, deep ? OPERATIONS * 3 : OPERATIONS),
};

export const CAMPAIGNS: Readonly<Record<string, Campaign>> = { crash, faults, corrupt, kill, metamorphic };

function countsOf(counts: object): Counts {
  return { ...counts } as Counts;
}

function messages(errors: readonly Error[]): string[] {
  return errors.map(({ message }) => message);
}
