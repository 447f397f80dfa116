import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { filterHash } from '../../src/encoding/bloom-filter.ts';
import {
  compareInternalKeys,
  KIND_DELETE,
  KIND_MERGE,
  KIND_PUT,
  makeInternalKey,
  sequenceAt,
} from '../../src/encoding/internal-key.ts';
import { compareKeys } from '../../src/encoding/key-order.ts';
import { Arena } from '../../src/memtable/arena.ts';
import { KeyTable } from '../../src/memtable/key-table.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { readBackward, readForward } from '../sstable/table-fixtures.ts';
import { Lookup } from '../../src/reads/lookup.ts';
import { ArenaPool } from '../../src/memtable/arena-pool.ts';
import { ENTRY_OVERHEAD_BYTES_MAX, Memtable } from '../../src/memtable/memtable.ts';
import { memtableIterator } from '../../src/memtable/memtable-iterator.ts';

const pool = new ArenaPool(1 << 20, 2);

function newMemtable(): Memtable {
  return new Memtable(pool.take());
}

function add(memtable: Memtable, key: Buffer, sequence: number, kind: number, value: Buffer): void {
  const source = Buffer.concat([key, value]);
  memtable.add(source, { start: 0, length: key.length }, { start: key.length, length: value.length }, sequence, kind);
}

function find(memtable: Memtable, key: Buffer, sequence: number): Lookup {
  const lookup = new Lookup(key, sequence, filterHash(key));
  memtable.find(lookup);
  return lookup;
}

const keys = fc
  .oneof(
    fc.uint8Array({ minLength: 1, maxLength: 12 }),
    fc.array(fc.constantFrom(0, 1, 255), { minLength: 1, maxLength: 9 }).map((bytes) => Uint8Array.from(bytes)),
  )
  .map((bytes) => Buffer.from(bytes));
const entries = fc.array(
  fc.record({
    key: keys,
    kind: fc.constantFrom(KIND_PUT, KIND_DELETE, KIND_MERGE),
    value: fc.uint8Array({ maxLength: 20 }),
  }),
  { minLength: 1, maxLength: 200 },
);

