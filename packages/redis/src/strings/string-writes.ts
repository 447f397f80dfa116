/** SET SETEX PSETEX SETNX GETSET GETDEL GETEX MSETNX MSETEX. */

import { countOf, spells } from '../arguments/arguments.ts';
import {
  type Comparison,
  lifetime,
  readValueOptions,
  TIME_UNITS,
  type TimeUnit,
  type ValueOptions,
} from '../arguments/expiry-options.ts';
import {
  COUNTED_KEYS,
  type DataCommand,
  type KeyFlag,
  type KeyOperation,
  noElements,
  operationFamily,
  type Read,
  type Run,
  runFamily,
} from '../command.ts';
import { refuse, SYNTAX, unlessRefused, wrongArity } from '../errors.ts';
import { inSteps, READS_PER_ITEM } from '../long-work.ts';
import { failure, OK, type RespValue } from '../resp/value.ts';
import { NEVER_MS, type Rest, type SetOptions, type Store, type WriteResult } from '../store.ts';
import { comparisonHolds } from './comparisons.ts';

const oldValue = ({ value }: WriteResult): RespValue => value ?? null;

const set: KeyOperation = {
  write: (writer, args, clock) => {
    if (args.length === 3) return writer.set(args[1], args[2] as Buffer);
    return writer.set(args[1], args[2] as Buffer, readSetOptions(args, clock));
  },
  reply: (result, args) => (optionsWith(args, 'get')?.get ? oldValue(result) : result.applied ? OK : null),
};

function readSetOptions(
  args: readonly Buffer[],
  clock: Pick<Store, 'livesFromMs'>,
): SetOptions & Pick<ValueOptions, 'comparison'> {
  const { condition, comparison, get, time, flag } = readValueOptions(args, 'SET') ?? refuse(failure(SYNTAX));
  const deadline = flag === 'KEEPTTL' ? 'keep' : time && lifetime(time.amount, time.unit, clock.livesFromMs(), 'set');
  return { condition, comparison, deadline, returnsOld: get };
}

/** The options of SET, if the word is among them. It may still be the value of another option. */
function optionsWith(args: readonly Buffer[], word: string): ValueOptions | undefined {
  for (let i = 3; i < args.length; i++) if (spells(args[i] as Buffer, word)) return readValueOptions(args, 'SET');
  return undefined;
}

function hasComparison(args: readonly Buffer[]): boolean {
  for (let i = 3; i < args.length; i++)
    if (mayBeComparison(args[i] as Buffer)) return readValueOptions(args, 'SET')?.comparison !== undefined;
  return false;
}

/** No other option of SET begins with an I. */
function mayBeComparison(argument: Buffer): boolean {
  return argument[0] === 0x49 || argument[0] === 0x69;
}

const compareAndSet: Run = (store, args) => {
  const { comparison, deadline, returnsOld } = readSetOptions(args, store);
  const old = store.stringOf(args[1] as Buffer);
  const holds = comparisonHolds(comparison as Comparison, old);
  if (holds) store.write.set(args[1] as Buffer, args[2] as Buffer, { deadline });
  return returnsOld ? (old ?? null) : holds ? OK : null;
};

/** SETEX and PSETEX. */
function setWithTime(name: string, unit: TimeUnit): KeyOperation {
  return {
    write: (writer, [, key, time, value], clock) =>
      writer.set(key, value as Buffer, { deadline: lifetime(time as Buffer, unit, clock.livesFromMs(), name) }),
    reply: () => OK,
  };
}

const setnx: KeyOperation = {
  write: (writer, args) => writer.set(args[1], args[2] as Buffer, { condition: 'absent' }),
  reply: ({ applied }) => Number(applied),
};

const getset: KeyOperation = {
  write: (writer, args) => writer.set(args[1], args[2] as Buffer, { returnsOld: true }),
  reply: oldValue,
};

const getdel: KeyOperation = { write: (writer, args) => writer.getAndDelete(args[1]), reply: oldValue };

const getex: KeyOperation = {
  write: (writer, args, clock) => {
    const { time, flag } = readValueOptions(args, 'GETEX') ?? refuse(failure(SYNTAX));
    const atMs = time && unlessRefused(() => lifetime(time.amount, time.unit, clock.livesFromMs(), 'getex'));
    return flag === 'PERSIST' || atMs !== undefined ? writer.getAndExpire(args[1], atMs ?? NEVER_MS) : undefined;
  },
  reply: oldValue,
};

