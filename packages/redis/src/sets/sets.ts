/** Sets: SADD and its family. */
import { Refused, SYNTAX } from '../errors.ts';
import { NOTHING, setOf } from '../resp/value.ts';
import type { Element, Hash, Store } from '../store.ts';
import { allAfterKey, COUNTED_KEYS, type DataCommand, type Lookup, type Run } from '../command.ts';
import { collectionSpecs, oneByOne } from '../collections/collection-specs.ts';
import { inSetOrder } from '../collections/compact-order.ts';
import { drawnFrom, randomElements } from '../collections/random-members.ts';
import { checkedKeys, countOf, firstsOf, lastCount } from '../arguments/arguments.ts';
import { scanElements } from '../collections/element-scan.ts';
import { bySize, countUpTo, difference, intersection } from '../collections/set-algebra.ts';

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

/** The resulting members of the sets. */
type Combine = (store: Store, keys: readonly Buffer[]) => Iterable<Buffer>;

const unionOf: Combine = (store, keys) =>
  union(keys.map((key) => store.gather(setAt(store, key).members()).map(({ name }) => name)));

function* intersectionOf(store: Store, keys: readonly Buffer[]): Generator<Buffer> {
  for (const [member] of intersection(keys.map((key) => setAt(store, key)).sort(bySize)))
    yield (member as Element).name;
}

function* differenceOf(store: Store, keys: readonly Buffer[]): Generator<Buffer> {
  for (const { name } of difference(keys.map((key) => setAt(store, key)))) yield name;
}

function stored(combine: Combine): Run {
  return (store, args) => {
    const members: Buffer[] = [];
    for (const member of combine(store, args.slice(2))) {
      store.budget.borrow(member.length);
      store.mayChange(members.push(member));
    }
    store.delete(args[1] as Buffer);
    const target = setAt(store, args[1]);
    for (const member of members) target.put(member, NOTHING);
    return members.length;
  };
}

function combined(combine: Combine): Run {
  return (store, args) => setOf(inSetOrder(store.gather(combine(store, args.slice(1)))));
}

/** SINTERCARD numkeys key … [LIMIT limit]. Throws Refused. */
export function readCardinality(args: readonly Buffer[]): { readonly keys: readonly Buffer[]; readonly limit: number } {
  const keys = checkedKeys(args, "ERR Number of keys can't be greater than number of args");
  return { keys, limit: lastCount(args, 2 + keys.length, 'LIMIT') || Infinity };
}

const sintercard: Run = (store, args) => {
  const { keys, limit } = readCardinality(args);
  return countUpTo(intersectionOf(store, keys), limit);
};

const { adds, looksUp, readAll, reads, removeNamed, size, stores, takes } = collectionSpecs('set');

export const SET_COMMANDS: readonly DataCommand[] = [
  adds('sadd', -3, sadd, { keyFlags: ['RW', 'insert'], elementsOf: allAfterKey, steps: oneByOne }),
  removeNamed('srem'),
  size('scard'),
  readAll('smembers', 'set', ({ name }) => [name]),
  reads('srandmember', -2, randomElements('set')),
  reads('sscan', -3, sscan),
  takes('spop', -2, spop, { pop: {} }),
  takes('smove', 4, smove, { lastKey: 2 }),
  stores('sunionstore', -3, stored(unionOf), { lastKey: -1 }),
  stores('sinterstore', -3, stored(intersectionOf), { lastKey: -1 }),
  stores('sdiffstore', -3, stored(differenceOf), { lastKey: -1 }),
  looksUp('sismember', 3, sismember, { keyFlags: ['RO'] }),
  looksUp('smismember', -3, smismember),
  reads('sunion', -2, (store, args) => setOf([...unionOf(store, args.slice(1))]), { lastKey: -1 }),
  reads('sinter', -2, combined(intersectionOf), { lastKey: -1 }),
  reads('sdiff', -2, combined(differenceOf), { lastKey: -1 }),
  reads('sintercard', -3, sintercard, { ...COUNTED_KEYS, flags: ['readonly', 'movablekeys'] }),
];
