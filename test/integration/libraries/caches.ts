/** Keyv on its adapter for Redis, and the cache within node-redis. */
import KeyvRedis, { createKeyv } from '@keyv/redis';
import Keyv from 'keyv';
import { createClient } from 'redis';
import { expect } from 'vitest';
import type { Example } from './example.ts';

/** Keyv answers as if the key was absent when a command fails, and tells of it by an event. */
async function withoutErrors(keyv: Keyv, use: () => Promise<void>): Promise<void> {
  const errors: unknown[] = [];
  keyv.on('error', (error: unknown) => errors.push(error));
  try {
    await use();
  } catch (error) {
    throw errors[0] ?? error;
  } finally {
    await keyv.disconnect();
  }
  if (errors.length > 0) throw errors[0];
}

async function entriesOf(keyv: Keyv): Promise<unknown[]> {
  const entries: unknown[] = [];
  for await (const entry of keyv.iterator()) entries.push(entry);
  return entries;
}

async function manyAtOnce(keyv: Keyv): Promise<void> {
  const entries = [
    { key: 'apple', value: 1 },
    { key: 'pear', value: 2 },
  ];
  expect(await keyv.setMany(entries)).toEqual([true, true]);
  expect(await keyv.getMany(['apple', 'pear'])).toEqual([1, 2]);
  expect(await keyv.hasMany(['apple', 'plum'])).toEqual([true, false]);
  expect(await keyv.deleteMany(['apple', 'pear'])).toEqual([true, true]);
}

export const caches: readonly Example[] = [
  {
    library: '@keyv/redis',
    does: '`new Keyv(new KeyvRedis(url))`: `set` with a time to live, `get`, `has`, `getMany`, `iterator`, `delete`, `clear`',
    note: '',
    run({ port }) {
      const keyv = new Keyv(new KeyvRedis(`redis://127.0.0.1:${port}`, { namespace: 'fruit' }));
      return withoutErrors(keyv, async () => {
        expect(await keyv.set('apple', { red: true }, 60_000)).toBe(true);
        expect(await keyv.get('apple')).toEqual({ red: true });
        expect(await keyv.has('pear')).toBe(false);
        expect(await keyv.getMany(['apple', 'pear'])).toEqual([{ red: true }, undefined]);
        expect(await entriesOf(keyv)).toEqual([['apple', { red: true }]]);
        expect(await keyv.delete('apple')).toBe(true);
        await keyv.set('pear', 1);
        await keyv.clear();
        expect(await keyv.has('pear')).toBe(false);
      });
    },
  },
  {
    library: '@keyv/redis',
    does: 'the same: `setMany`, `hasMany`, `deleteMany`',
    note: '',
    run({ port }) {
      const keyv = new Keyv(new KeyvRedis(`redis://127.0.0.1:${port}`));
      return withoutErrors(keyv, () => manyAtOnce(keyv));
    },
  },
  {
    library: '@keyv/redis',
    does: '`createKeyv({ rootNodes: [{ url }] })`: `setMany`, `getMany`, `deleteMany`',
    note: '`iterator` returns each key once per node',
    run({ port }) {
      const keyv = createKeyv({ rootNodes: [{ url: `redis://127.0.0.1:${port}` }] });
      return withoutErrors(keyv, async () => {
        await manyAtOnce(keyv);
        keyv.namespace = 'cluster';
        await keyv.set('apple', 1);
        expect(await entriesOf(keyv)).toEqual(Array(3).fill(['apple', 1]));
      });
    },
  },
  {
    library: 'redis',
    does: '`createClient` with `clientSideCache`',
    note: 'It needs `RESP: 3`',
    async run({ port }) {
      const clientSideCache = { ttl: 0, maxEntries: 0, evictPolicy: 'LRU' } as const;
      const client = createClient({ url: `redis://127.0.0.1:${port}`, RESP: 3, clientSideCache });
      const failed = new Promise<never>((_, reject) => client.on('error', reject));
      try {
        await Promise.race([client.connect(), failed]);
        await client.set('cached', '1');
        expect([await client.get('cached'), await client.get('cached')]).toEqual(['1', '1']);
        await expect
          .poll(() => client.get('cached').then(() => client.clientSideCache.stats().hitCount))
          .toBeGreaterThan(0);
        const other = await createClient({ url: `redis://127.0.0.1:${port + 1}` }).connect();
        await other.set('cached', '2').finally(() => other.destroy());
        await expect.poll(() => client.get('cached')).toBe('2');
      } finally {
        client.destroy();
      }
    },
  },
];
