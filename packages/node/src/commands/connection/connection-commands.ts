/** The commands that test, set up or end a connection: PING, ECHO, HELLO, AUTH, SELECT, QUIT and RESET. */
import { Buffer } from 'node:buffer';
import { failure, fieldMap, int64Of, OK, Refused, type RespValue, simple, wrongArity } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import type { Call, CommandSpec } from '../../database/database.ts';
import { SYNTAX_ERROR } from '../../database/reply-errors.ts';
import { REDIS_VERSION } from '../../settings/config.ts';
import { logIn } from '../access/login.ts';
import type { Granted } from '../grants.ts';
import { family } from '../spec-builders.ts';

type Services = Granted<'security'>;

const PONG = simple('PONG');
const NO_PASSWORD_IS_SET = failure(
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
);
const HELLO_WITHOUT_AUTH = failure(
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
);
const DB_OUT_OF_INT = failure('ERR value is out of range, value must between -2147483648 and 2147483647');
const BAD_PROTOCOL = 'ERR Protocol version is not an integer or out of range';
const DEFAULT_USER = Buffer.from('default');
/**
 * The maximum length of a name that a client sets. It is limited because CLIENT LIST returns the names of thousands of
 * clients at once.
 */
const NAME_BYTES_MAX = 1024;

function ping(call: Call): void {
  if (call.args.length > 2) return call.reply(wrongArity('ping'));
  call.reply(call.session.isOnlyListening ? ['pong', call.args[1] ?? ''] : (call.args[1] ?? PONG));
}

function echo(call: Call): void {
  call.reply(call.args[1] as Buffer);
}

function quit(call: Call): void {
  call.session.closing = true;
  call.reply(OK);
}

function reset(call: Call<Services>): void {
  call.session.reset();
  call.session.authenticated = !call.services.access.needsPassword;
  call.reply(simple('RESET'));
}

function select(call: Call): void {
  const index = int64Of(call.args[1]);
  if (index !== BigInt.asIntN(32, index)) return call.reply(DB_OUT_OF_INT);
  if (index < 0n || index >= BigInt(DATABASES)) return call.reply(failure('ERR DB index is out of range'));
  call.session.database = Number(index);
  call.reply(OK);
}

/** `AUTH [user] password`. If no password is set, any password is accepted for the default user, as in Redis. */
function auth(call: Call<Services>): void {
  const { args } = call;
  if (args.length > 3) return call.reply(SYNTAX_ERROR);
  if (args.length === 2 && !call.services.access.needsPassword) return call.reply(NO_PASSWORD_IS_SET);
  const user = args.length === 3 ? (args[1] as Buffer) : DEFAULT_USER;
  call.session.user = logIn(call, user, args.at(-1) as Buffer);
  call.session.authenticated = true;
  call.reply(OK);
}

/** `HELLO [protocol [AUTH user password] [SETNAME name]]`: the session changes only if all arguments are valid. */
function hello(call: Call<Services>): void {
  const { args, session } = call;
  const protocol = args.length > 1 ? int64Of(args[1], BAD_PROTOCOL) : BigInt(session.protocol);
  if (protocol !== 2n && protocol !== 3n) return call.reply(failure('NOPROTO unsupported protocol version'));
  let name: string | undefined;
  let { authenticated, user } = session;
  for (let i = 2; i < args.length; i++) {
    const option = (args[i] as Buffer).toString('latin1', 0, 16).toUpperCase();
    if (option === 'AUTH' && i + 2 < args.length) {
      user = logIn(call, args[i + 1] as Buffer, args[i + 2] as Buffer);
      authenticated = true;
      i += 2;
    } else if (option === 'SETNAME' && i + 1 < args.length) {
      name = checkedName('Client names', args[++i] as Buffer);
    } else {
      return call.reply(failure(`ERR Syntax error in HELLO option '${(args[i] as Buffer).toString('utf8', 0, 128)}'`));
    }
  }
  if (!authenticated) return call.reply(HELLO_WITHOUT_AUTH);
  session.authenticated = true;
  session.user = user;
  session.protocol = protocol === 3n ? 3 : 2;
  if (name !== undefined) session.name = name;
  call.reply(describeServer(call));
}

function describeServer({ session }: Call): RespValue {
  return fieldMap({
    server: 'redis',
    version: REDIS_VERSION,
    proto: session.protocol,
    id: session.id,
    ...(session.sentinel === undefined ? { mode: 'standalone', role: 'master' } : { mode: 'sentinel' }),
    modules: [],
  });
}

/** Returns the name. Throws Refused if it does not fit into a line of CLIENT LIST. `what` is the kind of name. */
export function checkedName(what: string, name: Buffer): string {
  if (name.length > NAME_BYTES_MAX) throw new Refused(`ERR kvd: ${what} cannot be longer than ${NAME_BYTES_MAX} bytes`);
  if (name.every((byte) => byte >= 0x21 && byte <= 0x7e)) return String(name);
  throw new Refused(`ERR ${what} cannot contain spaces, newlines or special characters.`);
}

const basic = family({ group: 'connection', flags: ['loading', 'stale', 'fast'] });
const beforeAuth = family({
  group: 'connection',
  flags: ['noscript', 'loading', 'stale', 'fast', 'no_auth', 'allow_busy'],
});

export const CONNECTION_COMMANDS: readonly CommandSpec[] = [
  basic('ping', -1, ping, { flags: ['fast'] }),
  basic('echo', 2, echo),
  basic('select', 2, select, { outermost: true }),
  beforeAuth('quit', -1, quit, { outermost: true }),
];

/**
 * Each of these commands runs alone. Earlier commands that are still waiting must run with the user, database and
 * consistency that they were sent with.
 */
export const LOGIN_COMMANDS: readonly CommandSpec<Services>[] = [
  beforeAuth('hello', -1, hello, { alone: true }),
  beforeAuth('auth', -2, auth, { alone: true }),
  beforeAuth('reset', 1, reset, { alone: true, outermost: true }),
];
