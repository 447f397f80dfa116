/** Small answers that clients and tools of Redis ask for: READONLY READWRITE ASKING ROLE LASTSAVE TIME MODULE LOLWUT. */
import { integerOf, OK, optionName, verbatim } from '@kvd/redis';
import type { Call, CommandSpec } from '../../database/database.ts';
import { timeReply } from '../../database/encoded-replies.ts';
import { KVD_VERSION, REDIS_VERSION } from '../../settings/config.ts';
import type { Granted } from '../grants.ts';
import { mastersOf } from '../sentinel/masters.ts';
import { container, family } from '../spec-builders.ts';

const ok = (call: Call): void => call.reply(OK);
const emptyList = (call: Call): void => call.reply([]);

/** TIME: replies with the time of the clock that decides expiry. That clock has millisecond resolution. */
function time(call: Call): void {
  call.reply(timeReply(call.services.nowMs()));
}

/** LOLWUT: replies with the version and, like Redis 7, draws no picture. Clients look for `Redis ver.` in the reply. */
function lolwut({ args, reply }: Call): void {
  if (args.length > 2 && optionName(args[1]) === 'VERSION') integerOf(args[2]);
  reply(verbatim(`kvd ${KVD_VERSION}, compatible with Redis ver. ${REDIS_VERSION}\n`));
}

const FAST = ['loading', 'stale', 'fast'] as const;
const server = family({ flags: ['noscript'], group: 'server' });
const status = family({ flags: FAST, categories: ['admin', 'dangerous'], group: 'server' });
const clusterClient = family({ flags: FAST, categories: ['connection'], group: 'cluster' });

export const SERVER_COMMANDS: readonly CommandSpec[] = [
  container('module', [server('list', 2, emptyList, { flags: ['admin', 'noscript'] })]),
  clusterClient('asking', 1, ok, { flags: ['fast'] }),
  clusterClient('readonly', 1, ok),
  clusterClient('readwrite', 1, ok),
  status('lastsave', 1, (call) => call.reply(Math.floor(call.services.nowMs() / 1000))),
  server('lolwut', -1, lolwut, { flags: ['readonly', 'fast'] }),
  server('time', 1, time, { flags: FAST }),
];

function role({ services, session, reply }: Call<Granted<'membership'>>): void {
  reply(session.sentinel === undefined ? ['master', 0, []] : ['sentinel', mastersOf(services).map(({ name }) => name)]);
}

export const ROLE_COMMAND: CommandSpec<Granted<'membership'>> = status('role', 1, role, {
  flags: ['noscript', ...FAST],
});
