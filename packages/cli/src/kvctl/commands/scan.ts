/** `kvctl scan [PATTERN]`: keys of the whole cluster, printed as they come. */
import { Buffer } from 'node:buffer';
import { shown } from '../../byte-text.ts';
import type { Flags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { jsonBytesAs, printable } from '../../output.ts';
import type { Reply } from '../connection.ts';
import { type CommandContext, type KvctlBuilder, numberFlag, print } from '../context.ts';
import { textOf } from '../replies.ts';

const COUNT_MAX = 10_000;

export function addScan({ add, run }: KvctlBuilder): void {
  const scan = add('scan [pattern]', 'list the keys of the whole cluster', [
    'kvctl scan',
    "kvctl scan 'user:*' --limit 10",
    "kvctl scan 'user:*' | wc -l",
  ])
    .option('--count <number>', 'keys to examine in each request (default: 500)')
    .option('--type <type>', 'only keys of this type, such as string')
    .option('--limit <number>', 'stop after this many keys');
  scan.action((pattern: string | undefined) => run(scan, (context, flags) => runScan(context, pattern, flags)));
}

/** A key may come twice when the cluster changes meanwhile; none that is there throughout is left out. */
async function runScan(context: CommandContext, pattern: string | undefined, flags: Flags): Promise<void> {
  let left = flags['limit'] === undefined ? Infinity : numberFlag(flags, 'limit', 1, Number.MAX_SAFE_INTEGER);
  const count = numberFlag(flags, 'count', 500, COUNT_MAX);
  const match = pattern === undefined ? [] : ['MATCH', pattern];
  const ofType = flags['type'] === undefined ? [] : ['TYPE', String(flags['type'])];
  for await (const keys of scanPages(context, [...match, 'COUNT', String(count), ...ofType])) {
    for (const key of keys.slice(0, left)) printKey(context, key);
    left -= keys.length;
    if (left <= 0) return;
  }
}

/** Runs SCAN with the options until the cursor ends, or nobody reads the output any more. */
export async function* scanPages(
  context: CommandContext,
  options: readonly string[],
): AsyncGenerator<readonly Buffer[]> {
  let cursor = '0';
  do {
    const page = pageOf(await context.connection.command('SCAN', cursor, ...options));
    yield page.keys;
    cursor = page.cursor;
  } while (cursor !== '0' && context.terminal.isGone !== true);
}

function pageOf(reply: Reply): { readonly cursor: string; readonly keys: readonly Buffer[] } {
  if (!Array.isArray(reply) || !Array.isArray(reply[1]) || !reply[1].every((key) => Buffer.isBuffer(key))) {
    throw new CliError('CLI_BAD_REPLY', 'the answer to SCAN is not a cursor and keys');
  }
  return { cursor: textOf(reply[0]), keys: reply[1] };
}

function printKey(context: CommandContext, key: Buffer): void {
  const text = printable(key.toString('utf8'));
  // Scripts pass these lines to other commands, so text is escaped only if it cannot be printed exactly.
  print(context, jsonBytesAs('key', key), [key.equals(Buffer.from(text)) ? text : shown(key)]);
}
