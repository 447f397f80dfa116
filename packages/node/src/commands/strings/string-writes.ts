/** SET SETEX PSETEX SETNX GETSET GETDEL GETEX MSETNX: one key, looked at and written in one operation at its coordinator. */
import { FOREVER_MS, type OperationResult, type PutOperation, type WriteOperation } from '@kvd/replication';
import { OK, type RespValue } from '../../resp/value.ts';
import { Refused } from '../../shard/transaction-limits.ts';
import type { Run } from '../../shard/transaction.ts';
import { atCoordinator } from '../execution/at-coordinator.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { lifetime, readValueOptions, TIME_UNITS, type TimeUnit, type ValueOptions } from '../common/expiry-options.ts';
import { keyProblem, operate, readValue, sizeProblem, withConsistency } from '../common/records.ts';
import { SYNTAX_ERROR } from '../common/reply-errors.ts';

function set(call: Call): void {
  const [, key, value] = call.args as readonly [Buffer, Buffer, Buffer];
  if (call.args.length === 3) return put(call, key, blind(value), () => OK);
  const options = readValueOptions(call.args, 'SET');
  if (options === undefined) return call.reply(SYNTAX_ERROR);
  const operation = putOperation(call, value, options);
  if ('refusal' in operation) return call.reply(operation.refusal);
  put(call, key, operation, ({ applied, value: old }) => (options.get ? (old ?? null) : applied ? OK : null));
}

function plain(value: Buffer): PutOperation {
  return { type: 'put', value, supersedes: 'held' };
}

/** A put that does not return the old value, so that value need not be sent between nodes. */
function blind(value: Buffer): PutOperation {
  return { type: 'put', value, supersedes: 'held', answer: 'presence' };
}

function putOperation(
  call: Call,
  value: Buffer,
  options: ValueOptions,
): PutOperation | { readonly refusal: RespValue } {
  const { condition, time, word } = options;
  const operation = { ...(options.get ? plain(value) : blind(value)), ...(condition !== undefined && { condition }) };
  if (word === 'KEEPTTL') return { ...operation, deadline: 'keep' };
  if (time === undefined) return operation;
  const deadline = lifetime(time.word, time.unit, call.services.livesFromMs(), 'set');
  return 'refusal' in deadline ? deadline : { ...operation, deadline: deadline.atMs };
}

/** SETEX and PSETEX: key, time, value. */
function setWithTime(name: 'setex' | 'psetex', unit: TimeUnit): (call: Call) => void {
  return (call) => {
    const [, key, time, value] = call.args as readonly [Buffer, Buffer, Buffer, Buffer];
    const deadline = lifetime(time, unit, call.services.livesFromMs(), name);
    if ('refusal' in deadline) return call.reply(deadline.refusal);
    put(call, key, { ...blind(value), deadline: deadline.atMs }, () => OK);
  };
}

const setex = setWithTime('setex', TIME_UNITS.EX);
const psetex = setWithTime('psetex', TIME_UNITS.PX);

function setnx(call: Call): void {
  const [, key, value] = call.args as readonly [Buffer, Buffer, Buffer];
  put(call, key, { ...blind(value), condition: 'absent' }, ({ applied }) => (applied ? 1 : 0));
}

function getset(call: Call): void {
  const [, key, value] = call.args as readonly [Buffer, Buffer, Buffer];
  put(call, key, plain(value), ({ value: old }) => old ?? null);
}

function getdel(call: Call): void {
  change(call, { type: 'delete', supersedes: 'held' });
}

/** Without options it is GET. A time that makes no sense is an error only where there is a value, as in Redis. */
function getex(call: Call): void {
  const options = readValueOptions(call.args, 'GETEX');
  if (options === undefined) return call.reply(SYNTAX_ERROR);
  const { time, word } = options;
  if (word === 'PERSIST') return change(call, { type: 'expire', atMs: FOREVER_MS });
  if (time === undefined) return unlessAbsent(call, (value) => value);
  const deadline = lifetime(time.word, time.unit, call.services.livesFromMs(), 'getex');
  if ('refusal' in deadline) return unlessAbsent(call, () => deadline.refusal);
  change(call, { type: 'expire', atMs: deadline.atMs });
}

