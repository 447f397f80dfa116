/** What a key holds, in pages. The first page has the cursor '0', and the last one has no `next`. */
import { bytesOf, preview, PREVIEW_BYTES, shown } from '../byte-text.ts';
import { CliError } from '../errors.ts';
import type { Connection } from '../kvctl/connection.ts';
import { asResult } from '../kvctl/member-connections.ts';
import { textOf } from '../kvctl/replies.ts';
import type { Call } from './call.ts';
import { digestOf } from './versions.ts';
import { indentedJson } from './json-layout.ts';

const PAGE_ROWS = 50;
const PAGE_BYTES = 16 * 1024;
const JSON_BYTES_MAX = 256 * 1024;
const GROUPS_MAX = 200;

/** A cursor with what was found, or a stream entry's ID with its fields. */
type Headed = readonly [Buffer, readonly Buffer[]];

export interface Row {
  readonly cells: readonly string[];
  /** The last cell as indented JSON. */
  readonly json?: string | undefined;
  /** The field, member, index or ID by which an edit names the element. Undefined if it is too long to show. */
  readonly element?: string | undefined;
  /** Of the element's whole value. */
  readonly digest?: string;
  /** Of a hash field; negative without a deadline. */
  readonly ttlMs?: number | undefined;
}

export interface Page {
  readonly rows: readonly Row[];
  readonly next: string | undefined;
  /** The value has become too short for the cursor. */
  readonly isPastEnd?: boolean;
}

export interface KeyFacts {
  readonly type: string;
  /** The bytes of a string or JSON document, or the elements of a collection. */
  readonly size: number;
  /** Negative without a deadline. */
  readonly ttlMs: number;
}

interface TypeReader {
  readonly sizeCommand: string;
  readonly columns: readonly string[];
  page(call: Call, key: Buffer, size: number): Promise<Page>;
}

interface Value extends KeyFacts, Page, Pick<TypeReader, 'columns'> {
  /** The database refuses the writes of clients. */
  readonly isStandby?: boolean;
}

const READERS: Readonly<Record<string, TypeReader>> = {
  string: { sizeCommand: 'STRLEN', columns: [], page: stringPage },
  'ReJSON-RL': { sizeCommand: 'JSON.DEBUG MEMORY', columns: [], page: documentPage },
  hash: { sizeCommand: 'HLEN', columns: ['Field', 'Value'], page: hashPage },
  set: { sizeCommand: 'SCARD', columns: ['Member'], page: setPage },
  list: { sizeCommand: 'LLEN', columns: ['Index', 'Element'], page: listPage },
  zset: { sizeCommand: 'ZCARD', columns: ['Score', 'Member'], page: sortedSetPage },
  stream: { sizeCommand: 'XLEN', columns: ['ID', 'Fields'], page: streamPage },
};

/** The facts of several keys, or for each the reason why it cannot be read. */
export function describe({ connection, input }: Call): Promise<(KeyFacts | string)[]> {
  return Promise.all(
    input.texts('keys', PAGE_ROWS).map(async (key) => {
      const facts = await factsOf(connection, bytesOf(key)).catch(asResult);
      return facts instanceof CliError ? facts.message : facts;
    }),
  );
}

async function factsOf(connection: Connection, key: Buffer): Promise<KeyFacts> {
  const type = textOf(await connection.command('TYPE', key));
  const reader = READERS[type];
  if (reader === undefined) return { type, size: 0, ttlMs: -1 };
  const [size, ttlMs] = await Promise.all([
    connection.command(...reader.sizeCommand.split(' '), key),
    connection.command('PTTL', key),
  ]);
  return { type, size: Number(size), ttlMs: Number(ttlMs) };
}

export async function value(call: Call): Promise<Value> {
  const key = call.input.bytes('key');
  const facts = await factsOf(call.connection, key);
  const reader = READERS[facts.type];
  if (reader === undefined) return { ...facts, columns: [], rows: [], next: undefined };
  const page = await reader.page(call, key, facts.size);
  return { ...facts, columns: reader.columns, ...page, isStandby: await isStandby(call) };
}

/** False for a user who may not list the databases. The node refuses that user's edits itself. */
async function isStandby({ connection, input }: Call): Promise<boolean> {
  const listed: unknown = await connection.command('KVD.DATABASE', 'LIST').catch(asResult);
  return Array.isArray(listed) && listed[input.integer('database')]?.role !== undefined;
}

/** The consumer groups of a stream. */
export async function groups({ connection, input }: Call) {
  const all = (await connection.command('XINFO', 'GROUPS', input.bytes('key'))) as readonly unknown[];
  const listed = (all as readonly Readonly<Record<string, unknown>>[]).slice(0, GROUPS_MAX).map((group) => ({
    name: preview(group['name'] as Buffer),
    consumers: Number(group['consumers']),
    pending: Number(group['pending']),
    lastDeliveredId: String(group['last-delivered-id']),
    lag: group['lag'] === null ? undefined : Number(group['lag']),
  }));
  return { listed, total: all.length };
}

