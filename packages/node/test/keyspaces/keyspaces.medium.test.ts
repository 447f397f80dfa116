/** Keyspaces in a cluster of drivers: how what is set reaches all, and what the rule lww makes of concurrent writes. */
import {
  type Consistency,
  decodeRecord,
  type KeyspaceSettings,
  type KeyspaceTable,
  mergeRecords,
  siblings,
  wallMsOf,
  winner,
} from '@kvd/replication';
import { describe, expect, it } from 'vitest';
import type { SpreadResult } from '../../src/cluster/keyspaces/spread.ts';
import { addressOf, DriverCluster } from '../driver-cluster.ts';
import { LocalNode } from '../always-writable/replica/local-node.ts';

const SIDES = [['n1'], ['n2', 'n3']] as const;

interface Changed {
  error?: Error | undefined;
  result?: SpreadResult;
}

/** Sets or unsets a prefix in a node's table, and spreads it without taking a turn. */
function change(cluster: DriverCluster, id: string, prefix: string, settings: KeyspaceSettings | undefined): Changed {
  const told: Changed = {};
  const bytes = Buffer.from(prefix);
  cluster.node(id).cluster.keyspaces.change(
    (table, stamp) =>
      settings === undefined
        ? table.withUnset({ prefix: bytes, ...stamp })
        : table.withSettings({ prefix: bytes, settings, ...stamp }),
    2000,
    (error, result) => {
      told.error = error;
      told.result = result;
    },
  );
  return told;
}

function tables(cluster: DriverCluster): KeyspaceTable[] {
  return [...cluster.nodes.values()].map(({ local }) => local.keyspaces.table);
}

function heldBy(cluster: DriverCluster, key: string): (string | undefined)[] {
  return [...cluster.nodes.values()].map(({ local }) => local.replica.read(addressOf(key))?.toString('hex'));
}

function valuesAt(cluster: DriverCluster, id: string, key: string): string[] {
  const held = cluster.node(id).local.replica.read(addressOf(key));
  return held === undefined
    ? []
    : siblings(decodeRecord(held))
        .map(({ bytes }) => Buffer.from(bytes).toString())
        .sort();
}

function put(cluster: DriverCluster, id: string, key: string, value: string): void {
  cluster.node(id).run(key, { type: 'put', value: Buffer.from(value), supersedes: 'nothing' }, { r: 1, w: 1 });
  cluster.settle();
  cluster.advance(300);
}

