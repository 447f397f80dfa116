import { expect, test } from 'vitest';
import { bucket } from '../../src/index.ts';
import { bulk, connect, resp3 } from '../resp-server.ts';

const resolve = (siblings: string[][]): string[] => [...new Set(siblings.flat())].sort();
const add =
  (item: string) =>
  (items: string[] = []) => [...items, item];

/** A bucket on a server that gives these replies in turn. `sent` leaves out the request ids. */
async function replying(...replies: string[]) {
  const { client, asked } = await connect(() => replies.shift() ?? '-ERR unexpected\r\n', { keyPrefix: 'a[1]:' });
  const sent = () => asked.slice(1).map((line) => line.replace(/^KVD.WITH REQUEST \S+ /, '').replace('a[1]:', ''));
  return { carts: bucket(client, { prefix: 'c:', resolve }), sent };
}

test('an update merges the siblings, and writes with their context and deadline', async () => {
  const { carts, sent } = await replying(resp3(['c1', ['["b"]', '["a"]']]), bulk('c2'));
  expect(await carts.update('k', add('c'))).toEqual(['a', 'b', 'c']);
  expect(sent()).toEqual(['KVD.GET c:k', 'KVD.PUT c:k ["a","b","c"] CONTEXT c1 KEEPTTL']);
});

test('an uncertain write is repeated as it was, and a refused one starts from a new read', async () => {
  const full = '-ERR kvd: the key has 64 siblings, 64 at most\r\n';
  const uncertain = '-UNCERTAIN kvd: 1 of 2\r\n';
  const { carts, sent } = await replying(resp3(['c1', []]), full, resp3(['c2', ['["a"]']]), uncertain, bulk('c3'));
  expect(await carts.update('k', add('b'), { ttlMs: 5 })).toEqual(['a', 'b']);
  expect(sent().slice(2)).toEqual(['KVD.GET c:k', ...Array(2).fill('KVD.PUT c:k ["a","b"] CONTEXT c2 PX 5')]);
});

test('updates that wait share one write, and one that throws leaves no trace', async () => {
  const { carts, sent } = await replying(resp3(['c1', []]), bulk('c2'), resp3(['c2', ['["a"]']]), bulk('c3'));
  const spoil = (items: string[] = []): never => {
    items.push('spoiled');
    throw new Error('out of stock');
  };
  const forgetsReturn = (() => {}) as () => never;
  const changes = [add('a'), add('b'), spoil, forgetsReturn, async (items?: string[]) => add('c')(items)];
  const results = await Promise.allSettled(changes.map((change) => carts.update('k', change)));
  expect(results).toMatchObject([
    { value: ['a'] },
    { value: ['a', 'b'] },
    { reason: { message: 'out of stock' } },
    { reason: expect.any(TypeError) },
    { value: ['a', 'b', 'c'] },
  ]);
  expect(sent().at(-1)).toBe('KVD.PUT c:k ["a","b","c"] CONTEXT c2 KEEPTTL');
});

test('without a replica, an update adds a sibling, and get and delete do not claim that the key is absent', async () => {
  const incomplete = resp3(['incomplete', []]);
  const { carts, sent } = await replying(incomplete, incomplete, incomplete, bulk('c'));
  await expect(carts.get('k')).rejects.toMatchObject({ code: 'INCOMPLETE' });
  await expect(carts.delete('k')).rejects.toMatchObject({ code: 'INCOMPLETE' });
  await carts.update('k', add('a'));
  expect(sent().at(-1)).toBe('KVD.PUT c:k ["a"] CONTEXT incomplete KEEPTTL');
});

test('a value that cannot be decoded fails an update, and set replaces it', async () => {
  const { carts, sent } = await replying(resp3(['c1', ['{']]), resp3(['c1', ['{']]), bulk('c2'));
  await expect(carts.update('k', add('a'))).rejects.toMatchObject({ code: 'BAD_VALUE' });
  await carts.set('k', ['a'], { ttlMs: null });
  expect(sent().at(-1)).toBe('KVD.PUT c:k ["a"] CONTEXT c1');
});

test('resolveAll takes the prefixes literally, and goes on after a key that fails', async () => {
  const page = resp3(['0', ['a[1]:c:bad', 'a[1]:c:k']]);
  const { carts, sent } = await replying(
    page,
    resp3(['c1', ['{', '[]']]),
    resp3(['c2', ['["b"]', '["a"]']]),
    bulk('c'),
  );
  await expect(carts.resolveAll()).rejects.toThrow('1 keys have failed, and 1 were resolved; the key c:bad');
  expect(sent().at(0)).toBe('SCAN 0 MATCH a\\[1\\]:c:* COUNT 1000 TYPE siblings');
  expect(sent().at(-1)).toBe('KVD.PUT c:k ["a","b"] CONTEXT c2 KEEPTTL');
});
