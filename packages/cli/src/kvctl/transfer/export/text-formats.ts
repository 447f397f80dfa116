/** Keys as Redis commands, or as lines of JSON. */
import { commandsToAdd, textOfScore, stringCommands } from '@kvd/node/internal';
import { jsonBytesAs } from '../../../output.ts';
import { encodeCommand } from '../channel.ts';
import type { StoredKey } from '../reading/cluster-reader.ts';
import type { Element } from '../key-data.ts';
import { VALUE_BYTES_MAX } from '../writing/large-strings.ts';
import { jsonOfStream } from '../streams.ts';

/** The default of `max-value-bytes`. */
const STRING_PART_BYTES = 8 * 1024 * 1024;

/** The commands replace each key, so loading them twice does no harm. */
export function respEncoder(): (stored: StoredKey) => AsyncGenerator<Buffer> {
  let selected = 0;
  return async function* ({ database, key, type, expiresAtMs, pages }) {
    if (database !== selected) yield encodeCommand(['SELECT', String(database)]);
    selected = database;
    if (type !== 'string') yield encodeCommand(['DEL', key]);
    for await (const page of pages()) {
      const { value } = page[0] as Element;
      if (type !== 'string' || value.length <= STRING_PART_BYTES)
        yield Buffer.concat(commandsToAdd(key, type, page).map(encodeCommand));
      else
        for (const command of [['DEL', key], ...stringCommands(key, value, STRING_PART_BYTES)])
          yield encodeCommand(command);
    }
    if (expiresAtMs !== undefined) yield encodeCommand(['PEXPIREAT', key, String(expiresAtMs)]);
  };
}

/** A large collection takes consecutive lines, so that no reader needs it in memory. */
export async function* encodeJson({ database, key, type, expiresAtMs, pages }: StoredKey): AsyncGenerator<Buffer> {
  let isContinued = false;
  for await (const page of type === 'string' ? withinLines(pages()) : pages()) {
    const head = { database, ...jsonBytesAs('key', key), type, expiresAtMs, ...(isContinued && { continued: true }) };
    const elements = page.map((element) => jsonOfElement(type, element));
    yield Buffer.from(
      `${JSON.stringify({ ...head, ...(type === 'string' || type === 'json' ? elements[0] : { elements }) })}\n`,
    );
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

function jsonOfElement(type: StoredKey['type'], { name, value, score = 0, expiresAtMs }: Element): object {
  if (type === 'hash') return { ...jsonBytesAs('field', name), ...jsonBytesAs('value', value), expiresAtMs };
  if (type === 'stream') return jsonOfStream({ name, value });
  if (type === 'set') return jsonBytesAs('member', name);
  if (type === 'zset')
    return { ...jsonBytesAs('member', name), score: Number.isFinite(score) ? score : textOfScore(score) };
  return jsonBytesAs('value', value);
}
