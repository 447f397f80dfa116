/** What every command of kvctl has in common: the node to talk to, and how to print. */
import { type Command, flagKey, type Flags, typedFlags } from '../command-line.ts';
import { DURATION_FORM, parseDuration } from '../duration.ts';
import { CliError } from '../errors.ts';
import { EXIT_CODES } from '../exit-codes.ts';
import { parseSize, SIZE_FORM } from '../size.ts';
import type { Terminal } from '../terminal.ts';
import { type Connection, type ConnectionTarget, connect } from './connection.ts';
import { type Environment, resolveTarget } from './target.ts';

export interface Output {
  readonly json: boolean;
  readonly terminal: Terminal;
}

export interface CommandContext extends Output {
  readonly connection: Connection;
  /** How `connection` was opened, for further connections. */
  readonly target: ConnectionTarget;
}

/** Resolves to the exit code. A command that fails only by throwing needs none. */
type CommandBody = (context: CommandContext, flags: Flags) => Promise<number> | Promise<void>;

/** Flags that may stand before or behind the command's name. */
export function addCommonFlags(command: Command): Command {
  return command
    .option('-h, --host <host>', 'node to talk to, also as host:port (KVCTL_HOST; default: 127.0.0.1)')
    .option('-p, --port <port>', 'its port for Redis clients (KVCTL_PORT; default: 7379)')
    .option('-n, --database <number>', 'database of the keys (KVCTL_DATABASE; default: 0)')
    .option('-a, --password <password>', 'password to log in with (prefer KVCTL_PASSWORD, which ps never shows)')
    .option('--user <name>', 'user to log in as (KVCTL_USER; default: default)')
    .option(
      '-u, --url <url>',
      'all of these as redis://user:password@host:port/database; rediss:// for TLS (KVCTL_URL)',
    )
    .option('--tls', "use TLS, and trust the system's authorities (KVCTL_TLS=yes)")
    .option('--cacert <file>', 'use TLS, and trust the authorities in this file (KVCTL_CACERT)')
    .option('--cert <file>', 'client certificate, if the node asks for one (KVCTL_CERT)')
    .option('--key <file>', 'its private key (KVCTL_KEY)')
    .option('--timeout <duration>', 'longest wait for an answer (default: 5s, and 15s for kvctl cluster)')
    .option('--json', 'print JSON instead of text');
}

/** For a command whose default is not database 0. */
export function describeDatabaseFlag(command: Command, description: string): void {
  for (const option of command.options) if (option.long === '--database') option.description = description;
}

/** Connects as flags and environment say, runs the command, and closes the connection however it ends. */
export async function withConnection(
  command: Command,
  { terminal, environment }: { readonly terminal: Terminal; readonly environment: Environment },
  run: CommandBody,
): Promise<void> {
  const flags = typedFlags(command);
  // `cluster` needs longer: the node waits for silent members before it refuses a change.
  const patience = command.name() === 'cluster' ? '15s' : '5s';
  const target = targetOf(flags, environment, patience);
  using connection = await connect(target);
  const context = { connection, target, json: flags['json'] === true, terminal };
  terminal.exitCode = (await run(context, flags)) ?? EXIT_CODES.ok;
}

export function targetOf(flags: Flags, environment: Environment, timeout = '5s'): ConnectionTarget {
  return { ...resolveTarget(flags, environment), timeoutMs: durationFlag(flags, 'timeout', timeout) };
}

function refuse(name: string, value: unknown, source: string, allowed: string): never {
  throw new CliError('CLI_BAD_CONFIG', `${name} is '${String(value)}' (from ${source}): it must be ${allowed}`);
}

/** Milliseconds, at least one, and at most what a timer can wait unless told otherwise. Throws CliError CLI_BAD_CONFIG. */
export function durationFlag(flags: Flags, name: string, fallback: string, mostMs?: number): number {
  const text = String(flags[name] ?? fallback);
  const durationMs = parseDuration(text, mostMs) ?? 0;
  return durationMs > 0 ? durationMs : refuse(name, text, `the flag --${name}`, `${DURATION_FORM}, and above 0`);
}

/** A whole number within bounds; a size may have a unit. Throws CliError CLI_BAD_CONFIG. */
export function numberFlag(flags: Flags, name: string, fallback: number, most: number): number {
  const text = String(flags[flagKey(name)] ?? fallback);
  const isSize = name.endsWith('-bytes');
  const number = isSize || /^\d+$/.test(text) ? (parseSize(text) ?? 0) : 0;
  const allowed = `a whole number from 1 to ${most}${isSize ? `, or ${SIZE_FORM}` : ''}`;
  return number >= 1 && number <= most ? number : refuse(name, text, `the flag --${name}`, allowed);
}

/** Prints one value: JSON when asked for, else the lines for people. */
export function print({ json, terminal }: Output, value: unknown, lines: readonly string[]): void {
  if (json) terminal.out(JSON.stringify(value));
  else for (const line of lines) terminal.out(line);
}

/** Prints a problem that does not end the command. */
export function warn({ json, terminal }: Output, warning: string): void {
  terminal.err(json ? JSON.stringify({ warning }) : `warning: ${warning}`);
}

/** What a command's file is given to add itself. */
export interface KvctlBuilder {
  readonly program: Command;
  readonly terminal: Terminal;
  readonly environment: Environment;
  /** A command with the common flags; examples are shown below its help. */
  add(usage: string, summary: string, examples: readonly string[]): Command;
  /** Connects, and runs the body with the flags that were typed. */
  run(command: Command, body: CommandBody): Promise<void>;
}
