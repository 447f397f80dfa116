/** Six nodes hold more data than fits their memory, and a seventh joins under load. Any failed request ends the run. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { table } from '../../shared/report.ts';
import { ShardedCluster, sum } from './sharded-cluster.ts';

const SHAPE = { nodes: 6, shards: 32 };
const REPLICAS = 3;
const VALUE_BYTES = 100_000;
const CLIENTS = 48;
/** Each client's pause between its requests during the join. */
const PAUSE_MS = 1000;
const REST_MS = 30_000;

/** Incompressible, and known without a copy. */
function bytesOfKey(key: number): Buffer {
  return createHash('shake128', { outputLength: VALUE_BYTES }).update(`${key}`).digest();
}

async function check(client: Redis, key: number): Promise<void> {
  if (!(await client.getBuffer(`key:${key}`))?.equals(bytesOfKey(key))) throw new Error(`key:${key} is wrong`);
}

export function measureGrowth(megabytes: number): Promise<string> {
  const keys = (megabytes * 1e6) / VALUE_BYTES;
  return ShardedCluster.run(SHAPE, async (cluster) => {
    const clients = Array.from({ length: CLIENTS }, (_, i) => cluster.client(i % SHAPE.nodes));
    const forEachKey = (use: (client: Redis, key: number) => Promise<unknown>): Promise<unknown> =>
      Promise.all(
        clients.map(async (client, first) => {
          for (let key = first; key < keys; key += CLIENTS) await use(client, key);
        }),
      );
    const step = async (name: string, work: () => Promise<unknown>): Promise<readonly string[]> => {
      const startedMs = performance.now();
      await work();
      const seconds = ((performance.now() - startedMs) / 1000).toFixed(0);
      await sleep(REST_MS);
      const row = [name, seconds, ...sizesOf(cluster, keys * VALUE_BYTES)];
      console.error(row.join('  '));
      return row;
    };
    const load = { requests: 0, longestMs: 0 };
    const rows = [
      await step('fill six nodes', () => forEachKey((client, key) => client.set(`key:${key}`, bytesOfKey(key)))),
      await step('join a seventh', async () => Object.assign(load, await joinUnderLoad(cluster, clients, keys))),
    ];
    await forEachKey(check);
    const head = [
      `${megabytes} MB`,
      'seconds',
      'largest disk ÷ mean',
      '÷ its share of the values',
      'peak MiB of a node',
    ];
    return `${table(head, rows)}\n${load.requests} requests during the join, none failed, the longest ${load.longestMs.toFixed(0)} ms; all keys are right`;
  });
}

async function joinUnderLoad(
  cluster: ShardedCluster,
  clients: readonly Redis[],
  keys: number,
): Promise<Record<'requests' | 'longestMs', number>> {
  let [isOver, requests, longestMs] = [false, 0, 0];
  const keepBusy = async (client: Redis, number: number): Promise<void> => {
    for (let count = 1; !isOver; count++, await sleep(PAUSE_MS)) {
      const startedMs = performance.now();
      await check(client, Math.floor(Math.random() * keys));
      if ((await client.incr(`counter:${number}`)) !== count) throw new Error(`counter:${number} is wrong`);
      [requests, longestMs] = [requests + 2, Math.max(longestMs, performance.now() - startedMs)];
    }
  };
  const addNode = async (): Promise<void> => {
    const admin = cluster.client(0);
    const started = cluster.start(SHAPE.nodes);
    await cluster.until('the new node', () =>
      admin.call('KVD.CLUSTER', 'JOIN', `n${SHAPE.nodes}`).then(Boolean, () => false),
    );
    await admin.call('KVD.CLUSTER', 'COMMIT');
    await started;
    await cluster.untilBalanced();
  };
  await Promise.all([addNode().finally(() => (isOver = true)), ...clients.map(keepBusy)]);
  return { requests, longestMs };
}

function sizesOf(cluster: ShardedCluster, valueBytes: number): readonly string[] {
  const disks = cluster.services.map((_, node) => {
    const files = readdirSync(cluster.directoryOf(node), { recursive: true, withFileTypes: true });
    return sum(
      files.map(({ parentPath, name }) => statSync(join(parentPath, name), { throwIfNoEntry: false })?.size ?? 0),
    );
  });
  const peaks = cluster.services
    .flatMap((service) => service.pids())
    .map((pid) => Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]) / 1024);
  const ifAllWereLargest = Math.max(...disks) * disks.length;
  return [
    (ifAllWereLargest / sum(disks)).toFixed(2),
    (ifAllWereLargest / (REPLICAS * valueBytes)).toFixed(2),
    Math.max(...peaks).toFixed(0),
  ];
}
