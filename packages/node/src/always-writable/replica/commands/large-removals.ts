/**
 * ZREMRANGEBY…, LTRIM and LREM are atomic while their removals fit in one write. A larger one runs in steps:
 *
 *   entry node: `removal-step`, progress, the command ─► coordinator: removes some, returns the new progress ─► …
 *
 * The first step turns the arguments into ranges of sort keys. Ranks shift while others write, but sort keys do not, so
 * two concurrent LTRIMs never cut off more than one would.
 */
import { Buffer } from 'node:buffer';
import {
  after,
  type Command,
  inSteps,
  integerOf,
  NOTHING,
  type Range,
  READS_PER_ITEM,
  type RespValue,
  type Rest,
  rangeToRemove,
  ranksIn,
} from '@kvd/redis';
import type { StoredList } from '../store/list.ts';
import { type StoredSortedSet, sortKeyAt } from '../store/members.ts';
import type { ReplicatedStore } from '../store/replicated-store.ts';
import type { StoredCollection } from '../transactions/collection.ts';

/** A step is a long write if it can be, and other clients are then served during it. */
const REMOVED_PER_STEP = { long: 4000, atOnce: 250 };
/** A step ends after reading this much. Each element counts ELEMENT_BYTES more. */
const BYTES_PER_STEP = 2 * 1024 * 1024;
const ELEMENT_BYTES = 512;

export interface RemovalPlan {
  /** Ranges of list positions, or of a sorted set's score order. Their far ends must be closed. */
  readonly ranges: readonly Range[];
  /** The most elements to remove. Absent: all. */
  readonly most?: number | undefined;
}

export interface Removal<Stored = StoredCollection> {
  readonly type: 'list' | 'zset';
  plan(collection: Stored, args: readonly Buffer[]): RemovalPlan;
  /** The position of the argument that an element must equal. Absent: all elements in the ranges are removed. */
  readonly valueAt?: number;
  readonly reply: 'count' | 'ok';
}

const LREM_IN_STEPS: Removal<StoredList> = {
  type: 'list',
  valueAt: 3,
  reply: 'count',
  plan: (list, args) => {
    const count = integerOf(args[2]);
    const [first, last] = [list.nameAtEnd('left'), list.nameAtEnd('right')];
    const ranges = first && last ? [{ from: first, until: after(last), reverse: count < 0 }] : [];
    return { ranges, most: count === 0 ? undefined : Math.abs(count) };
  },
};

/** Works from the inside outwards. The ends go last, so concurrent pushes get positions outside the ranges. */
const LTRIM_IN_STEPS: Removal<StoredList> = {
  type: 'list',
  reply: 'ok',
  plan: (list, args) => {
    const { first, count } = ranksIn(list, integerOf(args[2]), integerOf(args[3]));
    const [head, tail] = [list.nameAtEnd('left'), list.nameAtEnd('right')];
    if (head === undefined || tail === undefined) return { ranges: [] };
    const [from, until] = [head, after(tail)];
    const firstKept = count === 0 ? undefined : list.nameAt(first);
    if (firstKept === undefined) return { ranges: [{ from, until }] };
    const lastKept = list.nameAt(first + count - 1) ?? tail;
    return {
      ranges: [
        { from, until: firstKept, reverse: true },
        { from: after(lastKept), until },
      ],
    };
  },
};

function ofSortedSet(by: 'rank' | 'score' | 'name'): Removal<StoredSortedSet> {
  const plan = (set: StoredSortedSet, args: readonly Buffer[]): RemovalPlan => {
    const range = rangeToRemove(set, by, args);
    if (range === 'none') return { ranges: [] };
    const [last] = set.byScore({ ...range, reverse: true });
    return { ranges: last ? [{ from: range.from && sortKeyAt(range.from), until: after(last.order) }] : [] };
  };
  return { type: 'zset', plan, reply: 'count' };
}

/** By the name of the command. */
export const REMOVALS: Readonly<Record<string, Removal>> = {
  lrem: LREM_IN_STEPS,
  ltrim: LTRIM_IN_STEPS,
  zremrangebyrank: ofSortedSet('rank'),
  zremrangebyscore: ofSortedSet('score'),
  zremrangebylex: ofSortedSet('name'),
};

/** The coordinator's side. Replies with the number of removed elements, and the progress unless all is done. */
export function removeSome(store: ReplicatedStore, removal: Removal, args: Command, progress: Buffer): RespValue {
  const collection = store.collection(args[1] as Buffer, removal.type);
  const plan = progress.length === 0 ? removal.plan(collection, args) : decodePlan(progress);
  const stepMax = store.isLong(REMOVED_PER_STEP.long) ? REMOVED_PER_STEP.long : REMOVED_PER_STEP.atOnce;
  const wanted = removal.valueAt === undefined ? undefined : args[removal.valueAt];
  return inSteps(
    store,
    stepMax,
    removeFirst(collection, plan, wanted, Math.min(stepMax, Math.floor(store.changesMax / 4))),
  );
}

function* removeFirst(
  collection: StoredCollection,
  plan: RemovalPlan,
  wanted: Buffer | undefined,
  stepMax: number,
): Rest<RespValue> {
  const { ranges, most = Number.MAX_SAFE_INTEGER } = plan;
  const [range, ...rest] = ranges;
  if (range === undefined) return ['0'];
  const limit = Math.min(most, stepMax);
  const names: Buffer[] = [];
  let bytes = 0;
  for (const each of collection.type === 'zset'
    ? collection.scored(range)
    : collection.elements({ ...range, omitsValues: wanted === undefined })) {
    const [name, key, value] =
      'order' in each ? [each.member, each.order, NOTHING] : [each.name, each.name, each.value];
    if (wanted === undefined || wanted.equals(value)) names.push(name);
    bytes += ELEMENT_BYTES + name.length + value.length;
    yield 1 / READS_PER_ITEM;
    if (names.length < limit && bytes < BYTES_PER_STEP) continue;
    rest.unshift(range.reverse ? { ...range, until: key } : { ...range, from: after(key) });
    break;
  }
  yield* collection.removeEach(names);
  const count = String(names.length);
  return rest.length === 0 || names.length === most
    ? [count]
    : [count, encodePlan({ ranges: rest, most: most - names.length })];
}

type EncodedRange = readonly [from: string | null, until: string | null, reverse: boolean];

/** JSON: the number left to remove, then each range with its bounds in base64. */
function encodePlan({ ranges, most }: RemovalPlan): string {
  const text = (key: Uint8Array | undefined): string | null =>
    key === undefined ? null : Buffer.from(key).toString('base64');
  const encoded = ranges.map(({ from, until, reverse = false }): EncodedRange => [text(from), text(until), reverse]);
  return JSON.stringify([most, ...encoded]);
}

function decodePlan(progress: Buffer): RemovalPlan {
  const [most, ...encoded] = JSON.parse(String(progress)) as readonly [number, ...EncodedRange[]];
  const key = (text: string | null): Buffer | undefined => (text === null ? undefined : Buffer.from(text, 'base64'));
  return { most, ranges: encoded.map(([from, until, reverse]) => ({ from: key(from), until: key(until), reverse })) };
}
