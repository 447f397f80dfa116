/** CLIENT: names and configures the connection, and lists and pauses the other clients. */
import {
  failure,
  NO_ARRAY,
  NOT_AN_INTEGER,
  nameOf,
  OK,
  optionName,
  Refused,
  readDecimal,
  SYNTAX,
  timeoutOf,
  verbatim,
  wrongUse,
} from '@kvd/redis';
import type { Call, CommandSpec, Handler } from '../../database/database.ts';
import { SYNTAX_ERROR } from '../../database/reply-errors.ts';
import { clientInfo } from '../../database/rights/client-info.ts';
import type { Session } from '../../sessions/session.ts';
import { container, family } from '../spec-builders.ts';
import { hasType, kill } from './client-kill.ts';
import { checkedName } from './connection-commands.ts';
import { TRACKING_SUBCOMMANDS } from './tracking.ts';

function setName(call: Call): void {
  call.session.name = checkedName('Client names', call.args[2] as Buffer);
  call.reply(OK);
}

function setInfo(call: Call): void {
  const { args, session } = call;
  const option = (args[2] as Buffer).toString('latin1', 0, 128);
  const name = option.toLowerCase();
  if (name !== 'lib-name' && name !== 'lib-ver') return call.reply(failure(`ERR Unrecognized option '${option}'`));
  const value = checkedName(name, args[3] as Buffer);
  if (name === 'lib-name') session.libraryName = value;
  else session.libraryVersion = value;
  call.reply(OK);
}

/** `CLIENT LIST [TYPE type | ID id …]`. */
function list(call: Call): void {
  call.reply(verbatim(Array.from(listed(call), (session) => `${clientInfo(call.services, session)}\n`).join('')));
}

function listed({ args, session: { clients } }: Call): Iterable<Session> {
  if (args.length === 2) return clients.sessions();
  const option = optionName(args[2]);
  if (option === 'TYPE' && args.length === 4) {
    return [...clients.sessions()].filter(hasType((args[3] as Buffer).toString('latin1', 0, 128)));
  }
  if (option !== 'ID' || args.length === 3) throw new Refused(SYNTAX);
  const ids = args.slice(3).map((word) => readDecimal(word));
  if (ids.some((id) => Number.isNaN(id))) throw new Refused('ERR Invalid client ID');
  return ids.flatMap((id) => clients.get(id) ?? []);
}

function reply(call: Call): void {
  const word = nameOf(call.args[2]);
  if (word !== 'on' && word !== 'off' && word !== 'skip') return call.reply(SYNTAX_ERROR);
  // SKIP within OFF changes nothing, as in Redis.
  if (word !== 'skip' || call.session.replies !== 'off') call.session.replies = word;
  call.reply(OK);
}

/** `CLIENT UNBLOCK id [TIMEOUT | ERROR]`, for a client of this node. */
function unblock(call: Call): void {
  const [, , id, how] = call.args as readonly [Buffer, Buffer, Buffer, Buffer?];
  if (call.args.length > 4) return call.reply(wrongUse('client', call.args[1] as Buffer));
  const word = how?.toString('latin1', 0, 8).toUpperCase();
  if (word !== undefined && word !== 'TIMEOUT' && word !== 'ERROR') {
    return call.reply(failure('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR'));
  }
  if (!Number.isSafeInteger(readDecimal(id))) return call.reply(failure(NOT_AN_INTEGER));
  const blocked = call.session.clients.get(readDecimal(id))?.blocked;
  blocked?.unblock(word === 'ERROR' ? failure('UNBLOCKED client unblocked via CLIENT UNBLOCK') : NO_ARRAY);
  call.reply(blocked === undefined ? 0 : 1);
}

/** A switch that is on or off; kvd evicts no clients and keeps no access times, so it only remembers it. */
function toggle(field: 'noEvict' | 'noTouch' | 'wantsNotices'): Handler {
  return (call) => {
    const word = nameOf(call.args[2]);
    if (word !== 'on' && word !== 'off') return call.reply(SYNTAX_ERROR);
    call.session[field] = word === 'on';
    call.reply(OK);
  };
}

/** `CLIENT MAINT_NOTIFICATIONS ON|OFF [name value …]`. The pairs say how to name a node; kvd has one address for each. */
function maintNotifications(call: Call): void {
  if (call.args.length % 2 === 0) return call.reply(SYNTAX_ERROR);
  if (call.session.protocol !== 3) return call.reply(failure('ERR kvd: notifications need RESP3; send HELLO 3 first'));
  toggle('wantsNotices')(call);
}

const BAD_MODE = failure('ERR CLIENT PAUSE mode must be WRITE or ALL');

/** `CLIENT PAUSE milliseconds [WRITE | ALL]`: holds back the clients of this node (sessions/client-pause.ts). */
function pause(call: Call): void {
  const { args, session, services } = call;
  if (args.length > 4) return call.reply(wrongUse('client', args[1] as Buffer));
  const mode = args[3]?.toString('latin1', 0, 8).toLowerCase() ?? 'all';
  if (mode !== 'write' && mode !== 'all') return call.reply(BAD_MODE);
  const ms = timeoutOf(args[2]);
  session.clients.pause.begin(mode, ms, services.runtime);
  services.runtime.log('warn', 'clients-paused', { client: session.described, mode, ms });
  call.reply(OK);
}

function unpause(call: Call): void {
  const { session, services } = call;
  const { pause } = session.clients;
  if (pause.isOn) services.runtime.log('info', 'clients-unpaused', { client: session.described });
  pause.end(services.runtime);
  call.reply(OK);
}

const anyone = family({ group: 'connection', flags: ['noscript', 'loading', 'stale'] });
const admin = family({ group: 'connection', flags: ['admin', 'noscript', 'loading', 'stale'] });

export const CLIENT_COMMAND: CommandSpec = container('client', [
  anyone('id', 2, (call) => call.reply(call.session.id)),
  anyone('setname', 3, setName),
  anyone('getname', 2, (call) => call.reply(call.session.name === '' ? null : call.session.name)),
  anyone('setinfo', 4, setInfo),
  anyone('info', 2, (call) => call.reply(verbatim(`${clientInfo(call.services, call.session)}\n`))),
  admin('list', -2, list),
  admin('kill', -3, kill),
  anyone('reply', 3, reply),
  admin('unblock', -3, unblock),
  ...TRACKING_SUBCOMMANDS,
  admin('pause', -3, pause),
  admin('unpause', 2, unpause),
  admin('no-evict', 3, toggle('noEvict')),
  anyone('no-touch', 3, toggle('noTouch')),
  anyone('maint_notifications', -3, maintNotifications),
]);
