/**
 * Decides where the requests of a slot go, and what must be read before a write. Pure: routes.ts supplies the facts and
 * keeps the answers until a fact changes.
 */
import { buildsOnHeld, type Consistency } from '@kvd/replication';
import type { Holders, PreRead } from '@kvd/replication/internal';
import { type PreferenceList, preferenceList, type Ring } from '@kvd/ring';
import { writeHolders } from '../../../cluster/placement.ts';
import type { Freshness, Received } from '../../requests/stages.ts';

export interface SlotFacts {
  readonly self: string;
  /** The ring of this data centre. */
  readonly ring: Ring;
  readonly slot: number;
  /** The number of copies that the request asks for. */
  readonly n: number;
  readonly deciders: readonly string[];
  readonly freshness: Freshness;
  /** Reachable nodes that may hold an acknowledged write that this node lacks. */
  readonly suspects: readonly string[];
  readonly reachable: (node: string) => boolean;
  /** Whether the node says that its copies lack data. */
  readonly isRebuilding: (node: string) => boolean;
  /** Whether the node is slow, or cedes the slot. */
  readonly isSlow: (node: string) => boolean;
}

export interface Coordinators {
  /** The nodes that may coordinate a write, best first. */
  readonly candidates: readonly string[];
  /** The first reachable one. */
  readonly coordinator: string | undefined;
}

/** All that a coordinator needs to know about a slot. Writes with equal answers share a batch. */
export interface WriteReplicas {
  readonly holders: Holders;
  readonly isOwner: boolean;
  readonly freshness: Freshness;
  readonly suspects: readonly string[];
  /** Owners that are reachable and answer reads. */
  readonly readableOwners: number;
  readonly reachableFallbacks: number;
}

/** Whom a read asks. Reads with equal answers share a batch. */
export interface ReadReplicas {
  /** In the order in which they are asked. */
  readonly row: readonly string[];
  /** See Holders. Undefined for sloppy reads, so that those of moving and other slots share a batch. */
  readonly rows: Holders['rows'];
  readonly fallbacks: readonly string[];
  readonly isOwner: boolean;
}

export interface Route {
  /** For strict writes, and for commands that read: a fallback holds only its hints. */
  readonly owners: Coordinators;
  readonly ownersOrFallbacks: Coordinators;
  readonly deciders: Coordinators;
  readonly writes: WriteReplicas;
  readonly reads: Readonly<Record<Consistency['mode'], ReadReplicas>>;
}

export function planRoute(facts: SlotFacts): Route {
  const { self, ring, slot, n, freshness, suspects, reachable, isRebuilding, isSlow } = facts;
  const list = preferenceList(ring, slot, n);
  const { owners } = list;
  const { row, rows: sets } = writeHolders(ring, slot, n);
  // The order within a replica set means nothing, so slots that differ only in it share a batch.
  const rows = sets?.map((set) => set.toSorted());
  const fallbacks = fallbacksOfWrites({ owners: row, fallbacks: list.fallbacks }, facts);
  // An owner that lacks data comes last, because it would have to ask the others for each write.
  const rank = (node: string): number => (isRebuilding(node) ? 2 : Number(isSlow(node)));
  const able = owners.toSorted((a, b) => rank(a) - rank(b));
  const among = (candidates: readonly string[]): Coordinators => ({
    candidates,
    coordinator: candidates.find(reachable),
  });
  const isOwner = owners.includes(self);
  const asked = {
    row: isOwner ? [self, ...able.filter((node) => node !== self)] : able,
    fallbacks: fallbacksOf(list, facts),
    isOwner,
  };
  return {
    owners: among(able),
    deciders: among(facts.deciders.slice(0, n).toSorted((a, b) => rank(a) - rank(b))),
    ownersOrFallbacks: among([...able, ...fallbacksOfWrites(list, facts)]),
    writes: {
      // Only the first owner is special, so the others are sorted: more slots then share a batch.
      holders: { row: [...row.slice(0, 1), ...row.slice(1).sort()], rows, fallbacks },
      isOwner: row.includes(self),
      freshness,
      suspects,
      readableOwners: row.filter((node) => reachable(node) && !isRebuilding(node)).length,
      reachableFallbacks: fallbacks.filter(reachable).length,
    },
    reads: { sloppy: { ...asked, rows: undefined }, strict: { ...asked, rows } },
  };
}

