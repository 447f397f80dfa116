/** Hints in the engine, as the handoff machine sees them through LocalReplicaStore. */
import { type EngineOptions, LsmError, WriteBatch } from '@kvd/lsm';
import { SeededRandom } from '@kvd/lsm/testing';
import { decodeRecord, type Hint, slotOfAddress } from '@kvd/replication';
import { describe, expect, it, vi } from 'vitest';
import { addressOf, LocalNode, textOf } from './local-node.ts';
import { written } from './records.ts';

const ALL = { count: 1000, bytes: 10_000_000 };

/** A node of two with one replica, and keys that the other one owns. */
async function fallback(count = 1, engine: EngineOptions = {}): Promise<{ node: LocalNode; keys: string[] }> {
  const node = await LocalNode.start({ members: 2, replicas: 1, engine });
  node.dots.whenReady(() => {});
  node.settle();
  const keys: string[] = [];
  for (let i = 0; keys.length < count; i++) {
    if (!node.ring.isOwner(slotOfAddress(addressOf(`k${i}`)), 'n1')) keys.push(`k${i}`);
  }
  return { node, keys };
}

const texts = (hints: readonly Hint[]) => hints.map(({ record }) => textOf(record));

function remove(node: LocalNode, hints: readonly Hint[]): (Error | undefined)[] {
  const told: (Error | undefined)[] = [];
  node.store.removeHints(hints, (error) => told.push(error));
  node.settle();
  return told;
}

