/**
 * What one node keeps of several databases and generations: leaves, listings and pages are of the present generations alone,
 * over writes, raised generations, restarts and crashes; and what is older is swept away.
 */
import { addHashes, encodeAddress, FAMILY, type Hash128, storageKey, ZERO_HASH } from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LocalNode, replicateOf } from './local-node.ts';
import { written } from './records.ts';

/** Kinds of entries in a batch: docs/internals/formats.md "Entry kinds". */
const [DELETE, RANGE_DELETE] = [0, 3];
const SLOT = slotOf(Buffer.from('{t}'));

const addressIn = (database: number, generation: number, key: string): Buffer =>
  encodeAddress({
    slot: SLOT,
    keyspace: database,
    generation,
    key: Buffer.from(`{t}${key}`),
    subkey: Buffer.alloc(0),
  });

function put(node: LocalNode, address: Buffer, value: string, counter = 1): string[] {
  const told: string[] = [];
  node.replica.merges.replicate('', replicateOf(address, written(value, { counter })), (reason) => told.push(reason));
  node.settle();
  return told;
}

function raise(node: LocalNode, database: number): void {
  node.keyspaces.change(
    (table) => table.withGeneration(database, table.generationOf(database) + 1),
    () => {},
  );
  node.settle();
}

/** The sum over what a listing shows. */
function listedLeaf(node: LocalNode): Hash128 {
  const { keys } = node.store.list(SLOT, { limit: 10_000 });
  return keys.reduce<Hash128>((sum, { hash }) => addHashes(sum, hash), ZERO_HASH);
}

const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('put' as const),
      database: fc.constantFrom(0, 1, 7),
      key: fc.constantFrom('a', 'b', 'c'),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('raise' as const), database: fc.constantFrom(0, 1, 7) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom('restart' as const, 'crash' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('sweep' as const), steps: fc.nat({ max: 300 }) }) },
);

describe('leaves and listings', () => {
  it('are of the present generations of all databases, over random histories', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 25 }), async (steps) => {
        const node = await LocalNode.start();
        const held = new Map<string, Buffer>();
        let counter = 0;
        for (const taken of steps) {
          if (taken.kind === 'put') {
            const address = addressIn(taken.database, node.keyspaces.generationOf(taken.database), taken.key);
            expect(put(node, address, 'v', ++counter)).toEqual(['']);
            held.set(address.toString('hex'), address);
          } else if (taken.kind === 'raise') {
            raise(node, taken.database);
            for (const [name, address] of held) if (address.readUInt16BE(2) === taken.database) held.delete(name);
          } else if (taken.kind === 'sweep') {
            for (let i = 0; i < taken.steps; i++) {
              node.time.advance(5);
              node.settle();
            }
          } else if (taken.kind === 'restart') await node.restart();
          else {
            node.crash();
            await node.open();
          }
          const { keys } = node.store.list(SLOT, { limit: 100 });
          expect(keys.map(({ address }) => Buffer.from(address).toString('hex'))).toEqual([...held.keys()].sort());
          expect(node.sums.leaf(SLOT)).toEqual(listedLeaf(node));
        }
      }),
      { numRuns: 25 },
    );
  });

  it('go on after any address, and end at any, whatever database that is of', async () => {
    const node = await LocalNode.start();
    for (const database of [0, 2, 9]) {
      if (database === 2) raise(node, 2);
      for (const key of ['a', 'b']) put(node, addressIn(database, database === 2 ? 1 : 0, key), 'v');
    }
    const all = node.store.list(SLOT, { limit: 100 }).keys.map(({ address }) => Buffer.from(address));
    expect(all.map((address) => address.readUInt16BE(2))).toEqual([0, 0, 2, 2, 9, 9]);
    const places = [...all, addressIn(1, 0, 'a'), addressIn(2, 0, 'z'), addressIn(15, 3, 'a')];
    for (const after of places) {
      for (const until of places) {
        const { keys, complete } = node.store.list(SLOT, { after, until, limit: 100 });
        const wanted = all.filter((each) => Buffer.compare(each, after) > 0 && Buffer.compare(each, until) <= 0);
        expect(keys.map(({ address }) => address)).toEqual(wanted);
        expect(complete).toBe(true);
      }
    }
    expect(node.store.list(SLOT, { limit: 3 })).toMatchObject({ complete: false, keys: { length: 3 } });
  });
});

