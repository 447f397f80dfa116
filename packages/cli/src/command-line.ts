/**
 * Commander, wrapped: the only file that imports it. Every program of ours parses alike: an unknown flag or command is an
 * error with a suggestion and exit code 2, help says the default of each flag, and no parser calls process.exit.
 */
import { Argument, Command, CommanderError, Option } from 'commander';
import { withoutCredentials } from './address.ts';
import { CliError } from './errors.ts';
import { EXIT_CODES } from './exit-codes.ts';
import type { Terminal } from './terminal.ts';

export { Argument, type Command, Option };

export interface ProgramDescription {
  readonly name: string;
  readonly description: string;
  readonly version: string;
}

export function createProgram({ name, description, version }: ProgramDescription, terminal: Terminal): Command {
  return new Command(name)
    .description(description)
    .version(version, '--version', 'print the version')
    .helpOption('--help', 'show this help')
    .helpCommand('help [command]', 'show the help of a command')
    .exitOverride()
    .showSuggestionAfterError(true)
    .configureOutput({
      writeOut: (text) => terminal.out(text.trimEnd()),
      writeErr: (text) => terminal.err(text.trimEnd()),
      // `runProgram` prints every failure, so that all look alike.
      outputError: () => {},
    });
}

/** Restricts an option or an argument to `choices`, in any letter case. */
export function withChoices<Target extends Option | Argument>(target: Target, choices: readonly string[]): Target {
  target.choices(choices);
  const check = target.parseArg;
  target.argParser((text: string, previous: unknown) => check?.(text.toLowerCase(), previous));
  return target;
}

/** Values of flags by camelCase name. */
export type Flags = Readonly<Record<string, unknown>>;

export function flagKey(name: string): string {
  return name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
}

/** The flags that were typed, by camelCase name; defaults are left out. */
export function typedFlags(command: Command): Flags {
  const entries = Object.entries(command.optsWithGlobals());
  return Object.fromEntries(entries.filter(([name]) => command.getOptionValueSourceWithGlobals(name) === 'cli'));
}

/** Parses and runs. Returns the exit code; any failure has been printed by then. */
export async function runProgram(program: Command, args: readonly string[], terminal: Terminal): Promise<number> {
  try {
    await program.parseAsync([...args], { from: 'user' });
    return terminal.exitCode;
  } catch (error) {
    const failure = failureOf(error, `"${commandOf(program, args)} --help" shows the usage`);
    const { code, exitCode } = failure;
    const message = failure.message && withoutSecrets(failure.message, args);
    // JSON goes to stderr too: stdout is only for results.
    const json = JSON.stringify({ error: { code, message, exitCode } });
    if (message) terminal.err(wantsJson(args) ? json : `${program.name()}: ${message}`);
    return exitCode;
  }
}

/** A secret after its setting's name, within one argument; and the credentials before the `@` of an address. */
const SECRETS_IN_ARGUMENT = [/(?:requirepass|peer-secret|password)["']?\s*[=: ]\s*(.+)/is, /^(?:.*?:\/\/)?(.+@)/s];

/** An error may quote an argument that ended up in the wrong place, with a secret in it. */
function withoutSecrets(message: string, args: readonly string[]): string {
  const secrets = args.flatMap((arg) => SECRETS_IN_ARGUMENT.flatMap((pattern) => pattern.exec(arg)?.[1] ?? []));
  return secrets.reduce((text, secret) => text.replaceAll(secret, secret.endsWith('@') ? '…@' : '…'), message);
}

interface Failure {
  readonly code: string;
  readonly exitCode: number;
  /** Undefined if everything has already been printed. */
  readonly message: string | undefined;
}

function failureOf(error: unknown, hint: string): Failure {
  if (error instanceof CliError) return error;
  if (!(error instanceof CommanderError)) throw error;
  // Help and version arrive here too, printed, and with code 0 when they were asked for.
  if (error.exitCode === 0) return { code: error.code, exitCode: EXIT_CODES.ok, message: undefined };
  const isHelp = error.code.startsWith('commander.help');
  const text = withoutValues(error)
    .replace(/^error: /, '')
    .replaceAll('\n', ' ')
    .replace(/\.$/, '');
  return { code: 'CLI_BAD_USAGE', exitCode: EXIT_CODES.usage, message: isHelp ? undefined : `${text}; ${hint}` };
}

/** Commander repeats arguments that it does not expect, and they may be a password after a mistyped flag. */
function withoutValues({ code, message }: CommanderError): string {
  if (code === 'commander.unknownOption') return message.replace(/^(.*?'(?:--[^=']*=|-[^-]))[^\n]+'/, "$1…'");
  if (code === 'commander.excessArguments') return message.replace(/(but got \d+):.*/s, '$1');
  return withoutCredentials(message);
}

/** Looks at the raw arguments, because a command line that could not be parsed has no flags. */
function wantsJson(args: readonly string[]): boolean {
  const end = args.indexOf('--');
  return args.slice(0, end < 0 ? args.length : end).includes('--json');
}

/** The command's name, such as `kvctl get` or `kvd db stat`, as far as the arguments name known subcommands. */
function commandOf(program: Command, args: readonly string[]): string {
  let command = program;
  let names = program.name();
  for (const [i, word] of args.entries()) {
    const next = command.commands.find((known) => known.name() === word);
    const isOfFlag = word.startsWith('-') || args[i - 1]?.startsWith('-') === true;
    // Stop at a mistyped command: the words after it are its arguments.
    if (next === undefined && !isOfFlag && command.commands.length > 0) break;
    if (next === undefined) continue;
    command = next;
    names += ` ${word}`;
  }
  return names;
}
