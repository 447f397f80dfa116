/**
 * Plans the next ring of a cluster when members join, leave or change their weight, with the fewest moves of data.
 *
 * Copies move from members that hold more than their share to members that hold less. Copies without an owner come first:
 * their owner left, or the cluster was too small for them until now. Sometimes a member with too many copies has none that a
 * member with too few could take, because that member owns those slots already or its zone has a copy. Then copies move by
 * way of other members, along the shortest path, as in the Edmonds-Karp algorithm for the maximum flow.
 *
 * Primaries are balanced last, in the same way: a new order of a row moves no data.
 */
import { Spread } from './failure-domains.ts';
import { dealCopies, fairShares } from './fair-shares.ts';
import type { Member } from '../member.ts';
import type { RingRun } from '../ring-parts.ts';
import { SLOT_COUNT } from '../slot.ts';

/** What the runs of a ring are planned for. */
export interface PlanOptions {
  /** All members of the planned ring, in order of id. */
  readonly members: readonly Member[];
  /** Owners of each slot, no more than there are members. */
  readonly rowLength: number;
  /** Runs of a member of weight 1 in a ring that grows. */
  readonly virtualNodesPerNode: number;
}

/** The runs that follow `runs` when the members are those of `options`. Owners that are not among them leave. */
export function planRuns(runs: readonly RingRun[], options: PlanOptions): RingRun[] {
  const planner = new Planner(runs, options);
  planner.trimRows();
  planner.spreadRows();
  planner.moveCopies();
  planner.balancePrimaries();
  planner.orderRows();
  return planner.runs();
}

/** The place in the list of members of a copy that nobody holds. */
const NOBODY = -1;

/** Contiguous slots that have one row today, and one in the ring that is planned. A run is cut when a part of it changes. */
interface PlannedRun {
  readonly from: number;
  /** The last slot, included. */
  to: number;
  /** Places in the list of members, the primary first, or `NOBODY`. */
  readonly row: number[];
  /** Those of today's owners that stay members. */
  readonly owners: readonly number[];
}

/**
 * The slots of a failed primary go to the second owners in their rows. A member may get this many times its equal part of them
 * before the order of rows is changed.
 */
const SECONDS_MAX = 1.3;

/** In `run`, `taker` gets the place of `giver`. */
interface Step {
  readonly run: PlannedRun;
  readonly giver: number;
  readonly taker: number;
}

type SameRows = (a: readonly number[], b: readonly number[]) => boolean;

class Planner {
  readonly #members: readonly Member[];
  readonly #rowLength: number;
  readonly #spread: Spread;
  /** In order of slots. */
  #runs: PlannedRun[];
  /** Slots that each member owns in the planned ring, as far as it is planned. */
  readonly #held: number[];
  readonly #shares: readonly number[];
  /** Which members are to hold more copies than today. */
  readonly #gains: readonly boolean[];
  readonly #virtualNodesPerNode: number;
  readonly #runsMax: number;
  /** Copies without an owner. */
  #missing = 0;
  /** Slots that members a and b own together, at a * members + b. */
  readonly #shared: Float64Array;

