/** Sorted sets: ZADD and its family. */
import { refuse, Refused, SYNTAX, unlessRefused, wrongArity } from '../errors.ts';
import { formatDouble } from '../resp/encoder.ts';
import { NO_ARRAY, NOTHING, type RespValue } from '../resp/value.ts';
import type { Range, Rest, Scored, ScoreEdge, SortedSet } from '../store.ts';
import { inSlices } from '../long-read.ts';
import { gathered, inSteps } from '../long-work.ts';
import { after, ranksIn, sliceOf } from '../collections/ranks.ts';
import type { DataCommand, Lookup, Run, Steps } from '../command.ts';
import { randomElements } from '../collections/random-members.ts';
import { countOf, integerOf, optionName } from '../arguments/arguments.ts';
import { scanElements } from '../collections/element-scan.ts';
import { byName, nameBound, type NameRange, OPEN } from './name-ranges.ts';
import { compareEdges, double, membersAndScores, readScore, sortedSetAt, storeMembers } from './scores.ts';
import { SORTED_SET_ALGEBRA_COMMANDS } from './sorted-set-algebra.ts';
import { collectionSpecs } from '../collections/collection-specs.ts';

const NOT_A_NUMBER = 'ERR resulting score is not a number (NaN)';

/** The flags of ZADD, and where its scores begin. */
type AddOptions = Readonly<Record<'nx' | 'xx' | 'gt' | 'lt' | 'ch' | 'incr', boolean> & { at: number }>;

/** The flags that follow the key, and the position after them. */
export function leadingFlags(args: readonly Buffer[], known: readonly string[]): { given: Set<string>; at: number } {
  let at = 2;
  while (known.includes(optionName(args[at]))) at++;
  return { given: new Set(args.slice(2, at).map(optionName)), at };
}

const ADD_FLAGS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'];

function readAddOptions(args: readonly Buffer[]): AddOptions {
  const { given, at } = leadingFlags(args, ADD_FLAGS);
  const [nx, xx, gt, lt] = [given.has('NX'), given.has('XX'), given.has('GT'), given.has('LT')];
  const left = args.length - at;
  if (left === 0 || left % 2 === 1) throw new Refused(SYNTAX);
  if (nx && xx) throw new Refused('ERR XX and NX options at the same time are not compatible');
  if ((gt && nx) || (lt && nx) || (gt && lt))
    throw new Refused('ERR GT, LT, and/or NX options at the same time are not compatible');
  const incr = given.has('INCR');
  if (incr && left > 2) throw new Refused('ERR INCR option supports a single increment-element pair');
  return { nx, xx, gt, lt, ch: given.has('CH'), incr, at };
}

export function addMembers(
  set: SortedSet,
  pairs: readonly (readonly [score: number, member: Buffer])[],
  options: Partial<AddOptions>,
): { readonly added: number; readonly changed: number; readonly score: number | undefined } {
  let [added, changed] = [0, 0];
  let last: number | undefined;
  const bound = options.gt ? 'greater' : options.lt ? 'less' : undefined;
  for (const [given, member] of pairs) {
    const before = set.score(member);
    const score = options.incr ? (before ?? 0) + given : given;
    // With NX a member that is there is left alone, whatever the sum would be.
    if (Number.isNaN(score) && !options.nx) throw new Refused(NOT_A_NUMBER);
    const isWanted =
      before === undefined
        ? !options.xx
        : !options.nx && !(options.gt && score <= before) && !(options.lt && score >= before);
    last = isWanted ? score : undefined;
    if (!isWanted) continue;
    // Write even an unchanged score, so that a remove that has not seen this write does not remove the member.
    if (options.incr) last = set.addScore(member, given);
    else set.setScore(member, score, bound);
    if (before === undefined) added++;
    else if (score !== before) changed++;
  }
  return { added, changed, score: last };
}

const zadd: Run = (store, args) => {
  const options = readAddOptions(args);
  const pairs: [number, Buffer][] = [];
  for (let i = options.at; i < args.length; i += 2) pairs.push([readScore(args[i] as Buffer), args[i + 1] as Buffer]);
  const { added, changed, score } = addMembers(sortedSetAt(store, args[1]), pairs, options);
  if (options.incr) return replyOfScore(score);
  return options.ch ? added + changed : added;
};

