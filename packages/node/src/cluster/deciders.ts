/** Which nodes decide for a slot: its first three owners in the home data centre. Pure. */
import type { Ring } from '@kvd/ring';
import type { PlacementChanged } from './placement.ts';

const DECIDERS_MAX = 3;

/** The ring of the data centre whose nodes decide. */
function homeOf(ring: Ring, self: string): Ring {
  return ring.near(self);
}

function firstOf(row: readonly string[]): readonly string[] {
  return row.length > DECIDERS_MAX ? row.slice(0, DECIDERS_MAX) : row;
}

export function decidersOf(ring: Ring, slot: number, self: string): readonly string[] {
  return firstOf(homeOf(ring, self).row(slot));
}

/** The nodes that a decider merges before it votes. Undefined if it is no decider. */
export function sourcesOf(ring: Ring, slot: number, self: string): readonly string[] | undefined {
  const { row, move } = homeOf(ring, self).run(slot);
  if (!firstOf(row).includes(self)) return undefined;
  const all = new Set([...firstOf(row), ...(move?.phase === 'leaving' ? firstOf(move.row) : [])]);
  return [...all].filter((id) => id !== self && !isGone(ring, id));
}

export function isGone(ring: Ring, id: string): boolean {
  const member = ring.member(id);
  return member === undefined || member.isLost === true;
}

/**
 * The slots in which a node must enrol after the change. A decider that stays need not, if another one stays too: every
 * majority of the former deciders includes one of the two.
 */
export function* slotsToEnrol({ before, after, runs }: PlacementChanged, self: string): Generator<number, void> {
  for (const { from, to } of runs) {
    const [were, are] = [decidersOf(before, from, self), decidersOf(after, from, self)];
    const staying = are.filter((id) => were.includes(id));
    const mayGoOn = staying.includes(self) && (staying.length >= 2 || staying.length === were.length);
    if (are.includes(self) && !mayGoOn) for (let slot = from; slot <= to; slot++) yield slot;
  }
}
