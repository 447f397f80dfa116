import { describe, expect, test } from 'vitest';
import { failureText } from './report.ts';
import { readSchedule, REGRESSIONS, regressionNames } from './regression.ts';
import { simulate } from '../simulator.ts';

describe('what once broke an invariant does so no more', () => {
  test.for(regressionNames())('%s', async (name) => {
    const schedule = readSchedule(`${REGRESSIONS}${name}`);
    const report = await simulate({ seed: schedule.seed, schedule });
    expect(failureText(report, 'this tree', `--schedule test/simulation/regressions/${name}`)).toBe('');
  });
});
