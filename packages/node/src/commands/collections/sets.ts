/** Sets: SADD and its family. An add wins over a remove that has not seen it. */
import { Buffer } from 'node:buffer';
import { INT64_MAX, readInt64 } from '../../resp/decimal.ts';
import { setOf } from '../../resp/value.ts';
import { inSlices } from '../../shard/long-read.ts';
import type { Collection, Element } from '../../shard/collection.ts';
import { Refused } from '../../shard/transaction-limits.ts';
import type { Lookup, Run, Transaction } from '../../shard/transaction.ts';
import { atCoordinator } from '../execution/at-coordinator.ts';
import { lookUpAtEntry } from '../execution/at-entry.ts';
import { allAfterKey, type CommandSpec } from '../command-spec.ts';
import { oneByOne } from './hashes.ts';
import { positive } from './lists.ts';
import { drawnFrom, tellDrawn } from './random-members.ts';
import { checkNumber, inOneSlotOr, numberedKeys, overKeys } from '../execution/over-keys.ts';
import { scanElements } from './element-scan.ts';
import { firstsOf } from '../common/records.ts';
import { bySize, countUpTo, difference, intersection, limitAt } from './set-algebra.ts';
import { type Filter, filterAcrossSlots } from './sets-across-slots.ts';
import { NOT_AN_INTEGER, SYNTAX } from '../common/refusals.ts';
import { replyOfError } from '../common/reply-errors.ts';

const NOTHING = Buffer.alloc(0);

function setAt(transaction: Transaction, key: Buffer | undefined): Collection {
  return transaction.collection(key as Buffer, 'set');
}

const sadd: Run = (transaction, args) => {
  const set = setAt(transaction, args[1]);
  // An existing member is written again, so that a remove that has not seen this add does not remove it.
  return args.slice(2).filter((member) => set.put(member, NOTHING)).length;
};

const srem: Run = (transaction, args) => {
  const set = setAt(transaction, args[1]);
  return args.slice(2).filter((member) => set.remove(member)).length;
};

const sismember: Lookup = (reader, args) =>
  Number(reader.collection(args[1] as Buffer, 'set').get(args[2] as Buffer) !== undefined);

const smismember: Lookup = (reader, args) => {
  const set = reader.collection(args[1] as Buffer, 'set');
  return args.slice(2).map((member) => Number(set.get(member) !== undefined));
};

const scard: Run = (transaction, args) => setAt(transaction, args[1]).size;

const smembers: Run = (transaction, args) => {
  const set = setAt(transaction, args[1]);
  return inSlices(set, {
    shape: 'set',
    tell: ({ name }) => [name],
    items: () => set.elements(),
    count: set.certainSize,
  });
};

const spop: Run = (transaction, args) => {
  if (args.length > 3) throw new Refused(SYNTAX);
  const [, key, word] = args;
  const count = word === undefined ? 1 : positive(word);
  const set = setAt(transaction, key);
  set.mayRemove(count);
  const popped = transaction.gather(drawnFrom(transaction, set, count)).map(({ name }) => name);
  set.removeAll(popped);
  return word === undefined ? (popped[0] ?? null) : setOf(popped);
};

const srandmember: Run = (transaction, args) => {
  if (args.length > 3) throw new Refused(SYNTAX);
  const set = setAt(transaction, args[1]);
  if (args[2] === undefined) return [...drawnFrom(transaction, set, 1)][0]?.name ?? null;
  const count = readInt64(args[2]);
  if (count === undefined) throw new Refused(NOT_AN_INTEGER);
  if (count < -INT64_MAX) throw new Refused('ERR value is out of range');
  return tellDrawn(transaction, set, Number(count), { shape: 'array', tell: ({ name }) => [name] });
};

const smove: Run = (transaction, args) => {
  const [, from, to, member] = args as readonly [Buffer, Buffer, Buffer, Buffer];
  const source = setAt(transaction, from);
  if (source.size === 0) return 0;
  const target = setAt(transaction, to);
  if (!source.has(member)) return 0;
  if (from.equals(to)) return 1;
  source.remove(member);
  if (!target.has(member)) target.put(member, NOTHING);
  return 1;
};

const sscan: Run = (transaction, args) => scanElements(setAt(transaction, args[1]), args);

function union(sets: readonly (readonly Buffer[])[]): readonly Buffer[] {
  return sets.flat().filter(firstsOf());
}

/** The resulting members of sets in one slot. */
type Combine = (transaction: Transaction, keys: readonly Buffer[]) => Iterable<Buffer>;

const unionOf: Combine = (transaction, keys) =>
  union(keys.map((key) => transaction.gather(setAt(transaction, key).elements()).map(({ name }) => name)));

function* intersectionOf(transaction: Transaction, keys: readonly Buffer[]): Generator<Buffer> {
  for (const [member] of intersection(keys.map((key) => setAt(transaction, key)).sort(bySize)))
    yield (member as Element).name;
}

function* differenceOf(transaction: Transaction, keys: readonly Buffer[]): Generator<Buffer> {
  for (const { name } of difference(keys.map((key) => setAt(transaction, key)))) yield name;
}

