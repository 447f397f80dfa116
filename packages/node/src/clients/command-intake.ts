/**
 * MULTI: the commands of a connection up to EXEC are queued and run as one. Each command is handled as soon as it is
 * taken from the input, because pipelined commands arrive faster than they run.
 */
import { type Command, errorOf, failure, NOTHING, nameOf, REQUEST_BYTES_MAX, type RespValue, simple } from '@kvd/redis';
import { execSpec, isMultiWithOptions, NOT_BEGUN, whyNotInside } from '../commands/connection/multi-exec.ts';
import { watchSpec } from '../commands/connection/watch-command.ts';
import { whyNotWhileSubscribed } from '../commands/pubsub/pubsub.ts';
import { onOwnPort } from '../commands/sentinel/port-commands.ts';
import { showToMonitors } from '../commands/server/monitor.ts';
import { withoutOwnDatabase } from '../database/argument-checks.ts';
import { onlyKeyOf, takesKeys } from '../database/command-traits.ts';
import type { CommandTable, DatabaseServices, Resolved } from '../database/database.ts';
import { TOO_MANY_REQUESTS } from '../database/reply-errors.ts';
import { changesRights, whyNotPermitted } from '../database/rights/authorization.ts';
import { isScript, storeEarly } from '../database/scripts/shipping.ts';
import { COMMAND, PackedList } from '../resources/packed-list.ts';
import type { QueuedCommands } from '../sessions/queued.ts';
import type { Session } from '../sessions/session.ts';
import { WatchedKey, watchName } from '../sessions/watched-key.ts';
import { MANY_ARGUMENTS } from '../settings/client-limits.ts';

const QUEUED = simple('QUEUED');
const TOO_LONG = failure(`ERR kvd: the commands of a transaction exceed ${REQUEST_BYTES_MAX} bytes`);
const TOO_MANY_WATCHED = failure(`ERR kvd: the watched keys exceed ${REQUEST_BYTES_MAX} bytes; UNWATCH forgets them`);
const TOO_MANY_ARGUMENTS = failure(
  `ERR kvd: this command can have at most ${MANY_ARGUMENTS} arguments; send it in smaller parts`,
);
const KEY_BY_KEY: ReadonlySet<string> = new Set(['mget', 'mset', 'del', 'unlink', 'exists', 'touch']);
/** Approximate memory overhead of a watched key, beyond its bytes. */
const WATCHED_KEY_BYTES = 400;
/**
 * A placeholder for the keys of a refused WATCH. No key has this name, so its version is never read, and EXEC treats it
 * as changed.
 */
const REFUSED_WATCH = 'refused';
/** The commands that run at once inside MULTI, instead of being queued. */
const ABOUT_IT: ReadonlySet<string> = new Set(['multi', 'discard', 'watch', 'reset', 'quit']);

/** Whether the command would start work on keys now. Within a transaction, only EXEC does. */
export function isOnKeys(table: CommandTable, session: Session, args: Command): boolean {
  const { spec, name } = table.resolve(args);
  if (session.queued !== undefined) return name === 'exec';
  return spec !== undefined && takesKeys(spec);
}

/** Decides what to run for the command. `bytes`: the size of its arguments, overhead included. */
export function resolveFor(services: DatabaseServices, session: Session, args: Command, bytes: number): Resolved {
  let resolved = onOwnPort(services, session, args, services.commandTable.resolve(args));
  if (resolved.name !== '') session.lastCommand = resolved.name;
  // The client will get NOAUTH, and nothing may be queued for it.
  if (!session.authenticated) return resolved;
  if (args.length > MANY_ARGUMENTS && !takesMany(services.commandTable, args))
    resolved = { spec: undefined, name: resolved.name, refusal: TOO_MANY_ARGUMENTS };
  if (session.user !== undefined) resolved = authorized(services, session, args, resolved);
  const refusal = resolved.spec && whyNotWhileSubscribed(session, resolved.name);
  if (refusal !== undefined) return { spec: undefined, name: resolved.name, refusal };
  if (session.clients.monitors.size > 0 && resolved.spec !== undefined) showToMonitors(services, session, args);
  if (resolved.spec?.group === 'scripting') storeEarly(services, session, resolved.name, args);
  const { queued, watched } = session;
  const isEnd = resolved.name === 'exec';
  if (isEnd && resolved.spec === undefined) {
    session.forgetTransaction();
    const why = (errorOf(resolved.refusal) ?? '').replace(/^ERR /, '');
    return { ...resolved, refusal: failure(`EXECABORT Transaction discarded because of: ${why}`) };
  }
  if (resolved.name === 'watch' && queued === undefined) return resolveWatch(session, args, bytes, resolved);
  const mayBegin = resolved.name === 'kvd.with' && (queued === undefined || queued === NOT_BEGUN);
  if (mayBegin && isMultiWithOptions(services.commandTable, args)) {
    session.queued = NOT_BEGUN;
    return resolved;
  }
  if (queued === undefined) return resolved;
  if (resolved.spec === undefined) abandon(session, queued);
  if (resolved.spec === undefined || ABOUT_IT.has(nameOf(args[0] as Buffer))) return resolved;
  if (isEnd) {
    session.forgetTransaction();
    return { ...resolved, spec: execSpec(services, queued, [...watched.values()]) };
  }
  const problem =
    whyNotInside(session.servicesOf(services), queued, resolved.spec, args) ??
    whyTooMuch(session, queued.bytes + bytes);
  if (problem !== undefined) abandon(session, queued);
  else if (!queued.isBroken) {
    queued.commands.push(withoutOwnDatabase(args, session.database));
    queued.bytes += bytes;
    queued.changesRights ||= changesRights(session, resolved.name, args);
  }
  return { spec: undefined, name: resolved.name, refusal: problem ?? QUEUED };
}