function range({ input }: Call, { length, size }: { readonly length: number; readonly size: number }) {
  const from = input.integer('cursor');
  const end = from + length;
  return {
    from,
    bounds: [`${from}`, `${end - 1}`],
    next: end < size ? `${end}` : undefined,
    isPastEnd: from > 0 && from >= size,
  };
}

function rowOf(cells: readonly Buffer[], { name, value }: { readonly name: Buffer; readonly value: Buffer }): Row {
  const last = cells.at(-1) as Buffer;
  return {
    cells: cells.map(preview),
    json: last.length > PREVIEW_BYTES ? undefined : indentedJson(last),
    element: name.length > PREVIEW_BYTES ? undefined : shown(name),
    digest: digestOf(value),
  };
}

async function stringPage(call: Call, key: Buffer, size: number): Promise<Page> {
  const { from, bounds, ...place } = range(call, { length: PAGE_BYTES, size });
  const isWhole = from === 0 && size <= JSON_BYTES_MAX;
  const bytes = (await call.connection.command(
    'GETRANGE',
    key,
    ...(isWhole ? ['0', `${JSON_BYTES_MAX}`] : bounds),
  )) as Buffer;
  const cells = [shown(bytes.subarray(0, PAGE_BYTES), '\n\t')];
  return { rows: [{ cells, json: isWhole ? indentedJson(bytes) : undefined }], ...place };
}

async function documentPage(call: Call, key: Buffer, size: number): Promise<Page> {
  const { from, next, isPastEnd } = range(call, { length: PAGE_BYTES, size });
  const text = ((await call.connection.command('JSON.GET', key)) ?? Buffer.alloc(0)) as Buffer;
  const json = from === 0 && text.length <= JSON_BYTES_MAX ? indentedJson(text) : undefined;
  return { rows: [{ cells: [shown(text.subarray(from, from + PAGE_BYTES))], json }], next, isPastEnd };
}

async function listPage(call: Call, key: Buffer, size: number): Promise<Page> {
  const { from, bounds, ...place } = range(call, { length: PAGE_ROWS, size });
  const elements = (await call.connection.command('LRANGE', key, ...bounds)) as readonly Buffer[];
  const rows = elements.map((value, i) => {
    const name = Buffer.from(`${from + i}`);
    return rowOf([name, value], { name, value });
  });
  return { rows, ...place };
}

async function sortedSetPage(call: Call, key: Buffer, size: number): Promise<Page> {
  const { bounds, next, isPastEnd } = range(call, { length: PAGE_ROWS, size });
  const members = (await call.connection.command('ZRANGE', key, ...bounds, 'WITHSCORES')) as [Buffer, number][];
  const rows = members.map(([name, score]) => {
    const value = Buffer.from(`${score}`);
    return rowOf([value, name], { name, value });
  });
  return { rows, next, isPastEnd };
}

async function scan({ connection, input }: Call, command: 'HSCAN' | 'SSCAN', key: Buffer) {
  const [cursor, found] = (await connection.command(
    command,
    key,
    input.text('cursor', '0'),
    'COUNT',
    `${PAGE_ROWS}`,
  )) as Headed;
  return { found, next: `${cursor}` === '0' ? undefined : `${cursor}` };
}

async function setPage(call: Call, key: Buffer): Promise<Page> {
  const { found, next } = await scan(call, 'SSCAN', key);
  return { rows: found.map((name) => rowOf([name], { name, value: name })), next };
}

async function hashPage(call: Call, key: Buffer): Promise<Page> {
  const { found, next } = await scan(call, 'HSCAN', key);
  const fields = pairs(found);
  if (fields.length === 0) return { rows: [], next };
  const names = fields.map(([name]) => name);
  const ttls = (await call.connection.command('HPTTL', key, 'FIELDS', `${names.length}`, ...names)) as number[];
  return {
    rows: fields.map(([name, value], i) => ({ ...rowOf([name, value], { name, value }), ttlMs: ttls[i] })),
    next,
  };
}

async function streamPage({ connection, input }: Call, key: Buffer): Promise<Page> {
  const from = input.text('cursor', '0');
  const entries = (await connection.command('XRANGE', key, from, '+', 'COUNT', `${PAGE_ROWS + 1}`)) as Headed[];
  const rows = entries.slice(0, PAGE_ROWS).map(([id, fields]) => {
    const lines = pairs(fields).map((pair) => pair.map(preview).join(': '));
    return { cells: [`${id}`, lines.join('\n')], element: `${id}`, digest: digestOf(id) };
  });
  return { rows, next: entries[PAGE_ROWS]?.[0].toString() };
}

function pairs(flat: readonly Buffer[]): readonly (readonly [Buffer, Buffer])[] {
  return flat.flatMap((first, i) => (i % 2 === 0 ? [[first, flat[i + 1] as Buffer] as const] : []));
}
