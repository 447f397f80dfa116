import { expect, test } from 'vitest';
import { AddedLatency } from '../../src/resources/added-latency.ts';

const WINDOW_MS = 100;

/** Answers take 1 ms for a minute, and then as long as `latencyAt` says. Returns the seconds with relief. */
function relievedSeconds(seconds, latencyAt) {
  const latency = new AddedLatency();
  let windows = 0;
  for (let nowMs = -60_000; nowMs < seconds * 1000; nowMs += WINDOW_MS) {
    latency.note(nowMs < 0 ? 1 : latencyAt(nowMs / 1000));
    latency.endWindow(nowMs, WINDOW_MS, 1);
    latency.allowance('planned', nowMs);
    if (latency.relief(nowMs) < 1) windows++;
  }
  return Math.round((windows * WINDOW_MS) / 1000);
}

test('a transfer gives way while a short queue lasts', () => {
  expect(relievedSeconds(60, (second) => (second < 5 ? 1000 : 1))).toBe(6);
});

test('a lasting overload gets 20 s of relief', () => {
  expect(relievedSeconds(120, () => 1000)).toBe(20);
});

test('queues that keep returning cannot starve a transfer', () => {
  expect(relievedSeconds(200, (second) => (second % 10 < 8 ? 1000 : 1))).toBeLessThanOrEqual(20 + 200 / 5);
});
