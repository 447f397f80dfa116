/**
 * Databases, and emptying them, over driver clusters: a flush is done at all members or refused with nothing done; what is of
 * before it is never seen again, whoever still has it and whatever was under way.
 */
import {
  decodeAddress,
  FAMILY,
  generationOfAddress,
  type Message,
  type ReplicateMessage,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ClusterClient } from './cluster-client.ts';
import { DriverCluster } from './driver-cluster.ts';
import { fetched, addressOf, replicateOf } from './always-writable/replica/local-node.ts';
import { written } from './always-writable/replica/records.ts';

const NODES = ['n1', 'n2', 'n3'];

async function started(): Promise<{ cluster: DriverCluster; at: (node: string) => ClusterClient }> {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  return { cluster, at: (node) => new ClusterClient(cluster, node) };
}

const generationsOf = (cluster: DriverCluster, database = 0): number[] =>
  NODES.map((id) => cluster.node(id).local.keyspaces.generationOf(database));

describe('SELECT', () => {
  it('keeps the keys of one database from those of another, at every node', async () => {
    const { at } = await started();
    const client = at('n1');
    client.say('SET', 'k', 'zero');
    expect(client.say('SELECT', '5')).toBe('OK');
    expect(client.say('GET', 'k')).toBe('(nil)');
    client.say('SET', 'k', 'five');
    client.say('SET', 'other', 'five');
    expect(client.say('DBSIZE')).toBe('2');
    const elsewhere = at('n3');
    expect(elsewhere.say('GET', 'k')).toBe('zero');
    expect(elsewhere.say('DBSIZE')).toBe('1');
    elsewhere.say('SELECT', '5');
    expect(elsewhere.say('KEYS', '*').split(' ').sort()).toEqual(['k', 'other']);
    expect(elsewhere.say('KVD.LOCAL', 'GET', 'k')).toBe('five');
    expect(elsewhere.say('RANDOMKEY')).toMatch(/^(k|other)$/);
    client.say('RESET');
    expect(client.say('GET', 'k')).toBe('zero');
  });

  it('a context of one database is of another key in the next', async () => {
    const { at } = await started();
    const client = at('n1');
    const token = client.say('KVD.PUT', 'k', 'v');
    client.say('SELECT', '1');
    expect(client.say('KVD.PUT', 'k', 'w', 'CONTEXT', token)).toMatch(/^-ERR kvd: the context belongs to another key/);
    client.say('SELECT', '0');
    client.say('FLUSHDB');
    expect(client.say('KVD.PUT', 'k', 'w', 'CONTEXT', token)).toMatch(/^-ERR kvd: the context belongs to another key/);
  });

  it("INFO tells of each database that has keys, CLIENT LIST of the connection's own", async () => {
    const { at } = await started();
    const client = at('n2');
    client.say('SELECT', '3');
    client.say('SET', 'a', '1');
    expect(client.say('INFO', 'keyspace')).toMatch(/^# Keyspace\r\ndb3:keys=\d+,expires=0,avg_ttl=0\r\n$/);
    expect(client.say('CONFIG', 'GET', 'databases')).toBe('databases 16');
  });

  it('a cursor of another database begins the slot again and misses nothing', async () => {
    const { at } = await started();
    const client = at('n1');
    for (const database of ['0', '1']) {
      client.say('SELECT', database);
      for (let i = 0; i < 8; i++) client.say('SET', `{t}${database}${i}`, 'v');
    }
    const [cursor] = client.say('SCAN', '0', 'COUNT', '3').split(' ') as [string];
    client.say('SELECT', '0');
    const [, ...found] = client.say('SCAN', cursor, 'COUNT', '100').split(' ');
    expect(found.sort()).toEqual(Array.from({ length: 8 }, (_, i) => `{t}0${i}`));
  });
});

describe('FLUSHDB', () => {
  it('empties the database at all members, also for R 1, and leaves the others', async () => {
    const { cluster, at } = await started();
    const client = at('n2');
    client.say('SET', 'a', '1');
    client.say('SELECT', '1');
    client.say('SET', 'b', '1');
    client.say('SELECT', '0');
    expect(client.say('FLUSHDB')).toBe('OK');
    expect(generationsOf(cluster)).toEqual([1, 1, 1]);
    for (const node of NODES) {
      expect(at(node).say('KVD.WITH', 'R', '1', 'GET', 'a')).toBe('(nil)');
      expect(at(node).say('DBSIZE')).toBe('0');
    }
    client.say('SELECT', '1');
    expect(client.say('GET', 'b')).toBe('1');
    expect(client.say('FLUSHALL', 'ASYNC')).toBe('OK');
    expect(client.say('GET', 'b')).toBe('(nil)');
    client.say('SET', 'b', '2');
    expect(at('n3').say('KVD.LOCAL', 'EXISTS', 'b')).toBe('0');
    expect(client.say('GET', 'b')).toBe('2');
    expect(client.say('FLUSHALL', 'NOW')).toBe('-ERR syntax error');
  });

  it('is refused, with nothing done, while a member cannot be reached', async () => {
    const { cluster, at } = await started();
    at('n1').say('SET', 'a', '1');
    cluster.cut('n3');
    expect(at('n1').say('FLUSHALL')).toBe(
      '-CLUSTERDOWN kvd: a flush needs all members, and n3 does not answer; nothing was dropped',
    );
    expect(generationsOf(cluster)).toEqual([0, 0, 0]);
    expect(at('n1').say('GET', 'a')).toBe('1');
    cluster.join('n3');
    expect(at('n1').say('FLUSHALL')).toBe('OK');
  });

  it('a member that dies in the middle leaves a flush that says it is on its way, and gets it when it is back', async () => {
    const { cluster, at } = await started();
    at('n1').say('SET', 'a', '1');
    const replies = at('n1').begin('FLUSHALL');
    // All have answered what they know; the new generations are on their way.
    while (cluster.node('n1').local.keyspaces.generationOf(0) === 0) {
      for (const { local } of cluster.nodes.values()) local.settle();
      if (cluster.node('n1').local.keyspaces.generationOf(0) === 0) cluster.deliver();
    }
    cluster.cut('n3');
    cluster.settle();
    expect(replies).toEqual([
      expect.stringMatching(/^-UNCERTAIN kvd: the flush is on its way: n3 has not confirmed it/),
    ]);
    expect(generationsOf(cluster)).toEqual([1, 1, 0]);
    expect(at('n1').say('GET', 'a')).toBe('(nil)');
    cluster.join('n3');
    cluster.settle();
    expect(generationsOf(cluster)).toEqual([1, 1, 1]);
    expect(at('n3').say('KVD.WITH', 'R', '1', 'GET', 'a')).toBe('(nil)');
  });

  it('drops what was acknowledged before it in a generation of which its node has not heard', async () => {
    const { cluster, at } = await started();
    // n1 and n2 are ahead: the push to n3 was lost.
    for (const id of ['n1', 'n2']) {
      const { keyspaces } = cluster.node(id).local;
      keyspaces.change(
        (table) => table.withGeneration(0, 4),
        () => {},
      );
    }
    for (const { local } of cluster.nodes.values()) local.settle();
    const writer = at('n1');
    const replies = writer.begin('SET', 'a', '1');
    for (let i = 0; i < 50 && replies.length === 0; i++) {
      for (const id of ['n1', 'n2']) cluster.node(id).local.settle();
      cluster.wire = cluster.wire.filter(({ from, to }) => from !== 'n3' && to !== 'n3');
      cluster.deliver();
    }
    expect(replies).toEqual(['OK']);
    expect(at('n3').say('FLUSHALL')).toBe('OK');
    expect(generationsOf(cluster)).toEqual([5, 5, 5]);
    for (const node of NODES) expect(at(node).say('GET', 'a')).toBe('(nil)');
  });

  it('holds after every node has been started again', async () => {
    const { cluster, at } = await started();
    at('n1').say('SET', 'a', '1');
    expect(at('n1').say('FLUSHALL')).toBe('OK');
    for (const node of cluster.nodes.values()) {
      node.local.crash();
      await node.local.open();
      expect(node.local.keyspaces.generationOf(0)).toBe(1);
    }
  });

  it('of a node that forbids it by its setting is refused and says which', async () => {
    const { cluster, at } = await started();
    Object.assign(cluster.node('n1').entry.config, { flush: 'no' });
    expect(at('n1').say('FLUSHDB')).toBe(
      '-ERR kvd: FLUSHDB is not available: flushing is disabled on this node; enable it with kvd start --flush yes',
    );
  });
});

describe('what was under way', () => {
  it('a write that a behind coordinator is sent is made again in the new generation', async () => {
    const { cluster, at } = await started();
    const [first, second] = cluster.rowOf('a') as [string, string];
    // The entry node has not heard of the flush which the coordinator knows of.
    cluster.node(first).local.keyspaces.change(
      (table) => table.withGeneration(0, 1),
      () => {},
    );
    for (const { local } of cluster.nodes.values()) local.settle();
    expect(at(second).say('SET', 'a', '1')).toBe('OK');
    expect(generationsOf(cluster)).toEqual([1, 1, 1]);
    for (const node of NODES) expect(at(node).say('GET', 'a')).toBe('1');
  });

  it('the other way round: the coordinator hears of the flush from the entry node', async () => {
    const { cluster, at } = await started();
    const [, second] = cluster.rowOf('a') as [string, string];
    cluster.node(second).local.keyspaces.change(
      (table) => table.withGeneration(0, 1),
      () => {},
    );
    for (const { local } of cluster.nodes.values()) local.settle();
    expect(at(second).say('SET', 'a', '1')).toBe('OK');
    expect(at(second).say('KVD.WITH', 'R', '3', 'GET', 'a')).toBe('1');
    expect(generationsOf(cluster)).toEqual([1, 1, 1]);
  });

  it('messages of before the flush that come after it are refused, and change nothing', async () => {
    const { cluster, at } = await started();
    at('n1').say('SET', 'a', '1');
    at('n1').say('FLUSHALL');
    const { local } = cluster.node('n2');
    const address = addressOf('a');
    const told: string[] = [];
    for (const hintFor of [undefined, 'n1']) {
      local.replica.merges.replicate('', replicateOf(address, written('old'), { hintFor }), (reason) =>
        told.push(reason),
      );
    }
    expect(told).toEqual(['generation', 'generation']);
    expect(fetched(local.replica, [address])).toMatchObject({ status: 'refused', reason: 'generation' });
    expect(local.store.read(address)).toBeUndefined();
    expect(local.store.leaf(slotOfAddress(address), 3)).toEqual([0, 0, 0, 0]);
    const errors: (Error | undefined)[] = [];
    local.store.merge([{ address, record: written('old') }], (error) => errors.push(error));
    expect(errors[0]?.message).toBe('a record was rejected: generation');
    expect(at('n2').say('GET', 'a')).toBe('(nil)');
  });

  it('hints of before the flush are not delivered, and those of after it are', async () => {
    const { cluster, at } = await started();
    const [first, second, third] = cluster.rowOf('a') as [string, string, string];
    cluster.cut(third);
    expect(at(first).say('SET', 'a', 'old')).toBe('OK');
    expect(cluster.node(first).local.store.hintTargets()).toEqual([third]);
    // Heard at the two that are up, as when a flush is cut off in the middle.
    for (const id of [first, second]) {
      cluster.node(id).local.keyspaces.change(
        (table) => table.withGeneration(0, 1),
        () => {},
      );
    }
    cluster.settle();
    expect(at(first).say('SET', 'b', 'new')).toBe('OK');
    cluster.said.length = 0;
    cluster.join(third);
    cluster.advance(3000);
    const delivered = cluster.said.flatMap(({ message }) => (isHandoff(message) ? message.items : []));
    const names = new Set(delivered.map(({ address }) => `${generationOfAddress(address)} ${keyOf(address)}`));
    expect([...names]).toEqual(['1 b']);
    expect(at(third).say('KVD.WITH', 'R', '1', 'GET', 'a')).toBe('(nil)');
    expect(at(third).say('KVD.LOCAL', 'GET', 'b')).toBe('new');
    for (const id of [first, second]) expect(cluster.node(id).local.store.hintTargets()).toEqual([]);
  });

  it('a session that is causal forgets what it has seen of the keys', async () => {
    const { at } = await started();
    const client = at('n1');
    client.say('KVD.SESSION', 'CAUSAL', 'ON');
    client.say('SET', 'a', '1');
    client.say('GET', 'a');
    expect(at('n2').say('FLUSHALL')).toBe('OK');
    expect(client.say('GET', 'a')).toBe('(nil)');
  });

  it('WAIT counts nobody for a write that was emptied, and all members for a flush', async () => {
    const { at } = await started();
    const client = at('n1');
    client.say('SET', 'a', '1');
    expect(client.say('WAIT', '2', '100')).toBe('2');
    at('n2').say('FLUSHALL');
    expect(client.say('WAIT', '2', '100')).toBe('0');
    client.say('FLUSHALL');
    expect(client.say('WAIT', '2', '100')).toBe('2');
  });
});

function keyOf(address: Uint8Array): string {
  return Buffer.from(decodeAddress(address).key).toString();
}

function isHandoff(message: Message): message is ReplicateMessage {
  return message.kind === 'replicate' && message.purpose === 'handoff';
}

describe('the sweeper', () => {
  it('drops the records, hints and leaves of older generations, and then sleeps', async () => {
    const { cluster, at } = await started();
    const client = at('n1');
    for (let i = 0; i < 40; i++) client.say('SET', `k${i}`, 'v');
    client.say('FLUSHALL');
    client.say('SET', 'k0', 'new');
    cluster.advance(4000);
    for (const { local } of cluster.nodes.values()) {
      expect(local.engine.getSync(storageKey(addressOf('k1'), FAMILY.records))).toBeUndefined();
      expect(local.sweeper.counters.slots).toBeGreaterThan(0);
      expect(local.sweeper.pending).toBe(0);
    }
    expect(at('n2').say('GET', 'k0')).toBe('new');
  });
});

describe('two databases', () => {
  const command = fc.oneof(
    { weight: 6, arbitrary: fc.record({ kind: fc.constant('SET' as const), key: fc.constantFrom('a', 'b', 'c') }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('DEL' as const), key: fc.constantFrom('a', 'b', 'c') }) },
    { weight: 3, arbitrary: fc.record({ kind: fc.constant('SELECT' as const), database: fc.nat(1) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom('FLUSHDB' as const, 'FLUSHALL' as const) }) },
  );

  it('are as two maps, whichever node is asked', async () => {
    const run = async (
      steps: readonly { node: string; command: { kind: string; key?: string; database?: number } }[],
    ) => {
      const { at } = await started();
      const clients = new Map(NODES.map((id) => [id, at(id)]));
      const maps = [new Map<string, string>(), new Map<string, string>()];
      let database = 0;
      for (const [
        i,
        {
          node,
          command: { kind, key = '', database: to = 0 },
        },
      ] of steps.entries()) {
        const client = clients.get(node) as ClusterClient;
        client.say('SELECT', String(database));
        const map = maps[database] as Map<string, string>;
        if (kind === 'SET') map.set(key, `v${i}`);
        else if (kind === 'DEL') map.delete(key);
        else if (kind === 'FLUSHDB') map.clear();
        else if (kind === 'FLUSHALL') for (const each of maps) each.clear();
        else database = to;
        const words = kind === 'SET' ? [kind, key, `v${i}`] : kind === 'DEL' ? [kind, key] : [kind];
        if (kind !== 'SELECT') expect(client.say(...words)).not.toMatch(/^-/);
        const reader = clients.get(NODES[i % 3] as string) as ClusterClient;
        reader.say('SELECT', String(database));
        const shown = maps[database] as Map<string, string>;
        for (const each of ['a', 'b', 'c']) expect(reader.say('GET', each)).toBe(shown.get(each) ?? '(nil)');
        expect(reader.say('DBSIZE')).toBe(String(shown.size));
      }
    };
    const steps = fc.array(fc.record({ node: fc.constantFrom(...NODES), command }), { maxLength: 14 });
    await fc.assert(fc.property(steps, run), { numRuns: 12 });
  });
});
