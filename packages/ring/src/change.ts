/**
 * How a cluster gets other members while it serves: the next ring, again and again, until the rows are those that were planned. Pure; a
 * majority of the members decides on each ring (replication consensus/ring-decision.ts). See decision 0022.
 *
 *   stage ─► begin ─► step ─► step ─► … ─► the planned ring
 *              │        one step: what has been filled takes over, what was left is finished, more slots begin
 *              └ pause, resume, abort
 *
 * In a cluster of several data centres each ring goes its own way: a move in one waits for nobody in another. How a data centre comes or goes as a
 * whole: datacenter-change.ts.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  abortDatacenters,
  inEach,
  type MoveProgress,
  nextOfDatacenters,
  planDatacenter,
  slotsComing,
  type Step,
  wholeChange,
} from './datacenter-change.ts';
import { byDatacenter, type Standing } from './datacenters.ts';
import { RingError } from './errors.ts';
import { refuseWhileHomeMoves } from './home.ts';
import { copiesAmong, type Member } from './member.ts';
import { after, planRing } from './planning/next-ring.ts';
import type { RingChange, RingRun } from './ring-parts.ts';
import { isAlike, isSameRow, Ring } from './ring.ts';

/**
 * The ring with other members wanted, which take effect with `beginChange`. A limit that was set for what is staged already stays. Throws
 * `RING_MEMBERS`, and `RING_CHANGE` while another change is under way.
 */
export function stageMembers(ring: Ring, members: readonly Member[], mibPerSecond = ring.change?.mibPerSecond): Ring {
  if (ring.change !== undefined && ring.change.state !== 'staged') {
    throw underWay(ring.change);
  }
  refuseWhileHomeMoves(ring);
  if (ring.datacenters.size > 0) return stageInEach(ring, members);
  refuseTooFew(ring, members);
  return after(ring, { change: { ...wholeChange(ring, mibPerSecond), members } });
}

/** A data centre comes with its first members, and goes with its last ones. */
function stageInEach(ring: Ring, members: readonly Member[]): Ring {
  const wanted = byDatacenter(members);
  const came = [...wanted.keys()].filter((name) => !ring.datacenters.has(name));
  const went = [...ring.datacenters.keys()].filter((name) => !wanted.has(name));
  if (came.length + went.length > 1) {
    const what = [...came.map((name) => `${name} would come`), ...went.map((name) => `${name} would go`)].join(', ');
    throw new RingError('RING_CHANGE', `${what}: change one data centre at a time`);
  }
  const standings = new Map<string, Standing>([
    ...came.map((name) => [name, 'planned'] as const),
    ...went.map((name) => [name, 'dropped'] as const),
  ]);
  const limit = ring.change?.mibPerSecond;
  const rings = [...ring.datacenters].map(([name, each]) => {
    const there = wanted.get(name);
    if (there === undefined) return [name, after(each, { change: wholeChange(each, limit) })] as const;
    const isAsBefore = isDeepStrictEqual(new Set(there), new Set(each.members));
    return [name, isAsBefore ? after(each, { change: undefined }) : stageMembers(each, there, limit)] as const;
  });
  const planned = came.map((name) => [name, planDatacenter(ring, wanted.get(name) as readonly Member[])] as const);
  return Ring.join(new Map([...rings, ...planned]), standings);
}

/** Applies `next` in each data centre whose change is in the same state as the change of the whole ring. */
function whereChanging(ring: Ring, next: (ring: Ring) => Ring): Ring {
  return inEach(ring, (each) => (each.change?.state === ring.change?.state ? next(each) : undefined));
}

function refuseTooFew(ring: Ring, members: readonly Member[]): void {
  const copies = ring.row(0).length;
  const most = copiesAmong(members, copies);
  if (most >= copies) return;
  const { datacenter } = ring.members[0] as Member;
  const where = datacenter === undefined ? '' : ` in ${datacenter}`;
  const what = `${most} member${most === 1 ? '' : 's'} cannot keep ${copies} ${copies === 1 ? 'copy' : 'copies'} of each key${where}`;
  const or = datacenter === undefined ? '' : `, or have all members of ${datacenter} leave at once`;
  throw new RingError('RING_CHANGE', `${what}: have another one join first${or}`);
}

/** Names the data centre that all members are in, so that others can be added. No copy moves. */
export function nameDatacenter(ring: Ring, datacenter: string): Ring {
  if (ring.datacenters.size > 0) {
    throw new RingError('RING_CHANGE', `the members are in ${[...ring.datacenters.keys()].join(', ')} already`);
  }
  if (ring.change !== undefined) throw new RingError('RING_CHANGE', 'a membership change is staged or under way');
  const members = ring.members.map((member) => ({ ...member, datacenter }));
  return Ring.join(new Map([[datacenter, after(ring, { members })]]));
}

