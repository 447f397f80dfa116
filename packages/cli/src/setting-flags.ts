/** Where a command gets its settings: flags, variables, the config file, and files that hold secrets. */
import { readFileSync } from 'node:fs';
import { type Command, Option, typedFlags } from './command-line.ts';
import { CONFIG_VARIABLE, type ConfigFile, resolveSettings } from './config.ts';
import { CliError } from './errors.ts';
import { withSecrets } from './secrets.ts';
import { listSettings, type Setting, type SettingsOf, type SettingsSchema } from './settings.ts';

/** Gives a command one flag for each setting of the schema, and `--config` for the file. */
export function addSettingFlags(command: Command, schema: SettingsSchema): Command {
  for (const setting of listSettings(schema)) command.addOption(toOption(setting));
  return command.addOption(
    new Option('--config <file>', 'JSON file with settings; flags and KVD_* variables win over it'),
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
): SettingsOf<Schema> {
  const flags = typedFlags(command);
  const path = flags['config'] ?? environment[CONFIG_VARIABLE];
  const file = typeof path === 'string' ? readConfigFile(path) : undefined;
  return withSecrets(schema, resolveSettings(schema, { flags, environment, file }), readSecretFile);
}

/** Reads and parses a JSON config file. Throws CliError CLI_BAD_CONFIG that names the file. */
function readConfigFile(path: string): ConfigFile {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    throw new CliError('CLI_BAD_CONFIG', `cannot read the config file ${path}: ${reason(error)}`, { cause: error });
  }
  try {
    return { path, content: JSON.parse(text) };
  } catch (error) {
    throw new CliError('CLI_BAD_CONFIG', `${path} is not valid JSON: ${reason(error)}`, { cause: error });
  }
}

/** The text of a file that holds a secret, without the line end that editors put behind it. */
function readSecretFile(path: string): string {
  try {
    return readFileSync(path, 'utf8').replace(/\r?\n$/, '');
  } catch (error) {
    throw new CliError('CLI_BAD_CONFIG', `cannot read the secret file ${path}: ${reason(error)}`, { cause: error });
  }
}

function reason(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
