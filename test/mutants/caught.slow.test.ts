/** A few planted bugs from end to end. `npm run test:sample` and `npm run test:full` run the others. */
import { expect, test } from 'vitest';
import { ENGINE_BUGS, foundBySeed } from './planted-bugs.ts';

const QUICK = ENGINE_BUGS.filter(({ name }) =>
  ['filter-asked-for-another-key', 'sequence-issued-again'].includes(name),
);

test.each(QUICK)('$name is caught', async ({ check }) => {
  const { isCaught, text } = await check();
  expect(isCaught, text).toBe(true);
});

const FLAGS = '--nodes 3 --workloads registers --faults= --drills='.split(' ');

test('a bug that its pinned seed misses is caught by another seed', async () => {
  // The planted invariant breaks in every seed but the pinned one.
  const edit = {
    file: 'test/simulation/simulator.ts',
    find: "    this.#phase('boot');",
    replace: "    if (this.#schedule.seed !== 1) throw new InvariantViolation('I1 planted', '');",
  };
  const mutant = { name: 'moved', edits: [edit], foundBy: ['I1'], seed: 1, flags: [...FLAGS, '--operations', '10'] };
  expect(await foundBySeed(mutant).check()).toMatchObject({ isCaught: true, newSeed: 2 });
});

test('a bug that no seed of the range catches fails, with advice', async () => {
  const harmless = { name: 'harmless', edits: [], foundBy: ['I1'], seed: 7, flags: [...FLAGS, '--operations', '10'] };
  const { isCaught, text } = await foundBySeed(harmless, 2).check();
  expect([isCaught, text]).toEqual([false, expect.stringMatching(/^no seed from 1 to 2 .* scripted test/)]);
});
