/**
 * BLPOP and its family. Each command consists of a non-blocking pop and a timeout. The `run` of its spec is that pop,
 * so inside MULTI or a script it never waits.
 */
import { Buffer } from 'node:buffer';
import {
  checkedKeys,
  isFloat,
  lastCount,
  NO_ARRAY,
  numberedKeys,
  optionName,
  Refused,
  type RespValue,
  type Run,
  type Store,
  SYNTAX,
} from '@kvd/redis';
import { type DatabasePlace, slotIn } from '../../cluster/databases/database-layout.ts';
import { type Attempt, keysOf, type Wait } from '../../database/command-traits.ts';
import type { CommandSpec, CommandTable } from '../../database/database.ts';
import { bulkStrings } from '../../database/encoded-replies.ts';

type Args = readonly Buffer[];

const word = (text: string): Buffer => Buffer.from(text);
const [LPUSH, RPUSH, ZADD, NX] = ['lpush', 'rpush', 'zadd', 'nx'].map(word) as [Buffer, Buffer, Buffer, Buffer];

interface Pop {
  readonly type: 'list' | 'zset';
  /** Checks the arguments, and returns the timeout in milliseconds. Throws Refused. */
  readonly timeoutOf: (args: Args) => number;
  /** The keys that the command pops from. */
  readonly sources: (args: Args) => Args;
  /** Returns the same command, restricted to the given source keys. */
  readonly narrowed: (args: Args, sources: Args) => Args;
  readonly run: Run;
  /** Whether the command pops from the left end of a list. Absent for commands that move the element to another key. */
  readonly isLeft?: (args: Args) => boolean;
}

/** Parses a timeout in seconds, which may have a fraction, and returns whole milliseconds. Throws Refused. */
function timeoutMsOf(argument: Buffer | undefined): number {
  const text = argument?.toString('latin1') ?? '';
  if (!isFloat(text) && !/^0x[\da-f]+$/i.test(text)) throw new Refused('ERR timeout is not a float or out of range');
  const ms = Math.ceil(Number(text.replace(/inf(inity)?$/i, 'Infinity')) * 1000);
  if (ms < 0) throw new Refused('ERR timeout is negative');
  if (ms >= 2 ** 63 - 2 ** 41) throw new Refused('ERR timeout is out of range');
  return ms;
}

function runPlain(table: CommandTable, store: Store, args: Args): RespValue {
  const run = table.resolve(args).spec?.run as Run;
  return run(store, args) as RespValue;
}

/**
 * Describes a blocking pop with the arguments `key … timeout`, such as BLPOP. The reply is the first key that has an
 * element, and what the non-blocking command `plain` pops from it.
 */
function firstOf(table: CommandTable, type: 'list' | 'zset', plain: string): Pop {
  const [name, sources] = [word(plain), (args: Args): Args => args.slice(1, -1)];
  return {
    type,
    timeoutOf: (args) => timeoutMsOf(args.at(-1)),
    sources,
    narrowed: (args, keys) => [args[0] as Buffer, ...keys, args.at(-1) as Buffer],
    run: (store, args) => {
      const key = sources(args).find((each) => store.collection(each, type).size > 0);
      return key === undefined ? NO_ARRAY : ([key, runPlain(table, store, [name, key])].flat() as RespValue);
    },
    isLeft: () => plain === 'lpop',
  };
}

/** Describes a blocking pop with the arguments `timeout numkeys key … end [COUNT count]`, such as BLMPOP. */
function several(table: CommandTable, type: 'list' | 'zset', plain: string, ends: readonly string[]): Pop {
  const name = word(plain);
  const sources = (args: Args): Args => numberedKeys(args, 2);
  const endOf = (args: Args): string => optionName(args[3 + sources(args).length]);
  return {
    type,
    timeoutOf: (args) => {
      const { length } = checkedKeys(args.slice(1));
      if (!ends.includes(endOf(args))) throw new Refused(SYNTAX);
      lastCount(args, 4 + length, 'COUNT');
      return timeoutMsOf(args[1]);
    },
    sources,
    narrowed: (args, keys) => [
      ...args.slice(0, 2),
      word(String(keys.length)),
      ...keys,
      ...args.slice(3 + sources(args).length),
    ],
    run: (store, args) => runPlain(table, store, [name, ...args.slice(2)]),
    isLeft: (args) => endOf(args) === 'LEFT',
  };
}

