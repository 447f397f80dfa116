/**
 * What a message to another core and its answer cost: by a local socket, and by TCP over loopback. Processor time of both
 * processes, in rounds that alternate. Linux only. The argument is a free TCP port.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { NodeNetwork } from '../../../packages/node/src/runtime/real/node-network.ts';
import type { Socket, SocketHandlers } from '../../../packages/node/src/runtime/runtime.ts';
import { median } from '../../shared/results.ts';

const ROUNDS = 15;
const ROUND_TRIPS = 10_000;
const MESSAGE = Buffer.alloc(200);
const HOST = '127.0.0.1';
const PORT = Number(process.argv[2] ?? 0);

const network = new NodeNetwork({ port: 1, take: () => {}, settings: { tell: () => {}, take: () => {} } });
const { local } = network;
if (local === undefined) throw new Error('this system has no local sockets; the cores of a node use TCP');

function processorUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

function echo(socket: Socket): void {
  socket.handle({ data: (chunk) => void socket.write(Buffer.from(chunk)), closed: () => {} });
}

function roundTrips(connect: (handlers: SocketHandlers) => Socket): Promise<void> {
  return new Promise((resolve, reject) => {
    let left = ROUND_TRIPS;
    const next = (): void => void (left-- > 0 ? socket.write(MESSAGE) : socket.end());
    const socket = connect({ connected: next, data: next, closed: (error) => (error ? reject(error) : resolve()) });
  });
}

if (process.send !== undefined) {
  process.on('message', () => process.send?.(processorUs())).on('disconnect', () => process.exit());
  local.listen(`kvd-benchmark/${process.pid}`, echo, () =>
    network.listen({ host: HOST, port: PORT }, echo, (_, listener) => process.send?.(listener?.port)),
  );
} else {
  const other = fork(import.meta.filename, [`${PORT}`]);
  const [port] = (await once(other, 'message')) as [number];
  const bothUs = async (): Promise<number> => {
    other.send('time');
    return ((await once(other, 'message')) as [number])[0] + processorUs();
  };
  const measure = async (connect: (handlers: SocketHandlers) => Socket): Promise<number> => {
    const beforeUs = await bothUs();
    await roundTrips(connect);
    return ((await bothUs()) - beforeUs) / ROUND_TRIPS;
  };
  const [byTcp, byLocal]: [number[], number[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    byTcp.push(await measure((handlers) => network.connect({ host: HOST, port }, handlers)));
    byLocal.push(await measure((handlers) => local.connect(`kvd-benchmark/${other.pid}`, handlers)));
  }
  other.disconnect();
  const line = (name: string, us: readonly number[]): string =>
    `${name.padEnd(14)}${median(us).toFixed(1)} µs a round trip (${Math.min(...us).toFixed(1)} to ${Math.max(...us).toFixed(1)})`;
  console.log(`${line('TCP', byTcp)}\n${line('local socket', byLocal)}`);
  console.log(`local / TCP   ${(median(byLocal) / median(byTcp)).toFixed(2)}`);
}
