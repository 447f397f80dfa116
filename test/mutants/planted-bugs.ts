/** All planted bugs in one form, whatever finds them: a seed of the simulator, a test, or a campaign of the engine. */
import { BOOTSTRAP_MUTANTS } from './bootstrap-mutants.ts';
import { COLLECTION_MUTANTS } from './collection-mutants.ts';
import { CONSISTENT_MUTANTS } from './consistent-mutants.ts';
import { DATACENTER_MUTANTS } from './datacenter-mutants.ts';
import { ENGINE_MUTANTS, type EngineMutant } from './engine/engine-mutants.ts';
import { runEngineMutant } from './engine/run-engine-mutant.ts';
import type { Edit } from './edit.ts';
import { MUTANTS, type Mutant } from './mutants.ts';
import { DECISION_MUTANTS } from './decision-mutants.ts';
import { RAFT_MUTANTS } from './raft-mutants.ts';
import { RARE_MUTANTS } from './rare-mutants.ts';
import { REPLICATION_MUTANTS } from './replication-mutants.ts';
import { RING_MUTANTS, type TestMutant } from './ring-mutants.ts';
import { runMutant, runTestMutant, SEEDS_SEARCHED } from './run-mutant.ts';
import { SLOW_MEMBER_MUTANTS } from './slow-member-mutants.ts';

export interface Outcome {
  readonly isCaught: boolean;
  /** What caught it, or what to do because nothing did. */
  readonly text: string;
  /** The seed that has caught it, if that is not the pinned one. */
  readonly newSeed?: number | undefined;
}

export interface PlantedBug {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** Plants the bug in a copy of the sources, and runs what should find it. */
  check(): Promise<Outcome>;
}

export const CLUSTER_BUGS: readonly PlantedBug[] = [
  ...MUTANTS.map((mutant) => foundBySeed(mutant)),
  ...[
    ...RING_MUTANTS,
    ...RARE_MUTANTS,
    ...BOOTSTRAP_MUTANTS,
    ...DATACENTER_MUTANTS,
    ...COLLECTION_MUTANTS,
    ...SLOW_MEMBER_MUTANTS,
    ...REPLICATION_MUTANTS,
    ...RAFT_MUTANTS,
    ...DECISION_MUTANTS,
    ...CONSISTENT_MUTANTS,
  ].map(foundByTest),
];
export const ENGINE_BUGS: readonly PlantedBug[] = ENGINE_MUTANTS.map(foundByCampaign);
export const PLANTED_BUGS: readonly PlantedBug[] = [...CLUSTER_BUGS, ...ENGINE_BUGS];

export function foundBySeed(mutant: Mutant, lastSeed = SEEDS_SEARCHED): PlantedBug {
  const { name, edits } = mutant;
  const check = async (): Promise<Outcome> => {
    const { caught, seed, invariant, output } = await runMutant(mutant, lastSeed);
    if (caught && seed === mutant.seed) return { isCaught: true, text: `${invariant}, seed ${seed}` };
    if (caught) return { isCaught: true, text: `${invariant}, seed ${seed} (--pin saves it)`, newSeed: seed };
    const seen = invariant === undefined ? lastLines(output, 2) : `it broke ${invariant} instead`;
    const advice = 'Give it flags that make it common, or a scripted test.';
    return { isCaught: false, text: `no seed from 1 to ${lastSeed} catches it. ${advice}\n${seen}` };
  };
  return { name, edits, check };
}

function foundByTest(mutant: TestMutant): PlantedBug {
  const check = async (): Promise<Outcome> => {
    const [failed] = await runTestMutant(mutant);
    return { isCaught: failed !== undefined, text: failed ?? `no expectation of ${mutant.test} fails` };
  };
  return { name: mutant.name, edits: mutant.edits, check };
}

function foundByCampaign(mutant: EngineMutant): PlantedBug {
  const check = async (): Promise<Outcome> => {
    const { caught, violation, output } = await runEngineMutant(mutant);
    const seen = caught ? violation?.slice(0, 100) : `finds nothing\n${lastLines(output, 5)}`;
    return { isCaught: caught, text: `${mutant.campaign} ${seen}` };
  };
  return { name: mutant.name, edits: mutant.edits, check };
}

function lastLines(text: string, count: number): string {
  return text.trimEnd().split('\n').slice(-count).join('\n');
}
