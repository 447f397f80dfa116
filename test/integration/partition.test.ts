/**
 * Both sides of a cut take writes, and nothing of either is lost.
 *
 * Three real processes talk through the fault proxy. Node 1 is cut off from 2 and 3; both sides write one key. Healed, every
 * node gives back both values and a context, in its own store too; one write under that context leaves exactly one value,
 * everywhere; and plain SET and GET behave as those of Redis then. The first cut loses everything in silence, as a dead switch
 * does; the second resets connections, as a firewall does.
 */
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { bucket, kvdClient, kvdModule } from '@kvd/client';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { scratchDirectory } from './support/migration.ts';
import { NODE_HOST, nameOf, ProxiedCluster } from './support/proxied-cluster.ts';

describe.runIf(process.platform === 'linux')('a cluster that is cut in two', () => {
  let cluster: ProxiedCluster;
  let clients: readonly ReturnType<typeof clientOf>[];

  beforeAll(async () => {
    cluster = await ProxiedCluster.start(3);
    clients = cluster.numbers.map((number) => clientOf(cluster.portOf(number)));
    await Promise.all(clients.map((client) => client.connect()));
  });

  afterAll(async () => {
    for (const client of clients ?? []) client.destroy();
    await cluster?.stop();
  });

  test('both siblings come back after silence, and a write under their context leaves one', async () => {
    onTestFailed(() => console.error(cluster.log()));
    await wholeAgain();
    cut(1, [2, 3], 'drop');
    // Alone, node 1 can have no more than W=1; the others have their quorum of two, which counts without it.
    await at(1).kvd.put('cart', 'apples', { w: 1, r: 1 });
    await at(2).kvd.put('cart', 'bread');
    expect((await at(1).kvd.get('cart', { r: 1 })).values).toEqual(['apples']);
    expect((await at(3).kvd.get('cart')).values).toEqual(['bread']);
    // What was sent may still be on its way to the proxy.
    for (const [from, to] of [
      ['n1', 'n2'],
      ['n3', 'n1'],
    ] as const)
      await expect.poll(() => cluster.proxy.counters(from, to).droppedBytes).toBeGreaterThan(0);

    cluster.proxy.heal();
    await everywhere('cart', ['apples', 'bread']);
    const contexts = await Promise.all(clients.map(async (client) => (await client.kvd.get('cart')).context));
    expect(contexts.every((context) => context.length > 0)).toBe(true);

    await at(3).kvd.put('cart', 'apples+bread', { context: contexts[0] as string });
    await everywhere('cart', ['apples+bread']);
    await behavesAsRedis('cart');
  });

  test('the same with kvctl, through resets, and resolved by a plain SET', async () => {
    onTestFailed(() => console.error(cluster.log()));
    await wholeAgain();
    cut(3, [1, 2], 'refuse');
    await expect.poll(() => reachableFrom(3)).toEqual([nameOf(3)]);
    const together = await cluster.kvctl(1, 'put', 'basket', 'milk', '--concurrent');
    expect(together).toMatchObject({ code: 0 });
    const alone = await cluster.kvctl(3, 'put', 'basket', 'pears', '--concurrent');
    expect(alone.code).not.toBe(0);
    expect(alone.output).toMatch(/can reach 1 of W=2/);
    await at(3).kvd.put('basket', 'pears', { w: 1, r: 1 });

    cluster.proxy.heal();
    await everywhere('basket', ['milk', 'pears']);
    const { code, output } = await cluster.kvctl(2, 'get', 'basket', '--siblings', '--json');
    expect(code).toBe(0);
    expect(output).toContain('pears');
    expect(output).toContain('milk');
    await behavesAsRedis('basket');
  });

  test('a node that was killed while it was cut off comes back with what only it had', async () => {
    onTestFailed(() => console.error(cluster.log()));
    await wholeAgain();
    cut(2, [1, 3], 'drop');
    await at(2).kvd.put('list', 'from-two', { w: 1, r: 1 });
    await at(1).kvd.put('list', 'from-one');
    await cluster.kill(2);
    await cluster.startNode(2);
    cluster.proxy.heal();
    await everywhere('list', ['from-one', 'from-two']);
    const { context } = await at(2).kvd.get('list');
    await at(2).kvd.put('list', 'both', { context });
    await everywhere('list', ['both']);
  });

  test('status suspects the network on both sides, and afterwards counts the conflict until it is resolved', async () => {
    onTestFailed(() => console.error(cluster.log()));
    await wholeAgain();
    cut(1, [2, 3], 'drop');
    await at(1).kvd.put('wishes', 'tea', { w: 1, r: 1 });
    await at(2).kvd.put('wishes', 'books');
    await expect.poll(() => reachableFrom(1)).toEqual([nameOf(1)]);
    await expect.poll(() => reachableFrom(2)).toEqual([nameOf(2), nameOf(3)]);
    // The wording depends on whether n1 is a suspect yet.
    expect((await cluster.kvctl(2, 'status')).output).toMatch(/(is still running|this persists), check the network/);
    for (const number of cluster.numbers) exposeClientPort(cluster.portOf(number));
    for (const number of [1, 2]) {
      const { output } = await cluster.kvctl(number, 'status');
      expect(output).toContain(`${nameOf(3 - number)} is running, but cannot be reached from here`);
      expect(output).not.toMatch(/\bstart\b/);
    }
    cluster.proxy.heal();
    await everywhere('wishes', ['books', 'tea']);
    const { output } = await cluster.kvctl(3, 'status');
    expect(output).toContain('in database 0, 1 key has unresolved siblings');
    expect(output).not.toContain('all is well');
    expect(JSON.parse((await cluster.kvctl(3, 'conflicts', '--json')).output)).toMatchObject({ key: 'wishes' });
    await at(3).set('wishes', 'books, tea');
    await everywhere('wishes', ['books, tea']);
    expect((await cluster.kvctl(3, 'status')).output).not.toContain('siblings');
  });

  test('no tool silently drops a sibling of another type', async () => {
    await wholeAgain();
    cut(1, [2, 3], 'refuse');
    await at(1).kvd.put('mixed', 'text', { w: 1, r: 1 });
    await at(2).hSet('mixed', 'f', 'v');
    await wholeAgain();
    const listed = async () => (await cluster.kvctl(3, 'conflicts', 'mixed')).output;
    await expect.poll(listed).toMatch(/types +the latest +mixed/);
    await at(1).sendCommand('ACL SETUSER reader on >secret ~* +@read +@connection +select'.split(' '));
    for (const number of cluster.numbers) exposeClientPort(cluster.portOf(number));
    const place = scratchDirectory();
    expect(await cluster.kvctl(1, 'backup', join(place, 'backup'))).toMatchObject({ code: 0 });
    for (const args of [
      ['export', '-o', join(place, 'keys')],
      ['export', '-o', join(place, 'keys.rdb'), 'mix*'],
      ['export', '-o', join(place, 'keys'), '--user', 'reader', '--password', 'secret'],
      ['restore', join(place, 'backup'), '-n', '0', '--into', '1'],
      ['database', 'copy', '0', '2'],
    ]) {
      const { code, output } = await cluster.kvctl(1, ...args);
      expect([code, output]).toEqual([1, expect.stringMatching(/siblings of several types.*"mixed"/)]);
      const again = args.map((arg) => ({ 1: '3', 2: '4' })[arg] ?? arg);
      expect(await cluster.kvctl(1, ...again, '--drop-siblings')).toMatchObject({ code: 0 });
    }
    await at(1).del('mixed');
  });

  test('what both sides of a cut have counted adds up', async () => {
    onTestFailed(() => console.error(cluster.log()));
    await wholeAgain();
    cut(1, [2, 3], 'drop');
    expect(await at(1).kvd.with({ w: 1, r: 1 }, 'INCRBY', 'visits', '5')).toBe(5);
    expect(await at(3).incrBy('visits', 7)).toBe(7);
    cluster.proxy.heal();
    for (const client of clients) {
      await expect.poll(() => client.get('visits').catch(String)).toBe('12');
      await expect.poll(() => client.sendCommand(['KVD.LOCAL', 'GET', 'visits'])).toBe('12');
    }
    expect(await at(2).incr('visits')).toBe(13);
  });

  test('a node that is alone takes the writes of a bucket, and writes that cannot have their request id', async () => {
    onTestFailed(() => console.error(cluster.log()));
    await wholeAgain();
    cut(1, [2, 3], 'refuse');
    const resolve = (siblings: string[][]): string[] => siblings.flat().sort();
    await bucket(at(1), { prefix: 'b:', resolve, r: 1, w: 1 }).update('cart', () => ['apples']);
    await bucket(at(2), { prefix: 'b:', resolve }).update('cart', () => ['bread']);
    expect(await kvdClient(at(1)).with({ r: 1, w: 1 }).hSet('alone', 'a', '1')).toBe(1);
    cluster.proxy.heal();
    await expect.poll(() => bucket(at(3), { prefix: 'b:', resolve }).get('cart')).toEqual(['apples', 'bread']);
  });

  test('while one direction of one link is silent, every node takes writes and shows them', async () => {
    onTestFailed(() => console.error(cluster.log()));
    await wholeAgain();
    cluster.proxy.set('n1', 'n2', { kind: 'drop' });
    const written = clients.flatMap((client, index) =>
      Array.from({ length: 20 }, (_, n) => ({ client, key: `one-way:${index}:${n}`, value: `${index}-${n}` })),
    );
    const answers = await Promise.all(written.map(({ client, key, value }) => client.set(key, value).catch(String)));
    expect([...new Set(answers)]).toEqual(['OK']);
    for (const reader of clients) {
      const values = await Promise.all(written.map(({ key }) => reader.get(key)));
      expect(values).toEqual(written.map(({ value }) => value));
    }
    expect(cluster.proxy.counters('n1', 'n2').droppedBytes).toBeGreaterThan(0);
    cluster.proxy.heal();
    for (const { key, value } of written.slice(0, 10)) await everywhere(key, [value]);
  });

  /** Lets kvctl reach a node at the address that the ring has for it. The proxy forwards only the peer ports. */
  function exposeClientPort(port: number): void {
    const server = createServer((socket) => pipeline(socket, connect(port, NODE_HOST), socket, () => {}));
    server.listen(port, '127.0.0.1');
    onTestFinished(() => void server.close());
  }

  function at(number: number) {
    return clients[number - 1] as ReturnType<typeof clientOf>;
  }

  function cut(one: number, others: readonly number[], kind: 'drop' | 'refuse'): void {
    cluster.proxy.between([nameOf(one)], others.map(nameOf), { kind });
  }

  /** Every node reaches every other: strict writes of all three succeed through each. */
  async function wholeAgain(): Promise<void> {
    cluster.proxy.heal();
    for (const client of clients) {
      const write = () => client.kvd.with({ w: 3, mode: 'strict' }, 'SET', 'whole', 'yes').catch(String);
      await expect.poll(write).toBe('OK');
    }
  }

  /** Each node answers with these values, and holds all of them itself. */
  async function everywhere(key: string, values: readonly string[]): Promise<void> {
    for (const client of clients) {
      const read = async () => [...(await client.kvd.get(key).catch(noValues)).values].sort();
      const readOwn = async () => [...(await ownValues(client, key))].sort();
      await expect.poll(read).toEqual(values);
      await expect.poll(readOwn).toEqual(values);
    }
  }

  async function behavesAsRedis(key: string): Promise<void> {
    for (const client of clients) {
      const value = `plain-${clients.indexOf(client)}`;
      expect(await client.set(key, value)).toBe('OK');
      for (const reader of clients) expect(await reader.get(key)).toBe(value);
    }
    await everywhere(key, ['plain-2']);
    expect(await at(1).del(key)).toBe(1);
    for (const reader of clients) expect(await reader.get(key)).toBeNull();
  }

  async function reachableFrom(number: number): Promise<readonly string[]> {
    const members = await at(number).kvd.members();
    return members.filter(({ reachable }) => reachable).map(({ id }) => id);
  }
});

function clientOf(port: number) {
  const client = createClient({ socket: { host: NODE_HOST, port }, modules: { kvd: kvdModule } });
  client.on('error', () => {});
  return client;
}

async function ownValues(client: ReturnType<typeof clientOf>, key: string): Promise<readonly string[]> {
  const [, values] = (await client.sendCommand(['KVD.LOCAL', 'KVD.GET', key])) as unknown as [string, string[]];
  return values;
}

const noValues = (): { readonly values: readonly string[] } => ({ values: [] });
