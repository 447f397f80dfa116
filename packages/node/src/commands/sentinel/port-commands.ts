/** Which commands each port has. The Sentinel port has only those of a Redis Sentinel, and no access to data. */
import type { Buffer } from 'node:buffer';
import { failure, nameOf, unknownCommand } from '@kvd/redis';
import type { DatabaseServices, Handler, Resolved } from '../../database/database.ts';
import type { Session } from '../../sessions/session.ts';

const ON_SENTINEL_PORT: ReadonlySet<string> = new Set(
  'acl auth client command hello info ping psubscribe publish punsubscribe quit role sentinel shutdown subscribe unsubscribe'.split(
    ' ',
  ),
);

const refusePublish: Handler = ({ reply }) =>
  reply(failure('ERR Only HELLO messages are accepted by Sentinel instances.'));

/** Whether the port of the client has the command. `name` is in lower case, without a subcommand. */
export function isOffered({ config }: DatabaseServices, { sentinel }: Session, name: string): boolean {
  if (sentinel !== undefined) return ON_SENTINEL_PORT.has(name);
  return name !== 'sentinel' || config.clientPortSentinel !== 'no';
}

/**
 * Restricts `resolved` to the port that the client is connected to. A command that the port does not offer becomes an
 * unknown command, and PUBLISH on the Sentinel port is refused.
 */
export function onOwnPort(
  services: DatabaseServices,
  session: Session,
  args: readonly Buffer[],
  resolved: Resolved,
): Resolved {
  if (session.sentinel === undefined && services.config.clientPortSentinel !== 'no') return resolved;
  if (!isOffered(services, session, nameOf(args[0])))
    return { spec: undefined, name: '', refusal: unknownCommand(args) };
  if (session.sentinel === undefined || resolved.name !== 'publish' || resolved.spec === undefined) return resolved;
  return { ...resolved, spec: { ...resolved.spec, handler: refusePublish } };
}
