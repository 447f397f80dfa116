/** `kvd db dump DIR`: the entries in key order, as they come, however many they are. */
import type { Buffer } from 'node:buffer';
import { type DescribedEntry, describeEntry, type DescribedValue } from '@kvd/node/engine';
import { prefixEnd } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { jsonBytes, jsonBytesAs } from '../../output.ts';
import { escapeBytes, unescapeBytes } from './bytes.ts';
import { type DatabaseContext, findDatabase, withDatabase } from './database.ts';

interface DumpOptions {
  readonly prefix: Buffer;
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly decode: boolean;
}

/** Lines for one write to the output. */
const LINES_PER_WRITE = 200;

export async function runDump(context: DatabaseContext): Promise<number> {
  const { flags, directory, extensions } = context;
  const options = {
    prefix: unescapeBytes(String(flags['prefix'] ?? '')),
    limit: limitOf(flags['limit']),
    keysOnly: flags['keysOnly'] === true,
    decode: flags['decode'] === true,
  };
  await withDatabase(findDatabase(directory), { extensions, options: { readOnly: true } }, async (engine) => {
    const { prefix, limit, keysOnly, decode } = options;
    const end = prefixEnd(prefix);
    const range = { ...(prefix.length > 0 && { gte: prefix }), ...(end !== undefined && { lt: end }) };
    const lineOf = lineMaker(options, context.json);
    const entries = engine.iterate({ ...range, limit, values: decode || !keysOnly });
    await writeLines(entries, lineOf, context.terminal);
  });
  return EXIT_CODES.ok;
}

/** Stops when the reader goes away, as `head` does. */
async function writeLines(
  entries: AsyncIterable<[Buffer, Buffer]>,
  lineOf: (key: Buffer, value: Buffer) => string,
  terminal: DatabaseContext['terminal'],
): Promise<void> {
  let lines: string[] = [];
  for await (const [key, value] of entries) {
    lines.push(lineOf(key, value));
    if (lines.length < LINES_PER_WRITE) continue;
    terminal.out(lines.join('\n'));
    lines = [];
    // Wait one turn, in which the system can report a broken pipe.
    await terminal.drained?.();
    await new Promise((resolve) => setImmediate(resolve));
    if (terminal.isGone === true) return;
  }
  if (lines.length > 0) terminal.out(lines.join('\n'));
}

function lineMaker(options: DumpOptions, json: boolean): (key: Buffer, value: Buffer) => string {
  if (options.decode) return (key, value) => decodedLine(key, value, options, json);
  const { keysOnly } = options;
  if (json) return (key, value) => JSON.stringify({ ...jsonBytesAs('key', key), ...(!keysOnly && jsonBytes(value)) });
  return keysOnly ? (key) => escapeBytes(key) : (key, value) => `${escapeBytes(key)}\t${escapeBytes(value)}`;
}

/** An entry that cannot be decoded is shown raw: an inspection tool must not stop at the damage it is meant to show. */
function decodedLine(key: Buffer, value: Buffer, { keysOnly }: DumpOptions, json: boolean): string {
  const { entry, problem } = attempt(key, value);
  if (entry === undefined) {
    return json ? JSON.stringify({ ...jsonBytesAs('key', key), problem }) : `?\t${escapeBytes(key)}\t${problem}`;
  }
  const { family, slot, database, generation, subkey, target, values } = entry;
  const place = { family, slot, database, generation };
  const held = keysOnly ? undefined : (values?.map(valueJson) ?? escapeBytes(value));
  if (json)
    return JSON.stringify({ ...place, ...jsonBytesAs('key', entry.key), ...subkeyJson(subkey), target, values: held });
  const where = `${family} slot=${slot ?? 'node'} db=${database ?? '-'} gen=${generation ?? '-'}${target === undefined ? '' : ` for=${target}`}`;
  const name =
    subkey === undefined || subkey.length === 0
      ? escapeBytes(entry.key)
      : `${escapeBytes(entry.key)} ${escapeBytes(subkey)}`;
  if (keysOnly) return `${where}\t${name}`;
  return `${where}\t${name}\t${values?.map(valueText).join(' | ') ?? escapeBytes(value)}`;
}

function attempt(key: Buffer, value: Buffer): { readonly entry: DescribedEntry | undefined; readonly problem: string } {
  try {
    return { entry: describeEntry(key, value), problem: 'not a key of a node' };
  } catch (error) {
    return { entry: undefined, problem: (error as Error).message };
  }
}

function valueText({ dot, writtenMs, tombstone, delta, expiresMs, bytes }: DescribedValue): string {
  const what = tombstone ? '(deleted)' : bytes === undefined ? '(expired)' : escapeBytes(bytes);
  const expires = expiresMs === undefined ? '' : ` expires=${new Date(expiresMs).toISOString()}`;
  return `${what} by=${dot} at=${new Date(writtenMs).toISOString()}${delta ? ' delta' : ''}${expires}`;
}

function valueJson({ bytes, ...value }: DescribedValue): unknown {
  return { ...value, ...(bytes !== undefined && jsonBytes(bytes)) };
}

function subkeyJson(subkey: Buffer | undefined): object {
  return subkey === undefined || subkey.length === 0 ? {} : { subkey: escapeBytes(subkey) };
}

function limitOf(typed: unknown): number {
  if (typed === undefined) return Number.MAX_SAFE_INTEGER;
  const limit = /^\d+$/.test(String(typed)) ? Number(typed) : Number.NaN;
  if (Number.isSafeInteger(limit) && limit >= 1) return limit;
  throw new CliError('CLI_BAD_USAGE', `--limit is '${String(typed)}': it must be a whole number of at least 1`);
}
