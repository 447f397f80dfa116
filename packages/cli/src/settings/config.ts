/**
 * Where a setting's value comes from: flags, then the environment, then the config file, then the default. Whatever is
 * not understood is refused, with the setting's name, where it came from, and what is allowed: a mistyped name must not
 * silently fall back to a default.
 */
import { formatAddress, withoutCredentials } from '../address.ts';
import { flagKey, type Flags } from '../command-line.ts';
import type { ConfigFile } from './config-syntax.ts';
import { CliError } from '../errors.ts';
import { differencesFromRedis, redisDefaults, type Written } from './redis-defaults.ts';
import { REDIS_FLAGS, SHARED_NAMES, translateRedisSetting, translateSharedSetting } from './redis-settings.ts';
import { normalizeValue } from './setting-values.ts';
import {
  autoscaleSettings,
  listSettings,
  nodeSettings,
  devSettings,
  type Setting,
  type SettingsOf,
  type SettingsSchema,
} from './settings.ts';
import { SIZE_FORM } from '../size.ts';
import { suggest, suggestOrList } from '../suggest.ts';

/** Defaults that depend on the machine, or on other settings. Undefined: the usual default. */
export type ComputedDefaults = Readonly<Record<string, (others: Readonly<Record<string, unknown>>) => unknown>>;

export interface ConfigSources {
  /** Typed flags by camelCase name. */
  readonly flags: Flags;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file?: ConfigFile | undefined;
  readonly defaults?: ComputedDefaults | undefined;
  /** Gets a summary of the settings of Redis that were ignored, and one of the differences from Redis. */
  readonly warnings?: string[] | undefined;
}

/** A setting as one source gives it. */
interface Found {
  readonly name: string;
  readonly value: unknown;
  /** Such as `the flag --port`. */
  readonly origin: string;
  /** The error if neither kvd nor Redis has this name. Undefined for a setting of kvd. */
  readonly unknown?: string | undefined;
  /** True if it is a line of a file that is written like redis.conf. */
  readonly isLine?: boolean;
  /** How the setting's effect differs from what Redis would do. */
  readonly difference?: string | undefined;
}

/** What the sources have said under the names of Redis. The maps are by the name of a setting. */
interface RedisSettings {
  readonly values: Map<string, unknown>;
  /** What kvd does instead, if that is worth saying. */
  readonly ignored: Map<string, string | undefined>;
  readonly differences: string[];
}

const CLUSTER_SETTINGS = ['id', 'initial-members', 'join'];
const SINGLE_NODE = 'node-1';

/** Names the config file. It can be a flag or a variable, but not a key of the file. */
export const CONFIG_VARIABLE = 'KVD_CONFIG';

export function environmentName(name: string): string {
  return `KVD_${name.toUpperCase().replaceAll('-', '_')}`;
}

/** All settings of the schema, filled in and checked. Throws CliError CLI_BAD_CONFIG. */
export function resolveSettings<Schema extends SettingsSchema>(
  schema: Schema,
  sources: ConfigSources,
): SettingsOf<Schema> {
  const settings = listSettings(schema);
  const names = settings.map(({ name }) => name);
  const lowestFirst = [
    fromFile(names, sources.file),
    fromEnvironment(sources.environment),
    fromFlags(names, sources.flags),
  ];
  const redis: RedisSettings = { values: new Map(), ignored: new Map(), differences: [] };
  const given = new Map(lowestFirst.flatMap((source) => [...underOwnNames(source, redis)]));
  const own = new Map([...given].map(([name, { value }]) => [name, value]));
  // A file of lines that says nothing about a cluster describes one server.
  const isSingle =
    sources.file?.lines !== undefined && CLUSTER_SETTINGS.every((name) => names.includes(name) && !given.has(name));
  const context = { own, redis: redis.values, conf: redisConfOf(names, sources.file), isSingle };
  const implied = { ...redisDefaults(context), ...(isSingle && { id: SINGLE_NODE }) };
  for (const [name, value] of Object.entries(implied))
    if (!given.has(name)) given.set(name, { name, value, origin: 'the default' });
  const values: Record<string, unknown> = {};
  for (const setting of settings) {
    const found = given.get(setting.name);
    if (found === undefined && setting.isRequired) refuseMissing(setting);
    const value = found === undefined ? setting.defaultValue : normalizeValue(setting, found.value);
    if (found !== undefined && !setting.accepts(value)) refuseValue(setting, found);
    if (value !== undefined) values[setting.name] = value;
  }
  if (isSingle) values['initial-members'] = singleMember(values);
  for (const [name, compute] of Object.entries(sources.defaults ?? {}))
    if (!given.has(name)) values[name] = compute(values) ?? values[name];
  // A setting that a later source has overridden makes no difference.
  const differences = [...given.values()].flatMap(({ difference }) => difference ?? []);
  differences.push(...redis.differences);
  differences.push(...differencesFromRedis(context, values));
  if (redis.ignored.size > 0) sources.warnings?.push(summaryOf(redis.ignored));
  if (differences.length > 0) sources.warnings?.push(['this differs from Redis:', ...differences].join('\n  '));
  return values as SettingsOf<Schema>;
}