const zincrby: Run = (store, args) => {
  const by = readScore(args[2] as Buffer);
  const [set, member] = [sortedSetAt(store, args[1]), args[3] as Buffer];
  if (Number.isNaN((set.score(member) ?? 0) + by)) throw new Refused(NOT_A_NUMBER);
  return double(set.addScore(member, by));
};

function replyOfScore(score: number | undefined): RespValue {
  return score === undefined ? null : double(score);
}

const zscore: Lookup = (reader, args) =>
  replyOfScore(reader.collection(args[1] as Buffer, 'zset').score(args[2] as Buffer));

const zmscore: Lookup = (reader, args) => {
  const set = reader.collection(args[1] as Buffer, 'zset');
  return args.slice(2).map((member) => replyOfScore(set.score(member)));
};

/** ZRANK key member [WITHSCORE]. */
function rank(isReverse: boolean): Run {
  return (store, args) => {
    const [name, key, member, option] = args as readonly [Buffer, Buffer, Buffer, Buffer?];
    if (args.length > 4) refuse(wrongArity(String(name).toLowerCase()));
    if (option !== undefined && optionName(option) !== 'WITHSCORE') throw new Refused(SYNTAX);
    const set = sortedSetAt(store, key);
    const score = set.score(member);
    if (score === undefined) return option === undefined ? null : NO_ARRAY;
    const rank = set.rankOf({ score, member });
    const found = isReverse ? set.exactSize - 1 - rank : rank;
    return option === undefined ? found : [found, double(score)];
  };
}

/** The range, in member order, that holds the members with the wanted scores. */
function byScore(min: Buffer, max: Buffer): Range<ScoreEdge> {
  const bound = (argument: Buffer): readonly [score: number, isOpen: boolean] => {
    const isOpen = argument[0] === OPEN;
    const number = isOpen ? argument.subarray(1) : argument;
    return [number.length === 0 ? 0 : readScore(number, 'ERR min or max is not a float', true), isOpen];
  };
  const [[low, isAbove], [high, isBelow]] = [bound(min), bound(max)];
  const at = (score: number, isBehind: boolean): ScoreEdge => (isBehind ? { score } : { score, member: NOTHING });
  return { from: at(low, isAbove), until: at(high, !isBelow) };
}

/** The most members that are skipped one by one. */
const PASSED_MAX = 1024;

interface RangeWanted extends NameRange {
  readonly by: 'rank' | 'score' | 'name';
  readonly withScores?: boolean;
  readonly limit?: { readonly offset: number; readonly count: number } | undefined;
}

function membersIn(set: SortedSet, wanted: RangeWanted): Iterable<Scored> {
  const { by, min, max, reverse, limit } = wanted;
  if (by === 'rank') {
    const { first, count } = ranksIn(set, integerOf(min), integerOf(max));
    const end = count > 0 ? set.fromEnd?.(first + count, reverse) : undefined;
    if (end !== undefined) return end.slice(first);
    if (!reverse) return set.byRank(first, count);
    // In reverse order, only the members before the range are skipped one by one.
    if (first < (set.limits.seeksQuickly ? count : PASSED_MAX))
      return sliceOf(set.byScore({ reverse, expected: first + count }), first, count);
    return [...set.byRank(set.exactSize - first - count, count)].reverse();
  }
  const range = between(set, wanted);
  const { offset, count } = limit ?? { offset: 0, count: -1 };
  if (range === 'none' || offset < 0) return [];
  const most = count < 0 ? Infinity : count;
  return sliceOf(set.byScore({ ...range, reverse, expected: offset + most }), offset, most);
}

/** The range of the score order between two scores or names; 'none' if it is empty. */
function between(set: SortedSet, { by, min, max, reverse }: RangeWanted): Range<ScoreEdge> | 'none' {
  const range = by === 'score' ? byScore(min, max) : byName(set, { min, max, reverse });
  return range !== 'none' && range.from && range.until && compareEdges(range.from, range.until) >= 0 ? 'none' : range;
}

