import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Progress } from './progress.ts';

const STEPS = ['a', 'b', 'c'];

function afterInterruption() {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-progress-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'folder', 'full');
  const first = new Progress(path, { commit: 'one', steps: STEPS, resumes: false });
  for (const step of ['a', 'b']) first.pass(step);
  appendFileSync(path, 'one\tc');
  return (steps, resumes) => {
    const progress = new Progress(path, { commit: 'two', steps, resumes });
    return STEPS.map((step) => progress.passedOn(step));
  };
}

test('a resumed run knows the steps that have passed, but not one whose line was cut off', () => {
  expect(afterInterruption()(STEPS, true)).toEqual(['one', 'one', undefined]);
});

test('a new run forgets only the results of its own steps', () => {
  const open = afterInterruption();
  open(['b'], false);
  expect(open(STEPS, true)).toEqual(['one', undefined, undefined]);
});