/** A file of lines is kvd's own if it has a name that only kvd knows, and none that only Redis knows. */
function redisConfOf(names: readonly string[], file: ConfigFile | undefined): Written | undefined {
  const lines = file?.lines;
  if (lines === undefined) return undefined;
  const isOwn =
    lines.every(({ name }) => names.includes(name)) && lines.some(({ name }) => !SHARED_NAMES.includes(name));
  return isOwn ? undefined : new Map(lines.map(({ name, value }) => [name, value]));
}

function singleMember({ host, port, 'peer-port': peerPort, cores }: Readonly<Record<string, unknown>>): string {
  const address = formatAddress(
    String(host)
      .replace(/^0\.0\.0\.0$/, '127.0.0.1')
      .replace(/^::$/, '::1'),
    Number(port),
  );
  return `${SINGLE_NODE}=${address}${peerPort === undefined ? '' : `@${peerPort}`}${Number(cores) > 1 ? `x${cores}` : ''}`;
}

function summaryOf(ignored: RedisSettings['ignored']): string {
  const explained = [...ignored].flatMap(([name, instead]) => (instead === undefined ? [] : `${name}: ${instead}`));
  const others = [...ignored.keys()].filter((name) => ignored.get(name) === undefined);
  const rest = others.length === 0 ? [] : [`without a meaning here: ${others.join(', ')}`];
  return [`ignoring ${ignored.size} of the settings of Redis:`, ...explained, ...rest].join('\n  ');
}

/** Translates the names of Redis. Reports all problems at once, because a redis.conf usually has several. */
function underOwnNames(source: readonly Found[], redis: RedisSettings): ReadonlyMap<string, Found> {
  const byName = new Map<string, Found>();
  const problems: string[] = [];
  const add = (found: Found): void => {
    const other = byName.get(found.name);
    if (other !== undefined)
      problems.push(`${other.origin} and ${found.origin} both set ${found.name}: remove one of them`);
    byName.set(found.name, found);
  };
  const siblings = (name: string): unknown => source.find((each) => each.name === name)?.value;
  for (const found of source) {
    const { name, value, origin, unknown, isLine } = found;
    const translate = unknown !== undefined ? translateRedisSetting : isLine ? translateSharedSetting : undefined;
    const translation = translate?.(name, value, siblings);
    if (translation === undefined) {
      if (unknown === undefined) add(found);
      else problems.push(unknown);
      continue;
    }
    redis.values.set(name, value);
    if (translation.kind === 'ignored') redis.ignored.set(name, translation.instead);
    else if (translation.kind === 'refused') problems.push(`${origin} does not apply: ${translation.advice}`);
    else {
      const difference = translation.difference && `${name}: ${translation.difference}`;
      if (translation.kind === 'renamed') add({ ...translation, origin, difference });
      else if (difference !== undefined) redis.differences.push(difference);
    }
  }
  if (problems.length === 0) return byName;
  const heading = problems.length > 1 ? [`change or remove these ${problems.length} settings:`] : [];
  throw new CliError('CLI_BAD_CONFIG', [...heading, ...problems].join('\n  '));
}

function fromFlags(names: readonly string[], flags: Flags): readonly Found[] {
  return [...names, ...REDIS_FLAGS].flatMap((name) => {
    const typed = flags[flagKey(name)];
    if (typed === undefined) return [];
    const origin = `the flag --${name}`;
    // As in redis-server, a flag of Redis may have several words.
    const value: unknown = Array.isArray(typed) && typed.length === 1 ? typed[0] : typed;
    return { name, value, origin, unknown: unknownName(origin, name, names) };
  });
}

