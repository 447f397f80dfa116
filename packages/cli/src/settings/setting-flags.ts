/** Where a command gets its settings: flags, variables, the config file, and files that hold secrets. */
import { type Command, Option, typedFlags } from '../command-line.ts';
import { CONFIG_VARIABLE, type ConfigSources, resolveSettings } from './config.ts';
import { type ConfigFile, parseConfig } from './config-syntax.ts';
import { localPath, InputFiles } from '../input-files.ts';
import { REDIS_FLAGS } from './redis-settings.ts';
import { withSecrets } from './secrets.ts';
import { listSettings, type Setting, type SettingsOf, type SettingsSchema } from './settings.ts';

/** Gives a command one flag for each setting of the schema, and `--config` for the file. */
export function addSettingFlags(command: Command, schema: SettingsSchema): Command {
  for (const setting of listSettings(schema)) command.addOption(toOption(setting));
  for (const name of REDIS_FLAGS) command.addOption(new Option(`--${name} <values...>`).hideHelp());
  return command.option(
    '--config <file>',
    'settings as JSON or as in redis.conf; flags and KVD_* variables win over it',
  );
}

/** A default is only shown, not set: otherwise commander would report the flag as typed. */
function toOption({ name, alias, placeholder, description, defaultValue, isBoolean }: Setting): Option {
  if (isBoolean) return new Option(`--${name}`, description);
  const shown = defaultValue === undefined ? description : `${description} (default: ${String(defaultValue)})`;
  return new Option(`${alias === undefined ? '' : `--${alias}, `}--${name} <${placeholder}>`, shown);
}

/** The settings of a command that was parsed, from all sources. Throws CliError CLI_BAD_CONFIG. */
export function settingsOf<Schema extends SettingsSchema>(
  command: Command,
  schema: Schema,
  environment: NodeJS.ProcessEnv,
  files: InputFiles = new InputFiles(environment),
  more: Pick<ConfigSources, 'defaults' | 'warnings'> = {},
): SettingsOf<Schema> {
  const flags = typedFlags(command);
  const path = flags['config'] ?? environment[CONFIG_VARIABLE];
  const file = typeof path === 'string' ? readConfigFile(localPath(path), files) : undefined;
  const settings: Record<string, unknown> = resolveSettings(schema, { flags, environment, file, ...more });
  for (const { name, form } of listSettings(schema)) {
    const value = settings[name];
    if (form === 'path' && typeof value === 'string') settings[name] = localPath(value);
  }
  return withSecrets(schema, settings as SettingsOf<Schema>, (secretPath) => files.read(secretPath, 'secret file'));
}

function readConfigFile(path: string, files: InputFiles): ConfigFile {
  return parseConfig(files.read(path, 'config file'), path);
}
