/** HRANDFIELD, SRANDMEMBER, SPOP and ZRANDMEMBER: random elements of a collection. */
import { Refused, SYNTAX } from '../errors.ts';
import { NOTHING, type RespValue } from '../resp/value.ts';
import { allIfSmall, begun, inSlices, type LongReadOptions } from '../long-read.ts';
import type { Member, Members } from '../store.ts';
import type { Run } from '../command.ts';
import { int64Of, optionName } from '../arguments/arguments.ts';
import { double } from '../sorted-sets/scores.ts';
import { COMPACT_ELEMENTS_MAX, inCompactOrder } from './compact-order.ts';

/** The most elements drawn in a transaction, where all replies stay in memory until it ends. */
const DRAWN_MAX = 65_536;
const REPORTED_MAX = 100_000_000;
/** For many draws from a collection up to this size, all elements are fetched at once. */
const SMALL = 1024;
const MANY = 16;
/** More distinct elements than this are sampled in one walk: looking up each one would block for too long. */
const FEW = 256;
/** Looking up one element takes as long as walking past this many. */
const PASSED_FOR_ONE = 128;

/** Draws `count` distinct elements, or all if there are fewer. A negative count draws that many, with possible repeats. */
export function* drawnFrom(collection: Members, count: number, omitsValues = false): Generator<Member> {
  const most = collection.size / PASSED_FOR_ONE;
  // If the positions are not known, each lookup would walk past all earlier elements.
  const few = count > FEW && count <= most && collection.hasRanks ? most : FEW;
  for (const element of drawn(collection, count, omitsValues, few)) if (element !== undefined) yield element;
}

/** Yields undefined for an element that was skipped. Up to `few` elements are looked up one by one. */
function* drawn(collection: Members, count: number, omitsValues: boolean, few = FEW): Generator<Member | undefined> {
  const { size } = collection;
  if (count >= size && size <= Math.max(few, COMPACT_ELEMENTS_MAX.set)) return yield* allOf(collection, omitsValues);
  if (count > few) return yield* sampled(collection, count, omitsValues);
  const all = size <= SMALL && Math.abs(count) > MANY ? allIfSmall(collection.members({ omitsValues })) : undefined;
  const at = (rank: number): Member | undefined =>
    all === undefined ? memberAt(collection, rank, omitsValues) : all[rank];
  // Expired elements keep their positions for a while, so the last positions may be empty.
  let most = size;
  const draw = (taken: ReadonlyMap<number, Member> = new Map()): readonly [number, Member] | undefined => {
    while (most > taken.size) {
      const rank = collection.limits.draw(most);
      if (taken.has(rank)) continue;
      const element = at(rank);
      if (element !== undefined) return [rank, element];
      most = rank;
    }
    return undefined;
  };
  if (count < 0) {
    let drawn = draw();
    for (let left = -count; left > 0 && drawn !== undefined; left--) {
      yield drawn[1];
      // The collection may have shrunk since the reply was started.
      if (left > 1) drawn = draw() ?? drawn;
    }
    return;
  }
  const elements = new Map<number, Member>();
  while (elements.size < count) {
    const drawn = draw(elements);
    if (drawn === undefined) break;
    elements.set(...drawn);
  }
  // Expired elements keep their positions for a while, so two positions may have given the same element.
  const names = new Set([...elements.values()].map(({ name }) => name.toString('latin1')));
  if (names.size < count) return yield* sampled(collection, count, omitsValues);
  yield* [...elements].sort(([left], [right]) => left - right).map(([, element]) => element);
}

function memberAt(collection: Members, rank: number, omitsValue: boolean): Member | undefined {
  if (!omitsValue || collection.nameAt === undefined) return collection.memberAt(rank);
  const name = collection.nameAt(rank);
  return name && { name, value: NOTHING };
}

/** Redis returns a whole sorted set from the highest score down. */
function allOf(collection: Members, omitsValues: boolean): Iterable<Member> {
  const elements = inCompactOrder(collection, collection.members({ omitsValues }));
  return collection.type === 'zset' && collection.size <= COMPACT_ELEMENTS_MAX.zset
    ? [...elements].reverse()
    : elements;
}

/**
 * Samples in one walk, each element with the same probability (Knuth, The Art of Computer Programming 2, 3.4.2, algorithm
 * S). If the size is not known, the elements are counted first.
 */
function* sampled(collection: Members, count: number, omitsValues: boolean): Generator<Member | undefined> {
  const elements = begun(collection.members({ omitsValues }));
  try {
    let left = collection.certainSize;
    if (left === undefined) {
      left = 0;
      for (const _ of collection.members({ omitsValues })) {
        left++;
        yield undefined;
      }
    }
    for (let wanted = Math.min(count, left); wanted > 0;) {
      const { done, value } = elements.next();
      if (done) return;
      const isDrawn = collection.limits.draw(left--) < wanted;
      if (isDrawn) wanted--;
      yield isDrawn ? value : undefined;
    }
  } finally {
    elements.return?.();
  }
}

/** HRANDFIELD, SRANDMEMBER and ZRANDMEMBER: `key [count [option]]`. With the option, each name is followed by its value. */
export function randomElements(type: 'hash' | 'set' | 'zset'): Run {
  const option = { hash: 'WITHVALUES', set: undefined, zset: 'WITHSCORES' }[type];
  const pairOf = ({ name, value }: Member): RespValue[] => [name, typeof value === 'number' ? double(value) : value];
  return (store, args) => {
    const withValues = args.length === 4 && optionName(args[3]) === option;
    if (args.length > 3 && !withValues) throw new Refused(SYNTAX);
    const argument = args[2];
    // Only ZRANDMEMBER reports an invalid count before a key of the wrong type.
    if (type === 'zset' && argument !== undefined) countToDraw(argument, withValues);
    const collection = store.collection(args[1] as Buffer, type);
    if (argument === undefined) return [...drawnFrom(collection, 1, true)][0]?.name ?? null;
    const count = countToDraw(argument, withValues);
    return !withValues
      ? replyDrawn(collection, count, { shape: 'array', reply: ({ name }) => [name] })
      : replyDrawn(collection, count, { shape: 'pairs', reply: pairOf });
  };
}

function countToDraw(argument: Buffer, withValues: boolean): number {
  const count = int64Of(argument);
  const most = withValues ? 2n ** 62n : 2n ** 63n - 1n;
  if (count < -most || count > most) throw new Refused('ERR value is out of range');
  return Number(count);
}

/** Replies with the drawn elements, in pieces if the reply may be long. Throws Refused. */
function replyDrawn(
  collection: Members,
  count: number,
  how: Pick<LongReadOptions<Member>, 'shape' | 'reply'>,
): ReturnType<Run> {
  const most = collection.limits.isLoneRead ? REPORTED_MAX : DRAWN_MAX;
  if (-count > most)
    throw new Refused(`ERR kvd: ${-count} elements are too many for one reply; ask for at most ${most}`);
  const { size } = collection;
  const omitsValues = how.shape !== 'pairs';
  const sure = collection.certainSize;
  const known = count < 0 ? (memberAt(collection, 0, true) === undefined ? 0 : -count) : sure && Math.min(count, sure);
  // The length of the reply is unknown if elements may have expired, and a second draw might give another number of elements.
  const isUncertain = count > 0 && count <= FEW && count < size && sure === undefined;
  if (!isUncertain)
    return inSlices(collection, { ...how, items: () => drawn(collection, count, omitsValues), count: known });
  const few = [...drawnFrom(collection, count, omitsValues)];
  return inSlices(collection, { ...how, items: () => few, count: few.length });
}
