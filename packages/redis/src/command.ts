/** A command is a row in a table: its name, arity, flags and keys, and what it does to a store. */
import type { ValueType } from './rdb/rdb-format.ts';
import type { RespValue } from './resp/value.ts';
import type { LongRead } from './long-read.ts';
import { numberedKeys } from './arguments/arguments.ts';
import type { ElementReader, KeyReader, KeyWriter, Store, WriteResult } from './store.ts';

export type CommandGroup =
  | 'connection'
  | 'server'
  | 'string'
  | 'bitmap'
  | 'generic'
  | 'cluster'
  | 'kvd'
  | 'hash'
  | 'set'
  | 'sorted-set'
  | 'list'
  | 'geo'
  | 'hyperloglog'
  | 'stream'
  | 'json'
  | 'pubsub'
  | 'scripting'
  | 'transactions';

/** The type of collection whose elements the commands of a group name. */
export const TYPE_OF_GROUP: Readonly<Partial<Record<CommandGroup, ValueType>>> = {
  hash: 'hash',
  set: 'set',
  'sorted-set': 'zset',
  list: 'list',
  geo: 'zset',
  stream: 'stream',
};

export type CommandFlag =
  | 'readonly'
  | 'write'
  | 'denyoom'
  | 'admin'
  | 'pubsub'
  | 'noscript'
  | 'blocking'
  | 'loading'
  | 'stale'
  | 'fast'
  | 'skip_monitor'
  | 'no_auth'
  | 'no_mandatory_keys'
  | 'allow_busy'
  | 'movablekeys';

/** The flags of a key specification: what the command does with the key. */
export type KeyFlag = 'RO' | 'RW' | 'OW' | 'RM' | 'access' | 'update' | 'insert' | 'delete' | 'variable_flags';

/** What a command does. `args` start with its name. Throws Refused. */
export type Run<On = Store> = (store: On, args: readonly Buffer[]) => RespValue | Pick<LongRead, 'goOn'>;
export type Read = (reader: KeyReader, args: readonly Buffer[]) => RespValue;
export type Lookup = (reader: ElementReader, args: readonly Buffer[]) => RespValue;

/** A command whose whole effect is one write to its key. */
export interface KeyOperation {
  /** Throws Refused. Undefined: with these arguments the command only reads, and its `read` applies. */
  write<Result>(writer: KeyWriter<Result>, args: KeyArguments, clock: Pick<Store, 'livesFromMs'>): Result | undefined;
  reply(result: WriteResult, args: readonly Buffer[]): RespValue;
}

export type KeyArguments = readonly [name: Buffer, key: Buffer, ...rest: Buffer[]];

export interface Steps {
  /** The position of the first item among the arguments. */
  readonly from: number;
  /** Arguments per item. */
  readonly width: 1 | 2;
  /** The reply to the whole command: the sum of the replies of all steps, or the reply of the last step. */
  readonly total: 'sum' | 'last';
}

export interface Pop {
  /** `LMPOP` and `ZMPOP`: there are several keys, and the reply names the one that was popped. */
  readonly namesKey?: boolean;
  /** In RESP2, each element is two items of the reply. */
  readonly hasFlatScores?: boolean;
}

export interface DataCommand {
  /** In lower case. For a subcommand, only its own name. */
  readonly name: string;
  /** The number of arguments, including the name (and subcommand). A negative number means at least that many. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  /** ACL categories beside those that the flags imply. A subject, such as `list`, replaces that of the group. */
  readonly categories?: readonly string[];
  /**
   * The position of the first key (0: no key), the position of the last key (-1: the last argument), and the step between
   * keys.
   */
  readonly firstKey?: number | undefined;
  readonly lastKey?: number | undefined;
  readonly keyStep?: number | undefined;
  readonly keyFlags?: readonly KeyFlag[];
  /** Where the keys are, when their places depend on the arguments before them. */
  readonly findKeys?: (args: readonly Buffer[]) => readonly Buffer[];
  /** What is done with the keys of this very command, where that depends on its arguments. */
  readonly keyFlagsOf?: (args: readonly Buffer[]) => readonly KeyFlag[];
  readonly group: CommandGroup;
  readonly subcommands?: readonly DataCommand[];
  /** Replaces this command for some arguments, with which it must run in another way. */
  readonly variant?: DataCommand;
  /** For a variant: whether these are such arguments. */
  readonly appliesTo?: (args: readonly Buffer[]) => boolean;
  /** A command without subcommands has either `run` or `operation`. */
  readonly run?: Run;
  readonly operation?: KeyOperation;
  /** The same as `run`, for commands that need less than a whole store. */
  readonly read?: Read;
  readonly lookup?: Lookup;
  /** Of a string or a field, the command uses at most the length and the deadline. */
  readonly needsNoValue?: boolean;
  /** With `run`: the only elements of its key's collection that it reads. Absent: it may read all. */
  readonly elementsOf?: (args: readonly Buffer[]) => readonly Buffer[];
  /** With `run`: how to split a very large command into steps. Undefined: it runs in one step. */
  readonly steps?: (args: readonly Buffer[]) => Steps | undefined;
  /** With `run`: how to pop in steps when the count is too large to pop atomically. */
  readonly pop?: Pop;
}

type Traits = Omit<DataCommand, 'name' | 'arity'>;
/** Builds one command of a family. `own` overrides the traits that the family shares. */
type Builder<Action> = (name: string, arity: number, action: Action, own?: Partial<Traits>) => DataCommand;

/** By default, the first argument of a command is its only key. */
function familyOf<Action>(traitsOf: (action: Action) => Partial<Traits>): (shared: Traits) => Builder<Action> {
  return (shared) => (name, arity, action, own) => ({
    name,
    arity,
    ...ONE_KEY,
    ...shared,
    ...own,
    ...traitsOf(action),
  });
}

export const runFamily = familyOf<Run>((run) => ({ run }));
export const readFamily = familyOf<Read>((read) => ({ read, run: read }));
export const lookupFamily = familyOf<Lookup>((lookup) => ({ lookup, run: lookup, elementsOf: allAfterKey }));
export const operationFamily = familyOf<KeyOperation>((operation) => ({ operation, elementsOf: noElements }));

export function withSubcommands(name: string, subcommands: readonly DataCommand[]): DataCommand {
  return { name, arity: -2, flags: [], group: (subcommands[0] as DataCommand).group, subcommands };
}

/** The fields of a command whose first argument is its only key. */
export const ONE_KEY = { firstKey: 1, lastKey: 1, keyStep: 1 } as const;

/** `elementsOf` for a command that reads no elements. */
export const noElements = (): readonly Buffer[] => [];
/** `elementsOf` for a command whose arguments after the key all name elements. */
export const allAfterKey = (args: readonly Buffer[]): readonly Buffer[] => args.slice(2);

/** The traits of a command whose first argument is the number of its keys. */
export const COUNTED_KEYS = {
  firstKey: undefined,
  lastKey: undefined,
  keyStep: undefined,
  findKeys: (args: readonly Buffer[]) => numberedKeys(args, 1),
};
