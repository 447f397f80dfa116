import { expect, test } from 'vitest';
import { AccessTable } from '../../../src/database/eviction/access-table.ts';

test.each([
  [false, 0],
  [true, 8],
])('a scan of many keys displaces a frequent one, unless uses count (%s)', (keepsFrequent, frequency) => {
  let nowMs = 0;
  const table = new AccessTable({ clock: { monotonicMs: () => nowMs }, random: { uint32: () => 0 } }, 64);
  for (let use = 0; use < 4; use++) table.touch([0, 1000], keepsFrequent);
  for (let key = 1; key <= 20; key++) {
    nowMs += 100;
    table.touch([0, key], keepsFrequent);
  }
  expect(table.usageOf([0, 1000]).frequency).toBe(frequency);
  expect(table.usageOf([0, 15])).toEqual({ idleMs: 500, frequency: 5 });
  expect(table.usageOf([0, 1]).idleMs).toBeGreaterThan(600);
  nowMs += 120_000;
  expect(table.usageOf([0, 15]).frequency).toBe(3);
});
