/** A few planted bugs from end to end. `npm run test:sample` and `npm run test:full` run the others. */
import { expect, test } from 'vitest';
import { MUTANTS, type Mutant } from './mutants.ts';
import { ENGINE_BUGS, foundBySeed } from './planted-bugs.ts';

const QUICK = ENGINE_BUGS.filter(({ name }) =>
  ['filter-asked-for-another-key', 'sequence-issued-again'].includes(name),
);

test.each(QUICK)('$name is caught', async ({ check }) => {
  const { isCaught, text } = await check();
  expect(isCaught, text).toBe(true);
});

test('a seed that does not find its bug fails without a search, and names the command that searches', async () => {
  const harmless = { ...(MUTANTS[0] as Mutant), name: 'harmless', edits: [], seed: 1, flags: ['--operations', '20'] };
  const { isCaught, text } = await foundBySeed(harmless).check();
  expect(isCaught).toBe(false);
  expect(text).toContain('the pinned seed 1 is stale');
  expect(text).toContain('npm run sim:mutants -- --find-seed harmless');
});
