/** KVD.WITH and KVD.LOCAL: prefixes that run another command with other settings. */
import { notAvailable, type RespValue, unlessRefused, wrongArity } from '@kvd/redis';
import { isReadOnly, keysOf } from '../../database/command-traits.ts';
import { type Call, type CommandSpec, type CommandTable, derivedCall, type Resolved } from '../../database/database.ts';
import { cannotHaveId, namedRequest, whyNoIdsYet } from '../../database/request-ids.ts';
import { run } from '../../database/run-command.ts';
import { readOptions } from '../common/consistency-options.ts';
import { family } from '../spec-builders.ts';
import { ONE_COUNT } from './kvd-session.ts';

const ONLY_KEYS = 'it runs commands on keys, and no other KVD.WITH';
const ONLY_STRING_READS = 'it runs commands that only read strings: GET, MGET, EXISTS, KVD.GET and similar commands';

function runWith(call: Call): void {
  const prefix = readOptions(call.args);
  if (prefix.copiesIn !== undefined) return call.reply(ONE_COUNT);
  const args = call.args.slice(prefix.commandAt);
  if (args.length === 0) return call.reply(wrongArity('kvd.with'));
  const resolved = call.services.commandTable.resolve(args);
  const { overrides, requestToken } = prefix;
  const { spec } = resolved;
  const isForId = spec?.takesId === true && requestToken !== undefined;
  if ((spec?.outermost && !isForId) || spec?.group === 'connection')
    return call.reply(notAllowedBehind('KVD.WITH', resolved, ONLY_KEYS));
  // A read needs no id, because it can run any number of times.
  if (requestToken === undefined || spec === undefined || isReadOnly(spec))
    return run(resolved, derivedCall(call, { args, overrides }));
  const refusal = isForId ? whyNoIdsYet(call) : whyNoId(resolved);
  if (refusal !== undefined) return call.reply(refusal);
  run(resolved, derivedCall(call, { args, overrides, request: namedRequest(requestToken, [args]) }));
}

function whyNoId({ spec, name }: Resolved): RespValue | undefined {
  if (spec?.handler === undefined || name === 'multi') return undefined;
  return cannotHaveId(`${name.toUpperCase().replace('|', ' ')} is not a write on keys`);
}

/** The command that KVD.WITH runs; empty if there is none, or an option is invalid. */
export function commandBehindOptions(args: readonly Buffer[]): readonly Buffer[] {
  return unlessRefused(() => args.slice(readOptions(args).commandAt)) ?? [];
}

/**
 * Returns the keys of the inner command that a prefix such as KVD.WITH runs. These keys determine which earlier
 * commands of the connection the prefixed command waits for.
 */
export function keysOfInner(table: CommandTable, command: readonly Buffer[]): readonly Buffer[] {
  if (command.length === 0) return [];
  const { spec } = table.resolve(command);
  return spec === undefined || spec.outermost ? [] : keysOf(spec, command);
}

function runLocal(call: Call): void {
  const args = call.args.slice(1);
  const resolved = call.services.commandTable.resolve(args);
  if (resolved.spec !== undefined && !resolved.spec.local) {
    return call.reply(notAllowedBehind('KVD.LOCAL', resolved, ONLY_STRING_READS));
  }
  run(resolved, derivedCall(call, { args, overrides: undefined, local: true }));
}

export function notAllowedBehind(prefix: string, { name }: Resolved, why: string): RespValue {
  return notAvailable(`${name.toUpperCase().replace('|', ' ')} behind ${prefix}`, why);
}

/** The family of the commands that run another command. */
export const prefix = family({ flags: ['movablekeys'], categories: ['connection'], group: 'kvd', outermost: true });

export function prefixCommands(table: CommandTable): readonly CommandSpec[] {
  return [
    prefix('kvd.with', -2, runWith, {
      findKeys: (args) => keysOfInner(table, commandBehindOptions(args)),
      behind: commandBehindOptions,
    }),
    prefix('kvd.local', -2, runLocal, {
      flags: ['readonly', 'movablekeys'],
      findKeys: (args) => keysOfInner(table, args.slice(1)),
      behind: (args) => args.slice(1),
    }),
  ];
}
