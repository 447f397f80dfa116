/** Which slots this node shares with each other holder: what anti-entropy compares. */
import type { SharedSlots } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import { areCounterparts } from './remote-replicas.ts';
import type { ReplicaStates } from './replica-states.ts';
import type { Placement } from '../placement.ts';

/**
 * The slots to compare with each peer: left copies of slots that others now own, then shared slots. The left copies
 * come first. They take no more writes, so each write to such a slot is one more difference to go through.
 */
export function slotsToCompare(
  placement: Pick<Placement, 'ring' | 'near' | 'self'>,
  copies: Pick<ReplicaStates, 'leaving' | 'leftRuns'>,
): () => readonly SharedSlots[] {
  let of: Ring | undefined;
  let shared: readonly SharedSlots[] = [];
  return () => {
    const { ring, self } = placement;
    if (of !== ring) shared = sharedSlots(ring, self);
    of = ring;
    return copies.leaving === 0 ? shared : [...formerSlots(placement.near, copies.leftRuns()), ...shared];
  };
}

/**
 * Works by runs, because going slot by slot would slow the start. Within a data centre, every holder compares with
 * every other. Between data centres, the first owner here compares with the first there, the second with the second,
 * and so on (`areCounterparts`).
 */
export function sharedSlots(ring: Ring, self: string): SharedSlots[] {
  const shared = new Map<string, [number, number][]>();
  const near = ring.near(self);
  for (const { from, to } of near.runs()) {
    const holders = near.holders(from);
    if (!holders.includes(self)) continue;
    for (const holder of holders) if (holder !== self) extend(shared, holder, from, to);
  }
  if (near !== ring) addCounterparts(ring, self, shared);
  return listOf(shared, ring.replicas);
}

/** How many full comparisons in a row guarantee that one owner's data has reached all owners. */
export function comparisonsNeeded({ datacenters }: Ring): number {
  return datacenters.size > 1 ? 2 : 1;
}

function addCounterparts(ring: Ring, self: string, shared: Map<string, [number, number][]>): void {
  const near = ring.near(self);
  // A new data centre is compared only once all members send it their writes. It can then rely on what it has.
  const there = [...ring.datacenters].flatMap(([name, each]) => (ring.standings.get(name) === 'coming' ? [] : each));
  const others = there.includes(near) ? there.filter((each) => each !== near) : [];
  for (const { from, to } of ring.runs()) {
    const row = near.row(from);
    if (!row.includes(self)) continue;
    for (const other of others) {
      for (const id of other.row(from))
        if (areCounterparts(row, self, other.row(from), id)) extend(shared, id, from, to);
    }
  }
}

/**
 * For slots that this node no longer owns: the owners to ask whether they have all that is left here. These are
 * compared under group 0, in which an owner answers for all its slots.
 */
function formerSlots(ring: Ring, runs: Iterable<readonly [from: number, to: number]>): SharedSlots[] {
  const shared = new Map<string, [number, number][]>();
  for (const [first, last] of runs) {
    for (let from = first; from <= last;) {
      const { to, row } = ring.run(from);
      for (const owner of row) extend(shared, owner, from, Math.min(to, last));
      from = to + 1;
    }
  }
  return listOf(shared, 0);
}

/** The runs of slots for which this node answers reads. */
export function ownSlots(ring: Ring, self: string): readonly [number, number][] {
  const own = new Map<string, [number, number][]>();
  for (const { from, to, row } of ring.runs()) if (row.includes(self)) extend(own, self, from, to);
  return own.get(self) ?? [];
}

function listOf(shared: ReadonlyMap<string, [number, number][]>, group: number): SharedSlots[] {
  return [...shared].map(([peer, runs]) => ({ peer, group, runs })).sort((a, b) => (a.peer < b.peer ? -1 : 1));
}

function extend(shared: Map<string, [number, number][]>, owner: string, from: number, to: number): void {
  const list = shared.get(owner) ?? [];
  if (list.length === 0) shared.set(owner, list);
  const last = list.at(-1);
  if (last !== undefined && last[1] === from - 1) last[1] = to;
  else list.push([from, to]);
}