describe('what is set for a prefix', () => {
  it('is durable at all members before the client is told so', async () => {
    const cluster = await DriverCluster.start(3);
    const told = change(cluster, 'n2', 'c:', { r: 1, w: 3 });
    expect(told.result).toBeUndefined();
    cluster.settle();
    expect(told).toMatchObject({ error: undefined, result: { holders: ['n2', 'n1', 'n3'], missing: [] } });
    for (const id of cluster.nodes.keys()) {
      expect(cluster.node(id).entry.consistency({}, Buffer.from('c:1'))).toMatchObject({ n: 3, r: 1, w: 3 });
      expect(cluster.node(id).entry.consistency({}, Buffer.from('other'))).toMatchObject({ r: 2, w: 2 });
      cluster.node(id).local.crash();
      await cluster.node(id).local.open();
      expect(cluster.node(id).local.keyspaces.table.equals(told.result?.table as KeyspaceTable)).toBe(true);
    }
  });

  it('is asked of the replicas that the settings name', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    change(cluster, 'n1', 'one:', { n: 1, r: 1, w: 1 });
    cluster.settle();
    const { entry } = cluster.node('n1');
    const key = Buffer.from('one:k');
    const made = entry.consistency({}, key) as Consistency;
    expect(made).toMatchObject({ n: 1, r: 1, w: 1 });
    entry.write(key, { type: 'put', value: Buffer.from('v'), supersedes: 'held' }, made, () => {});
    cluster.settle();
    expect(heldBy(cluster, 'one:k').filter((held) => held !== undefined)).toHaveLength(1);
    expect(entry.consistency({ n: 3 }, key)).toMatchObject({ n: 3, r: 1, w: 1 });
    cluster.advance(90_000);
    expect(new Set(heldBy(cluster, 'one:k')).size).toBe(1);
  });

  it('is told of the members that it has not reached, and reaches them on their return', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.cut('n3');
    const told = change(cluster, 'n1', 'c:', { r: 1 });
    cluster.settle();
    expect(told.result).toMatchObject({ holders: ['n1', 'n2'], missing: ['n3'] });
    expect(tables(cluster)[2]?.entries).toHaveLength(0);
    cluster.join('n3');
    cluster.settle();
    expect(new Set(tables(cluster).map((table) => table.digest())).size).toBe(1);
  });

  it('waits no longer than its time for a member that is silent', async () => {
    const cluster = await DriverCluster.start(3);
    const told = change(cluster, 'n1', 'c:', { r: 1 });
    cluster.node('n1').local.settle();
    cluster.wire = cluster.wire.filter(({ to }) => to !== 'n3');
    cluster.settle();
    expect(told.result).toBeUndefined();
    cluster.time.advance(6000);
    cluster.node('n1').driver.tick();
    expect(told.result).toMatchObject({ missing: ['n3'] });
  });

  it('comes by gossip where a message was lost', async () => {
    const cluster = await DriverCluster.start(3);
    change(cluster, 'n1', 'c:', { r: 1 });
    cluster.node('n1').local.settle();
    cluster.wire = [];
    cluster.settle();
    cluster.advance(10_000);
    expect(tables(cluster).map((table) => table.entries.length)).toEqual([1, 1, 1]);
  });

  it('merges what two sides of a partition have set', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.split(...SIDES);
    change(cluster, 'n1', 'a:', { r: 1 });
    change(cluster, 'n1', 'both:', { w: 1 });
    change(cluster, 'n2', 'b:', { rule: 'lww' });
    change(cluster, 'n2', 'both:', { w: 3 });
    cluster.settle();
    cluster.heal();
    cluster.settle();
    const [first] = tables(cluster) as [KeyspaceTable];
    for (const table of tables(cluster)) expect(table.digest()).toBe(first.digest());
    expect(first.entries.map(({ prefix }) => Buffer.from(prefix).toString())).toEqual(['a:', 'b:', 'both:']);
  });

  it('is refused when it makes no sense with what it inherits, and changes nothing', async () => {
    const cluster = await DriverCluster.start(3);
    change(cluster, 'n1', 'c:', { r: 3 });
    cluster.settle();
    const [before] = tables(cluster);
    for (const [prefix, settings] of [
      ['d:', { n: 4 }],
      ['d:', { n: 2, w: 3 }],
      ['', { n: 2 }],
      ['d:', { timeoutMs: 31_000 }],
    ] as const) {
      const outcomes = [];
      cluster.node('n1').entry.changeKeyspaces(
        (table, stamp) => table.withSettings({ prefix: Buffer.from(prefix), settings, ...stamp }),
        (outcome) => outcomes.push(outcome),
      );
      cluster.settle();
      expect(outcomes).toMatchObject([{ status: 'refused', error: { code: 'NODE_BAD_KEYSPACE' } }]);
      expect(cluster.node('n1').local.keyspaces.table.entries).toEqual(before.entries);
    }
  });

  it('that a peer sends in bytes that are none is refused, and changes nothing', async () => {
    const cluster = await DriverCluster.start(3);
    const damaged = { kind: 'keyspaces', stream: 7, table: Buffer.of(1, 9) } as const;
    cluster.node('n1').driver.receive('n2', damaged, 0);
    expect(cluster.wire.at(-1)?.message).toEqual({
      kind: 'keyspaces-reply',
      stream: 7,
      status: 'refused',
      table: undefined,
    });
    expect(tables(cluster)[0]?.entries).toHaveLength(0);
    cluster.node('n1').driver.receive('n2', { ...damaged, kind: 'keyspaces-reply', status: 'stored' }, 0);
    cluster.settle();
    expect(tables(cluster)[0]?.entries).toHaveLength(0);
  });

  it('counts nowhere before it is durable', async () => {
    const cluster = await DriverCluster.start(3);
    const { local } = cluster.node('n1');
    const heal = local.refuseCommits(new Error('the disk is full'));
    const told = change(cluster, 'n1', 'c:', { r: 1 });
    cluster.settle();
    expect(told.error?.message).toBe('the disk is full');
    expect(local.keyspaces.table.entries).toHaveLength(0);
    heal();
    const again = change(cluster, 'n1', 'c:', { r: 1 });
    cluster.settle();
    expect(again.result).toMatchObject({ missing: [] });
  });
});

