import { expect, test } from 'vitest';
import { PauseDetector } from '../src/pause-detector.ts';

test('a timer that is late by the threshold shows a pause, once', () => {
  const pauses = new PauseDetector(500);
  expect(pauses.check(1000, Infinity)).toBe(0);
  expect([1499, 1500, 1600].map((now) => pauses.check(now, 1000))).toEqual([0, 500, 0]);
  expect(pauses.resumedMs).toBe(1500);
});

test('a pause counts from when the process last ran', () => {
  const pauses = new PauseDetector(500);
  pauses.running(1400);
  expect([1800, 2000].map((now) => pauses.check(now, 1000))).toEqual([0, 600]);
});
