import type { Flags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import type { Terminal } from '../../terminal.ts';
import { type CommandContext, durationFlag, print } from '../context.ts';
import { textOf } from '../replies.ts';
import { notFound } from './get.ts';

interface KeyValue {
  readonly key: string;
  readonly value: string | Buffer;
}

/** About 1000 years, far below what nodes accept. A deadline needs no timer, so the limit of timers does not apply. */
const LIFETIME_MS_MAX = 1000 * 366 * 86_400_000;

/** The word that was typed or, with `--stdin`, the bytes of standard input. Throws CliError CLI_BAD_USAGE. */
export async function valueToPut(
  typed: string | undefined,
  fromInput: boolean,
  { input }: Terminal,
): Promise<string | Buffer> {
  if (typed !== undefined && fromInput) throw new CliError('CLI_BAD_USAGE', 'give VALUE or --stdin, not both');
  if (typed !== undefined) return typed;
  if (!fromInput || input === undefined) {
    throw new CliError('CLI_BAD_USAGE', "missing required argument 'value'; --stdin reads it from standard input");
  }
  return input();
}

/** `kvctl put KEY VALUE`: SET; with `--context` or `--concurrent` it is KVD.PUT, and the new context is printed. */
export async function runPut(command: CommandContext, { key, value }: KeyValue, flags: Flags): Promise<number> {
  const { connection } = command;
  const expiry = flags['expire'] === undefined ? undefined : durationFlag(flags, 'expire', '', LIFETIME_MS_MAX);
  if (flags['context'] === undefined && flags['concurrent'] !== true) {
    const words = expiry === undefined ? [] : ['PX', String(expiry)];
    const reply = textOf(await connection.command('SET', key, value, ...words));
    print(command, { key, result: reply }, [reply]);
    return EXIT_CODES.ok;
  }
  const seen = flags['context'] === undefined ? {} : { context: String(flags['context']) };
  const lifetime = expiry === undefined ? {} : { px: expiry };
  const context = await connection.kvd.put(key, value, { ...seen, ...lifetime });
  print(command, { key, result: 'OK', context }, ['OK', `context  ${context}`]);
  return EXIT_CODES.ok;
}

/**
 * `kvctl del KEY…` and `kvctl del --match PATTERN`: DEL. With `--context` it is KVD.DEL, which deletes what the token's
 * reader has seen.
 */
export async function runDel(command: CommandContext, typed: readonly string[], flags: Flags): Promise<number> {
  const { connection } = command;
  const keys = [...new Set(typed)];
  const [key] = keys;
  if ((key === undefined) === (flags['match'] === undefined))
    throw new CliError('CLI_BAD_USAGE', 'name either keys or --match PATTERN');
  if (flags['context'] !== undefined && keys.length !== 1)
    throw new CliError('CLI_BAD_USAGE', 'a context belongs to one key, so --context needs exactly one');
  if (key === undefined) {
    const { deleteMatching } = await import('../transfer/delete-matching.ts');
    return deleteMatching(command, String(flags['match']), flags['yes'] === true);
  }
  if (flags['context'] !== undefined) {
    const context = await connection.kvd.del(key, { context: String(flags['context']) });
    print(command, { key, result: 'OK', context }, ['OK', `context  ${context}`]);
    return EXIT_CODES.ok;
  }
  const deleted = Number(await connection.command('DEL', ...keys));
  if (keys.length > 1) print(command, { deleted }, [`deleted ${deleted} of ${keys.length} keys`]);
  else if (deleted === 0) return notFound(command, key);
  else print(command, { key, found: true }, ['deleted']);
  return deleted === keys.length ? EXIT_CODES.ok : EXIT_CODES.notFound;
}
