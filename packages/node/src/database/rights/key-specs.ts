/**
 * The key specifications of COMMAND, by which cluster clients and proxies find a command's keys without asking a node.
 * Most follow from the command's spec. The table here has the commands whose keys are counted by an argument, follow a
 * keyword, or are used in different ways.
 */
import { fieldMap, type KeyFlag, mapOf, type RespValue, setOf, simple } from '@kvd/redis';
import type { CommandSpec } from '../database.ts';

export interface KeySpec {
  readonly flags: readonly KeyFlag[];
  readonly begin: Search;
  readonly find: Search;
}

interface Search {
  readonly type: 'index' | 'keyword' | 'range' | 'keynum' | 'unknown';
  readonly spec: Readonly<Record<string, string | number>>;
}

const READ = ['RO', 'access'] as const;
const REPLACE = ['OW', 'update'] as const;
const TAKE = ['RW', 'access', 'delete'] as const;
const UNKNOWN: Search = { type: 'unknown', spec: {} };

/** `lastkey` counts from the first key; -1 is the last argument. */
function range(flags: readonly KeyFlag[], index: number, lastkey = 0, keystep = 1): KeySpec {
  return {
    flags,
    begin: { type: 'index', spec: { index } },
    find: { type: 'range', spec: { lastkey, keystep, limit: 0 } },
  };
}

/** The keys follow their number, which is at `index`. */
function counted(flags: readonly KeyFlag[], index: number, keystep = 1): KeySpec {
  return { ...range(flags, index), find: { type: 'keynum', spec: { keynumidx: 0, firstkey: 1, keystep } } };
}

function radius(startfrom: number): readonly KeySpec[] {
  const after = (keyword: string): KeySpec => ({
    ...range(REPLACE, 0),
    begin: { type: 'keyword', spec: { keyword, startfrom } },
  });
  return [range(READ, 1), after('STORE'), after('STOREDIST')];
}

/** The keys are the first half of what follows STREAMS. */
function streams(startfrom: number): KeySpec {
  return {
    flags: READ,
    begin: { type: 'keyword', spec: { keyword: 'STREAMS', startfrom } },
    find: { type: 'range', spec: { lastkey: -1, keystep: 1, limit: 2 } },
  };
}

function unknown(flags: readonly KeyFlag[]): KeySpec {
  return { flags, begin: UNKNOWN, find: UNKNOWN };
}

const TABLE: readonly (readonly [names: string, specs: readonly KeySpec[]])[] = [
  ['zunion zinter zdiff zintercard sintercard', [counted(READ, 1)]],
  ['lmpop zmpop', [counted(TAKE, 1)]],
  ['blmpop bzmpop', [counted(TAKE, 2)]],
  ['eval evalsha fcall', [counted(['RW', 'access', 'update'], 2)]],
  ['eval_ro evalsha_ro fcall_ro', [counted(READ, 2)]],
  ['msetex', [counted(REPLACE, 1, 2)]],
  ['xread', [streams(1)]],
  ['xreadgroup', [streams(4)]],
  ['zunionstore zinterstore zdiffstore', [range(REPLACE, 1), counted(READ, 2)]],
  ['sunionstore sinterstore sdiffstore', [range(REPLACE, 1), range(READ, 2, -1)]],
  ['zrangestore geosearchstore', [range(REPLACE, 1), range(READ, 2)]],
  ['smove lmove rpoplpush blmove brpoplpush', [range(TAKE, 1), range(['RW', 'insert'], 2)]],
  ['rename', [range(TAKE, 1), range(REPLACE, 2)]],
  ['renamenx', [range(TAKE, 1), range(['OW', 'insert'], 2)]],
  ['copy', [range(READ, 1), range(REPLACE, 2)]],
  ['bitop', [range(REPLACE, 2), range(READ, 3, -1)]],
  ['pfmerge', [range(['RW', 'access', 'insert'], 1), range(READ, 2, -1)]],
  ['georadius', radius(6)],
  ['georadiusbymember', radius(5)],
  ['sort', [range(READ, 1), unknown(READ), unknown(REPLACE)]],
  ['sort_ro', [range(READ, 1), unknown(READ)]],
];

const SPECS = new Map(TABLE.flatMap(([names, specs]) => names.split(' ').map((name) => [name, specs] as const)));

export function keySpecsOf(spec: CommandSpec): readonly KeySpec[] {
  const { name, firstKey = 0, lastKey = 0, keyStep = 0, keyFlags = [] } = spec;
  const listed = SPECS.get(name);
  if (listed !== undefined || firstKey === 0) return listed ?? [];
  return [range(keyFlags, firstKey, lastKey < 0 ? lastKey : lastKey - firstKey, keyStep)];
}

/** The specification of the spec's n-th key argument, from 0. SORT's patterns have one of their own, but are no keys. */
export function specIndexOf(spec: CommandSpec, n: number): number {
  const specs = keySpecsOf(spec);
  const last = Math.max(0, specs.length - 1);
  return specs[n]?.begin === UNKNOWN ? last : Math.min(n, last);
}

/** What the command does with its n-th key, from 0. */
export function keyFlagsAt(spec: CommandSpec, args: readonly Buffer[], n: number): readonly KeyFlag[] {
  return spec.keyFlagsOf?.(args) ?? keySpecsOf(spec)[specIndexOf(spec, n)]?.flags ?? spec.keyFlags ?? [];
}

export function keySpecReply({ flags, begin, find }: KeySpec, notes: string | undefined): RespValue {
  const search = ({ type, spec }: Search): RespValue => fieldMap({ type, spec: mapOf(Object.entries(spec)) });
  return fieldMap({ notes, flags: setOf(flags.map(simple)), begin_search: search(begin), find_keys: search(find) });
}
