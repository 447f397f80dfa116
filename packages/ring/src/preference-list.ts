/** The nodes to ask for a slot, in order: the owners, then the fallbacks. */
import { zoneOf } from './planning/failure-domains.ts';
import { copiesAmong, type Member, nodeOf } from './member.ts';
import type { RingView } from './ring-parts.ts';
import { distinctFrom, spreadOverZones } from './planning/walk.ts';

export interface PreferenceList {
  /** Ids of the first n of the slot's row, the primary first. */
  readonly owners: readonly string[];
  /**
   * Ids of the others, each once: the rest of the row, then the clockwise walk past it, other zones first. Where a slot is kept by several nodes, no
   * other core of theirs, and one core of each other node: two copies on one machine would count as two, and be lost together.
   */
  readonly fallbacks: readonly string[];
}

/** A ring that changes has thousands of runs, and the list of each needs the same circle. */
const circles = new WeakMap<RingView, ReturnType<typeof circleOf>>();

/** The primary of each run, and how many different members these are. */
function circleOf(ring: RingView): { readonly circle: readonly Member[]; readonly primaries: number } {
  const circle = ring.runs().map(({ row }) => ring.member(row[0] as string) as Member);
  return { circle, primaries: new Set(circle).size };
}

/** `runIndex` is a place in `ring.runs()`; `n` at most the length of its row. */
export function computePreferenceList(ring: RingView, runIndex: number, n: number): PreferenceList {
  const runs = ring.runs();
  const memberOf = (id: string) => ring.member(id) as Member;
  const row = (runs[runIndex]?.row ?? []).map(memberOf);
  const { circle, primaries } = circles.getOrInsertComputed(ring, circleOf);
  const met = distinctFrom(circle, runIndex, (soFar) => soFar.size === primaries);
  // A member may be first for no slot (of tiny weight, or on its way out); it can hold a hint all the same.
  const past = [...new Set([...met, ...ring.members])].filter((member) => !row.includes(member));
  const holders = ring.holders(runs[runIndex]?.from ?? 0).map(memberOf);
  const others = copiesAmong(holders, 2) === 1 ? past : onOtherNodes(past, holders);
  const walk = spreadOverZones(others, others.length, row.map(zoneOf));
  const ids = (members: readonly Member[]) => Object.freeze(members.map((member) => member.id));
  return Object.freeze({ owners: ids(row.slice(0, n)), fallbacks: ids([...row.slice(n), ...walk]) });
}

/** `holders` themselves, and one core of each node that has none of them. */
function onOtherNodes(members: readonly Member[], holders: readonly Member[]): readonly Member[] {
  const taken = new Set(holders.map(nodeOf));
  return members.filter(
    (member) => holders.includes(member) || (!taken.has(nodeOf(member)) && taken.add(nodeOf(member))),
  );
}
