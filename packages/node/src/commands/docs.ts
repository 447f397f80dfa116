/**
 * The texts of COMMAND DOCS, HELP and KVD.HELP. docs.json has one line for each command, under the name that COMMAND
 * gives it (`get`, `client|id`). No command's behaviour depends on it.
 *
 * A complexity is an upper bound for both kinds of database, on one replica. It counts the lookup of a key as O(1),
 * and the lookup of an element as O(log N), because a consistent database keeps a collection in a tree.
 */
import docs from './docs.json' with { type: 'json' };

export type ArgumentType =
  'key' | 'string' | 'integer' | 'double' | 'unix-time' | 'pattern' | 'pure-token' | 'block' | 'oneof';

export interface ArgumentDoc {
  readonly name: string;
  readonly type: ArgumentType;
  readonly token?: string;
  readonly optional?: boolean;
  readonly multiple?: boolean;
  readonly since?: string;
  readonly arguments?: readonly ArgumentDoc[];
}

export interface CommandDocs {
  readonly summary: string;
  /** The version of Redis that added the command, or the version of kvd for its own commands. */
  readonly since: string;
  readonly complexity: string;
  /** What was added, and since which version of Redis. */
  readonly history?: readonly (readonly [since: string, change: string])[];
  readonly deprecated?: { readonly since: string; readonly replacedBy: string };
  /** For cluster clients: which nodes get the command, and how to combine their replies. */
  readonly tips?: readonly string[];
  readonly keyNotes?: string;
  readonly arguments?: readonly ArgumentDoc[];
}

/** The documentation of every `<command> HELP`. */
const HELP: CommandDocs = {
  summary: 'List the subcommands with their arguments',
  since: '5.0.0',
  complexity: 'O(1)',
};
const DOCS = new Map(Object.entries(docs) as [string, CommandDocs][]);

/** Returns the documentation of the command. Throws if the command is not documented. */
export function commandDocs(name: string): CommandDocs {
  const found = name.endsWith('|help') ? HELP : DOCS.get(name);
  if (found === undefined) throw new Error(`${name} is not in docs.json`);
  return found;
}
