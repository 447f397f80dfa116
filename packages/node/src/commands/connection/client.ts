/** CLIENT: names the connection, and lists the other clients. */
import { addressText } from '../../runtime/address.ts';
import { failure, OK, verbatim } from '../../resp/value.ts';
import { readDecimal } from '../../resp/decimal.ts';
import type { Session } from '../../sessions/session.ts';
import { CLIENT_TYPES, kill } from './client-kill.ts';
import { CLIENT_PAUSE_COMMANDS } from './client-pause.ts';
import { CLIENT_TRACKING_COMMANDS } from './client-tracking.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { nameProblem } from './connection.ts';
import { helpSpec } from '../help.ts';
import { NOT_AN_INTEGER, SYNTAX_ERROR, wrongUse } from '../common/reply-errors.ts';

function setName(call: Call): void {
  const name = call.args[2] as Buffer;
  const problem = nameProblem('Client names', name);
  if (problem !== undefined) return call.reply(problem);
  call.session.name = String(name);
  call.reply(OK);
}

function setInfo(call: Call): void {
  const { args, session } = call;
  const option = (args[2] as Buffer).toString('latin1', 0, 128);
  const name = option.toLowerCase();
  if (name !== 'lib-name' && name !== 'lib-ver') return call.reply(failure(`ERR Unrecognized option '${option}'`));
  const problem = nameProblem(name, args[3] as Buffer);
  if (problem !== undefined) return call.reply(problem);
  const value = String(args[3]);
  if (name === 'lib-name') session.libraryName = value;
  else session.libraryVersion = value;
  call.reply(OK);
}

/** `CLIENT LIST [TYPE type | ID id …]`. */
function list(call: Call): void {
  const { args, session } = call;
  if (args.length === 2) return call.reply(verbatim(lines(call, session.clients.sessions())));
  const option = (args[2] as Buffer).toString('latin1', 0, 8).toUpperCase();
  if (option === 'TYPE' && args.length === 4) return listType(call, (args[3] as Buffer).toString('latin1', 0, 128));
  if (option === 'ID' && args.length > 3) return listIds(call);
  call.reply(SYNTAX_ERROR);
}

function listType(call: Call, type: string): void {
  if (!CLIENT_TYPES.has(type.toLowerCase())) return call.reply(failure(`ERR Unknown client type '${type}'`));
  const shown = type.toLowerCase() === 'normal' ? call.session.clients.sessions() : [];
  call.reply(verbatim(lines(call, shown)));
}

function listIds(call: Call): void {
  const ids = call.args.slice(3).map((word) => readDecimal(word));
  if (ids.some((id) => Number.isNaN(id))) return call.reply(failure('ERR Invalid client ID'));
  const found = ids.map((id) => call.session.clients.get(id)).filter((session) => session !== undefined);
  call.reply(verbatim(lines(call, found)));
}

function lines(call: Call, sessions: Iterable<Session>): string {
  let text = '';
  for (const session of sessions) text += describe(call, session);
  return text;
}

function reply(call: Call): void {
  const word = (call.args[2] as Buffer).toString('latin1', 0, 8).toLowerCase();
  if (word !== 'on' && word !== 'off' && word !== 'skip') return call.reply(SYNTAX_ERROR);
  // SKIP within OFF changes nothing, as in Redis.
  if (word !== 'skip' || call.session.replies !== 'off') call.session.replies = word;
  call.reply(OK);
}

/** No command of kvd blocks, so nobody is ever unblocked. */
function unblock(call: Call): void {
  const [, , id, how] = call.args as readonly [Buffer, Buffer, Buffer, Buffer?];
  if (call.args.length > 4) return call.reply(wrongUse('client', call.args[1] as Buffer));
  const word = how?.toString('latin1', 0, 8).toUpperCase();
  if (word !== undefined && word !== 'TIMEOUT' && word !== 'ERROR') {
    return call.reply(failure('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR'));
  }
  call.reply(Number.isSafeInteger(readDecimal(id)) ? 0 : NOT_AN_INTEGER);
}

