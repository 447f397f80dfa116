import { globSync } from 'node:fs';
import { expect, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { chooseTests } from './choice.ts';
import { filesOf } from './long-tests.ts';
import { SUBJECTS } from './subjects.ts';

const [INTEGRATION, SLOW] = [filesOf('integration'), filesOf('integration-long')];
const SOURCES = globSync('packages/*/src/**/*.ts', { cwd: rootDirectory });
const TURNS = Array.from({ length: 16 }, (_, turn) => turn);

test('every source and every long test has a rule in subjects.ts, and every rule has tests', () => {
  const tests = [...INTEGRATION, ...SLOW];
  expect(SOURCES.filter((file) => !SUBJECTS.some(([sources]) => sources.test(file)))).toEqual([]);
  expect(tests.filter((file) => !SUBJECTS.some(([, pattern]) => pattern.test(file)))).toEqual([]);
  expect(SUBJECTS.filter(([, pattern]) => !tests.some((file) => pattern.test(file)))).toEqual([]);
});

test('a change to two-phase commit always runs its own test', () => {
  const changed = ['packages/node/src/consistent/transactions/decisions.ts'];
  for (const turn of TURNS) expect(chooseTests(SLOW, changed, turn).join()).toContain('/two-phase-commit.');
});

test('without a change, a quarter of the files run, and sixteen commits run all', () => {
  const chosen = TURNS.map((turn) => chooseTests(SLOW, [], turn));
  expect(chosen[0]).toHaveLength(Math.ceil(SLOW.length / 4));
  expect(new Set(chosen.flat()).size).toBe(SLOW.length);
});

test('if everything has changed, a quarter of the files run, and a changed test is among them', () => {
  for (const file of INTEGRATION.slice(0, 5)) {
    const chosen = chooseTests(INTEGRATION, [...SOURCES, file], 0);
    expect([chosen.length, chosen[0]]).toEqual([Math.ceil(INTEGRATION.length / 4), file]);
  }
});
