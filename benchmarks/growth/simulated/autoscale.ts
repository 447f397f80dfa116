/** The real autoscaler and real nodes on simulated machines. Half of the requests are writes of 200 bytes. */
import { Duplex } from 'node:stream';
import { KvdNode } from '@kvd/node';
import { connect } from '../../../packages/cli/src/kvctl/connection.ts';
import { Autoscaler } from '../../../packages/cli/src/scaling/autoscale.ts';
import type { ScalingRuntime } from '../../../packages/cli/src/scaling/load.ts';
import type { Provisioner } from '../../../packages/cli/src/scaling/provisioners.ts';
import { resolveSettings } from '../../../packages/cli/src/settings/config.ts';
import { autoscaleSettings } from '../../../packages/cli/src/settings/settings.ts';
import { Client } from '../../faults/bystanders/client.ts';
import { World } from '../../requests/work/world.ts';
import { table } from '../../shared/report.ts';
import { Machine } from './machine.ts';

const [HOST, PORT, NODES, SHARE] = ['127.0.0.1', 7379, 3, 1 / 3];
const [KEYS, VALUE, IN_FLIGHT] = [5000, 'v'.repeat(200), 96];
const [SETTLE_MS, PEAK_MS, CALM_MS, CHANGE_MS_MAX] = [20_000, 2000, 35_000, 300_000];
/** The load, and how many members there must be in the end. */
const PHASES = [
  [0.3, NODES],
  [0.85, NODES + 1],
  [0.3, NODES],
] as const;

const world = new World();
const nodes = new Map<string, KvdNode>();
const [idle, waiting] = [[] as Client[], [] as ((client: Client) => void)[]];
let [started, sent, failed, rate, nodesMost, isOver] = [0, 0, 0, 0, 0, false];

function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => world.timers.set(durationMs, resolve));
}

function startNode(id: string, wayIn: { readonly initialMembers: string; readonly join?: string }): Promise<void> {
  const config = { id, host: HOST, port: PORT + started++, dataDirectory: '/data', ...wayIn };
  const node = new KvdNode(config, new Machine(world, id, SHARE).runtime);
  nodesMost = Math.max(nodesMost, nodes.set(id, node).size);
  return node.start();
}

/** The clients of the first three nodes form a pool. A request waits for a connection if all are in use. */
async function request(): Promise<void> {
  const number = sent++;
  const client = idle.shift() ?? (await new Promise<Client>((resolve) => waiting.push(resolve)));
  const key = `key:${((number >> 1) * 7919) % KEYS}`;
  await client.send([number % 2 === 0 ? ['GET', key] : ['SET', key, VALUE]]).catch(() => failed++);
  const next = waiting.shift();
  if (next === undefined) idle.push(client);
  else next(client);
}

function clientOf(node: number): Client {
  return new Client((data, closed) => {
    const socket = world.network.connect({ host: HOST, port: PORT + node }, { data, closed });
    return (bytes) => void socket.write(bytes);
  });
}

async function peakRate(): Promise<number> {
  const [before, endMs] = [sent, world.nowMs + PEAK_MS];
  const keepBusy = async (): Promise<void> => {
    while (world.nowMs < endMs) await request();
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, keepBusy));
  return Math.round((1000 * (sent - before)) / PEAK_MS);
}

async function sendSteadily(): Promise<void> {
  for (let dueMs = world.nowMs; !isOver; await sleep(1))
    for (; dueMs <= world.nowMs; dueMs += 1000 / rate) void request();
}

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
  sleep,
  connect: (target) => connect({ ...target, timeoutMs: CHANGE_MS_MAX, open: () => streamTo(target.port) }),
};
const provisioner: Provisioner = {
  add: async (id, join) => void startNode(id, { initialMembers: '', join }),
  remove: async (id) => {
    await nodes.get(id)?.stop();
    nodes.delete(id);
  },
  stop: async () => {},
  killAll: () => {},
};

void world.run(() => isOver, Infinity);
const ids = Array.from({ length: NODES }, (_, i) => `node-${i + 1}`);
const initialMembers = ids.map((id, i) => `${id}=${HOST}:${PORT + i}`).join();
await Promise.all(ids.map((id) => startNode(id, { initialMembers })));
await sleep(SETTLE_MS);
for (let i = 0; i < 4 * IN_FLIGHT; i++) idle.push(clientOf(i % NODES));
await peakRate();
const peak = await peakRate();
console.log(`three nodes serve at most ${peak} requests a second`);

const beganMs = world.nowMs;
let lastLine = '';
const report = (line: string): void => {
  lastLine = line;
  console.log(`${((world.nowMs - beganMs) / 1000).toFixed(0).padStart(4)} s  ${line}`);
};
const settings = resolveSettings(autoscaleSettings, {
  environment: {},
  flags: { join: `${HOST}:${PORT}`, interval: '10s', coolDown: '60s' },
});
rate = PHASES[0][0] * peak;
void sendSteadily();
void new Autoscaler(settings, provisioner, report, new AbortController().signal, runtime).run();
const rows: string[][] = [];
for (const [share, wanted] of PHASES) {
  [rate, nodesMost] = [share * peak, nodes.size];
  const [mostAllowed, fromMs] = [Math.max(wanted, nodes.size), world.nowMs];
  const isSettled = (): boolean => world.nowMs > fromMs + CALM_MS && lastLine.startsWith(`well: ${wanted} nodes`);
  while (!isSettled() && world.nowMs < fromMs + CHANGE_MS_MAX && nodesMost <= mostAllowed) await sleep(1000);
  rows.push([`${100 * share} %`, `${nodes.size}`, `${nodesMost}`, `${failed}`]);
  if (!isSettled() || failed > 0) process.exitCode = 1;
}
isOver = true;
console.log(table(['share of the peak rate', 'nodes in the end', 'most nodes', 'failed requests'], rows));
process.exit();
