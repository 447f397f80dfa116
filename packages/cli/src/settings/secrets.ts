/** Secrets that are kept in files of their own: `--requirepass-file` fills in `requirepass`. */
import { environmentName } from './config.ts';
import { CliError } from '../errors.ts';
import { listSettings, type SettingsOf, type SettingsSchema } from './settings.ts';

const SECRETS = ['requirepass', 'peer-secret'] as const;

/**
 * Adds the secrets from their files to the settings, each without the line end that editors add. Throws CliError
 * CLI_BAD_CONFIG; never shows a secret.
 */
export function withSecrets<Schema extends SettingsSchema>(
  schema: Schema,
  settings: SettingsOf<Schema>,
  read: (path: string) => string,
): SettingsOf<Schema> {
  const made: Record<string, unknown> = { ...settings };
  for (const name of SECRETS) {
    const path = made[`${name}-file`];
    if (typeof path !== 'string') continue;
    if (made[name] !== undefined) {
      throw new CliError('CLI_BAD_CONFIG', `${name} and ${name}-file are both given: remove one of them`);
    }
    made[name] = checked(schema, name, { value: read(path).replace(/\r?\n$/, ''), path });
  }
  return made as SettingsOf<Schema>;
}

function checked(schema: SettingsSchema, name: string, { value, path }: { value: string; path: string }): string {
  const flaw = name === 'requirepass' ? flawOf(value) : undefined;
  if (flaw !== undefined) {
    const advice = 'correct the file, or give the password in KVD_REQUIREPASS if it is meant that way';
    throw new CliError('CLI_BAD_CONFIG', `${name} (from the file ${path}) ${flaw}: ${advice}`);
  }
  const setting = listSettings(schema).find((each) => each.name === name);
  if (setting?.accepts(value)) return value;
  throw new CliError('CLI_BAD_CONFIG', `${name} (from the file ${path}) must have ${setting?.allowed}`);
}

/** Describes what is probably an accident in a secret. Decoding has replaced invalid bytes with U+FFFD. */
function flawOf(secret: string): string | undefined {
  if (secret.includes('\uFFFD')) return 'has bytes that are not UTF-8';
  if (/\s$/.test(secret)) return 'ends with white space (a space, a tab or a line end)';
  return undefined;
}

/**
 * Warnings for secrets with a probable accident. Only a password file is refused for one: other secrets may be meant
 * that way, and a peer secret works if all nodes have the same.
 */
export function secretWarnings(settings: SettingsOf<SettingsSchema>): readonly string[] {
  return SECRETS.flatMap((name) => {
    const flaw = flawOf(settings[name] ?? '');
    const others = name === 'requirepass' ? 'clients' : 'the other nodes';
    return flaw === undefined ? [] : [`warning: ${name} ${flaw}, so it may differ from what ${others} use`];
  });
}

/** All settings but the secrets as flags. */
export function plainFlags(settings: Readonly<Record<string, unknown>>): readonly string[] {
  const isSecret = (name: string): boolean => SECRETS.some((secret) => name === secret || name === `${secret}-file`);
  return Object.entries(settings).flatMap(([name, value]) => {
    if (value === undefined || value === false || isSecret(name)) return [];
    return value === true ? [`--${name}`] : [`--${name}`, `${value}`];
  });
}

/** The secrets as environment variables for a child process, because everybody can see its arguments. */
export function secretVariables(settings: SettingsOf<SettingsSchema>): Readonly<Record<string, string>> {
  const given = SECRETS.flatMap((name) => {
    const value = settings[name];
    return value === undefined ? [] : [[environmentName(name), value] as const];
  });
  return Object.fromEntries(given);
}
