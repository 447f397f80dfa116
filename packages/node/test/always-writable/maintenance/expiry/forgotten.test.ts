/** Goal: what was deleted, or has expired, leaves the disk once that is stable; owners that are at it at different times agree all the same. */
import { LsmError } from '@kvd/lsm';
import { decodeRecord, hybridTimeOf } from '@kvd/replication';
import { beforeEach, describe, expect, it } from 'vitest';
import { addressOf, LocalNode } from '../../replica/local-node.ts';

let node: LocalNode;
beforeEach(async () => {
  node = await LocalNode.start();
  node.agree();
});

function run(at: LocalNode, key: string, value: string | undefined): Buffer {
  const told = at.coordinate(key, value);
  at.settle();
  return told.state as Buffer;
}

/** All that was written up to now is stable. */
function forget(at: LocalNode = node): void {
  at.wallMs += 60_000;
  at.stable = hybridTimeOf(at.wallMs - 1);
}

const recordsOf = (at: LocalNode): number => (at.engine.stats().levels.length === 0 ? 0 : [...keysOf(at)].length);

function* keysOf(at: LocalNode): Generator<string> {
  using cursor = at.engine.cursor({});
  while (cursor.next()) yield cursor.key.toString('latin1');
}

describe('a deleted key', () => {
  it('is remembered though all clocks were set back by an hour (it was forgotten at once)', async () => {
    run(node, 'k', 'v');
    forget();
    node.wallMs -= 3_600_000;
    run(node, 'k', undefined);
    node.expire();
    expect(node.replica.read(addressOf('k'))).toBeDefined();
  });

  it('leaves nothing behind once its delete is stable, and not before', async () => {
    run(node, 'other', 'v');
    await node.run(node.engine.flush());
    const before = recordsOf(node);
    const leaf = node.sums.sum(0, 16383);
    run(node, 'k', 'v');
    run(node, 'k', undefined);
    node.expire();
    expect(node.replica.read(addressOf('k'))).toBeDefined();
    forget();
    node.expire();
    expect(node.replica.read(addressOf('k'))).toBeUndefined();
    expect(node.expiry.counters).toMatchObject({ forgotten: 1, errors: 0 });
    expect(node.sums.sum(0, 16383)).toEqual(leaf);
    // The slot's tenure and sums stay, and how much was taken.
    expect(recordsOf(node) - before).toBeLessThanOrEqual(3);
    expect(node.read('other')).toBe('v');
  });

  it('leaves the disk while others expire all the time (it stayed until there was a moment without)', () => {
    for (let i = 0; i < 100; i++) {
      run(node, `k${i}`, 'v');
      run(node, `k${i}`, undefined);
    }
    forget();
    node.expiry.start();
    for (let i = 0; i < 20; i++) {
      const put = { type: 'put', value: Buffer.from('v'), supersedes: 'held', deadline: node.wallMs + 50 } as const;
      node.coordinate(`t${i}`, undefined, { operation: put });
      node.settle();
      node.wallMs += 100;
      node.time.advance(i === 0 ? 500 : 2);
      node.settle();
    }
    expect(node.expiry.counters).toMatchObject({ forgotten: 100, errors: 0 });
  });

  it('that is written again keeps its value', () => {
    run(node, 'k', 'v');
    run(node, 'k', undefined);
    run(node, 'k', 'w');
    forget();
    node.expire();
    expect(node.read('k')).toBe('w');
    expect(node.expiry.counters.forgotten).toBe(0);
  });
});

it('an expired key goes too, and a counter that has run out', () => {
  const put = { type: 'put', value: Buffer.from('v'), supersedes: 'held', deadline: node.wallMs + 1000 } as const;
  node.coordinate('k', undefined, { operation: put });
  node.coordinate('n', undefined, { operation: { type: 'add', delta: 1n } });
  node.coordinate('n', undefined, { operation: { type: 'expire', atMs: node.wallMs + 1000 } });
  node.settle();
  node.wallMs += 2000;
  node.expire();
  expect(node.expiry.counters).toMatchObject({ records: 2, forgotten: 0 });
  forget();
  node.expire();
  expect(node.expiry.counters).toMatchObject({ forgotten: 2, errors: 0 });
  for (const key of ['k', 'n']) expect(node.replica.read(addressOf(key))).toBeUndefined();
});

