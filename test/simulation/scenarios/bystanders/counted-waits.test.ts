/**
 * The work that a small request waits for at most doubles when the large work beside it is ten times as large.
 * `npm run bench -- bystanders --counted --systems SYSTEM --events EVENT` shows the counts, and the longest step's stack.
 */
import { expect, test } from 'vitest';
import { COUNTED_KEYS, countWaits } from '../../../../benchmarks/bystanders/counted/counts.ts';

test.each([
  ['consistent-1', 'load,keys,fill-set,trim-set'],
  ['default-1', 'load,keys,unlink,expire,fill-set,read-set,trim-set,lower-limit'],
])('%s: %s', async (system, list) => {
  const events = list.split(',');
  const counted = await countWaits({ system, keys: COUNTED_KEYS, events });
  expect(counted.map(({ event }) => event)).toEqual(events);
  expect(counted.filter(({ small, large }) => large.waited > 2 * small.waited)).toEqual([]);
});