describe('hints by value', () => {
  it('are kept for the target, acknowledged after the sync, and delivered as records', async () => {
    const { node, keys } = await fallback();
    const told = node.replicate(keys[0] as string, written('1'), { hintFor: 'n2' });
    node.turn();
    expect(told).toEqual([]);
    node.sync();
    expect(told).toEqual(['stored']);
    expect(node.store.hintTargets()).toEqual(['n2']);
    const [hint] = node.hintsFor('n2', ALL);
    expect(hint).toMatchObject({ target: 'n2', address: addressOf(keys[0] as string) });
    expect(texts(node.hintsFor('n2', ALL))).toEqual(['1']);
    expect(node.hintsFor('n3', ALL)).toEqual([]);
  });

  it('in many slots are listed in smaller batches when the time slice is spent', async () => {
    const { node, keys } = await fallback(40);
    for (const key of keys) node.replicate(key, written('1'), { hintFor: 'n2' });
    const take = (isSpent: boolean) =>
      node.hints.take(
        'n2',
        ALL,
        () => undefined,
        undefined,
        () => isSpent,
      );
    expect(take(true)).toMatchObject({ hints: { length: 16 }, complete: false });
    expect(take(false)).toMatchObject({ hints: { length: 40 }, complete: true });
  });

  it('what comes later is merged into the hint that is there, never put over it', async () => {
    const { node, keys } = await fallback();
    const [key] = keys as [string];
    const older = written('1');
    node.replicate(key, written('2', { counter: 2, on: older }), { hintFor: 'n2' });
    node.replicate(key, older, { hintFor: 'n2' });
    node.replicate(key, written('s', { member: 3 }), { hintFor: 'n2' });
    const hints = node.hintsFor('n2', ALL);
    expect(hints).toHaveLength(1);
    expect(decodeRecord((hints[0] as Hint).record).values).toHaveLength(2);
  });

  it('one that was replaced while it was on its way stays', async () => {
    const { node, keys } = await fallback();
    const [key] = keys as [string];
    node.replicate(key, written('1'), { hintFor: 'n2' });
    const inFlight = node.hintsFor('n2', ALL);
    node.replicate(key, written('2', { counter: 2, on: written('1') }), { hintFor: 'n2' });
    expect(remove(node, inFlight)).toEqual([undefined]);
    expect(texts(node.hintsFor('n2', ALL))).toEqual(['2']);
    remove(node, node.hintsFor('n2', ALL));
    expect(node.hintsFor('n2', ALL)).toEqual([]);
    expect(node.store.hintTargets()).toEqual([]);
  });

  it('the removal of one that the disk does not give fails, and it stays', async () => {
    const { node, keys } = await fallback(1, { blockCacheSizeBytes: 0 });
    node.replicate(keys[0] as string, written('1'), { hintFor: 'n2' });
    const hints = node.hintsFor('n2', ALL);
    await node.run(node.engine.flush());
    // The removal now has to read the hint's id.
    node.hints.unsaved(hints);
    node.disk.onCall = ({ operation }) =>
      operation === 'read' ? Object.assign(new Error('EIO'), { code: 'EIO' }) : undefined;
    expect(remove(node, hints)).toMatchObject([{ code: 'LSM_IO' }]);
    node.disk.onCall = undefined;
    expect(texts(node.hintsFor('n2', ALL))).toEqual(['1']);
    expect(remove(node, hints)).toEqual([undefined]);
  });

  it('the removal ends the tenure of the slot; a removal of nothing does not', async () => {
    const { node, keys } = await fallback();
    const [key] = keys as [string];
    const actorOf = (state: Buffer | undefined) => decodeRecord(state as Buffer).values[0]?.dot.actor;
    const first = actorOf(node.coordinate(key, '1', { hintFor: ['n2'] }).state);
    const inFlight = node.hintsFor('n2', ALL);
    expect(actorOf(node.coordinate(key, '2', { hintFor: ['n2'] }).state)).toBe(first);
    remove(node, inFlight);
    expect(actorOf(node.coordinate(key, '3', { hintFor: ['n2'] }).state)).toBe(first);
    remove(node, node.hintsFor('n2', ALL));
    const second = actorOf(node.coordinate(key, '4', { hintFor: ['n2'] }).state);
    expect(second).not.toBe(first);
  });

  it('the tenure that ended with a removal stays ended after a clean restart', async () => {
    const { node, keys } = await fallback();
    const [key] = keys as [string];
    const first = node.coordinate(key, '1', { hintFor: ['n2'] }).state as Buffer;
    node.settle();
    remove(node, node.hintsFor('n2', ALL));
    await node.restart();
    node.dots.vouched();
    const write = node.coordinate(key, '2', { hintFor: ['n2'] });
    node.settle();
    expect(decodeRecord(write.state as Buffer).values[0]?.dot.actor).not.toBe(decodeRecord(first).values[0]?.dot.actor);
  });

  it('a coordinating fallback without an absent owner keeps a hint for the first of the row', async () => {
    const { node, keys } = await fallback();
    node.coordinate(keys[0] as string, '1');
    expect(texts(node.hintsFor('n2', ALL))).toEqual(['1']);
    expect(node.probes).toContain('coordinate-as-fallback');
  });

  it('are told in batches, slot after slot, and all of them in the end', async () => {
    const { node, keys } = await fallback(20);
    for (const key of keys) node.replicate(key, written(key), { hintFor: 'n2' });
    const seen: string[] = [];
    for (let batch = node.hintsFor('n2', { count: 3, bytes: 10_000 }); batch.length > 0;) {
      expect(batch.length).toBeLessThanOrEqual(3);
      seen.push(...(texts(batch) as string[]));
      remove(node, batch);
      batch = node.hintsFor('n2', { count: 3, bytes: 10_000 });
    }
    expect(seen.sort()).toEqual([...keys].sort());
    expect(node.hints.slotsOf('n2')).toBe(0);
  });

  it('that the target refuses are passed over, and not read again (each batch read all of them)', async () => {
    const { node, keys } = await fallback(3);
    for (const key of keys) node.replicate(key, written(key), { hintFor: 'n2' });
    const [refused, ...others] = node.hintsFor('n2', ALL);
    const { getSync } = node.engine;
    let reads = 0;
    node.engine.getSync = (key) => (++reads > 0 ? getSync.call(node.engine, key) : undefined);
    expect(node.hintsFor('n2', { ...ALL, aside: new Set([refused?.id as number]) })).toEqual(others);
    expect(reads).toBe(2);
    expect(node.hintsFor('n2', ALL)).toHaveLength(3);
  });

  it('a removal that the engine refuses leaves all as it was', async () => {
    const { node, keys } = await fallback();
    node.replicate(keys[0] as string, written('1'), { hintFor: 'n2' });
    const batch = node.hintsFor('n2', ALL);
    const restore = node.refuseCommits(new LsmError('LSM_BUSY', 'later'));
    expect(remove(node, batch)[0]).toMatchObject({ code: 'LSM_BUSY' });
    restore();
    expect(node.hintsFor('n2', ALL)).toEqual(batch);
  });
});

