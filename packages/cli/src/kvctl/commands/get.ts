import { Buffer } from 'node:buffer';
import { shown } from '../../byte-text.ts';
import type { Flags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable, jsonBytes, printable } from '../../output.ts';
import type { Terminal } from '../../terminal.ts';
import type { Connection, Reply } from '../connection.ts';
import { type CommandContext, numberFlag, type Output, print, warn } from '../context.ts';
import { textOf } from '../replies.ts';
import { pairsOf } from '../reply-decoder.ts';
import { jsonReply, replyText } from './explain.ts';

const QUORUM_MAX = 255;

/** `kvctl get KEY… [--local] [--r N] [--siblings] [--raw]`. The exit code is that of the first key that is not shown. */
export async function runGet(context: CommandContext, keys: readonly string[], flags: Flags): Promise<number> {
  if (flags['raw'] === true && (context.json || keys.length > 1)) {
    const other = context.json ? '--json' : 'all keys but one';
    throw new CliError('CLI_BAD_USAGE', `--raw prints only the bytes; leave out --raw or ${other}`);
  }
  if (flags['local'] === true && (flags['siblings'] === true || flags['r'] !== undefined)) {
    const other = flags['r'] === undefined ? '--siblings' : '--r';
    throw new CliError('CLI_BAD_USAGE', `--local reads one copy; leave out ${other} or --local`);
  }
  const r = flags['r'] === undefined ? undefined : numberFlag(flags, 'r', 1, QUORUM_MAX);
  const before = flags['local'] === true ? ['KVD.LOCAL'] : r === undefined ? [] : ['KVD.WITH', 'R', `${r}`];
  const read: Reading['read'] = (...words) => context.connection.command(...before, ...words);
  let exitCode: number = EXIT_CODES.ok;
  for (const key of keys) {
    const terminal = keys.length === 1 || context.json ? context.terminal : labelled(context.terminal, key);
    const reading = { ...context, terminal, read };
    const code = await (flags['siblings'] === true ? runSiblings(reading, key) : runValue(reading, key, flags));
    if (exitCode === EXIT_CODES.ok) exitCode = code;
  }
  return exitCode;
}

interface Reading extends Output {
  /** Sends a command with the quorum that the flags ask for. */
  readonly read: Connection['command'];
}

/** Begins each line of output with the key and a tab. A value is escaped, so that it stays on its line. */
function labelled(terminal: Terminal, key: string): Terminal {
  const out = (line: string): void => terminal.out(`${shown(Buffer.from(key))}\t${line}`);
  return {
    exitCode: EXIT_CODES.ok,
    out,
    outBytes: (bytes) => out(shown(Buffer.from(bytes))),
    err: (line) => terminal.err(line),
  };
}

/** Warns if KVD.GET shows more than GET. It may be refused, as in a consistent database, which has no siblings. */
async function noteSiblings(context: Reading, key: string, isFound: boolean): Promise<void> {
  const reply = await context.read('KVD.GET', key).catch(() => undefined);
  const count = Array.isArray(reply) && Array.isArray(reply[1]) ? reply[1].length : 0;
  if (count <= (isFound ? 1 : 0)) return;
  const state = isFound
    ? `has ${count} siblings, and this is the latest`
    : 'was deleted or has expired, but a concurrent write remains as a sibling';
  warn(context, printable(`'${key}' ${state}; "kvctl get ${quoted(key)} --siblings" shows all`));
}

async function runValue(context: Reading, key: string, flags: Flags): Promise<number> {
  const value = await context.read('GET', key).catch((error: unknown) => error as Error);
  if (value instanceof Error) {
    const isCollection = value.message.includes('WRONGTYPE') && flags['local'] !== true && flags['raw'] !== true;
    if (isCollection) return runCollection(context, key);
    throw value;
  }
  await noteSiblings(context, key, value !== null);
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
async function runCollection(context: Reading, key: string): Promise<number> {
  const type = textOf(await context.read('TYPE', key));
  if (type === 'ReJSON-RL') return runDocument(context, key);
  if (type === 'none') return notFound(context, key);
  const [command, ...options] = ALL_OF[type] ?? [];
  if (command === undefined) throw new CliError('CLI_COMMAND_FAILED', `'${key}' is a ${type} now; try again`);
  const items = rowsOf(await context.read(command, key, ...options));
  const value = items.map((item) => (item.length === 1 ? item[0] : item)).map(jsonReply);
  print(
    context,
    { key, found: true, type, value },
    formatTable(items.map((item) => item.map((cell) => replyText(cell, shown)))),
  );
  return EXIT_CODES.ok;
}

async function runDocument(context: Reading, key: string): Promise<number> {
  const text = await context.read('JSON.GET', key);
  if (text === null) return notFound(context, key);
  print(context, { key, found: true, type: 'ReJSON-RL', value: textOf(text) }, [textOf(text)]);
  return EXIT_CODES.ok;
}

/** Returns one row for each element: a field and its value, a member and its score, or an entry's id and fields. */
function rowsOf(reply: Reply): readonly (readonly unknown[])[] {
  const rows: readonly unknown[] = Array.isArray(reply) ? reply : pairsOf(reply as object);
  return rows.map((row) => [row].flat(2).map((cell) => (Buffer.isBuffer(cell) ? cell : String(cell))));
}

async function runSiblings(command: Reading, key: string): Promise<number> {
  const reply = await command.read('KVD.GET', key);
  if (!Array.isArray(reply) || !Array.isArray(reply[1]))
    throw new CliError('CLI_BAD_REPLY', 'the answer to KVD.GET is not a context and values');
  const [context, values] = [textOf(reply[0]), reply[1] as readonly Buffer[]];
  const incomplete = context === 'incomplete';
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
export function notFound(context: Output, key: string, more: object = {}): number {
  if (context.json) print(context, { key, found: false, ...more }, []);
  else context.terminal.err(`kvctl: there is no key '${key}'`);
  return EXIT_CODES.notFound;
}
