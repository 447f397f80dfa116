import { expect, test } from 'vitest';
import { CacheBudget } from '../../src/resources/cache-budget.ts';

const MIB = 2 ** 20;
const VALUE = Buffer.alloc(MIB);

/** Each round fills the cache, and reports a process of `otherMib` beside the cache. */
function filled(engine, otherMib) {
  const budget = new CacheBudget({ maxMemoryBytes: 512 * MIB, engine }, 100);
  const { blocks } = budget.caches;
  const values = blocks.values();
  for (let round = 0, key = 0; round < 30; round++) {
    for (let i = 0; i < 300; i++) values.put(key++, VALUE);
    budget.grow(otherMib * MIB + blocks.weight);
  }
  return { budget, mib: () => Math.round(blocks.weight / MIB) };
}

test('the cache takes the memory that the process leaves, up to half of the budget', () => {
  expect(filled({}, 500).mib()).toBe(23);
  expect(filled({}, 300).mib()).toBeGreaterThan(100);
  expect(filled({}, 300).mib()).toBeLessThan(110);
  expect(filled({}, 50).mib()).toBe(255);
});

test('it gives back what the process needs, and keeps its share', () => {
  const { budget, mib } = filled({}, 50);
  expect(Math.round(budget.shrink(510 * MIB) / MIB)).toBe(101);
  budget.shrink(2000 * MIB);
  expect(mib()).toBe(23);
});

test('a configured size is fixed', () => {
  const { budget, mib } = filled({ blockCacheSizeBytes: 40 * MIB }, 50);
  budget.shrink(2000 * MIB);
  expect(mib()).toBe(39);
});
