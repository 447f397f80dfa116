/**
 * What COMMAND DOCS, HELP and KVD.HELP say of each command: docs.json, by the name that COMMAND gives it (`get`, `client|id`). Nothing that
 * a command does depends on it.
 */
import docs from './docs.json' with { type: 'json' };
import jsonDocs from './json-docs.json' with { type: 'json' };
import scriptDocs from './scripts/docs.json' with { type: 'json' };
import sentinelDocs from './sentinel/docs.json' with { type: 'json' };
import streamDocs from './stream-docs.json' with { type: 'json' };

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
  /** Version of Redis, or of kvd for its own commands. */
  readonly since: string;
  readonly complexity: string;
  /** What was added, and since which version of Redis. */
  readonly history?: readonly (readonly [since: string, change: string])[];
  readonly deprecated?: { readonly since: string; readonly replacedBy: string };
  /** For cluster clients: to whom the command goes, and how replies are put together. */
  readonly tips?: readonly string[];
  readonly keyNotes?: string;
  readonly arguments?: readonly ArgumentDoc[];
}

/** The documentation of every `<command> HELP`. */
const HELP: CommandDocs = {
  summary: 'Show helpful text about the different subcommands',
  since: '5.0.0',
  complexity: 'O(1)',
};
const DOCS = new Map(
  Object.entries({ ...docs, ...jsonDocs, ...scriptDocs, ...sentinelDocs, ...streamDocs }) as [string, CommandDocs][],
);

/** Throws for a command that is not documented. */
export function commandDocs(name: string): CommandDocs {
  const found = name.endsWith('|help') ? HELP : DOCS.get(name);
  if (found === undefined) throw new Error(`${name} is not in docs.json`);
  return found;
}
