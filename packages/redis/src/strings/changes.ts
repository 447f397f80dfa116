/** INCR DECR INCRBY DECRBY INCRBYFLOAT APPEND SETRANGE: compute a new value from the old one. */
import { Buffer } from 'node:buffer';
import { NOT_A_FLOAT, refuse, Refused, TOO_LONG } from '../errors.ts';
import { INT64_MIN } from '../resp/decimal.ts';
import { failure, type RespValue } from '../resp/value.ts';
import { type DataCommand, type KeyOperation, operationFamily } from '../command.ts';
import { FLOAT_LENGTH_MAX, int64Of, isFloat } from '../arguments/arguments.ts';
import type { WriteResult } from '../store.ts';
import { STRING_BYTES_MAX } from './parts.ts';

const WOULD_OVERFLOW = failure('ERR decrement would overflow');

function adding(deltaOf: (args: readonly Buffer[]) => bigint): KeyOperation {
  return { write: (writer, args) => writer.increment(args[1], deltaOf(args)), reply: integerOf };
}

function negativeAmountOf(args: readonly Buffer[]): bigint {
  const amount = int64Of(args[2]);
  return amount === INT64_MIN ? refuse(WOULD_OVERFLOW) : -amount;
}

const incrbyfloat: KeyOperation = {
  write: (writer, args) => {
    const delta = (args[2] as Buffer).toString('latin1', 0, FLOAT_LENGTH_MAX + 1);
    return isFloat(delta) ? writer.increment(args[1], delta) : refuse(failure(NOT_A_FLOAT));
  },
  reply: ({ value }) => value ?? null,
};

const append: KeyOperation = { write: (writer, args) => writer.append(args[1], args[2] as Buffer), reply: integerOf };

const setrange: KeyOperation = {
  write: (writer, args) => {
    const [offset, value] = [Number(int64Of(args[2])), args[3] as Buffer];
    if (offset < 0) throw new Refused('ERR offset is out of range');
    // With an empty value nothing is written, even if the offset lies behind the end of the string.
    if (value.length === 0) return writer.setRange(args[1], 0, value);
    return offset + value.length > STRING_BYTES_MAX ? refuse(TOO_LONG) : writer.setRange(args[1], offset, value);
  },
  reply: integerOf,
};

/** Converts the decimal text to an integer reply, with 64 bits if needed. */
function integerOf({ value }: WriteResult): RespValue {
  const text = Buffer.from(value ?? '0').toString('latin1');
  const number = Number(text);
  return Number.isSafeInteger(number) ? number : BigInt(text);
}

const writes = operationFamily({ group: 'string', flags: ['write', 'denyoom', 'fast'] });
const COUNTER = { keyFlags: ['RW', 'access', 'update'] } as const;
const [incr, decr] = [adding(() => 1n), adding(() => -1n)];
const incrby = adding((args) => int64Of(args[2]));

export const CHANGE_COMMANDS: readonly DataCommand[] = [
  writes('incr', 2, incr, COUNTER),
  writes('decr', 2, decr, COUNTER),
  writes('incrby', 3, incrby, COUNTER),
  writes('decrby', 3, adding(negativeAmountOf), COUNTER),
  writes('incrbyfloat', 3, incrbyfloat, COUNTER),
  writes('append', 3, append, { keyFlags: ['RW', 'insert'] }),
  writes('setrange', 4, setrange, { flags: ['write', 'denyoom'], keyFlags: ['RW', 'update'] }),
];
