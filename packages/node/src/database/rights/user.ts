/**
 * Defines an ACL user, and applies Redis's ACL rules to it. The keyspace table holds each user as the JSON of `User`
 * (docs/internals/formats.md "Keyspace table"). Strings are latin1, with one character per byte.
 */
import { Buffer } from 'node:buffer';
import { checkedPattern, Refused } from '@kvd/redis';
import { sha256 } from '../../runtime/node-mac.ts';
import type { CommandTable } from '../database.ts';
import { isRuleName } from './rule-names.ts';

export interface KeyPattern {
  readonly pattern: string;
  readonly access: 'R' | 'W' | 'RW';
}

/** One set of a user's permissions. A command is allowed if a single selector allows both it and all its keys. */
export interface Selector {
  /**
   * Rules such as `+@read`, `-keys` or `+config|get`. The last rule that matches a command decides. If no rule matches,
   * the command is denied.
   */
  readonly commands: readonly string[];
  readonly keys: readonly KeyPattern[];
  readonly channels: readonly string[];
  /** The numbers of the allowed databases, in ascending order. If absent, all databases are allowed. */
  readonly databases?: readonly number[] | undefined;
}

export interface User {
  /**
   * When the user was created. It distinguishes this user from an earlier one of the same name, whose connections must
   * not gain the new rights.
   */
  readonly createdAt: number;
  readonly isEnabled: boolean;
  readonly takesAnyPassword: boolean;
  /**
   * The SHA-256 hashes of the passwords, in hex. Redis uses the same form, so its ACL LIST output can be loaded here.
   */
  readonly passwords: readonly string[];
  readonly root: Selector;
  readonly selectors: readonly Selector[];
}

const NO_RIGHTS: Selector = { commands: [], keys: [], channels: [] };
export const ALL_RIGHTS: Selector = { commands: ['+@all'], keys: [{ pattern: '*', access: 'RW' }], channels: ['*'] };

/** The highest database number in a rule. As in Valkey, a rule may name a database that does not exist. */
const DATABASE_MAX = 2 ** 31 - 1;
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['allkeys', '~*'],
  ['allchannels', '&*'],
  ['allcommands', '+@all'],
  ['nocommands', '-@all'],
]);

export function newUser(createdAt: number): User {
  return { createdAt, isEnabled: false, takesAnyPassword: false, passwords: [], root: NO_RIGHTS, selectors: [] };
}

export function passwordHash(password: Uint8Array): string {
  return sha256().update(password).digest('hex');
}

class BadRule extends Error {}

/** Applies the rules to the user. Throws Refused with the error texts of Redis. No error contains a password. */
export function withRules(table: CommandTable, user: User, rules: readonly string[]): User {
  let made = user;
  for (let i = 0; i < rules.length; i++) {
    let rule = rules[i] as string;
    // A selector may be given as several arguments.
    while (rule.startsWith('(') && !rule.endsWith(')')) {
      if (++i === rules.length)
        throw new Refused(
          `ERR Unmatched parenthesis in acl selector starting at '${shown(rule.split(' ')[0] as string)}'.`,
        );
      rule += ` ${rules[i]}`;
    }
    try {
      made = withRule(table, made, rule);
    } catch (error) {
      if (!(error instanceof BadRule)) throw error;
      throw new Refused(`ERR Error in ACL SETUSER modifier '${shown(rule)}': ${error.message}`);
    }
  }
  return made;
}

