/**
 * `npm run bench -- large-collections`: what the size of a collection costs, on three nodes. Writes into a
 * collection of a million parts are timed beside writes into an empty one, in turn. Then all of it is read, while the memory of
 * the nodes is watched.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Redis } from 'ioredis';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { removeDataAtExit, withDirectory } from '../shared/places.ts';
import { median } from '../shared/results.ts';
import { freePort } from '../shared/server-subjects.ts';
import { MeasuredCluster } from '../shared/measured-cluster/cluster.ts';

const HELP = `npm run bench -- large-collections [flags]
  --parts N     parts of the large collections (default 1000000)`;

const ROUNDS = 7;
const WRITES = 2000;
const CLIENTS = 8;
const PARTS_AT_ONCE = 1000;
const MIB = 1024 * 1024;

interface Kind {
  readonly write: string;
  readonly readAll: readonly [command: string, ...afterKey: string[]];
  /** The words that add one part. */
  readonly part: (name: string) => readonly string[];
}

const KINDS: readonly Kind[] = [
  { write: 'HSET', readAll: ['HGETALL'], part: (name) => [name, 'v'.repeat(100)] },
  { write: 'SADD', readAll: ['SMEMBERS'], part: (name) => [name] },
  { write: 'ZADD', readAll: ['ZRANGE', '0', '-1'], part: (name) => [`${Math.random()}`, name] },
];

async function load(client: Redis, { write, part }: Kind, key: string, parts: number): Promise<void> {
  for (let from = 0; from < parts; from += PARTS_AT_ONCE) {
    const names = Array.from({ length: Math.min(PARTS_AT_ONCE, parts - from) }, (_, i) => `part:${from + i}`);
    await client.call(write, key, ...names.flatMap(part));
  }
}

/** Milliseconds for WRITES new parts, one in each command. Their names lie between those that `load` has written. */
async function timeWrites(clients: readonly Redis[], { write, part }: Kind, key: string): Promise<number> {
  const began = performance.now();
  await Promise.all(
    clients.map(async (client) => {
      for (let i = 0; i < WRITES / CLIENTS; i++) await client.call(write, key, ...part(`part:${Math.random() * 1e6}`));
    }),
  );
  return performance.now() - began;
}

/** How far the resident memory of any node rose while `event` ran, in MiB. `watchers` has a client for each node. */
async function growthDuring(watchers: readonly Redis[], event: () => Promise<unknown>): Promise<number> {
  const resident = (): Promise<number[]> =>
    Promise.all(watchers.map(async (each) => Number(/used_memory_rss:(\d+)/.exec(await each.info('memory'))?.[1])));
  const before = await resident();
  const ended = event().then(() => true);
  let most = 0;
  do most = Math.max(most, ...(await resident()).map((bytes, i) => bytes - (before[i] as number)));
  while (!(await Promise.race([ended, sleep(50, false)])));
  return most / MIB;
}

async function measure(cluster: MeasuredCluster, kind: Kind, parts: number): Promise<string> {
  const clients = Array.from({ length: CLIENTS }, () => cluster.client());
  const watchers = [0, 1, 2].map((index) => cluster.client(index));
  const client = clients[0] as Redis;
  // One hash tag gives both keys the same coordinator.
  const key = `{${kind.write}}large`;
  await load(client, kind, key, parts);
  await sleep(5000);
  const large: number[] = [];
  const empty: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    large.push(await timeWrites(clients, kind, key));
    empty.push(await timeWrites(clients, kind, `{${kind.write}}empty:${round}`));
  }
  const [command, ...afterKey] = kind.readAll;
  let replyBytes = 0;
  await cluster.longestTurns();
  const growth = await growthDuring(watchers, async () => {
    for (const item of (await client.callBuffer(command, key, ...afterKey)) as Buffer[]) replyBytes += item.length;
  });
  const longestTurn = Math.max(...(await cluster.longestTurns()));
  for (const each of [...clients, ...watchers]) each.disconnect();
  const ratio = (median(large) / median(empty)).toFixed(2);
  const read = [command, (replyBytes / MIB).toFixed(0), growth.toFixed(0), longestTurn.toFixed(1)];
  return `| ${[kind.write, ratio, ...read].join(' | ')} |`;
}

async function main(): Promise<number> {
  const options = { parts: { type: 'string', default: '1000000' }, help: { type: 'boolean' } } as const;
  const { values } = parseArgs({ options });
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  const parts = Number(values.parts);
  if (!Number.isInteger(parts) || parts < 1) {
    console.error('--parts must be a whole number above 0');
    return 2;
  }
  removeDataAtExit();
  console.log(`${machineLine(describeMachine())}\n\nCollections of ${parts} parts; medians of ${ROUNDS} rounds:\n`);
  console.log('| write | time, large / empty | read of all | reply, MiB | a node grew, MiB | longest turn, ms |');
  console.log('|---|---:|---|---:|---:|---:|');
  await withDirectory(async (directory) => {
    const cluster = new MeasuredCluster({ directory, port: await freePort(3), isProfiled: false });
    await cluster.start();
    try {
      for (const kind of KINDS) console.log(await measure(cluster, kind, parts));
    } finally {
      await cluster.stop();
    }
  });
  return 0;
}

process.exit(await main());
