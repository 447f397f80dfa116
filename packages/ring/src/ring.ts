/**
 * The ring: who keeps which slot. A value: it is replaced, never changed, and all who hold the same epoch hold the same
 * bytes.
 *
 * Where members name data centres, there is a ring for each, and this one is made of them (datacenters.ts).
 *
 * Invariants: runs cover slots 0 to 16383 without gap or overlap; neighbours differ; a row names distinct members, as
 * many as there are replicas (or members, if they are fewer). Only while the members change some rows may be shorter.
 */
import { createRing } from './planning/create-ring.ts';
import {
  byDatacenter,
  type DatacenterQuorums,
  defaultHome,
  type Home,
  joinChanges,
  joinRuns,
  quorumsOf,
  type Standings,
} from './datacenters.ts';
import { RingError } from './errors.ts';
import { fingerprint } from './hash.ts';
import { checkMembers, copiesAmong, coresBeside, type Member } from './member.ts';
import { checkReplicas, type InitialRingOptions, resolveOptions } from './options.ts';
import { computePreferenceList, type PreferenceList } from './preference-list.ts';
import { decodeRing, decodeRings, encodeRing, encodeRings } from './ring-codec.ts';
import type { Move, RingChange, RingParts, RingRun } from './ring-parts.ts';
import { SLOT_COUNT } from './slot.ts';

const NO_DATACENTERS: ReadonlyMap<string, Ring> = new Map();
const NO_STANDINGS: Standings = new Map();

export class Ring {
  readonly epoch: number;
  /** Owners that each slot should have; rows are shorter only where members are fewer. */
  readonly replicas: number;
  /** Owners that each slot has once no slot moves. */
  readonly copies: number;
  /** In order of id. */
  readonly members: readonly Member[];
  /** The highest number that a member has ever had. */
  readonly lastNumber: number;
  /** Absent: the members are to stay as they are. */
  readonly change: RingChange | undefined;
  /** By name, in order of the names: the rings that this one is made of. Empty where members name no data centre. */
  readonly datacenters: ReadonlyMap<string, Ring>;
  /** Data centres that are to be added, once the staged change begins. Nobody there is a member yet. */
  readonly planned: ReadonlyMap<string, Ring>;
  /** The standings of data centres that are being added or removed. */
  readonly standings: Standings;
  /** Which data centres make a quorum of all. */
  readonly quorums: DatacenterQuorums;
  /** Undefined where members name no data centre. */
  readonly home: Home | undefined;
  /** Undefined unless the encoding names the home. */
  readonly namedHome: Home | undefined;
  readonly #runs: readonly RingRun[];
  /** For each run, the nodes that take writes. */
  readonly #holders: readonly (readonly string[])[];
  readonly #runOfSlot = new Uint16Array(SLOT_COUNT);
  readonly #byId: ReadonlyMap<string, Member>;
  readonly #byNumber: ReadonlyMap<number, Member>;
  /** By n, then by run; filled as they are asked for. */
  readonly #preferenceLists: (PreferenceList | undefined)[][] = [];
  #cores: ReadonlyMap<string, readonly string[]> | undefined;
  #encoded: Buffer | undefined;
  #hash: string | undefined;

  /**
   * The ring of epoch 1. The same for the same set of members in any order, on any machine. Throws `RING_MEMBERS` for
   * an invalid set, `RING_OPTIONS` for options out of range.
   */
  static initial(members: readonly Member[], options: InitialRingOptions = {}): Ring {
    const datacenters = byDatacenter(members);
    const { replicas, datacenters: replicasIn } = resolveOptions(options);
    const [named] = Object.keys(replicasIn);
    if (datacenters.size === 0 && named !== undefined) {
      const how = `members name their data centre with a colon after it, as in n1=10.0.0.1:7379+${named}: or +${named}:zone`;
      throw new RingError('RING_OPTIONS', `replicas in ${named}: no member is there; ${how}`);
    }
    if (datacenters.size === 0) return new Ring(createRing(members, options));
    const unknown = Object.keys(replicasIn).find((name) => !datacenters.has(name));
    if (unknown !== undefined) throw new RingError('RING_OPTIONS', `replicas in ${unknown}: no member is there`);
    const rings = [...datacenters].map(([name, there]) => {
      return [name, new Ring(createRing(there, { ...options, replicas: replicasIn[name] ?? replicas }))] as const;
    });
    return Ring.join(new Map(rings));
  }

