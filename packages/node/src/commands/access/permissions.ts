/** Decides whether a user may run a command. The user `default` may do everything, and is never checked. */
import { Buffer } from 'node:buffer';
import type { KeyspaceTable, UserEntry } from '@kvd/replication';
import type { Session } from '../../sessions/session.ts';
import { keysOf } from '../command-spec.ts';
import { commandChain, type FoundSpec } from '../command-table.ts';
import { Glob } from '../common/glob.ts';
import { readsKeysByPattern } from '../keys/whole-keys.ts';
import { categoriesOf } from '../server/introspection.ts';
import { keyFlagsAt } from '../server/key-specs.ts';
import type { KeyPattern, Selector, User } from './user.ts';

export interface Denial {
  readonly reason: 'command' | 'key' | 'channel';
  /** The name of the command, the key or the channel. */
  readonly object: string;
}

const WRITING_FLAGS: readonly string[] = ['insert', 'update', 'delete'];
const OBJECT_BYTES_MAX = 128;

export class Permissions {
  readonly user: User;
  readonly #selectors: readonly CompiledSelector[];

  constructor(user: User) {
    this.user = user;
    this.#selectors = [user.root, ...user.selectors].map((selector) => new CompiledSelector(selector));
  }

  /** Undefined if the user may run it, or if it cannot be run at all. A prefix such as KVD.WITH gives no rights. */
  denialOf(args: readonly Buffer[]): Denial | undefined {
    for (const [command, own] of commandChain(args)) {
      if (command.spec.flags.includes('no_auth')) continue;
      const denials = this.#selectors.map((selector) => selector.denialOf(command, own));
      if (!denials.includes(undefined)) return denials.find((denial) => denial?.reason !== 'command') ?? denials[0];
    }
    return undefined;
  }
}

class CompiledSelector {
  readonly #commands: readonly string[];
  readonly #keys: readonly (KeyPattern & { readonly glob: Glob })[];
  readonly #channels: readonly (readonly [pattern: string, glob: Glob])[];
  /** By the full name of each command so far: the rules that can apply to it, the last one first. */
  readonly #relevant = new Map<string, readonly string[]>();

  constructor({ commands, keys, channels }: Selector) {
    this.#channels = channels.map((pattern) => [pattern, new Glob(Buffer.from(pattern, 'latin1'))]);
    this.#commands = commands;
    this.#keys = keys.map((each) => ({ ...each, glob: new Glob(Buffer.from(each.pattern, 'latin1')) }));
  }

  denialOf(command: FoundSpec, args: readonly Buffer[]): Denial | undefined {
    const { spec, name } = command;
    if (!this.#allows(command, args)) return { reason: 'command', object: name };
    if (spec.behind !== undefined) return undefined;
    const channel = channelsOf(name, args).find((each) => !this.#mayUse(each, name === 'psubscribe'));
    if (channel !== undefined) return { reason: 'channel', object: channel.toString('utf8', 0, OBJECT_BYTES_MAX) };
    const keys = keysOf(spec, args);
    const denied = keys.find((key, i) => !this.#mayAccess(key, keyFlagsAt(spec, args, i)));
    if (denied !== undefined) return { reason: 'key', object: denied.toString('utf8', 0, OBJECT_BYTES_MAX) };
    const mayReadAll = (): boolean => this.#keys.some(({ pattern, access }) => pattern === '*' && access !== 'W');
    return readsKeysByPattern(name, args) && !mayReadAll() ? { reason: 'key', object: '*' } : undefined;
  }

  #allows({ spec, name }: FoundSpec, args: readonly Buffer[]): boolean {
    let rules = this.#relevant.get(name);
    if (rules === undefined) {
      const targets = ['@all', name, name.split('|')[0], ...categoriesOf(spec).map((category) => `@${category}`)];
      rules = this.#commands
        .filter((rule) => targets.includes(rule.slice(1)) || rule.startsWith(`+${name}|`))
        .reverse();
      this.#relevant.set(name, rules);
    }
    const withArgument = (): string => `+${name}|${args[1]?.toString('latin1', 0, 1024).toLowerCase()}`;
    return rules.find((rule) => !rule.startsWith(`+${name}|`) || rule === withArgument())?.startsWith('+') === true;
  }

  /** As in Redis, a pattern must be one of the user's own, letter for letter. */
  #mayUse(channel: Buffer, isPattern: boolean): boolean {
    return this.#channels.some(([pattern, glob]) =>
      isPattern ? pattern === '*' || pattern === channel.toString('latin1') : glob.matches(channel),
    );
  }

  /** As in Redis, a command that neither reads nor writes a key's content, such as EXISTS, needs either right. */
  #mayAccess(key: Buffer, flags: readonly string[]): boolean {
    const [reads, writes] = [flags.includes('access'), flags.some((flag) => WRITING_FLAGS.includes(flag))];
    return this.#keys.some(
      ({ access, glob }) => !(reads && access === 'W') && !(writes && access === 'R') && glob.matches(key),
    );
  }
}

function channelsOf(name: string, args: readonly Buffer[]): readonly Buffer[] {
  if (name === 'publish' || name === 'spublish') return args.slice(1, 2);
  return name === 'subscribe' || name === 'psubscribe' || name === 'ssubscribe' ? args.slice(1) : [];
}

const COMPILED = new WeakMap<UserEntry, Permissions>();

/** Undefined if there is no such user. */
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

/** The words of Redis, without the prefix NOPERM. */
export function describeDenial(user: string, { reason, object }: Denial): string {
  const what = reason === 'command' ? `run the '${object}' command` : `access the '${object}' ${reason}`;
  return `User ${user} has no permissions to ${what}`;
}
