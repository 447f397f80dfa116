import { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { type HandedConnections, NodeNetwork } from '../../../src/runtime/real/node-network.ts';
import { networkSuite } from '../network-suite.ts';

networkSuite('the network of the machine', () => {
  const network = new NodeNetwork();
  return { server: network, client: network, host: '127.0.0.1', until };
});

it('takes no connections of another process before it listens (a client was told that there are too many)', async () => {
  const events: string[] = [];
  const handed: HandedConnections = {
    port: 1,
    // One waits already.
    take: (accept) => queueMicrotask(() => accept?.(new Socket(), 1)),
    settings: { tell: () => {}, take: () => {} },
  };
  const listening = () => void events.push('listening');
  new NodeNetwork(handed).listen({ host: '127.0.0.1', port: 1 }, () => void events.push('connection'), listening);
  await until(() => events.length === 2);
  expect(events).toEqual(['listening', 'connection']);
});

async function connectPair(handlers) {
  const network = new NodeNetwork();
  let [server, listener] = [];
  network.listen(
    { host: '127.0.0.1', port: 0 },
    (socket) => (server = socket).handle({ closed() {}, ...handlers }),
    (_, made) => (listener = made),
  );
  await until(() => listener);
  const client = network.connect({ host: '127.0.0.1', port: listener.port }, { data() {}, closed() {} });
  await until(() => server);
  listener.close(() => {});
  return { server, client };
}

it('keeps the order of bytes that pass the stream and bytes that wait in it', async () => {
  const sent = Buffer.from(Uint32Array.from({ length: 2 ** 22 }, (_, i) => i).buffer);
  const received = [];
  let hasEnded = false;
  const data = (chunk) => {
    if (received.push(Buffer.from(chunk)) % 3 > 0) return;
    server.pause();
    setTimeout(() => server.resume(), received.length % 4);
  };
  const { server, client } = await connectPair({ data, ended: () => (hasEnded = true) });
  for (let at = 0, i = 0; at < sent.length; i++) {
    client.write(sent.subarray(at, (at += i % 50 === 49 ? 6_000_000 : 7 * i)));
    await until(() => true);
  }
  client.end();
  await until(() => hasEnded);
  server.destroy();
  expect(Buffer.concat(received).equals(sent)).toBe(true);
});

it('tells a paused receiver that its peer has left', async () => {
  const events = [];
  const { server, client } = await connectPair({ data: () => events.push('data'), ended: () => events.push('ended') });
  server.pause();
  client.destroy();
  await until(() => events.length > 0);
  server.destroy();
  expect(events).toEqual(['ended']);
});

/** Goes through the event loop, for two minutes at most. */
async function until(condition: () => boolean): Promise<void> {
  const giveUpAt = performance.now() + 120_000;
  do {
    await new Promise((resolve) => setImmediate(resolve));
    if (performance.now() > giveUpAt) throw new Error('it did not happen in two minutes');
  } while (!condition());
}
