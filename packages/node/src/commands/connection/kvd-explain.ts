/** KVD.EXPLAIN: checks which commands can be traced. always-writable/commands/explain.ts runs and reports them. */
import { nameOf, type RespValue } from '@kvd/redis';
import { keysOf } from '../../database/command-traits.ts';
import type { Call, CommandSpec, CommandTable } from '../../database/database.ts';
import { inKind } from '../spec-builders.ts';
import { commandBehindOptions, keysOfInner, notAllowedBehind, prefix } from './prefixes.ts';

/**
 * The most keys that an explained command may have. Each key adds one or two requests to the report, each with its
 * steps.
 */
const KEYS_MAX = 16;

function explain(call: Call): void {
  const args = call.args.slice(1);
  const problem = whyNot(call.services.commandTable, args);
  if (problem === undefined) inKind('alwaysWritable')(call);
  else call.reply(problem);
}

function whyNot(table: CommandTable, args: readonly Buffer[]): RespValue | undefined {
  const resolved = table.resolve(args);
  if (resolved.spec === undefined) return resolved.refusal;
  const command = commandOf(args);
  const inner = table.resolve(command);
  const { spec } = inner;
  if (spec === undefined) return undefined;
  const keys = spec.outermost || spec.group === 'cluster' ? [] : keysOf(spec, command);
  if (keys.length > 0 && keys.length <= KEYS_MAX) return undefined;
  const why = `it runs commands on 1 to ${KEYS_MAX} keys, and those behind KVD.WITH`;
  return notAllowedBehind('KVD.EXPLAIN', inner, why);
}

/** The command after KVD.WITH and its options. Any other command is returned unchanged. */
function commandOf(args: readonly Buffer[]): readonly Buffer[] {
  const inner = nameOf(args[0]) === 'kvd.with' ? commandBehindOptions(args) : [];
  return inner.length > 0 ? inner : args;
}

export function explainCommand(table: CommandTable): CommandSpec {
  return prefix('kvd.explain', -2, explain, {
    findKeys: (args) => keysOfInner(table, commandOf(args.slice(1))),
    behind: (args) => args.slice(1),
  });
}