describe('hints in slots that had none', () => {
  it('are delivered and removed without a search', async () => {
    const { node, keys } = await fallback(40);
    for (const key of keys) node.replicate(key, written('1'), { hintFor: 'n2' });
    const cursor = vi.spyOn(node.engine, 'cursor');
    const { hints } = node.hints.take('n2', ALL, () => undefined);
    expect(hints).toHaveLength(40);
    remove(node, hints);
    expect(node.hintsFor('n2', ALL)).toEqual([]);
    expect(node.store.hintTargets()).toEqual([]);
    expect(cursor).not.toHaveBeenCalled();
  });

  it('are all found when their keys no longer fit into memory', async () => {
    const { node } = await fallback();
    const addresses = Array.from({ length: 300 }, (_, i) => addressOf(`{${i % 200}}${'k'.repeat(40_000)}${i}`));
    for (const address of addresses) {
      const batch = new WriteBatch();
      node.hints.put(batch, 'n2', address, written('1'));
      await node.run(node.engine.write(batch));
    }
    const cursor = vi.spyOn(node.engine, 'cursor');
    expect(node.hints.take('n2', { count: 1000, bytes: Infinity }, () => undefined).hints).toHaveLength(300);
    expect(cursor).toHaveBeenCalled();
  });
});

describe('hints among many for another target', () => {
  /** `{t}` is a tag of keys that another node owns. */
  async function withMany(count: number): Promise<{ node: LocalNode; keep: (target: string, keys: string[]) => void }> {
    const { node, keys } = await fallback();
    const keep = (target: string, names: string[]): void => {
      const batch = new WriteBatch();
      for (const name of names) node.hints.put(batch, target, addressOf(`{${keys[0]}}${name}`), written(name));
      node.engine.commit(batch, 'os', (error) => expect(error).toBeUndefined());
      node.settle();
    };
    for (let i = 0; i < count; i += 1000)
      keep(
        '@us',
        Array.from({ length: 1000 }, (_, at) => `${i + at}`),
      );
    return { node, keep };
  }

  it('are found a part of the way at a time (each batch for a member took a second while a data centre was lost)', async () => {
    const { node, keep } = await withMany(10_000);
    keep('n2', ['3', '5000', 'last']);
    const { cursor } = node.engine;
    let passed = 0;
    node.engine.cursor = (range) => {
      const made = cursor.call(node.engine, range);
      const { next } = made;
      made.next = () => ++passed > 0 && next.call(made);
      return made;
    };
    const found: (string | undefined)[] = [];
    for (let isOver = false; !isOver; passed = 0) {
      const { hints, complete } = node.store.hints('n2', ALL);
      expect(passed).toBeLessThan(1000);
      found.push(...texts(hints));
      remove(node, hints);
      isOver = complete && hints.length === 0;
      expect(node.store.hintTargets()).toEqual(isOver ? ['@us'] : ['@us', 'n2']);
    }
    expect(found).toEqual(['3', '5000', 'last']);
  });

  it('are all found, wherever they are kept meanwhile', async () => {
    const { node, keep } = await withMany(3000);
    const random = new SeededRandom(7);
    const kept = new Set<string>();
    const look = (): readonly Hint[] => {
      const { hints, complete } = node.store.hints('n2', { count: 20, bytes: 1_000_000 });
      // Some are not delivered.
      const delivered = hints.filter(() => random.uint32() % 4 > 0);
      remove(node, delivered);
      for (const name of texts(delivered)) expect(kept.delete(name as string)).toBe(true);
      return complete ? hints : [...hints, ...look()];
    };
    for (let round = 0; round < 60; round++) {
      const names = Array.from({ length: round === 30 ? 2000 : 8 }, () => `${random.uint32() % 9000}`);
      keep('n2', names);
      for (const name of names) kept.add(name);
      if (round % 3 > 0) node.store.hints('n2', { count: 20, bytes: 1_000_000 });
      else if (round < 30) look();
    }
    while (look().length > 0);
    expect([...kept]).toEqual([]);
    expect(node.store.hintTargets()).toEqual(['@us']);
  });
});

