/** The same transport over real sockets: two nodes in this process. What it does under faults is in transport.test.ts. */
import { randomBytes } from 'node:crypto';
import type { Message } from '@kvd/replication';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { NodeClock, NodeTimers } from '../../src/runtime/real/node-timers.ts';
import { nodeMac } from '../../src/runtime/node-mac.ts';
import { NodeNetwork } from '../../src/runtime/real/node-network.ts';
import { NodeRandom, NodeSecrets } from '../../src/runtime/real/node-random.ts';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { Transport } from '../../src/peers/transport.ts';
import { fetch, fetchReply } from './cluster.ts';
import { pattern } from './frames.ts';

/** Local sockets are named after the cluster, and other test runs on this machine must not meet them. */
const CLUSTER_ID = randomBytes(16);
const running: Transport[] = [];

afterEach(async () => {
  for (const transport of running.splice(0)) await new Promise<void>((resolve) => transport.stop(resolve));
});

/** Starts a node on a free port; the peers' ports are looked up in `ports`, which gets its own. */
async function start(
  id: string,
  ports: Map<string, number>,
  onMessage: (from: string, message: Message) => void,
  network = new NodeNetwork(),
): Promise<Transport> {
  const timers = new NodeTimers(network.arrivals);
  const transport = new Transport({
    self: { id, host: '127.0.0.1', peerPort: ports.get(id) ?? 0, incarnation: 1 },
    cluster: { id: CLUSTER_ID, generation: 1 },
    runtime: {
      clock: new NodeClock(),
      timers,
      random: new NodeRandom(),
      secrets: new NodeSecrets(),
      mac: nodeMac,
      network,
      log: () => {},
    },
    clock: { reading: () => ({ wallMs: 1, agreedMs: 0 }), heard: () => {} },
    scheduler: new Scheduler({ clock: new NodeClock(), timers }),
    peers: () => [...ports].map(([peer, peerPort]) => ({ id: peer, host: '127.0.0.1', peerPort })),
    isSameHost: () => true,
    hybridNow: () => 1,
    onMessage,
    onReachable: () => {},
    onUnreachable: () => {},
    options: { heartbeatMs: 20 },
  });
  running.push(transport);
  await new Promise<void>((resolve, reject) => {
    transport.start((error) => (error ? reject(error) : resolve()));
  });
  ports.set(id, transport.port);
  return transport;
}

async function until(condition: () => boolean): Promise<void> {
  const giveUpAt = performance.now() + 120_000;
  while (!condition()) {
    await new Promise((resolve) => setImmediate(resolve));
    if (performance.now() > giveUpAt) throw new Error('it did not happen in two minutes');
  }
}

test('short and long messages and their replies arrive', async () => {
  const ports = new Map<string, number>();
  const replies: Message[] = [];
  const b = await start('b', ports, (from, message) => {
    if (message.kind === 'fetch') b.send(from, fetchReply(message.stream, message.addresses[0]));
  });
  const a = await start('a', ports, (_, message) => replies.push(message));
  await until(() => a.reachable('b') && b.reachable('a'));
  const values = [10, 200, 5_000_000, 300_000].map((bytes, index) => pattern(bytes, index));
  values.forEach((bytes, index) => {
    expect(a.send('b', fetch(index, { bytes, remainingMs: 10_000 }))).toBe(true);
  });
  await until(() => replies.length === values.length);
  for (const reply of replies) {
    if (reply.kind !== 'fetch-reply') throw new Error(reply.kind);
    expect(Buffer.from(reply.records[0] as Uint8Array).equals(values[reply.stream] as Buffer)).toBe(true);
  }
});

test('a peer that stops is unreachable, and reachable again when it is back', async () => {
  const ports = new Map<string, number>();
  const b = await start('b', ports, () => {});
  const a = await start('a', ports, () => {});
  await until(() => a.reachable('b'));
  await new Promise<void>((resolve) => b.stop(resolve));
  running.splice(running.indexOf(b), 1);
  await until(() => !a.reachable('b'));
  await start('b', ports, () => {});
  await until(() => a.reachable('b'));
});

test('a port that is taken is NODE_PORT_IN_USE', async () => {
  const ports = new Map<string, number>();
  const { port } = await start('a', ports, () => {});
  await expect(start('b', new Map([['b', port]]), () => {})).rejects.toMatchObject({ code: 'NODE_PORT_IN_USE' });
});

describe.runIf(process.platform === 'linux')('cores of one host', () => {
  const coreNetwork = (): NodeNetwork =>
    new NodeNetwork({ port: 1, take: () => {}, settings: { tell: () => {}, take: () => {} } });

  test('reach each other without TCP, also after one has started again', async () => {
    // Each knows a port of the other on which nobody listens.
    const startCore = async (id: string, other: string, onMessage: Parameters<typeof start>[2]) => {
      const ports = new Map([[other, 1]]);
      return start(id, ports, onMessage, coreNetwork());
    };
    const replies: Message[] = [];
    const a = await startCore('a', 'b', (_, message) => replies.push(message));
    for (const count of [1, 2]) {
      const b: Transport = await startCore('b', 'a', (from, message) => {
        if (message.kind === 'fetch') b.send(from, fetchReply(message.stream, message.addresses[0]));
      });
      await until(() => a.reachable('b') && b.reachable('a'));
      const bytes = pattern(5_000_000, count);
      a.send('b', fetch(count, { bytes, remainingMs: 10_000 }));
      await until(() => replies.length === count);
      const reply = replies.at(-1);
      expect(reply?.kind === 'fetch-reply' && bytes.equals(reply.records[0] as Uint8Array)).toBe(true);
      await new Promise<void>((resolve) => b.stop(resolve));
      running.splice(running.indexOf(b), 1);
      await until(() => !a.reachable('b'));
    }
  });

  test('use TCP with a core that has no local socket', async () => {
    const ports = new Map<string, number>();
    const network = coreNetwork();
    const byTcp = vi.spyOn(network, 'connect');
    const a = await start('a', ports, () => {}, network);
    const b = await start('b', ports, () => {});
    await until(() => a.reachable('b') && b.reachable('a'));
    expect(byTcp).toHaveBeenCalled();
  });

  test('do not start when another process has the name of their local socket', async () => {
    await start('a', new Map(), () => {}, coreNetwork());
    await expect(start('a', new Map(), () => {}, coreNetwork())).rejects.toThrow(/unix socket @kvd\/\w+\/a is in use/);
  });
});
