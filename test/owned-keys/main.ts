/**
 * `npm run campaign -- nodes`: the serial replay of an always-writable database on real processes, beside Redis. Nodes are
 * killed, stopped and paused one at a time. See simulation/replay/own-keys-client.ts.
 */
import { delimiter } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { DevCluster, processGone } from '../integration/support/dev-cluster.ts';
import { RawClient } from '../integration/support/raw-resp.ts';
import { RedisServer, redisServerVersion } from '../integration/support/redis-server.ts';
import { type Command, SETUP } from '../simulation/replay/commands.ts';
import { OwnKeysClient, WrongReply } from '../simulation/replay/own-keys-client.ts';
import { OwnKeysDraw } from '../simulation/replay/own-keys-draw.ts';
import { isError, LOST, type Reply, textOf } from '../simulation/workloads/kind.ts';
import { repliesIn } from '../simulation/world/encoded-reply.ts';
import { RandomStream } from '../simulation/world/random.ts';

const HELP = `npm run campaign -- nodes [flags]
  --seconds N       how long nodes fail (default 60)
  --clients N       (default 20)
  --calm MS         the longest time between two outages (default 3000)
  --redis PROGRAM   a redis-server 8.4 or later (default: the first of OTHER_REDIS_SERVERS, or redis-server)
  --seed N          for the commands; the timing is not repeatable (default: random)`;
const NODES = [1, 2, 3];

const { values: flags } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    clients: { type: 'string', default: '20' },
    calm: { type: 'string', default: '3000' },
    redis: { type: 'string', default: process.env['OTHER_REDIS_SERVERS']?.split(delimiter)[0] || 'redis-server' },
    seed: { type: 'string', default: `${Math.floor(Math.random() * 2 ** 32)}` },
    help: { type: 'boolean', default: false },
  },
});
if (flags.help) {
  console.log(HELP);
  process.exit(0);
}
const [, major = 0, minor = 0] = /v=(\d+)\.(\d+)/.exec(redisServerVersion(flags.redis) ?? '')?.map(Number) ?? [];
if (100 * major + minor < 804) {
  console.error(`nodes: ${flags.redis} is not a redis-server 8.4 or later; name one with --redis`);
  process.exit(2);
}

const totals = { replies: 0, outages: 0, keySets: 0, wrong: 0 };
/** Each has ended the use of one set of keys. */
const errors: string[] = [];
let isOver = false;
let failingNode: number | undefined;

/** Returns a function that sends a pipeline. It connects again after a lost connection. */
function senderTo(port: number): (commands: readonly Command[]) => Promise<readonly Reply[]> {
  let client: RawClient | undefined;
  return async (commands) => {
    try {
      if (!client?.isOpen) client = await RawClient.connect(port, 2);
      return repliesIn(Buffer.concat(await client.pipeline(commands))).replies;
    } catch {
      return commands.map(() => LOST);
    }
  };
}

async function useOwnKeys(cluster: DevCluster, redis: RedisServer, number: number): Promise<void> {
  const random = new RandomStream(Number(flags.seed), number, 0);
  const [toRedis, toNodes] = [senderTo(redis.port), NODES.map((node) => senderTo(cluster.port + node - 1))];
  const [names] = await toRedis([['COMMAND', 'LIST']]);
  const known = new Set(names.map((name) => textOf(name).toUpperCase()));
  for (let round = 0; !isOver; round++) {
    const draw = new OwnKeysDraw(random, `c${number}:${round}`, Date.now, (command) => known.has(command));
    const client = new OwnKeysClient({
      draw,
      send: async (commands) => {
        const node = random.pick(random.chance(0.005) ? NODES : NODES.filter((each) => each !== failingNode));
        return { node: `node-${node}`, replies: await toNodes[node - 1](commands) };
      },
      // No command blocks inside MULTI.
      runOnSingleStore: async (command) => {
        const [, queued, results] = await toRedis([['MULTI'], command, ['EXEC']]);
        return isError(queued) ? queued : results[0];
      },
      wait: sleep,
      compared: () => void totals.replies++,
    });
    await client
      .run(random.pick([100, 300, 1000]), () => isOver)
      .catch((error) => {
        if (!(error instanceof WrongReply)) throw error;
        totals.wrong++;
        console.log(`WRONG ${error.message}\n`);
      });
    totals.keySets++;
    if (client.error !== undefined) errors.push(client.error.replace(/\d+/g, 'N'));
    await toRedis([['DEL', ...draw.keys]]);
    await random.pick(toNodes)([['DEL', ...draw.keys]]);
  }
}

async function failOneNode(cluster: DevCluster, random: RandomStream): Promise<void> {
  const node = random.pick(NODES);
  const [pid, signal] = [cluster.pid(node), random.pick(['SIGKILL', 'SIGKILL', 'SIGTERM', 'SIGSTOP', 'SIGSTOP'])];
  failingNode = node;
  process.kill(pid, signal);
  if (signal === 'SIGSTOP') {
    await sleep(random.between(100, random.pick([1000, 6000])));
    process.kill(pid, 'SIGCONT');
  } else {
    await processGone(pid);
    const send = senderTo(cluster.port + node - 1);
    while ((await send([['PING']]))[0].text !== 'PONG') await sleep(50);
  }
  failingNode = undefined;
  totals.outages++;
}

const redis = await RedisServer.start([], flags.redis);
const cluster = await DevCluster.start(NODES.length, ['--restart-delay', '1s']);
try {
  await senderTo(cluster.port)(SETUP);
  const clients = Array.from({ length: Number(flags.clients) }, (_, i) => useOwnKeys(cluster, redis, i + 1));
  const [random, endMs] = [
    new RandomStream(Number(flags.seed), 0, 0),
    performance.now() + 1000 * Number(flags.seconds),
  ];
  while (performance.now() < endMs) {
    await sleep(random.below(Number(flags.calm) + 1));
    await failOneNode(cluster, random);
    if (totals.outages % 50 === 0) console.log(`${totals.outages} outages, ${totals.replies} replies`);
  }
  isOver = true;
  await Promise.all(clients);
} finally {
  await Promise.all([cluster.stop(), redis.stop()]);
}
const { replies, outages, keySets, wrong } = totals;
console.log(`seed ${flags.seed}: ${replies} replies compared through ${outages} outages, and ${wrong} were wrong`);
console.log(`${errors.length} of ${keySets} sets of keys ended early:`);
for (const [error, { length }] of Map.groupBy(errors, String)) console.log(`${`${length}`.padStart(6)}  ${error}`);
process.exit(wrong === 0 && replies > 0 ? 0 : 1);