  /** The ring of several data centres, by their names. Throws `RING_MEMBERS` when two members have one id, and `RING_OPTIONS` for different epochs or an unknown home. */
  static join(datacenters: ReadonlyMap<string, Ring>, standings = NO_STANDINGS, home?: Home): Ring {
    const sorted = new Map([...datacenters].sort(([a], [b]) => (a < b ? -1 : 1)));
    const rings = [...sorted].flatMap(([name, ring]) => (standings.get(name) === 'planned' ? [] : ring));
    const change = joinChanges(sorted, standings);
    const parts = {
      epoch: rings[0]?.epoch ?? 0,
      replicas: rings.reduce((sum, { replicas }) => sum + replicas, 0),
      members: rings.flatMap(({ members }) => members),
      runs: joinRuns(rings.map((ring) => ring.runs())),
      lastNumber: Math.max(...rings.map(({ lastNumber }) => lastNumber)),
      ...(change === undefined ? {} : { change }),
    };
    if ([...sorted.values()].some(({ epoch }) => epoch !== parts.epoch)) {
      throw new RingError('RING_OPTIONS', 'the rings of one cluster have one epoch');
    }
    const unknown = [home?.name, home?.former].find(
      (name) => name !== undefined && (!sorted.has(name) || standings.get(name) === 'planned'),
    );
    if (unknown !== undefined) throw new RingError('RING_OPTIONS', `the home ${unknown} is no data centre of the ring`);
    return new Ring(parts, sorted, standings, home);
  }

  /** Throws `RING_CORRUPTION` or `RING_INCOMPATIBLE_FORMAT`. */
  static decode(bytes: Uint8Array): Ring {
    const { rings, home } = decodeRings(bytes) ?? {};
    try {
      const ring =
        rings === undefined
          ? new Ring(decodeRing(bytes))
          : Ring.join(
              new Map(rings.map(({ name, ring: parts }) => [name, new Ring(parts)])),
              new Map(rings.flatMap(({ name, standing }) => (standing === undefined ? [] : [[name, standing]]))),
              home,
            );
      if (ring.encode().equals(bytes)) return ring;
    } catch (error) {
      const isCode = error instanceof RingError && ['RING_MEMBERS', 'RING_OPTIONS'].includes(error.code);
      throw isCode ? new RingError('RING_CORRUPTION', `not a ring: ${error.message}`) : error;
    }
    throw new RingError('RING_CORRUPTION', 'not a ring: its encoding is not canonical');
  }

