/** The Redis errors for invalid arguments, which commands throw as `Refused`. */
import { readInt64 } from '../../resp/decimal.ts';
import { Refused } from '../../shard/transaction-limits.ts';

export { WRONG_TYPE } from '../../shard/transaction-limits.ts';

export const SYNTAX = 'ERR syntax error';
export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
export const NOT_A_FLOAT = 'ERR value is not a valid float';
export const NOT_POSITIVE = 'ERR value is out of range, must be positive';

/** Parses a 64-bit integer. Throws Refused with `problem` if the argument is not one. */
export function int64Of(argument: Buffer | undefined, problem: string = NOT_AN_INTEGER): bigint {
  const value = readInt64(argument as Buffer);
  if (value === undefined) throw new Refused(problem);
  return value;
}
