/** WATCH and UNWATCH. */
import { failure, OK, ONE_KEY } from '@kvd/redis';
import { type Call, type CommandSpec, kindOf } from '../../database/database.ts';
import type { WatchedKey } from '../../sessions/watched-key.ts';
import { family } from '../spec-builders.ts';

/** The spec for a WATCH of these keys. Any later command may change them. */
export function watchSpec(keys: readonly WatchedKey[]): CommandSpec {
  return { ...WATCH, handler: (call) => kindOf(call.services).watch(call, keys) };
}

function unwatch({ session, reply }: Call): void {
  session.forgetWatched();
  reply(OK);
}

export const transactional = family({
  group: 'transactions',
  flags: ['noscript', 'loading', 'stale', 'fast', 'allow_busy'],
});

const WATCH = transactional('watch', -2, ({ reply }) => reply(failure('ERR WATCH inside MULTI is not allowed')), {
  ...ONE_KEY,
  lastKey: -1,
  keyFlags: ['RO'],
});

export const WATCH_COMMANDS: readonly CommandSpec[] = [WATCH, transactional('unwatch', 1, unwatch)];
