/** KVD.WITH and KVD.SESSION: how many replicas, for one command or for all of a connection. */
import { pushCommand } from './command-keys.ts';
import {
  CONSISTENCY_RULES,
  type ConsistencyOptions,
  consistencyWords,
  type Preset,
  type RequestOptions,
  withWords,
} from './consistency.ts';
import { checkOptions, FLAG, TEXT } from './option-rules.ts';
import type { CommandParser, ModuleCommands, RedisArgument } from './redis-client.ts';
import { countsOf, fieldsOf, listOf } from './reply-shapes.ts';

/**
 * Options, a preset, causal reads on or off, order across slots on or off, or a reset to the keyspace's settings. Only
 * `kvdClient` takes several of these in one object.
 */
export type SessionChange =
  | ConsistencyOptions
  | { readonly preset: Preset }
  | { readonly causal: boolean }
  | { readonly ordered: boolean }
  | 'reset';

export type SessionSettings = {
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly pr: number;
  readonly pw: number;
  readonly dw: number;
  readonly mode: string;
  readonly durability: string;
  readonly timeoutMs: number;
  readonly causal: boolean;
  /** Whether commands on different slots take effect in order too. */
  readonly ordered: boolean;
  /** The settings that this session has changed. */
  readonly set: string[];
};

const withConsistency = {
  IS_READ_ONLY: false,
  /** Takes the command as the words that are sent. The reply is the command's own. */
  parseCommand(parser: CommandParser, options: RequestOptions, command: string, ...args: readonly RedisArgument[]) {
    parser.push(...withWords(options));
    pushCommand(parser, [command, ...args]);
  },
  transformReply: (reply: unknown): unknown => reply,
} as const;

/**
 * The types allow two changes in one object. Both are sent, so that the node refuses them and neither is silently
 * dropped.
 */
export function sessionWords(change: SessionChange): readonly string[] {
  if (change === 'reset') return ['RESET'];
  checkOptions(change, { ...CONSISTENCY_RULES, preset: TEXT, causal: FLAG, ordered: FLAG });
  const { preset, causal, ordered } = change as { preset?: Preset; causal?: boolean; ordered?: boolean };
  const words = consistencyWords(change as ConsistencyOptions);
  if (causal !== undefined) words.unshift('CAUSAL', causal ? 'ON' : 'OFF');
  if (ordered !== undefined) words.unshift('ORDERED', ordered ? 'ON' : 'OFF');
  if (preset !== undefined) words.unshift('PRESET', preset);
  if (words.length === 0) throw new TypeError("the change is empty; name a setting, or pass 'reset'");
  return words;
}

/** Divides a change into those that `KVD.SESSION` takes. A preset comes first, so that options can adjust it. */
export function singleChanges(change: SessionChange): readonly SessionChange[] {
  if (sessionWords(change).length <= 2) return [change];
  const { preset, causal, ordered, ...options } = change as Record<string, unknown>;
  const parts = [{ preset }, options, { causal }, { ordered }];
  return parts.filter((part) => Object.values(part).some((value) => value !== undefined)) as SessionChange[];
}

const setSession = {
  IS_READ_ONLY: false,
  parseCommand(parser: CommandParser, change: SessionChange) {
    parser.push('KVD.SESSION', ...sessionWords(change));
  },
  transformReply: (reply: unknown): string => String(reply),
} as const;

const session = {
  IS_READ_ONLY: true,
  parseCommand(parser: CommandParser) {
    parser.push('KVD.SESSION');
  },
  transformReply(reply: unknown): SessionSettings {
    const fields = fieldsOf(reply);
    return {
      ...countsOf(fields),
      mode: String(fields['mode']),
      durability: String(fields['durability']),
      timeoutMs: Number(fields['timeout']),
      causal: String(fields['causal']) === 'on',
      ordered: fields['ordered'] !== undefined && String(fields['ordered']) === 'on',
      set: listOf(fields['set']).map(String),
    };
  },
} as const;

export const consistencyCommands = { with: withConsistency, session, setSession } as const satisfies ModuleCommands;
