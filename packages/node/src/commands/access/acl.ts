/**
 * ACL. Users are in the keyspace table, so all members have the same users. The user `default` is not in the table. It
 * comes from the node's `requirepass` and has all rights, so that an operator can never be locked out.
 */
import { Buffer } from 'node:buffer';
import {
  failure,
  fieldMap,
  integerOf,
  nameOf,
  notAvailable,
  OK,
  Refused,
  type RespValue,
  setOf,
  wrongUse,
} from '@kvd/redis';
import type { KeyspaceTable } from '@kvd/replication';
import type { TableChange } from '../../cluster/keyspaces/registry.ts';
import type { Call, CommandSpec } from '../../database/database.ts';
import { currentPermissions, explainDenial, permissionsOf } from '../../database/rights/permissions.ts';
import { CATEGORIES } from '../../database/rights/rule-names.ts';
import {
  ALL_RIGHTS,
  describeSelector,
  flagsOf,
  hasSpace,
  newUser,
  passwordHash,
  rulesOf,
  type Selector,
  type User,
  withRules,
} from '../../database/rights/user.ts';
import { changeAtMajority } from '../common/majority-change.ts';
import type { Granted } from '../grants.ts';
import { namesBy } from '../server/introspection.ts';
import { container, family } from '../spec-builders.ts';
import { DEFAULT_USER, USER_NAME_BYTES_MAX } from './login.ts';

type Services = Granted<'security' | 'settingChanges'>;

const RULES_MAX = 1024;
/**
 * The size limit of a user's definition. It is small, because every command of the user is matched against its
 * patterns.
 */
const DEFINITION_BYTES_MAX = 16 * 1024;
const PASSWORD_BITS_MAX = 4096;
const DEFAULT_IS_FIXED =
  "ERR kvd: the user 'default' is the administrator and cannot be changed; its password is requirepass. Give applications users of their own";

const latin1 = (bytes: Buffer | undefined): string => (bytes as Buffer).toString('latin1');
const quoted = (bytes: Buffer | undefined): string => (bytes as Buffer).toString('utf8', 0, 128);
const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');

function userOf(services: Services, name: string): User | undefined {
  if (name !== DEFAULT_USER) return permissionsOf(services.keyspaces(), name)?.user;
  // The hash of requirepass is not shown: other users could search for the password offline.
  return { ...newUser(0), isEnabled: true, takesAnyPassword: !services.access.needsPassword, root: ALL_RIGHTS };
}

function namesIn(table: KeyspaceTable): readonly string[] {
  const present = [...table.users.values()].filter(({ definition }) => definition !== '');
  return [DEFAULT_USER, ...present.map(({ name }) => name)].sort();
}

function setUser(call: Call<Services>): void {
  const { args } = call;
  const name = latin1(args[2]);
  if (hasSpace(name)) throw new Refused("ERR Usernames can't contain spaces or null characters");
  if (name === '' || name.length > USER_NAME_BYTES_MAX)
    throw new Refused(`ERR kvd: a user name has 1 to ${USER_NAME_BYTES_MAX} bytes`);
  const size = args.reduce((sum, { length }) => sum + length, 0);
  const tooLong = `ERR kvd: a user has at most ${DEFINITION_BYTES_MAX} bytes of rules, and each key pattern counts 30 more; use fewer, wider patterns`;
  if (args.length > RULES_MAX || size > DEFINITION_BYTES_MAX) throw new Refused(tooLong);
  const rules = args.slice(3).map(latin1);
  if (name === DEFAULT_USER) return call.reply(leavesDefaultUnchanged(call, rules) ? OK : failure(DEFAULT_IS_FIXED));
  const make: TableChange = (table, stamp) => {
    const before = permissionsOf(table, name)?.user ?? newUser(stamp.hybridTime);
    const user = withRules(call.services.commandTable, before, rules);
    const definition = JSON.stringify(user);
    if (definition.length > DEFINITION_BYTES_MAX) throw new Refused(tooLong);
    return table.withUser({ name, definition, ...stamp });
  };
  change(call, make, [name], () => OK);
}

/**
 * Whether the rules leave `default` unchanged. Such rules are accepted, because every ACL LIST has a line for
 * `default`. Always false for other users, who must not learn from the reply whether they have guessed the password.
 */
function leavesDefaultUnchanged({ services, session }: Call<Services>, rules: readonly string[]): boolean {
  if (session.user !== undefined) return false;
  const { needsPassword, password } = services.access;
  const passwords = needsPassword ? [passwordHash(Buffer.from(password))] : [];
  const user = { ...(userOf(services, DEFAULT_USER) as User), passwords };
  return rulesOf(withRules(services.commandTable, user, rules)).join(' ') === rulesOf(user).join(' ');
}

function deleteUsers(call: Call<Services>): void {
  if (call.args.length > RULES_MAX) throw new Refused(`ERR kvd: ACL DELUSER takes at most ${RULES_MAX - 2} users`);
  const names = [...new Set(call.args.slice(2).map(latin1))];
  if (names.includes(DEFAULT_USER)) throw new Refused("ERR The 'default' user cannot be removed");
  let deleted: readonly string[] = [];
  const make: TableChange = (table, stamp) => {
    deleted = names.filter((name) => permissionsOf(table, name) !== undefined);
    return deleted.reduce((made, name) => made.withUser({ name, definition: '', ...stamp }), table);
  };
  change(call, make, names, () => {
    // Other nodes close the connections of deleted users at the next command, or within seconds
    // (clients/connection.ts).
    for (const session of [...call.session.clients.sessions()]) {
      if (session.user === undefined || currentPermissions(call.services.keyspaces(), session.user)) continue;
      if (session === call.session) session.closing = true;
      else session.kill();
    }
    return deleted.length;
  });
}

