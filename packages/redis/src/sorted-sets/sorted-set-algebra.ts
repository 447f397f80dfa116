/** ZUNION, ZINTER, ZDIFF, ZINTERCARD and the STORE forms. A source may be a plain set, whose members score 1. */
import { Refused, SYNTAX } from '../errors.ts';
import type { Member, Members, Rest, Scored, Store } from '../store.ts';
import { COUNTED_KEYS, type DataCommand, type Run } from '../command.ts';
import { int64Of, lastCount, numberedKeys, optionName } from '../arguments/arguments.ts';
import { bySize, countUpTo, difference, intersection } from '../collections/set-algebra.ts';
import { compareEdges, membersAndScores, readScore, storeMembers } from './scores.ts';
import { collectionSpecs } from '../collections/collection-specs.ts';
import { inStepsIfLong, gathered, inSteps, READS_PER_ITEM, totalSize, WHOLE } from '../long-work.ts';
import type { RespValue } from '../resp/value.ts';

interface Source {
  readonly set: Members;
  readonly weight: number;
}

type Aggregate = (left: number, right: number) => number;
type Combine = (store: Store, sources: readonly Source[], add: Aggregate) => Rest<readonly Scored[]>;

const AGGREGATES = {
  SUM: (left: number, right: number): number => numberOr0(left + right),
  MIN: (left: number, right: number): number => (right < left ? right : left),
  MAX: (left: number, right: number): number => (right > left ? right : left),
};

function numberOr0(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

/** Infinity times a weight of 0 is NaN. */
function weighted({ weight }: Source, { value }: Member): number {
  return typeof value === 'number' ? value * weight : weight;
}

const unionOf: Combine = function* (store, sources, add) {
  const all = new Map<string, Scored>();
  store.mayGather?.(totalSize(sources.map(({ set }) => set)));
  for (const source of sources) {
    for (const element of yield* gathered(store, source.set.members(WHOLE))) {
      const name = element.name.toString('latin1');
      const [before, score] = [all.get(name), numberOr0(weighted(source, element))];
      all.set(name, { member: element.name, score: before === undefined ? score : add(before.score, score) });
      yield 1 / READS_PER_ITEM;
    }
  }
  return [...all.values()];
};

/** As in Redis, NaN becomes 0 at once in the first set, but in the other sets only after it is added. */
const intersectionOf: Combine = (store, sources, add) => {
  const scoredOf = (elements: readonly Member[]): Scored => {
    const [first, ...others] = elements.map((element, i) => weighted(sources[i] as Source, element));
    return { member: (elements[0] as Member).name, score: others.reduce(add, numberOr0(first as number)) };
  };
  function* members(): Generator<Scored | undefined> {
    for (const elements of intersection(sources.map(({ set }) => set))) yield elements && scoredOf(elements);
  }
  return gathered(store, members());
};

const differenceOf: Combine = (store, sources) => {
  function* members(): Generator<Scored | undefined> {
    for (const element of difference(sources.map(({ set }) => set)))
      yield element && { member: element.name, score: weighted(sources[0] as Source, element) };
  }
  return gathered(store, members());
};

/** The sources, whose number stands at `at`. */
function setsAt(store: Store, args: readonly Buffer[], at: number): Members[] {
  const name = (args[0] as Buffer).toString('latin1').toLowerCase();
  const count = int64Of(args[at]);
  if (count < 1n) throw new Refused(`ERR at least 1 input key is needed for '${name}' command`);
  if (count > args.length - at - 1) throw new Refused(SYNTAX);
  return numberedKeys(args, at).map((key) => store.collection(key, store.typeOf(key) === 'set' ? 'set' : 'zset'));
}

/** `numkeys` is at `at`: 1, or 2 after the target of a STORE form. The options follow the keys. */
function combine(store: Store, args: readonly Buffer[], at: number, how: Combine): RespValue {
  const sets = setsAt(store, args, at);
  let weights: readonly number[] = [];
  let aggregate: keyof typeof AGGREGATES = 'SUM';
  let withScores = false;
  for (let i = at + 1 + sets.length; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'WEIGHTS' && how !== differenceOf && i + sets.length < args.length) {
      weights = args
        .slice(i + 1, i + 1 + sets.length)
        .map((argument) => readScore(argument, 'ERR weight value is not a float'));
      i += sets.length;
    } else if (option === 'AGGREGATE' && how !== differenceOf && i + 1 < args.length) {
      const given = optionName(args[++i]);
      if (!Object.hasOwn(AGGREGATES, given)) throw new Refused(SYNTAX);
      aggregate = given as keyof typeof AGGREGATES;
    } else if (option === 'WITHSCORES' && at === 1) withScores = true;
    else throw new Refused(SYNTAX);
  }
  const sources = sets.map((set, i) => ({ set, weight: weights[i] ?? 1 }));
  // Smallest set first, as in Redis. The order of additions matters, because infinities of both signs add up to 0.
  if (how !== differenceOf) sources.sort((left, right) => bySize(left.set, right.set));
  const combining = how(store, sources, AGGREGATES[aggregate]);
  function* work(): Rest<RespValue> {
    const members = yield* combining;
    if (at === 1) return membersAndScores(members.toSorted(compareEdges), withScores);
    // Sorting has no steps, and only helps a storage that is slow to seek.
    return yield* storeMembers(store, args[1] as Buffer, store.seeksQuickly ? members : members.toSorted(compareEdges));
  }
  if (at === 1) return inStepsIfLong(store, work());
  return inSteps(store, how === unionOf ? totalSize(sets) : (sources[0] as Source).set.size, work());
}

function combined(how: Combine): Run {
  return (store, args) => combine(store, args, 1, how);
}

function stored(how: Combine): Run {
  return (store, args) => combine(store, args, 2, how);
}

/** ZINTERCARD numkeys key … [LIMIT limit]. */
const zintercard: Run = (store, args) => {
  const sets = setsAt(store, args, 1);
  const limit = lastCount(args, 2 + sets.length, 'LIMIT') || Infinity;
  return inStepsIfLong(store, countUpTo(intersection(sets.sort(bySize), limit), limit));
};

const { reads, stores } = collectionSpecs('zset');
const READS = { ...COUNTED_KEYS, flags: ['readonly', 'movablekeys'] } as const;
const STORES: Partial<DataCommand> = {
  flags: ['write', 'denyoom', 'movablekeys'],
  findKeys: (args) => [args[1] as Buffer, ...numberedKeys(args, 2)],
};

export const SORTED_SET_ALGEBRA_COMMANDS: readonly DataCommand[] = [
  reads('zunion', -3, combined(unionOf), READS),
  reads('zinter', -3, combined(intersectionOf), READS),
  reads('zdiff', -3, combined(differenceOf), READS),
  reads('zintercard', -3, zintercard, READS),
  stores('zunionstore', -4, stored(unionOf), STORES),
  stores('zinterstore', -4, stored(intersectionOf), STORES),
  stores('zdiffstore', -4, stored(differenceOf), STORES),
];
