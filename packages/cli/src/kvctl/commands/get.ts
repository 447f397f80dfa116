import { Buffer } from 'node:buffer';
import { shown } from '../../byte-text.ts';
import type { Flags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable, jsonBytes, printable } from '../../output.ts';
import type { Reply } from '../connection.ts';
import { type CommandContext, print } from '../context.ts';
import { textOf } from '../replies.ts';
import { pairsOf } from '../reply-decoder.ts';
import { jsonReply, replyText } from './explain.ts';

/** `kvctl get KEY [--local] [--siblings] [--raw]`. */
export async function runGet(context: CommandContext, key: string, flags: Flags): Promise<number> {
  if (flags['raw'] === true && context.json) {
    throw new CliError('CLI_BAD_USAGE', '--raw prints only the bytes; leave out --raw or --json');
  }
  if (flags['siblings'] === true) return runSiblings(context, key, flags['local'] === true);
  const words = flags['local'] === true ? ['KVD.LOCAL', 'GET', key] : ['GET', key];
  const value = await context.connection.command(...words).catch((error: unknown) => error as Error);
  if (value instanceof Error) {
    const isCollection = value.message.includes('WRONGTYPE') && flags['local'] !== true && flags['raw'] !== true;
    if (isCollection) return runCollection(context, key);
    throw value;
  }
  if (value === null) return notFound(context, key);
  if (!Buffer.isBuffer(value)) throw new CliError('CLI_BAD_REPLY', 'the answer to GET is not a string');
  const { terminal } = context;
  if (flags['raw'] === true && terminal.outRaw !== undefined) {
    terminal.outRaw(value);
    return EXIT_CODES.ok;
  }
  if (context.json || terminal.outBytes === undefined) {
    print(context, { key, found: true, ...jsonBytes(value) }, [value.toString('utf8')]);
  } else terminal.outBytes(value);
  return EXIT_CODES.ok;
}

/** For each type, the command that reads the whole collection. */
const ALL_OF: Readonly<Record<string, readonly [command: string, ...options: string[]]>> = {
  hash: ['HGETALL'],
  set: ['SMEMBERS'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
  list: ['LRANGE', '0', '-1'],
  stream: ['XRANGE', '-', '+'],
};

/** Prints a line for each field, member, element or stream entry. */
async function runCollection(context: CommandContext, key: string): Promise<number> {
  const type = textOf(await context.connection.command('TYPE', key));
  if (type === 'ReJSON-RL') return runDocument(context, key);
  if (type === 'none') return notFound(context, key);
  const [command, ...options] = ALL_OF[type] ?? [];
  if (command === undefined) throw new CliError('CLI_COMMAND_FAILED', `'${key}' is a ${type} now; try again`);
  const items = rowsOf(await context.connection.command(command, key, ...options));
  const value = items.map((item) => (item.length === 1 ? item[0] : item)).map(jsonReply);
  print(
    context,
    { key, found: true, type, value },
    formatTable(items.map((item) => item.map((cell) => replyText(cell, shown)))),
  );
  return EXIT_CODES.ok;
}

async function runDocument(context: CommandContext, key: string): Promise<number> {
  const text = await context.connection.command('JSON.GET', key);
  if (text === null) return notFound(context, key);
  print(context, { key, found: true, type: 'ReJSON-RL', value: textOf(text) }, [textOf(text)]);
  return EXIT_CODES.ok;
}

/** Returns one row for each element: a field and its value, a member and its score, or an entry's id and fields. */
function rowsOf(reply: Reply): readonly (readonly unknown[])[] {
  const rows: readonly unknown[] = Array.isArray(reply) ? reply : pairsOf(reply as object);
  return rows.map((row) => [row].flat(2).map((cell) => (Buffer.isBuffer(cell) ? cell : String(cell))));
}

async function runSiblings(command: CommandContext, key: string, local: boolean): Promise<number> {
  if (local) throw new CliError('CLI_BAD_USAGE', '--local reads one copy; leave out --siblings or --local');
  const { context, values, incomplete } = await command.connection.kvd.get(key);
  if (incomplete) {
    if (command.json) print(command, { key, incomplete, context, values }, []);
    const advice = `to add a sibling: kvctl put ${quoted(key)} VALUE --context ${context}`;
    command.terminal.err(`kvctl: no owner or copy of '${key}' can be reached, so it may exist; ${advice}`);
    return EXIT_CODES.failed;
  }
  if (values.length === 0) return notFound(command, key, { context });
  const lines = values.map((value, i) => `value ${i + 1}  ${printable(value.toString('utf8'))}`);
  const advice = values.length === 1 ? [] : [`to resolve them: kvctl put ${quoted(key)} VALUE --context ${context}`];
  print(command, { key, found: true, context, values: values.map(jsonBytes) }, [
    ...lines,
    `context  ${context}`,
    ...advice,
  ]);
  return EXIT_CODES.ok;
}

/** Quotes the word for a shell. */
function quoted(word: string): string {
  return /^[\w./:@{}-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Prints to stderr, so that `$(kvctl get k)` stays empty. */
export function notFound(context: CommandContext, key: string, more: object = {}): number {
  if (context.json) print(context, { key, found: false, ...more }, []);
  else context.terminal.err(`kvctl: there is no key '${key}'`);
  return EXIT_CODES.notFound;
}
