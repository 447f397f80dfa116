import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Engine } from '../../src/engine.ts';
import type { KeyBounds } from '../../src/reads/key-range.ts';
import { KEY_BYTES_MAX } from '../../src/arguments.ts';
import { Machine } from '../machine.ts';

const bytes = (minLength: number) =>
  fc.array(fc.constantFrom(0, 1, 0xfe, 0xff), { minLength, maxLength: 3 }).map((each) => Buffer.from(each));
const ranges = fc.record(
  { prefix: bytes(0), gte: bytes(0), gt: bytes(0), lte: bytes(0), lt: bytes(0) },
  { requiredKeys: [], noNullPrototype: true },
);
const keysOf = (engine: Engine, range: KeyBounds = {}): Buffer[] => Array.from(engine.cursor(range), ([key]) => key);

function isIn(key: Buffer, { prefix, gte, gt, lte, lt }: Partial<Record<keyof KeyBounds, Buffer>>): boolean {
  return (
    (!prefix || key.subarray(0, prefix.length).equals(prefix)) &&
    (!gte || key.compare(gte) >= 0) &&
    (!gt || key.compare(gt) > 0) &&
    (!lte || key.compare(lte) <= 0) &&
    (!lt || key.compare(lt) < 0)
  );
}

test('cursors, iterations and range deletes select the keys within a prefix and bounds', async () => {
  await using engine = await new Machine().open({ durability: 'memory' });
  await fc.assert(
    fc.asyncProperty(fc.array(bytes(1), { minLength: 10, maxLength: 40 }), ranges, async (keys, range) => {
      for (const key of keys) await engine.put(key, 'v');
      const all = keysOf(engine);
      const selected = all.filter((key) => isIn(key, range));
      expect(keysOf(engine, range)).toEqual(selected);
      const reversed = await Array.fromAsync(engine.iterate({ ...range, reverse: true }), ([key]) => key);
      expect(reversed).toEqual(selected.toReversed());
      await engine.deleteRange(range);
      expect(keysOf(engine)).toEqual(all.filter((key) => !isIn(key, range)));
    }),
    { numRuns: 300 },
  );
});

test('an open range delete reaches the largest possible key, and spares later writes', async () => {
  await using engine = await new Machine().open({ durability: 'memory' });
  for (const key of ['a', 'm', Buffer.alloc(KEY_BYTES_MAX, 0xff)]) await engine.put(key, 'v');
  await Promise.all([engine.deleteRange({ gte: 'm' }), engine.put('z', 'v')]);
  expect(keysOf(engine).map(String)).toEqual(['a', 'z']);
});

test('a range delete refuses what could be mistaken for all keys', async () => {
  await using engine = await new Machine().open({ durability: 'memory' });
  await engine.put('a', 'v');
  for (const range of [undefined, null, [], 'a', { prefix: undefined }, { prefx: 'b' }, { limit: 1 }])
    await expect(engine.deleteRange(range as KeyBounds)).rejects.toThrow();
  expect(keysOf(engine)).toHaveLength(1);
});

test('leaving a loop over a cursor closes it', async () => {
  await using engine = await new Machine().open({ durability: 'memory' });
  for (const key of ['a', 'b']) await engine.put(key, key);
  const cursor = engine.cursor();
  const [first] = cursor;
  expect(first?.map(String)).toEqual(['a', 'a']);
  expect(() => cursor.next()).toThrow(expect.objectContaining({ code: 'LSM_CLOSED' }));
});

test('without createIfMissing, only an existing engine opens', async () => {
  const machine = new Machine();
  await expect(machine.open({ createIfMissing: false })).rejects.toMatchObject({ code: 'LSM_OPTIONS' });
  await expect(machine.open({ createIfMissing: false })).rejects.toThrow('createIfMissing is false');
  await (await machine.open()).close();
  await using engine = await machine.open({ createIfMissing: false });
  expect(keysOf(engine)).toEqual([]);
});
