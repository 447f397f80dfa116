/** Chooses the long test files for one commit: those that cover what has changed, and then others by rotation. */
import { inOrder } from './rotation.ts';
import { SUBJECTS } from './subjects.ts';

/** The share of all files that a commit runs. With more, CI would exceed its time. */
const SHARE = 1 / 4;

/** If too many files cover the changes, a changed test comes first, and then those that cover the most by themselves. */
export function chooseTests(tests: readonly string[], changed: readonly string[], turn: number): string[] {
  const scores = new Map(tests.map((test) => [test, changed.includes(test) ? Number.MAX_VALUE : 0]));
  for (const [sources, pattern] of SUBJECTS) {
    const covering = tests.filter((test) => pattern.test(test));
    const weight = Math.sqrt(changed.filter((file) => !file.endsWith('.test.ts') && sources.test(file)).length);
    for (const test of covering) scores.set(test, scores.get(test) + weight / covering.length);
  }
  const isCovering = (test: string): boolean => scores.get(test) > 0;
  return inOrder(tests.toSorted(), isCovering, turn)
    .sort((a, b) => scores.get(b) - scores.get(a))
    .slice(0, Math.ceil(SHARE * tests.length));
}