describe('between two owners, of which one has dropped the delete', () => {
  it('it is neither told nor taken again', async () => {
    const other = await LocalNode.start({ self: 'n2' });
    other.agree();
    run(node, 'k', 'v');
    const tombstone = run(node, 'k', undefined);
    other.replicate('k', tombstone);
    other.settle();
    forget(other);
    const slot = decodeRecord(tombstone) && addressOf('k').readUInt16BE(0);
    expect(other.store.read(addressOf('k')), 'not dropped yet, and sent to nobody').toBeUndefined();
    expect(other.store.readRecords(slot, { bytes: 1000, count: 10 }).items).toEqual([]);
    other.expire();
    other.replicate('k', tombstone);
    other.settle();
    expect(other.replica.read(addressOf('k'))).toBeUndefined();
  });

  it('a new value is the same at both', async () => {
    const other = await LocalNode.start({ self: 'n2' });
    other.agree();
    run(node, 'k', 'v');
    const tombstone = run(node, 'k', undefined);
    other.replicate('k', tombstone);
    other.settle();
    forget(other);
    forget();
    other.expire();
    // This one still has it on its disk.
    const state = run(node, 'k', 'w');
    other.replicate('k', state);
    other.settle();
    expect(other.replica.read(addressOf('k'))).toEqual(node.replica.read(addressOf('k')));
    const back = run(other, 'k', 'x');
    node.replicate('k', back);
    node.settle();
    expect(node.read('k')).toBe('x');
    expect(decodeRecord(back).values).toHaveLength(1);
    expect(other.replica.read(addressOf('k'))).toEqual(node.replica.read(addressOf('k')));
  });
});

describe('an old directory that is filled anew', () => {
  it('gives up what the others have deleted and forgotten, and keeps what is newer than that', () => {
    const values = ['gone', 'stays', 'new'].map((key) => [key, run(node, key, `${key}.`)] as const);
    const [, stays] = values.map(([, state]) => state) as [Buffer, Buffer, Buffer];
    forget();
    run(node, 'new', 'newer');
    const slots = values.map(([key]) => addressOf(key).readUInt16BE(0));
    const spans = slots.map((slot) => ({ slot, after: Buffer.alloc(0), until: Buffer.alloc(0) }));
    let isDone = false;
    node.store.merge([{ address: addressOf('stays'), record: stays }], () => void (isDone = true), spans);
    node.settle();
    expect(isDone).toBe(true);
    expect(node.replica.read(addressOf('gone'))).toBeUndefined();
    expect([node.read('stays'), node.read('new')]).toEqual(['stays.', 'newer']);
    for (const slot of slots) expect(node.sums.leaf(slot)).toEqual(node.scannedLeaf(slot));
  });

  it('does so on a nearly full disk, too (its copies were never whole)', () => {
    run(node, 'gone', 'v');
    forget();
    node.refuseCommits(new LsmError('LSM_NO_SPACE', 'full'), (batch) => !batch.isOnlyDeletes && !batch.isEssential);
    const slot = addressOf('gone').readUInt16BE(0);
    const told: unknown[] = [];
    const merged = (error?: Error) => void told.push(error);
    node.store.merge([], merged, [{ slot, after: Buffer.alloc(0), until: Buffer.alloc(0) }]);
    node.settle();
    expect([told, node.replica.read(addressOf('gone'))]).toEqual([[undefined], undefined]);
  });
});

it('a deadline that comes while its key is being fetched stays', () => {
  const old = run(node, 'k', 'v');
  forget();
  // The page was read at the other owner; now this one is given an EXPIRE.
  const expire = { type: 'expire', atMs: node.wallMs + 100_000 } as const;
  const told = node.coordinate('k', undefined, { operation: expire });
  node.settle();
  expect(told.events).toEqual(['merged', 'stored']);
  const slot = addressOf('k').readUInt16BE(0);
  const spans = [{ slot, after: Buffer.alloc(0), until: Buffer.alloc(0) }];
  node.store.merge([{ address: addressOf('k'), record: old }], () => {}, spans);
  node.settle();
  const [value] = decodeRecord(node.replica.read(addressOf('k')) as Buffer).values;
  expect(value?.deadlines.map(({ atMs }) => atMs)).toEqual([expire.atMs]);
});