/** Reads the two bounds at `at`, and the options after them. `fixed`: options that the command's name implies. */
function readRange(args: readonly Buffer[], at: number, fixed?: Partial<RangeWanted>): RangeWanted {
  let by: RangeWanted['by'] = fixed?.by ?? 'rank';
  let [reverse, withScores] = [fixed?.reverse ?? false, false];
  let limit: RangeWanted['limit'];
  for (let i = at + 2; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'WITHSCORES') withScores = true;
    else if (option === 'LIMIT' && i + 2 < args.length) {
      limit = { offset: integerOf(args[i + 1]), count: integerOf(args[i + 2]) };
      i += 2;
    } else if (fixed === undefined && option === 'REV' && !reverse) reverse = true;
    else if (fixed === undefined && option === 'BYSCORE' && by === 'rank') by = 'score';
    else if (fixed === undefined && option === 'BYLEX' && by === 'rank') by = 'name';
    else throw new Refused(SYNTAX);
  }
  if (limit !== undefined && limit.count !== -1 && by === 'rank') throw new Refused(LIMIT_OF_RANKS);
  if (withScores && by === 'name') throw new Refused(SCORES_OF_NAMES);
  const [first, second] = [args[at] as Buffer, args[at + 1] as Buffer];
  const [min, max] = reverse && by !== 'rank' ? [second, first] : [first, second];
  return { by, min, max, reverse, withScores, limit };
}

const LIMIT_OF_RANKS = 'ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX';
const SCORES_OF_NAMES = 'ERR syntax error, WITHSCORES not supported in combination with BYLEX';

function range(fixed?: Partial<RangeWanted>): Run {
  return (store, args) => {
    const wanted = readRange(args, 2, fixed);
    checkBounds(wanted);
    const set = sortedSetAt(store, args[1]);
    const items = (): Iterable<Scored> => membersIn(set, wanted);
    const visited = visitedBy(set, wanted);
    return wanted.withScores
      ? inSlices(set, { shape: 'pairs', items, visited, reply: ({ member, score }) => [member, double(score)] })
      : inSlices(set, { shape: 'array', items, visited, reply: ({ member }) => [member] });
  };
}

/** Undefined if only a scan can tell. */
function visitedBy(set: SortedSet, wanted: RangeWanted): number | undefined {
  const { by, limit } = wanted;
  if (by === 'rank') return countIn(set, wanted);
  return limit === undefined || limit.count < 0 ? undefined : limit.offset + limit.count;
}

/** Invalid bounds are reported before the key is read. */
function checkBounds({ by, min, max }: RangeWanted): void {
  if (by === 'rank') [min, max].forEach(integerOf);
  else if (by === 'score') byScore(min, max);
  else [min, max].forEach(nameBound);
}

/** ZRANGESTORE target source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]. */
const zrangestore: Run = (store, args) => {
  const [, target, source] = args as readonly [Buffer, Buffer, Buffer];
  const wanted = readRange(args, 3);
  if (wanted.withScores) throw new Refused(SYNTAX);
  checkBounds(wanted);
  const set = sortedSetAt(store, source);
  function* work(): Rest<number> {
    return yield* storeMembers(store, target, yield* gathered(store, membersIn(set, wanted)));
  }
  return inSteps(store, store.isLong?.(set.size) ? countIn(set, wanted) : 0, work());
};

/** The number of members in the range, or its limit if it has one. */
function countIn(set: SortedSet, wanted: RangeWanted): number {
  if (wanted.by === 'rank') return ranksIn(set, integerOf(wanted.min), integerOf(wanted.max)).count;
  if (wanted.limit !== undefined && wanted.limit.count >= 0) return wanted.limit.count;
  const range = between(set, wanted);
  if (range === 'none') return 0;
  const until = range.until === undefined ? set.exactSize : set.rankOf(range.until);
  return until - (range.from === undefined ? 0 : set.rankOf(range.from));
}

function count(by: 'score' | 'name'): Run {
  return (store, args) => {
    const [, key, min, max] = args as readonly [Buffer, Buffer, Buffer, Buffer];
    checkBounds({ by, min, max, reverse: false });
    return countIn(sortedSetAt(store, key), { by, min, max, reverse: false });
  };
}

/** The members that ZREMRANGEBY… names, as a range of the score order; 'none' if there are none. */
export function rangeToRemove(
  set: SortedSet,
  by: RangeWanted['by'],
  args: readonly Buffer[],
): Range<ScoreEdge> | 'none' {
  const [, , min, max] = args as readonly [Buffer, Buffer, Buffer, Buffer];
  if (by !== 'rank') return between(set, { by, min, max, reverse: false });
  const { first, count } = ranksIn(set, integerOf(min), integerOf(max));
  const [lowest] = set.byRank(first, Math.min(1, count));
  if (lowest === undefined) return 'none';
  const [highest] = set.byRank(first + count - 1, 1);
  return { from: lowest, until: highest && { score: highest.score, member: after(highest.member) } };
}

