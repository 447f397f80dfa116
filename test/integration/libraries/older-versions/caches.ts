/** Libraries that need the major version before the last one of Keyv and of ioredis. */
import KeyvRedis from '@keyv/redis';
import { createCache } from 'cache-manager';
import { Keyv } from 'keyv';
import { createStorage } from 'unstorage';
import redisDriver from 'unstorage/drivers/redis';
import { expect } from 'vitest';
import type { Example } from '../example.ts';

const FRUIT = [
  { key: 'apple', value: 1 },
  { key: 'pear', value: 2 },
];

/** These calls resolve though Keyv has failed, so this throws what Keyv emits. */
async function writesManyAtOnce(keyv: Keyv, calls: readonly ('mset' | 'mdel')[]): Promise<void> {
  const errors: unknown[] = [];
  keyv.on('error', (error: unknown) => errors.push(error));
  const cache = createCache({ stores: [keyv] });
  const keys = FRUIT.map(({ key }) => key);
  try {
    for (const call of calls) {
      for (const key of keys) await cache.set(key, 0);
      await (call === 'mset' ? cache.mset(FRUIT) : cache.mdel(keys));
      if (errors.length > 0) throw errors[0];
      expect(await cache.mget(keys)).toEqual(call === 'mset' ? [1, 2] : [undefined, undefined]);
    }
  } finally {
    await cache.disconnect();
  }
}

export const olderCaches: readonly Example[] = [
  {
    library: 'cache-manager',
    does: '`createCache` with `@keyv/redis` 5: `set`, `get`, `ttl`, `wrap`, `mget`, `del`, `clear`',
    note: 'With `@keyv/redis` 6, `wrap` never caches, even on Redis',
    async run({ port }) {
      const store = new KeyvRedis(`redis://127.0.0.1:${port}`);
      const cache = createCache({ stores: [new Keyv({ store })], ttl: 60_000 });
      try {
        await cache.set('user:1', { name: 'ada' });
        expect(await cache.get('user:1')).toEqual({ name: 'ada' });
        expect(await cache.ttl('user:1')).toBeGreaterThan(Date.now());
        let calls = 0;
        const compute = async () => ++calls;
        expect([await cache.wrap('sum', compute), await cache.wrap('sum', compute)]).toEqual([1, 1]);
        expect(await cache.mget(['sum', 'user:1', 'none'])).toEqual([1, { name: 'ada' }, undefined]);
        await cache.del('sum');
        expect(await cache.get('sum')).toBeUndefined();
        await cache.set('sum', 2);
        await cache.clear();
        expect(await cache.get('sum')).toBeUndefined();
      } finally {
        await cache.disconnect();
      }
    },
  },
  {
    library: 'cache-manager',
    does: 'the same: `mset` of several keys',
    note: '',
    run: ({ port }) => writesManyAtOnce(new Keyv({ store: new KeyvRedis(`redis://127.0.0.1:${port}`) }), ['mset']),
  },
  {
    library: 'cache-manager',
    does: 'the same: `mdel` of several keys',
    note: '',
    run: ({ port }) => writesManyAtOnce(new Keyv({ store: new KeyvRedis(`redis://127.0.0.1:${port}`) }), ['mdel']),
  },
  {
    library: 'cache-manager',
    does: '`createCache` with `new KeyvRedis({ rootNodes: [{ url }] })`: `mset`, `mget`, `mdel`',
    note: '',
    run({ port }) {
      const rootNodes = [{ url: `redis://127.0.0.1:${port}` }];
      return writesManyAtOnce(new Keyv({ store: new KeyvRedis({ rootNodes }) }), ['mset', 'mdel']);
    },
  },
  {
    library: 'unstorage',
    does: 'the driver `redis`: `setItem`, `getItem`, `hasItem`, `setItems`, `getItems`, `getKeys`, `removeItem`, `clear`',
    note: '',
    async run({ port }) {
      const storage = createStorage({ driver: redisDriver({ base: 'unstorage', host: '127.0.0.1', port }) });
      try {
        await storage.setItem('user:1', { name: 'ada' });
        expect(await storage.getItem('user:1')).toEqual({ name: 'ada' });
        expect(await storage.hasItem('user:2')).toBe(false);
        await storage.setItems([
          { key: 'apple', value: 1 },
          { key: 'pear', value: 2 },
        ]);
        const items = await storage.getItems(['apple', 'pear']);
        expect(items.map(({ value }) => value)).toEqual([1, 2]);
        expect((await storage.getKeys()).sort()).toEqual(['apple', 'pear', 'user:1']);
        await storage.removeItem('apple');
        await storage.clear();
        expect(await storage.getKeys()).toEqual([]);
      } finally {
        await storage.dispose();
      }
    },
  },
];
