/** EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST TTL PTTL EXPIRETIME PEXPIRETIME: when a key expires. */
import { refuse, unsupportedOption } from '../errors.ts';
import { failure } from '../resp/value.ts';
import { type DataCommand, type KeyOperation, noElements, operationFamily, type Read, readFamily } from '../command.ts';
import { expiryTime, TIME_UNITS, type TimeUnit } from '../arguments/expiry-options.ts';
import { optionName } from '../arguments/arguments.ts';
import { type ExpireCondition, NEVER_MS, type WriteResult } from '../store.ts';

const NX_EXCLUDES = failure('ERR NX and XX, GT or LT options at the same time are not compatible');
const GT_EXCLUDES_LT = failure('ERR GT and LT options at the same time are not compatible');

const NO_KEY = -2;
const NO_DEADLINE = -1;

/** Reads the options after the time. As in Redis, an unknown option is reported before a conflict between options. */
function readCondition(options: readonly Buffer[]): ExpireCondition | undefined {
  const given = new Set<string>();
  for (const argument of options) {
    const option = optionName(argument);
    if (!['NX', 'XX', 'GT', 'LT'].includes(option)) refuse(unsupportedOption(argument));
    given.add(option);
  }
  if (given.has('NX') && given.size > 1) refuse(NX_EXCLUDES);
  if (given.has('GT') && given.has('LT')) refuse(GT_EXCLUDES_LT);
  if (given.has('XX') && given.has('LT')) return 'XX-LT';
  // GT never applies to a key without a deadline, so GT implies XX.
  if (given.has('GT')) return 'GT';
  return [...given][0] as ExpireCondition | undefined;
}

const wasApplied = ({ applied }: WriteResult): number => Number(applied);

function expire(name: string, unit: TimeUnit): DataCommand {
  const write: KeyOperation['write'] = (writer, args, clock) => {
    const condition = readCondition(args.slice(3));
    const atMs = expiryTime(args[2] as Buffer, unit, clock.livesFromMs(), name);
    return writer.expire(args[1], atMs, condition);
  };
  return writes(name, -3, { write, reply: wasApplied });
}

/** XX: a value that never expires is left as it is, and the reply is 0. */
const persist: KeyOperation = { write: (writer, args) => writer.expire(args[1], NEVER_MS, 'XX'), reply: wasApplied };

/** Shows the deadline as time left or as time since 1970, in seconds (rounded) or milliseconds. */
function show(name: string, { fromNow, inSeconds }: TimeUnit): DataCommand {
  const read: Read = (reader, args) => {
    const value = reader.find(args[1] as Buffer);
    const atMs = value?.deadlineMs;
    if (atMs === undefined) return value === undefined ? NO_KEY : NO_DEADLINE;
    const ms = fromNow ? Math.max(0, atMs - reader.nowMs) : atMs;
    return inSeconds ? Math.floor((ms + 500) / 1000) : ms;
  };
  return reads(name, 2, read);
}

const GENERIC = { group: 'generic', elementsOf: noElements, needsNoValue: true } as const;
const reads = readFamily({ ...GENERIC, flags: ['readonly', 'fast'], keyFlags: ['RO', 'access'] });
const writes = operationFamily({ ...GENERIC, flags: ['write', 'fast'], keyFlags: ['RW', 'update'] });

export const EXPIRY_COMMANDS: readonly DataCommand[] = [
  expire('expire', TIME_UNITS.EX),
  expire('pexpire', TIME_UNITS.PX),
  expire('expireat', TIME_UNITS.EXAT),
  expire('pexpireat', TIME_UNITS.PXAT),
  writes('persist', 2, persist),
  show('ttl', TIME_UNITS.EX),
  show('pttl', TIME_UNITS.PX),
  show('expiretime', TIME_UNITS.EXAT),
  show('pexpiretime', TIME_UNITS.PXAT),
];
