import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatDuration, parseDuration } from '../src/duration.ts';

const parseAll = (texts: readonly string[]) => texts.map((text) => parseDuration(text));

test('units go from milliseconds to days, and a plain number is seconds', () => {
  const texts = ['500ms', '10s', '2m', '3', '0', '1.5s', '1h', '2d'];
  expect(parseAll(texts)).toEqual([500, 10_000, 120_000, 3000, 0, 1500, 3_600_000, 172_800_000]);
});

test('units may be spelled out, in any letter case, and combined', () => {
  const texts = ['10 h', '10MIN', '5 seconds', '1h30m', '1m 30s'];
  expect(parseAll(texts)).toEqual([36_000_000, 600_000, 5000, 5_400_000, 90_000]);
  expect(parseAll(['1h30', '10 30s', 'm'])).toEqual([undefined, undefined, undefined]);
});

test('a capital M alone is no unit, because it may mean months', () => {
  expect(parseAll(['1M', '1 M', '1h30M', '5MS'])).toEqual([undefined, undefined, undefined, 5]);
});

test('a duration that no timer waits for may be longer', () => {
  expect(parseDuration('400d', Number.MAX_SAFE_INTEGER)).toBe(400 * 86_400_000);
});

test('what is no duration, or longer than a timer can wait, is undefined', () => {
  expect(['', 's', '-1', '10 x', '1e3', '25d', '99999999999'].map((text) => parseDuration(text))).toEqual(
    Array(7).fill(undefined),
  );
});

test('a formatted duration reads back as itself', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 2 ** 31 - 1 }), (milliseconds) => {
      expect(parseDuration(formatDuration(milliseconds).replace(' ', ''))).toBe(milliseconds);
    }),
  );
});
