/** The ring that follows another one when the members of a cluster change. */
import { checkMembers, copiesAmong, type Member } from '../member.ts';
import { checkReplicas, RING_DEFAULTS } from '../options.ts';
import { planRuns } from './planner.ts';
import type { RingParts } from '../ring-parts.ts';
import { Ring } from '../ring.ts';

export interface NextRingOptions {
  /** All members of the next ring. A member of the old ring that is not among them leaves. */
  readonly members: readonly Member[];
  /**
   * Owners of each slot.
   * @default as many as in the ring before
   */
  readonly replicas?: number;
}

/**
 * The ring that follows `ring`. The same for the same ring and members, on any machine. Copies of a slot are spread over
 * zones, then hosts, then nodes, wherever there are enough; each member gets copies and primaries by weight. Takes milliseconds for ten
 * members, and up to a second for a hundred. Throws `RING_MEMBERS` or `RING_OPTIONS` for what no ring can hold.
 */
export function planRing(ring: Ring, { members, replicas = ring.replicas }: NextRingOptions): Ring {
  checkReplicas(replicas);
  const next = checkMembers(members);
  const { virtualNodesPerNode } = RING_DEFAULTS;
  const rowLength = copiesAmong(next, replicas);
  const runs = planRuns(ring.runs(), { members: next, rowLength, virtualNodesPerNode });
  return new Ring({ epoch: ring.epoch + 1, replicas, members: next, runs });
}

export type Changes = { readonly [Name in 'members' | 'runs' | 'change' | 'lastNumber']?: RingParts[Name] | undefined };

/** A copy of the ring with these changes. Its epoch is the next one, unless one is given. */
export function after(ring: Ring, changes: Changes, epoch = ring.epoch + 1): Ring {
  const { replicas, members, lastNumber } = ring;
  const change = 'change' in changes ? changes.change : ring.change;
  return new Ring({
    epoch,
    replicas,
    members: changes.members ?? members,
    runs: changes.runs ?? ring.runs(),
    lastNumber: changes.lastNumber ?? lastNumber,
    ...(change === undefined ? {} : { change }),
  });
}