  constructor(runs: readonly RingRun[], { members, rowLength, virtualNodesPerNode }: PlanOptions) {
    this.#members = members;
    this.#rowLength = rowLength;
    this.#spread = new Spread(members, rowLength);
    this.#virtualNodesPerNode = virtualNodesPerNode;
    this.#runsMax = virtualNodesPerNode * members.length;
    this.#held = members.map(() => 0);
    this.#shared = new Float64Array(members.length ** 2);
    const places = new Map(members.map(({ id }, place) => [id, place]));
    this.#runs = runs.map(({ from, to, row }) => {
      const owners = row.map((id) => places.get(id) ?? NOBODY);
      const missing = Math.max(0, rowLength - owners.length);
      return { from, to, row: [...owners, ...new Array<number>(missing).fill(NOBODY)], owners };
    });
    for (const run of this.#runs) this.#count(run, 1);
    this.#shares = fairShares(members, rowLength, this.#held);
    this.#gains = this.#shares.map((share, place) => share > (this.#held[place] as number));
  }

  /** Where slots are to have fewer copies than today, the member with most copies above its share drops its own. */
  trimRows(): void {
    for (const run of this.#runs) {
      while (run.row.length > this.#rowLength) {
        const leaver = run.row.reduce((most, place) => (this.#surplus(place) > this.#surplus(most) ? place : most));
        this.#cut(run, leaver === NOBODY ? SLOT_COUNT : this.#pieceLength(leaver));
        this.#change(run, (row) => void row.splice(row.indexOf(leaver), 1));
      }
    }
  }

  /** Replaces owners where other members would be spread better over zones and hosts: a zone may be new. */
  spreadRows(): void {
    for (const run of this.#runs) {
      for (let step = this.#spreadingStep(run); step !== undefined; step = this.#spreadingStep(run)) {
        this.#cut(run, this.#pieceLength(step.taker));
        this.#take(step);
      }
    }
  }

  /**
   * Gives each member its share. First thriftily: copies go only to members that gain, or back to where they are today, so
   * that none moves without need. Where zones make that impossible, old members exchange copies, too.
   */
  moveCopies(): void {
    for (const isThrifty of [true, false]) {
      this.#moveToNeighbours(isThrifty);
      this.#moveDirectly(isThrifty);
      this.#moveAlongPaths(isThrifty);
    }
    this.#fillRows();
  }

  balancePrimaries(): void {
    if (this.#runsCount(isSameRow) > this.#runsMax) this.#joinRuns(haveSameMembers);
    const firsts = this.#primaries();
    const parts = this.#members.map(({ weight }, place) => {
      const held = this.#held[place] as number;
      return { weight, held: firsts[place] as number, members: [place], least: 0, most: held / SLOT_COUNT };
    });
    const shares = dealCopies(parts, SLOT_COUNT);
    const surplus = (place: number) => (firsts[place] as number) - (shares[place] as number);
    const stepsFrom = (giver: number) =>
      this.#runs
        .filter(({ row }) => row[0] === giver)
        .flatMap((run) => run.row.slice(1).map((taker) => ({ run, giver, taker })));
    for (;;) {
      const givers = this.#places().filter((place) => surplus(place) > 0);
      const path = shortestPath(givers, stepsFrom, (place) => surplus(place) < 0);
      if (path === undefined) return;
      const ends = Math.min(surplus((path[0] as Step).giver), -surplus((path.at(-1) as Step).taker));
      const length = Math.min(ends, ...path.map(({ run }) => lengthOf(run)));
      for (const { run, giver, taker } of path) {
        this.#cut(run, length);
        run.row[run.row.indexOf(taker)] = giver;
        run.row[0] = taker;
        firsts[giver]! -= length;
        firsts[taker]! += length;
      }
    }
  }

  /**
   * Orders rows so that the slots of a failed primary go to many members, since the second owner takes over from the first; and so
   * that the first owners of a row are spread as well as all of it, since a request may have fewer replicas than the ring.
   */
  orderRows(): void {
    if (this.#rowLength < 3) return;
    const count = this.#members.length;
    const followed = new Float64Array(count * count);
    const firsts = this.#primaries();
    const pieceMax = Math.ceil(SLOT_COUNT / count / (this.#rowLength - 1));
    this.#joinRuns((a, b) => a[0] === b[0] && haveSameMembers(a, b));
    for (const run of this.#runs) {
      const first = run.row[0] as number;
      if (this.#runs.length < this.#runsMax) this.#cut(run, pieceMax);
      const seconds = this.#spread.leastCrowding([first], run.row.slice(1));
      const times = (place: number) => followed[first * count + place] as number;
      const today = seconds[0] as number;
      const fair = (SECONDS_MAX * (firsts[first] as number)) / (count - 1);
      const isFair = times(today) + lengthOf(run) / 2 <= fair;
      const second = isFair ? today : seconds.reduce((least, place) => (times(place) < times(least) ? place : least));
      followed[first * count + second]! += lengthOf(run);
      const rest = run.row.filter((place) => place !== first && place !== second);
      run.row.splice(0, run.row.length, ...this.#spread.extend([first, second], rest));
    }
  }

  runs(): RingRun[] {
    const idOf = (place: number) => (this.#members[place] as Member).id;
    return this.#runs.map(({ from, to, row }) => ({ from, to, row: row.map(idOf) }));
  }

  /** How many slots each member is the primary of. */
  #primaries(): number[] {
    const firsts = this.#members.map(() => 0);
    for (const run of this.#runs) firsts[run.row[0] as number]! += lengthOf(run);
    return firsts;
  }

  /** Keeps the ring short: a copy goes to an owner of the slots beside it, if two runs then become one. */
  #moveToNeighbours(isThrifty: boolean): void {
    let left = this.#runsCount(haveSameMembers) - this.#runsMax;
    for (const [index, run] of this.#runs.entries()) {
      for (const neighbour of [this.#runs[index - 1], this.#runs[index + 1]]) {
        if (left <= 0) return;
        const [taker = NOBODY, another] = neighbour?.row.filter((place) => !run.row.includes(place)) ?? [];
        if (taker === NOBODY || another !== undefined || -this.#surplus(taker) < lengthOf(run)) continue;
        const giver = run.row.find((place) => !neighbour?.row.includes(place)) as number;
        const step = { run, giver, taker };
        if (this.#surplus(giver) < lengthOf(run) || !this.#isAllowed(step, isThrifty)) continue;
        this.#take(step);
        left--;
      }
    }
  }

  /** The member that lacks most copies, in relation to its share, is served first. */
  #moveDirectly(isThrifty: boolean): void {
    const takers = new Set(this.#places());
    const lack = (place: number) => -this.#surplus(place) / (this.#shares[place] as number);
    for (;;) {
      const open = [...takers].filter((place) => this.#surplus(place) < 0);
      if (open.length === 0) return;
      const taker = open.reduce((most, place) => (lack(place) > lack(most) ? place : most));
      const step = this.#bestStep(taker, isThrifty);
      if (step === undefined) takers.delete(taker);
      else {
        this.#cut(step.run, Math.min(this.#pieceLength(taker), this.#surplus(step.giver), -this.#surplus(taker)));
        this.#take(step);
      }
    }
  }

  /**
   * Takes a copy where the taker has fewest slots in common with the other owners, so that a failed member's slots are spread
   * over many. Among equal places, it takes the one whose owner has most copies above its share.
   */
  #bestStep(taker: number, isThrifty: boolean): Step | undefined {
    let best: Step | undefined;
    let bestSurplus = 0;
    let bestShared = 0;
    for (const run of this.#runs) {
      for (const giver of run.row) {
        const surplus = this.#surplus(giver);
        if (surplus <= 0) continue;
        const shared = this.#sharedWith(taker, run, giver) - this.#sharedWith(giver, run, giver);
        if (best !== undefined && (shared > bestShared || (shared === bestShared && surplus <= bestSurplus))) continue;
        const step = { run, giver, taker };
        if (!this.#isAllowed(step, isThrifty)) continue;
        best = step;
        bestSurplus = surplus;
        bestShared = shared;
      }
    }
    return best;
  }

  #moveAlongPaths(isThrifty: boolean): void {
    const stepsFrom = (giver: number) =>
      this.#runs
        .filter(({ row }) => row.includes(giver))
        .flatMap((run) => this.#places().map((taker) => ({ run, giver, taker })))
        .filter((step) => this.#isAllowed(step, isThrifty));
    for (;;) {
      const givers = [NOBODY, ...this.#places()].filter((place) => this.#surplus(place) > 0);
      const path = shortestPath(givers, stepsFrom, (place) => this.#surplus(place) < 0);
      if (path === undefined) return;
      const ends = Math.min(this.#surplus((path[0] as Step).giver), -this.#surplus((path.at(-1) as Step).taker));
      const length = Math.min(ends, ...path.map(({ run }) => lengthOf(run)));
      for (const step of path) {
        this.#cut(step.run, length);
        this.#take(step);
      }
    }
  }

  /** Gives an owner to copies that have none yet. Some zones and weights leave no way to keep both the shares and the spread. */
  #fillRows(): void {
    for (const run of this.#runs) {
      while (run.row.includes(NOBODY)) {
        const owners = run.row.filter((place) => place !== NOBODY);
        const crowding = (place: number) => this.#spread.crowding([...owners, place]);
        const taker = this.#places()
          .filter((place) => !owners.includes(place))
          .reduce((least, place) => (crowding(place) < crowding(least) ? place : least));
        this.#take({ run, giver: NOBODY, taker });
      }
    }
  }

  #isAllowed({ run, giver, taker }: Step, isThrifty: boolean): boolean {
    const { row, owners } = run;
    if (row.includes(taker)) return false;
    if (isThrifty) {
      const mayGive = giver === NOBODY || !this.#gains[giver] || !owners.includes(giver);
      const mayTake = this.#gains[taker] || owners.includes(taker);
      if (!mayGive || !mayTake) return false;
    }
    return this.#spread.isBest([...row.filter((place) => place !== giver && place !== NOBODY), taker]);
  }

  /**
   * The step that improves the spread of `run` most, if it can be improved. Among equal steps, the one that balances
   * most.
   */
  #spreadingStep(run: PlannedRun): Step | undefined {
    const row = run.row.filter((place) => place !== NOBODY);
    if (this.#spread.isBest(row)) return undefined;
    let best: Step | undefined;
    let least = this.#spread.crowding(row);
    let mostMoved = Number.NEGATIVE_INFINITY;
    for (const giver of row) {
      for (const taker of this.#places()) {
        if (row.includes(taker)) continue;
        const crowding = this.#spread.crowding(row.map((place) => (place === giver ? taker : place)));
        const moved = this.#surplus(giver) - this.#surplus(taker);
        if (crowding > least || (crowding === least && (best === undefined || moved <= mostMoved))) continue;
        best = { run, giver, taker };
        least = crowding;
        mostMoved = moved;
      }
    }
    return best;
  }

  /** How many runs there are if neighbours with the same rows are one. */
  #runsCount(areSame: SameRows): number {
    const isNew = ({ row }: PlannedRun, i: number) => i === 0 || !areSame((this.#runs[i - 1] as PlannedRun).row, row);
    return this.#runs.filter(isNew).length;
  }

  /** Neighbours with the same rows become one run; if only their members are the same, it has the row of the first. */
  #joinRuns(areSame: SameRows): void {
    const joined: PlannedRun[] = [];
    for (const run of this.#runs) {
      const last = joined.at(-1);
      if (last !== undefined && areSame(last.row, run.row)) last.to = run.to;
      else joined.push(run);
    }
    this.#runs = joined;
  }

  #take({ run, giver, taker }: Step): void {
    this.#change(run, (row) => void row.splice(row.indexOf(giver), 1, taker));
  }

  #change(run: PlannedRun, change: (row: number[]) => void): void {
    this.#count(run, -1);
    change(run.row);
    this.#count(run, 1);
  }

  #count(run: PlannedRun, sign: 1 | -1): void {
    const slots = sign * lengthOf(run);
    for (const place of run.row) {
      if (place === NOBODY) this.#missing += slots;
      else {
        this.#held[place]! += slots;
        for (const other of run.row) {
          if (other !== NOBODY && other !== place) this.#shared[place * this.#members.length + other]! += slots;
        }
      }
    }
  }

  /** Leaves at most `length` slots in `run`; the rest becomes a run of its own. */
  #cut(run: PlannedRun, length: number): void {
    if (length >= lengthOf(run)) return;
    const from = run.from + length;
    const rest: PlannedRun = { from, to: run.to, row: [...run.row], owners: run.owners };
    this.#runs.splice(this.#runs.indexOf(run) + 1, 0, rest);
    run.to = from - 1;
  }

  #sharedWith(taker: number, { row }: PlannedRun, giver: number): number {
    if (taker === NOBODY) return 0;
    let sum = 0;
    for (const place of row) {
      if (place !== NOBODY && place !== giver) sum += this.#shared[taker * this.#members.length + place] as number;
    }
    return sum;
  }

  /** Copies above a member's share; below 0 if it lacks copies. Infinite for copies without an owner: they come first. */
  #surplus(place: number): number {
    if (place === NOBODY) return this.#missing > 0 ? Number.POSITIVE_INFINITY : 0;
    return (this.#held[place] as number) - (this.#shares[place] as number);
  }

  /** Most slots that a member takes in one step: it gets its copies in as many pieces as in a first ring. */
  #pieceLength(taker: number): number {
    return Math.max(1, Math.ceil((this.#shares[taker] as number) / this.#virtualNodesPerNode));
  }

  #places(): number[] {
    return [...this.#members.keys()];
  }
}

/** Breadth first, from any of `givers` to anybody who `isTaker`. */
function shortestPath(
  givers: readonly number[],
  stepsFrom: (giver: number) => readonly Step[],
  isTaker: (place: number) => boolean,
): Step[] | undefined {
  const cameBy = new Map<number, Step | undefined>(givers.map((place) => [place, undefined]));
  for (const giver of cameBy.keys()) {
    for (const step of stepsFrom(giver)) {
      if (cameBy.has(step.taker)) continue;
      cameBy.set(step.taker, step);
      if (!isTaker(step.taker)) continue;
      const path = [step];
      for (let last = cameBy.get(step.giver); last !== undefined; last = cameBy.get(last.giver)) path.unshift(last);
      return path;
    }
  }
  return undefined;
}

function lengthOf({ from, to }: PlannedRun): number {
  return to - from + 1;
}

function haveSameMembers(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((place) => b.includes(place));
}

function isSameRow(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((place, i) => place === b[i]);
}