function withRule(table: CommandTable, user: User, rule: string): User {
  switch (rule.toLowerCase()) {
    case 'on':
    case 'off':
      return { ...user, isEnabled: rule.toLowerCase() === 'on' };
    case 'nopass':
    case 'resetpass':
      return { ...user, takesAnyPassword: rule.toLowerCase() === 'nopass', passwords: [] };
    case 'reset':
      return newUser(user.createdAt);
    case 'clearselectors':
      return { ...user, selectors: [] };
    // These rules have no effect, because kvd always validates payloads.
    case 'sanitize-payload':
    case 'skip-sanitize-payload':
    case '':
      return user;
  }
  if (/^[><#!]/.test(rule)) return withPassword(user, rule);
  if (!rule.startsWith('(')) return { ...user, root: withRight(table, user.root, rule) };
  const inner = rule.slice(1, -1).split(' ').filter(Boolean);
  return {
    ...user,
    selectors: [...user.selectors, inner.reduce((selector, right) => withRight(table, selector, right), NO_RIGHTS)],
  };
}

function withPassword(user: User, rule: string): User {
  const [sign, text] = [rule.charAt(0), rule.slice(1)];
  const hash = '><'.includes(sign) ? passwordHash(Buffer.from(text, 'latin1')) : text;
  if (!/^[0-9a-f]{64}$/.test(hash)) {
    throw new BadRule(
      'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters',
    );
  }
  const others = user.passwords.filter((each) => each !== hash);
  if ('>#'.includes(sign))
    return { ...user, takesAnyPassword: false, passwords: [...new Set([...user.passwords, hash])] };
  if (others.length === user.passwords.length)
    throw new BadRule('The password you are trying to remove from the user does not exist');
  return { ...user, passwords: others };
}

function withRight(table: CommandTable, selector: Selector, written: string): Selector {
  const rule = ALIASES.get(written.toLowerCase()) ?? written;
  if (rule.toLowerCase() === 'resetkeys') return { ...selector, keys: [] };
  if (rule.toLowerCase() === 'resetchannels') return { ...selector, channels: [] };
  if (/^[+-]/.test(rule)) return { ...selector, commands: withCommand(table, selector.commands, rule) };
  if (/^(?:alldbs$|resetdbs$|db=)/i.test(rule)) return { ...selector, databases: databasesOf(rule.toLowerCase()) };
  const [, kind, pattern] = /^(&|~|%(?:R|W|RW|WR)~)(.*)$/is.exec(rule) ?? [];
  if (kind === undefined || pattern === undefined || hasSpace(pattern)) throw new BadRule('Syntax error');
  checkedPattern(Buffer.from(pattern, 'latin1'));
  if (kind !== '&') return { ...selector, keys: withKeys(selector.keys, kind, pattern) };
  return { ...selector, channels: [...new Set([...selector.channels, pattern])] };
}

/**
 * Whether the text contains ASCII white space or a NUL byte. The pattern avoids `\s`, which would also match the byte
 * 0xA0 in many UTF-8 characters.
 */
export function hasSpace(text: string): boolean {
  return /[ \t-\r\0]/.test(text);
}

function databasesOf(rule: string): Selector['databases'] {
  if (rule === 'alldbs') return undefined;
  if (rule === 'resetdbs') return [];
  if (!/^db=-?\d+(?:,-?\d+)*$/.test(rule)) throw new BadRule('Syntax error');
  const databases = [...new Set(rule.slice(3).split(',').map(Number))].sort((a, b) => a - b);
  if (databases.every((each) => each >= 0 && each <= DATABASE_MAX)) return databases;
  throw new BadRule('The provided database ID is out of range');
}

function withKeys(keys: readonly KeyPattern[], kind: string, pattern: string): readonly KeyPattern[] {
  const at = keys.findIndex((each) => each.pattern === pattern);
  const letters = kind === '~' ? 'RW' : `${kind.toUpperCase()}${keys[at]?.access ?? ''}`;
  const access = `${letters.includes('R') ? 'R' : ''}${letters.includes('W') ? 'W' : ''}` as KeyPattern['access'];
  return at < 0 ? [...keys, { pattern, access }] : keys.with(at, { pattern, access });
}

function isAllKeys({ pattern, access }: KeyPattern): boolean {
  return pattern === '*' && access === 'RW';
}

function withCommand(table: CommandTable, rules: readonly string[], written: string): readonly string[] {
  const rule = written.toLowerCase();
  const target = rule.slice(1);
  if (target === '@all') return rule === '+@all' ? [rule] : [];
  if (!isRuleName(table, target)) checkFirstArgument(table, rule);
  return [...rules.filter((each) => each.slice(1) !== target && !each.startsWith(`${target}|`, 1)), rule];
}

/**
 * Validates a rule that allows a command only with a given first argument, as in `+select|1`. Throws BadRule if the
 * rule is invalid. Only a command without subcommands can have such a rule.
 */
function checkFirstArgument(table: CommandTable, rule: string): void {
  const [, name = '', argument = ''] = /^\+([^@].*)\|(.*)$/s.exec(rule) ?? [];
  if (!isRuleName(table, name) || table.find(name)?.spec.subcommands !== undefined)
    throw new BadRule('Unknown command or category name in ACL');
  if (name.includes('|')) throw new BadRule('Allowing first-arg of a subcommand is not supported');
  if (argument === '' || hasSpace(argument)) throw new BadRule('Syntax error');
}

/**
 * Returns the text that stands for the rule in an error message. Anything that could be a password is hidden, because a
 * password whose `>` was forgotten is parsed as a rule.
 */
function shown(rule: string): string {
  const parts = rule.startsWith('(') ? rule.slice(1).split(' ') : [rule];
  if (parts.every((part) => /^(?:[+\-~%&]|db=)/.test(part))) return rule.slice(0, 128);
  return `${/^[><#!(]/.exec(rule)?.[0] ?? ''}...`;
}

export function flagsOf({ isEnabled, takesAnyPassword }: User): readonly string[] {
  return [isEnabled ? 'on' : 'off', ...(takesAnyPassword ? ['nopass'] : []), 'sanitize-payload'];
}

/**
 * Formats a selector. The result has `databases` only if the selector limits them, so that rules without such a limit
 * also load into Redis.
 */
export function describeSelector({ commands, keys, channels, databases }: Selector): {
  readonly [Field in keyof Selector]: string;
} {
  return {
    commands: (commands[0] === '+@all' ? commands : ['-@all', ...commands]).join(' '),
    keys: keys.some(isAllKeys)
      ? '~*'
      : keys.map(({ pattern, access }) => `${access === 'RW' ? '' : `%${access}`}~${pattern}`).join(' '),
    channels: channels.includes('*') ? '&*' : channels.map((pattern) => `&${pattern}`).join(' '),
    ...(databases !== undefined && { databases: databases.length === 0 ? 'resetdbs' : `db=${databases.join(',')}` }),
  };
}

/** Returns the ACL rules that recreate this user when they are applied to a new user. */
export function rulesOf(user: User): readonly string[] {
  const rules = (selector: Selector): readonly string[] => {
    const { commands, keys, channels, databases = '' } = describeSelector(selector);
    return [keys, channels === '&*' ? '' : 'resetchannels', channels, databases, commands]
      .join(' ')
      .split(' ')
      .filter(Boolean);
  };
  const selectors = user.selectors.map((selector) => `(${rules(selector).join(' ')})`);
  return [...flagsOf(user), ...user.passwords.map((hash) => `#${hash}`), ...rules(user.root), ...selectors];
}
