/**
 * KVD.EXPLAIN: what was done for a command, and by whom. Field for field as docs/internals/tool-commands.md has it,
 * in camelCase.
 */
import { pushCommand } from './command-keys.ts';
import type { CommandParser, ModuleCommands, RedisArgument } from './redis-client.ts';
import { fieldsOf, listOf, numberOrNull, textOrNull } from './reply-shapes.ts';

export type Explanation = {
  /** What the command answered; null when it failed. */
  readonly reply: unknown;
  readonly error: string | null;
  /** Microseconds from the command's arrival to its answer. */
  readonly us: number;
  /** The reads and writes of the command, one or two for each key. */
  readonly requests: ExplainedRequest[];
  /** Only in a consistent database, which has no `requests`. `lag`: the log entries that the slowest replica lacks, or null if unknown. */
  readonly consistent?: {
    readonly leader: string | null;
    readonly term: number;
    readonly voters: string[];
    readonly lag: number | null;
    /** The shard of the first key, if the database has several. */
    readonly shard?: number;
  };
  /** Set if the command has used several shards. `waitedMs`: for the locks of other transactions. */
  readonly transaction?: { readonly shards: number[] } & Readonly<Record<'attempts' | 'rounds' | 'waitedMs', number>>;
};

export type ExplainedRequest = {
  readonly kind: string;
  readonly key: string;
  /** The prefix of its keyspace; empty: the default one. */
  readonly keyspace: string;
  /** What becomes of concurrent values. */
  readonly rule: string;
  readonly slot: number;
  /** The node that was asked. */
  readonly entry: string;
  readonly coordinator: string | null;
  readonly row: string[];
  readonly fallbacks: string[];
  readonly mode: string;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly us: number;
  readonly outcome: string;
  /** Answers needed, and those that came; null when the request did not get that far. */
  readonly need: number | null;
  readonly met: number | null;
  readonly why: string | null;
  readonly replicas: ExplainedReplica[];
  readonly steps: ExplainedStep[];
};

export type ExplainedReplica = {
  readonly node: string;
  readonly role: string;
  readonly state: string;
  readonly context: string | null;
  /** How many values the replica answered with; null if it was not asked for them. */
  readonly values: number | null;
  readonly us: number | null;
  readonly note: string;
};

export type ExplainedStep = {
  readonly us: number;
  readonly by: string;
  readonly step: string;
  readonly node: string;
  readonly context: string | null;
  readonly values: number;
  readonly note: string;
};

const explain = {
  IS_READ_ONLY: false,
  parseCommand(parser: CommandParser, command: string, ...args: readonly RedisArgument[]) {
    parser.push('KVD.EXPLAIN');
    pushCommand(parser, [command, ...args]);
  },
  transformReply(reply: unknown): Explanation {
    const fields = fieldsOf(reply);
    return {
      reply: fields['reply'] ?? null,
      error: textOrNull(fields['error']),
      us: Number(fields['us']),
      requests: listOf(fields['requests']).map(requestOf),
      ...(fields['consistent'] !== undefined && { consistent: groupOf(fields['consistent']) }),
      ...(fields['transaction'] !== undefined && { transaction: transactionOf(fields['transaction']) }),
    };
  },
} as const;

function groupOf(reply: unknown): NonNullable<Explanation['consistent']> {
  const { leader, term, owners, lag, shard } = fieldsOf(reply);
  return {
    leader: textOrNull(leader),
    term: Number(term),
    voters: listOf(owners).map(String),
    lag: lag === null ? null : Number(lag),
    ...(shard !== undefined && { shard: Number(shard) }),
  };
}

function transactionOf(reply: unknown): NonNullable<Explanation['transaction']> {
  const { shards, attempts, rounds, waitedMs } = fieldsOf(reply);
  return {
    shards: listOf(shards).map(Number),
    attempts: Number(attempts),
    rounds: Number(rounds),
    waitedMs: Number(waitedMs),
  };
}

function requestOf(reply: unknown): ExplainedRequest {
  const fields = fieldsOf(reply);
  return {
    kind: String(fields['kind']),
    key: String(fields['key']),
    keyspace: String(fields['keyspace']),
    rule: String(fields['rule']),
    slot: Number(fields['slot']),
    entry: String(fields['entry']),
    coordinator: textOrNull(fields['coordinator']),
    row: listOf(fields['row']).map(String),
    fallbacks: listOf(fields['fallbacks']).map(String),
    mode: String(fields['mode']),
    n: Number(fields['n']),
    r: Number(fields['r']),
    w: Number(fields['w']),
    us: Number(fields['us']),
    outcome: String(fields['outcome']),
    need: numberOrNull(fields['need']),
    met: numberOrNull(fields['met']),
    why: textOrNull(fields['why']),
    replicas: listOf(fields['replicas']).map(replicaOf),
    steps: listOf(fields['steps']).map(stepOf),
  };
}

function replicaOf(reply: unknown): ExplainedReplica {
  const fields = fieldsOf(reply);
  return {
    node: String(fields['node']),
    role: String(fields['role']),
    state: String(fields['state']),
    context: textOrNull(fields['context']),
    values: numberOrNull(fields['values']),
    us: numberOrNull(fields['us']),
    note: String(fields['note']),
  };
}

function stepOf(reply: unknown): ExplainedStep {
  const fields = fieldsOf(reply);
  return {
    us: Number(fields['us']),
    by: String(fields['by']),
    step: String(fields['step']),
    node: String(fields['node']),
    context: textOrNull(fields['context']),
    values: Number(fields['values']),
    note: String(fields['note']),
  };
}

export const explainCommands = { explain } as const satisfies ModuleCommands;
