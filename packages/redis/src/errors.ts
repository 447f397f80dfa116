/** The errors of this package. Error replies have the exact text of Redis where it has one, because clients match on it. */
import { Buffer } from 'node:buffer';
import { errorOf, failure, type RespValue } from './resp/value.ts';

/** Bytes are not valid RDB or RESP. Users meet this error through @kvd/node, so it has that package's name and codes. */
export class FormatError extends Error {
  override readonly name = 'NodeError';
  readonly code: 'NODE_BAD_RDB' | 'NODE_BAD_RESP';

  constructor(code: FormatError['code'], message: string) {
    super(message);
    this.code = code;
  }
}

/** Why a command was not run: the error for its client. */
export class Refused extends Error {
  /** An earlier attempt may have taken effect. */
  readonly isUnclear: boolean;

  constructor(text: string, isUnclear = false) {
    super(text);
    this.isUnclear = isUnclear;
  }
}

/** The request is more than the node can do in one go. None of it takes effect, not even its earlier commands. */
export class TooMuch extends Refused {}

/** Ends a `run` with this error reply. */
export function refuse(reply: RespValue): never {
  throw new Refused(errorOf(reply) as string);
}

/** Returns undefined if `parse` throws Refused. The command reports that error when it runs. */
export function unlessRefused<Result>(parse: () => Result): Result | undefined {
  try {
    return parse();
  } catch (error) {
    if (error instanceof Refused) return undefined;
    throw error;
  }
}

export const SYNTAX = 'ERR syntax error';
export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
export const NOT_A_FLOAT = 'ERR value is not a valid float';
export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';
export const NO_SUCH_KEY = 'ERR no such key';
export const TOO_LONG = failure('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
export const BAD_PAYLOAD = 'ERR DUMP payload version or checksum are wrong';
export const BUSY_KEY = 'BUSYKEY Target key name already exists.';
export const BAD_DATA = 'ERR Bad data format';

/** As in Redis, an error repeats this many bytes of the name, and about as many of the arguments. */
const REPEATED_BYTES_MAX = 128;

/** Redis prints `%.*s`: at most `most` bytes, and it stops at a NUL. */
function repeated(bytes: Uint8Array, most: number): string {
  const nul = bytes.indexOf(0);
  const end = Math.min(nul === -1 ? bytes.length : nul, most);
  return Buffer.from(bytes.buffer, bytes.byteOffset, end).toString('utf8');
}

export function unknownCommand(args: readonly Buffer[]): RespValue {
  let beginning = '';
  let length = 0;
  for (let i = 1; i < args.length && length < REPEATED_BYTES_MAX; i++) {
    const argument = repeated(args[i] as Buffer, REPEATED_BYTES_MAX - length);
    beginning += `'${argument}' `;
    length += Buffer.byteLength(argument) + 3;
  }
  const name = repeated(args[0] as Buffer, REPEATED_BYTES_MAX);
  return failure(`ERR unknown command '${name}', with args beginning with: ${beginning}`);
}

export function unknownSubcommand(command: string, subcommand: Uint8Array): RespValue {
  const argument = repeated(subcommand, REPEATED_BYTES_MAX);
  return failure(`ERR unknown subcommand '${argument}'. Try ${command.toUpperCase()} HELP.`);
}

/** The error of a subcommand that checks its own number of arguments, as some do in Redis. */
export function wrongUse(command: string, subcommand: Uint8Array): RespValue {
  const argument = repeated(subcommand, REPEATED_BYTES_MAX);
  return failure(
    `ERR unknown subcommand or wrong number of arguments for '${argument}'. Try ${command.toUpperCase()} HELP.`,
  );
}

/** `name` is `get`, or `client|setname`. */
export function wrongArity(name: string): RespValue {
  return failure(`ERR wrong number of arguments for '${name}' command`);
}

/** `name` is the command that was given the time. */
export function invalidExpireTime(name: string): RespValue {
  return failure(`ERR invalid expire time in '${name}' command`);
}

export function unsupportedOption(argument: Uint8Array): RespValue {
  const text = repeated(argument, argument.length).replace(/[\r\n]+$/, '');
  return failure(`ERR Unsupported option ${text}`);
}

/** Refused by design or not yet there. `what` is the command, `why` ends the sentence: reason, and what to use instead. */
export function notAvailable(what: string, why: string, until = ''): RespValue {
  return failure(`ERR kvd: ${what} is not available${until === '' ? '' : ` ${until}`}: ${why}`);
}

export function valueTooLarge(bytes: number, bytesMax: number): RespValue {
  const isClose = bytes - bytesMax < MEGABYTE / 10 || !isWholeTenths(bytesMax);
  const [value, most] = isClose ? [`${bytes} bytes`, `${bytesMax} bytes`] : [megabytes(bytes), megabytes(bytesMax)];
  return failure(`ERR kvd: value ${value} exceeds max-value-bytes, which is ${most}; ${RAISE_VALUE_LIMIT}`);
}

export function resultTooLarge(bytesMax: number): RespValue {
  return failure(
    `ERR kvd: the value would exceed max-value-bytes, which is ${isWholeTenths(bytesMax) ? megabytes(bytesMax) : `${bytesMax} bytes`}; ${RAISE_VALUE_LIMIT}`,
  );
}

export function replyTooLarge(bytesMax: number): RespValue {
  return failure(`ERR kvd: the reply exceeds ${megabytes(bytesMax)}; ask for fewer keys at once`);
}

const MEGABYTE = 1024 * 1024;
const RAISE_VALUE_LIMIT = 'that setting can be at most 64 MB';

function isWholeTenths(bytes: number): boolean {
  return (bytes * 10) % MEGABYTE === 0;
}

/** In MB of 2^20 bytes with one digit, rounded up so that a value over a limit never reads as one within it. */
function megabytes(bytes: number): string {
  const tenths = Math.ceil((bytes * 10) / MEGABYTE);
  if (bytes < MEGABYTE) return `${bytes} bytes`;
  return `${tenths % 10 === 0 ? tenths / 10 : (tenths / 10).toFixed(1)} MB`;
}