function stored(combine: Combine): Run {
  return (transaction, args) => {
    const members: Buffer[] = [];
    for (const member of combine(transaction, args.slice(2))) {
      transaction.budget.borrow(member.length);
      transaction.mayChange(members.push(member));
    }
    transaction.delete(args[1] as Buffer);
    const target = setAt(transaction, args[1]);
    for (const member of members) target.put(member, NOTHING);
    return members.length;
  };
}

/** SINTER and SDIFF. */
function filtered(combine: Combine, filter: Filter): Pick<CommandSpec, 'handler' | 'run'> {
  return {
    run: (transaction, args) => setOf(transaction.gather(combine(transaction, args.slice(1)))),
    handler: inOneSlotOr(behind, (call) => filterAcrossSlots(call, behind(call.args), filter)),
  };
}

/** SINTERCARD numkeys key … [LIMIT limit]. Throws Refused. */
function readCardinality(args: readonly Buffer[]): { readonly keys: readonly Buffer[]; readonly limit: number } {
  checkNumber(args, 1, "ERR Number of keys can't be greater than number of args");
  const keys = numberedKeys(args, 1);
  return { keys, limit: limitAt(args, 2 + keys.length) };
}

const countedKeys = (args: readonly Buffer[]): readonly Buffer[] => numberedKeys(args, 1);

const SINTERCARD: Pick<CommandSpec, 'handler' | 'run'> = {
  run: (transaction, args) => {
    const { keys, limit } = readCardinality(args);
    return countUpTo(intersectionOf(transaction, keys), limit);
  },
  handler: inOneSlotOr(countedKeys, (call) => {
    let wanted: ReturnType<typeof readCardinality>;
    try {
      wanted = readCardinality(call.args);
    } catch (error) {
      return call.reply(replyOfError(error));
    }
    filterAcrossSlots(call, wanted.keys, { isIntersection: true, countLimit: wanted.limit });
  }),
};

const SMEMBERS = Buffer.from('SMEMBERS');

const SET = { firstKey: 1, lastKey: 1, keyStep: 1, group: 'set' } as const;
const READS = { ...SET, flags: ['readonly', 'fast'], keyFlags: ['RO'] } as const;
const READS_ALL = { ...SET, flags: ['readonly'], keyFlags: ['RO', 'access'] } as const;
const TAKES = { ...SET, flags: ['write', 'fast'], keyFlags: ['RW', 'access', 'delete'] } as const;
const ALL_KEYS = { firstKey: 1, lastKey: -1, keyStep: 1, group: 'set' } as const;
const COMBINES = { arity: -2, ...ALL_KEYS, flags: ['readonly'], keyFlags: ['RO', 'access'] } as const;
const STORES = { arity: -3, ...ALL_KEYS, flags: ['write', 'denyoom'], keyFlags: ['OW', 'update'] } as const;
const behind = (args: readonly Buffer[]): readonly Buffer[] => args.slice(1);

export const SET_TYPE_COMMANDS: readonly CommandSpec[] = [
  ...[
    {
      name: 'sadd',
      arity: -3,
      ...SET,
      flags: ['write', 'denyoom', 'fast'],
      keyFlags: ['RW', 'insert'],
      elementsOf: allAfterKey,
      steps: oneByOne,
      run: sadd,
    } as const,
    { name: 'srem', arity: -3, ...TAKES, keyFlags: ['RW', 'delete'], steps: oneByOne, run: srem } as const,
    { name: 'scard', arity: 2, ...READS, run: scard } as const,
    { name: 'smembers', arity: 2, ...READS_ALL, run: smembers } as const,
    { name: 'spop', arity: -2, ...TAKES, pop: {}, run: spop } as const,
    { name: 'srandmember', arity: -2, ...READS_ALL, run: srandmember } as const,
    { name: 'smove', arity: 4, ...TAKES, lastKey: 2, run: smove } as const,
    { name: 'sscan', arity: -3, ...READS_ALL, run: sscan } as const,
    { name: 'sunionstore', ...STORES, run: stored(unionOf) } as const,
    { name: 'sinterstore', ...STORES, run: stored(intersectionOf) } as const,
    { name: 'sdiffstore', ...STORES, run: stored(differenceOf) } as const,
  ].map(atCoordinator),
  lookUpAtEntry({ name: 'sismember', arity: 3, ...READS, elementsOf: allAfterKey, run: sismember }),
  lookUpAtEntry({ name: 'smismember', arity: -3, ...READS, elementsOf: allAfterKey, run: smismember }),
  {
    name: 'sunion',
    ...COMBINES,
    ...overKeys(
      (key) => [SMEMBERS, key],
      behind,
      (sets) => setOf(union(sets)),
    ),
  },
  { name: 'sinter', ...COMBINES, ...filtered(intersectionOf, { isIntersection: true }) },
  { name: 'sdiff', ...COMBINES, ...filtered(differenceOf, { isIntersection: false }) },
  {
    name: 'sintercard',
    arity: -3,
    group: 'set',
    flags: ['readonly', 'movablekeys'],
    keyFlags: ['RO', 'access'],
    findKeys: countedKeys,
    ...SINTERCARD,
  },
];
