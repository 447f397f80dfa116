/**
 * `npm run bench -- killed-node`: clients read and write through three nodes; after 5 s one node is killed, and its supervisor starts it again.
 * Drawn is what the clients saw: requests that were answered, and errors, per second. The picture of README.md is such a run.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { withCluster } from '../../shared/dev-cluster.ts';
import { describeMachine, hardwareLine } from '../../shared/machine.ts';
import { rootDirectory } from '../../shared/places.ts';
import { draw, type Moment } from './drawing.ts';

const HELP = `npm run bench -- killed-node [flags]
  --clients N   each has one request on its way (default 24)
  --port N      the first of three ports (default 7479)
  --out FILE    the drawing (default docs/manual/images/killed-node.svg)`;

const NODES = 3;
const KEYS = 10_000;
const KILLED_S = 5;
const RESTART_DELAY_S = 5;
const TOTAL_S = 20;
const MOMENTS_PER_SECOND = 4;
const WARM_UP_MS = 3000;

const { values: flags } = parseArgs({
  options: {
    clients: { type: 'string', default: '24' },
    port: { type: 'string', default: '7479' },
    out: { type: 'string', default: join(rootDirectory, 'docs/manual/images/killed-node.svg') },
    help: { type: 'boolean', default: false },
  },
});
const port = Number(flags.port);

interface Tally {
  answered: number;
  failed: number;
}

function connect(node: number): Redis {
  const client = new Redis({
    host: '127.0.0.1',
    port: port + node,
    retryStrategy: () => null,
    maxRetriesPerRequest: 0,
  });
  client.on('error', () => {});
  return client;
}

/** One request after the other. A client that gets an error goes on at the next node, as a list of addresses makes most libraries do. */
async function run(number: number, tally: Tally, isOver: () => boolean): Promise<void> {
  let node = number % NODES;
  let client = connect(node);
  while (!isOver()) {
    const key = `key:${Math.floor(Math.random() * KEYS)}`;
    try {
      if (Math.random() < 0.5) await client.get(key);
      else await client.set(key, 'x'.repeat(100));
      tally.answered++;
    } catch {
      tally.failed++;
      client.disconnect();
      node = (node + 1) % NODES;
      client = connect(node);
    }
  }
  client.disconnect();
}

async function measure(data: string): Promise<readonly Moment[]> {
  const tally: Tally = { answered: 0, failed: 0 };
  let isOver = false;
  const clients = Array.from({ length: Number(flags.clients) }, (_, i) => run(i, tally, () => isOver));
  await sleep(WARM_UP_MS);
  const moments: Moment[] = [];
  let before = { ...tally };
  const beganMs = performance.now();
  for (let i = 1; i <= TOTAL_S * MOMENTS_PER_SECOND; i++) {
    await sleep(Math.max(0, beganMs + (i * 1000) / MOMENTS_PER_SECOND - performance.now()));
    moments.push({
      atS: i / MOMENTS_PER_SECOND,
      answered: (tally.answered - before.answered) * MOMENTS_PER_SECOND,
      failed: tally.failed - before.failed,
    });
    before = { ...tally };
    if (i === KILLED_S * MOMENTS_PER_SECOND) {
      process.kill(Number(readFileSync(join(data, 'node-2/kvd.pid'), 'utf8')), 'SIGKILL');
    }
  }
  isOver = true;
  await Promise.all(clients);
  return moments;
}

async function measureAndDraw(data: string): Promise<void> {
  const moments = await measure(data);
  const events = [
    { atS: KILLED_S, text: 'node-2 is killed' },
    { atS: KILLED_S + RESTART_DELAY_S, text: 'and started again' },
  ];
  const machine = hardwareLine(describeMachine());
  writeFileSync(
    flags.out,
    await draw(moments, events, `${flags.clients} clients, three nodes on one machine. ${machine}`),
  );
  const failed = moments.reduce((sum, moment) => sum + moment.failed, 0);
  const answered = moments.reduce((sum, moment) => sum + moment.answered / MOMENTS_PER_SECOND, 0);
  console.log(`${Math.round(answered)} requests answered, ${failed} failed; drawn to ${flags.out}`);
}

if (flags.help) console.log(HELP);
else await withCluster(port, ['--restart-delay', `${RESTART_DELAY_S}s`], measureAndDraw);