/** GETEX without options is GET. An invalid time is an error only if there is a value, as in Redis. */
const getexWithoutChange: Read = (reader, args) => {
  const value = reader.stringOf(args[1] as Buffer);
  const time = readValueOptions(args, 'GETEX')?.time;
  if (value !== undefined && time !== undefined) lifetime(time.amount, time.unit, reader.nowMs, 'getex');
  return value ?? null;
};

/** All keys or none. */
const msetnx: Run = (store, args) => {
  if (args.length % 2 === 0) refuse(wrongArity('msetnx'));
  return inSteps(store, args.length / 2, setAll(store, { pairs: args.slice(1), condition: 'absent' }));
};

export interface ManySets extends Pick<SetOptions, 'condition' | 'deadline'> {
  /** Keys and values in turn. */
  readonly pairs: readonly Buffer[];
}

/** MSETEX count key value … [NX | XX] [EX seconds | … | KEEPTTL]. Throws Refused. */
export function readManySets(args: readonly Buffer[], clock: Pick<Store, 'livesFromMs'>): ManySets {
  const pairs = pairsOf(args);
  // The options follow the last pair as those of SET follow its only one.
  const options = readValueOptions(args.slice(pairs.length - 1), 'SET');
  if (options === undefined || options.get || options.comparison !== undefined) refuse(failure(SYNTAX));
  const { condition, time, flag } = options;
  return {
    pairs,
    condition,
    deadline: flag ? 'keep' : time && lifetime(time.amount, time.unit, clock.livesFromMs(), 'msetex'),
  };
}

function pairsOf(args: readonly Buffer[]): readonly Buffer[] {
  const end = 2 + 2 * countOf(args[1], 1n, 'ERR invalid numkeys value');
  return end > args.length ? refuse(failure('ERR wrong number of key-value pairs')) : args.slice(2, end);
}

const msetex: Run = (store, args) => inSteps(store, args.length / 2, setAll(store, readManySets(args, store)));

function* setAll(store: Store, { pairs, condition, deadline }: ManySets): Rest<number> {
  for (let i = 0; condition !== undefined && i < pairs.length; i += 2) {
    if ((store.typeOf(pairs[i] as Buffer) === undefined) !== (condition === 'absent')) return 0;
    yield 1 / READS_PER_ITEM;
  }
  for (let i = 0; i < pairs.length; i += 2) {
    store.write.set(pairs[i] as Buffer, pairs[i + 1] as Buffer, deadline === undefined ? undefined : { deadline });
    yield 1;
  }
  return 1;
}

function keyFlagsOfSet(args: readonly Buffer[]): readonly KeyFlag[] {
  return readValueOptions(args, 'SET')?.get ? ['RW', 'access', 'update'] : ['OW', 'update'];
}

const WRITES = { group: 'string', flags: ['write', 'denyoom'], keyFlags: ['OW', 'update'] } as const;
const writes = operationFamily(WRITES);
const fast = operationFamily({ ...WRITES, flags: ['write', 'denyoom', 'fast'], keyFlags: ['RW', 'access', 'update'] });
const compares = runFamily({ ...WRITES, elementsOf: noElements });
const SET_KEYS = { keyFlags: ['RW', 'access', 'update', 'variable_flags'], keyFlagsOf: keyFlagsOfSet } as const;
const writesPairs = runFamily({ ...WRITES, lastKey: -1, keyStep: 2, elementsOf: noElements });

export const STRING_WRITE_COMMANDS: readonly DataCommand[] = [
  writes('set', -3, set, {
    ...SET_KEYS,
    variant: compares('set', -3, compareAndSet, {
      ...SET_KEYS,
      appliesTo: hasComparison,
    }),
  }),
  writes('setex', 4, setWithTime('setex', TIME_UNITS.EX)),
  writes('psetex', 4, setWithTime('psetex', TIME_UNITS.PX)),
  fast('setnx', 3, setnx, { keyFlags: ['OW', 'insert'] }),
  fast('getset', 3, getset),
  fast('getdel', 2, getdel, { flags: ['write', 'fast'], keyFlags: ['RW', 'access', 'delete'] }),
  fast('getex', -2, getex, { flags: ['write', 'fast'], read: getexWithoutChange }),
  writesPairs('msetex', -4, msetex, {
    ...COUNTED_KEYS,
    flags: ['write', 'denyoom', 'movablekeys'],
    findKeys: (args) => unlessRefused(() => pairsOf(args).filter((_, i) => i % 2 === 0)) ?? [],
  }),
  writesPairs('msetnx', -3, msetnx, {
    keyFlags: ['OW', 'insert'],
    findKeys: (args) => (args.length % 2 === 0 ? [] : args.filter((_, i) => i % 2 === 1)),
  }),
];