  /** Throws `RING_MEMBERS` or `RING_OPTIONS` if the parts break an invariant. */
  constructor(parts: RingParts, datacenters = NO_DATACENTERS, standings = NO_STANDINGS, home?: Home) {
    const isPlanned = ([name]: readonly [string, Ring]): boolean => standings.get(name) === 'planned';
    this.standings = standings;
    this.planned = standings.size === 0 ? NO_DATACENTERS : new Map([...datacenters].filter(isPlanned));
    this.datacenters =
      this.planned.size === 0 ? datacenters : new Map([...datacenters].filter((each) => !isPlanned(each)));
    this.quorums = quorumsOf([...this.datacenters.keys()], standings);
    this.epoch = parts.epoch;
    this.replicas = parts.replicas;
    this.members = checkMembers(parts.members);
    this.namedHome = home;
    this.home = datacenters.size === 0 ? undefined : (home ?? defaultHome(this.members));
    this.copies = copiesIn(this);
    this.#byId = new Map(this.members.map((member) => [member.id, member]));
    this.#byNumber = new Map(this.members.map((member) => [member.number, member]));
    this.lastNumber = parts.lastNumber ?? Math.max(...this.members.map(({ number }) => number));
    this.change = parts.change && Object.freeze({ ...parts.change, runs: Object.freeze(mergeRuns(parts.change.runs)) });
    this.#runs = Object.freeze(mergeRuns(parts.runs));
    // Rings that are joined have been checked.
    if (datacenters.size === 0) this.#check();
    this.#holders = this.#runs.map(({ row, move }) => (move === undefined ? row : [...new Set([...row, ...move.row])]));
    this.#runs.forEach(({ from, to }, index) => void this.#runOfSlot.fill(index, from, to + 1));
  }

  /** The ring of the member's data centre: all that concerns its own copies. This very ring where no member names one. */
  near(member: string): Ring {
    return this.datacenters.get(this.member(member)?.datacenter ?? '') ?? this;
  }

  /** Ids of the owners of a slot, the primary first. Neither copied nor made anew. */
  row(slot: number): readonly string[] {
    return this.run(slot).row;
  }

  /** The run that the slot is in. */
  run(slot: number): RingRun {
    const run = slot >= 0 && slot < SLOT_COUNT ? this.#runs[this.#runOfSlot[slot] as number] : undefined;
    if (run === undefined) throw new RangeError(`${slot} is not a slot`);
    return run;
  }

  isOwner(slot: number, id: string): boolean {
    return this.row(slot).includes(id);
  }

  /** All who take writes of the slot: its owners, and those of the next or the last row while it moves. Neither copied nor made anew. */
  holders(slot: number): readonly string[] {
    this.run(slot);
    return this.#holders[this.#runOfSlot[slot] as number] as readonly string[];
  }

  member(id: string): Member | undefined {
    return this.#byId.get(id);
  }

  memberByNumber(number: number): Member | undefined {
    return this.#byNumber.get(number);
  }

  /** The whole ring as runs, in order of slots: as CLUSTER SLOTS tells it. */
  runs(): readonly RingRun[] {
    return this.#runs;
  }

