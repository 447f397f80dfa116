/**
 * All checkers, each named by its invariant and what it counts (examined.ts), with the seeds that give it work. The faults of
 * one seed may excuse everything, so a checker fails only if it has examined nothing in many of its seeds.
 */
import { areHarmless } from './final/appends.ts';
import type { Settings } from './swarm.ts';
import type { Totals } from './runner/totals.ts';

type Scope = (settings: Settings) => boolean;

export const IDLE_SEEDS_MAX = 10;
/** A seed with fewer operations counts in part. It may never set a deadline on a key that exists, for example. */
const OPERATIONS_PER_WORKLOAD = 100;

const isConsistent: Scope = ({ consistent }) => consistent === true;
const always: Scope = () => true;
/** For a check that a seed draws only at its end. checkers.test.ts still requires it. */
const never: Scope = () => false;
const staysConnected: Scope = ({ faults }) => areHarmless(faults);
const hasMajorities: Scope = ({ n, r, w, datacenters }) => 2 * w > n && r + w > n && datacenters === undefined;
const forgetsDeletes: Scope = ({ deleteGraceMs }) => deleteGraceMs !== undefined;
const replacesDisks: Scope = (settings) => settings.replacesDisks === true && settings.n > 1;

function all(...scopes: readonly Scope[]): Scope {
  return (settings) => scopes.every((scope) => scope(settings));
}

/** Any of these workloads. */
function running(...names: readonly string[]): Scope {
  return ({ workloads }) => names.some((name) => workloads.includes(name));
}

function drilling(name: string): Scope {
  return ({ drills = [], nodes, n, datacenters }) =>
    drills.includes(name) && nodes >= 3 && n >= 3 && datacenters === undefined;
}

export const CHECKERS = {
  'I1 acknowledged writes': running('registers'),
  'I2 dots of deadlines': running('expiry'),
  'I2 dots of values': running('registers'),
  'I3 values': running('registers'),
  'I3 reads': running('registers'),
  'I4 overwritten values': running('registers'),
  'I4 acknowledged writes': running('registers'),
  'I5 superseding writes': running('versions'),
  'I7 causal reads': running('causal'),
  'I8 strict reads': running('strict'),
  'I8 final reads': running('registers'),
  'I9 values': running('registers'),
  'I11 replicas': running('registers'),
  'I11 leaves': running('registers'),
  'I12 counters at rest': never,
  'I13 overwritten records': running('registers'),
  'I13 hint stores': always,
  'I14 rings': always,
  'I15 records': running('registers'),
  'I16 cells': running('cells'),
  'I16 counters': running('counters'),
  'I16 counters that are also set': running('counters'),
  'I17 members': always,
  'I18 nodes': always,
  'I19 requests to a majority': ({ nodes }) => nodes >= 3,
  'I19 writes to a majority of voters': isConsistent,
  'I20 versions': always,
  'I22 reads of values with deadlines': running('expiry'),
  'I22 clocks': always,
  'I22 acknowledged deadlines': running('expiry'),
  'I22 final values': running('registers'),
  'I23 keys during a scan': all(running('scan'), running('registers')),
  'I24 answered flushes': running('flushes'),
  'I24 reads': all(running('flushes'), running('registers')),
  'I24 dropped writes': all(running('flushes'), running('registers')),
  'I24 final records': running('registers'),
  'I25 stored tables': running('keyspaces'),
  'I25 acknowledged changes': running('keyspaces'),
  'I25 final tables': always,
  'I26 acknowledged writes': running('latest'),
  'I26 timestamps': running('latest'),
  'I27 conditions that found a value': running('conditions'),
  'I27 applied conditions': running('conditions'),
  'I28 shown values': running('registers'),
  'I29 calls on strict keys': running('strict'),
  'I30 writes when a disk is given up': all(running('registers'), replacesDisks),
  'I31 questions': running('questions'),
  'I31 forgotten deletes': all(running('deletions'), forgetsDeletes),
  'I31 reads after a restore': all(drilling('restore'), forgetsDeletes),
  'I32 records after the grace period': never,
  'I32 replies about own keys': all(
    running('owned', 'owned-collections'),
    hasMajorities,
    ({ nodes, n, spares }) => nodes === n && !spares,
  ),
  'I33 sizes': running('collections'),
  'I33 added elements': running('collections'),
  'I33 removed elements': running('collections'),
  'I33 sums': running('collections'),
  'I33 transactions': running('collections'),
  'I34 appends': all(running('appends'), staysConnected),
  'I35 claims': all(running('pops', 'swaps', 'numbers', 'script-queues'), staysConnected, hasMajorities),
  'I36 reads from new disks': drilling('new-disks'),
  'I37 order': all(running('pipelines'), staysConnected, hasMajorities),
  'I38 one moment': all(running('pipelines'), staysConnected, hasMajorities),
  'I39 scripts': running('scripts'),
  'I40 looks at undeclared keys': all(running('scripts'), ({ datacenters }) => datacenters === undefined),
  'I41 waiting clients': running('blocked-clients'),
  'I42 pushes': running('blocked-clients'),
  'I43 deliveries': all(running('blocked-clients'), staysConnected, hasMajorities),
  'I44 entries': running('streams'),
  'I45 entries': running('streams'),
  'I46 transactions': isConsistent,
  'I47 elements': isConsistent,
  'I48 replicas': isConsistent,
  'I49 heartbeats': isConsistent,
  'I50 evicted keys': ({ evicts }) => evicts === true,
  'I51 keys that must stay': ({ evicts }) => evicts === true,
  'I52 sizes': ({ evicts }) => evicts === true,
  'P records after a restart': running('registers'),
} satisfies Record<string, Scope>;

export type Checker = keyof typeof CHECKERS;

/** For each checker that the seed should give work, how much the seed counts: at most 1. */
export function weightsOf(settings: Settings, operations: number): Record<string, number> {
  const weight = Math.min(1, operations / (OPERATIONS_PER_WORKLOAD * settings.workloads.length || 1));
  const applies = (scope: Scope): boolean => (settings.consistent ? scope === isConsistent : scope(settings));
  return Object.fromEntries(
    Object.entries(CHECKERS).flatMap(([name, scope]) => (applies(scope) ? [[name, weight]] : [])),
  );
}

/** One message for each checker that has failed to examine anything. */
export function idleCheckers({ examined, seedsInScope }: Pick<Totals, 'examined' | 'seedsInScope'>): readonly string[] {
  return Object.entries(seedsInScope)
    .filter(([name, seeds]) => seeds >= IDLE_SEEDS_MAX && !examined[name])
    .map(
      ([name, seeds]) =>
        `the checker "${name}" has examined nothing in at least ${Math.floor(seeds)} seeds that should give it work`,
    );
}
