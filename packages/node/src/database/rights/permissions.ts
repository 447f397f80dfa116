/** Decides whether a user may run a command. The user `default` may do everything, and is never checked. */
import { Buffer } from 'node:buffer';
import { Glob, integerOf, nameOf, readCopyOptions, readDecimal, readsKeysByPattern, unlessRefused } from '@kvd/redis';
import { DATABASES, type KeyspaceTable, type UserEntry } from '@kvd/replication';
import { targetOfStaged } from '../../key-formats/staged-keys.ts';
import type { Session } from '../../sessions/session.ts';
import { keysOf, takesKeys } from '../command-traits.ts';
import type { CommandTable, FoundSpec } from '../database.ts';
import { keyFlagsAt } from './key-specs.ts';
import { equivalentOf } from './replacement-rights.ts';
import { categoriesOf, counterpartOf } from './rule-names.ts';
import type { KeyPattern, Selector, User } from './user.ts';

export interface Denial {
  readonly reason: (typeof REASONS)[number];
  /** The name of the command, the key or the channel, or the number of the database. */
  readonly object: string;
  /** How many of the command's keys or channels were allowed before the denied key or channel. */
  readonly position?: number;
}

/**
 * The reasons for a denial, from least to most specific. If several ACL selectors deny a command, the most specific
 * denial is reported.
 */
const REASONS = ['command', 'database', 'key', 'channel'] as const;
export const ALL_DATABASES: readonly number[] = Array.from({ length: DATABASES }, (_, database) => database);
const DATA_CATEGORIES: readonly string[] = ['keyspace', 'read', 'write'];
const WRITING_FLAGS: readonly string[] = ['insert', 'update', 'delete'];
const BULK_LOADS: readonly string[] = ['kvd.load|keys', 'kvd.load|plan'];
const OBJECT_BYTES_MAX = 128;

export class Permissions {
  readonly user: User;
  readonly #selectors: readonly CompiledSelector[];

  constructor(user: User) {
    this.user = user;
    this.#selectors = [user.root, ...user.selectors].map((selector) => new CompiledSelector(selector));
  }

  mayRead(database: number, key: Buffer): boolean {
    return this.#selectors.some((selector) => selector.mayRead(database, key));
  }

  /**
   * Returns why the user may not run the command. Returns undefined if the user may run it, or if the command cannot be
   * run at all. A command behind a prefix such as KVD.WITH is checked too.
   */
  denialOf(table: CommandTable, args: readonly Buffer[], database: number): Denial | undefined {
    for (const [command, own] of table.chain(args)) {
      if (command.spec.flags.includes('no_auth')) continue;
      const denials = this.#selectors.map((selector) => selector.denialOf(table, command, own, database));
      if (!denials.every((denial) => denial !== undefined)) continue;
      const equivalent = equivalentOf(command.name, own);
      if (equivalent === undefined || this.denialOf(table, equivalent, database) !== undefined)
        return denials.reduce(moreSpecific);
    }
    return undefined;
  }
}

function moreSpecific(first: Denial, second: Denial): Denial {
  const byReason = REASONS.indexOf(second.reason) - REASONS.indexOf(first.reason);
  return (byReason || (second.position ?? 0) - (first.position ?? 0)) > 0 ? second : first;
}

function firstDenied(
  reason: Denial['reason'],
  names: readonly Buffer[],
  isAllowed: (name: Buffer, i: number) => boolean,
): Denial | undefined {
  const position = names.findIndex((name, i) => !isAllowed(name, i));
  if (position < 0) return undefined;
  return { reason, object: (names[position] as Buffer).toString('utf8', 0, OBJECT_BYTES_MAX), position };
}

class CompiledSelector {
  readonly #databases: Selector['databases'];
  readonly #commands: readonly string[];
  readonly #keys: readonly (KeyPattern & { readonly glob: Glob })[];
  readonly #channels: readonly (readonly [pattern: string, glob: Glob])[];
  /** Caches the rules that can apply to each command, last rule first. The key is the command's full name. */
  readonly #relevant = new Map<string, readonly string[]>();

  constructor({ commands, keys, channels, databases }: Selector) {
    this.#databases = databases;
    this.#channels = channels.map((pattern) => [pattern, new Glob(Buffer.from(pattern, 'latin1'))]);
    this.#commands = commands;
    this.#keys = keys.map((each) => ({ ...each, glob: new Glob(Buffer.from(each.pattern, 'latin1')) }));
  }

