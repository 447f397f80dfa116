/** Checks a user name and a password, for AUTH and HELLO. */
import { Buffer } from 'node:buffer';
import { failure, type RespValue, refuse } from '@kvd/redis';
import type { Call } from '../../database/database.ts';
import { clientInfo } from '../../database/rights/client-info.ts';
import { permissionsOf } from '../../database/rights/permissions.ts';
import { passwordHash } from '../../database/rights/user.ts';
import { hostOf } from '../../runtime/address.ts';
import { isSameSecret } from '../../runtime/constant-time.ts';
import type { Session } from '../../sessions/session.ts';
import type { Granted } from '../grants.ts';

type Services = Granted<'security'>;

export const DEFAULT_USER = 'default';
export const USER_NAME_BYTES_MAX = 128;

const WRONG_PASSWORD = failure('WRONGPASS invalid username-password pair or user is disabled.');
const TOO_MANY_FAILURES: RespValue = failure(
  'ERR kvd: too many failed logins from this address; the password was not checked, try again in a second',
);

/** Returns who has logged in; undefined for the user `default`. Throws Refused. */
export function logIn(
  { services, session, args }: Call<Services>,
  nameBytes: Buffer,
  password: Buffer,
): Session['user'] {
  const { clients, address } = session;
  const { runtime } = services;
  const [name, host] = [nameBytes.toString('latin1', 0, USER_NAME_BYTES_MAX + 1), hostOf(address)];
  const nowMs = runtime.clock.monotonicMs();
  if (clients.logins.isBlocked(host, nowMs)) {
    clients.authFailures++;
    clients.warnings.warn(runtime, 'client-logins-limited', host, { client: address });
    refuse(TOO_MANY_FAILURES);
  }
  // Only `default` may log in while this node's data cannot be trusted. An old copy of a directory may have users and
  // passwords that were revoked after the copy was made.
  const obstacle = name === DEFAULT_USER ? undefined : services.obstacle();
  if (obstacle !== undefined) refuse(failure(`CLUSTERDOWN kvd: only the user default can log in, because ${obstacle}`));
  // The same work is done for every name, so that the time taken does not reveal which users exist.
  const hash = passwordHash(password);
  const isDefaultPassword = services.access.isRight(password);
  const user = permissionsOf(services.keyspaces(), name)?.user;
  const isListed = user?.passwords.some((each) => isSameSecret(Buffer.from(each), Buffer.from(hash))) === true;
  if (name === DEFAULT_USER && isDefaultPassword) return undefined;
  if (user?.isEnabled && (user.takesAnyPassword || isListed)) return { name, createdAt: user.createdAt };
  clients.authFailures++;
  clients.logins.failed(host, passwordHash(Buffer.from(`${hash}${name}`, 'latin1')), nowMs);
  // An unknown user name is not logged, because it may be a password in the wrong place.
  const shown = user !== undefined || name === DEFAULT_USER ? name : '(unknown)';
  clients.warnings.warn(runtime, 'client-auth-failed', host, { client: address, user: shown });
  clients.denials.note(
    { reason: 'auth', context: 'toplevel', object: String(args[0]), user: shown },
    clientInfo(services, session),
    services.nowMs(),
  );
  return refuse(WRONG_PASSWORD);
}
