import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { KIND_DELETE, KIND_MERGE, KIND_PUT } from '../../src/encoding/internal-key.ts';
import { MergingIterator } from '../../src/iterator/merging-iterator.ts';
import { VisibleIterator } from '../../src/iterator/visible-iterator.ts';
import { ArenaPool } from '../../src/memtable/arena-pool.ts';
import { Memtable } from '../../src/memtable/memtable.ts';

const pool = new ArenaPool(1 << 16, 1);
const key = fc.constantFrom('a', 'aa', 'ab', 'b', 'c', 'c\0', 'd');
const entries = fc.array(
  fc.record({ key, kind: fc.constantFrom(KIND_PUT, KIND_DELETE, KIND_MERGE), value: fc.constantFrom('1', '2', '3') }),
  { maxLength: 80 },
);
const bound = fc.option(fc.constantFrom('', 'a', 'ab', 'b', 'bb', 'c', 'z'), { nil: undefined });
const bounds = fc.record({ gte: bound, gt: bound, lte: bound, lt: bound });

/** Operands are joined behind the base: the order shows. */
const resolve = (base: Buffer | undefined, operands: readonly Buffer[]) =>
  Buffer.from([base ?? '', ...operands.toReversed()].join(''));

function modelOf(list: readonly { key: string; kind: number; value: string }[], sequence: number): Map<string, string> {
  const model = new Map<string, string>();
  for (const { key: name, kind, value } of list.slice(0, sequence)) {
    if (kind === KIND_DELETE) model.delete(name);
    else model.set(name, kind === KIND_MERGE ? (model.get(name) ?? '') + value : value);
  }
  return model;
}

describe('the visible entries', () => {
  it('are those of a sorted map at the sequence, in both directions, within bounds, from any seek', async () => {
    await fc.assert(
      fc.property(
        entries,
        fc.nat(85),
        bounds,
        fc.boolean(),
        fc.option(key, { nil: undefined }),
        (list, sequence, range, reverse, from) => {
          const arena = pool.take();
          const memtable = new Memtable(arena);
          list.forEach(({ key: name, kind, value }, i) => {
            const source = Buffer.from(name + value);
            memtable.add(
              source,
              { start: 0, length: name.length },
              { start: name.length, length: kind === KIND_DELETE ? 0 : value.length },
              i + 1,
              kind,
            );
          });
          const within = ([name]: [string, string]) =>
            (range.gte === undefined || name >= range.gte) &&
            (range.gt === undefined || name > range.gt) &&
            (range.lte === undefined || name <= range.lte) &&
            (range.lt === undefined || name < range.lt) &&
            (from === undefined || (reverse ? name <= from : name >= from));
          const expected = [...modelOf(list, sequence)].filter(within).sort(([a], [b]) => (a < b ? -1 : 1));
          if (reverse) expected.reverse();
          const asBuffers = Object.fromEntries(
            Object.entries(range).map(([name, text]) => [name, text === undefined ? undefined : Buffer.from(text)]),
          );
          const walk = new VisibleIterator(new MergingIterator([memtable.iterator()]), {
            ...asBuffers,
            sequence,
            resolve,
          });
          const found: [string, string][] = [];
          let more = walk.begin(reverse, from === undefined ? undefined : Buffer.from(from));
          for (; more; more = walk.next()) found.push([walk.key.toString(), walk.value.toString()]);
          expect(found).toEqual(expected);
          pool.give(arena);
        },
      ),
      { numRuns: 600 },
    );
  });

  it('cost a few steps of a key that was written a thousand times, of whatever kind', () => {
    for (const kind of [KIND_PUT, KIND_DELETE, KIND_MERGE]) {
      const arena = pool.take();
      const memtable = new Memtable(arena);
      const source = Buffer.from('kz1');
      for (let sequence = 1; sequence <= 1000; sequence++)
        memtable.add(
          source,
          { start: 0, length: 1 },
          { start: 2, length: 1 },
          sequence,
          sequence > 990 ? kind : KIND_PUT,
        );
      memtable.add(source, { start: 1, length: 1 }, { start: 2, length: 1 }, 1001, KIND_PUT);
      const counted = new CountedSource([memtable.iterator()]);
      const walk = new VisibleIterator(counted, { sequence: 1001, resolve });
      const keys: string[] = [];
      for (let more = walk.begin(false); more; more = walk.next()) keys.push(walk.key.toString());
      expect(keys).toEqual(kind === KIND_DELETE ? ['z'] : ['k', 'z']);
      expect(counted.steps).toBeLessThan(30);
      pool.give(arena);
    }
  });

  it('cost a few steps of such a key backward, too, also where the newest entries are not visible (a reverse read took 10 ms)', () => {
    for (const kind of [KIND_PUT, KIND_DELETE, KIND_MERGE]) {
      const arena = pool.take();
      const memtable = new Memtable(arena);
      const source = Buffer.from('ak123');
      const add = (at: number, valueAt: number, sequence: number, of: number) =>
        memtable.add(source, { start: at, length: 1 }, { start: valueAt, length: 1 }, sequence, of);
      add(0, 2, 1, KIND_PUT);
      for (let sequence = 2; sequence <= 1000; sequence++)
        add(1, sequence === 500 ? 3 : sequence > 500 ? 4 : 2, sequence, sequence === 500 ? kind : KIND_PUT);
      const found = [500, 1000, 1].map((sequence) => {
        const counted = new CountedSource([memtable.iterator()]);
        const walk = new VisibleIterator(counted, { sequence, resolve });
        const entries: string[] = [];
        for (let more = walk.begin(true); more; more = walk.next()) entries.push(`${walk.key}${walk.value}`);
        expect(counted.steps).toBeLessThan(30);
        return entries;
      });
      const at500 = { [KIND_PUT]: ['k2', 'a1'], [KIND_DELETE]: ['a1'], [KIND_MERGE]: ['k12', 'a1'] }[kind];
      expect(found).toEqual([at500, ['k3', 'a1'], ['a1']]);
      pool.give(arena);
    }
  });

  it('resolve the merges of a key backward as forward, and move none of them about (a busy counter froze the process)', () => {
    const arena = pool.take();
    const memtable = new Memtable(arena);
    const source = Buffer.from('k0123456789');
    for (let sequence = 1; sequence <= 500; sequence++)
      memtable.add(source, { start: 0, length: 1 }, { start: 1 + (sequence % 10), length: 1 }, sequence, KIND_MERGE);
    const { unshift } = Array.prototype;
    let moved = 0;
    const spy = vi.spyOn(Array.prototype, 'unshift').mockImplementation(function (this: unknown[], ...items) {
      moved += this.length;
      return unshift.apply(this, items);
    });
    const [forward, backward] = [false, true].map((reverse) => {
      const walk = new VisibleIterator(new MergingIterator([memtable.iterator()]), { sequence: 500, resolve });
      expect(walk.begin(reverse)).toBe(true);
      return walk.value.toString();
    });
    spy.mockRestore();
    expect(forward).toBe('1234567890'.repeat(50));
    expect(backward).toBe(forward);
    expect(moved).toBe(0);
    pool.give(arena);
  });
});

class CountedSource extends MergingIterator {
  steps = 0;

  override next(): void {
    this.steps++;
    super.next();
  }

  override prev(): void {
    this.steps++;
    super.prev();
  }
}
