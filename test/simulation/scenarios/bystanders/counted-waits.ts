/**
 * The work that a small request waits for at most doubles when the large work beside it is ten times as large.
 * `npm run bench -- bystanders --counted --stacks --systems SYSTEM --events EVENT` shows the counts, and what ran.
 */
import { expect, test } from 'vitest';
import { COUNTED_KEYS, countWaits } from '../../../../benchmarks/faults/bystanders/counted/counts.ts';
import { EVENTS } from '../../../../benchmarks/faults/bystanders/events.ts';

/** Each system has a test file of its own, so that the files can run side by side or in turns. */
export function testCountedWaits(system) {
  test(system, { timeout: 1_500_000 }, async () => {
    const events = EVENTS.flatMap(({ name, nodes = 0 }) => (nodes <= Number(system.at(-1)) ? name : []));
    const counted = await countWaits({ system, keys: COUNTED_KEYS, events });
    expect(counted.map(({ event }) => event)).toEqual(events);
    expect(counted.filter(({ small, large }) => large.waited > 2 * small.waited)).toEqual([]);
  });
}
