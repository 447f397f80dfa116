/** HEXPIRE HTTL HPERSIST and their like (Redis 7.4): when single fields of a hash expire. */
import { Refused } from '../errors.ts';
import { readInt64 } from '../resp/decimal.ts';
import { NOTHING } from '../resp/value.ts';
import { type DataCommand, type Run, runFamily } from '../command.ts';
import { expiryTime, TIME_UNITS, type TimeUnit } from '../arguments/expiry-options.ts';
import { countOf, nameOf, optionName } from '../arguments/arguments.ts';
import { NEVER_MS } from '../store.ts';

/** As in Redis, where the deadline of a field has 46 bits. */
const DEADLINE_MS_END = 2 ** 46;
const NO_FIELD = -2;
const NO_DEADLINE = -1;
const [NOT_MET, SET, DELETED] = [0, 1, 2];
const CONDITIONS = ['NX', 'XX', 'GT', 'LT'] as const;

/** Reads `FIELDS number field …` at the given position. */
export function fieldsAt(
  args: readonly Buffer[],
  at: number,
  none = 'ERR Number of fields must be a positive integer',
): readonly Buffer[] {
  if (optionName(args[at]) !== 'FIELDS')
    throw new Refused('ERR Mandatory argument FIELDS is missing or not at the right position');
  const count = countOf(args[at + 1] ?? NOTHING, 1n, none);
  const fields = args.slice(at + 2);
  if (fields.length !== count) throw new Refused('ERR The `numfields` parameter must match the number of arguments');
  return fields;
}

/** Throws Refused. */
export function fieldDeadline(time: Buffer, unit: TimeUnit, fromMs: number, name: string): number {
  if ((readInt64(time) ?? 0n) < 0n) throw new Refused('ERR invalid expire time, must be >= 0');
  const atMs = expiryTime(time, unit, fromMs, name);
  if (atMs >= DEADLINE_MS_END) throw new Refused(`ERR invalid expire time in '${name}' command`);
  return atMs;
}

function expire(unit: TimeUnit): Run {
  return (store, args) => {
    const atMs = fieldDeadline(args[2] as Buffer, unit, store.livesFromMs(), nameOf(args[0]));
    const argument = optionName(args[3]);
    const condition = CONDITIONS.find((each) => each === argument);
    const fields = fieldsAt(args, condition ? 4 : 3, 'ERR Parameter `numFields` should be greater than 0');
    const hash = store.collection(args[1] as Buffer, 'hash');
    return fields.map((field) => {
      if (!hash.has(field)) return NO_FIELD;
      const { applied } = hash.expire(field, atMs, condition);
      return !applied ? NOT_MET : atMs <= store.nowMs ? DELETED : SET;
    }) as number[];
  };
}

const persist: Run = (store, args) => {
  const fields = fieldsAt(args, 2);
  const hash = store.collection(args[1] as Buffer, 'hash');
  return fields.map((field) => {
    if (!hash.has(field)) return NO_FIELD;
    if (hash.deadlineOf(field) === undefined) return NO_DEADLINE;
    hash.expire(field, NEVER_MS, 'XX');
    return SET as number;
  });
};

function show({ fromNow, inSeconds }: TimeUnit): Run {
  return (store, args) => {
    const fields = fieldsAt(args, 2);
    const hash = store.collection(args[1] as Buffer, 'hash');
    return fields.map((field) => {
      const atMs = hash.deadlineOf(field);
      if (atMs === undefined) return hash.has(field) ? NO_DEADLINE : NO_FIELD;
      const shown = fromNow ? Math.max(0, atMs - store.nowMs) : atMs;
      return inSeconds ? Math.floor((shown + 999) / 1000) : shown;
    });
  };
}

const FAMILY = { group: 'hash', needsNoValue: true } as const;
const reads = runFamily({ ...FAMILY, flags: ['readonly', 'fast'], keyFlags: ['RO', 'access'] });
const writes = runFamily({ ...FAMILY, flags: ['write', 'fast'], keyFlags: ['RW', 'update'] });

export const FIELD_EXPIRY_COMMANDS: readonly DataCommand[] = [
  writes('hexpire', -6, expire(TIME_UNITS.EX)),
  writes('hpexpire', -6, expire(TIME_UNITS.PX)),
  writes('hexpireat', -6, expire(TIME_UNITS.EXAT)),
  writes('hpexpireat', -6, expire(TIME_UNITS.PXAT)),
  writes('hpersist', -5, persist),
  reads('httl', -5, show(TIME_UNITS.EX)),
  reads('hpttl', -5, show(TIME_UNITS.PX)),
  reads('hexpiretime', -5, show(TIME_UNITS.EXAT)),
  reads('hpexpiretime', -5, show(TIME_UNITS.PXAT)),
];
