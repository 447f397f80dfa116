/**
 * `npm run bench -- autoscale`: the load rises and falls, and `kvd autoscale` starts a node and stops it again. No
 * request may fail, and no acknowledged write may be lost. Each node has a fixed share of a core.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { capacityOf } from '../../packages/cli/src/scaling/capacity.ts';
import { cpuLoad, measureLoad } from '../../packages/cli/src/scaling/load.ts';
import { ElasticCluster } from '../../test/integration/support/elastic-cluster.ts';
import { Program } from '../../test/integration/support/program.ts';
import { SteadyLoad } from '../../test/integration/support/steady-load.ts';
import { CpuShares, shareClause } from '../shared/cpu-shares.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { BUILT, removeDataAtExit, withDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';
import { limitNodes, measureCapacity } from './capacity.ts';
import { Observer } from './observer.ts';

const HELP = `npm run bench -- autoscale [flags]
  --share N    of a core for each node; 0 sets no limit (default 0.3)
  --load N     the peak, as a part of the most that three nodes serve, half of it writes (default 0.85)
  --busy N     the peak in requests a second, in place of --load
  --calm N     requests a second at first and in the end (default: 0.3 of the most)
  --cpu N      the autoscaler's --cpu-percent (default: none, or 30 if the nodes have no limit)
  --estimates  only compare the estimate of the capacity in use with the real share, at several loads
  --keys N     of 200 bytes each (default 100000)
  --port N     the first of eleven ports (default 7479)
It ends with code 1 when a request failed, something is lost, a node came too early, or none came and went.`;

const NODES_MAX = 4;
const CALM_LOAD = 0.3;
/** Nodes that share the cores of a small machine cannot reach the autoscaler's default. */
const UNLIMITED_CPU_PERCENT = '30';
const ESTIMATED_SHARES = [0.1, 0.3, 0.6, 0.85];
const [SETTLE_MS, ESTIMATE_MS] = [2000, 6000];
const VALUE_BYTES = 200;
const CALM_MS = 20_000;
/** The load goes on for this long after each change, so that late failures count too. */
const AFTER_CHANGE_MS = 15_000;
/** Behind those of the cluster and of its spares. */
const OWN_PORT = 8;

const { values: flags } = parseArgs({
  options: {
    share: { type: 'string', default: '0.3' },
    load: { type: 'string', default: '0.85' },
    busy: { type: 'string' },
    calm: { type: 'string' },
    cpu: { type: 'string' },
    estimates: { type: 'boolean', default: false },
    keys: { type: 'string', default: '100000' },
    port: { type: 'string', default: '7479' },
    help: { type: 'boolean', default: false },
  },
});

function connect(port: number): Redis {
  return new Redis({ host: '127.0.0.1', port }).on('error', () => {});
}

async function printEstimates(cluster: ElasticCluster, load: SteadyLoad, clients: Redis[], capacity: number) {
  const members = [1, 2, 3].map((node) => ({ id: `${node}`, host: '127.0.0.1', port: cluster.portOf(node) }));
  const rows: string[][] = [];
  load.begin(clients);
  for (const share of ESTIMATED_SHARES) {
    load.rate = capacity * share;
    await sleep(SETTLE_MS);
    const loads = await measureLoad(members as never, { timeoutMs: 5000 }, ESTIMATE_MS);
    const cpu = loads.reduce((sum, each) => sum + cpuLoad(each), 0) / loads.length;
    rows.push([share, cpu, capacityOf(loads).used].map((each) => `${Math.round(100 * each)} %`));
  }
  await load.end();
  for (const client of clients) client.disconnect();
  console.log(table(['share of the peak rate', 'CPU load', 'estimate'], rows));
  return [['failed requests', `${load.failures.length}`]];
}

async function measure(
  cluster: ElasticCluster,
  data: string,
  shares: CpuShares | undefined,
): Promise<readonly (readonly string[])[]> {
  const keys = Number(flags.keys);
  const load = new SteadyLoad({ keys, valueBytes: VALUE_BYTES, rate: 0, underWayMax: Infinity });
  const clients = [1, 2, 3].map((node) => connect(cluster.portOf(node)));
  await load.fill(clients[0] as Redis);
  const capacity = await measureCapacity(load, clients, () => limitNodes(cluster, shares, [1, 2, 3]));
  if (flags.estimates) return printEstimates(cluster, load, clients, capacity);
  const calm = Math.round(Number(flags.calm ?? capacity * CALM_LOAD));
  const busy = Math.round(Number(flags.busy ?? capacity * Number(flags.load)));
  console.log(`${shareClause(shares)}, a peak of ${busy} of at most ${capacity} requests a second`);
  const port = Number(flags.port) + OWN_PORT;
  const percent = flags.cpu ?? (shares === undefined ? UNLIMITED_CPU_PERCENT : undefined);
  const threshold = percent === undefined ? [] : ['--cpu-percent', percent];
  const limits = [...threshold, '--nodes-max', `${NODES_MAX}`, '--interval', '5s', '--cool-down', '5s'];
  const place = ['--join', `127.0.0.1:${cluster.portOf(1)}`, '--port', `${port}`, '--data', join(data, 'more')];
  const scaler = new Program([...BUILT.kvd, 'autoscale', '--supervised', ...place, ...limits]);
  // The new node is a child of the autoscaler, and inherits its group.
  shares?.limit([scaler.child.pid as number]);
  const operator = connect(cluster.portOf(1));
  const observer = new Observer(load, operator);
  const report = (text: string): void => console.log(`${observer.seconds.toFixed(0).padStart(4)} s  ${text}`);
  try {
    load.rate = calm;
    load.begin(clients);
    await sleep(CALM_MS);
    if (scaler.lines.some((line) => line.includes('wanted')))
      throw new Error(`a node was wanted at ${calm} requests a second`);
    load.rate = busy;
    report(`${busy} requests a second`);
    await scaler.line('auto-1 joins');
    report('auto-1 joins');
    await observer.untilChangeEnds();
    report('auto-1 has joined');
    await sleep(AFTER_CHANGE_MS);
    load.rate = calm;
    report(`${calm} requests a second`);
    await scaler.line('well: 3 nodes', scaler.lines.length);
    report('auto-1 has left');
    await sleep(AFTER_CHANGE_MS);
    await load.end();
  } finally {
    scaler.child.kill('SIGTERM');
    await scaler.ended;
    shares?.release();
    console.error(scaler.lines.filter((line) => /wanted|can leave|well/.test(line)).join('\n'));
  }
  observer.end();
  const missing = await load.missing(clients[1] as Redis);
  for (const client of [...clients, operator]) client.disconnect();
  return [
    [`failed, of ${load.answered.length.toLocaleString('en-US')} requests`, `${load.failures.length}`],
    ['wrong answers', `${load.wrong.length}`],
    [`lost, of ${keys.toLocaleString('en-US')} acknowledged values`, `${missing.length}`],
  ];
}

async function main(): Promise<void> {
  if (flags.help) return console.log(HELP);
  console.log(machineLine(describeMachine()));
  removeDataAtExit();
  const shares = CpuShares.open(Number(flags.share), NODES_MAX);
  await withDirectory(async (data) => {
    const cluster = await ElasticCluster.start(3, { port: Number(flags.port), data, installation: BUILT });
    try {
      const findings = await measure(cluster, data, shares);
      console.log(table(['', 'found'], findings));
      if (findings.some(([, count]) => count !== '0')) process.exitCode = 1;
    } finally {
      await cluster.stop();
    }
  });
}

await main();
