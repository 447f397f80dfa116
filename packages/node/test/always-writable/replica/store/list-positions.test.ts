import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { positionBetween } from '../../../../src/always-writable/replica/store/list-positions.ts';

const mark = fc
  .uint8Array({ minLength: 8, maxLength: 8 })
  .map((bytes) => Buffer.from(bytes.with(7, (bytes[7] as number) | 1)));
const inserts = fc.array(fc.tuple(fc.double({ min: 0, max: 1, noNaN: true }), mark), { maxLength: 200 });

test('whatever is inserted wherever, positions are in the order of the list', async () => {
  await fc.assert(
    fc.property(inserts, (all) => {
      const list: Buffer[] = [];
      for (const [place, each] of all) {
        const at = Math.round(place * list.length);
        list.splice(at, 0, positionBetween(list[at - 1], list[at], each));
      }
      expect([...list].sort(Buffer.compare)).toEqual(list);
    }),
  );
});

test('what two sides put between the same neighbours both stays between them', async () => {
  await fc.assert(
    fc.property(inserts, mark, mark, (all, one, other) => {
      fc.pre(!one.equals(other));
      let [left, right] = [positionBetween(undefined, undefined, one), undefined as Buffer | undefined];
      right = positionBetween(left, undefined, other);
      for (const [place, each] of all) {
        const next: Buffer = positionBetween(left, right, each);
        if (place < 0.5) left = next;
        else right = next;
      }
      const [mine, theirs] = [positionBetween(left, right, one), positionBetween(left, right, other)];
      expect(Buffer.compare(mine, theirs)).not.toBe(0);
      for (const each of [mine, theirs]) {
        expect(Buffer.compare(left, each)).toBe(-1);
        expect(Buffer.compare(each, right)).toBe(-1);
      }
    }),
  );
});

test('a list that grows at its ends has short positions', () => {
  let first: Buffer = positionBetween(undefined, undefined, Buffer.alloc(8, 1));
  let last: Buffer = first;
  for (let i = 0; i < 10_000; i++) {
    first = positionBetween(undefined, first, Buffer.alloc(8, 1));
    last = positionBetween(last, undefined, Buffer.alloc(8, 1));
  }
  expect([first.length, last.length]).toEqual([14, 14]);
});
