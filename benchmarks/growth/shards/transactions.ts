/** Transactions across 16 shards beside the same work in one shard, in turns on one cluster. Any error ends the run. */
import { Queue, Worker } from 'bullmq';
import type { Redis } from 'ioredis';
import { HOST } from '../../shared/load.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import { DATABASE, ShardedCluster, sum } from './sharded-cluster.ts';

const SHAPE = { nodes: 3, shards: 16 };
const ONE_SHARD = 2;
const CLIENTS = 64;
const ACCOUNTS = 100_000;
const RUN_MS = 3000;
const PIPELINED = 1000;
const JOBS = 2000;
const WARM_UP_ROUNDS = 2;
const TRANSFER = "redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])";

type Operation = (client: Redis) => Promise<unknown>;
/** Resolves to operations a second. */
type Run = () => Promise<number>;

function accounts(length: number, among = ACCOUNTS): string[] {
  return Array.from({ length }, () => `account:${Math.floor(Math.random() * among)}`);
}

const pipeline: Operation = async (client) => {
  const replies = await client.pipeline(accounts(16).map((key) => ['set', key, 0])).exec();
  for (const [error] of replies ?? []) if (error !== null) throw error;
};

const checkAndSet: Operation = async (client) => {
  const keys = accounts(5);
  await client.watch(keys);
  for (const key of keys.slice(0, 2)) await client.get(key);
  await client.multi(keys.map((key) => ['incr', key])).exec();
};

/** Resolves to keys a second. */
async function load([client]: readonly Redis[]): Promise<number> {
  const startedMs = performance.now();
  for (let from = 0; from < ACCOUNTS; from += PIPELINED) {
    const commands = Array.from({ length: PIPELINED }, (_, i) => ['set', `loaded:${from + i}`, 'v'.repeat(100)]);
    for (const [error] of (await client?.pipeline(commands).exec()) ?? []) if (error !== null) throw error;
  }
  return (1000 * ACCOUNTS) / (performance.now() - startedMs);
}

async function repeat(clients: readonly Redis[], operation: Operation): Promise<number> {
  const startedMs = performance.now();
  const counts = await Promise.all(
    clients.map(async (client) => {
      let count = 0;
      for (; performance.now() < startedMs + RUN_MS; count++) await operation(client);
      return count;
    }),
  );
  if (Math.min(...counts) < 2) throw new Error('a client has waited for a whole run');
  return (1000 * sum(counts)) / (performance.now() - startedMs);
}

/** It uses each node in turn, because the two databases have different leaders. */
async function runJobs(cluster: ShardedCluster, db: number): Promise<number> {
  const connections = cluster.services.map((_, node) => ({
    connection: { host: HOST, port: cluster.portOf(node), db },
  }));
  const queues = connections.map((options) => new Queue('{jobs}', options));
  const workers = connections.map((options) => new Worker('{jobs}', async () => {}, { ...options, concurrency: 10 }));
  const startedMs = performance.now();
  let [added, completed] = [0, 0];
  const allCompleted = new Promise((resolve, reject) => {
    for (const worker of workers)
      worker.on('error', reject).on('completed', () => ++completed === JOBS && resolve(true));
  });
  const produce = async (_: unknown, i: number): Promise<void> => {
    while (added++ < JOBS) await queues[i % queues.length]?.add('job', {}, { removeOnComplete: true });
  };
  await Promise.all([allCompleted, ...Array.from({ length: CLIENTS - 10 * workers.length }, produce)]);
  const perSecond = (1000 * JOBS) / (performance.now() - startedMs);
  await Promise.all([...queues, ...workers].map((each) => each.close()));
  return perSecond;
}

export function measureTransactions(rounds: number, wanted: RegExp): Promise<string> {
  return ShardedCluster.run(SHAPE, async (cluster) => {
    await cluster.client(0).call('KVD.DATABASE', 'SET', ONE_SHARD, 'CONSISTENT');
    const connect = (database: number): Redis[] =>
      Array.from({ length: CLIENTS }, (_, i) => cluster.client(i % SHAPE.nodes, database));
    const [sharded, unordered, single] = [connect(DATABASE), connect(DATABASE), connect(ONE_SHARD)];
    await Promise.all(unordered.map((client) => client.call('KVD.SESSION', 'ORDERED', 'OFF')));
    const beside = (peers: readonly Redis[], operation: Operation): readonly [Run, Run] => [
      () => repeat(sharded, operation),
      () => repeat(peers, operation),
    ];
    const pairs: Record<string, readonly [Run, Run]> = {
      'transfers, 100 000 accounts': beside(single, (client) => client.eval(TRANSFER, 2, ...accounts(2))),
      'transfers, 10 accounts': beside(single, (client) => client.eval(TRANSFER, 2, ...accounts(2, 10))),
      'WATCH, two reads and a MULTI on five keys': beside(single, checkAndSet),
      'one connection loads 100 000 keys': [() => load(sharded), () => load(single)],
      'MGET of ten keys': beside(single, (client) => client.mget(accounts(10))),
      'pipelines of 16 SET, beside ORDERED OFF': beside(unordered, pipeline),
      'BullMQ jobs with a hash tag': [() => runJobs(cluster, DATABASE), () => runJobs(cluster, ONE_SHARD)],
    };
    const rows: string[][] = [];
    for (const [name, [own, peer]] of Object.entries(pairs).filter(([name]) => wanted.test(name))) {
      const all: (readonly [number, number])[] = [];
      while (all.length < WARM_UP_ROUNDS + rounds) all.push([await own(), await peer()]);
      const of = (figure: (pair: readonly [number, number]) => number): number =>
        median(all.slice(WARM_UP_ROUNDS).map(figure));
      rows.push([name, of(([a]) => a).toFixed(0), of(([, b]) => b).toFixed(0), of(([a, b]) => a / b).toFixed(2)]);
    }
    return table(['a second', `${SHAPE.shards} shards`, 'one shard', 'ratio'], rows);
  });
}
