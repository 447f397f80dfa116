import { expect, onTestFinished, test, vi } from 'vitest';
import { Steps } from '../../../src/kvctl/backup/work.ts';
import { FakeTerminal } from '../../fake-terminal.ts';

test.each([
  ['text', ['3 of 10 slots']],
  ['json', ['{"done":3,"total":10,"unit":"slots"}']],
  [undefined, []],
] as const)('outside a terminal, progress as %s gives the lines %j until its step ends', (piped, lines) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const terminal = new FakeTerminal();
  const steps = new Steps(terminal, piped);
  steps.begin(10, 'slots', 1)(3);
  vi.advanceTimersByTime(6000);
  steps[Symbol.dispose]();
  vi.advanceTimersByTime(60_000);
  expect(terminal.errors).toEqual(lines);
});
