/**
 * Applies a user's permissions to a connection. They are checked when a command is read, and again wherever it takes
 * effect later: at EXEC, at each attempt of a blocked command, and for each message to a subscriber or a monitor.
 */
import { Buffer } from 'node:buffer';
import { failure, nameOf, type RespValue } from '@kvd/redis';
import type { Session } from '../../sessions/session.ts';
import type { DatabaseServices } from '../database.ts';
import { clientInfo } from './client-info.ts';
import { currentPermissions, describeDenial, type Permissions } from './permissions.ts';

const MONITOR = [Buffer.from('monitor')];
/**
 * For each connection, the permissions against which `hasLostAccess` last checked its subscriptions and MONITOR state.
 * The check is repeated only if the permissions change, because each later command is checked by itself.
 */
const CHECKED = new WeakMap<Session, Permissions>();

/** The error to reply with if the connection's user may not run the command. */
export function whyNotPermitted(
  services: DatabaseServices,
  session: Session,
  args: readonly Buffer[],
  context: 'toplevel' | 'multi' = 'toplevel',
): RespValue | undefined {
  const { user, clients } = session;
  if (user === undefined) return undefined;
  const permissions = currentPermissions(services.keyspaces(), user);
  if (permissions === undefined) {
    session.closing = true;
    return failure(`NOPERM User ${user.name} was deleted`);
  }
  const denial = permissions.denialOf(services.commandTable, args, session.database);
  if (denial === undefined) return undefined;
  clients.denials.note({ ...denial, context, user: user.name }, clientInfo(services, session), services.nowMs());
  clients.warnings.warn(services.runtime, 'client-denied', user.name, {
    client: session.described,
    user: user.name,
    reason: denial.reason,
    object: denial.object,
  });
  return failure(`NOPERM ${describeDenial(user.name, denial)}`);
}

export function mayMonitor(services: DatabaseServices, { user, database }: Session): boolean {
  if (user === undefined) return true;
  const permissions = currentPermissions(services.keyspaces(), user);
  return permissions !== undefined && permissions.denialOf(services.commandTable, MONITOR, database) === undefined;
}

/** Whether the command logs in, or changes the connection's own user. `name` is the command's full name. */
export function changesRights({ user }: Session, name: string, args: readonly Buffer[]): boolean {
  const isOwn = (argument: Buffer): boolean => argument.toString('latin1') === user?.name;
  if (name === 'acl|setuser') return isOwn(args[2] as Buffer);
  if (name === 'acl|deluser') return args.slice(2).some(isOwn);
  return name === 'auth' || (name === 'hello' && args.some((argument) => nameOf(argument) === 'auth'));
}

/**
 * True if the connection must be closed even if it is idle: its user was deleted, or has lost the right to one of its
 * subscriptions or to MONITOR.
 */
export function hasLostAccess(services: DatabaseServices, session: Session): boolean {
  if (session.user === undefined) return false;
  const permissions = currentPermissions(services.keyspaces(), session.user);
  if (permissions === undefined) return true;
  if (CHECKED.get(session) === permissions) return false;
  CHECKED.set(session, permissions);
  return listeningCommands(session).some(
    (args) => permissions.denialOf(services.commandTable, args, session.database) !== undefined,
  );
}

/** The commands that would give a new connection the same subscriptions and MONITOR state as this one. */
function listeningCommands(session: Session): readonly (readonly Buffer[])[] {
  const { c = [], p = [], s = [] } = session.subscriber?.names ?? {};
  const subscriptions = Object.entries({ subscribe: c, psubscribe: p, ssubscribe: s }).flatMap(([command, names]) =>
    Array.from(names, (name) => [Buffer.from(command), Buffer.from(name, 'latin1')]),
  );
  return session.clients.monitors.has(session) ? [MONITOR, ...subscriptions] : subscriptions;
}