/**
 * Whether the command may have more than MANY_ARGUMENTS arguments. The commands that may not would need much memory for
 * each argument, such as an open collection or a subscription.
 */
function takesMany(table: CommandTable, args: Command): boolean {
  return table
    .chain(args)
    .every(([{ spec, name }, own]) => spec.behind || onlyKeyOf(spec, own) || isScript(own) || KEY_BY_KEY.has(name));
}

/** Marks the transaction as broken. None of its commands will run, so their memory is released for other clients. */
function abandon(session: Session, queued: QueuedCommands): void {
  if (!queued.isBroken) session.queued = { ...queued, commands: new PackedList(COMMAND), bytes: 0, isBroken: true };
}

/**
 * Returns `resolved` if the user may run the command, and a refusal otherwise. For EXEC, it checks all queued commands
 * again, because the user may have lost a right since they were queued.
 */
function authorized(services: DatabaseServices, session: Session, args: Command, resolved: Resolved): Resolved {
  const context = session.queued === undefined ? 'toplevel' : 'multi';
  let refusal = whyNotPermitted(services, session, args, context);
  if (resolved.name === 'exec')
    for (const command of session.queued?.commands ?? [])
      refusal ??= whyNotPermitted(services, session, command, context);
  return refusal === undefined ? resolved : { spec: undefined, name: resolved.name, refusal };
}

/**
 * Returns the error for a transaction of `bytes` that is too large, or undefined. A transaction may be as large as one
 * request. Like a request, it is refused when all clients together hold too much memory.
 */
function whyTooMuch({ clients: { requests } }: Session, bytes: number, tooLong = TOO_LONG): RespValue | undefined {
  if (bytes > REQUEST_BYTES_MAX) return tooLong;
  return requests.isFull && requests.isTooLarge(bytes) ? TOO_MANY_REQUESTS : undefined;
}

/**
 * Resolves a WATCH. A WATCH that exceeds a limit is refused and makes the next EXEC fail. As in Redis, a malformed or
 * forbidden WATCH has no effect on EXEC.
 */
function resolveWatch(session: Session, args: Command, bytes: number, { spec, name, refusal }: Resolved): Resolved {
  if (spec === undefined && refusal !== TOO_MANY_ARGUMENTS) return { spec, name, refusal };
  const keys = args.slice(1);
  const neededBytes = session.watchedBytes + bytes + keys.length * WATCHED_KEY_BYTES;
  const problem = refusal ?? whyTooMuch(session, neededBytes, TOO_MANY_WATCHED);
  if (problem === undefined) return { spec: watchSpec(watchedKeys(session, keys)), name, refusal: undefined };
  session.watched.set(REFUSED_WATCH, new WatchedKey(watchName(session.database, NOTHING)));
  return { spec: undefined, name, refusal: problem };
}

function watchedKeys(session: Session, keys: readonly Buffer[]): readonly WatchedKey[] {
  const { database, watched } = session;
  return keys.map((key) => {
    const name = watchName(database, key);
    const known = watched.get(name);
    if (known !== undefined) return known;
    const each = new WatchedKey(name);
    watched.set(name, each);
    session.watchedBytes += key.length + WATCHED_KEY_BYTES;
    return each;
  });
}