function change(call: Call<Services>, make: TableChange, names: readonly string[], succeeded: () => RespValue): void {
  const { services, session } = call;
  const onStored = (): void => {
    const users = names.map((name) => name.slice(0, USER_NAME_BYTES_MAX)).join(' ');
    services.runtime.log('warn', 'users-changed', { client: session.described, command: nameOf(call.args[1]), users });
  };
  changeAtMajority(call, { subject: 'users', make, onStored, succeeded });
}

function getUser({ services, args, reply }: Call<Services>): void {
  const user = userOf(services, latin1(args[2]));
  if (user === undefined) return reply(null);
  const fields = (selector: Selector): Record<string, Buffer> =>
    Object.fromEntries(Object.entries(describeSelector(selector)).map(([name, text]) => [name, bytesOf(text)]));
  const selectors = user.selectors.map((selector) => fieldMap(fields(selector)));
  reply(fieldMap({ flags: setOf(flagsOf(user)), passwords: user.passwords, ...fields(user.root), selectors }));
}

function list({ services, reply }: Call<Services>): void {
  const line = (name: string): string => ['user', name, ...rulesOf(userOf(services, name) as User)].join(' ');
  reply(namesIn(services.keyspaces()).map(line).map(bytesOf));
}

function categories({ services, args, reply }: Call): void {
  if (args.length > 3) return reply(wrongUse('acl', args[1] as Buffer));
  if (args.length === 2) return reply(CATEGORIES);
  const category = nameOf(args[2]);
  if (!CATEGORIES.includes(category)) throw new Refused(`ERR Unknown category '${quoted(args[2])}'`);
  reply(namesBy(services.commandTable, 'aclcat', category));
}

function dryRun({ services, args, reply }: Call<Services>): void {
  const [name, command] = [latin1(args[2]).slice(0, USER_NAME_BYTES_MAX + 1), args.slice(3)];
  if (userOf(services, name) === undefined) return reply(failure(`ERR User '${name}' not found`));
  const resolved = services.commandTable.resolve(command);
  if (resolved.spec === undefined)
    return reply(resolved.isUnknown ? failure(`ERR Command '${quoted(args[3])}' not found`) : resolved.refusal);
  const denial = permissionsOf(services.keyspaces(), name)?.denialOf(services.commandTable, command, services.database);
  reply(denial === undefined ? OK : explainDenial(name, denial));
}

function generatePassword({ services, args, reply }: Call): void {
  if (args.length > 3) return reply(wrongUse('acl', args[1] as Buffer));
  const bits = args[2] === undefined ? 256 : integerOf(args[2]);
  if (bits < 1 || bits > PASSWORD_BITS_MAX) {
    const range = `a positive number up to ${PASSWORD_BITS_MAX}`;
    throw new Refused(`ERR ACL GENPASS argument must be the number of bits for the output password, ${range}`);
  }
  const bytes = Buffer.alloc(Math.ceil(bits / 8));
  services.runtime.secrets.fill(bytes);
  reply(bytes.toString('hex').slice(0, Math.ceil(bits / 4)));
}

/** `ACL LOG [count | RESET]`: shows or clears the log of denied requests. The log covers only this node. */
function log({ services, session, args, reply }: Call): void {
  const { denials } = session.clients;
  if (args.length > 3) return reply(wrongUse('acl', args[1] as Buffer));
  if (nameOf(args[2]) === 'reset') {
    denials.clear();
    return reply(OK);
  }
  const entries = denials.latest(args[2] === undefined ? 10 : Math.max(0, integerOf(args[2])));
  reply(
    entries.map((entry) =>
      fieldMap({
        count: entry.count,
        reason: entry.reason,
        context: entry.context,
        object: entry.object,
        username: bytesOf(entry.user),
        'age-seconds': { kind: 'double', value: (services.nowMs() - entry.updatedMs) / 1000 },
        'client-info': bytesOf(entry.client),
        'entry-id': entry.id,
        'timestamp-created': entry.createdMs,
        'timestamp-last-updated': entry.updatedMs,
      }),
    ),
  );
}

const NO_FILE = notAvailable(
  'ACL LOAD',
  'users are stored in the cluster; send each line of the file with ACL SETUSER',
);
const anyone = family({ flags: ['noscript', 'loading', 'stale'], group: 'server' });
const admin = family({ flags: ['admin', 'noscript', 'loading', 'stale'], group: 'server' });

export const ACL_COMMAND: CommandSpec<Services> = container('acl', [
  admin('list', 2, list),
  admin('users', 2, (call) => call.reply(namesIn(call.services.keyspaces()).map(bytesOf))),
  anyone('whoami', 2, (call) => call.reply(bytesOf(call.session.userName))),
  anyone('cat', -2, categories),
  admin('deluser', -3, deleteUsers, { alone: true }),
  admin('dryrun', -4, dryRun),
  anyone('genpass', -2, generatePassword),
  admin('getuser', 3, getUser),
  admin('load', 2, (call) => call.reply(NO_FILE)),
  admin('log', -2, log),
  // Every change is on disk when it is answered.
  admin('save', 2, (call) => call.reply(OK)),
  admin('setuser', -3, setUser, { alone: true }),
]);