describe('the rule lww', () => {
  it('leaves one of the values of a partition, the latest, in the same bytes everywhere; beside it siblings stay', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    change(cluster, 'n1', 'l:', { rule: 'lww' });
    cluster.settle();
    cluster.split(...SIDES);
    for (const key of ['l:k', 's:k']) {
      put(cluster, 'n1', key, 'earlier');
      for (const { local } of cluster.nodes.values()) local.wallMs += 50;
      put(cluster, 'n2', key, 'later');
    }
    cluster.heal();
    cluster.settle();
    cluster.advance(5000);
    for (const id of cluster.nodes.keys()) {
      expect(valuesAt(cluster, id, 'l:k')).toEqual(['later']);
      expect(valuesAt(cluster, id, 's:k')).toEqual(['earlier', 'later']);
    }
    expect(new Set(heldBy(cluster, 'l:k')).size).toBe(1);
    const discarded = [...cluster.nodes.values()].map(({ local }) => local.rules.counters.discarded);
    expect(Math.max(...discarded)).toBeGreaterThan(0);
  });

  it('makes a write without a context take the place of what is held', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    change(cluster, 'n1', '', { rule: 'lww' });
    cluster.settle();
    put(cluster, 'n1', 'k', 'one');
    put(cluster, 'n2', 'k', 'two');
    put(cluster, 'n3', 'k', 'three');
    for (const id of cluster.nodes.keys()) expect(valuesAt(cluster, id, 'k')).toEqual(['three']);
  });

  it('shows one value as soon as it is set, and the next read brings all owners to it', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    put(cluster, 'n1', 'k', 'one');
    put(cluster, 'n2', 'k', 'two');
    expect(valuesAt(cluster, 'n1', 'k')).toEqual(['one', 'two']);
    change(cluster, 'n3', 'k', { rule: 'lww' });
    cluster.settle();
    const outcomes = cluster.node('n2').read('k', { r: 3 });
    cluster.settle();
    const [outcome] = outcomes;
    const record = outcome?.status === 'ok' && outcome.record !== undefined ? decodeRecord(outcome.record) : undefined;
    expect(record?.values).toHaveLength(1);
    for (const id of cluster.nodes.keys()) expect(valuesAt(cluster, id, 'k')).toEqual(['two']);
  });

  it('changed in the middle of a partition loses no latest value, and all come to the same bytes', async () => {
    const cluster = await DriverCluster.start(3);
    cluster.agree();
    put(cluster, 'n1', 'k', 'before');
    cluster.split(...SIDES);
    put(cluster, 'n1', 'k', 'left');
    change(cluster, 'n2', 'k', { rule: 'lww' });
    cluster.settle();
    put(cluster, 'n2', 'k', 'right');
    for (const { local } of cluster.nodes.values()) local.wallMs += 50;
    put(cluster, 'n1', 'k', 'left again');
    cluster.heal();
    cluster.settle();
    cluster.advance(5000);
    cluster.node('n3').read('k', { r: 3 });
    cluster.settle();
    for (const id of cluster.nodes.keys()) expect(valuesAt(cluster, id, 'k')).toEqual(['left again']);
    expect(new Set(heldBy(cluster, 'k')).size).toBe(1);
  });

  it('lets every write replace a value of a time that is a day ahead, and the clock stays where it is', async () => {
    const [here, there] = [await LocalNode.start(), await LocalNode.start({ self: 'n2' })];
    for (const node of [here, there]) {
      const change = { prefix: Buffer.from('k'), settings: { rule: 'lww' } } as const;
      node.keyspaces.change(
        (table, stamp) => table.withSettings({ ...change, ...stamp }),
        () => {},
      );
      node.settle();
    }
    there.wallMs += 86_400_000;
    const written = there.coordinate('k', 'from the future');
    there.settle();
    here.replicate('k', written.state as Buffer);
    here.settle();
    let before = decodeRecord(written.state as Buffer).values[0]?.hybridTime as number;
    for (const [value, supersedes] of [
      ['now', 'held'],
      ['beside it', 'nothing'],
      [undefined, 'held'],
    ] as const) {
      const operation =
        value === undefined
          ? ({ type: 'delete', supersedes } as const)
          : ({ type: 'put', value: Buffer.from(value), supersedes } as const);
      const told = here.coordinate('k', value, { operation });
      here.settle();
      expect(told.events).toEqual(['merged', 'stored']);
      expect(here.read('k')).toBe(value);
      const { values } = decodeRecord(here.replica.read(addressOf('k')) as Buffer);
      expect(values.map(({ hybridTime }) => hybridTime)).toEqual([before + 1]);
      before++;
      // The copy that has seen only the first value comes to the same.
      expect(winner(mergeRecords(decodeRecord(written.state as Buffer), decodeRecord(told.state as Buffer)))).toEqual(
        winner(decodeRecord(told.state as Buffer)),
      );
    }
    const other = here.coordinate('k2', 'of now');
    here.settle();
    const otherMs = wallMsOf(decodeRecord(other.state as Buffer).values[0]?.hybridTime as number);
    expect(Math.abs(otherMs - here.wallMs)).toBeLessThan(5);
  });

  it('takes a context for no more than what its coordinator has seen, so that no write claims to be later than it is', async () => {
    const [here, there] = [await LocalNode.start(), await LocalNode.start({ self: 'n2' })];
    for (const node of [here, there]) {
      node.keyspaces.change(
        (table, stamp) => table.withSettings({ prefix: Buffer.alloc(0), settings: { rule: 'lww' }, ...stamp }),
        () => {},
      );
      node.settle();
    }
    there.wallMs += 5000;
    const later = there.coordinate('k', 'later');
    there.settle();
    const seen = later.state as Buffer;
    const supersedes = decodeRecord(seen).context.encode();
    const earlier = here.coordinate('k', 'x', {
      operation: { type: 'put', value: Buffer.from('earlier'), supersedes },
    });
    here.settle();
    here.replicate('k', seen);
    there.replicate('k', earlier.state as Buffer);
    here.settle();
    there.settle();
    expect(here.read('k')).toBe('later');
    expect(there.replica.read(addressOf('k'))).toEqual(here.replica.read(addressOf('k')));
  });
});
