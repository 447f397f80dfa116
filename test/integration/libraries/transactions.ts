/** Transactions, and what libraries make of a pipeline: as a client of one node, and as one of a cluster. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Cluster, Redis } from 'ioredis';
import { createClient, createCluster } from 'redis';
import { expect } from 'vitest';
import { python } from '../support/python.ts';
import type { Example } from './example.ts';

const script = fileURLToPath(new URL('./redis_py_examples.py', import.meta.url));
const urlOf = (port: number) => `redis://127.0.0.1:${port}`;

const redisPy = (name: string) => async (server: { readonly port: number }) => {
  await promisify(execFile)(python as string, [script, name, `${server.port}`]);
};

export const transactions: readonly Example[] = [
  {
    library: 'redis',
    does: '`createClient`: `multi()` with `SET key`, `GET another-key`',
    failsWith: 'CROSSSLOT',
    worksPerSlot: true,
    note: 'Use keys of one slot, such as `{user:1}:name` and `{user:1}:visits`, or `execAsPipeline()`',
    async run({ port }) {
      const client = await createClient({ url: urlOf(port) }).connect();
      try {
        await client.set('another-key', 'another-value');
        const replies = await client.multi().set('key', 'value').get('another-key').exec();
        expect(replies).toEqual(['OK', 'another-value']);
      } finally {
        client.destroy();
      }
    },
  },
  {
    library: 'redis',
    does: '`createClient`: `multi()` with keys of one slot, `watch()`, `execAsPipeline()`',
    note: '',
    async run({ port, otherPort }) {
      const client = await createClient({ url: urlOf(port) }).connect();
      const other = await createClient({ url: urlOf(otherPort) }).connect();
      try {
        await client.del(['{user:1}:name', '{user:1}:visits']);
        await client.watch('{user:1}:name');
        const first = client.multi().set('{user:1}:name', 'ada').incr('{user:1}:visits');
        expect(await first.exec()).toEqual(['OK', 1]);
        await client.watch('{user:1}:name');
        await other.set('{user:1}:name', 'eve');
        await expect(client.multi().set('{user:1}:name', 'bob').exec()).rejects.toThrow('watched keys');
        const plain = client.multi().set('key', 'value').get('{user:1}:name');
        expect(await plain.execAsPipeline()).toEqual(['OK', 'eve']);
      } finally {
        client.destroy();
        other.destroy();
      }
    },
  },
  {
    library: 'redis',
    does: '`createCluster`: `multi()` with keys of one slot',
    note: '',
    async run({ port }) {
      const cluster = await createCluster({ rootNodes: [{ url: urlOf(port) }] }).connect();
      try {
        expect(await cluster.multi().set('{user:2}:name', 'ada').get('{user:2}:name').exec()).toEqual(['OK', 'ada']);
      } finally {
        cluster.destroy();
      }
    },
  },
  {
    library: 'ioredis',
    does: '`Redis`: `multi()` with `SET foo`, `GET foo`, also `{ pipeline: false }`; `watch()`',
    note: 'For keys of several slots, use `pipeline()`',
    async run({ port, otherPort }) {
      const [redis, other] = [new Redis(port), new Redis(otherPort)];
      const done = [
        [null, 'OK'],
        [null, 'bar'],
      ];
      try {
        expect(await redis.multi().set('foo', 'bar').get('foo').exec()).toEqual(done);
        redis.multi({ pipeline: false });
        redis.set('foo', 'bar');
        redis.get('foo');
        expect(await redis.exec()).toEqual(done);
        await redis.watch('foo');
        await other.set('foo', 'changed');
        expect(await redis.multi().set('foo', 'lost').exec()).toBeNull();
        expect(await redis.pipeline().set('key', 'value').get('foo').exec()).toEqual([
          [null, 'OK'],
          [null, 'changed'],
        ]);
      } finally {
        redis.disconnect();
        other.disconnect();
      }
    },
  },
  {
    library: 'ioredis',
    does: '`Cluster`: `multi()` and `pipeline()` with keys of one slot',
    note: 'The library rejects a `pipeline()` that spans nodes',
    async run({ port }) {
      const cluster = new Cluster([{ port }]);
      const commands = () => [
        ['set', '{user:3}:name', 'ada'],
        ['get', '{user:3}:name'],
      ];
      const done = [
        [null, 'OK'],
        [null, 'ada'],
      ];
      try {
        expect(await cluster.multi(commands()).exec()).toEqual(done);
        expect(await cluster.pipeline(commands()).exec()).toEqual(done);
        await expect(cluster.pipeline().set('a', '1').set('b', '2').exec()).rejects.toThrow('same slots');
      } finally {
        cluster.disconnect();
      }
    },
  },
  {
    library: 'redis-py',
    does: '`Redis`: `pipeline()` with `SET a`, `SET b`, `GET a`',
    failsWith: 'CROSSSLOT',
    worksPerSlot: true,
    note: 'It sends `MULTI` by default. Use `pipeline(transaction=False)`, or keys of one slot',
    run: redisPy('pipeline'),
  },
  {
    library: 'redis-py',
    does: '`Redis`: `pipeline()` with keys of one slot, `watch()`, `transaction()`, `pipeline(transaction=False)`',
    note: '',
    run: redisPy('transaction'),
  },
  {
    library: 'redis-py',
    does: '`RedisCluster`: `pipeline()` with `SET a`, `SET b`, `GET a`',
    note: 'This version has no cluster transactions. `scan_iter()` returns each key once per node',
    run: redisPy('cluster_pipeline'),
  },
];
