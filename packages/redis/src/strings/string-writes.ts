/** SET SETEX PSETEX SETNX GETSET GETDEL GETEX MSETNX DELIFEQ. */
import { inSteps, READS_PER_ITEM } from '../long-work.ts';
import { refuse, SYNTAX, unlessRefused, wrongArity } from '../errors.ts';
import { failure, OK, type RespValue } from '../resp/value.ts';
import {
  lifetime,
  readValueOptions,
  TIME_UNITS,
  type TimeUnit,
  type ValueOptions,
} from '../arguments/expiry-options.ts';
import type { DataCommand, KeyFlag, KeyOperation, Read, Run } from '../command.ts';
import { noElements, operationFamily, runFamily } from '../command.ts';
import { spells } from '../arguments/arguments.ts';
import { NEVER_MS, type SetOptions, type Store, type WriteResult, type Rest } from '../store.ts';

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
): SetOptions & { readonly expected: Buffer | undefined } {
  const { condition, expected, get, time, flag } = readValueOptions(args, 'SET') ?? refuse(failure(SYNTAX));
  const deadline = flag === 'KEEPTTL' ? 'keep' : time && lifetime(time.amount, time.unit, clock.livesFromMs(), 'set');
  return { condition, expected, deadline, returnsOld: get };
}

/** The options of SET, if the word is among them. It may still be the value of another option. */
function optionsWith(args: readonly Buffer[], word: string): ValueOptions | undefined {
  for (let i = 3; i < args.length; i++) if (spells(args[i] as Buffer, word)) return readValueOptions(args, 'SET');
  return undefined;
}

const setIfEqual: Run = (store, args) => {
  const { expected, deadline, returnsOld } = readSetOptions(args, store);
  const old = store.stringOf(args[1] as Buffer);
  const isEqual = old !== undefined && expected?.equals(old) === true;
  if (isEqual) store.write.set(args[1] as Buffer, args[2] as Buffer, { deadline });
  return returnsOld ? (old ?? null) : isEqual ? OK : null;
};

const deleteIfEqual: Run = (store, args) => {
  const old = store.stringOf(args[1] as Buffer);
  return Number(old !== undefined && (args[2] as Buffer).equals(old) && store.delete(args[1] as Buffer));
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
  return inSteps(store, args.length / 2, setAllIfNew(store, args));
};

function* setAllIfNew(store: Store, args: readonly Buffer[]): Rest<number> {
  for (let i = 1; i < args.length; i += 2) {
    if (store.typeOf(args[i] as Buffer) !== undefined) return 0;
    yield 1 / READS_PER_ITEM;
  }
  for (let i = 1; i < args.length; i += 2) {
    store.write.set(args[i] as Buffer, args[i + 1] as Buffer);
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
    variant: compares('set', -3, setIfEqual, {
      ...SET_KEYS,
      appliesTo: (args) => optionsWith(args, 'ifeq')?.expected !== undefined,
    }),
  }),
  compares('delifeq', 3, deleteIfEqual, { flags: ['write', 'fast'], keyFlags: ['RM', 'delete'] }),
  writes('setex', 4, setWithTime('setex', TIME_UNITS.EX)),
  writes('psetex', 4, setWithTime('psetex', TIME_UNITS.PX)),
  fast('setnx', 3, setnx, { keyFlags: ['OW', 'insert'] }),
  fast('getset', 3, getset),
  fast('getdel', 2, getdel, { flags: ['write', 'fast'], keyFlags: ['RW', 'access', 'delete'] }),
  fast('getex', -2, getex, { flags: ['write', 'fast'], read: getexWithoutChange }),
  writesPairs('msetnx', -3, msetnx, {
    keyFlags: ['OW', 'insert'],
    findKeys: (args) => (args.length % 2 === 0 ? [] : args.filter((_, i) => i % 2 === 1)),
  }),
];