function removeRange(name: string, by: RangeWanted['by']): DataCommand {
  const run: Run = (store, args) => {
    const [, key, min, max] = args as readonly [Buffer, Buffer, Buffer, Buffer];
    checkBounds({ by, min, max, reverse: false });
    const set = sortedSetAt(store, key);
    const range = rangeToRemove(set, by, args);
    return range === 'none' ? 0 : set.removeRange(range);
  };
  return removes(name, 4, run);
}

function pop(set: SortedSet, reverse: boolean, most: number): readonly Scored[] {
  set.mayRemove(most);
  const popped = set.limits.gather(sliceOf(set.byScore({ reverse, expected: most }), 0, most));
  set.removeAll(popped.map(({ member }) => member));
  return popped;
}

function pops(reverse: boolean): Run {
  return (store, args) => {
    if (args.length > 3) throw new Refused(SYNTAX);
    const most = args[2] && countOf(args[2]);
    const popped = pop(sortedSetAt(store, args[1]), reverse, most ?? 1);
    if (most !== undefined) return membersAndScores(popped, true);
    return popped.flatMap(({ member, score }) => [member, double(score)]);
  };
}

/** The pop of ZMPOP, whose pairs are arrays in both protocols. */
function popPairs(reverse: boolean): (set: SortedSet, most: number) => RespValue {
  return (set, most) => pop(set, reverse, most).map(({ member, score }) => [member, double(score)]);
}

const zscan: Run = (store, args) => scanElements(sortedSetAt(store, args[1]), args, formatDouble);

const { adds, fastReads, looksUp, popFirst, reads, removeNamed, removes, size, stores, takes } =
  collectionSpecs('zset');
const third = (args: readonly Buffer[]): readonly Buffer[] => args.slice(3, 4);
const membersOfAdd = (args: readonly Buffer[]): readonly Buffer[] => {
  const at = unlessRefused(() => readAddOptions(args).at) ?? args.length;
  return args.slice(at).filter((_, i) => i % 2 === 1);
};
const stepsOfAdd = (args: readonly Buffer[]): Steps | undefined =>
  unlessRefused(() => {
    const { at, incr } = readAddOptions(args);
    // Either all scores make sense, or nothing is done.
    for (let i = at; i < args.length; i += 2) readScore(args[i] as Buffer);
    return incr ? undefined : { from: at, width: 2, total: 'sum' };
  });

export const SORTED_SET_COMMANDS: readonly DataCommand[] = [
  adds('zadd', -4, zadd, { elementsOf: membersOfAdd, steps: stepsOfAdd }),
  adds('zincrby', 4, zincrby, { keyFlags: ['RW', 'access', 'update'], elementsOf: third }),
  removeNamed('zrem'),
  size('zcard'),
  looksUp('zscore', 3, zscore),
  looksUp('zmscore', -3, zmscore),
  fastReads('zrank', -3, rank(false)),
  fastReads('zrevrank', -3, rank(true)),
  fastReads('zcount', 4, count('score')),
  fastReads('zlexcount', 4, count('name')),
  reads('zrange', -4, range()),
  reads('zrevrange', -4, range({ by: 'rank', reverse: true })),
  reads('zrangebyscore', -4, range({ by: 'score' })),
  reads('zrevrangebyscore', -4, range({ by: 'score', reverse: true })),
  reads('zrangebylex', -4, range({ by: 'name' })),
  reads('zrevrangebylex', -4, range({ by: 'name', reverse: true })),
  reads('zrandmember', -2, randomElements('zset')),
  reads('zscan', -3, zscan),
  stores('zrangestore', -5, zrangestore, { lastKey: 2 }),
  removeRange('zremrangebyrank', 'rank'),
  removeRange('zremrangebyscore', 'score'),
  removeRange('zremrangebylex', 'name'),
  takes('zpopmin', -2, pops(false), { pop: { hasFlatScores: true } }),
  takes('zpopmax', -2, pops(true), { pop: { hasFlatScores: true } }),
  popFirst('zmpop', { MIN: popPairs(false), MAX: popPairs(true) }),
  ...SORTED_SET_ALGEBRA_COMMANDS,
];
