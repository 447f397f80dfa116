/** Counts how much work a small request waits for, beside large work of one size and of ten times that size. */
import { join } from 'node:path';
import { run } from '../../../shared/processes.ts';

export const COUNTED_KEYS = 2000;

export interface Task {
  readonly system: string;
  readonly keys: number;
  readonly events: readonly string[];
  readonly hasStacks?: boolean | undefined;
}

export interface Wait {
  /** The most work between a small request's arrival and its reply. */
  readonly waited: number;
  /** What ran during that wait, if the task asks for stacks. */
  readonly stacks: readonly string[];
}

export interface Counted {
  readonly event: string;
  readonly small: Wait;
  readonly large: Wait;
}

export async function countWaits(task: Task): Promise<readonly Counted[]> {
  const [hook, meter] = ['count-work.ts', 'meter.ts'].map((file) => join(import.meta.dirname, file)) as [
    string,
    string,
  ];
  const args = ['--conditions=source', '--max-semi-space-size=64', '--import', hook, meter, JSON.stringify(task)];
  return JSON.parse(await run(process.execPath, args, { timeoutMs: 3_600_000 }));
}
