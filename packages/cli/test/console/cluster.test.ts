import { expect, test } from 'vitest';
import type { Call } from '../../src/console/call.ts';
import { consoleOf, databases } from '../../src/console/cluster.ts';

test("a link never leads to the browser's own machine in place of a member's", () => {
  const at = (host: string) => consoleOf({ id: 'a', host: 'a.test' }, { console: { host, port: 9, isSecure: true } });
  expect(at('0.0.0.0')).toEqual({ id: 'a', url: 'https://a.test:9/' });
  expect(at('127.0.0.1')).toEqual({ id: 'a', tunnel: 'a.test:9' });
});

test('the size of a database without a limit is unknown, not 0', async () => {
  const cache = { bytes: 5, maxBytes: 9, policy: 'allkeys-lru', hits: 3, misses: 1, evictions: 0 };
  const list = [
    { database: 0, bytes: null },
    { database: 1, ...cache },
  ];
  const command = async (name: string) => (name === 'INFO' ? 'db1:keys=7,expires=0\r\n' : list);
  expect(await databases({ connection: { command } } as unknown as Call)).toMatchObject([
    { bytes: undefined, maxBytes: 0, hits: undefined },
    { ...cache, keys: 7 },
  ]);
});