  /** By member the other cores of its machine; empty where none has several. */
  get cores(): ReadonlyMap<string, readonly string[]> {
    return (this.#cores ??= coresBeside(this.members));
  }

  /** See `preferenceList`. */
  preferenceList(slot: number, n: number): PreferenceList {
    const owners = Math.min(n, this.row(slot).length);
    if (!(owners >= 1)) throw new RangeError(`a preference list has at least one owner, not ${n}`);
    const lists = (this.#preferenceLists[owners] ??= new Array(this.#runs.length));
    const run = this.#runOfSlot[slot] as number;
    return (lists[run] ??= computePreferenceList(this, run, owners));
  }

  /** Canonical: equal rings are equal bytes. Not to be changed by the caller. */
  encode(): Buffer {
    const { epoch, replicas, members, lastNumber, change } = this;
    if (this.datacenters.size > 0)
      return (this.#encoded ??= encodeRings(epoch, [...this.datacenters, ...this.planned], this));
    return (this.#encoded ??= encodeRing({ epoch, replicas, members, lastNumber, change, runs: this.#runs }));
  }

  /** 16 hexadecimal digits of the encoded ring, to tell two rings of one epoch apart. */
  get hash(): string {
    return (this.#hash ??= fingerprint(this.encode()));
  }

  #check(): void {
    const isEpoch = Number.isSafeInteger(this.epoch) && this.epoch >= 1;
    if (!isEpoch) throw new RingError('RING_OPTIONS', `epoch ${this.epoch} is not a positive integer`);
    checkReplicas(this.replicas);
    const highest = Math.max(...this.members.map(({ number }) => number));
    if (!(this.lastNumber >= highest && this.lastNumber <= 0xffff)) {
      throw new RingError('RING_OPTIONS', `the last number is ${this.lastNumber}, and a member has ${highest}`);
    }
    const isChanging = this.change !== undefined && this.change.state !== 'staged';
    this.#checkRuns(this.#runs, this.members, this.replicas, isChanging);
    if (this.change !== undefined) this.#checkChange(this.change);
  }

  #checkChange({ replicas, before, members, runs }: RingChange): void {
    checkReplicas(replicas);
    checkMembers(before);
    checkMembers(members);
    // None are planned yet.
    if (runs.length === 0) return;
    this.#checkRuns(runs, members, replicas, false);
    const unknown = members.find(({ id }) => !this.#byId.has(id));
    if (unknown !== undefined)
      throw new RingError('RING_MEMBERS', `${unknown.id} would own slots, but is not a member`);
  }

  #checkRuns(runs: readonly RingRun[], members: readonly Member[], replicas: number, isChanging: boolean): void {
    const most = copiesAmong(members, replicas);
    const least = isChanging ? 1 : most;
    const ids = new Set(members.map(({ id }) => id));
    const isRow = (row: readonly string[]): boolean =>
      row.length >= least && row.length <= most && areDistinctAmong(row, ids);
    let next = 0;
    for (const { from, to, row, move } of runs) {
      if (from !== next || to < from) throw new RingError('RING_OPTIONS', `a run begins at slot ${from}, not ${next}`);
      next = to + 1;
      if (!isRow(row))
        throw new RingError('RING_OPTIONS', `slots ${from} to ${to} have the replica set ${row.join(', ')}`);
      if (move === undefined || (isChanging && isRow(move.row))) continue;
      throw new RingError('RING_OPTIONS', `slots ${from} to ${to} are on their way to or from ${move.row.join(', ')}`);
    }
    if (next !== SLOT_COUNT) throw new RingError('RING_OPTIONS', `the runs end at slot ${next - 1}`);
  }
}

function copiesIn({ datacenters, members, replicas }: Ring): number {
  if (datacenters.size === 0) return copiesAmong(members, replicas);
  return [...datacenters.values()].reduce((sum, { copies }) => sum + copies, 0);
}

function mergeRuns(runs: readonly RingRun[]): RingRun[] {
  const merged: RingRun[] = [];
  for (const run of runs) {
    const last = merged.at(-1);
    if (last !== undefined && isAlike(last, run)) merged[merged.length - 1] = Object.freeze({ ...last, to: run.to });
    else merged.push(Object.freeze({ ...run, row: Object.isFrozen(run.row) ? run.row : Object.freeze([...run.row]) }));
  }
  return merged;
}

// This function and `isSameRow` run for every run of every ring. They use plain loops because V8 does not inline
// `every` on frozen arrays.
function areDistinctAmong(row: readonly string[], ids: ReadonlySet<string>): boolean {
  for (let i = 0; i < row.length; i++) {
    if (!ids.has(row[i] as string)) return false;
    for (let j = 0; j < i; j++) if (row[j] === row[i]) return false;
  }
  return true;
}

/** Whether the slots of two runs have the same owners, and are on the same way. */
export function isAlike({ row, move }: RingRun, other: RingRun): boolean {
  return isSameRow(row, other.row) && isSameMove(move, other.move);
}

export function isSameRow(a: readonly string[], b: readonly string[]): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

function isSameMove(a: Move | undefined, b: Move | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.phase === b.phase && isSameRow(a.row, b.row);
}

/**
 * The preference list of a slot for `n` owners; fewer if the row is shorter. Made once per run and n, then always the
 * same object, so it may be asked for on each request.
 */
export function preferenceList(ring: Ring, slot: number, n: number): PreferenceList {
  return ring.preferenceList(slot, n);
}
