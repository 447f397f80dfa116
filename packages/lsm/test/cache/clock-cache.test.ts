import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ClockCache, CacheNode } from '../../src/cache/clock-cache.ts';

class Item extends CacheNode {
  readonly name: number;
  constructor(name: number, weight: number) {
    super(weight);
    this.name = name;
  }
}

const commands = fc.array(
  fc.record({
    what: fc.constantFrom('use', 'use', 'remove'),
    name: fc.nat(8),
    weight: fc.integer({ min: 1, max: 12 }),
  }),
  { maxLength: 80 },
);

test('evicts the oldest node that was not used since its last chance, as a plain list would', async () => {
  await fc.assert(
    fc.property(commands, fc.integer({ min: 1, max: 30 }), (list, capacity) => {
      const nodes = new Map<number, Item>();
      let model: Item[] = [];
      const used = new Set<Item>();
      const evicted: number[] = [];
      const clock = new ClockCache<Item>(capacity, (item) => {
        nodes.delete(item.name);
        evicted.push(item.name);
      });
      const expected: number[] = [];
      for (const { what, name, weight } of list) {
        const known = nodes.get(name);
        if (what === 'remove') {
          if (known === undefined) continue;
          clock.remove(known);
          nodes.delete(name);
          model = model.filter((item) => item !== known);
        } else if (known !== undefined) {
          known.isUsed = true;
          used.add(known);
        } else {
          const item = new Item(name, weight);
          nodes.set(name, item);
          clock.add(item);
          while (model.length > 0 && model.reduce((sum, { weight }) => sum + weight, weight) > capacity) {
            const oldest = model.shift() as Item;
            if (used.delete(oldest)) model.push(oldest);
            else expected.push(oldest.name);
          }
          model.push(item);
        }
        expect(evicted).toEqual(expected);
        expect(clock.weight).toBe(model.reduce((sum, { weight }) => sum + weight, 0));
        expect(clock.count).toBe(model.length);
      }
    }),
  );
});