describe('a memtable', () => {
  it('walks its entries in internal key order, both ways, as a worker does by the arena alone', async () => {
    await fc.assert(
      fc.property(entries, (list) => {
        const memtable = newMemtable();
        for (const [i, { key, kind, value }] of list.entries()) add(memtable, key, i + 1, kind, Buffer.from(value));
        const expected = list
          .map(({ key, kind, value }, i) => ({ key: makeInternalKey(key, i + 1, kind), value: Buffer.from(value) }))
          .sort((a, b) => compareInternalKeys(a.key, b.key));
        const iterator = memtableIterator(memtable.arena);
        const forward = [];
        for (iterator.seekToFirst(); iterator.valid(); iterator.next()) {
          forward.push({ key: Buffer.from(iterator.key()), value: Buffer.from(iterator.value()) });
        }
        const backward = [];
        for (iterator.seekToLast(); iterator.valid(); iterator.prev()) backward.unshift(Buffer.from(iterator.key()));
        expect(forward).toEqual(expected);
        expect(backward).toEqual(expected.map(({ key }) => key));
        expect(memtable.entries).toBe(list.length);
        pool.give(memtable.arena);
      }),
      { numRuns: 60 },
    );
  });

  it('seeks to the first entry at or behind a key', async () => {
    await fc.assert(
      fc.property(entries, keys, fc.integer({ min: 0, max: 250 }), (list, target, sequence) => {
        const memtable = newMemtable();
        for (const [i, { key, kind, value }] of list.entries()) add(memtable, key, i + 1, kind, Buffer.from(value));
        const sought = makeInternalKey(target, sequence, KIND_PUT);
        const expected = list
          .map(({ key, kind }, i) => makeInternalKey(key, i + 1, kind))
          .filter((key) => compareInternalKeys(key, sought) >= 0)
          .sort(compareInternalKeys)[0];
        const iterator = memtable.iterator();
        iterator.seek(sought);
        expect(iterator.valid() ? Buffer.from(iterator.key()) : undefined).toEqual(expected);
        pool.give(memtable.arena);
      }),
      { numRuns: 60 },
    );
  });

  it('keeps its order, and the places of open iterators, while scans and writes take turns', () => {
    for (let seed = 1; seed <= 4; seed++) {
      const random = new SeededRandom(seed);
      const below = (limit: number) => random.uint32() % limit;
      const prefixes = ['', 'a'.repeat(70), 'a'.repeat(71)];
      const drawKey = () =>
        Buffer.from([
          ...Buffer.from(prefixes[below(3)]!),
          ...Array.from({ length: 1 + below(7) }, () => [0, 1, 97, 255][below(4)]!),
        ]);
      const memtable = newMemtable();
      const written: Buffer[] = [];
      const slow = memtable.iterator();
      const passed: Buffer[] = [];
      let first: Buffer[] | undefined;
      while (written.length < 3000) {
        for (let left = first === undefined ? 600 : [1, 5, 60, 400][below(4)]!; left > 0; left--) {
          const key = drawKey();
          add(memtable, key, written.length + 1, KIND_PUT, Buffer.alloc(0));
          written.push(makeInternalKey(key, written.length + 1, KIND_PUT));
        }
        written.sort(compareKeys);
        if (first === undefined) slow.seekToFirst();
        first ??= [...written];
        const sought = makeInternalKey(drawKey(), below(3000), KIND_PUT);
        const iterator = memtable.iterator();
        iterator.seek(sought);
        expect(iterator.valid() ? iterator.key() : undefined).toEqual(
          written.find((key) => compareKeys(key, sought) >= 0),
        );
        for (let i = 0; i < 20 && slow.valid(); i++, slow.next()) passed.push(Buffer.from(slow.key()));
      }
      for (; slow.valid(); slow.next()) passed.push(Buffer.from(slow.key()));
      const hex = (keys: readonly Buffer[]) => keys.map((key) => key.toString('hex'));
      expect(hex(passed.filter((key) => sequenceAt(key, key.length) <= 600))).toEqual(hex(first ?? []));
      for (const read of [readForward, readBackward]) {
        const keys = read(memtable.iterator()).map(({ key }) => key);
        expect(hex(read === readForward ? keys : keys.reverse())).toEqual(hex(written));
      }
      pool.give(memtable.arena);
    }
  });

  it('tells apart keys whose hashes are equal, however many they are', () => {
    const arena = new Arena(pool.take());
    const table = new KeyTable(arena);
    const names = Array.from({ length: 600 }, (_, i) => Buffer.from(`key ${i}`));
    const hashOf = (i: number) => (i % 3 === 0 ? filterHash(names[i]!) : -1);
    const stored = names.map((name, i) => {
      expect(table.find(hashOf(i), name, 0, name.length)).toBe(0);
      const key = arena.addKey(name, { start: 0, length: name.length });
      arena.addVersion(key, i + 1, KIND_PUT, 0);
      table.add(hashOf(i), key);
      return key;
    });
    expect(names.map((name, i) => table.find(hashOf(i), name, 0, name.length))).toEqual(stored);
  });

  it('answers with the newest entry that the reader may see', () => {
    const memtable = newMemtable();
    const key = Buffer.from('key');
    add(memtable, key, 5, KIND_PUT, Buffer.from('old'));
    add(memtable, Buffer.from('key2'), 6, KIND_PUT, Buffer.from('other'));
    add(memtable, key, 7, KIND_PUT, Buffer.from('new'));
    add(memtable, key, 9, KIND_DELETE, Buffer.alloc(0));
    expect(find(memtable, key, 4).value).toBeUndefined();
    expect(find(memtable, key, 6).value?.toString()).toBe('old');
    expect(find(memtable, key, 8).value?.toString()).toBe('new');
    expect(find(memtable, key, 9).value).toBeUndefined();
    pool.give(memtable.arena);
  });

  it('gathers merge operands above the base value, newest first', () => {
    const memtable = newMemtable();
    const key = Buffer.from('k');
    add(memtable, key, 1, KIND_PUT, Buffer.from('base'));
    add(memtable, key, 2, KIND_MERGE, Buffer.from('a'));
    add(memtable, key, 3, KIND_MERGE, Buffer.from('b'));
    const lookup = find(memtable, key, 3);
    expect(lookup.value?.toString()).toBe('base');
    expect(lookup.operands?.map(String)).toEqual(['b', 'a']);
    pool.give(memtable.arena);
  });

  it('uses no more room for an entry than it says', () => {
    const memtable = newMemtable();
    for (let i = 1; i <= 500; i++) {
      const before = memtable.bytesFree;
      add(memtable, Buffer.from(`k${i % 7}`), i, KIND_PUT, Buffer.from('xyz'));
      expect(before - memtable.bytesFree).toBeLessThanOrEqual(2 + 3 + ENTRY_OVERHEAD_BYTES_MAX);
    }
    pool.give(memtable.arena);
  });

  it('finds no key of the memtable that had its arena before, however large its hash table was', () => {
    const arenas = new ArenaPool(1 << 20, 1);
    const before = new Memtable(arenas.take());
    before.expectKeys(300);
    const many = Array.from({ length: 2000 }, (_, i) => Buffer.from(`key ${i}`));
    for (const [i, key] of many.entries()) add(before, key, i + 1, KIND_PUT, key);
    expect(many.filter((key) => before.find(new Lookup(key, 9999, filterHash(key))))).toHaveLength(2000);
    arenas.give(before.arena);
    const after = new Memtable(arenas.take());
    expect(many.filter((key) => after.find(new Lookup(key, 9999, filterHash(key))))).toEqual([]);
  });

  it('starts empty in an arena that was used before', () => {
    const small = new ArenaPool(4096, 1);
    const arena = small.take();
    const first = new Memtable(arena);
    add(first, Buffer.from('a'), 1, KIND_PUT, Buffer.from('1'));
    small.give(arena);
    expect(small.take()).toBe(arena);
    const second = new Memtable(arena);
    expect(second.entries).toBe(0);
    expect(find(second, Buffer.from('a'), 9).value).toBeUndefined();
  });
});

it.each([1, 7919])('is sorted in steps for a first scan, while writes go on (stride %i)', (stride) => {
  const [memtable, written] = [newMemtable(), []];
  const write = () => {
    const key = `${(written.length * stride) % 10_007}`;
    add(memtable, Buffer.from(key), written.push(key), KIND_PUT, Buffer.alloc(0));
  };
  while (written.length < 5000) write();
  while (!memtable.prepareScan()) for (let i = 0; i < 5; i++) write();
  const [iterator, found] = [memtable.iterator(), []];
  for (iterator.seekToFirst(); iterator.valid(); iterator.next()) found.push(String(iterator.key().subarray(0, -8)));
  expect(written.length).toBeGreaterThan(5200);
  expect(found).toEqual(written.sort());
});
