/** Requests of one turn share messages, and one that is in trouble does not harm the others. */
import { expect, it } from 'vitest';
import { DriverCluster } from '../../driver-cluster.ts';
import { addressOf, textOf } from '../replica/local-node.ts';

/** Three nodes in sync, and eight keys whose first owner is n1. */
async function start() {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  const keys = Array.from({ length: 200 }, (_, i) => `k${i}`)
    .filter((key) => cluster.rowOf(key)[0] === 'n1')
    .slice(0, 8);
  const atOnce = (id, request) => {
    cluster.said.length = 0;
    const outcomes = cluster.node(id).together(() => keys.map((key) => request(cluster.node(id), key)));
    cluster.settle();
    return outcomes.flat();
  };
  const count = (kind) => cluster.said.filter(({ message }) => message.kind === kind).length;
  return { cluster, keys, atOnce, count };
}

it('writes share one forward, one message to each replica, and one reply', async () => {
  const { cluster, keys, atOnce, count } = await start();
  expect(atOnce('n2', (node, key) => node.write(key, key)).map(({ status }) => status)).toEqual(keys.map(() => 'ok'));
  expect(['forward-batch', 'replicate', 'forward-batch-reply'].map(count)).toEqual([1, 2, 1]);
  expect(keys.map((key) => cluster.node('n3').local.read(key))).toEqual(keys);
});

it('writes of one key in one batch build on each other', async () => {
  const { keys, atOnce } = await start();
  const sums = atOnce('n1', (node) => node.run(keys[0], { type: 'add', delta: 1n }));
  expect(sums.map(({ result }) => Number(result.value))).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
});

it('writes that are applied, change nothing or are rejected each get their own outcome', async () => {
  const { cluster, keys, atOnce } = await start();
  atOnce('n1', (node, key) => node.write(key, 'text'));
  const operations = [
    { type: 'add', delta: 1n },
    { type: 'put', value: Buffer.from('new'), supersedes: 'held', condition: 'absent' },
  ];
  const outcomes = atOnce('n2', (node, key) =>
    node.run(key, operations[keys.indexOf(key)] ?? { type: 'append', value: Buffer.from('!') }),
  );
  expect(outcomes.slice(0, 3)).toMatchObject([
    { reason: 'rejected' },
    { result: { applied: false } },
    { result: { applied: true } },
  ]);
  expect(keys.slice(0, 3).map((key) => cluster.node('n3').local.read(key))).toEqual(['text', 'text', 'text!']);
});

it('a write that the only other replica refuses does not make its neighbours uncertain', async () => {
  const { cluster, keys, atOnce } = await start();
  const { store } = cluster.node('n2').local.replica;
  const held = store.held.bind(store);
  store.held = (address, isHolder) => {
    if (addressOf(keys[3]).equals(address)) throw new Error('unreadable');
    return held(address, isHolder);
  };
  cluster.cut('n3');
  const outcomes = atOnce('n1', (node, key) => node.write(key, key));
  expect(outcomes.map(({ status }) => status)).toEqual(keys.map((_, i) => (i === 3 ? 'indeterminate' : 'ok')));
});

it('reads share one message, and repair only what is missing', async () => {
  const { cluster, keys, atOnce, count } = await start();
  atOnce('n1', (node, key) => node.write(key, 'old'));
  cluster.node('n1').local.coordinate(keys[2], 'new');
  const values = atOnce('n2', (node, key) => node.read(key)).map(({ record }) => textOf(record));
  expect(values).toEqual(keys.map((_, i) => (i === 2 ? 'new' : 'old')));
  expect([count('fetch'), cluster.node('n2').machines.reads.counters.readRepairs]).toEqual([1, 1]);
  expect(cluster.node('n2').local.read(keys[2])).toBe('new');
});

it('reads of large values are answered one by one', async () => {
  const { cluster, keys, atOnce } = await start();
  atOnce('n1', (node, key) => node.write(key, key.padEnd(50_000)));
  expect(atOnce('n2', (node, key) => node.read(key)).map(({ record }) => textOf(record).trim())).toEqual(keys);
  expect(Math.max(...cluster.said.map(({ message }) => message.records?.length ?? 0))).toBe(1);
});
