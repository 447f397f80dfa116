/** Promises around callbacks. */
import type { Done } from './file-system/file-system.ts';
import type { Timers } from './runtime/timers.ts';

export function called(start: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error === undefined || error === null ? resolve() : reject(error)));
  });
}

/** Lets the event loop turn. */
export function nextTurn(timers: Pick<Timers, 'defer'>): Promise<void> {
  return new Promise((resolve) => timers.defer(resolve));
}

/** Runs all steps even if some fail, and returns the failures. */
export async function releaseAll(steps: readonly (() => void | Promise<void>)[]): Promise<unknown[]> {
  const problems: unknown[] = [];
  for (const step of steps) {
    const problem = await problemOf(step);
    if (problem !== undefined) problems.push(problem);
  }
  return problems;
}

export async function problemOf(step: () => void | Promise<void>): Promise<unknown> {
  try {
    await step();
    return undefined;
  } catch (error) {
    return error;
  }
}
