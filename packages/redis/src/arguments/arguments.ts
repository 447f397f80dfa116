/** Parsers for the arguments of commands, and the Redis errors that they throw as `Refused`. */
import { latin1Of } from '../resp/bytes.ts';
import { NOT_AN_INTEGER, Refused, SYNTAX } from '../errors.ts';
import { readInt64 } from '../resp/decimal.ts';

export const NOT_POSITIVE = 'ERR value is out of range, must be positive';

/** Parses a 64-bit integer. Throws Refused with `problem` if the argument is not one. */
export function int64Of(argument: Buffer | undefined, problem: string = NOT_AN_INTEGER): bigint {
  const value = readInt64(argument as Buffer);
  if (value === undefined) throw new Refused(problem);
  return value;
}

/** Like `int64Of`, for an index or a count. Beyond 2^53 it is approximate. */
export function integerOf(argument: Buffer | undefined): number {
  return Number(int64Of(argument));
}

/** Parses a count. Throws Refused with `problem` if the argument is not an integer, or is less than `least`. */
export function countOf(argument: Buffer | undefined, least = 0n, problem = NOT_POSITIVE): number {
  const count = int64Of(argument, problem);
  if (count < least) throw new Refused(problem);
  return Number(count);
}

/** Reads the `[COUNT count]` or `[LIMIT limit]` that ends a command. Undefined if the arguments end at `at`. */
export function lastCount(args: readonly Buffer[], at: number, option: 'COUNT' | 'LIMIT'): number | undefined {
  if (args.length === at) return undefined;
  if (args.length < at + 2 || optionName(args[at]) !== option) throw new Refused(SYNTAX);
  const count =
    option === 'COUNT'
      ? countOf(args[at + 1], 1n, 'ERR count should be greater than 0')
      : countOf(args[at + 1], 0n, "ERR LIMIT can't be negative");
  if (args.length > at + 2) throw new Refused(SYNTAX);
  return count;
}

/** Longer numbers are refused with the same error as text that is not a number. */
export const FLOAT_LENGTH_MAX = 256;

/** Accepts floats as Redis does, except hexadecimal ones. */
export function isFloat(text: string, lengthMax = FLOAT_LENGTH_MAX): boolean {
  return text.length <= lengthMax && /^[+-]?(?:(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?)$/i.test(text);
}

/** No option is this long, so a longer argument is not an option. */
const OPTION_BYTES_MAX = 16;

/** An option in capitals; '' if the argument is missing. */
export function optionName(argument: Buffer | undefined): string {
  return argument === undefined || argument.length > OPTION_BYTES_MAX ? '' : latin1Of(argument).toUpperCase();
}

/** No command name is this long. */
export const NAME_BYTES_MAX = 32;

/** Converts an argument to a name for lookup: ASCII lower case, byte by byte; '' if the argument is missing. */
export function nameOf(argument: Buffer | undefined): string {
  return argument === undefined || argument.length > NAME_BYTES_MAX ? '' : latin1Of(argument).toLowerCase();
}

/** The keys that follow their count, which is at `at`. The command itself reports an invalid count. */
export function numberedKeys(args: readonly Buffer[], at: number): readonly Buffer[] {
  const count = readInt64(args[at] as Buffer);
  const isGood = count !== undefined && count >= 1n && count <= args.length - at - 1;
  return isGood ? args.slice(at + 1, at + 1 + Number(count)) : [];
}

/**
 * The first key, and the key after STORE. The options begin at `from`. `widths`: the number of arguments of each option
 * that has any.
 */
export function keysWithStore(
  args: readonly Buffer[],
  from: number,
  widths: Readonly<Record<string, number>>,
): readonly Buffer[] {
  let store: Buffer | undefined;
  for (let i = from; i < args.length; i++) {
    const option = optionName(args[i]);
    const count = widths[option] ?? 0;
    if (count > 0 && option.startsWith('STORE')) store = args[i + 1] ?? store;
    i += count;
  }
  return store === undefined ? [args[1] as Buffer] : [args[1] as Buffer, store];
}

/** The keys that follow their count, which is the first argument. Throws Refused if the count is invalid. */
export function checkedKeys(args: readonly Buffer[], tooMany = SYNTAX): readonly Buffer[] {
  const count = countOf(args[1], 1n, 'ERR numkeys should be greater than 0');
  if (count > args.length - 2) throw new Refused(tooMany);
  return args.slice(2, 2 + count);
}

/** Tells whether it is asked about a key for the first time: a command that names a key twice means one key. */
export function firstsOf(): (key: Buffer) => boolean {
  const seen = new Set<string>();
  return (key) => {
    const text = key.toString('latin1');
    return !seen.has(text) && seen.add(text) !== undefined;
  };
}

/** Whether the bytes are the name in any case. `name` is in lower case. */
export function spells(bytes: Uint8Array, name: string): boolean {
  if (bytes.length !== name.length) return false;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i] as number;
    if ((byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte) !== name.charCodeAt(i)) return false;
  }
  return true;
}

/** Parses the timeout of XREAD, WAIT or CLIENT PAUSE, in milliseconds. Throws Refused. */
export function timeoutOf(argument: Buffer | undefined): number {
  const timeoutMs = int64Of(argument, 'ERR timeout is not an integer or out of range');
  if (timeoutMs < 0n) throw new Refused('ERR timeout is negative');
  return Number(timeoutMs);
}
