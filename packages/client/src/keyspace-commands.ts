/** KVD.KEYSPACE: settings for keys by their prefix, at all members of the cluster. */
import { CONSISTENCY_RULES, type ConsistencyOptions, consistencyWords, type Preset } from './consistency.ts';
import { BYTES, COUNT, checkOptions, type OptionRules, oneOf, TEXT } from './option-rules.ts';
import type { BlobStringReply, CommandParser, ModuleCommands, RedisArgument } from './redis-client.ts';
import { countsOf, fieldsOf, listOf } from './reply-shapes.ts';

/** All keys that begin with the prefix, or all keys that match no prefix. */
export type KeyspaceTarget = { readonly prefix: RedisArgument } | 'default';

/** What to set; all else stays as it was. */
export type KeyspaceChange = Omit<ConsistencyOptions, 'n'> & {
  /** Replicas of each key; or, by data centre, how many it keeps: `{ eu: 3, us: 2 }`. */
  readonly n?: number | Readonly<Record<string, number>>;
  /** What becomes of concurrent values: all are kept, or only the last one by the clock. */
  readonly rule?: 'siblings' | 'lww';
  /** Sets r, w, pr, pw and dw together. */
  readonly preset?: Preset;
};

/** The effective settings of a keyspace, whether they were set for it or not. */
export type Keyspace = {
  /** Empty: the default keyspace. */
  readonly prefix: BlobStringReply;
  /** How often something was set for the prefix; 0: nothing is. */
  readonly version: number;
  readonly n: number;
  /** Copies by data centre, if set for this keyspace: `eu=3,us=2`. */
  readonly copies?: string;
  readonly r: number;
  readonly w: number;
  readonly pr: number;
  readonly pw: number;
  readonly dw: number;
  readonly mode: string;
  readonly durability: string;
  /** `exact` or `local`. Absent unless it was set. */
  readonly decisions?: string;
  readonly timeoutMs: number;
  readonly rule: string;
  /** The settings that were set for this keyspace itself. */
  readonly set: string[];
};

/** How far a change has come when the node answers. */
export type KeyspaceChanged = {
  readonly version: number;
  readonly members: number;
  /** Members that have the change on disk. */
  readonly holders: string[];
  /** Members that do not have the change yet, and will get it. */
  readonly missing: string[];
};

const CHANGE_RULES: OptionRules<KeyspaceChange> = {
  ...CONSISTENCY_RULES,
  n: {
    expected: 'a whole number, or an object with one for each data centre',
    accepts: (n) => (n instanceof Object ? Object.values(n) : [n]).every(COUNT.accepts),
  },
  rule: oneOf('siblings', 'lww'),
  preset: TEXT,
};

function pushTarget(parser: CommandParser, target: KeyspaceTarget): void {
  if (target === 'default') parser.push('DEFAULT');
  else if (BYTES.accepts(target?.prefix)) parser.push('PREFIX', target.prefix);
  else throw new TypeError("a keyspace is { prefix: '…' } or 'default'");
}

function copiesWord(n: NonNullable<KeyspaceChange['n']>): string {
  if (typeof n === 'number') return String(n);
  return Object.entries(n)
    .map(([datacenter, copies]) => `${datacenter}=${copies}`)
    .join(',');
}

const keyspaces = {
  IS_READ_ONLY: true,
  parseCommand(parser: CommandParser) {
    parser.push('KVD.KEYSPACE', 'LIST');
  },
  transformReply: (reply: unknown): Keyspace[] => listOf(reply).map(keyspaceFrom),
} as const;

const keyspaceOf = {
  IS_READ_ONLY: true,
  parseCommand(parser: CommandParser, key: RedisArgument) {
    parser.push('KVD.KEYSPACE', 'SHOW');
    parser.pushKey(key);
  },
  transformReply: (reply: unknown): Keyspace => keyspaceFrom(reply),
} as const;

const setKeyspace = {
  IS_READ_ONLY: false,
  parseCommand(parser: CommandParser, target: KeyspaceTarget, change: KeyspaceChange) {
    checkOptions(change, CHANGE_RULES);
    parser.push('KVD.KEYSPACE', 'SET');
    pushTarget(parser, target);
    const { n, ...others } = change;
    if (n !== undefined) parser.push('N', copiesWord(n));
    parser.push(...consistencyWords(others));
    if (change.rule !== undefined) parser.push('RULE', change.rule);
    if (change.preset !== undefined) parser.push('PRESET', change.preset);
  },
  transformReply: (reply: unknown): KeyspaceChanged => changedFrom(reply),
} as const;

const unsetKeyspace = {
  IS_READ_ONLY: false,
  parseCommand(parser: CommandParser, target: KeyspaceTarget) {
    parser.push('KVD.KEYSPACE', 'UNSET');
    pushTarget(parser, target);
  },
  transformReply: (reply: unknown): KeyspaceChanged => changedFrom(reply),
} as const;

function keyspaceFrom(reply: unknown): Keyspace {
  const fields = fieldsOf(reply);
  return {
    prefix: fields['prefix'] as BlobStringReply,
    version: Number(fields['version']),
    ...countsOf(fields),
    ...(fields['copies'] !== undefined && { copies: String(fields['copies']) }),
    mode: String(fields['mode']),
    durability: String(fields['durability']),
    ...(fields['decisions'] !== undefined && { decisions: String(fields['decisions']) }),
    timeoutMs: Number(fields['timeout']),
    rule: String(fields['rule']),
    set: listOf(fields['set']).map(String),
  };
}

function changedFrom(reply: unknown): KeyspaceChanged {
  const fields = fieldsOf(reply);
  return {
    version: Number(fields['version']),
    members: Number(fields['members']),
    holders: listOf(fields['holders']).map(String),
    missing: listOf(fields['missing']).map(String),
  };
}

export const keyspaceCommands = { keyspaces, keyspaceOf, setKeyspace, unsetKeyspace } as const satisfies ModuleCommands;
