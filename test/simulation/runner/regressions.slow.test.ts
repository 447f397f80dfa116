import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { failureText } from './report.ts';
import { type Regression, REGRESSIONS, regressionNames } from './regression.ts';
import { PROBES } from '../observers/probes.ts';
import { simulate } from '../simulator.ts';

describe('what once broke an invariant does so no more', () => {
  test.for(regressionNames())('%s', async (name) => {
    const { found, schedule } = JSON.parse(readFileSync(`${REGRESSIONS}${name}`, 'utf8')) as Regression;
    expect(PROBES, 'found.probe must name the probe that this schedule reaches').toContain(found.probe);
    const report = await simulate({ seed: schedule.seed, schedule });
    expect(failureText(report, 'this tree', `--schedule test/simulation/regressions/${name}`)).toBe('');
    const advice = 'The schedule no longer reaches its probe. Adjust its times, or replace it with a scripted test.';
    expect(Object.keys(report.probes), advice).toContain(found.probe);
  });
});
