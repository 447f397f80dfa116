import { expect, test } from 'vitest';
import { World } from './deciders.ts';

const SEEDS = 200;
const STEPS = 2500;

test.each([
  ['crashes and lost notes', {}],
  ['lost disks', { wipes: 3 }],
  ['a new decider', { next: ['A', 'B', 'D'] }],
  ['two new deciders', { next: ['A', 'D', 'E'] }],
  ['a new decider and a lost disk', { next: ['A', 'B', 'D'], wipes: 1 }],
])('the decisions of a slot form one chain, with %s', (_, options) => {
  const outcomes = {};
  for (let seed = 1; seed <= SEEDS; seed++) {
    const world = new World(seed, options);
    try {
      for (let i = 0; i < STEPS; i++) world.step();
      expect(world.decidesAgain(), 'the slot decides again after the faults').toBe(true);
    } catch (error) {
      error.message = `seed ${seed}: ${error.message}`;
      throw error;
    }
    for (const [status, count] of Object.entries(world.outcomes)) outcomes[status] = (outcomes[status] ?? 0) + count;
  }
  if (!options.wipes) expect(outcomes.unknown).toBeUndefined();
  for (const status of ['committed', 'confirmed', 'passed', 'refused'])
    expect(outcomes[status], status).toBeGreaterThan(20);
});
