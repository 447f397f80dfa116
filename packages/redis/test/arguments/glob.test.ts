import * as fc from 'fast-check';
import { test } from 'vitest';
import { globMatches } from '../../src/arguments/glob.ts';

/** Items of a pattern, each with the regular expression that means the same. */
const ITEMS = { a: 'a', b: 'b', '?': '.', '*': '.*', '\\*': '\\*', '[ab]': '[ab]', '[^a]': '[^a]', '[c-b]': '[bc]' };

test('a pattern matches what its regular expression matches, also across the words of the automaton', async () => {
  const items = fc.array(fc.constantFrom(...Object.entries(ITEMS)), { maxLength: 6 });
  const text = fc.string({ unit: fc.constantFrom(...'abc*'), maxLength: 6 });
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 66 }), items, text, (length, pattern, rest) => {
      const prefix = 'x'.repeat(length);
      const expected = new RegExp(`^${pattern.map(([, source]) => source).join('')}$`).test(rest);
      return globMatches(prefix + pattern.map(([item]) => item).join(''), prefix + rest) === expected;
    }),
    { numRuns: 3000 },
  );
});
