/** Bytes of expired values leave this node; nothing that is still alive does, whatever other replicas hold. */
import {
  applyDeadline,
  decodeRecord,
  encodeAddress,
  encodeRecord,
  FAMILY,
  FOREVER_MS,
  storageKey,
  type WriteOperation,
} from '@kvd/replication';
import { LsmError } from '@kvd/lsm';
import { describe, expect, it } from 'vitest';
import { addressOf, LocalNode } from '../../replica/local-node.ts';

const START_MS = 1_700_000_000_000;
const VALUE = Buffer.alloc(8000, 'v');

/** The engine keeps what is left of the disk for itself. */
function fillDisk(node: LocalNode): void {
  node.refuseCommits(new LsmError('LSM_NO_SPACE', 'full'), (batch) => !batch.isOnlyDeletes && !batch.isEssential);
}

function put(node: LocalNode, key: string, deadline?: number, more: Partial<WriteOperation> = {}): Buffer {
  const operation = {
    type: 'put',
    value: VALUE,
    supersedes: 'held',
    ...(deadline && { deadline }),
    ...more,
  } as WriteOperation;
  const told = node.coordinate(key, undefined, { operation });
  node.settle();
  return told.state as Buffer;
}

const bytesOf = (node: LocalNode, key: string): number => node.replica.read(addressOf(key))?.length ?? 0;