/** One line, with the fields and the order of Redis 7.4; what kvd does not have is 0. */
function describe(call: Call, session: Session): string {
  const { clock } = call.services.runtime;
  const { host, port } = call.services.config;
  const seconds = (sinceMs: number): number => Math.floor((clock.monotonicMs() - sinceMs) / 1000);
  const { queued, noEvict, noTouch } = session;
  const flags = `${queued === undefined ? '' : 'x'}${noEvict ? 'e' : ''}${noTouch ? 'T' : ''}`;
  const fields = [
    `id=${session.id}`,
    `addr=${session.address}`,
    `laddr=${addressText(host, port)}`,
    'fd=0',
    `name=${session.name}`,
    `age=${seconds(session.createdMs)}`,
    `idle=${seconds(session.lastActiveMs)}`,
    `flags=${flags === '' ? 'N' : flags}`,
    `db=${session.database} sub=0 psub=0 ssub=0`,
    `multi=${queued?.commands.length ?? -1} watch=${session.watched.size}`,
    `qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=${queued?.bytes ?? 0}`,
    'rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r',
    `cmd=${session.lastCommand}`,
    'user=default redir=-1',
    `resp=${session.protocol}`,
    `lib-name=${session.libraryName}`,
    `lib-ver=${session.libraryVersion}`,
  ];
  return `${fields.join(' ')}\n`;
}

/** A switch that is on or off; kvd evicts no clients and keeps no access times, so it only remembers it. */
function toggle(set: (session: Session, on: boolean) => void): (call: Call) => void {
  return (call) => {
    const word = (call.args[2] as Buffer).toString('latin1', 0, 8).toLowerCase();
    if (word !== 'on' && word !== 'off') return call.reply(SYNTAX_ERROR);
    set(call.session, word === 'on');
    call.reply(OK);
  };
}

/** `CLIENT MAINT_NOTIFICATIONS ON|OFF [name value …]`. The pairs say how to name a node; kvd has one address for each. */
function maintNotifications(call: Call): void {
  if (call.args.length % 2 === 0) return call.reply(SYNTAX_ERROR);
  if (call.session.protocol !== 3) return call.reply(failure('ERR kvd: notifications need RESP3; send HELLO 3 first'));
  toggle((session, on) => {
    session.wantsNotices = on;
  })(call);
}

const CONNECTION = { group: 'connection', flags: ['noscript', 'loading', 'stale'] } as const;

const SUBCOMMANDS: readonly CommandSpec[] = [
  {
    name: 'id',
    arity: 2,
    ...CONNECTION,
    handler: (call) => call.reply(call.session.id),
  },
  {
    name: 'setname',
    arity: 3,
    ...CONNECTION,
    handler: setName,
  },
  {
    name: 'getname',
    arity: 2,
    ...CONNECTION,
    handler: (call) => call.reply(call.session.name === '' ? null : call.session.name),
  },
  {
    name: 'setinfo',
    arity: 4,
    ...CONNECTION,
    handler: setInfo,
  },
  {
    name: 'info',
    arity: 2,
    ...CONNECTION,
    handler: (call) => call.reply(verbatim(describe(call, call.session))),
  },
  {
    name: 'list',
    arity: -2,
    ...CONNECTION,
    flags: ['admin', 'noscript', 'loading', 'stale'],
    handler: list,
  },
  {
    name: 'kill',
    arity: -3,
    ...CONNECTION,
    flags: ['admin', 'noscript', 'loading', 'stale'],
    handler: kill,
  },
  {
    name: 'reply',
    arity: 3,
    ...CONNECTION,
    handler: reply,
  },
  {
    name: 'unblock',
    arity: -3,
    ...CONNECTION,
    flags: ['admin', 'noscript', 'loading', 'stale'],
    handler: unblock,
  },
  ...CLIENT_TRACKING_COMMANDS,
  ...CLIENT_PAUSE_COMMANDS,
  {
    name: 'no-evict',
    arity: 3,
    ...CONNECTION,
    flags: ['admin', 'noscript', 'loading', 'stale'],
    handler: toggle((session, on) => {
      session.noEvict = on;
    }),
  },
  {
    name: 'no-touch',
    arity: 3,
    ...CONNECTION,
    handler: toggle((session, on) => {
      session.noTouch = on;
    }),
  },
  {
    name: 'maint_notifications',
    arity: -3,
    ...CONNECTION,
    handler: maintNotifications,
  },
];

export const CLIENT_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'client',
    arity: -2,
    flags: [],
    group: 'connection',
    subcommands: [...SUBCOMMANDS, helpSpec('client', SUBCOMMANDS)],
  },
];
