/** Reads the keys of a kvd cluster, a large collection page by page. Each request is retried on its own. */
import { CliError } from '../../errors.ts';
import type { Command } from './channel.ts';
import type { ClusterClient } from './cluster-client.ts';
import type { Element, KeyData, KeyName } from './key-data.ts';
import { streamPages } from './streams.ts';

export interface StoredKey extends Omit<KeyData, 'elements'> {
  /** Never yields an empty page. Ends early if the key is deleted or changes its type meanwhile. */
  pages(): AsyncGenerator<readonly Element[]>;
}

interface Page {
  readonly elements: readonly Element[];
  /** `0` after the last page. */
  readonly cursor: string;
}

type Ask = (command: Command) => Promise<unknown>;

const PAGE_KEYS = 500;
const PAGE_ELEMENTS = 500;
/** A node limits the bytes of a scan's page, but not those of a range. So a list's pages adapt to its items. */
const FIRST_PAGE_ITEMS = 100;
const LIST_PAGE_BYTES = 4 * 1024 * 1024;
const NOTHING = Buffer.alloc(0);
const END: Page = { elements: [], cursor: '0' };

/** Yields each key that exists throughout at least once. */
export async function* scanCluster(
  client: ClusterClient,
  databases: Iterable<number>,
  pattern?: string,
): AsyncGenerator<readonly KeyName[]> {
  const options = ['COUNT', String(PAGE_KEYS), ...(pattern === undefined ? [] : ['MATCH', pattern])];
  for (const database of databases) {
    let cursor = '0';
    do {
      const [next, keys] = (await client.command(database, ['SCAN', cursor, ...options])) as [Buffer, Buffer[]];
      if (keys.length > 0) yield keys.map((key) => ({ database, key }));
      cursor = String(next);
    } while (cursor !== '0');
  }
}

/** Reads the key's first page. Resolves with undefined if the key does not exist. */
export async function readKey(client: ClusterClient, { database, key }: KeyName): Promise<StoredKey | undefined> {
  const ask: Ask = (command) => client.command(database, command);
  for (;;) {
    const [type, atMs] = (await Promise.all([ask(['TYPE', key]), ask(['PEXPIRETIME', key])])) as [
      KeyData['type'] | 'none',
      number,
    ];
    if (type === 'none') return undefined;
    const expiresAtMs = atMs < 0 ? undefined : atMs;
    if (type === 'stream') return { database, key, type, expiresAtMs, pages: () => untilGone(streamPages(ask, key)) };
    const first = await readPage(ask, key, type, '0');
    if (first === undefined) continue;
    if (first.elements.length === 0 && first.cursor === '0') return undefined;
    const pages = async function* () {
      for (let page = first; ; page = (await readPage(ask, key, type, page.cursor)) ?? END) {
        if (page.elements.length > 0) yield page.elements;
        if (page.cursor === '0') return;
      }
    };
    return { database, key, type, expiresAtMs, pages };
  }
}

async function* untilGone(pages: ReturnType<StoredKey['pages']>): ReturnType<StoredKey['pages']> {
  try {
    yield* pages;
  } catch (error) {
    if (!(error instanceof CliError && /^(WRONGTYPE|ERR no such key|NOGROUP No such key)/.test(error.message)))
      throw error;
  }
}

/** Resolves with undefined if the key has another type by now. */
async function readPage(
  ask: Ask,
  key: Buffer,
  type: Exclude<KeyData['type'], 'stream'>,
  cursor: string,
): Promise<Page | undefined> {
  try {
    if (type === 'list') return await listPage(ask, key, cursor);
    if (type !== 'string') return await scanPage(ask, key, type, cursor);
    const value = (await ask(['GET', key])) as Buffer | null;
    return value === null ? END : { elements: [{ name: NOTHING, value }], cursor: '0' };
  } catch (error) {
    if (error instanceof CliError && error.message.startsWith('WRONGTYPE')) return undefined;
    throw error;
  }
}

/** The cursor is `from:count`. */
async function listPage(ask: Ask, key: Buffer, cursor: string): Promise<Page> {
  const [from = 0, count = FIRST_PAGE_ITEMS] = cursor.split(':').map(Number);
  const values = (await ask(['LRANGE', key, String(from), String(from + count - 1)])) as Buffer[];
  const sizeBytes = values.reduce((sum, value) => sum + value.length, 1);
  const nextCount = Math.min(PAGE_ELEMENTS, Math.ceil((count * LIST_PAGE_BYTES) / sizeBytes));
  const elements = values.map((value) => ({ name: NOTHING, value }));
  return { elements, cursor: values.length < count ? '0' : `${from + count}:${nextCount}` };
}

async function scanPage(ask: Ask, key: Buffer, type: 'hash' | 'set' | 'zset', from: string): Promise<Page> {
  const command = { hash: 'HSCAN', set: 'SSCAN', zset: 'ZSCAN' }[type];
  const [next, items] = (await ask([command, key, from, 'COUNT', String(PAGE_ELEMENTS)])) as [Buffer, Buffer[]];
  const cursor = String(next);
  if (type === 'set' || items.length === 0)
    return { cursor, elements: items.map((name) => ({ name, value: NOTHING })) };
  const names = items.filter((_, i) => i % 2 === 0);
  const valueAt = (i: number) => items[2 * i + 1] as Buffer;
  if (type === 'zset') {
    const scoreAt = (i: number) => Number(String(valueAt(i)).replace('inf', 'Infinity'));
    return { cursor, elements: names.map((name, i) => ({ name, value: NOTHING, score: scoreAt(i) })) };
  }
  const times = (await ask(['HPEXPIRETIME', key, 'FIELDS', String(names.length), ...names])) as number[];
  // -1 is a field without an expiry time, and -2 one that is gone by now.
  const elements = names.flatMap((name, i) => {
    const atMs = times[i] as number;
    return atMs === -2 ? [] : [{ name, value: valueAt(i), ...(atMs >= 0 && { expiresAtMs: atMs }) }];
  });
  return { cursor, elements };
}
