/**
 * INCR DECR INCRBY DECRBY INCRBYFLOAT APPEND SETRANGE: compute a new value from the old one, at the key's coordinator.
 */
import { Buffer } from 'node:buffer';
import type { OperationResult } from '@kvd/replication';
import { failure, type RespValue } from '../../resp/value.ts';
import { INT64_MIN } from '../../resp/decimal.ts';
import { type CommandSpec, type KeyOperation, ONE_KEY } from '../command-spec.ts';
import { NOT_A_FLOAT, OFFSET_OUT_OF_RANGE, refuse, TOO_LONG } from '../common/reply-errors.ts';
import { asOperation } from '../execution/as-operation.ts';
import { int64Of } from '../common/refusals.ts';

const WOULD_OVERFLOW = failure('ERR decrement would overflow');
/** The longest string of Redis (proto-max-bulk-len). */
const REDIS_BYTES_MAX = 512 * 1024 * 1024;

function adding(deltaOf: (args: readonly Buffer[]) => bigint): KeyOperation {
  return { parse: (args) => ({ type: 'add', delta: deltaOf(args) }), reply: integerOf };
}

function negativeAmountOf(args: readonly Buffer[]): bigint {
  const amount = int64Of(args[2]);
  return amount === INT64_MIN ? refuse(WOULD_OVERFLOW) : -amount;
}

/** Floats as Redis reads them, except hexadecimal ones: digits with a point and an exponent, or an infinity. */
const FLOAT = /^[+-]?(?:(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?)$/i;
/** Longer numbers are refused with the same error as text that is not a number. */
const FLOAT_BYTES_MAX = 256;

const incrbyfloat: KeyOperation = {
  parse: (args) => {
    const amount = args[2] as Buffer;
    const delta = amount.length > FLOAT_BYTES_MAX ? '' : amount.toString('latin1');
    return FLOAT.test(delta) ? { type: 'add-float', delta } : refuse(NOT_A_FLOAT);
  },
  reply: ({ value }) => value ?? null,
};

const append: KeyOperation = { parse: (args) => ({ type: 'append', value: args[2] as Buffer }), reply: integerOf };

const setrange: KeyOperation = {
  parse: (args) => {
    const [offset, value] = [Number(int64Of(args[2])), args[3] as Buffer];
    if (offset < 0) refuse(OFFSET_OUT_OF_RANGE);
    // With an empty value nothing is written, even if the offset lies behind the end of the string.
    if (value.length === 0) return { type: 'set-range', offset: 0, value };
    return offset + value.length > REDIS_BYTES_MAX ? refuse(TOO_LONG) : { type: 'set-range', offset, value };
  },
  reply: integerOf,
};

/** Converts the decimal text to an integer reply, with 64 bits if needed. */
function integerOf({ value }: OperationResult): RespValue {
  const text = Buffer.from(value ?? '0').toString('latin1');
  const number = Number(text);
  return Number.isSafeInteger(number) ? number : BigInt(text);
}

const WRITES = { ...ONE_KEY, group: 'string', flags: ['write', 'denyoom', 'fast'] } as const;
const COUNTER = { ...WRITES, keyFlags: ['RW', 'access', 'update'], repeatable: true } as const;

export const CHANGE_COMMANDS: readonly CommandSpec[] = [
  asOperation({ name: 'incr', arity: 2, ...COUNTER, operation: adding(() => 1n) }),
  asOperation({ name: 'decr', arity: 2, ...COUNTER, operation: adding(() => -1n) }),
  asOperation({ name: 'incrby', arity: 3, ...COUNTER, operation: adding((args) => int64Of(args[2])) }),
  asOperation({ name: 'decrby', arity: 3, ...COUNTER, operation: adding(negativeAmountOf) }),
  asOperation({ name: 'incrbyfloat', arity: 3, ...COUNTER, operation: incrbyfloat }),
  asOperation({ name: 'append', arity: 3, ...WRITES, keyFlags: ['RW', 'insert'], operation: append }),
  asOperation({
    name: 'setrange',
    arity: 4,
    ...WRITES,
    flags: ['write', 'denyoom'],
    keyFlags: ['RW', 'update'],
    operation: setrange,
  }),
];
