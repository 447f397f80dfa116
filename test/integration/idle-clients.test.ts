/** The setting `timeout` closes the clients that Redis closes, and no connection that kvctl still needs. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { Channel } from '../../packages/cli/src/kvctl/transfer/channel.ts';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import { connectTo, range, startRedis } from './support/migration.ts';
import { fromSources } from './support/program.ts';
import { referenceServer } from './support/redis-server.ts';
import { startSingleNode } from './support/single-node.ts';

const TIMEOUT_SECONDS = 3;
/** A node looks for idle clients every 5 s. */
const OBSERVED_MS = 11_000;
const TICK_MS = 100;
const MEBIBYTE = 2 ** 20;
const LONG_REPLY = 'LRANGE long 0 -1';

interface Client {
  /** Semicolons separate them. */
  readonly commands: string;
  /** Runs at every tick. Without it, the client reads all that it gets. */
  readonly act?: (socket: Socket, elapsedMs: number) => void;
}

function readSome(socket: Socket): void {
  socket.read(MEBIBYTE / 4);
}

const CLIENTS: Readonly<Record<string, Client>> = {
  idle: { commands: 'PING' },
  subscriber: { commands: 'SUBSCRIBE c' },
  'subscriber-resp3': { commands: 'HELLO 3; PSUBSCRIBE c*' },
  'shard-subscriber': { commands: 'SSUBSCRIBE c' },
  unsubscribed: { commands: 'SUBSCRIBE c; UNSUBSCRIBE' },
  blocked: { commands: 'BLPOP none 0' },
  'blocked-on-stream': { commands: 'XREAD BLOCK 0 STREAMS none-either $' },
  unblocked: { commands: 'BLPOP none 0.1' },
  monitor: { commands: 'MONITOR' },
  'in-multi': { commands: 'MULTI; GET k' },
  watching: { commands: 'WATCH k' },
  'half-a-command': { commands: '*2; $3; GET' },
  tracking: { commands: 'HELLO 3; CLIENT TRACKING ON; GET k' },
  invalidated: { commands: 'HELLO 3; CLIENT TRACKING ON BCAST PREFIX busy' },
  'without-replies': { commands: 'CLIENT REPLY OFF', act: (socket) => socket.resume().write('PING\r\n') },
  'reads-slowly': { commands: LONG_REPLY, act: readSome },
  'reads-nothing': { commands: LONG_REPLY, act: () => {} },
  'reads-nothing-but-sends': { commands: LONG_REPLY, act: (socket) => socket.write('PING\r\n') },
  'has-just-read-all': {
    commands: LONG_REPLY,
    act: (socket, elapsedMs) => (elapsedMs < OBSERVED_MS - 2000 ? readSome(socket) : socket.resume()),
  },
};

/** The names of the clients that are still connected after the timeout. */
async function survivors(
  port: number,
  clients: Readonly<Record<string, Client>>,
  keepBusy: (admin: Channel) => Promise<unknown>,
): Promise<readonly string[]> {
  const admin = await connectTo(port);
  onTestFinished(() => admin.close());
  await keepBusy(admin);
  await admin.send(['CONFIG', 'SET', 'timeout', `${TIMEOUT_SECONDS}`]);
  const open = Object.entries(clients).map(([name, { commands, act = (socket) => socket.resume() }]) => {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    onTestFinished(() => void socket.destroy());
    socket.write(`CLIENT SETNAME ${name}\r\n${commands.replaceAll('; ', '\r\n')}\r\n`);
    return { socket, act };
  });
  for (const startedMs = Date.now(); Date.now() < startedMs + OBSERVED_MS; await sleep(TICK_MS)) {
    for (const { socket, act } of open) act(socket, Date.now() - startedMs);
    await keepBusy(admin);
  }
  const list = String(await admin.send(['CLIENT', 'LIST']));
  return Array.from(list.matchAll(/ name=(\S+)/g), ([, name]) => name as string).sort();
}

async function startBoth(): Promise<readonly number[]> {
  const [node, redis] = [await startSingleNode(), await startRedis([], referenceServer().program)];
  onTestFinished(() => node.stop());
  return [node.port, redis.port];
}

test.runIf(referenceServer().isPresent)('timeout closes the clients that Redis closes', async () => {
  const ports = await startBoth();
  for (const port of ports) {
    const channel = await connectTo(port);
    for (const _ of range(48))
      await channel.send(['RPUSH', 'long', ...range(16).map(() => Buffer.alloc(MEBIBYTE / 16))]);
    channel.close();
  }
  const write = (admin: Channel): Promise<unknown> => admin.send(['INCR', 'busy']);
  const [found, expected] = await Promise.all(ports.map((port) => survivors(port, CLIENTS, write)));
  expect(found).toEqual(expected);
  expect(found).toContain('reads-slowly');
});

test.runIf(referenceServer().isPresent)('timeout spares a client that CLIENT PAUSE holds back', async () => {
  const clients = { idle: { commands: 'PING' }, paused: { commands: 'SET k v' } };
  const pause = (admin: Channel): Promise<unknown> => admin.send(['CLIENT', 'PAUSE', '60000', 'WRITE']);
  const found = await Promise.all((await startBoth()).map((port) => survivors(port, clients, pause)));
  expect(found).toEqual([['paused'], ['paused']]);
});

test('exports outlast a reader that pauses for longer than the timeout, while a long value changes', async () => {
  const cluster = await DevCluster.start(1, [...PATIENT, '--timeout', `${TIMEOUT_SECONDS}`]);
  onTestFinished(() => cluster.stop());
  const channel = await connectTo(cluster.port);
  onTestFinished(() => channel.close());
  for (const _ of range(40)) await channel.send(['RPUSH', 'long', ...range(64).map(() => randomBytes(MEBIBYTE / 64))]);
  const exports = ['resp', 'rdb'].map((format) => {
    const child = spawn(process.execPath, [
      ...fromSources.kvctl,
      '-p',
      `${cluster.port}`,
      'export',
      '--format',
      format,
    ]);
    let log = '';
    child.stderr.on('data', (part) => (log += part));
    onTestFinished(() => void child.kill());
    return { child, ended: once(child, 'close').then(([code]) => (code === 0 ? 'done' : log)) };
  });
  await Promise.all(exports.map(({ child }) => once(child.stdout, 'readable')));
  await sleep(OBSERVED_MS);
  await channel.send(['LPUSH', 'long', 'first']);
  for (const { child } of exports) child.stdout.resume();
  expect(await Promise.all(exports.map(({ ended }) => ended))).toEqual(['done', 'done']);
});
