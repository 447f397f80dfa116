/**
 * Lets a read of a collection meet R = 2 in one round trip. An entry node that owns the key sends the context of its own
 * header with the request. If the coordinator has seen all of that, a pre-read of this owner would add nothing.
 *
 *   entry node: its context ─► coordinator ─┬─ has seen it ─► runs the commands
 *                                           └─ otherwise ─► pre-read
 */
import { decodeRecordContext, isElement, VersionVector } from '@kvd/replication';
import { TRANSIENT_NO_WAIT } from '@kvd/lsm/internal';
import type { Routed } from '../../requests/request.ts';
import { isReadOnly, type LookedAt, type Received } from '../../requests/stages.ts';
import type { WriteReplicas } from '../routing/planner.ts';
import type { StageDependencies } from '../stage.ts';

/** Undefined unless this node could answer a pre-read at once, as an in-sync owner. */
export function voteFor(
  deps: StageDependencies,
  { operation, consistency, slot, address }: Routed,
): Uint8Array | undefined {
  if (!isReadOnly(operation) || consistency.mode !== 'sloppy' || consistency.r !== 2) return undefined;
  if ((!deps.waitingMerges.isIdle && deps.waitingMerges.holds(slot)) || deps.replica.longWrites.holds(slot))
    return undefined;
  const { reads, writes } = deps.routes.of(slot, consistency.n);
  return reads.sloppy.isOwner && writes.freshness === 'possibly-stale' ? contextOf(deps, address)?.encode() : undefined;
}

/** Whether the vote of the entry node and the local copy together meet R. */
export function isVoteEnough(
  deps: StageDependencies,
  { origin, item, address, slot }: Received,
  { freshness, suspects, holders }: WriteReplicas,
  { records, hasScripts }: LookedAt,
): boolean {
  const vote = origin.votes?.contexts[item];
  if (vote === undefined || deps.placement.isOutdated(slot, origin.votes?.ringEpoch ?? 0)) return false;
  if (freshness !== 'current' || suspects.length > 0 || holders.rows !== undefined) return false;
  // The vote says nothing about other keys.
  if (hasScripts || !records.every(isElement)) return false;
  try {
    return contextOf(deps, address)?.includes(VersionVector.decode(vote)) === true;
  } catch {
    return false;
  }
}

/** Undefined if the record is unreadable or not cached. The request itself deals with that. */
function contextOf({ replica }: StageDependencies, address: Uint8Array): VersionVector | undefined {
  try {
    const held = replica.store.read(address, TRANSIENT_NO_WAIT, 'outline');
    return held === undefined ? VersionVector.EMPTY : decodeRecordContext(held);
  } catch {
    return undefined;
  }
}
