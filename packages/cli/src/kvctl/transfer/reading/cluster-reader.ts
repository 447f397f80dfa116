/** Reads the keys of a kvd cluster, a large collection page by page. Each request is retried on its own. */
import { typeOfName, isStagedKey } from '@kvd/node/internal';
import { CliError } from '../../../errors.ts';
import type { ClusterClient } from '../cluster-client.ts';
import type { Element, KeyData, KeyName } from '../key-data.ts';
import { type Ask, elementsOf, withExpiry } from './reply-elements.ts';
import { streamPages } from '../streams.ts';
import { openValue } from './value-reader.ts';

export interface StoredKey extends Omit<KeyData, 'elements' | 'laterSiblings'> {
  /**
   * Yields each element that exists throughout, and never an empty page. Ends early if the key is deleted or changes
   * its type meanwhile.
   */
  pages(): AsyncGenerator<readonly Element[]>;
}

type Pages = StoredKey['pages'];

const PAGE_KEYS = 500;

/** Yields each key that exists throughout at least once, except staged keys. `type` is that of SCAN. */
export async function* scanCluster(
  client: ClusterClient,
  databases: Iterable<number>,
  pattern?: string,
  type?: 'siblings',
): AsyncGenerator<readonly KeyName[]> {
  const options = ['COUNT', String(PAGE_KEYS), ...(pattern === undefined ? [] : ['MATCH', pattern])];
  if (type !== undefined) options.push('TYPE', type);
  for (const database of databases) {
    let cursor = '0';
    do {
      const [next, keys] = (await client.command(database, ['SCAN', cursor, ...options])) as [Buffer, Buffer[]];
      const names = keys.filter((key) => !isStagedKey(key)).map((key) => ({ database, key }));
      if (names.length > 0) yield names;
      cursor = String(next);
    } while (cursor !== '0');
  }
}

/** Reads the key's first page. Resolves with undefined if the key does not exist. */
export async function readKey(client: ClusterClient, { database, key }: KeyName): Promise<StoredKey | undefined> {
  const ask: Ask = (command) => client.command(database, command);
  for (;;) {
    const [name, atMs] = (await Promise.all([ask(['TYPE', key]), ask(['PEXPIRETIME', key])])) as [string, number];
    if (name === 'none') return undefined;
    const type = typeOfName(name) as KeyData['type'];
    const expiresAtMs = atMs < 0 ? undefined : atMs;
    try {
      const pages = await openPages(client, { database, key }, type);
      return pages && { database, key, type, expiresAtMs, pages: () => untilGone(pages()) };
    } catch (error) {
      if (!isGone(error)) throw error;
    }
  }
}

function isGone(error: unknown): boolean {
  return error instanceof CliError && /^(?:WRONGTYPE|ERR no such key)/.test(error.message);
}

async function* untilGone(pages: ReturnType<Pages>): ReturnType<Pages> {
  try {
    for await (const page of pages) if (page.length > 0) yield page;
  } catch (error) {
    if (!isGone(error)) throw error;
  }
}

async function openPages(client: ClusterClient, name: KeyName, type: KeyData['type']): Promise<Pages | undefined> {
  const ask: Ask = (command) => client.command(name.database, command);
  if (type === 'stream') return () => streamPages(ask, name.key);
  const pages = await openValue(client, name, type);
  if (pages === undefined) return undefined;
  return async function* () {
    for await (const items of pages()) {
      const elements = elementsOf(type, items);
      yield type === 'hash' ? await withExpiry(ask, name.key, elements) : elements;
    }
  };
}
