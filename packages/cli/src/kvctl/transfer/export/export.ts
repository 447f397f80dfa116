/** `kvctl export`: the keys of a cluster as Redis commands, or as lines of JSON. */
import { commandsToAdd, textOfScore, stringCommands } from '@kvd/node/internal';
import { EXIT_CODES } from '../../../exit-codes.ts';
import { jsonBytesAs, printable } from '../../../output.ts';
import type { Terminal } from '../../../terminal.ts';
import type { ConnectionTarget } from '../../connection.ts';
import { encodeCommand } from '../channel.ts';
import { ALL_DATABASES, ClusterClient } from '../cluster-client.ts';
import { readKey, type StoredKey, scanCluster } from '../reading/cluster-reader.ts';
import { Job } from '../job.ts';
import { batchesOf, type Element, idOf, type KeyName } from '../key-data.ts';
import { listLibraries } from '../libraries.ts';
import { VALUE_BYTES_MAX } from '../writing/large-strings.ts';
import { findMarker, incompleteKeyLine, isMarker } from '../writing/loading-marker.ts';
import { jsonOfStream } from '../streams.ts';

export interface ExportOptions {
  readonly target: ConnectionTarget;
  readonly format: 'resp' | 'ndjson';
  /** Undefined: all. */
  readonly database: number | undefined;
  readonly pattern: string | undefined;
  readonly json: boolean;
}

/** Keys whose first pages are read side by side. */
const READ_AHEAD_KEYS = 64;
/** The default of `max-value-bytes`. */
const STRING_PART_BYTES = 8 * 1024 * 1024;

export async function runExport(options: ExportOptions, terminal: Terminal): Promise<number> {
  const client = await ClusterClient.open(options.target);
  const job = new Job(terminal, 'the export is incomplete');
  const databases = options.database === undefined ? ALL_DATABASES : [options.database];
  const encode = options.format === 'resp' ? respEncoder() : encodeJson;
  let exported = 0;
  const partial = new Set<string>();
  const notePartial = (name: KeyName): void => {
    if (!options.json && !partial.has(idOf(name))) terminal.err(incompleteKeyLine(name));
    partial.add(idOf(name));
  };
  const read = async (name: KeyName): Promise<StoredKey | undefined> => {
    const stored = await readKey(client, name);
    if (stored !== undefined && isMarker(name.key)) {
      // The marked key may not exist yet.
      for await (const page of stored.pages()) for (const { value } of page) notePartial({ ...name, key: value });
      return undefined;
    }
    const isCollection = stored !== undefined && stored.type !== 'string';
    if (isCollection && (await client.read(name.database, (channel) => findMarker(channel, name.key))))
      notePartial(name);
    return stored;
  };
  try {
    if (options.database === undefined && (options.pattern ?? '*') === '*')
      await exportLibraries(client, options, terminal);
    job.begin(terminal.isWatched ? await client.keyCount(databases) : 0, 'keys exported');
    for await (const page of scanCluster(client, databases, options.pattern)) {
      for (const names of batchesOf(page, READ_AHEAD_KEYS)) {
        for (const stored of await Promise.all(names.map(read))) {
          for await (const bytes of stored === undefined ? [] : encode(stored)) {
            terminal.outRaw?.(bytes);
            await terminal.drained?.();
            if (terminal.isGone) return EXIT_CODES.failed;
            job.advance(0);
          }
          if (stored !== undefined) exported++;
          job.advance(1);
        }
      }
    }
  } finally {
    job.end();
    client.close();
  }
  const incomplete = partial.size;
  const isUnmatched = exported === 0 && options.pattern !== undefined && options.pattern !== '*';
  if (isUnmatched && !options.json)
    terminal.err(printable(`no key matches '${options.pattern}'; a prefix needs * at its end`));
  terminal.err(
    options.json ? JSON.stringify({ exported, ...(incomplete > 0 && { incomplete }) }) : `exported ${exported} keys`,
  );
  return incomplete === 0 && !isUnmatched ? EXIT_CODES.ok : EXIT_CODES.failed;
}

async function exportLibraries(
  client: ClusterClient,
  { format, json }: ExportOptions,
  terminal: Terminal,
): Promise<void> {
  const libraries = await listLibraries(client);
  const warn = (why: string): void => {
    const warning = `function libraries are left out: ${why}`;
    terminal.err(json ? JSON.stringify({ warning }) : printable(`warning: ${warning}`));
  };
  if (typeof libraries === 'string') warn(libraries);
  else if (format === 'ndjson' && libraries.length > 0) warn('only --format resp has them');
  else for (const { code } of libraries) terminal.outRaw?.(encodeCommand(['FUNCTION', 'LOAD', 'REPLACE', code]));
}

/** The commands replace each key, so loading them twice does no harm. */
function respEncoder(): (stored: StoredKey) => AsyncGenerator<Buffer> {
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
async function* encodeJson({ database, key, type, expiresAtMs, pages }: StoredKey): AsyncGenerator<Buffer> {
  let isContinued = false;
  for await (const page of type === 'string' ? withinLines(pages()) : pages()) {
    const head = { database, ...jsonBytesAs('key', key), type, expiresAtMs, ...(isContinued && { continued: true }) };
    const elements = page.map((element) => jsonOfElement(type, element));
    yield Buffer.from(`${JSON.stringify({ ...head, ...(type === 'string' ? elements[0] : { elements }) })}\n`);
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