function fromFile(names: readonly string[], file: ConfigFile | undefined): readonly Found[] {
  if (file === undefined) return [];
  const { content, path, lines } = file;
  if (typeof content !== 'object' || content === null || Array.isArray(content)) {
    throw new CliError('CLI_BAD_CONFIG', `${path} must hold one JSON object with settings as keys`);
  }
  const entries = lines ?? Object.entries(content).map(([name, value]) => ({ name, value, number: undefined }));
  return entries.map(({ name, value, number }) => {
    const place = number === undefined ? path : `line ${number} of ${path}`;
    // A misplaced quote can make a password part of the key, so only the leading name is shown.
    const origin = `"${name.replace(/[^\w.$-].*/s, '…')}" in ${place}`;
    // The first word of a stray line may be part of a password too.
    const isStray = lines !== undefined && suggest(name, names) === undefined;
    const unknown = isStray ? `${place} is not a setting; --help lists the settings` : unknownName(origin, name, names);
    return { name, value, origin, unknown, isLine: number !== undefined };
  });
}

/**
 * Kubernetes sets variables for each service in every pod. Those for a service named `kvd` or `kvd-…` are not typing
 * mistakes.
 */
const SERVICE_LINK = /^KVD_(.+_)?(SERVICE_(HOST|PORT)(_.*)?|PORT_\d+_(TCP|UDP|SCTP)(_.*)?)$/;

/** `KVD_PORT` is also a setting. The value shows which is meant: Kubernetes sets `tcp://10.0.0.1:7379`. */
function isServiceLink(variable: string, value = ''): boolean {
  return SERVICE_LINK.test(variable) || (variable.endsWith('_PORT') && /^[a-z]+:\/\//.test(value));
}

/** What `kvd autoscale` tells a provisioner, which may well run `kvd start`. KVD_JOIN is a setting. */
const FOR_PROVISIONERS = ['KVD_ACTION', 'KVD_NODE'];

/** The variables of all commands are known, because a process inherits those of the command that started it. */
function fromEnvironment(environment: ConfigSources['environment']): readonly Found[] {
  const settings = [nodeSettings, devSettings, autoscaleSettings].flatMap(listSettings);
  const known = [...new Set(settings.map(({ name }) => environmentName(name))), CONFIG_VARIABLE];
  return Object.entries(environment).flatMap(([variable, value]) => {
    if (value === undefined || !variable.startsWith('KVD_')) return [];
    if (FOR_PROVISIONERS.includes(variable) || isServiceLink(variable, value)) return [];
    const name = variable.slice('KVD_'.length).toLowerCase().replaceAll('_', '-');
    const origin = `the variable ${variable}`;
    return { name, value, origin, unknown: unknownName(origin, variable, known) };
  });
}

function unknownName(origin: string, name: string, known: readonly string[]): string | undefined {
  return known.includes(name) ? undefined : `${origin} is not a setting; ${suggestOrList(name, known, 'known are')}`;
}

function refuseMissing({ name, allowed }: Setting): never {
  const sources = `--${name}, ${environmentName(name)} or "${name}" in the config file`;
  throw new CliError('CLI_BAD_CONFIG', `${name} is missing: give ${sources}; it must be ${allowed}`);
}

const UNIT_HINTS: Partial<Record<Setting['form'], string>> = {
  size: `, in bytes or as ${SIZE_FORM}`,
  milliseconds: ', in milliseconds or with a unit such as ms, s or m',
};

function refuseValue({ name, allowed, form, isSecret }: Setting, { value, origin }: Found): never {
  if (isSecret) {
    const quotes = typeof value === 'string' ? '' : ', in double quotes';
    throw new CliError('CLI_BAD_CONFIG', `${name} (from ${origin}) must have ${allowed}${quotes}`);
  }
  const rule = `${allowed}${UNIT_HINTS[form] ?? ''}`;
  throw new CliError('CLI_BAD_CONFIG', `${name} is ${describeValue(value)} (from ${origin}): it must be ${rule}`);
}

/** The content of an object or a list is not shown, because a misplaced bracket may have put a password into it. */
function describeValue(value: unknown): string {
  if (typeof value === 'string') return /^\d+$/.test(value) ? value : `'${withoutCredentials(value)}'`;
  if (typeof value !== 'object' || value === null) return String(value);
  return Array.isArray(value) ? 'a list' : 'an object';
}
