/**
 * Goal: fragments say of every key what the range deletes say. Method: few keys, many overlapping ranges, and every key
 * asked at every sequence.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { fragmentsOf, type RangeDelete, rangeDeletesOf } from '../../src/range-delete/fragment.ts';
import { FragmentList, type Span } from '../../src/range-delete/fragment-list.ts';
import { KeyDigits } from '../../src/range-delete/key-digits.ts';
import { SpanCover } from '../../src/range-delete/span-cover.ts';

const KEYS = ['a', 'a\0', 'b', 'ba', 'c', 'd', 'e', 'f', 'ff', 'g'];
const drawn = fc
  .record({ from: fc.nat(KEYS.length - 1), to: fc.nat(KEYS.length - 1) })
  .filter(({ from, to }) => from !== to)
  .map(({ from, to }) => [Buffer.from(KEYS[Math.min(from, to)]!), Buffer.from(KEYS[Math.max(from, to)]!)] as const);
/** In the order in which they were written. */
const ranges = fc
  .array(drawn, { maxLength: 25 })
  .map((list) => list.map(([start, end], i): RangeDelete => ({ start, end, sequence: i * 2 + 2 })));

function coverOf(list: readonly RangeDelete[], key: Buffer, sequence: number): number {
  const over = list.filter(
    (range) => range.sequence <= sequence && range.start.compare(key) <= 0 && range.end.compare(key) > 0,
  );
  return Math.max(0, ...over.map((range) => range.sequence));
}

describe('fragments', () => {
  it('cover at each sequence what the range deletes cover, in any order of writing', async () => {
    await fc.assert(
      fc.property(ranges, fc.nat(60), (list, sequence) => {
        const fragments = new FragmentList(fragmentsOf(list));
        for (const key of KEYS.map((name) => Buffer.from(name)))
          expect(fragments.coverAt(key, key.length, sequence)).toBe(coverOf(list, key, sequence));
      }),
      { numRuns: 300 },
    );
  });

  it('are sorted, disjoint, and the same when made of their own range deletes', async () => {
    await fc.assert(
      fc.property(ranges, (list) => {
        const fragments = fragmentsOf(list);
        for (const [i, { start, end }] of fragments.entries()) {
          expect(start.compare(end)).toBeLessThan(0);
          if (i > 0) expect(fragments[i - 1]!.end.compare(start)).toBeLessThanOrEqual(0);
        }
        expect(fragmentsOf(rangeDeletesOf(fragments).reverse())).toEqual(fragments);
      }),
    );
  });

  it('of a list that grows say the same as those of the whole, to all who read from it', async () => {
    await fc.assert(
      fc.property(ranges, fc.uniqueArray(fc.nat(60), { maxLength: 3 }), (list, sequences) => {
        const readers = sequences.sort((a, b) => a - b);
        const grown = new FragmentList();
        for (const { start, end, sequence } of list)
          grown.insert(
            start,
            end,
            sequence,
            readers.filter((reader) => reader < sequence),
          );
        for (const key of KEYS.map((name) => Buffer.from(name))) {
          for (const reader of [...readers, Number.MAX_SAFE_INTEGER])
            expect(grown.coverAt(key, key.length, reader)).toBe(coverOf(list, key, reader));
        }
        expect(fragmentsOf(rangeDeletesOf(grown.fragments))).toEqual(grown.fragments);
        expect(grown.bytes).toBe(new FragmentList(grown.fragments).bytes);
      }),
      { numRuns: 300 },
    );
  });

  it('of a log that is trimmed again and again are one (a trim took milliseconds)', () => {
    const list = new FragmentList();
    const key = (i: number): Buffer => Buffer.from(String(i).padStart(4, '0'));
    for (let i = 1; i <= 1000; i++) list.insert(key(0), key(i), i);
    expect(list.fragments).toEqual([{ start: key(0), end: key(1000), sequences: [1000] }]);
  });

  it('cover a whole range of keys only when no key of it is left out', async () => {
    await fc.assert(
      fc.property(ranges, fc.tuple(fc.nat(9), fc.nat(9)), fc.nat(60), (list, [a, b], sequence) => {
        const within = KEYS.slice(Math.min(a, b), Math.max(a, b) + 1).map((name) => Buffer.from(name));
        const fragments = new FragmentList(fragmentsOf(list));
        // Keys between those of the list are covered like the one before them.
        const expected = Math.min(...within.map((key) => coverOf(list, key, Number.MAX_SAFE_INTEGER)));
        expect(fragments.coversAll(within[0]!, within.at(-1)!, sequence)).toBe(expected > sequence);
      }),
    );
  });
});

