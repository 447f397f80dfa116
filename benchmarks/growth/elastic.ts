/**
 * `npm run bench -- elastic`: a cluster grows from three nodes to five and shrinks to three again, while clients read
 * and write. It must lose nothing, refuse nothing, move little more than necessary, and keep its latency low. Each node
 * has a fixed share of a core, so that a new node adds CPU time and takes none from the others.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster, Redis } from 'ioredis';
import { ElasticCluster, nameOf } from '../../test/integration/support/elastic-cluster.ts';
import { SteadyLoad } from '../../test/integration/support/steady-load.ts';
import { CpuShares, shareClause } from '../shared/cpu-shares.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { removeDataAtExit, withDirectory, BUILT } from '../shared/places.ts';
import { table } from '../shared/report.ts';
import { limitNodes, measureCapacity } from './capacity.ts';
import { leastMoved, Observer } from './observer.ts';

const HELP = `npm run bench -- elastic [flags]
  --mib N        data, in values of 1 KiB (default 100)
  --share N      of a core for each node; 0 sets no limit (default 0.3)
  --load N       the part of the most that three nodes serve, half of it writes (default 0.6)
  --rate N       requests a second, in place of --load
  --calm N       seconds before the first change, and half as many after each (default 20)
  --port N       the first of eight ports (default 7479)
  --data FOLDER  where the nodes keep their data (default benchmarks/.data)
It ends with code 1 when anything is not as it must be.`;

const VALUE_BYTES = 1024;
const NODES_MAX = 5;
const FAILURES_SHOWN = 10;
/** What must hold. */
const SECONDS_MAX = 180;
const MOVED_MAX = 1.1;
const SLOWER_MAX = 3;

const { values: flags } = parseArgs({
  options: {
    mib: { type: 'string', default: '100' },
    share: { type: 'string', default: '0.3' },
    load: { type: 'string', default: '0.6' },
    rate: { type: 'string' },
    calm: { type: 'string', default: '20' },
    port: { type: 'string', default: '7479' },
    data: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
});

/** A line of the table: what was measured, what must hold, and whether it does. */
interface Finding {
  readonly what: string;
  readonly found: string;
  readonly wanted: string;
  readonly isMet: boolean;
}

interface Scene {
  /** Of node 2, which stays all the time. */
  readonly client: Redis;
  readonly observer: Observer;
  readonly keys: number;
  /** Of the time before the first change. */
  readonly calmP99Ms: number;
}

/** Has the change made, and judges it. */
async function change(scene: Scene, action: 'join' | 'leave', nodes: readonly number[]): Promise<readonly Finding[]> {
  const { client, observer, keys, calmP99Ms } = scene;
  const what = `two ${action}`;
  for (const node of nodes) await client.call('KVD.CLUSTER', action, nameOf(node));
  const before = await observer.look();
  await client.call('KVD.CLUSTER', 'COMMIT');
  await observer.untilChangeEnds();
  const after = await observer.look();
  const seconds = after.atS - before.atS;
  const p99Ms = observer.p99Ms(before.atS, after.atS);
  const moved = (after.movedRecords - before.movedRecords) / (keys * leastMoved(before, after));
  return [
    finding(`${what}: time`, seconds, SECONDS_MAX, (value) => `${value.toFixed(0)} s`),
    finding(`${what}: moved, of the least possible`, moved, MOVED_MAX, (value) => value.toFixed(2)),
    finding(
      `${what}: p99, was ${calmP99Ms.toFixed(1)} ms`,
      p99Ms,
      SLOWER_MAX * calmP99Ms,
      (value) => `${value.toFixed(1)} ms`,
    ),
  ];
}

function finding(what: string, value: number, most: number, show: (value: number) => string): Finding {
  return { what, found: show(value), wanted: `at most ${show(most)}`, isMet: value <= most };
}

function connect(cluster: ElasticCluster, node: number): Redis {
  const client = new Redis({ host: '127.0.0.1', port: cluster.portOf(node) });
  client.on('error', () => {});
  return client;
}

async function measure(cluster: ElasticCluster, shares: CpuShares | undefined): Promise<readonly Finding[]> {
  const calmMs = 1000 * Number(flags.calm);
  const keys = Math.round((Number(flags.mib) * 1024 * 1024) / VALUE_BYTES);
  const load = new SteadyLoad({ keys, valueBytes: VALUE_BYTES, rate: 0, underWayMax: Infinity });
  const client = connect(cluster, 2);
  await load.fill(client);
  console.error(`${flags.mib} MiB are written`);
  const clusterClient = new Cluster([1, 2, 3].map((node) => ({ host: '127.0.0.1', port: cluster.portOf(node) })));
  clusterClient.on('error', () => {});
  const clients = [client, clusterClient];
  const capacity = await measureCapacity(load, clients, () => limitNodes(cluster, shares, [1, 2, 3]));
  const rate = Math.round(Number(flags.rate ?? capacity * Number(flags.load)));
  console.log(`${flags.mib} MiB, ${shareClause(shares)}, ${rate} of at most ${capacity} requests a second`);
  load.rate = rate;
  load.begin(clients);
  const operator = connect(cluster, 2);
  const observer = new Observer(load, operator);
  const watch = (node: number): void => observer.watch(nameOf(node), connect(cluster, node));
  for (const node of [1, 2, 3]) watch(node);
  await sleep(calmMs);
  const scene = { client: operator, observer, keys, calmP99Ms: observer.p99Ms(0, observer.seconds) };

  const applied = cluster.apply(2, 4, 5);
  limitNodes(cluster, shares, [4, 5]);
  await applied;
  for (const node of [4, 5]) watch(node);
  const grown = await change(scene, 'join', [4, 5]);
  await sleep(calmMs / 2);
  const shrunk = await change(scene, 'leave', [1, 3]);
  await sleep(calmMs / 2);
  await load.end();
  observer.end();
  shares?.release();
  clusterClient.disconnect();
  operator.disconnect();

  // Through a node that has come.
  const reader = connect(cluster, 4);
  const lost = (await load.missing(reader)).length;
  reader.disconnect();
  client.disconnect();
  for (const failure of load.failures.slice(0, FAILURES_SHOWN)) console.error(`failed: ${failure}`);
  const count = (value: number): string => value.toLocaleString('en-US');
  return [
    finding(`failed, of ${count(load.answered.length)} requests`, load.failures.length, 0, count),
    finding('wrong answers', load.wrong.length, 0, count),
    finding(`lost, of ${count(keys)} acknowledged values`, lost, 0, count),
    ...grown,
    ...shrunk,
  ];
}

async function main(): Promise<void> {
  if (flags.help) return console.log(HELP);
  console.log(machineLine(describeMachine()));
  removeDataAtExit();
  const shares = CpuShares.open(Number(flags.share), NODES_MAX);
  const run = async (data: string): Promise<void> => {
    const cluster = await ElasticCluster.start(3, { port: Number(flags.port), data, installation: BUILT });
    try {
      const findings = await measure(cluster, shares);
      const rows = findings.map(({ what, found, wanted, isMet }) => [what, found, wanted, isMet ? 'yes' : 'NO']);
      console.log(table(['', 'found', 'wanted', 'met'], rows));
      if (findings.some(({ isMet }) => !isMet)) process.exitCode = 1;
    } catch (error) {
      console.error(`The nodes have said:\n${cluster.log()}`);
      throw error;
    } finally {
      await cluster.stop();
    }
  };
  await (flags.data === undefined ? withDirectory(run) : run(flags.data));
}

await main();
