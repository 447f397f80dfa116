import { atOnce } from '@kvd/redis';
import { expect, test } from 'vitest';
import { inParts } from '../../src/consistent/commands/long-commands.ts';

test('a lookup may have more parts than a function takes arguments', () => {
  const args = Array.from({ length: 1_000_001 }, (_, i) => i);
  const split = { from: 1, width: 1, total: 'list' };
  const reply = atOnce(inParts({ sizes: { items: 2 } }, (_, part) => part.slice(1), args, split));
  expect([reply.length, reply[0], reply.at(-1)]).toEqual([1_000_000, 1, 1_000_000]);
});
