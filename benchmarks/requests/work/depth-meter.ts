/**
 * The process that counts the calls for one command, by how many commands wait on each connection. It takes a kind of
 * database as its argument, and prints `DepthWork` as JSON. Each client sends its next commands as soon as it has the
 * replies to the last ones. Four in five are a GET and the others a SET, on random keys.
 */
import { Session } from 'node:inspector/promises';
import { SeedRandom } from '../../../test/simulation/world/random.ts';
import { callSites, startCounting } from './calls.ts';
import { CLIENTS, Clients, type Exchange, NODES, type Round, startCluster } from './cluster.ts';
import { DEPTHS, type DepthKind, type DepthWork } from './depth.ts';
import type { Words } from './everyday.ts';
import { sumOf } from './report.ts';
import { pipeline } from './workloads.ts';

const KEYS_PER_CLIENT = 400;
const COMMANDS_PER_CLIENT = 600;
const WRITE_EVERY = 5;
const SETTLE_MS = 20_000;
const REPLIES = /^(\+OK\r\n|\$100\r\n\w{100}\r\n)+$/;

const kind = process.argv[2] as DepthKind;
const random = new SeedRandom(1).stream('commands');
let values = 0;

function set(key: number): Words {
  return ['SET', `key:${key}`, `${values++}`.padEnd(100, 'v')];
}

function anyCommand(): Words {
  const key = random.uint32() % (CLIENTS * KEYS_PER_CLIENT);
  return random.uint32() % WRITE_EVERY === 0 ? set(key) : ['GET', `key:${key}`];
}

function roundOf(exchangeOf: (client: number) => Exchange): Round {
  return Array.from({ length: CLIENTS }, (_, client) => exchangeOf(client));
}

async function runChecked(rounds: readonly Round[]): Promise<void> {
  await clients.run(rounds);
  clients.check(rounds);
}

const world = await startCluster(NODES, { engine: { memtableSizeBytes: 128 << 20 } });
const clients = new Clients(world);
if (kind !== 'default') {
  const change = ['KVD.DATABASE', 'SET', 0, 'CONSISTENT', ...(kind === 'sharded' ? ['SHARDS', 16] : [])];
  await runChecked([roundOf((client) => pipeline(/^\+/, [client === 0 ? change : ['PING']]))]);
  await world.wait(SETTLE_MS);
}
const keysOf = (client: number): number[] => Array.from({ length: KEYS_PER_CLIENT }, (_, i) => i * CLIENTS + client);
await runChecked([roundOf((client) => pipeline(REPLIES, keysOf(client).map(set)))]);

const inspector = new Session();
inspector.connect();
await startCounting(inspector);
const calls: number[] = [];
for (const depth of DEPTHS) {
  const exchange = (): Exchange => pipeline(REPLIES, Array.from({ length: depth }, anyCommand));
  const rounds = Array.from({ length: COMMANDS_PER_CLIENT / depth }, () => roundOf(exchange));
  const sites = await callSites(inspector, () => clients.runFreely(rounds), CLIENTS * COMMANDS_PER_CLIENT);
  clients.check(rounds);
  calls.push(Math.round(sumOf(sites)));
}
console.log(JSON.stringify({ kind, calls: calls } satisfies DepthWork));