  denialOf(table: CommandTable, command: FoundSpec, args: readonly Buffer[], database: number): Denial | undefined {
    const { spec, name } = command;
    if (!this.#allows(table, command, args)) return { reason: 'command', object: name };
    if (spec.behind !== undefined) return undefined;
    const other =
      this.#databases && databasesOf(command, args, database).find((each) => !this.#databases?.includes(each));
    if (other !== undefined) return { reason: 'database', object: String(other) };
    const denial =
      firstDenied('channel', channelsOf(name, args), (channel) => this.#mayUse(channel, name === 'psubscribe')) ??
      firstDenied('key', keysOf(spec, args), (key, i) => this.#mayAccess(key, keyFlagsAt(spec, args, i)));
    if (denial !== undefined) return denial;
    const mayUseAll = (tooLittle: string): boolean =>
      this.#keys.some(({ pattern, access }) => pattern === '*' && access !== tooLittle);
    const isDenied = BULK_LOADS.includes(name) ? !mayUseAll('R') : readsKeysByPattern(name, args) && !mayUseAll('W');
    return isDenied ? { reason: 'key', object: '*' } : undefined;
  }

  mayRead(database: number, key: Buffer): boolean {
    return this.#databases?.includes(database) !== false && this.#mayAccess(key, ['access']);
  }

  #allows(table: CommandTable, command: FoundSpec, args: readonly Buffer[]): boolean {
    const rule = this.#decidingRule(command, args);
    if (!rule.startsWith('+')) {
      // StackExchange.Redis treats kvd as a cluster unless it can read the number of databases, which is a constant. So
      // a user who may run INFO may also read that number, unless a rule names CONFIG.
      const isLikeInfo = rule.startsWith('-@') && asksForDatabaseCount(command.name, args);
      return isLikeInfo && this.#allows(table, table.find('info') as FoundSpec, []);
    }
    const isByRedisCategory = command.name.startsWith('kvd.') && rule.startsWith('+@') && rule !== '+@clusteradmin';
    const name = isByRedisCategory ? counterpartOf(command) : undefined;
    if (name === undefined) return true;
    // The user must also be allowed the command's Redis counterpart. If kvd lacks that counterpart, it is an
    // administrative command, so check its name with the categories of the kvd command.
    return this.#decidingRule(table.find(name) ?? { ...command, name }, args).startsWith('+');
  }

  #decidingRule({ spec, name }: FoundSpec, args: readonly Buffer[]): string {
    let rules = this.#relevant.get(name);
    if (rules === undefined) {
      const targets = ['@all', name, name.split('|')[0], ...categoriesOf(spec).map((category) => `@${category}`)];
      rules = this.#commands
        .filter((rule) => targets.includes(rule.slice(1)) || rule.startsWith(`+${name}|`))
        .reverse();
      this.#relevant.set(name, rules);
    }
    const withArgument = (): string => `+${name}|${args[1]?.toString('latin1', 0, 1024).toLowerCase()}`;
    return rules.find((rule) => !rule.startsWith(`+${name}|`) || rule === withArgument()) ?? '-@all';
  }

  /** As in Redis, a channel pattern is allowed only if the user has `*` or exactly that pattern. */
  #mayUse(channel: Buffer, isPattern: boolean): boolean {
    return this.#channels.some(([pattern, glob]) =>
      isPattern ? pattern === '*' || pattern === channel.toString('latin1') : glob.matches(channel),
    );
  }

  /**
   * Whether the key patterns allow the access that `flags` describes. As in Redis, a command that neither reads nor
   * writes a key's content, such as EXISTS, needs either read or write permission.
   */
  #mayAccess(key: Buffer, flags: readonly string[]): boolean {
    const [reads, writes] = [flags.includes('access'), flags.some((flag) => WRITING_FLAGS.includes(flag))];
    const name = targetOfStaged(key) ?? key;
    return this.#keys.some(
      ({ access, glob }) => !(reads && access === 'W') && !(writes && access === 'R') && glob.matches(name),
    );
  }
}

function asksForDatabaseCount(name: string, args: readonly Buffer[]): boolean {
  return name === 'config|get' && args.length === 3 && nameOf(args[2]) === 'databases';
}

/** The databases that the command uses. `selected` is the connection's current database. */
function databasesOf({ spec, name }: FoundSpec, args: readonly Buffer[], selected: number): readonly number[] {
  if (name === 'select') return [readDecimal(args[1] as Buffer)].filter(Number.isInteger);
  if (name === 'flushall' || name.startsWith('kvd.backup|') || BULK_LOADS.includes(name)) return ALL_DATABASES;
  // Changing functions needs the right to all databases, because the clients of every database run those functions with
  // their own rights.
  if (name.startsWith('function|') && spec.flags.includes('write')) return ALL_DATABASES;
  if (name === 'copy') return [selected, unlessRefused(() => readCopyOptions(args).database) ?? selected];
  if (name === 'move') return [selected, unlessRefused(() => integerOf(args[2])) ?? selected];
  const usesData =
    takesKeys(spec) || name.endsWith('keysinslot') || categoriesOf(spec).some((each) => DATA_CATEGORIES.includes(each));
  return usesData ? [selected] : [];
}

function channelsOf(name: string, args: readonly Buffer[]): readonly Buffer[] {
  if (name === 'publish' || name === 'spublish') return args.slice(1, 2);
  return name === 'subscribe' || name === 'psubscribe' || name === 'ssubscribe' ? args.slice(1) : [];
}

const COMPILED = new WeakMap<UserEntry, Permissions>();

/** Returns the named user's permissions, or undefined if there is no such user. */
export function permissionsOf(table: KeyspaceTable, name: string): Permissions | undefined {
  const entry = table.users.get(name);
  if (entry === undefined || entry.definition === '') return undefined;
  let permissions = COMPILED.get(entry);
  if (permissions === undefined) {
    permissions = new Permissions(JSON.parse(entry.definition) as User);
    COMPILED.set(entry, permissions);
  }
  return permissions;
}

/** The permissions of the user that logged in on a connection. Undefined if that user has been deleted since. */
export function currentPermissions(table: KeyspaceTable, login: NonNullable<Session['user']>): Permissions | undefined {
  const permissions = permissionsOf(table, login.name);
  return permissions?.user.createdAt === login.createdAt ? permissions : undefined;
}

/**
 * Returns the error text that Redis gives for the denial, without the prefix NOPERM. The text names no key or channel.
 */
export function describeDenial(user: string, denial: Denial): string {
  if (denial.reason === 'command') return explainDenial(user, denial);
  return `No permissions to access ${denial.reason === 'database' ? '' : 'a '}${denial.reason}`;
}

/**
 * Returns the text with which ACL DRYRUN reports a denial. The text names the denied command, database, key or channel.
 */
export function explainDenial(user: string, { reason, object }: Denial): string {
  const what = reason === 'database' ? `database ${object}` : `the '${object}' ${reason}`;
  return `User ${user} has no permissions to ${reason === 'command' ? 'run' : 'access'} ${what}`;
}