/** Describes a blocking move with the arguments `source destination … timeout`, such as BLMOVE. */
function move(table: CommandTable, plain: string): Pop {
  const name = word(plain);
  return {
    type: 'list',
    timeoutOf: (args) => {
      if (!args.slice(3, -1).every((side) => ['LEFT', 'RIGHT'].includes(optionName(side)))) throw new Refused(SYNTAX);
      return timeoutMsOf(args.at(-1));
    },
    sources: (args) => args.slice(1, 2),
    narrowed: (args) => args,
    run: (store, args) => runPlain(table, store, [name, ...args.slice(1, -1)]),
  };
}

function undoOf({ type }: Pop, isLeft: boolean, reply: Buffer): Args {
  const [key, ...taken] = bulkStrings(reply) as [Buffer, ...Buffer[]];
  // The reversal puts a list's elements in the order for pushing them back, and a sorted set's scores before their
  // members.
  return [...(type === 'list' ? [isLeft ? LPUSH : RPUSH, key] : [ZADD, key, NX]), ...taken.reverse()];
}

function waitOf(pop: Pop, spec: CommandSpec, args: Args, services: DatabasePlace): Wait {
  const timeoutMs = pop.timeoutOf(args);
  const keys = pop.sources(args);
  const attempt = (sources: Args): Attempt => {
    const narrowed = pop.narrowed(args, sources);
    return { args: narrowed, keys: keysOf(spec, narrowed) };
  };
  const runs: Buffer[][] = [];
  for (const key of keys) {
    const run = runs.at(-1);
    if (run !== undefined && slotIn(services, run[0] as Buffer) === slotIn(services, key)) run.push(key);
    else runs.push([key]);
  }
  const isLeft = pop.isLeft?.(args);
  return {
    ...{ timeoutMs, keys, queue: pop.type, isReadOnly: false },
    first: runs.map(attempt),
    again: (key) => attempt([key]),
    againOnAll: () => args,
    ...(isLeft !== undefined && { undo: (reply: Buffer) => undoOf(pop, isLeft, reply) }),
  };
}

function blocking(name: string, arity: number, pop: Pop, own: Partial<CommandSpec>): CommandSpec {
  const spec: CommandSpec = {
    ...{ name, arity, group: pop.type === 'list' ? 'list' : 'sorted-set' },
    ...{ flags: ['write', 'blocking'], keyFlags: ['RW', 'access', 'delete'] },
    ...own,
    run: (store, args) => {
      pop.timeoutOf(args);
      return pop.run(store, args);
    },
    // As in Redis, a waiting client ignores a value of another type.
    runAgain: (store, args) => {
      const key = pop.sources(args).find((each) => store.typeOf(each) === pop.type);
      return key === undefined ? NO_ARRAY : pop.run(store, pop.narrowed(args, [key]));
    },
    mayBlock: () => true,
    waitOf: (args, database) => waitOf(pop, spec, args, database),
  };
  return spec;
}

const LISTED = { firstKey: 1, lastKey: -2, keyStep: 1, flags: ['write', 'noscript', 'blocking'] } as const;
const FAST = { ...LISTED, flags: ['write', 'noscript', 'blocking', 'fast'] } as const;
const MOVES = { ...LISTED, lastKey: 2, flags: ['write', 'denyoom', 'noscript', 'blocking'] } as const;
const COUNTED = {
  findKeys: (args: Args) => numberedKeys(args, 2),
  flags: ['write', 'blocking', 'movablekeys'],
} as const;

export function blockingPops(table: CommandTable): readonly CommandSpec[] {
  return [
    blocking('blpop', -3, firstOf(table, 'list', 'lpop'), LISTED),
    blocking('brpop', -3, firstOf(table, 'list', 'rpop'), LISTED),
    blocking('bzpopmin', -3, firstOf(table, 'zset', 'zpopmin'), FAST),
    blocking('bzpopmax', -3, firstOf(table, 'zset', 'zpopmax'), FAST),
    blocking('blmpop', -5, several(table, 'list', 'lmpop', ['LEFT', 'RIGHT']), COUNTED),
    blocking('bzmpop', -5, several(table, 'zset', 'zmpop', ['MIN', 'MAX']), COUNTED),
    blocking('blmove', 6, move(table, 'lmove'), MOVES),
    blocking('brpoplpush', 4, move(table, 'rpoplpush'), MOVES),
  ];
}