const NOTHING_STAGED = 'nothing is staged: stage a change first (join, leave, replace, weight or zone)';

/** Discards the staged change. */
export function unstage(ring: Ring): Ring {
  changeOf(ring, ['staged'], NOTHING_STAGED);
  if (ring.datacenters.size === 0) return after(ring, { change: undefined });
  return Ring.join(new Map([...ring.datacenters].map(([name, each]) => [name, after(each, { change: undefined })])));
}

/** Plans the rows, and lets the newcomers in. Takes as long as `planRing`. */
export function beginChange(ring: Ring): Ring {
  if (ring.change !== undefined && ring.change.state !== 'staged') throw underWay(ring.change);
  const change = changeOf(ring, ['staged'], NOTHING_STAGED);
  if (ring.datacenters.size > 0) return beginInEach(ring);
  refuseTooFew(ring, change.members);
  refuseHalfZoned(ring, change.members);
  return headFor(ring, change, change.members);
}

/**
 * A member that alone names a zone, or alone names none, would get a copy of everything. A cluster that is already in
 * this state can still be changed.
 */
function refuseHalfZoned(ring: Ring, members: readonly Member[]): void {
  const without = (all: readonly Member[]): readonly Member[] => all.filter(({ zone }) => zone === undefined);
  const isHalf = (all: readonly Member[]): boolean => ![0, all.length].includes(without(all).length);
  if (!isHalf(members) || isHalf(ring.members)) return;
  const names = without(members).map(({ id }) => id);
  const what = `${names.join(', ')} would have no zone, while others have one`;
  throw new RingError('RING_CHANGE', `${what}: name one for each with kvctl cluster zone, or abort`);
}

function beginInEach(ring: Ring): Ring {
  const standings = new Map(
    [...ring.standings].map(([name, each]) => [name, each === 'planned' ? 'coming' : 'leaving']),
  );
  return inEach(
    ring,
    (each, name) => {
      if (each.change === undefined) return undefined;
      return standings.has(name) ? after(each, { change: { ...each.change, state: 'moving' } }) : beginChange(each);
    },
    standings as ReadonlyMap<string, Standing>,
  );
}

export function pauseChange(ring: Ring): Ring {
  const change = changeOf(ring, ['moving'], 'no change is under way');
  if (ring.standings.size > 0) {
    throw new RingError(
      'RING_CHANGE',
      'a data centre is added or removed as a whole: throttle the change, or abort it',
    );
  }
  if (ring.datacenters.size > 0) return whereChanging(ring, pauseChange);
  return after(ring, { change: { ...change, state: 'paused' } });
}

export function resumeChange(ring: Ring): Ring {
  const change = changeOf(ring, ['paused'], 'no change is paused');
  if (ring.datacenters.size > 0) return whereChanging(ring, resumeChange);
  return after(ring, { change: { ...change, state: 'moving' } });
}

/** Goes back to the members before. What has moved already moves back. */
export function abortChange(ring: Ring): Ring {
  const change = changeOf(ring, ['moving', 'paused'], 'no change is under way');
  if (ring.datacenters.size > 0) return abortDatacenters(ring, abortChange);
  const { before, replicas } = change;
  const alive = before.filter(({ id }) => ring.member(id)?.isLost !== true);
  return headFor(ring, change, withEnough(alive, ring.members, copiesAmong(before, replicas)));
}

/** Where `members` are too few for all copies, nodes that were to leave stay: as many as are needed. */
function withEnough(members: readonly Member[], present: readonly Member[], copies: number): readonly Member[] {
  const isOneNode = (a: Member, b: Member): boolean => a.host === b.host && a.port === b.port;
  const alive = present.filter(({ isLost }) => isLost !== true);
  let staying = members;
  for (const leaver of alive) {
    if (copiesAmong(staying, copies) === copies) break;
    if (staying.some((member) => isOneNode(member, leaver))) continue;
    staying = [...staying, ...alive.filter((member) => isOneNode(member, leaver))];
  }
  return staying;
}

