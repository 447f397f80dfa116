import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { isEndOfRange, KIND_RANGE_DELETE, makeEndOfRange, userKeyOf } from '../../src/encoding/internal-key.ts';
import { fragmentsOf, type RangeDelete } from '../../src/range-delete/fragment.ts';
import { Block } from '../../src/sstable/block.ts';
import { decodeRangeDeletes, encodeRangeDeletes } from '../../src/sstable/range-delete-block.ts';
import { TableWriter } from '../../src/sstable/table-writer.ts';
import { documented } from '../documented.ts';
import { entry, lookupOf, memoryDisk, openTable, PATH, readForward, sortEntries, WRITER } from './table-fixtures.ts';

const key = fc.constantFrom('a', 'b', 'bb', 'c', 'd', 'e').map((name) => Buffer.from(name));
const range = fc
  .tuple(key, key, fc.integer({ min: 1, max: 40 }))
  .filter(([start, end]) => start.compare(end) < 0)
  .map(([start, end, sequence]): RangeDelete => ({ start, end, sequence }));
const names = fc.uniqueArray(fc.constantFrom('a', 'b', 'bb', 'c', 'd', 'e', 'f'), { maxLength: 7 });

function write(entries: readonly string[], list: readonly RangeDelete[], sequence = 20) {
  const disk = memoryDisk();
  const file = disk.open(PATH, 'create');
  const writer = new TableWriter(file, WRITER);
  for (const fragment of fragmentsOf(list)) writer.addRangeDeletes(fragment);
  const sorted = sortEntries(entries.map((name) => entry(name, sequence, name)));
  for (const one of sorted) writer.add(one.key, one.value);
  const summary = writer.finish();
  file.close();
  return { disk, summary, sorted };
}

describe('a table with range deletes', () => {
  test('gives back entries and fragments, within its bounds, if it has nothing else too', async () => {
    await fc.assert(
      fc.property(names, fc.array(range, { minLength: 1, maxLength: 12 }), (entries, list) => {
        const { disk, summary, sorted } = write(entries, list);
        const table = openTable(disk);
        const fragments = fragmentsOf(list);
        expect(table.rangeDeletes?.fragments).toEqual(fragments);
        expect(readForward(table.iterator())).toEqual(sorted);
        expect(table.properties).toMatchObject({ entries: sorted.length, rangeDeletes: summary.rangeDeletes });
        const ends = [...sorted.map((one) => userKeyOf(one.key)), fragments[0]!.start, fragments.at(-1)!.end];
        ends.sort((a, b) => a.compare(b));
        expect(userKeyOf(summary.smallest)).toEqual(ends[0]);
        expect(userKeyOf(summary.largest)).toEqual(ends.at(-1));
        expect(isEndOfRange(summary.largest)).toBe(!sorted.some((one) => userKeyOf(one.key).equals(ends.at(-1)!)));
      }),
    );
  });

  test('hides what is older, shows what is newer, and spares the reader all tables below', () => {
    const { disk } = write(['a', 'c', 'e'], [{ start: Buffer.from('b'), end: Buffer.from('d'), sequence: 30 }]);
    const table = openTable(disk);
    const find = (name: string, sequence = 50) => {
      const lookup = lookupOf(Buffer.from(name), sequence);
      return { done: table.find(lookup), value: lookup.value?.toString() };
    };
    expect(find('a')).toEqual({ done: true, value: 'a' });
    expect(find('bb')).toEqual({ done: true, value: undefined });
    expect(find('c')).toEqual({ done: true, value: undefined });
    expect(find('c', 29)).toEqual({ done: true, value: 'c' });
    expect(find('d')).toEqual({ done: false, value: undefined });
  });

  test('cannot be opened when their block is damaged', () => {
    const { disk } = write(['a'], [{ start: Buffer.from('bbbbb'), end: Buffer.from('ddddd'), sequence: 30 }]);
    const file = disk.open(PATH, 'read-write');
    const bytes = Buffer.alloc(file.size());
    file.read(bytes, 0);
    file.write(Buffer.from('X'), bytes.indexOf('ddddd'));
    file.close();
    expect(() => openTable(disk)).toThrow(expect.objectContaining({ code: 'LSM_CORRUPTION', file: PATH }));
  });

  test('writes the block of docs/internals/formats.md', () => {
    const [a, f, m] = ['a', 'f', 'm'].map((name) => Buffer.from(name)) as [Buffer, Buffer, Buffer];
    const list = [
      { start: a, end: f, sequence: 5 },
      { start: a, end: m, sequence: 8 },
    ];
    const block = encodeRangeDeletes(fragmentsOf(list));
    const example = documented('range deletes').join('');
    expect(block.toString('hex').slice(0, example.length)).toBe(example);
    expect(decodeRangeDeletes(new Block(block))).toEqual(fragmentsOf(list));
  });

  test('that ends with one ends before all entries of that user key', () => {
    const end = makeEndOfRange(Buffer.from('k'));
    expect(end.at(-1)).toBe(KIND_RANGE_DELETE);
    expect(end.compare(entry('k', 2 ** 53 - 2).key)).toBeGreaterThan(0);
    expect(isEndOfRange(entry('k', 1).key)).toBe(false);
  });
});
