import { expect, test } from 'vitest';
import { verdictOf } from '../benchmarks/engine/regressions/verdict.ts';

const around = (ratio) => [0.99, 1, 1.01, 1, 1].map((factor) => ratio * factor);

test.each([
  ['a rate that fell by 5%', around(0.95), true, 'holds'],
  ['a rate that fell by 15%', around(0.85), true, 'loses'],
  ['a rate that rose', around(1.5), true, 'holds'],
  ['a cost that rose by 5%', around(1.05), false, 'holds'],
  ['a cost that rose by 15%', around(1.15), false, 'loses'],
  ['a cost that fell', around(0.5), false, 'holds'],
  ['equal rates with much noise', [0.5, 2, 0.8, 1.25, 1], true, 'unclear'],
  ['too few rounds', [1, 1, 1, 1], true, 'unclear'],
])('judges %s', (_, ratios, isMoreBetter, result) => {
  expect(verdictOf(ratios, isMoreBetter).result).toBe(result);
});

test('lets a halved and a doubled rate cancel out', () => {
  const { ratio, low, high } = verdictOf([0.5, 2], true);
  expect([ratio, low, high].map((value) => value.toFixed(2))).toEqual(['1.00', '0.25', '4.00']);
});
