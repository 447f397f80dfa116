/** Why commands are refused, in the words of Redis: what is thrown as `Refused` where the command is run (shard/transaction-limits.ts). */
export { WRONG_TYPE } from '../../shard/transaction-limits.ts';

export const SYNTAX = 'ERR syntax error';
export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
export const NOT_POSITIVE = 'ERR value is out of range, must be positive';