describe('refusals', () => {
  it('are for older and for newer generations alike, and for databases that there are not', async () => {
    const node = await LocalNode.start();
    node.agree();
    raise(node, 1);
    expect(put(node, addressIn(1, 0, 'a'), 'v')).toEqual(['generation']);
    expect(put(node, addressIn(1, 2, 'a'), 'v')).toEqual(['generation']);
    expect(put(node, addressIn(32, 0, 'a'), 'v')).toEqual(['corrupt']);
    expect(put(node, addressIn(1, 1, 'a'), 'v')).toEqual(['']);
    expect(node.replica.counters).toMatchObject({ otherGeneration: 2, refused: 1 });
    const range = { fromSlot: SLOT, toSlot: SLOT, after: Buffer.alloc(0), limit: 9, database: 1 };
    expect(node.replica.scan({ ...range, generation: 0 })).toMatchObject({ status: 'refused', reason: 'generation' });
    expect(node.replica.scan({ ...range, generation: 1 })).toMatchObject({ status: 'ok', records: { length: 1 } });
  });

  it('come before anything is coordinated or kept for others', async () => {
    const node = await LocalNode.start();
    node.dots.whenReady(() => {});
    node.settle();
    raise(node, 0);
    const stale = { address: addressIn(0, 0, 'a') };
    expect(node.coordinate('a', 'v', stale).events).toEqual(['failed outdated']);
    const errors: (Error | undefined)[] = [];
    node.replica.merges.keepHint('n2', stale.address, written('v'), (error) => errors.push(error));
    node.settle();
    expect(errors).toEqual([undefined]);
    expect(node.hints.targets()).toEqual([]);
  });
});

describe('the sweeper', () => {
  const items = (generation: number, count: number): { readonly address: Buffer }[] =>
    Array.from({ length: count }, (_, i) => ({ address: addressIn(3, generation, `k${i}`) }));

  function sweep(node: LocalNode, ms: number): void {
    for (let i = 0; i < ms; i += 5) {
      node.time.advance(5);
      node.settle();
    }
  }

  const isThere = (node: LocalNode, address: Uint8Array, family: 1 | 4 = FAMILY.records): boolean =>
    node.engine.getSync(storageKey(address, family)) !== undefined;

  it('removes what is older, leaves the present, goes on after a crash, and then has nothing to do', async () => {
    const node = await LocalNode.start();
    for (const { address } of items(0, 600)) put(node, address, 'v');
    raise(node, 3);
    put(node, addressIn(3, 1, 'k1'), 'new');
    put(node, addressIn(0, 0, 'k1'), 'other');
    sweep(node, 30);
    node.crash();
    await node.open();
    node.sweeper.wake();
    expect(node.sweeper.pending).toBe(1);
    sweep(node, 3000);
    expect(node.sweeper.pending).toBe(0);
    expect(node.time.pending).toBe(0);
    for (const { address } of items(0, 600)) expect(isThere(node, address)).toBe(false);
    expect(isThere(node, addressIn(3, 1, 'k1'))).toBe(true);
    expect(isThere(node, addressIn(0, 0, 'k1'))).toBe(true);
    await node.restart();
    expect(node.sweeper.pending).toBe(0);
  });

  it('deletes few keys of a slot one by one, and many as a range (a flush of some test keys had all of the main database rewritten)', async () => {
    const node = await LocalNode.start();
    const kinds: (number | undefined)[] = [];
    node.refuseCommits(new Error('none is refused'), (batch) => {
      if (batch.isOnlyDeletes && batch.count > 0) kinds.push(batch.payload()[0]);
      return false;
    });
    for (const [generation, count] of [20, 100].entries()) {
      for (const { address } of items(generation, count)) put(node, address, 'v');
      raise(node, 3);
      sweep(node, 500);
      expect(node.sweeper.pending).toBe(0);
      for (const { address } of items(generation, count)) expect(isThere(node, address)).toBe(false);
    }
    expect(kinds).toEqual([DELETE, RANGE_DELETE]);
  });

  it('looks at the slots that are in use, and not once more at what it dropped for each empty one', async () => {
    const node = await LocalNode.start();
    for (const { address } of items(0, 5)) put(node, address, 'v');
    raise(node, 3);
    sweep(node, 50);
    expect(node.sweeper.pending).toBe(0);
    for (const { address } of items(0, 5)) expect(isThere(node, address)).toBe(false);
  });

  it('has nothing to do for long when a database comes into use that had been emptied before', async () => {
    const node = await LocalNode.start();
    raise(node, 3);
    put(node, addressIn(3, 1, 'first'), 'v');
    sweep(node, 100);
    expect(node.sweeper.pending).toBe(0);
  });

  it('can be woken and asked when the engine is closed: a flush may arrive while the node stops', async () => {
    const node = await LocalNode.start();
    put(node, addressIn(3, 0, 'k'), 'v');
    raise(node, 3);
    await node.stop();
    expect(() => node.sweeper.wake()).not.toThrow();
    expect(node.sweeper.pending).toBe(1);
  });

  it('tries again when the engine does not take a step', async () => {
    const node = await LocalNode.start();
    for (const { address } of items(0, 3)) put(node, address, 'v');
    raise(node, 3);
    const restore = node.refuseCommits(new Error('busy'));
    sweep(node, 200);
    restore();
    expect(node.sweeper.counters.errors).toBe(1);
    sweep(node, 4000);
    expect(node.sweeper.pending).toBe(0);
    for (const { address } of items(0, 3)) expect(isThere(node, address)).toBe(false);
  });
});