/** Limits what each member fetches for the change, in MiB per second, 1 to 65535. 0: no limit. */
export function throttleChange(ring: Ring, mibPerSecond: number): Ring {
  if (!Number.isInteger(mibPerSecond) || mibPerSecond < 0 || mibPerSecond > 0xffff) {
    throw new RingError('RING_OPTIONS', `the limit is 1 to 65535 MiB a second, or 0 for none, not ${mibPerSecond}`);
  }
  const { mibPerSecond: _, ...change } = changeOf(ring, ['staged', 'moving', 'paused'], 'no change is under way');
  if (ring.datacenters.size > 0) return whereChanging(ring, (each) => throttleChange(each, mibPerSecond));
  return after(ring, { change: mibPerSecond === 0 ? change : { ...change, mibPerSecond } });
}

/**
 * The member is gone for good: nothing is awaited from it. Its slots are filled from the other owners at once, where the others are enough for
 * all copies; else it leaves with the next change, in which another one joins. While a change is under way, members that were to leave stay where
 * the others are too few without them.
 */
export function loseMember(ring: Ring, id: string): Ring {
  if (ring.member(id) === undefined)
    throw new RingError(
      'RING_MEMBERS',
      `there is no member '${id}', only ${ring.members.map((each) => each.id).join(', ')}`,
    );
  if (ring.datacenters.size > 0) {
    return inEach(ring, (each, name) => {
      if (each.member(id) === undefined) return undefined;
      // No slot moves within a data centre that comes or goes.
      return ring.standings.has(name) ? after(each, { members: withLost(each, id) }) : loseMember(each, id);
    });
  }
  const members = withLost(ring, id);
  const { change } = ring;
  const others = members.filter(({ isLost }) => isLost !== true);
  if (change === undefined && others.length >= ring.row(0).length) {
    return headFor(ring, wholeChange(ring), others, members);
  }
  const staying = change?.members.filter((each) => each.id !== id) ?? [];
  // A whole data centre is gone: none of its slots can move any more.
  if (others.length + staying.length === 0) return after(ring, { members, runs: restingRuns(ring), change: undefined });
  if (change === undefined || change.state === 'staged')
    return after(ring, { members, change: change && { ...change, members: staying } });
  const copies = copiesAmong(change.members, change.replicas);
  return headFor(ring, change, withEnough(staying, members, copies), members);
}

/** A forced ring skips this many epochs, so that no ring that others may have decided meanwhile is later. */
const FORCED_AHEAD = 1000;

/** The ring of those members alone, at once, with what they hold. For a cluster whose other members are gone for good, and too many to agree on a ring without them. */
export function forceMembers(ring: Ring, isThere: (id: string) => boolean): Ring {
  const epoch = ring.epoch + FORCED_AHEAD;
  const { lastNumber } = ring;
  const alone = (each: Ring): readonly (readonly [string, Ring])[] => {
    const members = each.members.filter(({ id }) => isThere(id));
    const [first] = members;
    if (first === undefined) return [];
    const still = after(each, { runs: restingRuns(each), change: { ...wholeChange(each), state: 'moving' } });
    const { runs } = headFor(still, wholeChange(each), members).change as RingChange;
    return [[first.datacenter ?? '', after(each, { members, runs, lastNumber, change: undefined }, epoch)]];
  };
  if (ring.datacenters.size > 0) return Ring.join(new Map([...ring.datacenters.values()].flatMap(alone)));
  const [forced] = alone(ring);
  if (forced === undefined) throw new RingError('RING_MEMBERS', 'a ring needs at least one member');
  return forced[1];
}

/** Cancels the moves: the nodes that answer for a slot now keep it. */
function restingRuns(ring: Ring): readonly RingRun[] {
  return ring.runs().map(({ from, to, row }) => ({ from, to, row }));
}

function withLost({ members }: Ring, id: string): readonly Member[] {
  return members.map((member) => (member.id === id ? { ...member, isLost: true as const } : member));
}

/** What can change about a member without changing any slot's owners: its disk and its address. */
export type MemberNews = Partial<Pick<Member, 'directory' | 'host' | 'port' | 'peerPort'>>;

/**
 * Records, by member id, the directory that each votes with and its address. Throws `RING_MEMBERS` when two would have
 * the same address.
 */
export function noteNews(ring: Ring, news: ReadonlyMap<string, MemberNews>): Ring {
  if (ring.datacenters.size > 0) return inEach(ring, (each) => noteNews(each, news));
  const noted = (member: Member): Member => ({ ...member, ...news.get(member.id) });
  const { change } = ring;
  const renewed = change && { ...change, before: change.before.map(noted), members: change.members.map(noted) };
  return after(ring, { members: ring.members.map(noted), change: renewed });
}

/**
 * The next ring, as far as the change can advance now. A step of a slot waits for all its holders except lost members.
 * So two nodes that answer for a slot are never more than one step apart. `slotsAtOnce`: the most slots that are filled
 * at the same time.
 */
