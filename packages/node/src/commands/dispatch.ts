/**
 * From words to a handler. A command is looked up once; the spec then says what else must be known of it. `execute` does both
 * for callers that have no connection.
 */
import type { NodeServices } from '../requests/services.ts';
import type { RespValue } from '../resp/value.ts';
import type { CausalSession } from '../sessions/causal-session.ts';
import type { PauseMode } from '../sessions/client-pause.ts';
import type { Session } from '../sessions/session.ts';
import { arityFits, type Call, type CommandSpec } from './command-spec.ts';
import { commandTable, type FoundSpec, nameOf } from './command-table.ts';
import { refusedByDesign } from './refused.ts';
import {
  internalError,
  NOT_AUTHENTICATED,
  unknownCommand,
  unknownSubcommand,
  wrongArity,
} from './common/reply-errors.ts';

/** The error to reply with instead of running the command. */
export interface Refusal {
  readonly spec: undefined;
  /** '' when there is no such command. */
  readonly name: string;
  readonly refusal: RespValue;
}

/** A command that can be run, or what to say instead. */
export type Resolved = FoundSpec | Refusal;

/** Finds the spec, that of the subcommand if there is one, and checks the number of words. */
export function resolve(args: readonly Buffer[]): Resolved {
  const found = commandTable().find(nameOf(args[0] as Buffer));
  if (found === undefined) return refuse('', refusedByDesign(args) ?? unknownCommand(args));
  if (found.spec.subcommands !== undefined && args.length > 1) return resolveSubcommand(found, args);
  return arityFits(found.spec, args.length) ? found : refuse(found.name, wrongArity(found.name));
}

function resolveSubcommand(command: FoundSpec, args: readonly Buffer[]): Resolved {
  const word = args[1] as Buffer;
  const found = commandTable().findSubcommand(command.name, nameOf(word));
  if (found === undefined) {
    return refuse(command.name, refusedByDesign(args) ?? unknownSubcommand(command.name, word));
  }
  return arityFits(found.spec, args.length) ? found : refuse(found.name, wrongArity(found.name));
}

function refuse(name: string, refusal: RespValue): Refusal {
  return { spec: undefined, name, refusal };
}

/**
 * Runs one command. `reply` is called exactly once, now or later; until then `args` must not change. For callers
 * without a connection: consecutive commands run concurrently, so a caller that needs an order must wait for each
 * reply.
 */
export function execute(
  services: NodeServices,
  session: Session,
  args: readonly Buffer[],
  reply: (value: RespValue) => void,
): void {
  run(resolve(args), {
    services: session.servicesOf(services),
    session,
    protocol: session.protocol,
    args,
    overrides: undefined,
    local: false,
    reply,
  });
}

/** Runs what was looked up already. */
export function run(resolved: Resolved, call: Call): void {
  if (resolved.spec === undefined) return call.reply(resolved.refusal);
  if (!call.session.authenticated && !resolved.spec.flags.includes('no_auth')) return call.reply(NOT_AUTHENTICATED);
  try {
    // A spec without a handler has subcommands, and its arity asks for one.
    resolved.spec.handler?.(call.session.causal === undefined ? call : causally(call, call.session.causal));
  } catch (error) {
    if (!hasCode(error)) throw error;
    const fields = { command: resolved.name, code: error.code, error: error.message };
    call.services.runtime.log('error', 'command-failed', fields);
    call.reply(internalError(error));
  }
}

/** The wrapper is small and lives as long as the command. Only sessions with causal guarantees pay for it. */
function causally(call: Call, causal: CausalSession): Call {
  const { services, session, protocol, args, overrides, requestToken, local, reply } = call;
  return { services: causal.over(services), session, protocol, args, overrides, requestToken, local, reply };
}

/** Our own errors have one of our codes. Any other error is a bug and must not be hidden. */
function hasCode(error: unknown): error is Error & { readonly code: string } {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' && !error.code.startsWith('ERR_');
}

/**
 * Which commands CLIENT PAUSE holds back, as in Redis, with one difference: CLIENT UNPAUSE never waits, or nobody could
 * end a pause of all commands. A command that would be refused anyway is refused at once.
 */
export function isHeldBack(
  mode: PauseMode,
  args: readonly Buffer[],
  queued: readonly (readonly Buffer[])[] = [],
): boolean {
  const { spec, name } = resolve(args);
  if (spec === undefined || name === 'client|unpause') return false;
  if (mode === 'all' || mayWrite(spec, args)) return true;
  return name === 'exec' && queued.some((each) => isHeldBack(mode, each));
}

/** How the command is ordered among those of its connection. KVD.WITH is ordered like the command that it runs. */
export function aloneOf(spec: CommandSpec, args: readonly Buffer[]): CommandSpec['alone'] {
  const behind = spec.behind?.(args) ?? [];
  return behind.length === 0 ? spec.alone : resolve(behind).spec?.alone;
}

/** KVD.EXPLAIN KVD.WITH … is the longest chain of prefixes; a longer one is refused. */
const PREFIXES_MAX = 2;

function mayWrite(spec: CommandSpec, args: readonly Buffer[], prefixes = 0): boolean {
  if (spec.flags.includes('write')) return true;
  if (prefixes === PREFIXES_MAX) return false;
  const behind = spec.behind?.(args) ?? [];
  if (behind.length === 0) return false;
  const { spec: inner } = resolve(behind);
  return inner !== undefined && mayWrite(inner, behind, prefixes + 1);
}