describe('keys as numbers', () => {
  const bytes = fc.array(fc.constantFrom(0, 1, 97, 255), { maxLength: 12 }).map((list) => Buffer.from(list));
  it('never put a key on the wrong side', async () => {
    await fc.assert(
      fc.property(fc.array(bytes, { minLength: 1, maxLength: 30 }), bytes, fc.boolean(), (list, key, prefixed) => {
        const under = prefixed ? Buffer.from('all begin so') : Buffer.alloc(0);
        const keys = list.map((one) => Buffer.concat([under, one])).sort((a, b) => a.compare(b));
        for (const sought of [key, Buffer.concat([under, key]), ...keys]) {
          const digits = new KeyDigits(keys);
          const smaller = keys.filter((one) => one.compare(sought) < 0).length;
          const notGreater = keys.filter((one) => one.compare(sought) <= 0).length;
          expect(digits.smaller(sought, sought.length)).toBeLessThanOrEqual(smaller);
          expect(digits.notGreater(sought, sought.length)).toBeGreaterThanOrEqual(notGreater);
        }
      }),
      { numRuns: 300 },
    );
  });

  it('are used by a list that is asked often, with the same answers', () => {
    const pair = (i: number) =>
      [
        Buffer.from(`key/${String(i * 2).padStart(6, '0')}`),
        Buffer.from(`key/${String(i * 2 + 1).padStart(6, '0')}`),
      ] as const;
    const list = new FragmentList();
    for (let i = 0; i < 100; i++) list.insert(...pair(i), i + 1);
    for (let round = 0; round < 3; round++) {
      for (let i = 0; i < 100; i++) {
        const [start, end] = pair(i);
        expect(list.coverAt(start, start.length, 1000)).toBe(i + 1);
        expect(list.coverAt(end, end.length, 1000)).toBe(0);
      }
    }
    list.insert(Buffer.from('a'), Buffer.from('z'), 500);
    expect(list.coverAt(pair(7)[1], 10, 1000)).toBe(500);
  });
});

describe('the cover of several sources', () => {
  it('is that of the newest which covers the key, for the whole span that it names', async () => {
    const source = (age: number, list: readonly RangeDelete[]) => {
      const fragments = new FragmentList(fragmentsOf(list));
      return { age, spanAt: (k: Buffer, n: number, s: number, span: Span) => fragments.spanAt(k, n, s, span) };
    };
    await fc.assert(
      fc.property(ranges, fc.nat(25), fc.nat(60), fc.array(fc.nat(9)), (list, split, sequence, walk) => {
        const cover = new SpanCover([source(1, list.slice(split)), source(3, list.slice(0, split))], sequence);
        for (const at of [...walk, ...KEYS.keys()]) {
          const key = Buffer.from(KEYS[at]!);
          expect(cover.at(key, key.length)).toBe(coverOf(list, key, sequence));
          if (cover.cover > 0) expect(cover.age).toBe(coverOf(list.slice(split), key, sequence) > 0 ? 1 : 3);
          for (const other of KEYS.map((name) => Buffer.from(name))) {
            const isInside =
              (cover.from === undefined || other.compare(cover.from) >= 0) &&
              (cover.to === undefined || other.compare(cover.to) < 0);
            if (isInside) expect(coverOf(list, other, sequence)).toBe(cover.cover);
          }
        }
      }),
      { numRuns: 300 },
    );
  });
});