export function nextStep(ring: Ring, progress: MoveProgress, slotsAtOnce: number): Step {
  const { change } = ring;
  if (change === undefined || change.state === 'staged') return { next: undefined, waitsFor: [] };
  if (ring.datacenters.size > 0) {
    const whole = nextOfDatacenters(ring, progress, slotsAtOnce > 0);
    if (whole.next !== undefined) return whole;
    const moving = [...ring.datacenters].filter(([name]) => !ring.standings.has(name));
    const steps = new Map(moving.map(([name, each]) => [name, nextStep(each, progress, slotsAtOnce)]));
    const isAny = [...steps.values()].some(({ next }) => next !== undefined);
    const waitsFor = [whole, ...steps.values()].flatMap((step) => step.waitsFor);
    return {
      next: isAny ? inEach(ring, (_, name) => steps.get(name)?.next) : undefined,
      waitsFor: [...new Set(waitsFor)].sort(),
    };
  }
  const stepper = new Stepper(ring, change, progress, slotsAtOnce);
  const runs = stepper.runs();
  if (stepper.isAnyChanged) return lazyStep(() => after(ring, { runs }), stepper.waitsFor);
  if (stepper.waitsFor.length > 0 || !stepper.isPlanned) return { next: undefined, waitsFor: stepper.waitsFor };
  const stays = new Set(change.members.map(({ id }) => id));
  const leavers = ring.members.filter(({ id, isLost }) => !stays.has(id) && isLost !== true && !progress.isEmptied(id));
  if (leavers.length > 0) return { next: undefined, waitsFor: leavers.map(({ id }) => id) };
  return { next: after(ring, { members: change.members, change: undefined }), waitsFor: [] };
}

/** Making a ring takes milliseconds, and a caller that waits for members may not need it. */
function lazyStep(make: () => Ring, waitsFor: readonly string[]): Step {
  let next: Ring | undefined;
  return {
    get next() {
      return (next ??= make());
    },
    waitsFor,
  };
}

/** How far a change has come. */
export interface ChangeProgress {
  /** Copies of slots that have yet to move, and have moved, between nodes. */
  readonly left: number;
  /** How many of the remaining copies are moving now. */
  readonly moving: number;
}

export function changeProgress(ring: Ring): ChangeProgress {
  const coming = slotsComing(ring);
  let [left, moving] = [coming, coming];
  for (const { from, to, row, target, move } of pieces(ring, ring.change?.runs ?? [])) {
    const slots = to - from + 1;
    left += slots * target.filter((id) => !row.includes(id)).length;
    if (move?.phase === 'filling') moving += slots;
  }
  return { left, moving };
}

function underWay({ state }: RingChange): RingError {
  const todo = state === 'paused' ? ', and paused; resume it' : '; wait until it ends';
  return new RingError('RING_CHANGE', `another change is under way${todo}, or abort it`);
}

function changeOf(ring: Ring, states: readonly RingChange['state'][], otherwise: string): RingChange {
  if (ring.change !== undefined && states.includes(ring.change.state)) return ring.change;
  throw new RingError('RING_CHANGE', otherwise);
}

/**
 * Aims the change at these members, from wherever the slots are now. `present`: the current members, if they are to
 * differ.
 */
function headFor(ring: Ring, change: RingChange, members: readonly Member[], present = ring.members): Ring {
  const all = [...present, ...members.filter(({ id }) => !present.some((member) => member.id === id))];
  const lastNumber = Math.max(ring.lastNumber, ...all.map(({ number }) => number));
  const begun: RingChange = { ...change, members, state: 'moving', runs: [] };
  // What is being rebuilt now counts as moved, so that it is not begun anew elsewhere.
  const runs = ring
    .runs()
    .map(({ from, to, row, move }) => ({ from, to, row: move?.phase === 'filling' ? move.row : row }));
  const { epoch, replicas } = ring;
  const asMoved = new Ring({ epoch, replicas, members: all, runs, lastNumber, change: { ...begun, members: all } });
  const planned = planRing(asMoved, { members, replicas: change.replicas });
  return after(ring, { members: all, lastNumber, change: { ...begun, runs: planned.runs() } });
}

/** Slots that have one run in each of two rings. */
export interface ChangedRun {
  readonly from: number;
  /** The last slot, included. */
  readonly to: number;
  readonly before: RingRun;
  readonly after: RingRun;
}

/** Where two rings differ in who owns slots, or who will. */
export function changedRuns(before: Ring, after: Ring): readonly ChangedRun[] {
  return [...overlaps(before.runs(), after.runs())].filter((run) => !isAlike(run.before, run.after));
}

