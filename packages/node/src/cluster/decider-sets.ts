/** Which nodes decide for a slot: its first three owners in the home data centre. Pure. */
import { type Ring, SLOT_COUNT } from '@kvd/ring';
import type { PlacementChanged } from './placement.ts';

const DECIDERS_MAX = 3;

/** The ring of the data centre whose nodes decide. */
function homeOf(ring: Ring): Ring {
  return ring.home === undefined ? ring : (ring.datacenters.get(ring.home.name) as Ring);
}

function firstOf(row: readonly string[]): readonly string[] {
  return row.length > DECIDERS_MAX ? row.slice(0, DECIDERS_MAX) : row;
}

export function decidersOf(ring: Ring, slot: number): readonly string[] {
  return firstOf(homeOf(ring).row(slot));
}

/** The nodes that a decider merges before it votes. Undefined if it is no decider. */
export function sourcesOf(ring: Ring, slot: number, self: string): readonly string[] | undefined {
  const { row, move } = homeOf(ring).run(slot);
  if (!firstOf(row).includes(self)) return undefined;
  // Not only the deciders of the former home: after the loss of a member, its owners may have changed places.
  const former = ring.datacenters.get(ring.home?.former ?? '')?.holders(slot) ?? [];
  const all = new Set([...firstOf(row), ...(move?.phase === 'leaving' ? firstOf(move.row) : []), ...former]);
  return [...all].filter((id) => id !== self && !isGone(ring, id));
}

export function isGone(ring: Ring, id: string): boolean {
  const member = ring.member(id);
  return member === undefined || member.isLost === true;
}

/** The slots that the node decides. */
export function* slotsDecidedBy(ring: Ring, node: string): Generator<number, void> {
  for (let slot = 0; slot < SLOT_COUNT; slot++) if (decidersOf(ring, slot).includes(node)) yield slot;
}

/**
 * The slots in which a node must enrol after the change. A decider that stays need not, if another one stays too: every
 * majority of the former deciders includes one of the two.
 */
export function* slotsToEnrol({ before, after, runs }: PlacementChanged, self: string): Generator<number, void> {
  if (before.home !== undefined && before.home.name !== after.home?.name) return yield* slotsDecidedBy(after, self);
  for (const { from, to } of runs) {
    const [were, are] = [decidersOf(before, from), decidersOf(after, from)];
    const staying = are.filter((id) => were.includes(id));
    const mayGoOn = staying.includes(self) && (staying.length >= 2 || staying.length === were.length);
    if (are.includes(self) && !mayGoOn) for (let slot = from; slot <= to; slot++) yield slot;
  }
}
