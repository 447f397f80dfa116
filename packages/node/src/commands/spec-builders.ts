/**
 * Builds command specs. A family is a set of commands with common fields, such as flags. The family states those fields
 * once, so each spec needs only a name, an arity and a function. A command with subcommands gets a HELP in the format
 * of Redis.
 */
import { type RespValue, simple } from '@kvd/redis';
import type { Call, CommandSpec, Handler, DatabaseServices } from '../database/database.ts';
import { type ArgumentDoc, type CommandDocs, commandDocs } from './docs.ts';

/** The fields of a spec that related commands can have in common, such as their flags. */
type Traits = Omit<CommandSpec, 'name' | 'arity' | 'subcommands' | 'handler'>;

/** Builds the spec of one command from fields that related commands share. `own` overrides the shared fields. */
export type SpecBuilder = <Services = DatabaseServices>(
  name: string,
  arity: number,
  handler?: Handler<Services>,
  own?: Partial<Traits>,
) => CommandSpec<Services>;

/**
 * Returns a function that builds specs with the `shared` fields. A command without a handler is run by the client's
 * database.
 */
export function family(shared: Traits): SpecBuilder {
  return (name, arity, handler, own) => ({ name, arity, ...shared, ...own, handler });
}

/**
 * Builds the spec of a command that has subcommands, and adds a HELP subcommand. The command belongs to the same
 * command group as its first subcommand.
 */
export function container<Services = DatabaseServices>(
  name: string,
  subcommands: readonly CommandSpec<Services>[],
  own?: Partial<CommandSpec<Services>>,
): CommandSpec<Services> {
  const { group, categories } = subcommands[0] as CommandSpec<Services>;
  const lines = helpLines(name, subcommands);
  const helping = family({
    flags: ['loading', 'stale'],
    group,
    categories: categories?.filter((each) => each !== 'clusteradmin') ?? [],
  });
  const help = helping<Services>('help', 2, (call) => call.reply(lines));
  return { name, arity: -2, flags: [], group, subcommands: [...subcommands, help], ...own };
}

function helpLines(command: string, subcommands: readonly { readonly name: string }[]): readonly RespValue[] {
  const title = `${command.toUpperCase()} has these subcommands:`;
  const entries = subcommands.flatMap(({ name }) => helpEntry(name, commandDocs(`${command}|${name}`)));
  return [title, ...entries, 'HELP', '    Show this list.'].map(simple);
}

/** The two lines of HELP for one command: its usage and its summary. */
export function helpEntry(name: string, { arguments: docs = [], summary }: CommandDocs): readonly string[] {
  const sentence = summary.endsWith('.') ? summary : `${summary}.`;
  return [[name.toUpperCase(), ...docs.map(usage)].join(' '), `    ${sentence}`];
}

/** An argument as Redis writes it: `<key>`, `[TYPE <type>]`. */
function usage(doc: ArgumentDoc): string {
  const parts = doc.type === 'pure-token' ? [] : [inner(doc)];
  if (doc.token !== undefined) parts.unshift(doc.token);
  const text = `${parts.join(' ')}${doc.multiple ? ' ...' : ''}`;
  return doc.optional ? `[${text}]` : text;
}

function inner(doc: ArgumentDoc): string {
  if (doc.type === 'block') return (doc.arguments ?? []).map(usage).join(' ');
  if (doc.type === 'oneof') return (doc.arguments ?? []).map(usage).join(' | ');
  return `<${doc.name}>`;
}

/**
 * Returns a handler that passes the command to the implementation of the given kind of database, even if the call's
 * database is of the other kind. Use it for a command that only one kind implements.
 */
export function inKind(kind: keyof DatabaseServices['kinds'], placed = (call: Call): Call => call): Handler {
  return (given) => {
    const call = placed(given);
    call.services.kinds[kind].run(call, call.services.commandTable.resolve(call.args).spec as CommandSpec);
  };
}
