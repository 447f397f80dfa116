/** DIGEST, DELEX and DELIFEQ, and the comparisons that DELEX shares with SET. */
import type { Buffer } from 'node:buffer';
import { optionName } from '../arguments/arguments.ts';
import { type Comparison, isComparison } from '../arguments/expiry-options.ts';
import { type DataCommand, noElements, type Run, runFamily } from '../command.ts';
import { refuse, Refused, wrongArity } from '../errors.ts';
import { xxhash } from '../libraries.ts';

const DIGEST_LENGTH = 16;

/** XXH3, in hexadecimal. */
function digestOf(value: Uint8Array): string {
  return xxhash().xxh3.xxh64(value).toString(16).padStart(DIGEST_LENGTH, '0');
}

/** A missing value equals nothing. Throws Refused. */
export function comparisonHolds({ option, operand }: Comparison, value: Uint8Array | undefined): boolean {
  const wantsEqual = option === 'IFEQ' || option === 'IFDEQ';
  if (value === undefined) return !wantsEqual;
  if (option === 'IFEQ' || option === 'IFNE') return operand.equals(value) === wantsEqual;
  if (operand.length !== DIGEST_LENGTH)
    throw new Refused(`ERR must be exactly ${DIGEST_LENGTH} hexadecimal characters`);
  return (operand.toString('latin1').toLowerCase() === digestOf(value)) === wantsEqual;
}

const digest: Run = (store, args) => {
  const value = store.stringOf(args[1] as Buffer);
  return value === undefined ? null : digestOf(value);
};

const delifeq: Run = (store, args) => {
  const [, key, operand] = args as readonly [Buffer, Buffer, Buffer];
  return Number(comparisonHolds({ option: 'IFEQ', operand }, store.stringOf(key)) && store.delete(key));
};

/** DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]. */
const delex: Run = (store, args) => {
  const [key, option, operand] = [args[1] as Buffer, optionName(args[2]), args[3] as Buffer];
  if (args.length === 2) return Number(store.delete(key));
  if (args.length !== 4) refuse(wrongArity('delex'));
  const type = store.typeOf(key);
  if (type === undefined) return 0;
  if (type !== 'string') throw new Refused('ERR Key should be of string type if conditions are specified');
  if (!isComparison(option)) throw new Refused('ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE');
  return Number(comparisonHolds({ option, operand }, store.stringOf(key)) && store.delete(key));
};

const commands = runFamily({ group: 'string', flags: ['write', 'fast'], elementsOf: noElements });

export const COMPARISON_COMMANDS: readonly DataCommand[] = [
  commands('digest', 2, digest, { flags: ['readonly', 'fast'], keyFlags: ['RO', 'access'] }),
  commands('delifeq', 3, delifeq, { keyFlags: ['RM', 'delete'] }),
  commands('delex', -2, delex, { keyFlags: ['RW', 'delete', 'variable_flags'] }),
];
