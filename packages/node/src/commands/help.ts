/** HELP of commands that have subcommands, in the shape of Redis, made from the table. */
import { type RespValue, simple } from '../resp/value.ts';
import type { Call, CommandSpec } from './command-spec.ts';
import { type ArgumentDoc, commandDocs } from './docs.ts';

/** The spec of `<command> HELP`. `subcommands`: the others. */
export function helpSpec(command: string, subcommands: readonly CommandSpec[]): CommandSpec {
  const lines = helpLines(command, subcommands);
  return {
    name: 'help',
    arity: 2,
    flags: ['loading', 'stale'],
    group: subcommands[0]?.group ?? 'server',
    ...(subcommands[0]?.categories !== undefined && { categories: subcommands[0].categories }),
    handler: (call: Call) => call.reply(lines),
  };
}

function helpLines(command: string, subcommands: readonly CommandSpec[]): readonly RespValue[] {
  const lines = [`${command.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`];
  for (const { name } of subcommands) {
    const { arguments: docs = [], summary } = commandDocs(`${command}|${name}`);
    const sentence = summary.endsWith('.') ? summary : `${summary}.`;
    lines.push([name.toUpperCase(), ...docs.map(usage)].join(' '), `    ${sentence}`);
  }
  lines.push('HELP', '    Print this help.');
  return lines.map(simple);
}

/** An argument as Redis writes it: `<key>`, `[TYPE <type>]`. */
export function usage(doc: ArgumentDoc): string {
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
