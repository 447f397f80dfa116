/** One of three nodes stops answering for some seconds, because it runs a script or is paused. No client gets an error. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';

interface Member {
  readonly id: string;
  readonly state: string;
  readonly health: string;
  readonly reachable: boolean;
  readonly slowMs: number | null;
}

const NODES = [1, 2, 3];
const CLIENTS_PER_NODE = 4;
const LONG_INCREMENT = `local from = os.clock()
  while os.clock() < from + 2 do pcall(error) end
  return redis.call('incr', KEYS[1])`;

let cluster: DevCluster;

beforeAll(async () => {
  cluster = await DevCluster.start(NODES.length, ['--log-level', 'info']);
});
afterAll(() => cluster?.stop());

beforeEach(async () => {
  const isWell = ({ state, health, reachable, slowMs }: Member): boolean =>
    state === 'alive' && health === 'OK' && reachable && slowMs === null;
  for (const client of await Promise.all(NODES.map(connect)))
    await expect.poll(async () => (await membersSeenBy(client)).filter((member) => !isWell(member))).toEqual([]);
  const from = cluster.program.lines.length;
  onTestFailed(() => console.error(cluster.program.lines.slice(from).join('\n')));
});

/** The client never retries, so the test sees every error. */
async function connect(node: number): Promise<Redis> {
  const port = cluster.port + node - 1;
  const client = new Redis({ port, host: '127.0.0.1', maxRetriesPerRequest: 0, retryStrategy: () => null });
  client.on('error', () => {});
  onTestFinished(() => client.disconnect());
  await client.ping();
  return client;
}

async function membersSeenBy(client: Redis): Promise<readonly Member[]> {
  return JSON.parse(String(await client.call('KVD.MEMBERS')));
}

/** Sends one command of each kind at once. Returns the replies, with errors as their text. */
function useNewKeys(client: Redis, prefix: string): Promise<unknown[]> {
  const replies = [
    client.set(`${prefix}:string`, 'v'),
    client.get(`${prefix}:string`),
    client.hset(`${prefix}:hash`, 'field', 'v'),
    client.incr(`${prefix}:counter`),
    client.lpush(`${prefix}:list`, 'v'),
  ];
  return Promise.all(replies.map((reply: Promise<unknown>) => reply.catch((error: Error) => error.message)));
}
const NEW_KEY_REPLIES = ['OK', 'v', 1, 1, 1];

test.each([
  { owner: 'second', place: 1 },
  { owner: 'third', place: 2 },
])('a long script sent through the $owner owner runs once, and other keys stay available', async ({ owner, place }) => {
  const key = `script:${owner}`;
  const { row } = JSON.parse(String(await (await connect(1)).call('KVD.LOCATE', key)));
  const sender = await connect(Number(row[place].at(-1)));
  const others = await Promise.all(
    NODES.flatMap((node) => Array.from({ length: CLIENTS_PER_NODE }, () => connect(node))),
  );
  const replies: unknown[][] = [];
  let rounds = 0;
  let isRunning = true;
  const traffic = others.map(async (client) => {
    while (isRunning) replies.push(await useNewKeys(client, `${owner}:${rounds++}`));
  });
  await expect.poll(() => replies.length).toBeGreaterThan(5 * others.length);

  const result = await sender.eval(LONG_INCREMENT, 1, key).catch((error: Error) => error.message);
  isRunning = false;
  await Promise.all(traffic);

  expect(result).toBe(1);
  expect(replies.filter((round) => round.join() !== NEW_KEY_REPLIES.join())).toEqual([]);
  // A node that ran the script a second time would answer this only afterwards.
  expect(await sender.call('KVD.WITH', 'R', '3', 'GET', key)).toBe('1');
});

test.each([
  { until: 'disconnected', node: 2, isReached: ({ reachable }: Member) => !reachable },
  { until: 'declared it dead', node: 3, isReached: ({ state }: Member) => state === 'dead' },
])('a node paused until its peers have $until answers the commands in its sockets', async ({ node, isReached }) => {
  const peers = await Promise.all(NODES.filter((other) => other !== node).map(connect));
  const clients = await Promise.all(Array.from({ length: CLIENTS_PER_NODE }, () => connect(node)));
  const pid = cluster.pid(node);
  let waiting: Promise<unknown[]>[];

  process.kill(pid, 'SIGSTOP');
  try {
    waiting = clients.map((client, i) => useNewKeys(client, `paused:${node}:${i}`));
    for (const peer of peers)
      await expect
        .poll(async () => (await membersSeenBy(peer)).filter(isReached).map(({ id }) => id))
        .toContain(`node-${node}`);
  } finally {
    process.kill(pid, 'SIGCONT');
  }

  expect(await Promise.all(waiting)).toEqual(clients.map(() => NEW_KEY_REPLIES));
});
