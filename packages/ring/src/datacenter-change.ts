/**
 * How a data centre is added to a cluster that serves, and taken from it: the steps of `Standing` (datacenters.ts).
 *
 * One that is added begins with a ring of its own, and all of its copies are filled from the others. One that is taken away stays as it is until the others have what it
 * has. Then its members leave as members of another data centre that keep no slots: what is left with them goes to the owners there.
 */
import { createRing } from './planning/create-ring.ts';
import type { Standing, Standings } from './datacenters.ts';
import type { Member } from './member.ts';
import { after } from './planning/next-ring.ts';
import type { RingChange } from './ring-parts.ts';
import { Ring } from './ring.ts';
import { SLOT_COUNT } from './slot.ts';

/**
 * Builds the next ring from each data centre's next ring. Undefined for a data centre: the change does not affect it.
 */
export function inEach(
  ring: Ring,
  next: (ring: Ring, datacenter: string) => Ring | undefined = () => undefined,
  standings: Standings = ring.standings,
): Ring {
  const all = [...ring.datacenters, ...ring.planned];
  return Ring.join(new Map(all.map(([name, each]) => [name, next(each, name) ?? after(each, {})])), standings);
}

/** The ring of a data centre that is to come. It keeps as many copies as the one that keeps most. */
export function planDatacenter(ring: Ring, members: readonly Member[]): Ring {
  const replicas = Math.max(...[...ring.datacenters.values()].map((each) => each.replicas));
  const planned = new Ring(createRing(members, { replicas }));
  return after(planned, { change: wholeChange(planned, ring.change?.mibPerSecond) }, ring.epoch + 1);
}

/** What a data centre says of itself while it is to come or go as a whole. */
export function wholeChange({ replicas, members }: Ring, mibPerSecond?: number): RingChange {
  const limit = mibPerSecond === undefined ? {} : { mibPerSecond };
  return { state: 'staged', replicas, ...limit, before: members, members, runs: [] };
}

/** Copies of slots that a new data centre gets. */
export function slotsComing({ datacenters, standings }: Ring): number {
  let slots = 0;
  for (const [name, standing] of standings) {
    if (standing !== 'coming' && standing !== 'filling') continue;
    for (const { from, to, row } of datacenters.get(name)?.runs() ?? []) slots += (to - from + 1) * row.length;
  }
  return slots;
}

const NEXT: { readonly [From in Standing]?: Standing } = { coming: 'filling', filling: 'joining', leaving: 'left' };
const BACK: { readonly [From in Standing]?: Standing } = {
  filling: 'left',
  joining: 'leaving',
  leaving: 'joining',
  left: 'filling',
};

/** `mayBegin`: all newcomers are there. */
export function nextOfDatacenters(ring: Ring, progress: MoveProgress, mayBegin: boolean): Step {
  const waitsFor = new Set<string>();
  const alive = (members: readonly Member[]): readonly string[] =>
    members.flatMap(({ id, isLost }) => (isLost === true ? [] : id));
  for (const [name, standing] of ring.standings) {
    const there = alive(ring.datacenters.get(name)?.members ?? []);
    const late = alive(ring.members).filter((id) => !progress.hasRing(id));
    if (standing === 'filling') late.push(...there.filter((id) => !progress.isFilled(id, 0, SLOT_COUNT - 1)));
    if (standing === 'leaving') late.push(...there.filter((id) => !progress.isEmptied(id)));
    for (const id of late) waitsFor.add(id);
    if (late.length === 0 && (mayBegin || standing !== 'coming')) return { next: advance(ring, name), waitsFor: [] };
  }
  return { next: undefined, waitsFor: [...waitsFor].sort() };
}

function advance(ring: Ring, name: string): Ring {
  const standing = ring.standings.get(name) as Standing;
  if (standing === 'left') return withoutDatacenter(inEach(ring), name);
  const next = NEXT[standing];
  const standings = new Map(ring.standings);
  if (next === undefined) standings.delete(name);
  else standings.set(name, next);
  const isOver = (other: string): boolean => other === name && next === undefined;
  return inEach(ring, (each, other) => (isOver(other) ? after(each, { change: undefined }) : undefined), standings);
}

/**
 * A data centre that was to be added goes, and one that was to be removed stays. `abort` aborts the change within a
 * data centre.
 */
export function abortDatacenters(ring: Ring, abort: (ring: Ring) => Ring): Ring {
  const [fresh] = [...ring.standings].flatMap(([name, standing]) => (standing === 'coming' ? name : []));
  const standings = new Map([...ring.standings].map(([name, standing]) => [name, BACK[standing] ?? standing]));
  const next = inEach(
    ring,
    (each, name) => (each.change === undefined || standings.has(name) ? undefined : abort(each)),
    standings,
  );
  return fresh === undefined ? next : withoutDatacenter(next, fresh);
}

/**
 * Removes a data centre. Its members keep no slots any more, and leave through the ring of another data centre. Lost
 * members are dropped.
 */
function withoutDatacenter(ring: Ring, name: string): Ring {
  const gone = ring.datacenters.get(name) as Ring;
  const [host] = [...ring.datacenters.keys()].filter((other) => !ring.standings.has(other));
  const standings = new Map([...ring.standings].filter(([other]) => other !== name));
  const rings = [...ring.datacenters].filter(([other]) => other !== name);
  return Ring.join(
    new Map(rings.map(([other, each]) => [other, other === host ? takeIn(each, gone) : each])),
    standings,
  );
}

function takeIn(ring: Ring, { members: leavers, lastNumber }: Ring): Ring {
  const { replicas, members, epoch } = ring;
  const { datacenter } = members[0] as Member & { readonly datacenter: string };
  const alive = leavers.filter(({ isLost }) => isLost !== true).map((member) => ({ ...member, datacenter }));
  const leaving = { state: 'moving', replicas, before: members, members, runs: ring.runs() } as const;
  const changes = {
    members: [...members, ...alive],
    lastNumber: Math.max(ring.lastNumber, lastNumber),
    change: ring.change ?? (alive.length === 0 ? undefined : leaving),
  };
  return after(ring, changes, epoch);
}

/** What the members are known to have done. A member that does not answer counts as having done nothing. */
export interface MoveProgress {
  /** Whether the member uses exactly this ring, and still will after a crash. */
  hasRing(member: string): boolean;
  /**
   * Whether the member has all data of these slots, which it is to own. It has compared them with all holders since
   * they adopted this ring.
   */
  isFilled(member: string, fromSlot: number, toSlot: number): boolean;
  /** Whether the member keeps nothing of slots that it has left, and nothing for others. */
  isEmptied(member: string): boolean;
  /**
   * The smallest N of any keys. If it is less than the ring's, later owners in a row may lack what the first ones have.
   * An owner that moves up among the first ones must then be filled as well.
   * @default that of the ring
   */
  readonly leastCopies?: number;
  /**
   * Whether the former owners of a slot stay until `isFilled` holds for the new ones under the ring that has switched to them.
   * @default false
   */
  readonly awaitsNewOwners?: boolean;
}

export interface Step {
  /** Undefined: nothing can be done now. */
  readonly next: Ring | undefined;
  /** Members that have yet to do something, sorted. */
  readonly waitsFor: readonly string[];
}
