/**
 * Keys as Redis commands, or as lines of JSON. Both formats mark their start and their end, so that an import can tell a
 * complete export from a truncated one.
 */
import { commandsToAdd, textOfScore, stringCommands } from '@kvd/node/internal';
import type { RdbLibrary } from '@kvd/node/rdb';
import { jsonBytesAs } from '../../../output.ts';
import { encodeCommand } from '../channel.ts';
import { RESP_MARKS } from '../import/files/pieces.ts';
import type { StoredKey } from '../reading/cluster-reader.ts';
import { DELETED_SIBLING, type Element, type Sibling } from '../key-data.ts';
import { VALUE_BYTES_MAX } from '../writing/large-strings.ts';
import { loadCommand } from '../writing/siblings.ts';
import { jsonOfStream } from '../streams.ts';

export interface KeyToExport extends StoredKey {
  /** Set for a string with several values, the oldest first. The pages have the one that GET returns, if there is one. */
  readonly siblings?: readonly Sibling[];
}

/** The default of `max-value-bytes`. */
const STRING_PART_BYTES = 8 * 1024 * 1024;

/** The marks are ECHO commands, which change nothing in a server. An export without data has none. */
export async function* asResp(
  keys: AsyncIterable<KeyToExport>,
  libraries: readonly RdbLibrary[],
): AsyncGenerator<Buffer> {
  let isStarted = false;
  for await (const chunk of commandsOf(keys, libraries)) {
    if (!isStarted) yield encodeCommand(['ECHO', RESP_MARKS.start]);
    isStarted = true;
    yield chunk;
  }
  if (isStarted) yield encodeCommand(['ECHO', RESP_MARKS.end]);
}

/** The marks and the libraries are fields of the first and the last line, so that every line is a key. */
export async function* asJsonLines(
  keys: AsyncIterable<KeyToExport>,
  libraries: readonly RdbLibrary[],
): AsyncGenerator<Buffer> {
  const codes = libraries.map(({ code }) => jsonBytesAs('code', code));
  const start = { first: true, ...(codes.length > 0 && { libraries: codes }) };
  let held: object | undefined;
  for await (const key of keys)
    for await (const line of linesOf(key)) {
      if (held !== undefined) yield Buffer.from(`${JSON.stringify(held)}\n`);
      held = held === undefined ? { ...line, ...start } : line;
    }
  if (held !== undefined) yield Buffer.from(`${JSON.stringify({ ...held, last: true })}\n`);
}

/**
 * The commands replace each key, so loading them twice does no harm. Siblings follow the value that GET returns, in a
 * command that only kvd knows. Redis then stores that value, and reports an error for the siblings.
 */
async function* commandsOf(keys: AsyncIterable<KeyToExport>, libraries: readonly RdbLibrary[]): AsyncGenerator<Buffer> {
  for (const { code } of libraries) yield encodeCommand(['FUNCTION', 'LOAD', 'REPLACE', code]);
  let selected = 0;
  for await (const { database, key, type, expiresAtMs, pages, siblings } of keys) {
    if (database !== selected) yield encodeCommand(['SELECT', String(database)]);
    selected = database;
    if (type !== 'string' || siblings !== undefined) yield encodeCommand(['DEL', key]);
    for await (const page of pages()) {
      const { value } = page[0] as Element;
      if (type !== 'string' || value.length <= STRING_PART_BYTES)
        yield Buffer.concat(commandsToAdd(key, type, page).map(encodeCommand));
      else
        for (const command of [['DEL', key], ...stringCommands(key, value, STRING_PART_BYTES)])
          yield encodeCommand(command);
    }
    if (expiresAtMs !== undefined) yield encodeCommand(['PEXPIREAT', key, String(expiresAtMs)]);
    if (siblings !== undefined) yield encodeCommand(loadCommand(key, siblings, 'REPLACE'));
  }
}

/** A large collection takes consecutive lines, so that no reader needs it in memory. */
async function* linesOf({ database, key, type, expiresAtMs, pages, siblings }: KeyToExport): AsyncGenerator<object> {
  if (siblings !== undefined) {
    const [[shown] = []] = await Array.fromAsync(pages());
    const head = { database, ...jsonBytesAs('key', key), type, expiresAtMs };
    return yield { ...head, ...(shown && jsonBytesAs('value', shown.value)), siblings: siblings.map(jsonOfSibling) };
  }
  let isContinued = false;
  for await (const page of type === 'string' ? withinLines(pages()) : pages()) {
    const head = { database, ...jsonBytesAs('key', key), type, expiresAtMs, ...(isContinued && { continued: true }) };
    const elements = page.map((element) => jsonOfElement(type, element));
    yield { ...head, ...(type === 'string' || type === 'json' ? elements[0] : { elements }) };
    isContinued = true;
  }
}

/** Cuts a string that no JSON text could hold. */
async function* withinLines(pages: AsyncIterable<readonly Element[]>): AsyncGenerator<readonly Element[]> {
  for await (const page of pages) {
    const { name, value } = page[0] as Element;
    if (value.length <= VALUE_BYTES_MAX) yield page;
    else
      for (let at = 0; at < value.length; at += STRING_PART_BYTES)
        yield [{ name, value: value.subarray(at, at + STRING_PART_BYTES) }];
  }
}

function jsonOfSibling({ value, expiresAtMs }: Sibling): object {
  return expiresAtMs === DELETED_SIBLING.expiresAtMs
    ? { deleted: true }
    : { ...jsonBytesAs('value', value), expiresAtMs };
}

function jsonOfElement(type: StoredKey['type'], { name, value, score = 0, expiresAtMs }: Element): object {
  if (type === 'hash') return { ...jsonBytesAs('field', name), ...jsonBytesAs('value', value), expiresAtMs };
  if (type === 'stream') return jsonOfStream({ name, value });
  if (type === 'set') return jsonBytesAs('member', name);
  if (type === 'zset')
    return { ...jsonBytesAs('member', name), score: Number.isFinite(score) ? score : textOfScore(score) };
  return jsonBytesAs('value', value);
}