describe('hints by reference', () => {
  it('carry what the owner holds when they are delivered', async () => {
    const node = await LocalNode.start();
    node.coordinate('a', '1', { hintFor: ['n2'] });
    node.settle();
    node.coordinate('a', '2');
    node.settle();
    expect(texts(node.hintsFor('n2', ALL))).toEqual(['2']);
  });

  it('count as much as the records that are sent for them', async () => {
    const node = await LocalNode.start();
    for (let i = 0; i < 10; i++) node.coordinate(`k${i}`, 'x'.repeat(1000), { hintFor: ['n2'] });
    node.settle();
    expect(node.hintsFor('n2', { count: 64, bytes: 2500 })).toHaveLength(3);
  });

  it('their removal ends no tenure: the owner still holds the record', async () => {
    const node = await LocalNode.start();
    node.coordinate('a', '1', { hintFor: ['n2', 'n3'] });
    node.settle();
    const actor = () => decodeRecord(node.replica.read(addressOf('a')) as Buffer).values[0]?.dot.actor;
    const before = actor();
    remove(node, node.hintsFor('n2', ALL));
    expect(node.hintsFor('n2', ALL)).toEqual([]);
    expect(node.store.hintTargets()).toEqual(['n3']);
    node.coordinate('a', '2');
    expect(actor()).toBe(before);
  });

  it('a record that cannot be read does not hold up the hints behind it', async () => {
    const node = await LocalNode.start();
    for (const key of ['a', 'b', 'c']) node.coordinate(key, key, { hintFor: ['n2'] });
    node.settle();
    const { read } = node.replica;
    node.replica.read = (address) => {
      if (Buffer.from(address).equals(addressOf('b'))) throw new LsmError('LSM_CORRUPTION', 'block');
      return read.call(node.replica, address);
    };
    const hints = node.hintsFor('n2', ALL);
    expect(hints.map(({ record }) => (record.length === 0 ? '-' : textOf(record))).sort()).toEqual(['-', 'a', 'c']);
  });

  it('can be kept after the write, when an owner does not answer', async () => {
    const node = await LocalNode.start();
    const write = node.coordinate('a', '1');
    node.settle();
    const told: unknown[] = [];
    node.replica.merges.keepHint('n3', addressOf('a'), write.state as Buffer, (error) => told.push(error));
    node.turn();
    expect(told).toEqual([]);
    node.settle();
    expect(told).toEqual([undefined]);
    expect(texts(node.hintsFor('n3', ALL))).toEqual(['1']);
  });
});

describe('after a restart', () => {
  it('hints are found again by their markers, in a clean start and after a crash', async () => {
    const { node, keys } = await fallback(3);
    for (const key of keys) node.replicate(key, written(key), { hintFor: 'n2' });
    node.settle();
    await node.restart();
    expect(texts(node.hintsFor('n2', ALL)).sort()).toEqual([...keys].sort());
    node.crash();
    await node.open();
    expect(texts(node.hintsFor('n2', ALL)).sort()).toEqual([...keys].sort());
  });

  it('no hint bears an id that an earlier incarnation gave', async () => {
    const { node, keys } = await fallback(2);
    node.replicate(keys[0] as string, written('1'), { hintFor: 'n2' });
    node.settle();
    const [before] = node.hintsFor('n2', ALL);
    await node.restart();
    node.replicate(keys[0] as string, written('1'), { hintFor: 'n2' });
    const [after] = node.hintsFor('n2', ALL);
    expect(after?.id).toBeGreaterThan(before?.id as number);
    remove(node, [before as Hint]);
    expect(node.hintsFor('n2', ALL)).toHaveLength(1);
  });
});
