import {
  type Command,
  failure,
  notAvailable,
  optionName,
  Refused,
  type RespValue,
  readCopyOptions,
  SYNTAX,
  spells,
  unlessRefused,
  valueTooLarge,
  TooMuch,
} from '@kvd/redis';
import { isConsistent } from '../cluster/databases/database-layout.ts';
import { isRequestKey, REQUEST_KEY_BYTES_MIN } from '../key-formats/request-keys.ts';
import { overLimit } from '../resources/error-reply.ts';
import { memoryPlan } from '../resources/memory-plan.ts';
import { MANY_ARGUMENTS } from '../settings/client-limits.ts';
import { KEY_BYTES_MAX } from '../settings/config.ts';
import { keysOf } from './command-traits.ts';
import type { Call, CommandSpec } from './database.ts';
import { internalSpec, unwrapped } from './executor/internal-commands.ts';

/** Checks of a command's arguments that apply in both kinds of database, and also within scripts. */

const RESERVED_NAME = 'ERR kvd: names that end with :kvd:request: and 36 more bytes are reserved; use another name';
const RESERVED_KEY = failure(RESERVED_NAME);
const COLON = 0x3a;

/** Why the key is invalid; `undefined` if it is valid. */
export function keyProblem(key: Buffer): RespValue | undefined {
  if (key.length < REQUEST_KEY_BYTES_MIN) return undefined;
  if (key.length > KEY_BYTES_MAX) return keyTooLarge(key.length, KEY_BYTES_MAX);
  return isRequestKey(key) ? RESERVED_KEY : undefined;
}

/** Throws TooMuch if the command names a request key. Only a suspect argument makes it look for the keys. */
export function checkReservedKeys(spec: CommandSpec, args: Command): void {
  for (let i = 1; i < args.length; i++) {
    const arg = args[i] as Buffer;
    const isSuspect = arg.length >= REQUEST_KEY_BYTES_MIN && arg[arg.length - REQUEST_KEY_BYTES_MIN] === COLON;
    if (isSuspect && isRequestKey(arg) && keysOf(spec, args).includes(arg)) throw new TooMuch(RESERVED_NAME);
  }
}

/** The error for too many arguments, or for one that is longer than a value may be. */
export function argumentProblem(
  { services }: Pick<Call, 'services'>,
  command: readonly Buffer[],
): RespValue | undefined {
  return sizeProblem(services, unwrapped(command));
}

/** The same for a command that wraps no other. */
export function sizeProblem(services: Call['services'], args: Command): RespValue | undefined {
  const { maxValueBytes } = services.config;
  const tooMany = args.length > MANY_ARGUMENTS ? whyTooMany(services, args.length) : undefined;
  if (tooMany !== undefined) return overLimit(tooMany);
  for (let i = 1; i < args.length; i++) {
    const { length } = args[i] as Buffer;
    // RESTORE checks each element of its payload. Internal commands carry no values.
    if (length <= maxValueBytes || (i === 3 && spells(args[0] as Buffer, 'restore'))) continue;
    if (internalSpec(args) === undefined) return valueTooLarge(length, maxValueBytes);
  }
  return undefined;
}

/** A coordinator decodes the commands of all entry nodes before it can refuse one. A leader takes them in turns. */
function whyTooMany(services: Call['services'], count: number): string | undefined {
  const [most, advice] = isConsistent(services)
    ? [memoryPlan(services.config).leaderArguments, 'raise max-memory-bytes']
    : [MANY_ARGUMENTS, 'use a consistent database'];
  if (count <= most) return undefined;
  return `a command that runs atomically can have at most ${most} arguments here; send it in smaller parts, or ${advice}`;
}

function keyTooLarge(bytes: number, bytesMax: number): RespValue {
  return failure(`ERR kvd: key of ${bytes} bytes exceeds ${bytesMax} bytes`);
}

/** ASYNC and SYNC mean the same: the keys disappear at once, and their space is freed in the background. */
export function checkFlushOptions(args: readonly Buffer[]): void {
  const isKnown = args.length === 1 || ['ASYNC', 'SYNC'].includes(optionName(args[1]));
  if (args.length > 2 || !isKnown) throw new Refused(SYNTAX);
}

/** The error for a FLUSHDB or FLUSHALL that this node does not allow. */
export function flushProblem({ config }: Call['services'], args: Command): RespValue | undefined {
  const name = args[0] as Buffer;
  const isForbidden = config.flush === 'no' && (spells(name, 'flushdb') || spells(name, 'flushall'));
  const why = 'flushing is disabled on this node; enable it with kvd start --flush yes';
  return isForbidden ? notAvailable(String(name).toUpperCase(), why) : undefined;
}

export const REPLACE = Buffer.from('replace');

/** The database that a valid COPY names. */
function targetOf(args: Command): number | undefined {
  return spells(args[0] as Buffer, 'copy') ? unlessRefused(() => readCopyOptions(args).database) : undefined;
}

export function isCopyWithDatabase(args: Command): boolean {
  return targetOf(args) !== undefined;
}

/** Turns a COPY that names the selected database into a plain one. Returns any other command as it is. */
export function withoutOwnDatabase(args: Command, selected: number): Command {
  if (targetOf(args) !== selected) return args;
  return [...args.slice(0, 3), ...(readCopyOptions(args).replaces ? [REPLACE] : [])];
}

/** `SCAN … TYPE siblings` lists the keys with a conflict. */
export const CONFLICTS_TYPE = 'siblings';
