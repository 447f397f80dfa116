/** KVD.GET KVD.PUT KVD.DEL KVD.SIBLINGS: every value of a key, and writes that replace what their writer has seen. */
import { REQUEST_RULES, type RequestOptions, withWords } from './consistency.ts';
import { COUNT, FLAG, type OptionRules, TEXT } from './option-rules.ts';
import type { BlobStringReply, CommandParser, ModuleCommands, RedisArgument } from './redis-client.ts';
import { fieldsOf, listOf, numberOrNull, textOrNull } from './reply-shapes.ts';

/** All values of a key that none of the others replaced; none when the key is absent. */
export type Versions = {
  /** What was seen: give it to the write that replaces these values. Opaque. */
  readonly context: string;
  readonly values: BlobStringReply[];
  /** No owner and no copy could be reached, so the key may have values. A write with the context adds a sibling. */
  readonly incomplete?: true;
};

export type PutOptions = RequestOptions & {
  /**
   * The context from a read: the write replaces what that read has seen. Without it, the write replaces nothing and
   * makes a sibling.
   */
  readonly context?: string;
  /** Lifetime in seconds. */
  readonly ex?: number;
  /** Lifetime in milliseconds. */
  readonly px?: number;
  /** Keeps the key's deadline. Without this or a lifetime, the value never expires. */
  readonly keepTtl?: boolean;
};

export type DelOptions = RequestOptions & {
  /** The context from a read: what that read has seen is deleted. Without it, this deletes what DEL would. */
  readonly context?: string;
};

export type Sibling = {
  /** The identity of the write that made the value. */
  readonly dot: string;
  /** The node that coordinated it; null when it is no longer a member. */
  readonly node: string | null;
  readonly timeMs: number;
  readonly bytes: number;
  /** `delta` is a member's share of a counter, and `collection` is the header of a hash, list, set or the like. */
  readonly kind: 'value' | 'tombstone' | 'delta' | 'collection';
  /** True for a tombstone. */
  readonly deleted: boolean;
  /** Milliseconds since 1970; null: never. */
  readonly expiresMs: number | null;
};

export type SiblingList = { readonly context: string; readonly vector: string; readonly siblings: Sibling[] };

const DEL_RULES: OptionRules<DelOptions> = { ...REQUEST_RULES, context: TEXT };
const PUT_RULES: OptionRules<PutOptions> = { ...DEL_RULES, ex: COUNT, px: COUNT, keepTtl: FLAG };

function pushContext(parser: CommandParser, context: string | undefined): void {
  if (context !== undefined) parser.push('CONTEXT', context);
}

const get = {
  IS_READ_ONLY: true,
  parseCommand(parser: CommandParser, key: RedisArgument, options?: RequestOptions) {
    parser.push(...withWords(options), 'KVD.GET');
    parser.pushKey(key);
  },
  transformReply(reply: [unknown, BlobStringReply[]]): Versions {
    const versions = { context: String(reply[0]), values: reply[1] };
    return versions.context === 'incomplete' ? { ...versions, incomplete: true } : versions;
  },
} as const;

const put = {
  IS_READ_ONLY: false,
  parseCommand(parser: CommandParser, key: RedisArgument, value: RedisArgument, options: PutOptions = {}) {
    parser.push(...withWords(options, PUT_RULES), 'KVD.PUT');
    parser.pushKey(key);
    parser.push(value);
    pushContext(parser, options.context);
    if ([options.ex, options.px, options.keepTtl || undefined].filter((each) => each !== undefined).length > 1)
      throw new TypeError('pass only one of ex, px and keepTtl');
    if (options.ex !== undefined) parser.push('EX', String(options.ex));
    if (options.px !== undefined) parser.push('PX', String(options.px));
    if (options.keepTtl === true) parser.push('KEEPTTL');
  },
  /** The returned context covers this write and all before it, but not the siblings that it left. */
  transformReply: (reply: unknown): string => String(reply),
} as const;

const del = {
  IS_READ_ONLY: false,
  parseCommand(parser: CommandParser, key: RedisArgument, options: DelOptions = {}) {
    // Without its context, the command would also delete values that the caller has not seen.
    if (Object.hasOwn(Object(options), 'context') && options.context === undefined)
      throw new TypeError('the context is undefined; leave the option out to delete every value');
    parser.push(...withWords(options, DEL_RULES), 'KVD.DEL');
    parser.pushKey(key);
    pushContext(parser, options.context);
  },
  transformReply: (reply: unknown): string => String(reply),
} as const;

const siblings = {
  IS_READ_ONLY: true,
  parseCommand(parser: CommandParser, key: RedisArgument, options?: RequestOptions) {
    parser.push(...withWords(options), 'KVD.SIBLINGS');
    parser.pushKey(key);
  },
  transformReply(reply: unknown): SiblingList {
    const fields = fieldsOf(reply);
    return {
      context: String(fields['context']),
      vector: String(fields['vector']),
      siblings: listOf(fields['siblings']).map(siblingOf),
    };
  },
} as const;

function siblingOf(reply: unknown): Sibling {
  const fields = fieldsOf(reply);
  const kind = String(fields['kind']) as Sibling['kind'];
  return {
    dot: String(fields['dot']),
    node: textOrNull(fields['node']),
    timeMs: Number(fields['time-ms']),
    bytes: Number(fields['bytes']),
    kind,
    deleted: kind === 'tombstone',
    expiresMs: numberOrNull(fields['expires-ms']),
  };
}

export const versionCommands = { get, put, del, siblings } as const satisfies ModuleCommands;
