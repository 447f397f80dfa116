/**
 * Schedules that once broke an invariant, as small as they could be made: JSON files in regressions/, which the tests replay for
 * ever. A file says what was found with it; the schedule in it is executed as it stands. A change of timing can make a
 * schedule miss its fault, so each file also names a probe that it must reach.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Schedule } from '../schedule.ts';

export interface Regression {
  readonly found: {
    readonly seed: number;
    /** Of the tree that broke it; with `bug`, of the tree in which that was planted. */
    readonly commit: string;
    readonly invariant: string;
    readonly message: string;
    /** What was wrong, in a sentence, or the planted bug's name. */
    readonly bug?: string;
    /** Marks the code that was wrong. Add it to a file by hand. */
    readonly probe?: string;
  };
  readonly schedule: Schedule;
}

export const REGRESSIONS = fileURLToPath(new URL('../regressions/', import.meta.url));

export function regressionNames(): readonly string[] {
  return readdirSync(REGRESSIONS)
    .filter((name) => name.endsWith('.json'))
    .sort();
}

/** Reads a schedule, alone or in a regression. */
export function readSchedule(path: string): Schedule {
  const read = JSON.parse(readFileSync(path, 'utf8')) as Schedule | Regression;
  return 'schedule' in read ? read.schedule : read;
}

/** A line for each operation and fault, so that a reader finds them. */
export function writeRegression(path: string, { found, schedule }: Regression): void {
  const { operations, faults, ...rest } = schedule;
  const lines = (list: readonly unknown[]): string =>
    list.length === 0 ? '[]' : `[\n${list.map((each) => `      ${JSON.stringify(each)}`).join(',\n')}\n    ]`;
  const parts = [
    ...Object.entries(rest).map(([name, value]) => `"${name}": ${JSON.stringify(value)}`),
    `"operations": ${lines(operations)}`,
    `"faults": ${lines(faults)}`,
  ];
  const text = `{\n  "found": ${JSON.stringify(found)},\n  "schedule": {\n    ${parts.join(',\n    ')}\n  }\n}\n`;
  writeFileSync(path, text);
}
