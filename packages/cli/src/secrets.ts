/** Secrets that are kept in files of their own: `--requirepass-file` fills in `requirepass`. */
import { CliError } from './errors.ts';
import { fitsSetting, listSettings, type SettingsOf, type SettingsSchema } from './settings.ts';

const SECRETS = ['requirepass', 'peer-secret'] as const;

/** The settings with what the files hold in place of their names. Throws CliError CLI_BAD_CONFIG; never shows a secret. */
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
      throw new CliError('CLI_BAD_CONFIG', `${name} and ${name}-file are both given: one of them must go`);
    }
    made[name] = checked(schema, name, { value: read(path), path });
  }
  return made as SettingsOf<Schema>;
}

function checked(schema: SettingsSchema, name: string, { value, path }: { value: string; path: string }): string {
  if (fitsSetting(schema, name, value)) return value;
  const allowed = listSettings(schema).find((setting) => setting.name === name)?.allowed;
  throw new CliError('CLI_BAD_CONFIG', `${name} (from the file ${path}) must have ${allowed}`);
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
    return value === undefined ? [] : [[`KVD_${name.toUpperCase().replaceAll('-', '_')}`, value] as const];
  });
  return Object.fromEntries(given);
}
