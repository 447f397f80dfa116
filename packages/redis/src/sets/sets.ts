/** Sets: SADD and its family. */

import { checkedKeys, countOf, firstsOf, lastCount } from '../arguments/arguments.ts';
import { collectionSpecs, oneByOne } from '../collections/collection-specs.ts';
import { inSetOrder } from '../collections/compact-order.ts';
import { scanElements } from '../collections/element-scan.ts';
import { drawnFrom, randomElements } from '../collections/random-members.ts';
import { bySize, countUpTo, difference, intersection } from '../collections/set-algebra.ts';
import { allAfterKey, COUNTED_KEYS, type DataCommand, type Lookup, type Run } from '../command.ts';
import { Refused, SYNTAX } from '../errors.ts';
import { gathered, inSteps, inStepsIfLong, READS_PER_ITEM, totalSize, WHOLE } from '../long-work.ts';
import { NOTHING, type RespValue, setOf } from '../resp/value.ts';
import type { Hash, Members, Rest, Store } from '../store.ts';

function setAt(store: Store, key: Buffer | undefined): Hash {
  return store.collection(key as Buffer, 'set');
}

const sadd: Run = (store, args) => {
  const set = setAt(store, args[1]);
  // An existing member is written again, so that a remove that has not seen this add does not remove it.
  return args.slice(2).filter((member) => set.put(member, NOTHING)).length;
};

const sismember: Lookup = (reader, args) =>
  Number(reader.collection(args[1] as Buffer, 'set').get(args[2] as Buffer) !== undefined);

const smismember: Lookup = (reader, args) => {
  const set = reader.collection(args[1] as Buffer, 'set');
  return args.slice(2).map((member) => Number(set.get(member) !== undefined));
};

const spop: Run = (store, args) => {
  if (args.length > 3) throw new Refused(SYNTAX);
  const [, key, argument] = args;
  const count = argument === undefined ? 1 : countOf(argument);
  const set = setAt(store, key);
  set.mayRemove(count);
  const popped = store.gather(drawnFrom(set, count)).map(({ name }) => name);
  set.removeAll(popped);
  return argument === undefined ? (popped[0] ?? null) : setOf(popped);
};

const smove: Run = (store, args) => {
  const [, from, to, member] = args as readonly [Buffer, Buffer, Buffer, Buffer];
  const source = setAt(store, from);
  if (source.size === 0) return 0;
  const target = setAt(store, to);
  if (!source.has(member)) return 0;
  if (from.equals(to)) return 1;
  source.remove(member);
  if (!target.has(member)) target.put(member, NOTHING);
  return 1;
};

const sscan: Run = (store, args) => scanElements(setAt(store, args[1]), args);

export function union(sets: readonly (readonly Buffer[])[]): readonly Buffer[] {
  return inSetOrder(sets.flat().filter(firstsOf()));
}

/** The resulting members of the sets. Undefined stands for one that is left out. */
type Combine = (sets: readonly Members[]) => Iterable<Buffer | undefined>;

function* unionOf(sets: readonly Members[]): Generator<Buffer | undefined> {
  const isFirst = firstsOf();
  sets[0]?.limits.mayGather?.(totalSize(sets));
  for (const set of sets) {
    const gathering = gathered(set.limits, set.members(WHOLE));
    let step = gathering.next();
    for (; !step.done; step = gathering.next()) yield undefined;
    for (const { name } of step.value) yield isFirst(name) ? name : undefined;
  }
}

function* intersectionOf(sets: readonly Members[]): Generator<Buffer | undefined> {
  for (const found of intersection(sets.toSorted(bySize))) yield found?.[0]?.name;
}

function* differenceOf(sets: readonly Members[]): Generator<Buffer | undefined> {
  for (const member of difference(sets)) yield member?.name;
}

function setsAt(store: Store, keys: readonly Buffer[]): readonly Members[] {
  return keys.map((key) => setAt(store, key));
}

