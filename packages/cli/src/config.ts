/**
 * Where a setting's value comes from: flags, then the environment, then the config file, then the default. Whatever is
 * not understood is refused, with the setting's name, where it came from, and what is allowed: a mistyped name must not
 * silently fall back to a default.
 */
import { withoutCredentials } from './address.ts';
import { flagKey, type Flags } from './command-line.ts';
import { CliError } from './errors.ts';
import { normalizeValue } from './setting-values.ts';
import {
  autoscaleSettings,
  fitsSetting,
  listSettings,
  nodeSettings,
  devSettings,
  type Setting,
  type SettingsOf,
  type SettingsSchema,
} from './settings.ts';
import { SIZE_FORM } from './size.ts';
import { suggestOrList } from './suggest.ts';

/** A config file that has been read and parsed. */
export interface ConfigFile {
  readonly path: string;
  readonly content: unknown;
}

/** Defaults that depend on the machine, or on settings that come earlier in the schema. Undefined: the usual default. */
export type ComputedDefaults = Readonly<Record<string, (earlier: Readonly<Record<string, unknown>>) => unknown>>;

export interface ConfigSources {
  /** Typed flags by camelCase name. */
  readonly flags: Flags;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file?: ConfigFile | undefined;
  readonly defaults?: ComputedDefaults | undefined;
}

interface Found {
  readonly value: unknown;
  readonly origin: string;
}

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
  refuseUnknownVariables(sources.environment);
  const file = fileEntries(schema, sources.file);
  const values: Record<string, unknown> = {};
  for (const setting of listSettings(schema)) {
    const found = find(setting, sources, file);
    if (found === undefined) {
      if (setting.isRequired) refuseMissing(setting);
      const value = sources.defaults?.[setting.name]?.(values) ?? setting.defaultValue;
      if (value !== undefined) values[setting.name] = value;
      continue;
    }
    const value = normalizeValue(setting, found.value);
    if (!fitsSetting(schema, setting.name, value)) refuseValue(setting, found);
    values[setting.name] = value;
  }
  return values as SettingsOf<Schema>;
}

function find(setting: Setting, sources: ConfigSources, file: Readonly<Record<string, unknown>>): Found | undefined {
  const flag = sources.flags[flagKey(setting.name)];
  if (flag !== undefined) return { value: flag, origin: `from the flag --${setting.name}` };
  const variable = environmentName(setting.name);
  const inherited = sources.environment[variable];
  if (inherited !== undefined && !isServiceLink(variable, inherited))
    return { value: inherited, origin: `from the variable ${variable}` };
  if (!Object.hasOwn(file, setting.name)) return undefined;
  return { value: file[setting.name], origin: `from "${setting.name}" in ${sources.file?.path}` };
}

function fileEntries(schema: SettingsSchema, file: ConfigFile | undefined): Readonly<Record<string, unknown>> {
  if (file === undefined) return {};
  const { content, path } = file;
  if (typeof content !== 'object' || content === null || Array.isArray(content)) {
    throw new CliError('CLI_BAD_CONFIG', `${path} must hold one JSON object with settings as keys`);
  }
  const names = listSettings(schema).map((setting) => setting.name);
  for (const key of Object.keys(content)) {
    // A misplaced quote can make a password part of the key, so only the leading name is shown.
    if (!names.includes(key)) refuseUnknown(`"${key.replace(/[^\w.$-].*/s, '…')}" in ${path}`, key, names);
  }
  return content as Readonly<Record<string, unknown>>;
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

function refuseUnknownVariables(environment: ConfigSources['environment']): void {
  const settings = [nodeSettings, devSettings, autoscaleSettings].flatMap(listSettings);
  const known = [...new Set(settings.map(({ name }) => environmentName(name))), CONFIG_VARIABLE];
  for (const [variable, value] of Object.entries(environment)) {
    if (!variable.startsWith('KVD_') || known.includes(variable) || FOR_PROVISIONERS.includes(variable)) continue;
    if (!isServiceLink(variable, value)) refuseUnknown(`the variable ${variable}`, variable, known);
  }
}

function refuseUnknown(what: string, name: string, known: readonly string[]): never {
  throw new CliError('CLI_BAD_CONFIG', `${what} is not a setting; ${suggestOrList(name, known, 'known are')}`);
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
    throw new CliError('CLI_BAD_CONFIG', `${name} (${origin}) must have ${allowed}${quotes}`);
  }
  const rule = `${allowed}${UNIT_HINTS[form] ?? ''}`;
  throw new CliError('CLI_BAD_CONFIG', `${name} is ${describeValue(value)} (${origin}): it must be ${rule}`);
}

/** The content of an object or a list is not shown, because a misplaced bracket may have put a password into it. */
function describeValue(value: unknown): string {
  if (typeof value === 'string') return /^\d+$/.test(value) ? value : `'${withoutCredentials(value)}'`;
  if (typeof value !== 'object' || value === null) return String(value);
  return Array.isArray(value) ? 'a list' : 'an object';
}
