/**
 * How many copies each member should keep: by weight, as far as its failure domains allow. Four nodes in three zones, say,
 * with three copies of each slot: a node that is alone in its zone keeps all slots, and the two that share a zone keep
 * half of the slots each.
 *
 * Copies are dealt to zones, then within a zone to its hosts, then to their nodes and cores. At each step a part gets its
 * share by weight, but no more copies of one slot than the best spread puts there, and no fewer.
 */
import { zoneOf } from './failure-domains.ts';
import { type Member, nodeOf } from '../member.ts';
import { SLOT_COUNT } from '../slot.ts';

/** A member may stay this part of its share above or below it, if that saves a move between two old members. */
const TOLERANCE = 0.002;

/** A zone, a host, a node or a member that gets its part of the copies. */
export interface Part {
  readonly weight: number;
  /** Places in the list of members. */
  readonly members: readonly number[];
  /** Copies held today. Shares are rounded up first where more is held, so that no copy moves for a rounding. */
  readonly held: number;
  /** The fewest and the most copies of one slot that lie here. */
  readonly least: number;
  readonly most: number;
}

/**
 * For each of `members`, how many slots it should own where each slot has `rowLength` owners; `held` says how many it owns
 * now. The sum is exact. A member is off its exact share by less than a slot, or
 * by `TOLERANCE`.
 */
export function fairShares(members: readonly Member[], rowLength: number, held: readonly number[]): number[] {
  const shares = new Array<number>(members.length).fill(0);
  const levels = [zoneOf, (member: Member) => member.host, nodeOf, (member: Member) => member.id];
  const deal = (places: readonly number[], copies: number, least: number, most: number, depth: number) => {
    const nameOf = levels[depth];
    if (nameOf === undefined) {
      for (const place of places) shares[place] = copies;
      return;
    }
    const groups = Map.groupBy(places, (place) => nameOf(members[place] as Member));
    const parts = boundParts([...groups.values()], members, held, least, most);
    const dealt = dealCopies(parts, copies);
    parts.forEach((part, i) => void deal(part.members, dealt[i] as number, part.least, part.most, depth + 1));
  };
  deal([...members.keys()], rowLength * SLOT_COUNT, rowLength, rowLength, 0);
  keepSmallDifferences(shares, held);
  return shares;
}

/** Members that are a few slots above their share keep them, instead of giving them to others that are a few below. */
function keepSmallDifferences(shares: number[], held: readonly number[]): void {
  const isSmall = (i: number) =>
    Math.abs((shares[i] as number) - (held[i] as number)) <= TOLERANCE * (shares[i] as number);
  const old = [...shares.keys()].filter((i) => (held[i] as number) > 0 && isSmall(i));
  for (const below of old) {
    for (const above of old) {
      const lack = (shares[below] as number) - (held[below] as number);
      const surplus = (held[above] as number) - (shares[above] as number);
      const left = Math.max(0, Math.min(lack, surplus));
      shares[below] = (shares[below] as number) - left;
      shares[above] = (shares[above] as number) + left;
    }
  }
}

/** `least` to `most` copies of a slot lie in these groups together. Bounds what lies in each group if they are well spread. */
function boundParts(
  groups: readonly (readonly number[])[],
  members: readonly Member[],
  held: readonly number[],
  least: number,
  most: number,
): Part[] {
  const sum = (places: readonly number[], of: (place: number) => number) => places.reduce((all, at) => all + of(at), 0);
  const upTo = (count: number) => sum([...groups.keys()], (i) => Math.min((groups[i] as number[]).length, count));
  let full = 0;
  while (upTo(full + 1) <= least && upTo(full + 1) > upTo(full)) full++;
  let enough = full;
  while (upTo(enough) < most) enough++;
  return groups.map((places) => ({
    weight: sum(places, (at) => (members[at] as Member).weight),
    members: places,
    held: sum(places, (at) => held[at] as number),
    least: Math.min(places.length, full),
    most: Math.min(places.length, enough),
  }));
}

/** By weight within the bounds, and exact by largest remainder. */
export function dealCopies(parts: readonly Part[], copies: number): number[] {
  const within = (part: Part, share: number) =>
    Math.min(part.most * SLOT_COUNT, Math.max(part.least * SLOT_COUNT, share));
  const at = (perWeight: number) => parts.map((part) => within(part, part.weight * perWeight));
  const total = (shares: readonly number[]) => shares.reduce((sum, share) => sum + share, 0);
  // The copies per unit of weight at which the parts' shares add up: halved until two doubles are neighbours.
  let low = 0;
  let high = copies / Math.min(...parts.map(({ weight }) => weight));
  for (let middle = high / 2; middle > low && middle < high; middle = (low + high) / 2) {
    if (total(at(middle)) < copies) low = middle;
    else high = middle;
  }
  const exact = at(high).map((share) => Math.round(share * 1e6) / 1e6);
  const shares = exact.map(Math.floor);
  const left = copies - total(shares);
  const remainder = (i: number) => (exact[i] as number) - (shares[i] as number);
  const keeps = (i: number) => ((parts[i] as Part).held > (shares[i] as number) ? 1 : 0);
  const order = [...parts.keys()]
    .filter((i) => remainder(i) > 0)
    .sort((a, b) => keeps(b) - keeps(a) || remainder(b) - remainder(a) || a - b);
  for (const i of order.slice(0, left)) shares[i] = (shares[i] as number) + 1;
  return shares;
}
