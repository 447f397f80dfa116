/** The simulator's clients and checker for a consistent database, on real processes with partitions and kills. */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { DATABASE, FORMS, type Link, Workload } from '../simulation/consistent/workload.ts';
import { isOk, LOST, type Reply, textOf } from '../simulation/workloads/kind.ts';
import { repliesIn } from '../simulation/world/encoded-reply.ts';
import { RandomStream } from '../simulation/world/random.ts';
import { sized } from '../size.ts';
import { NODE_HOST, nameOf, ProxiedCluster } from './support/proxied-cluster.ts';
import { encodeCommand } from './support/raw-resp.ts';

const CLIENTS = 9;
const ROUNDS = sized({ short: 1, full: 2 });
const FAULTS = sized({ short: ['kill', 'partition'], full: ['kill', 'partition', 'one-way partition'] });
/** The full form outlasts the request timeout, so that the minority gives errors. */
const PARTITION_MS = sized({ short: 2500, full: 6500 });

/** Undefined if the node does not serve. */
async function withLink<T>(port: number, use: (link: Link) => Promise<T>): Promise<T | undefined> {
  const socket = connect({ host: NODE_HOST, port, noDelay: true });
  const waiting: ((reply: Reply) => void)[] = [];
  let unread = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    const { replies, rest } = repliesIn(Buffer.concat([unread, chunk]));
    unread = rest;
    for (const reply of replies) waiting.shift()(reply);
  });
  socket
    .on('error', () => {})
    .on('close', () => {
      for (const resolve of waiting) resolve(LOST);
    });
  const send: Link['send'] = async (commands) => {
    if (socket.destroyed) return commands.map(() => LOST);
    socket.write(Buffer.concat(commands.map(encodeCommand)));
    return Promise.all(commands.map(() => new Promise<Reply>((resolve) => waiting.push(resolve))));
  };
  try {
    const [selected] = await send([['SELECT', `${DATABASE}`]]);
    return isOk(selected) ? await use({ name: `port ${port}`, send }) : undefined;
  } finally {
    socket.destroy();
  }
}

test.runIf(process.platform === 'linux').each([
  ['one shard', 1],
  ['16 shards and a join', 16],
])('a consistent database is strictly serializable through partitions and kills, with %s', async (_, shards) => {
  const cluster = await ProxiedCluster.start(3);
  let isOver = false;
  onTestFinished(() => {
    isOver = true;
    return cluster.stop();
  });
  const { numbers, proxy } = cluster;
  const workload = new Workload();
  workload.shards = shards;
  const probe = workload.keyIn(0, 'probe');
  const ask = (number: number, ...command: string[]) =>
    withLink(cluster.portOf(number), async (link) => (await link.send([command]))[0]);
  const statusAt = async (number: number) => {
    const reply = await ask(number, 'KVD.STATS');
    return reply && isOk(reply) ? JSON.parse(textOf(reply)).consistent[0] : undefined;
  };
  const untilWritable = (number: number) =>
    expect.poll(() => withLink(cluster.portOf(number), (link) => workload.append(link, [probe]))).toBeTypeOf('number');
  const settledLeader = async (): Promise<number> => {
    let statuses = [];
    await expect
      .poll(async () => {
        statuses = await Promise.all(numbers.map(statusAt));
        return statuses.every((status) => status?.isSettled && status.leader && status.leader === statuses[0].leader);
      })
      .toBe(true);
    return [...numbers, 4].find((number) => nameOf(number) === statuses[0].leader);
  };

  await expect
    .poll(() => ask(1, 'KVD.DATABASE', 'SET', `${DATABASE}`, 'CONSISTENT', 'SHARDS', `${shards}`))
    .toSatisfy(isOk);
  await settledLeader();
  let [isPaused, running] = [false, 0];
  const clients = Array.from({ length: CLIENTS }, async (_, client) => {
    for (const random = new RandomStream(client, 0, 0); !isOver; await sleep(50))
      await withLink(cluster.portOf(numbers[client % numbers.length]), async (link) => {
        for (let reply: Reply = null; !isOver && isOk(reply); await sleep(random.below(80))) {
          if (isPaused) continue;
          running++;
          reply = await workload.run(link, random.pick(FORMS), random);
          running--;
        }
      });
  });
  for (let round = 0; round < ROUNDS; round++) {
    for (const fault of FAULTS) {
      const leader = await settledLeader();
      const others = numbers.filter((number) => number !== leader);
      if (fault === 'kill') await cluster.kill(leader).then(() => cluster.startNode(leader));
      else {
        // A read that waits for a majority holds back all later requests. So a write must be the first after the cut.
        isPaused = true;
        await expect.poll(() => running).toBe(0);
        for (const other of others) {
          proxy.set(nameOf(other), nameOf(leader), { kind: 'drop' });
          if (fault === 'partition') proxy.set(nameOf(leader), nameOf(other), { kind: 'drop' });
        }
        clients.push(
          withLink(cluster.portOf(leader), (link) => {
            isPaused = false;
            return workload.append(link, [probe]);
          }),
        );
        await sleep(PARTITION_MS);
      }
      await untilWritable(others[0]);
      proxy.heal();
      await untilWritable(leader);
    }
  }
  if (shards > 1) {
    clients.push(cluster.startNode(4));
    await expect.poll(() => ask(1, 'KVD.CLUSTER', 'JOIN', nameOf(4))).toSatisfy(isOk);
    await expect.poll(() => ask(1, 'KVD.CLUSTER', 'COMMIT')).toSatisfy(isOk);
    await expect.poll(async () => (await statusAt(1))?.shards.voters[nameOf(4)]).toBeGreaterThan(0);
    await cluster.kill(2).then(() => cluster.startNode(2));
    await expect.poll(async () => (await statusAt(1))?.shards.leaders[nameOf(4)]).toBe(shards / 4);
  }
  isOver = true;
  await Promise.all(clients);

  const leader = await settledLeader();
  await expect.poll(() => withLink(cluster.portOf(leader), (link) => workload.readAll(link))).toBe(true);
  workload.check();
  expect((await statusAt(leader)).term).toBeGreaterThan(FAULTS.length * ROUNDS);
  expect(workload.transactions.filter(({ result }) => result === 'ok').length).toBeGreaterThan(100);
  expect(workload.queue.popped.length).toBeGreaterThan(10);
});
