/**
 * A user, and the rules of Redis's ACL that change one. The keyspace table holds each user as the JSON of `User`
 * (docs/reference/formats.md "Keyspace table"). Text has one character per byte.
 */
import { Buffer } from 'node:buffer';
import { sha256 } from '../../runtime/node-mac.ts';
import { Refused } from '../../shard/transaction-limits.ts';
import { commandTable } from '../command-table.ts';
import { checkedPattern } from '../common/glob.ts';
import { CATEGORIES } from '../server/introspection.ts';

export interface KeyPattern {
  readonly pattern: string;
  readonly access: 'R' | 'W' | 'RW';
}

/** A command is allowed if one selector allows it together with all its keys. */
export interface Selector {
  /** `+@read`, `-keys`, `+config|get`. The last one that matches a command decides; if none does, it is denied. */
  readonly commands: readonly string[];
  readonly keys: readonly KeyPattern[];
  readonly channels: readonly string[];
}

export interface User {
  /** Tells this user from an earlier one of the same name, whose connections must not gain its rights. */
  readonly createdAt: number;
  readonly isEnabled: boolean;
  readonly takesAnyPassword: boolean;
  /** SHA-256 in hex, as in Redis, so that the lines of its ACL LIST can be used here. */
  readonly passwords: readonly string[];
  readonly root: Selector;
  readonly selectors: readonly Selector[];
}

export const NO_RIGHTS: Selector = { commands: [], keys: [], channels: [] };
export const ALL_RIGHTS: Selector = { commands: ['+@all'], keys: [{ pattern: '*', access: 'RW' }], channels: ['*'] };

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

/** Throws Refused, in the words of Redis. No error repeats a password. */
export function withRules(user: User, rules: readonly string[]): User {
  let made = user;
  for (let i = 0; i < rules.length; i++) {
    let rule = rules[i] as string;
    // A selector may be given as several arguments.
    while (rule.startsWith('(') && !rule.endsWith(')')) {
      if (++i === rules.length) throw new Refused("ERR Unmatched parenthesis in acl selector starting at '('.");
      rule += ` ${rules[i]}`;
    }
    made = withRule(made, rule);
  }
  return made;
}

function withRule(user: User, rule: string): User {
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
    // Payloads are always checked.
    case 'sanitize-payload':
    case 'skip-sanitize-payload':
    case '':
      return user;
  }
  if (/^[><#!]/.test(rule)) return withPassword(user, rule);
  if (!rule.startsWith('(')) return { ...user, root: withRight(user.root, rule) };
  const inner = rule.slice(1, -1).split(' ').filter(Boolean);
  return { ...user, selectors: [...user.selectors, inner.reduce(withRight, NO_RIGHTS)] };
}

function withPassword(user: User, rule: string): User {
  const [sign, text] = [rule.charAt(0), rule.slice(1)];
  const hash = '><'.includes(sign) ? passwordHash(Buffer.from(text, 'latin1')) : text;
  if (!/^[0-9a-f]{64}$/.test(hash)) {
    refuse(rule, 'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters');
  }
  const others = user.passwords.filter((each) => each !== hash);
  if ('>#'.includes(sign)) return { ...user, takesAnyPassword: false, passwords: [...others, hash] };
  if (others.length === user.passwords.length)
    refuse(rule, 'The password you are trying to remove from the user does not exist');
  return { ...user, passwords: others };
}

function withRight(selector: Selector, written: string): Selector {
  const rule = ALIASES.get(written.toLowerCase()) ?? written;
  if (rule.toLowerCase() === 'resetkeys') return { ...selector, keys: [] };
  if (rule.toLowerCase() === 'resetchannels') return { ...selector, channels: [] };
  if (/^[+-]/.test(rule)) return { ...selector, commands: withCommand(selector.commands, rule) };
  const [, kind, pattern] = /^(&|~|%(?:R|W|RW|WR)~)([^\s\0]*)$/i.exec(rule) ?? [];
  if (kind === undefined || pattern === undefined) return refuse(rule, 'Syntax error');
  checkedPattern(Buffer.from(pattern, 'latin1'));
  if (kind === '&') return { ...selector, channels: [...new Set([...selector.channels, pattern])] };
  const known = selector.keys.find((each) => each.pattern === pattern);
  const letters = kind === '~' ? 'RW' : `${kind.toUpperCase()}${known?.access ?? ''}`;
  const access = `${letters.includes('R') ? 'R' : ''}${letters.includes('W') ? 'W' : ''}` as KeyPattern['access'];
  return { ...selector, keys: [...selector.keys.filter((each) => each !== known), { pattern, access }] };
}

function withCommand(rules: readonly string[], written: string): readonly string[] {
  const rule = written.toLowerCase();
  const target = rule.slice(1);
  if (target === '@all') return rule === '+@all' ? [rule] : [];
  if (!isTarget(target, rule.startsWith('+'))) refuse(written, 'Unknown command or category name in ACL');
  return [...rules.filter((each) => each.slice(1) !== target), rule];
}

/** A category, a command or a subcommand. A command without subcommands can also be allowed for one first argument. */
function isTarget(target: string, isAllowing: boolean): boolean {
  if (target.startsWith('@')) return CATEGORIES.includes(target.slice(1));
  if (commandTable().find(target) !== undefined) return true;
  const [, name = ''] = /^([^|]+)\|[^|\s]+$/.exec(target) ?? [];
  const command = commandTable().find(name);
  return isAllowing && command !== undefined && command.spec.subcommands === undefined;
}

/** Only a rule that is surely no password is shown: a forgotten `>` makes a password look like a rule. */
function refuse(rule: string, why: string): never {
  const shown = /^[+\-~%&]/.test(rule) ? rule.slice(0, 128) : `${/^[><#!]/.exec(rule)?.[0] ?? ''}...`;
  throw new Refused(`ERR Error in ACL SETUSER modifier '${shown}': ${why}`);
}

export function flagsOf({ isEnabled, takesAnyPassword }: User): readonly string[] {
  return [isEnabled ? 'on' : 'off', ...(takesAnyPassword ? ['nopass'] : [])];
}

export function describeSelector({ commands, keys, channels }: Selector): Readonly<Record<keyof Selector, string>> {
  return {
    commands: (commands[0] === '+@all' ? commands : ['-@all', ...commands]).join(' '),
    keys: keys.map(({ pattern, access }) => `${access === 'RW' ? '' : `%${access}`}~${pattern}`).join(' '),
    channels: channels.map((pattern) => `&${pattern}`).join(' '),
  };
}

/** The rules that make this user out of a new one. */
export function rulesOf(user: User): readonly string[] {
  const rules = (selector: Selector): readonly string[] => {
    const { commands, keys, channels } = describeSelector(selector);
    return `${keys} ${channels || 'resetchannels'} ${commands}`.trim().split(' ');
  };
  const selectors = user.selectors.map((selector) => `(${rules(selector).join(' ')})`);
  return [...flagsOf(user), ...user.passwords.map((hash) => `#${hash}`), ...rules(user.root), ...selectors];
}
