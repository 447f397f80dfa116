/** Pages of key names and of values. The first page has the cursor '0', and the last one has no `next`. */
import { textOf } from '../kvctl/replies.ts';
import { bytesOf, preview, PREVIEW_BYTES, shown } from '../byte-text.ts';
import type { Call } from './call.ts';
import { replyText } from '../kvctl/commands/explain.ts';

const PAGE_ROWS = 50;
const PAGE_BYTES = 16 * 1024;
/** A search for a rare pattern returns after this time, and the user can continue it. */
const SEARCH_MS = 1000;
const SCAN_COUNT_MAX = 1000;

/** A cursor with what was found, or a stream entry's ID with its fields. */
type Headed = readonly [Buffer, readonly Buffer[]];

export interface Page {
  readonly rows: readonly (readonly string[])[];
  readonly next: string | undefined;
}

interface TypeReader {
  readonly sizeCommand: string;
  readonly columns: readonly string[];
  page(call: Call, key: Buffer, size: number): Promise<Page>;
}

const READERS: Readonly<Record<string, TypeReader>> = {
  string: { sizeCommand: 'STRLEN', columns: [], page: stringPage },
  hash: { sizeCommand: 'HLEN', columns: ['Field', 'Value'], page: (call, key) => scanPage(call, key, 'HSCAN') },
  set: { sizeCommand: 'SCARD', columns: ['Member'], page: (call, key) => scanPage(call, key, 'SSCAN') },
  list: { sizeCommand: 'LLEN', columns: ['Index', 'Element'], page: listPage },
  zset: { sizeCommand: 'ZCARD', columns: ['Score', 'Member'], page: sortedSetPage },
  stream: { sizeCommand: 'XLEN', columns: ['ID', 'Fields'], page: streamPage },
};

export async function search({ connection, input }: Call) {
  const endMs = performance.now() + SEARCH_MS;
  const keys = new Set<string>();
  let cursor = input.text('cursor', '0');
  let count = PAGE_ROWS;
  do {
    const [next, found] = await scan(connection, ['SCAN', cursor, 'MATCH', input.bytes('pattern')], count);
    for (const key of found) keys.add(shown(key));
    cursor = String(next);
    count = Math.min(2 * count, SCAN_COUNT_MAX);
  } while (cursor !== '0' && keys.size < PAGE_ROWS && performance.now() < endMs);
  return { keys: [...keys].sort(), next: cursor === '0' ? undefined : cursor };
}

async function scan(connection: Call['connection'], args: (string | Buffer)[], count: number): Promise<Headed> {
  return (await connection.command(...args, 'COUNT', `${count}`)) as Headed;
}

export async function value(call: Call) {
  const { connection, input } = call;
  const key = input.bytes('key');
  const type = textOf(await connection.command('TYPE', key));
  const reader = READERS[type];
  if (reader === undefined) return { type, size: 0, ttlMs: -1, columns: [], rows: [], next: undefined };
  const size = Number(await connection.command(reader.sizeCommand, key));
  const ttlMs = Number(await connection.command('PTTL', key));
  return { type, size, ttlMs, columns: reader.columns, ...(await reader.page(call, key, size)) };
}

function range({ input }: Call, { length, size }: { readonly length: number; readonly size: number }) {
  const from = input.integer('cursor');
  const end = from + length;
  return { from, bounds: [`${from}`, `${end - 1}`], next: end < size ? `${end}` : undefined };
}

async function stringPage(call: Call, key: Buffer, size: number): Promise<Page> {
  const { bounds, next } = range(call, { length: PAGE_BYTES, size });
  return { rows: [[shown((await call.connection.command('GETRANGE', key, ...bounds)) as Buffer, '\n\t')]], next };
}

async function listPage(call: Call, key: Buffer, size: number): Promise<Page> {
  const { from, bounds, next } = range(call, { length: PAGE_ROWS, size });
  const elements = (await call.connection.command('LRANGE', key, ...bounds)) as readonly Buffer[];
  return { rows: elements.map((element, i) => [`${from + i}`, preview(element)]), next };
}

async function sortedSetPage(call: Call, key: Buffer, size: number): Promise<Page> {
  const { bounds, next } = range(call, { length: PAGE_ROWS, size });
  const members = (await call.connection.command('ZRANGE', key, ...bounds, 'WITHSCORES')) as readonly [
    Buffer,
    number,
  ][];
  return { rows: members.map(([member, score]) => [`${score}`, preview(member)]), next };
}

async function scanPage({ connection, input }: Call, key: Buffer, command: 'HSCAN' | 'SSCAN'): Promise<Page> {
  const [cursor, found] = await scan(connection, [command, key, input.text('cursor', '0')], PAGE_ROWS);
  return {
    rows: command === 'HSCAN' ? pairs(found) : found.map((member) => [preview(member)]),
    next: `${cursor}` === '0' ? undefined : `${cursor}`,
  };
}

async function streamPage({ connection, input }: Call, key: Buffer): Promise<Page> {
  const entries = (await connection.command(
    'XRANGE',
    key,
    input.text('cursor', '0'),
    '+',
    'COUNT',
    `${PAGE_ROWS + 1}`,
  )) as readonly Headed[];
  const lines = (fields: readonly Buffer[]) => pairs(fields).map((pair) => pair.join(': '));
  return {
    rows: entries.slice(0, PAGE_ROWS).map(([id, fields]) => [`${id}`, lines(fields).join('\n')]),
    next: entries[PAGE_ROWS]?.[0].toString(),
  };
}

function pairs(flat: readonly Buffer[]): readonly string[][] {
  return flat.flatMap((_, i) => (i % 2 === 0 ? [flat.slice(i, i + 2).map(preview)] : []));
}

/** Runs one command on a key behind KVD.EXPLAIN. */
export async function trace({ connection, input }: Call) {
  const args = [...input.text('args', '').matchAll(/"([^"]*)"(?!\S)|\S+/g)].map(([word, quoted]) =>
    bytesOf(quoted ?? word),
  );
  const key = input.bytes('key');
  const explanation = await connection.kvd.explain(input.text('command').trim(), key, ...args);
  // The client decodes each request's key as UTF-8.
  const requests = explanation.requests.map((request) => {
    const bytes = [key, ...args].find((each) => String(each) === request.key);
    return bytes === undefined ? request : { ...request, key: shown(bytes) };
  });
  const reply = replyText(explanation.reply, preview);
  return {
    ...explanation,
    requests,
    reply: reply.length > PREVIEW_BYTES ? `${reply.slice(0, PREVIEW_BYTES)}…` : reply,
  };
}