describe('expiry', () => {
  it('takes the bytes of what is due, and leaves the leaf as it was', async () => {
    const node = await LocalNode.start();
    for (let i = 0; i < 100; i++) put(node, `k${i}`, START_MS + 1000);
    put(node, 'later', START_MS + 100_000);
    put(node, 'stays');
    const leaf = node.sums.sum(0, 16383);
    node.wallMs += 1000;
    node.expire();
    for (let i = 0; i < 100; i++) expect(bytesOf(node, `k${i}`)).toBeLessThan(100);
    expect(bytesOf(node, 'later')).toBeGreaterThan(VALUE.length);
    expect(bytesOf(node, 'stays')).toBeGreaterThan(VALUE.length);
    expect(node.sums.sum(0, 16383)).toEqual(leaf);
    expect(node.keeper.expiredKeys).toBe(100);
    expect(node.expiry.counters).toMatchObject({ records: 100, bytes: 100 * VALUE.length, errors: 0 });
  });

  it('gives the room back, also when the node stops before it could', async () => {
    const node = await LocalNode.start({ engine: { codec: 'none' } });
    // One slot, so that the tables hold records and hardly any slot sums.
    for (let i = 0; i < 700; i++) put(node, `{k}${i}`, START_MS + 1000);
    await node.run(node.engine.flush());
    const tableBytes = (): number => node.engine.stats().levels.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    expect(tableBytes()).toBeGreaterThan(700 * VALUE.length);
    node.wallMs += 1000;
    node.expiry.start();
    for (let i = 0; i < 30; i++) {
      node.settle();
      node.time.advance(i === 0 ? 500 : 2);
    }
    expect(node.expiry.counters).toMatchObject({ records: 700, compactions: 0 });
    await node.restart();
    fillDisk(node);
    node.expire();
    await node.run(node.engine.settled());
    await node.run(Promise.resolve());
    expect(node.expiry.counters.compactions).toBe(1);
    expect(tableBytes()).toBeLessThan(700 * 200);
    node.time.advance(60_000);
    await node.run(node.engine.settled());
    expect(node.expiry.counters.compactions).toBe(1);
    await node.restart();
    node.expire();
    await node.run(node.engine.settled());
    await node.run(Promise.resolve());
    expect(node.expiry.counters.compactions).toBe(0);
  });

  it('makes room while the disk is nearly full (what had expired stayed on it for good)', async () => {
    const node = await LocalNode.start();
    for (let i = 0; i < 100; i++) put(node, `k${i}`, START_MS + 1000);
    fillDisk(node);
    node.wallMs += 1000;
    node.expire();
    for (let i = 0; i < 100; i++) expect(bytesOf(node, `k${i}`)).toBeLessThan(100);
    expect(node.expiry.counters).toMatchObject({ records: 100, errors: 0 });
  });

  it('gives room back while keys expire all the time (nothing was compacted before there was a moment without)', async () => {
    const node = await LocalNode.start({ engine: { codec: 'none' } });
    for (let i = 0; i < 700; i++) put(node, `k${i}`, START_MS + 1000);
    await node.run(node.engine.flush());
    node.wallMs += 1000;
    node.expiry.start();
    for (let i = 0; i < 100; i++) {
      put(node, `t${i}`, node.wallMs + 50);
      node.wallMs += 100;
      node.time.advance(i === 0 ? 500 : 2);
      node.settle();
    }
    await node.run(node.engine.settled());
    await node.run(Promise.resolve());
    expect(node.expiry.counters.compactions).toBe(1);
  });

  it('comes to each database while another always has something that is due (it waited for the first to have nothing)', async () => {
    const node = await LocalNode.start();
    const operation = { type: 'put', value: VALUE, supersedes: 'held', deadline: START_MS + 50 } as const;
    const key = Buffer.from('k');
    const address = encodeAddress({ slot: 1, keyspace: 1, generation: 0, key, subkey: Buffer.alloc(0) });
    node.coordinate('k', undefined, { address, operation });
    node.settle();
    expect(node.replica.read(address)?.length).toBeGreaterThan(VALUE.length);
    node.expiry.start();
    for (let i = 0; i < 10; i++) {
      put(node, `t${i}`, node.wallMs + 50);
      node.wallMs += 100;
      node.time.advance(i === 0 ? 500 : 2);
      node.settle();
    }
    expect(node.replica.read(address)?.length).toBeLessThan(100);
  });

  it('starts although its number cannot be read (a node with that damage started no more)', async () => {
    const node = await LocalNode.start();
    put(node, 'k', START_MS + 1000);
    const { getSync } = node.engine;
    node.engine.getSync = () => {
      throw new LsmError('LSM_CORRUPTION', 'a damaged block');
    };
    node.expiry.start();
    node.engine.getSync = getSync;
    node.wallMs += 1000;
    node.expire();
    expect(bytesOf(node, 'k')).toBeLessThan(100);
  });

  it('tries again what could not be read for a moment (it was never forgotten)', async () => {
    const node = await LocalNode.start();
    for (let i = 0; i < 40; i++) put(node, `k${i}`, START_MS + 1000);
    const { getSync } = node.engine;
    const [first] = [...Array(40).keys()].map((i) => addressOf(`k${i}`)).sort(Buffer.compare) as [Buffer];
    const key = storageKey(first, FAMILY.records);
    node.engine.getSync = (asked, ...more) => {
      if (Buffer.compare(asked as Buffer, key) === 0) throw new LsmError('LSM_IO', 'EIO');
      return getSync.call(node.engine, asked, ...more);
    };
    node.wallMs += 1000;
    node.expire();
    expect(node.expiry.counters).toMatchObject({ records: 40, bytes: 39 * VALUE.length, errors: 1 });
    node.engine.getSync = getSync;
    node.time.advance(31_000);
    node.expire();
    expect(node.expiry.counters).toMatchObject({ bytes: 40 * VALUE.length, errors: 1 });
  });

  it('goes on where it was after a crash', async () => {
    const node = await LocalNode.start();
    for (let i = 0; i < 100; i++) put(node, `k${i}`, START_MS + 1000);
    node.settle();
    node.wallMs += 1000;
    node.expiry.start();
    node.time.advance(500);
    node.settle();
    node.crash('random');
    await node.open();
    node.expire();
    for (let i = 0; i < 100; i++) expect(bytesOf(node, `k${i}`)).toBeLessThan(100);
  });

  it('does not take back what another replica has not stripped yet, and does not write it again', async () => {
    const node = await LocalNode.start();
    const state = Buffer.from(put(node, 'k', START_MS + 1000));
    node.wallMs += 1000;
    node.expire();
    const { mergesWithoutChange } = node.replica.counters;
    const told = node.replicate('k', state);
    node.settle();
    expect(told).toEqual(['stored']);
    expect(bytesOf(node, 'k')).toBeLessThan(100);
    expect(node.replica.counters.mergesWithoutChange).toBe(mergesWithoutChange + 1);
  });

  it('is undone by a longer deadline that another replica had taken in time', async () => {
    const node = await LocalNode.start();
    const state = decodeRecord(Buffer.from(put(node, 'k', START_MS + 1000)));
    const dot = { actor: state.context.actorAt(0), counter: state.context.counterAt(0) + 1 };
    const persisted = encodeRecord(applyDeadline(state, { atMs: FOREVER_MS, dot }, START_MS));
    node.wallMs += 1000;
    node.expire();
    expect(bytesOf(node, 'k')).toBeLessThan(100);
    node.replicate('k', persisted);
    node.expire();
    expect(node.read('k')).toBe(VALUE.toString());
  });

  it('strips each sibling at its own time', async () => {
    const node = await LocalNode.start();
    put(node, 'k', START_MS + 1000);
    put(node, 'k', START_MS + 5000, { supersedes: 'nothing' });
    node.wallMs += 1000;
    node.expire();
    expect(bytesOf(node, 'k')).toBeGreaterThan(VALUE.length);
    expect(bytesOf(node, 'k')).toBeLessThan(2 * VALUE.length);
    node.wallMs += 4000;
    node.expire();
    expect(bytesOf(node, 'k')).toBeLessThan(200);
  });

  it('has nothing left to look at once a database was emptied', async () => {
    const node = await LocalNode.start();
    put(node, 'k', START_MS + 1000);
    node.keyspaces.change(
      (table) => table.withGeneration(0, 1),
      () => {},
    );
    node.settle();
    node.wallMs += 1000;
    node.expire();
    expect(node.expiry.counters.records).toBe(0);
    expect(node.keeper.keys(0, [{ from: 0, to: 16383 }], node.wallMs)).toEqual({ keys: 0, expiring: 0 });
  });
});
