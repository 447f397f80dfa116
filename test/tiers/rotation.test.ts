import { expect, test } from 'vitest';
import { inOrder } from './rotation.ts';

const ITEMS = Array.from({ length: 60 }, (_, i) => i);

test('items whose target changed come first, and no item is left out', () => {
  for (let turn = 0; turn < 20; turn++) {
    const order = inOrder(ITEMS, (item) => item % 20 === 7, turn);
    expect(new Set(order.slice(0, 3))).toEqual(new Set([7, 27, 47]));
    expect(order.toSorted((a, b) => a - b)).toEqual(ITEMS);
  }
});

test.each([1, 7, 12])('16 runs of a quarter each, %i commits apart, cover every item', (step) => {
  const shares = Array.from({ length: 16 }, (_, run) => inOrder(ITEMS, () => false, 1000 + run * step).slice(0, 15));
  expect(new Set(shares.flat()).size).toBe(ITEMS.length);
});
