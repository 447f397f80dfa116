/**
 * `npm run bench -- rebuild`: how long a wiped node of three, and a joining fourth, take to get their data. The peers are
 * a plain copy of the files, and an earlier commit on the same data.
 */
import { execFileSync } from 'node:child_process';
import { renameSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { checkOut } from '../../test/integration/support/earlier-commit.ts';
import { ElasticCluster } from '../../test/integration/support/elastic-cluster.ts';
import { fromSources } from '../../test/integration/support/program.ts';
import { SteadyLoad } from '../../test/integration/support/steady-load.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { removeDataAtExit, withDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';

const HELP = `npm run bench -- rebuild [flags]
  --keys N         (default 1000000)
  --bytes N        of each value (default 100)
  --rate N         requests a second, half of them writes (default 1000)
  --beside COMMIT  measure that commit under load too; it also writes the data
  --kill           one more rebuild, during which a source is killed and restarted
  --port N         the first of four ports (default 7479)
It ends with code 1 if a key is missing or wrong.`;

const NODES = [1, 2, 3];
const CLIENTS = 49;
/** For compactions to end, and for code to be optimized. */
const SETTLE_MS = 10_000;

const { values: flags } = parseArgs({
  options: {
    keys: { type: 'string', default: '1000000' },
    bytes: { type: 'string', default: '100' },
    rate: { type: 'string', default: '1000' },
    beside: { type: 'string' },
    kill: { type: 'boolean', default: false },
    port: { type: 'string', default: '7479' },
    help: { type: 'boolean', default: false },
  },
});
const rate = Number(flags.rate);
const rows: string[][] = [];

function newLoad(): SteadyLoad {
  return new SteadyLoad({ keys: Number(flags.keys), valueBytes: Number(flags.bytes), rate, underWayMax: rate });
}

function connect(cluster: ElasticCluster, node: number): Redis & Disposable {
  const client = new Redis({ host: '127.0.0.1', port: cluster.portOf(node) }).on('error', () => {});
  return Object.assign(client, { [Symbol.dispose]: () => client.disconnect() });
}

async function timed(what: string, load: SteadyLoad | undefined, work: () => unknown): Promise<void> {
  const [startMs, failedBefore] = [performance.now(), load?.failures.length ?? 0];
  await work();
  const seconds = (performance.now() - startMs) / 1000;
  const times = load?.answered.flatMap(({ atMs, tookMs }) => (atMs >= startMs ? tookMs : [])).sort((a, b) => a - b);
  const p99 = times?.[Math.floor(times.length * 0.99)]?.toFixed(0) ?? '';
  rows.push([what, seconds.toFixed(1), p99, load === undefined ? '' : `${load.failures.length - failedBefore}`]);
  console.error(rows.at(-1)?.join('  '));
}

async function wipe(cluster: ElasticCluster): Promise<void> {
  await cluster.kill(1);
  cluster.loseDisk(1);
  await cluster.startNode(1);
}

async function rebuilt(cluster: ElasticCluster): Promise<void> {
  using client = connect(cluster, 1);
  while (JSON.parse(String(await client.call('KVD.STATS'))).copies.left > 0) await sleep(100);
}

async function measureUnderLoad(cluster: ElasticCluster, name: string): Promise<void> {
  const load = newLoad();
  using stack = new DisposableStack();
  load.begin(Array.from({ length: CLIENTS }, () => stack.use(connect(cluster, 2))));
  await sleep(SETTLE_MS);
  await timed(`${name}: load alone`, load, () => sleep(SETTLE_MS));
  await wipe(cluster);
  await timed(`${name}: rebuild`, load, () => rebuilt(cluster));
  if (flags.kill) {
    await wipe(cluster);
    await timed(`${name}: rebuild, with a source killed`, load, async () => {
      await sleep(1000);
      await cluster.kill(3);
      await cluster.startNode(3);
      await rebuilt(cluster);
    });
  }
  await cluster.apply(2, 4);
  await cluster.operate(2, 'join', 'node-4');
  await cluster.operate(2, 'commit');
  const client = stack.use(connect(cluster, 2));
  await timed(`${name}: join`, load, async () => {
    while (JSON.parse(String(await client.call('KVD.CLUSTER', 'STATUS'))).change !== undefined) await sleep(200);
  });
  await load.end();
  // The joined node reads from its own replicas where it has them.
  const wrong = [...load.wrong, ...(await load.missing(stack.use(connect(cluster, 4)), 'KVD.WITH', 'R', '1'))];
  console.log(`${name}: ${wrong.length} keys missing or wrong`, ...wrong.slice(0, 3), ...load.failures.slice(0, 3));
  if (wrong.length > 0) process.exitCode = 1;
}

async function restart(cluster: ElasticCluster, whileStopped: (node: number) => unknown): Promise<void> {
  await Promise.all(NODES.map((node) => cluster.kill(node, 'SIGTERM')));
  execFileSync('sync');
  for (const node of NODES) await whileStopped(node);
  await Promise.all(NODES.map((node) => cluster.startNode(node)));
}

async function measure(data: string): Promise<void> {
  const earlier = flags.beside === undefined ? undefined : checkOut(flags.beside, data);
  const cluster = await ElasticCluster.start(NODES.length, {
    ...{ data, port: Number(flags.port), flags: ['--max-memory-bytes', '512MiB'] },
    installation: earlier ?? fromSources,
  });
  try {
    using client = connect(cluster, 2);
    await newLoad().fill(client);
    await sleep(SETTLE_MS);
    const copyOf = (node: number): string => `${cluster.folderOf(node)}.copy`;
    cluster.installation = fromSources;
    await restart(cluster, (node) =>
      timed(`cp -r and sync of node ${node}`, undefined, () => {
        execFileSync('cp', ['-r', cluster.folderOf(node), copyOf(node)]);
        execFileSync('sync');
      }),
    );
    await sleep(SETTLE_MS);
    await wipe(cluster);
    await timed('kvd: rebuild without load', undefined, () => rebuilt(cluster));
    await measureUnderLoad(cluster, 'kvd');
    if (earlier === undefined) return;
    await cluster.kill(4);
    cluster.loseDisk(4);
    cluster.installation = earlier;
    await restart(cluster, (node) => {
      cluster.loseDisk(node);
      renameSync(copyOf(node), cluster.folderOf(node));
    });
    await measureUnderLoad(cluster, flags.beside as string);
  } finally {
    await cluster.stop();
  }
}

if (flags.help) console.log(HELP);
else {
  console.log(machineLine(describeMachine()));
  removeDataAtExit();
  await withDirectory(measure);
  console.log(table(['', 'seconds', 'p99, ms', 'failed requests'], rows));
}
