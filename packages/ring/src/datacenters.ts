/**
 * A cluster of several data centres has a ring for each: copies of every slot on members of its own, and so a first owner of its own. Each of these
 * rings changes by itself; all have one epoch. `Ring.join` makes one value of them, whose rows are theirs, one behind the other.
 */
import { RingError } from './errors.ts';
import type { Member } from './member.ts';
import type { RingChange, RingRun, RingView } from './ring-parts.ts';
import { SLOT_COUNT } from './slot.ts';

/** The members of each data centre, in order of the names; empty where members name none. Throws `RING_MEMBERS` when only some of them do. */
export function byDatacenter(members: readonly Member[]): ReadonlyMap<string, readonly Member[]> {
  const names = [...new Set(members.map(({ datacenter }) => datacenter))].sort();
  if (names.length === 0 || (names.length === 1 && names[0] === undefined)) return new Map();
  const without = members.filter(({ datacenter }) => datacenter === undefined).map(({ id }) => id);
  if (without.length > 0) {
    throw new RingError(
      'RING_MEMBERS',
      `no data centre for ${without.join(', ')}, while others have one: name one for each`,
    );
  }
  return new Map(names.map((name) => [name as string, members.filter(({ datacenter }) => datacenter === name)]));
}

/** The data centre that makes the decisions: see home.ts. */
export interface Home {
  readonly name: string;
  /** The home before it, while the home moves. */
  readonly former?: string;
}

/** The home of a ring that names none. Undefined where members name no data centre. */
export function defaultHome(members: readonly Member[]): Home | undefined {
  const { datacenter } = members.reduce((first, member) => (member.number < first.number ? member : first));
  return datacenter === undefined ? undefined : { name: datacenter };
}

/** Runs whose rows are those of all lists, in their order. */
export function joinRuns(lists: readonly (readonly RingRun[])[]): RingRun[] {
  const joined: RingRun[] = [];
  const at = lists.map(() => 0);
  for (let from = 0; from < SLOT_COUNT;) {
    const runs = lists.map((list, i) => list[at[i] as number] as RingRun);
    const to = Math.min(...runs.map((run) => run.to));
    joined.push({ from, to, ...together(runs) });
    runs.forEach((run, i) => void (run.to === to && at[i]!++));
    from = to + 1;
  }
  return joined;
}

/** Where the slots move in one data centre, they move in the whole. */
function together(runs: readonly RingRun[]): Pick<RingRun, 'row' | 'move'> {
  const row = runs.flatMap((run) => run.row);
  if (runs.every(({ move }) => move === undefined)) return { row };
  const phase = runs.some(({ move }) => move?.phase === 'filling') ? 'filling' : 'leaving';
  return { row, move: { phase, row: runs.flatMap((run) => run.move?.row ?? run.row) } };
}

/**
 * Where a data centre stands that comes or goes as a whole. All members go by one step before the next one is taken (change.ts).
 *
 *   planned ─► coming ─► filling ─► joining ─► there is nothing to say of it any more
 *   dropped ─► leaving ─► left ─► it is gone
 *
 * | | it is | a quorum of reads | of writes |
 * |---|---|---|---|
 * | planned | to come, once the change begins | without it | without it |
 * | coming | given writes | without it | without it |
 * | filling | given writes, and what was written before | without it | of all, and of all others |
 * | joining | whole | with it | of all, and of all others |
 * | dropped | to go, once the change begins | with it | with it |
 * | leaving | bringing the others what they lack | with it | of all, and of all others |
 * | left | about to go | without it | of all, and of all others |
 *
 * So each write meets each reader, also one whose ring is a step older or newer.
 */
export const STANDINGS = ['planned', 'coming', 'filling', 'joining', 'dropped', 'leaving', 'left'] as const;
export type Standing = (typeof STANDINGS)[number];
export type Standings = ReadonlyMap<string, Standing>;

const NEW: readonly (Standing | undefined)[] = ['planned', 'coming', 'filling', 'joining'];
const GOING: readonly (Standing | undefined)[] = ['dropped', 'leaving', 'left'];
const UNREAD: readonly (Standing | undefined)[] = ['coming', 'filling', 'left'];
const HALF: readonly (Standing | undefined)[] = ['filling', 'joining', 'leaving', 'left'];

/** Lists of data centres: a request that more than one must answer needs a quorum of each list. */
export interface DatacenterQuorums {
  readonly read: readonly (readonly string[])[];
  readonly write: readonly (readonly string[])[];
}

/** `names`: all existing data centres. */
export function quorumsOf(names: readonly string[], standings: Standings): DatacenterQuorums {
  const without = (which: readonly (Standing | undefined)[]): readonly string[] =>
    names.filter((name) => !which.includes(standings.get(name)));
  const settled = without(['coming']);
  const others = without(['coming', ...HALF]);
  return { read: [without(UNREAD)], write: others.length === settled.length ? [settled] : [settled, others] };
}

/** The whole ring reports the most advanced state of any data centre. */
const STATES = ['moving', 'paused', 'staged'] as const;

/** The combined change of all data centres. */
export function joinChanges(rings: ReadonlyMap<string, RingView>, standings: Standings): RingChange | undefined {
  const changes = [...rings.values()].flatMap(({ change }) => change ?? []);
  const state = STATES.find((each) => changes.some((change) => change.state === each));
  if (state === undefined) return undefined;
  const mibPerSecond = changes.find((change) => change.state === state)?.mibPerSecond;
  const without = (which: readonly (Standing | undefined)[]): readonly RingView[] =>
    [...rings].flatMap(([name, ring]) => (which.includes(standings.get(name)) ? [] : ring));
  const staying = without(GOING);
  return {
    state,
    replicas: staying.reduce((sum, { change, replicas }) => sum + (change?.replicas ?? replicas), 0),
    ...(mibPerSecond === undefined ? {} : { mibPerSecond }),
    before: without(NEW).flatMap(({ change, members }) => change?.before ?? members),
    members: staying.flatMap(({ change, members }) => change?.members ?? members),
    runs: state === 'staged' ? [] : joinRuns(staying.map(runsToBe)),
  };
}

/** What is staged is not planned yet. */
function runsToBe(ring: RingView): readonly RingRun[] {
  const planned = ring.change?.runs ?? [];
  return planned.length > 0 ? planned : ring.runs().map(({ move: _, ...run }) => run);
}
