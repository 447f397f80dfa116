/** Every planted bug still fits the source. Whether it is found takes longer to check: npm run campaign -- mutants cluster. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { ENGINE_MUTANTS } from './engine/engine-mutants.ts';
import { planted } from './edit.ts';
import { PLANTED_BUGS } from './planted-bugs.ts';

test('there is a bug for each of B1 to B23', () => {
  const numbers = ENGINE_MUTANTS.map(({ bug }) => bug.split(':')[0]);
  expect(numbers).toEqual(Array.from({ length: 23 }, (_, i) => `B${i + 1}`));
});

test('each bug has a name of its own', () => {
  expect(new Set(PLANTED_BUGS.map(({ name }) => name)).size).toBe(PLANTED_BUGS.length);
});

test.each(PLANTED_BUGS)('the place for $name is in the source, once', ({ edits }) => {
  const sources = new Map<string, string>();
  for (const edit of edits) {
    const before = sources.get(edit.file) ?? readFileSync(new URL(`../../${edit.file}`, import.meta.url), 'utf8');
    sources.set(edit.file, planted(before, edit));
    expect(sources.get(edit.file)).not.toBe(before);
  }
});
