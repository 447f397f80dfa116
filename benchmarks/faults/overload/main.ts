/** Three nodes at twice the load that they can take: errors, throughput, memory, and the time to recover. Linux only. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { withCluster } from '../../shared/dev-cluster.ts';
import { describeMachine, machineLine } from '../../shared/machine.ts';
import { Load } from './load.ts';

const HELP = `npm run bench -- overload [flags]
  --seconds N      of overload (default 60)
  --clients KIND   pipelining or plain; may be given again (default both)
  --port N         of the first node (default 9379)

Ends with 1 if a request fails, throughput falls below 0.8 of the peak, a node exceeds the default
max-memory-bytes, or latency is not back to normal within 5 s.`;

interface Clients {
  readonly connections: number;
  readonly depth: number;
}

const CLIENTS: Readonly<Record<string, Clients>> = {
  pipelining: { connections: 12, depth: 2000 },
  plain: { connections: 6000, depth: 1 },
};
const NODES = [1, 2, 3];
/** The peak is the best throughput with one of these numbers of requests in flight. */
const PEAK_IN_FLIGHT = [300, 1000, 3000];
/** The normal load, as a share of the peak. */
const NORMAL = 0.2;
const STEP_MS = 500;
const TARGET = { shareOfPeak: 0.8, residentMib: 512, recoveryMs: 5000 };

const { values: flags } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    clients: { type: 'string', multiple: true, default: Object.keys(CLIENTS) },
    port: { type: 'string', default: '9379' },
    help: { type: 'boolean', default: false },
  },
});
const overloadMs = Number(flags.seconds) * 1000;
const port = Number(flags.port);

/** The highest resident memory of any node since its start. */
function residentMib(data: string): number {
  const peaks = NODES.map((node) => {
    const pid = Number(readFileSync(join(data, `node-${node}/kvd.pid`), 'latin1'));
    return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]);
  });
  return Math.round(Math.max(...peaks) / 1024);
}

/** The slowest PING on a connection of its own, for the duration. */
async function slowestPingMs(durationMs: number): Promise<number> {
  const socket = net.connect({ host: '127.0.0.1', port });
  let slowestMs = 0;
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await sleep(100)) {
    const sentMs = performance.now();
    socket.write('PING\r\n');
    await once(socket, 'data');
    slowestMs = Math.max(slowestMs, performance.now() - sentMs);
  }
  socket.destroy();
  return slowestMs;
}

/** The time until a step of the normal load has at most twice the normal p99. */
async function recoveryMs(load: Load, perSecond: number, normalMs: number): Promise<number> {
  for (let passedMs = 0; passedMs < 4 * TARGET.recoveryMs; passedMs += STEP_MS) {
    if ((await load.offer(perSecond, STEP_MS)).p99Ms <= 2 * normalMs) return passedMs;
  }
  return Infinity;
}

/** Prints the figures, and returns whether they meet the targets. */
async function measure({ connections, depth }: Clients, data: string): Promise<boolean> {
  const load = new Load(depth);
  await load.connect(
    NODES.map((node) => port + node - 1),
    connections,
  );
  const probeMs = Math.min(5000, overloadMs / 4);
  await load.saturate(PEAK_IN_FLIGHT[0] as number, 5000);
  let peak = 0;
  for (const inFlight of PEAK_IN_FLIGHT) {
    await load.drain();
    peak = Math.max(peak, await load.saturate(inFlight, probeMs));
  }
  await load.drain();
  await load.offer(NORMAL * peak, 1000);
  const normal = await load.offer(NORMAL * peak, probeMs);
  const mibBefore = residentMib(data);
  const [overload, pingMs] = await Promise.all([load.offer(2 * peak, overloadMs), slowestPingMs(overloadMs)]);
  load.dropBacklog();
  const recoveredMs = await recoveryMs(load, NORMAL * peak, normal.p99Ms);
  await load.drain();
  load.close();
  const errors = [...load.errors.values()].reduce((sum, count) => sum + count, 0);
  const share = overload.perSecond / peak;
  const mib = residentMib(data);
  console.log(`
${connections} connections with up to ${depth} requests each, ${Math.round(2 * peak)} a second for ${flags.seconds} s
  errors        ${errors}${[...load.errors].map(([text, count]) => `\n    ${count} × ${text}`).join('')}
  throughput    ${Math.round(overload.perSecond)} a second, ${share.toFixed(2)} of the peak of ${Math.round(peak)}
  memory        ${mib} MiB in the largest node, ${mibBefore} MiB before the overload
  recovery      ${recoveredMs / 1000} s, to at most twice the normal p99 of ${normal.p99Ms.toFixed(1)} ms
  slowest PING  ${Math.round(pingMs)} ms`);
  return errors === 0 && share >= TARGET.shareOfPeak && mib <= TARGET.residentMib && recoveredMs <= TARGET.recoveryMs;
}

if (flags.help || !(overloadMs > 0) || !flags.clients.every((kind) => Object.hasOwn(CLIENTS, kind))) {
  console.log(HELP);
  process.exit(flags.help ? 0 : 2);
}
console.log(machineLine(describeMachine()));
for (const kind of flags.clients) {
  await withCluster(port, [], async (data) => {
    if (!(await measure(CLIENTS[kind] as Clients, data))) process.exitCode = 1;
  });
}
