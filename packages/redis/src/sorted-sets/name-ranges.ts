/**
 * Lexical ranges of a sorted set. Like Redis, they assume that the order by score is also the order by name. That holds if
 * all scores are equal, and also if they rise with the names.
 */
import { after } from '../collections/ranks.ts';
import { Refused } from '../errors.ts';
import type { Range, Scored, ScoreEdge, SortedSet } from '../store.ts';

export const OPEN = 0x28;
const CLOSED = 0x5b;
/** Redis scans a set of up to this size from one end. Doing the same gives its result even if the names are out of order. */
const SCANNED_MAX = 128;

type Bound = Buffer | '-' | '+';
type Test = (member: Scored) => boolean;

export function nameBound(argument: Buffer): Bound {
  const text = argument.toString('latin1');
  if (text === '-' || text === '+') return text;
  if (argument[0] !== OPEN && argument[0] !== CLOSED) throw new Refused('ERR min or max not valid string range item');
  return argument;
}

export interface NameRange {
  readonly min: Buffer;
  readonly max: Buffer;
  readonly reverse: boolean;
}

/** The part of the score order that lies between the names. */
export function byName(set: SortedSet, { min, max, reverse }: NameRange): Range<ScoreEdge> | 'none' {
  const [low, high] = [nameBound(min), nameBound(max)];
  if (low === '+' || high === '-') return 'none';
  const [[first], [last]] = [set.byScore(), set.byScore({ reverse: true })];
  if (first === undefined || last === undefined) return 'none';
  // The least name in the range, and the least one above it.
  const from = low === '-' ? undefined : nameAt(low, OPEN);
  const until = high === '+' ? undefined : nameAt(high, CLOSED);
  const { score } = first;
  if (score === last.score) return { from: from && { score, member: from }, until: until && { score, member: until } };
  const reachesMin: Test = ({ member }) => from === undefined || member.compare(from) >= 0;
  const exceedsMax: Test = ({ member }) => until !== undefined && member.compare(until) >= 0;
  if (!reachesMin(last) || exceedsMax(first) || (from && until && from.compare(until) >= 0)) return 'none';
  const [start, end] =
    set.exactSize <= SCANNED_MAX
      ? scan([...set.byScore()], { reachesMin, exceedsMax, reverse })
      : [search(set, reachesMin), search(set, exceedsMax)];
  return start === undefined ? 'none' : { from: start, until: end };
}

/** A bound with the prefix `behind` lies behind its name. */
function nameAt(bound: Buffer, behind: number): Buffer {
  return bound[0] === behind ? after(bound.subarray(1)) : bound.subarray(1);
}

/** The first member in the range, and the first one behind it. */
function scan(
  members: readonly Scored[],
  {
    reachesMin,
    exceedsMax,
    reverse,
  }: { readonly reachesMin: Test; readonly exceedsMax: Test; readonly reverse: boolean },
): readonly [Scored | undefined, Scored | undefined] {
  if (!reverse) {
    const start = members.findIndex(reachesMin);
    return [members[start], members.slice(start).find(exceedsMax)];
  }
  const end = members.findLastIndex((each) => !exceedsMax(each)) + 1;
  return [members[members.slice(0, end).findLastIndex((each) => !reachesMin(each)) + 1], members[end]];
}

/** The first member that passes the test, by a binary search over the ranks. */
function search(set: SortedSet, passes: Test): Scored | undefined {
  let found: Scored | undefined;
  for (let [low, high] = [0, set.exactSize]; low < high;) {
    const middle = Math.floor((low + high) / 2);
    const [member] = set.byRank(middle, 1);
    if (member !== undefined && !passes(member)) low = middle + 1;
    else [found, high] = [member ?? found, middle];
  }
  return found;
}
