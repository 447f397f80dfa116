/** The real autoscaler and real nodes on simulated machines. Half of the requests are writes of 200 bytes. The clients use all members. */
import { Duplex } from 'node:stream';
import { connect } from '../../../packages/cli/src/kvctl/connection.ts';
import { Autoscaler } from '../../../packages/cli/src/scaling/autoscale.ts';
import type { ScalingRuntime } from '../../../packages/cli/src/scaling/load.ts';
import type { Provisioner } from '../../../packages/cli/src/scaling/provisioners.ts';
import { resolveSettings } from '../../../packages/cli/src/settings/config.ts';
import { autoscaleSettings } from '../../../packages/cli/src/settings/settings.ts';
import { setUp } from '../../faults/bystanders/events.ts';
import { table } from '../../shared/report.ts';
import { HOST, PORT, SimulatedCluster } from './cluster.ts';
import { Load } from './load.ts';

const [SETTLE_MS, CALM_MS, CHANGE_MS_MAX] = [20_000, 25_000, 300_000];
/** The load, and how many members there must be in the end. */
const PHASES = [
  [0.3, 3],
  [0.85, 4],
  [0.3, 3],
] as const;

const cluster = new SimulatedCluster();
const { world, running } = cluster;
/** The numbers of the nodes that the autoscaler has added, by name. */
const added = new Map<string, number>();
let nodesMost = 0;

function streamTo(port: number): Duplex {
  const stream = new Duplex({
    read: () => {},
    write: (chunk, _, done) => done(void socket.write(chunk)),
    destroy: (error, done) => {
      socket.destroy();
      done(error);
    },
  });
  const handlers = { data: (chunk: Buffer) => stream.push(Buffer.from(chunk)), closed: () => stream.destroy() };
  const socket = world.network.connect({ host: HOST, port }, handlers);
  return stream;
}

const runtime: ScalingRuntime = {
  nowMs: () => world.nowMs,
  sleep: (durationMs) => cluster.wait(durationMs),
  connect: (target) => connect({ ...target, timeoutMs: CHANGE_MS_MAX, open: () => streamTo(target.port) }),
};
const provisioner: Provisioner = {
  add: async (id) => {
    const node = added.getOrInsert(id, cluster.nodes + added.size);
    void cluster.start(node, id).then(() => load.serve(node));
    nodesMost = Math.max(nodesMost, running.size);
  },
  remove: (id) => cluster.stop(added.get(id) as number),
  stop: async () => {},
  killAll: () => {},
};

await setUp(cluster, 'default', 0);
const load = new Load(cluster, { keys: 5000, valueBytes: 200, writeEvery: 2, seed: 1 });
await load.fill();
await cluster.wait(SETTLE_MS);
const peak = await load.peak();
console.log(`three nodes serve at most ${peak} requests a second`);

const beganMs = world.nowMs;
let lastLine = '';
const report = (line: string): void => {
  const leaver = added.get(/^(\S+) leaves/.exec(line)?.[1] ?? '');
  if (leaver !== undefined) void load.drain(leaver);
  lastLine = line;
  console.log(`${((world.nowMs - beganMs) / 1000).toFixed(0).padStart(4)} s  ${line}`);
};
const settings = resolveSettings(autoscaleSettings, {
  environment: {},
  flags: { join: `${HOST}:${PORT}`, interval: '10s', coolDown: '60s' },
});
load.rate = PHASES[0][0] * peak;
void load.begin();
void new Autoscaler(settings, provisioner, report, new AbortController().signal, runtime).run();
const rows: string[][] = [];
for (const [share, wanted] of PHASES) {
  [load.rate, nodesMost] = [share * peak, running.size];
  const [mostAllowed, fromMs] = [Math.max(wanted, running.size), world.nowMs];
  const isSettled = (): boolean => world.nowMs > fromMs + CALM_MS && lastLine.startsWith(`well: ${wanted} nodes`);
  while (!isSettled() && world.nowMs < fromMs + CHANGE_MS_MAX && nodesMost <= mostAllowed) await cluster.wait(1000);
  rows.push([`${100 * share} %`, `${running.size}`, `${nodesMost}`, `${load.failed}`]);
  if (!isSettled() || load.failed > 0) process.exitCode = 1;
}
console.log(table(['share of the peak rate', 'nodes in the end', 'most nodes', 'errors'], rows));
process.exit();
