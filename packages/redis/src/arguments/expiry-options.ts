/**
 * When a value is to expire, as SET, GETEX and the EXPIRE family take it: seconds or milliseconds, from now or since 1970.
 * As in Redis every number of 64 bits is understood; but a time beyond `DEADLINE_MS_MAX` (the year 287396) is refused.
 */
import { invalidExpireTime, refuse } from '../errors.ts';
import { INT64_MAX } from '../resp/decimal.ts';
import { NEVER_MS } from '../store.ts';
import { int64Of, optionName } from './arguments.ts';

const DEADLINE_MS_MAX = BigInt(NEVER_MS) - 1n;
const SECONDS_MAX = INT64_MAX / 1000n;

export interface TimeUnit {
  readonly inSeconds: boolean;
  /** True: counted from now. False: since 1970. */
  readonly fromNow: boolean;
}

export const TIME_UNITS = {
  EX: { inSeconds: true, fromNow: true },
  PX: { inSeconds: false, fromNow: true },
  EXAT: { inSeconds: true, fromNow: false },
  PXAT: { inSeconds: false, fromNow: false },
} as const satisfies Record<string, TimeUnit>;

/** The deadline for SET and GETEX, in ms since 1970. The time must be positive, but may be in the past. Throws Refused. */
export function lifetime(time: Buffer, unit: TimeUnit, nowMs: number, command: string): number {
  const deadlineMs = expiryTime(time, unit, nowMs, command);
  return int64Of(time) > 0n ? deadlineMs : refuse(invalidExpireTime(command));
}

/** The deadline for the EXPIRE family. The time may be in the past, even before 1970. Throws Refused. */
export function expiryTime(time: Buffer, unit: TimeUnit, nowMs: number, command: string): number {
  const given = int64Of(time);
  const atMs = (unit.inSeconds ? given * 1000n : given) + (unit.fromNow ? BigInt(nowMs) : 0n);
  if (atMs > DEADLINE_MS_MAX || (unit.inSeconds && given < -SECONDS_MAX)) refuse(invalidExpireTime(command));
  // A time before 1970 has the same effect as 1970.
  return atMs < 0n ? 0 : Number(atMs);
}

const COMPARISONS = ['IFEQ', 'IFNE', 'IFDEQ', 'IFDNE'] as const;

/** A condition on the old value. The operand is a value or a digest. */
export interface Comparison {
  readonly option: (typeof COMPARISONS)[number];
  readonly operand: Buffer;
}

export function isComparison(option: string): option is Comparison['option'] {
  return (COMPARISONS as readonly string[]).includes(option);
}

/** The arguments of SET behind its value, or of GETEX behind its key. */
export interface ValueOptions {
  readonly condition: 'absent' | 'present' | undefined;
  readonly comparison: Comparison | undefined;
  readonly get: boolean;
  /** KEEPTTL of SET or PERSIST of GETEX, given instead of a time. */
  readonly flag: 'KEEPTTL' | 'PERSIST' | undefined;
  readonly time: { readonly unit: TimeUnit; readonly amount: Buffer } | undefined;
}

const CONDITIONS = { NX: 'absent', XX: 'present' } as const;

/** As Redis: an option may be repeated, and the last counts; two that exclude each other are a syntax error (undefined). */
export function readValueOptions(args: readonly Buffer[], command: 'SET' | 'GETEX'): ValueOptions | undefined {
  const isSet = command === 'SET';
  const other = isSet ? 'KEEPTTL' : 'PERSIST';
  let condition: ValueOptions['condition'];
  let comparison: Comparison | undefined;
  let get = false;
  let flag: ValueOptions['flag'];
  let unit: TimeUnit | undefined;
  let time: Buffer | undefined;
  for (let i = isSet ? 3 : 2; i < args.length; i++) {
    const option = optionName(args[i]);
    if (isSet && isOf(CONDITIONS, option) && (condition ?? CONDITIONS[option]) === CONDITIONS[option]) {
      condition = CONDITIONS[option];
    } else if (isSet && isComparison(option) && comparison === undefined && i + 1 < args.length)
      comparison = { option, operand: args[++i] as Buffer };
    else if (isSet && option === 'GET') get = true;
    else if (option === other && unit === undefined) flag = other;
    else if (isOf(TIME_UNITS, option) && flag === undefined && (unit ?? TIME_UNITS[option]) === TIME_UNITS[option]) {
      unit = TIME_UNITS[option];
      time = args[++i];
      if (time === undefined) return undefined;
    } else return undefined;
  }
  if (condition !== undefined && comparison !== undefined) return undefined;
  return { condition, comparison, get, flag, time: unit && time && { unit, amount: time } };
}

function isOf<T extends object>(names: T, name: string): name is keyof T & string {
  return Object.hasOwn(names, name);
}