/** `unionOf` has counted the members towards the limits. */
function* united(sets: Parameters<Combine>[0]): Rest<RespValue> {
  const members: Buffer[] = [];
  for (const member of unionOf(sets)) {
    if (member !== undefined) members.push(member);
    yield 1 / READS_PER_ITEM;
  }
  return setOf(inSetOrder(members));
}

const sunion: Run = (store, args) => inStepsIfLong(store, united(setsAt(store, args.slice(1))));

function* storeAll(store: Store, key: Buffer, found: Iterable<Buffer | undefined>): Rest<number> {
  const members: Buffer[] = [];
  for (const member of found) {
    yield 1 / READS_PER_ITEM;
    if (member === undefined) continue;
    store.budget.borrow(member.length);
    store.mayChange(members.push(member));
  }
  store.delete(key);
  const target = setAt(store, key);
  if (target.putAll !== undefined) return yield* target.putAll(asElements(members));
  for (const member of members) {
    target.put(member, NOTHING);
    yield 1;
  }
  return members.length;
}

function* asElements(members: readonly Buffer[]): Generator<Record<'name' | 'value', Buffer>> {
  for (const name of members) yield { name, value: NOTHING };
}

function stored(combine: Combine): Run {
  return (store, args) => {
    const sets = setsAt(store, args.slice(2));
    const walked = combine === unionOf ? sets : (combine === differenceOf ? sets : sets.toSorted(bySize)).slice(0, 1);
    return inSteps(store, totalSize(walked), storeAll(store, args[1] as Buffer, combine(sets)));
  };
}

function combined(combine: Combine): Run {
  function* work(store: Store, keys: readonly Buffer[]): Rest<RespValue> {
    return setOf(inSetOrder(yield* gathered(store, combine(setsAt(store, keys)))));
  }
  return (store, args) => inStepsIfLong(store, work(store, args.slice(1)));
}

/** SINTERCARD numkeys key … [LIMIT limit]. Throws Refused. */
export function readCardinality(args: readonly Buffer[]): { readonly keys: readonly Buffer[]; readonly limit: number } {
  const keys = checkedKeys(args, "ERR Number of keys can't be greater than number of args");
  return { keys, limit: lastCount(args, 2 + keys.length, 'LIMIT') || Infinity };
}

const sintercard: Run = (store, args) => {
  const { keys, limit } = readCardinality(args);
  return inStepsIfLong(store, countUpTo(intersection(setsAt(store, keys).toSorted(bySize), limit), limit));
};

const { adds, looksUp, readAll, reads, removeNamed, size, stores, takes } = collectionSpecs('set');

export const SET_COMMANDS: readonly DataCommand[] = [
  adds('sadd', -3, sadd, { keyFlags: ['RW', 'insert'], elementsOf: allAfterKey, steps: oneByOne }),
  removeNamed('srem'),
  size('scard'),
  readAll('smembers', 'set', 'names'),
  reads('srandmember', -2, randomElements('set')),
  reads('sscan', -3, sscan),
  takes('spop', -2, spop, { pop: {} }),
  takes('smove', 4, smove, { lastKey: 2 }),
  stores('sunionstore', -3, stored(unionOf), { lastKey: -1 }),
  stores('sinterstore', -3, stored(intersectionOf), { lastKey: -1 }),
  stores('sdiffstore', -3, stored(differenceOf), { lastKey: -1 }),
  looksUp('sismember', 3, sismember, { keyFlags: ['RO'] }),
  looksUp('smismember', -3, smismember),
  reads('sunion', -2, sunion, { lastKey: -1 }),
  reads('sinter', -2, combined(intersectionOf), { lastKey: -1 }),
  reads('sdiff', -2, combined(differenceOf), { lastKey: -1 }),
  reads('sintercard', -3, sintercard, { ...COUNTED_KEYS, flags: ['readonly', 'movablekeys'] }),
];
