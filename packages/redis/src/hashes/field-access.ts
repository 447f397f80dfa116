/** HGETEX HSETEX HGETDEL (Redis 8): read or write fields, and change their lifetime in the same step. */
import { countOf, nameOf, optionName } from '../arguments/arguments.ts';
import { TIME_UNITS, type TimeUnit } from '../arguments/expiry-options.ts';
import { collectionSpecs } from '../collections/collection-specs.ts';
import type { DataCommand, Run } from '../command.ts';
import { Refused } from '../errors.ts';
import { NOTHING } from '../resp/value.ts';
import { NEVER_MS } from '../store.ts';
import { fieldDeadline, fieldsAt } from './field-expiry.ts';

const UNITS: ReadonlyMap<string, TimeUnit> = new Map(Object.entries(TIME_UNITS));

export interface FieldOptions {
  readonly fields: readonly Buffer[];
  /** Empty for HGETEX. */
  readonly values: readonly Buffer[];
  readonly condition: 'FNX' | 'FXX' | undefined;
  readonly deadline: number | 'KEEPTTL' | 'PERSIST' | undefined;
}

/** Reads the arguments of HGETEX or HSETEX. The options may also follow the fields. Throws Refused. */
export function readFieldOptions(args: readonly Buffer[], fromMs: number): FieldOptions {
  const name = nameOf(args[0]);
  const [width, flag] = name === 'hsetex' ? ([2, 'KEEPTTL'] as const) : ([1, 'PERSIST'] as const);
  let items: readonly Buffer[] | undefined;
  let condition: FieldOptions['condition'];
  let deadline: FieldOptions['deadline'];
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]);
    const unit = UNITS.get(option);
    if (option === 'FIELDS') {
      if (items !== undefined) throw new Refused('ERR FIELDS keyword specified multiple times');
      const count = width * countOf(args[++i] ?? NOTHING, 1n, 'ERR invalid number of fields');
      if (i + count >= args.length) throw new Refused('ERR wrong number of arguments');
      items = args.slice(i + 1, i + 1 + count);
      i += count;
    } else if (unit !== undefined || option === flag) {
      if (deadline !== undefined)
        throw new Refused(`ERR Only one of EX, PX, EXAT, PXAT or ${flag} arguments can be specified`);
      if (unit !== undefined && ++i === args.length) throw new Refused('ERR missing expire time');
      deadline = unit === undefined ? flag : fieldDeadline(args[i] as Buffer, unit, fromMs, name);
    } else if (name === 'hsetex' && (option === 'FNX' || option === 'FXX')) {
      if (condition !== undefined) throw new Refused('ERR Only one of FXX or FNX arguments can be specified');
      condition = option;
    } else throw new Refused(`ERR unknown argument: ${args[i]?.toString('utf8', 0, 128)}`);
  }
  if (items === undefined) throw new Refused('ERR missing FIELDS argument');
  const fields = items.filter((_, i) => i % width === 0);
  return { fields, values: items.filter((_, i) => i % width === 1), condition, deadline };
}

const hgetex: Run = (store, args) => {
  const hash = store.collection(args[1] as Buffer, 'hash');
  const { fields, deadline } = readFieldOptions(args, store.livesFromMs());
  return fields.map((field) => {
    const value = hash.get(field);
    if (value === undefined) return null;
    if (typeof deadline === 'number') hash.expire(field, deadline);
    else if (deadline === 'PERSIST' && hash.deadlineOf(field) !== undefined) hash.expire(field, NEVER_MS, 'XX');
    return value;
  });
};

const hsetex: Run = (store, args) => {
  const { fields, values, condition, deadline } = readFieldOptions(args, store.livesFromMs());
  const hash = store.collection(args[1] as Buffer, 'hash');
  if (condition !== undefined && fields.some((field) => hash.has(field) !== (condition === 'FXX'))) return 0;
  for (const [i, field] of fields.entries()) {
    const atMs = deadline === 'KEEPTTL' ? hash.deadlineOf(field) : deadline;
    hash.put(field, values[i] as Buffer);
    if (typeof atMs === 'number') hash.expire(field, atMs);
  }
  return 1;
};

const hgetdel: Run = (store, args) => {
  const hash = store.collection(args[1] as Buffer, 'hash');
  return fieldsAt(args, 2).map((field) => {
    const value = hash.get(field);
    hash.remove(field);
    return value ?? null;
  });
};

const { adds, takes } = collectionSpecs('hash');

export const FIELD_ACCESS_COMMANDS: readonly DataCommand[] = [
  adds('hgetex', -5, hgetex, { flags: ['write', 'fast'], keyFlags: ['RW', 'access', 'update'] }),
  adds('hsetex', -6, hsetex),
  takes('hgetdel', -5, hgetdel),
];