/**
 * Leaving members keep hints only if an owner is unreachable. Otherwise, with overloaded owners, they could never hand
 * off their hints and would never leave.
 */
function fallbacksOfWrites(list: PreferenceList, facts: SlotFacts): readonly string[] {
  const { change } = facts.ring;
  const isMoving = change !== undefined && change.state !== 'staged';
  if (!isMoving || !list.owners.every(facts.reachable)) return fallbacksOf(list, facts);
  return list.fallbacks.filter((node) => change.members.some(({ id }) => id === node));
}

/** If a core that owns the slot is away, another core of its machine comes first, because no other copy is there. */
function fallbacksOf({ owners, fallbacks }: PreferenceList, { ring, reachable }: SlotFacts): readonly string[] {
  const beside = owners.flatMap((owner) => {
    const others = reachable(owner) ? [] : (ring.cores.get(owner) ?? []);
    if (others.some((core) => fallbacks.includes(core) || owners.includes(core))) return [];
    return others.find(reachable) ?? [];
  });
  return [...beside, ...fallbacks];
}

/**
 * How a coordinator runs a write.
 *
 * - `write`: on its own copy alone.
 * - `read-first`: after a pre-read. In sloppy mode, the replicas that can be reached are enough.
 * - `read-quorum-first`: after a pre-read that R replicas must answer in any mode.
 */
export type WritePlan = 'write' | 'read-first' | 'read-quorum-first';

export type WriteFacts = Pick<Received, 'operation' | 'consistency' | 'sending'>;

/** `isBehind`: other owners may hold more than this node, although its copy of the slot counts as current. */
export function planWrite(replicas: WriteReplicas, write: WriteFacts, isBehind: boolean): WritePlan {
  const { operation, consistency, sending } = write;
  const isReadOnly = operation.type === 'commands' && operation.isReadOnly;
  const isRepeated = sending?.repeated === true;
  // Another coordinator may have run it, and a quorum would show that.
  if (isRepeated && !isReadOnly) return 'read-quorum-first';
  if (isReadOnly && replicas.freshness === 'rebuilding') return 'read-quorum-first';
  if (isReadOnly && consistency.r > 1)
    return isRepeated || !needsFallbacks(replicas, consistency) ? 'read-quorum-first' : 'read-first';
  // A strict register must read its last write, whoever has coordinated it.
  const mayLack = replicas.freshness !== 'current' || isBehind || consistency.mode === 'strict';
  if (!mayLack || !buildsOnHeld(operation)) return 'write';
  return isRepeated ? 'read-quorum-first' : 'read-first';
}

/** Too few owners can be reached for a read, and fallbacks may answer for them. */
function needsFallbacks({ readableOwners, reachableFallbacks }: WriteReplicas, { mode, r }: Consistency): boolean {
  return mode === 'sloppy' && readableOwners < r && readableOwners + reachableFallbacks >= r;
}

const OWN_COPY: Readonly<Record<Freshness, PreRead['ownCopy']>> = {
  current: 'in-sync',
  'possibly-stale': 'in-sync',
  unverified: 'unverified',
  incomplete: 'unverified',
  rebuilding: 'rebuilding',
};

export function preReadOf(
  plan: WritePlan,
  { freshness, suspects }: WriteReplicas,
  isExact: boolean,
): PreRead | undefined {
  if (plan === 'write') return undefined;
  return { isRequired: plan === 'read-quorum-first', isExact, ownCopy: OWN_COPY[freshness], suspects };
}