function unlessAbsent(call: Call, reply: (value: Uint8Array) => RespValue): void {
  const key = call.args[1] as Buffer;
  withConsistency(call, key, (consistency) =>
    readValue(call, consistency, key, (value, failed) =>
      call.reply(failed ?? (value === undefined ? null : reply(value))),
    ),
  );
}

/** Answers with the value that was there before. */
function change(call: Call, operation: WriteOperation): void {
  const key = call.args[1] as Buffer;
  const problem = keyProblem(key);
  if (problem !== undefined) return call.reply(problem);
  withConsistency(call, key, (consistency) =>
    operate(call, consistency, key, operation, (result, failed) => call.reply(failed ?? result?.value ?? null)),
  );
}

/** All keys or none: they must be in one slot. */
const msetnx: Run = (transaction, args) => {
  if (args.length % 2 === 0) throw new Refused("ERR wrong number of arguments for 'msetnx' command");
  const keys = args.filter((_, i) => i % 2 === 1);
  if (keys.some((key) => transaction.typeOf(key) !== undefined)) return 0;
  for (const [i, key] of keys.entries()) transaction.change(key, blind(args[2 * i + 2] as Buffer));
  return 1;
};

function put(call: Call, key: Buffer, operation: PutOperation, reply: (result: OperationResult) => RespValue): void {
  const problem = sizeProblem(call, key, operation.value);
  if (problem !== undefined) return call.reply(problem);
  withConsistency(call, key, (consistency) =>
    operate(call, consistency, key, operation, (result, failed) =>
      call.reply(failed ?? reply(result as OperationResult)),
    ),
  );
}

const STRING = { firstKey: 1, lastKey: 1, keyStep: 1, group: 'string' } as const;

export const SET_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'set',
    arity: -3,
    flags: ['write', 'denyoom'],
    ...STRING,
    keyFlags: ['RW', 'access', 'update', 'variable_flags'],
    keyFlagsOf: (args) =>
      args.slice(3).some((word) => word.toString('latin1', 0, 4).toUpperCase() === 'GET')
        ? ['RW', 'access', 'update']
        : ['OW', 'update'],
    streamed: true,
    handler: set,
  },
  {
    name: 'setex',
    arity: 4,
    flags: ['write', 'denyoom'],
    ...STRING,
    keyFlags: ['OW', 'update'],
    streamed: true,
    handler: setex,
  },
  {
    name: 'psetex',
    arity: 4,
    flags: ['write', 'denyoom'],
    ...STRING,
    keyFlags: ['OW', 'update'],
    streamed: true,
    handler: psetex,
  },
  {
    name: 'setnx',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    ...STRING,
    keyFlags: ['OW', 'insert'],
    streamed: true,
    handler: setnx,
  },
  {
    name: 'getset',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    ...STRING,
    keyFlags: ['RW', 'access', 'update'],
    streamed: true,
    handler: getset,
  },
  {
    name: 'getdel',
    arity: 2,
    flags: ['write', 'fast'],
    ...STRING,
    keyFlags: ['RW', 'access', 'delete'],
    streamed: true,
    handler: getdel,
  },
  {
    name: 'getex',
    arity: -2,
    flags: ['write', 'fast'],
    ...STRING,
    keyFlags: ['RW', 'access', 'update'],
    handler: getex,
  },
  atCoordinator({
    name: 'msetnx',
    arity: -3,
    flags: ['write', 'denyoom'],
    ...STRING,
    lastKey: -1,
    keyStep: 2,
    keyFlags: ['OW', 'insert'],
    findKeys: (args) => (args.length % 2 === 0 ? [] : args.filter((_, i) => i % 2 === 1)),
    elementsOf: () => [],
    run: msetnx,
  }),
];
