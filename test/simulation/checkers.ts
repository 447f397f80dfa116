/**
 * What must be so when the faults are over and time has passed. Each row of FINAL_CHECKS looks at all stores and the history, and
 * throws an InvariantViolation.
 *
 * To plug in another invariant, add a row here; one that holds at every moment belongs where the moment is: store-tap.ts (commits),
 * acknowledgements.ts (replies), service-tap.ts (reads).
 */
import { LsmError } from '@kvd/lsm';
import { kindOf } from '../../packages/node/src/database/database.ts';
import type { Acknowledgements } from './observers/acknowledgements.ts';
import type { Cluster } from './world/cluster.ts';
import { appendsAreKept } from './final/appends.ts';
import { popsAreUnique, pushesAreDelivered } from './final/blocked-clients.ts';
import { claimsAreUnique } from './final/claims.ts';
import { pipelinesAreSeenInOrder } from './final/pipelines.ts';
import { collectionsAreWhole } from './final/collections.ts';
import { countersAreSums, mixedCountersAreSums } from './final/counters.ts';
import { nothingElseWasDropped, nothingEmptiedIsLeft, unequalTables, unswept } from './final/databases.ts';
import { deadlinesAreKept, theTimeIsRight, winnersAreShown } from './final/deadlines.ts';
import { theLatestIsKept, whatFollowsIsLater } from './final/latest.ts';
import { nothingPilesUp, ringsAreEqual, unheard } from './final/members.ts';
import { ownersAreAnsweredRightly, registersReadTheirLastWrite } from './final/registers.ts';
import { conflictsAreIndexed } from './final/conflicts.ts';
import { leavesAreSums, noHintsLeft, replicasAreEqual } from './final/replicas.ts';
import { scriptsRanOnce } from './final/scripts.ts';
import { type FinalState, finalState } from './final/state.ts';
import { entriesAreDelivered } from './final/streams.ts';
import { noAcknowledgedWriteLost, noFalseSiblings, nothingInvented, nothingReplacedReturns } from './final/writes.ts';
import type { History } from './models/history.ts';
import { InvariantViolation } from './invariant.ts';

const FINAL_CHECKS: readonly ((state: FinalState) => void)[] = [
  nothingEmptiedIsLeft,
  noHintsLeft,
  replicasAreEqual,
  leavesAreSums,
  conflictsAreIndexed,
  nothingInvented,
  whatFollowsIsLater,
  noAcknowledgedWriteLost,
  noFalseSiblings,
  nothingReplacedReturns,
  theLatestIsKept,
  countersAreSums,
  mixedCountersAreSums,
  theTimeIsRight,
  deadlinesAreKept,
  winnersAreShown,
  ringsAreEqual,
  nothingPilesUp,
];

/** Looks at everything. All machines must be up. `faults`: names of those that there may have been. */
export function checkFinal(
  cluster: Cluster,
  history: History,
  acknowledgements: Acknowledgements,
  faults: readonly string[],
): void {
  const state = finalState(cluster, history);
  for (const check of FINAL_CHECKS) check(state);
  nothingElseWasDropped(history, state, acknowledgements);
  registersReadTheirLastWrite(history, state, acknowledgements);
  ownersAreAnsweredRightly(history, acknowledgements);
  collectionsAreWhole(history, state, acknowledgements);
  scriptsRanOnce(history, state, acknowledgements);
  pushesAreDelivered(history, state, acknowledgements);
  entriesAreDelivered(history, state, acknowledgements);
  popsAreUnique(history, state, faults);
  appendsAreKept(state);
  claimsAreUnique(history, state, faults);
  pipelinesAreSeenInOrder(history, state, faults);
}

/** Leaves and numbers of keys are made anew after damage. Undefined once they are. */
function uncounted({ machines }: Cluster): string | undefined {
  const busy = machines.find(({ node }) => node !== undefined && kindOf(node.services).keysHeld().progress < 1);
  return busy && `I11 leaves: ${busy.id} still counts what it holds`;
}

/** Why the cluster is not at rest yet, undefined when it is. */
export function unrest(cluster: Cluster, history: History): string | undefined {
  const notUp = cluster.machines.filter((machine) => !machine.isUp);
  if (notUp.length > 0) return `${notUp.map(({ id, state }) => `${id} is ${state}`).join(', ')}`;
  const early = unheard(cluster) ?? unequalTables(cluster) ?? unswept(cluster) ?? uncounted(cluster);
  if (early !== undefined) return early;
  let state: FinalState;
  try {
    state = finalState(cluster, history);
  } catch (error) {
    // A restored directory keeps its deleted values until it is rebuilt, and shows them to nobody (decision 0037).
    const rebuilding = cluster.machines.find(({ node }) => (node?.services.stats().copies.missing ?? 0) > 0);
    if (error instanceof InvariantViolation && rebuilding !== undefined)
      return `${error.message}, and ${rebuilding.id} is still being rebuilt`;
    if (!(error instanceof LsmError)) throw error;
    // Damage that has not been mended yet, and may not have been met by anybody else.
    cluster.readTables();
    return `a disk cannot be read: ${error.message}`;
  }
  // All have swept: what is left stays, and waiting does not help.
  nothingEmptiedIsLeft(state);
  try {
    // A node with a new disk says so in a ring of its own, whenever it gets to it.
    ringsAreEqual(state);
    noHintsLeft(state);
    replicasAreEqual(state);
  } catch (error) {
    if (error instanceof InvariantViolation)
      return `${error.message}${error.key === undefined ? '' : ` (${error.key})`}`;
    throw error;
  }
  return undefined;
}