function* overlaps(before: readonly RingRun[], after: readonly RingRun[]): Generator<ChangedRun> {
  let at = 0;
  for (const run of before) {
    for (let from = run.from; from <= run.to && at < after.length;) {
      const other = after[at] as RingRun;
      const to = Math.min(run.to, other.to);
      yield { from, to, before: run, after: other };
      if (to === other.to) at++;
      from = to + 1;
    }
  }
}

interface Piece extends RingRun {
  /** The row that is planned for it. */
  readonly target: readonly string[];
}

/** The runs of the ring, cut where the planned rows change. */
function pieces(ring: Ring, planned: readonly RingRun[]): readonly Piece[] {
  return [...overlaps(ring.runs(), planned)].map(({ from, to, before, after: { row: target } }) => {
    return { ...before, from, to, target };
  });
}

class Stepper {
  isAnyChanged = false;
  /** All rows are as planned, and nothing moves. */
  isPlanned = true;
  readonly #ring: Ring;
  readonly #change: RingChange;
  readonly #progress: MoveProgress;
  readonly #waitsFor = new Set<string>();
  readonly #isLost: (id: string) => boolean;
  /** Slots that may still begin to be filled. */
  #room: number;

  constructor(ring: Ring, change: RingChange, progress: MoveProgress, slotsAtOnce: number) {
    this.#ring = ring;
    this.#change = change;
    this.#progress = progress;
    this.#isLost = (id) => ring.member(id)?.isLost === true;
    this.#room = slotsAtOnce;
    for (const piece of pieces(ring, change.runs)) {
      if (piece.move?.phase === 'filling' && this.#unfilled(piece).length > 0) this.#room -= piece.to - piece.from + 1;
    }
  }

  get waitsFor(): readonly string[] {
    return [...this.#waitsFor].sort();
  }

  runs(): RingRun[] {
    return pieces(this.#ring, this.#change.runs).flatMap((piece) => this.#next(piece));
  }

  #next(piece: Piece): readonly RingRun[] {
    const { from, to, row, move, target } = piece;
    if (move === undefined) return isSameRow(row, target) ? [{ from, to, row }] : this.#begin(piece);
    this.isPlanned = false;
    // Its next owners have been planned anew.
    if (move.phase === 'filling' && !isSameRow(move.row, target)) return this.#changed({ from, to, row });
    const late = [
      ...this.#unsettled(piece),
      ...(move.phase === 'filling' ? this.#unfilled(piece) : this.#unready(piece)),
    ];
    for (const id of late) this.#waitsFor.add(id);
    if (late.length > 0) return [{ from, to, row, move }];
    if (move.phase === 'leaving') return this.#changed({ from, to, row });
    return this.#changed({ from, to, row: move.row, move: { phase: 'leaving', row } });
  }

  /** Begins to move as many slots as there is room for. Reordering the same owners moves no data. */
  #begin({ from, to, row, target }: Piece): readonly RingRun[] {
    this.isPlanned = false;
    if (this.#change.state === 'paused') return [{ from, to, row }];
    const isMoving = target.some((id) => !row.includes(id));
    const length = isMoving ? Math.min(this.#room, to - from + 1) : to - from + 1;
    if (length <= 0) return [{ from, to, row }];
    if (isMoving) this.#room -= length;
    const begun = this.#changed({ from, to: from + length - 1, row, move: { phase: 'filling', row: target } });
    return length > to - from ? begun : [...begun, { from: from + length, to, row }];
  }

  /** The future owners that lack data of the slots. */
  #unfilled({ from, to, row, move }: RingRun): readonly string[] {
    const { leastCopies = row.length } = this.#progress;
    const lacks = (id: string, place: number): boolean => {
      const today = row.indexOf(id);
      return today < 0 || (today > place && today >= leastCopies);
    };
    return (move?.row ?? []).filter(lacks).filter((id) => !this.#progress.isFilled(id, from, to));
  }

  /** The new owners that still need the former ones. */
  #unready({ from, to, row }: RingRun): readonly string[] {
    if (this.#progress.awaitsNewOwners !== true) return [];
    return row.filter((id) => !this.#isLost(id) && !this.#progress.isFilled(id, from, to));
  }

  /** The holders that do not use this ring yet. */
  #unsettled({ row, move }: RingRun): readonly string[] {
    const holders = new Set([...row, ...(move?.row ?? [])]);
    return [...holders].filter((id) => !this.#isLost(id) && !this.#progress.hasRing(id));
  }

  #changed(run: RingRun): readonly RingRun[] {
    this.isAnyChanged = true;
    return [run];
  }
}
