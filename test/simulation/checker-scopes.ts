/**
 * All checkers, each named by its invariant and what it counts (examined.ts), with the seeds that give it work. The faults of
 * one seed may excuse everything, so a checker fails only if it has examined nothing in many of its seeds.
 *
 *   name           invariant
 *   I1             An acknowledged write is on at least W disks.
 *   I2, I3         No dot is reused, and no value appears that nobody wrote.
 *   I4, I5         An acknowledged write is present or superseded, and a superseded one is gone.
 *   I7             A causal session never sees less than before.
 *   I8, I29        Strict reads see earlier strict writes, and strict keys are linearizable. Final reads match the
 *                  owners.
 *   I9             A write that was reported as failed is nowhere.
 *   I11, I12, I13  Replicas and leaves converge, anti-entropy falls silent, hints drain, and no replica regresses.
 *   I14, I15       All nodes agree on the ring, and hold only their own slots.
 *   I16, I28       Increments and appends apply once, and a replaced value never returns.
 *   I17, I18, I19  Live members are seen as alive, resources are released, and a healed majority answers.
 *   I20            The tables of a level do not overlap.
 *   I22, I23, I24  Expiry, `SCAN` and flushes keep their guarantees.
 *   I25, I26, I27  Keyspace tables converge, `lww` keeps the latest write, and conditions hold at the coordinator.
 *   I30            While `kvctl status` succeeds, no acknowledged write depends on a single disk.
 *   I31            Deleted keys stay deleted, and `INFO` and `DBSIZE` do not scan.
 *   I32            A key's only client gets the same replies as from Redis.
 *   I33            Collections keep their adds, removes, sums and atomic writes. Counts, positions and existence agree
 *                  with the elements, also for a key created with two types.
 *   I34            Acknowledged appends survive every fault (`--decisions`).
 *   I35            Under pauses and slow nodes, no job is popped twice and no value is swapped twice.
 *   I36            New disks in an existing cluster report no key as absent.
 *   I37, I38       Under pauses and slow nodes, a pipeline on one slot takes effect in order, and `MGET` and `EXISTS`
 *                  never see half of a transaction, `MSET` or `DEL`. Their clients send bytes through a real connection
 *                  (`--workloads pipelines`).
 *   I39, I40       A script runs once, or not at all if it fails. A strict script sees earlier writes to keys that it
 *                  has not declared (`--workloads scripts`; `script-queues` checks I35 with scripts).
 *   I41, I42, I43  No client stays blocked on a key that has an element. A pushed element is delivered or still stored,
 *                  unless a pop had an unknown outcome, and a client that has left gets none. Under pauses and slow
 *                  nodes, no element is delivered twice without a failover (`--workloads blocked-clients`).
 *   I44, I45       An acknowledged stream entry is stored once, under its unique ID, and a consumer group gets it at
 *                  least once (`--workloads streams`).
 *   I46            Transactions are strictly serializable: as in Elle's list-append test, their dependencies and
 *                  real-time order form no cycle. No write is lost, repeated or seen in part.
 *   I47            A queue delivers an element at most once, and loses at most one for each pop with an open outcome.
 *   I48            After the faults, all nodes know one leader, the voters are the wanted ones, and their applied
 *                  states are equal.
 *   I49            A term has one leader.
 *   I50            A key that was announced as evicted does not return.
 *   I51            A key that the policy protects stays, and so do the keys of other databases.
 *   I52            At rest the cache is within its limit. Its size equals a new count after a restart.
 *   I53            Every reply of the shards equals that of a single store, which runs the same requests one by one at
 *                  their times (`--replay`).
 *   I54            The cached elements of a small collection equal those in its stored records.
 *   I55            While nodes fail one at a time, the only client of some keys in an always-writable database gets the
 *                  replies of a single store, until it gets an error (`--replay --always-writable`).
 *   I56            The change log has every committed change once, in a serial order. A standby and a restore that are
 *                  made from it equal their source (`--changes`).
 *   I57            The decisions of a slot are linearizable: ids, a bank, locks, a queue and a consumer group
 *                  (`--decisions`).
 *   I58            A write that is repeated with its request id takes effect once. I57 holds for such clients, and a
 *                  `KVD.PUT` is one write (`--request-ids`).
 *   P              Durable data survives every restart.
 */
import { areDecisionsExact } from './final/decisions.ts';
import { areHarmless } from './final/appends.ts';
import type { Totals } from './runner/totals.ts';
import type { Settings } from './swarm.ts';

type Scope = (settings: Settings) => boolean;

export const IDLE_SEEDS_MAX = 10;
/** A seed with fewer operations counts in part. It may never set a deadline on a key that exists, for example. */
const OPERATIONS_PER_WORKLOAD = 100;

const isConsistent: Scope = ({ consistent }) => consistent === true;
const isReplay: Scope = ({ replay }) => replay === true;
const hasOwnKeys: Scope = ({ replay, consistent }) => replay === true && !consistent;
const always: Scope = () => true;
/** For a check that a seed draws only at its end. checkers.slow.test.ts still requires it. */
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
  'I11 conflicts': running('registers'),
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
  'I34 appends': all(running('appends'), areDecisionsExact),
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
  'I56 positions': ({ keepsChanges, replay }) => keepsChanges === true && replay === true,
  'I56 restores': ({ keepsChanges, replay }) => keepsChanges === true && replay === true,
  'I56 handovers': ({ keepsChanges, replay, faults }) => keepsChanges === true && replay === true && faults.length > 0,
  'I56 end states': never,
  'I53 replies': isReplay,
  'I53 watches': isReplay,
  'I53 woken clients': isReplay,
  'I54 cached collections': running('collections'),
  'I55 replies': hasOwnKeys,
  'I55 replies after an outage': hasOwnKeys,
  'I57 ids': all(running('decisions'), areDecisionsExact),
  'I57 transfers': all(running('decisions'), areDecisionsExact),
  'I57 locks': all(running('decisions'), areDecisionsExact),
  'I57 jobs': all(running('decisions'), areDecisionsExact),
  'I57 entries': all(running('decisions'), areDecisionsExact),
  'I58 puts with ids': all(running('request-ids'), areDecisionsExact),
  'P records after a restart': running('registers'),
} satisfies Record<string, Scope>;

export type Checker = keyof typeof CHECKERS;

/** For each checker that the seed should give work, how much the seed counts: at most 1. */
export function weightsOf(settings: Settings, operations: number): Record<string, number> {
  const weight = Math.min(1, operations / (OPERATIONS_PER_WORKLOAD * settings.workloads.length || 1));
  // These seeds have phases of their own, which run no other checker.
  const only = [hasOwnKeys, isReplay, isConsistent].find((scope) => scope(settings));
  const applies = (scope: Scope): boolean => (only === undefined ? scope(settings) : scope === only);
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
